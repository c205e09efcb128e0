//! Triggers on the queues of build and test services.

mod azure_pipelines;
mod forgejo_runner;
mod selenium_browser;
mod selenium_grid;
mod service_principal;

use neap_triggers::driver::TriggerType;

/// The trigger types of this driver.
#[must_use]
pub fn triggers() -> Vec<TriggerType> {
    vec![
        azure_pipelines::trigger_type(),
        TriggerType::new(forgejo_runner::NAME, forgejo_runner::build),
        TriggerType::new(selenium_grid::NAME, selenium_grid::build),
    ]
}
