//! The triggers of the driver crates, which the cargo feature `drivers` includes.

use neap_triggers::TriggerContext;

/// Creates a context with the trigger types that this build includes.
#[must_use]
pub fn trigger_context() -> TriggerContext {
    #[cfg(feature = "drivers")]
    let drivers = neap_drivers::all();
    #[cfg(not(feature = "drivers"))]
    let drivers = [];
    TriggerContext::new(drivers)
}
