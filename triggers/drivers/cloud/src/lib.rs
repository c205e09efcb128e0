//! Triggers on the APIs of cloud providers and hosted services.

mod aws;
mod azure;
mod datadog;
mod github;
mod google;
mod huawei_cloudeye;
mod openstack;
mod pages;

use neap_triggers::driver::TriggerType;

/// The trigger types of this driver.
#[must_use]
pub fn triggers() -> Vec<TriggerType> {
    vec![
        TriggerType::new(aws::cloudwatch::NAME, aws::cloudwatch::build),
        TriggerType::new(aws::dynamodb::NAME, aws::dynamodb::build),
        TriggerType::new(aws::dynamodb_streams::NAME, aws::dynamodb_streams::build),
        TriggerType::new(aws::kinesis_stream::NAME, aws::kinesis_stream::build),
        TriggerType::new(aws::sqs_queue::NAME, aws::sqs_queue::build),
        TriggerType::new(azure::app_insights::NAME, azure::app_insights::build),
        TriggerType::new(azure::blob::NAME, azure::blob::build),
        TriggerType::new(azure::cosmosdb::NAME, azure::cosmosdb::build),
        TriggerType::new(azure::data_explorer::NAME, azure::data_explorer::build),
        TriggerType::pooled(azure::eventhub::NAME, azure::eventhub::build),
        TriggerType::new(azure::log_analytics::NAME, azure::log_analytics::build),
        TriggerType::new(azure::monitor::NAME, azure::monitor::build),
        TriggerType::new(azure::queue::NAME, azure::queue::build),
        TriggerType::new(azure::servicebus::NAME, azure::servicebus::build),
        TriggerType::new(datadog::NAME, datadog::build),
        TriggerType::new(github::runner::NAME, github::runner::build),
        TriggerType::new(google::cloud_tasks::NAME, google::cloud_tasks::build),
        TriggerType::new(google::pubsub::NAME, google::pubsub::build),
        TriggerType::new(google::spanner::NAME, google::spanner::build),
        TriggerType::new(google::stackdriver::NAME, google::stackdriver::build),
        TriggerType::new(google::storage::NAME, google::storage::build),
        TriggerType::new(huawei_cloudeye::NAME, huawei_cloudeye::build),
        TriggerType::new(openstack::metric::NAME, openstack::metric::build),
        TriggerType::new(openstack::swift::NAME, openstack::swift::build),
    ]
}
