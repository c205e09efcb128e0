//! The `gcp-cloudtasks` trigger: the number of tasks in a queue.

use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Metric};
use neap_triggers::metadata::Field;

use super::monitoring::{LatestPoint, Monitoring, quote};

pub(crate) const NAME: &str = "gcp-cloudtasks";

const FIELDS: &[Field] = &[
    Field::float("value").or_default("100"),
    Field::float("activationValue"),
    Field::integer("filterDuration"),
    Field::text("queueName").required(),
    Field::text("projectID").required(),
];

const DEPTH: &str = r#"metric.type="cloudtasks.googleapis.com/queue/depth""#;

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let trigger = super::builder(NAME, config, FIELDS);
    let metric = Metric {
        name: config.metric_name(&format!("gcp-ct-{}", trigger.text("queueName"))),
        target: "value",
        activation: Some("activationValue"),
    };
    trigger.polled(metric, |settings| {
        let queue = quote(settings.text("queueName"));
        let filter = format!("{DEPTH} AND resource.labels.queue_id={queue}");
        Ok(LatestPoint::new(
            Monitoring::new(NAME, config, settings)?,
            settings,
            settings.text("projectID"),
            &filter,
            Vec::new(),
        ))
    })
}
