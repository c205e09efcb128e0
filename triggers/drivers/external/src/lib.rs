//! The `external` and `external-push` triggers: a gRPC server that implements KEDA's contract for external scalers.
//!
//! The scaler defines the metrics, but a trigger is built without I/O. So a new trigger has a placeholder. Its first
//! poll asks for the metrics, and the trigger is built again with them. The same happens whenever they change.

mod connection;
mod metrics;
mod scaler;
mod trigger;

use std::sync::Arc;

use neap_triggers::driver::{TriggerType, http_requests_trigger};

/// The trigger types of this driver.
#[must_use]
pub fn triggers() -> [TriggerType; 2] {
    let scalers = Arc::new(scaler::Scalers::default());
    let same_scalers = scalers.clone();
    [
        TriggerType::new("external", move |config| {
            trigger::build("external", config, &scalers)
        }),
        TriggerType::new("external-push", move |config| {
            http_requests_trigger(config)
                .unwrap_or_else(|| trigger::build("external-push", config, &same_scalers))
        }),
    ]
}
