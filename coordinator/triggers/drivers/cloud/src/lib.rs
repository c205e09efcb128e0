//! Triggers on the HTTP APIs of cloud providers and hosted services.

mod aws;
mod azure;
mod datadog;
mod github;

use neap_triggers::driver::TriggerType;

/// The trigger types of this driver.
#[must_use]
pub fn triggers() -> Vec<TriggerType> {
    vec![
        TriggerType::new(aws::cloudwatch::NAME, aws::cloudwatch::build),
        TriggerType::new(aws::sqs_queue::NAME, aws::sqs_queue::build),
        TriggerType::new(azure::queue::NAME, azure::queue::build),
        TriggerType::new(azure::servicebus::NAME, azure::servicebus::build),
        TriggerType::new(datadog::NAME, datadog::build),
        TriggerType::new(github::runner::NAME, github::runner::build),
    ]
}
