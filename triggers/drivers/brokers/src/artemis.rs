//! The `artemis-queue` trigger: the number of messages in a queue of ActiveMQ Artemis.

use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, CERTIFICATE_FIELDS, Metric, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin};

use crate::jolokia::Template;

pub(crate) const NAME: &str = "artemis-queue";

const FIELDS: &[Field] = &[
    Field::text("managementEndpoint"),
    Field::text("queueName"),
    Field::text("brokerName"),
    Field::text("brokerAddress"),
    Field::text("username")
        .from(&[Origin::Auth, Origin::Metadata, Origin::Env])
        .required(),
    Field::text("password")
        .from(&[Origin::Auth, Origin::Metadata, Origin::Env])
        .required()
        .secret(),
    Field::text("restApiTemplate"),
    Field::integer("queueLength").or_default("10"),
    Field::integer("activationQueueLength").or_default("10"),
    Field::text("corsHeader"),
    Field::boolean("unsafeSsl"),
];

const TEMPLATE: Template = Template {
    field: "restApiTemplate",
    default: concat!(
        "http://<<managementEndpoint>>/console/jolokia/read/org.apache.activemq.artemis:",
        r#"broker="<<brokerName>>",component=addresses,address="<<brokerAddress>>","#,
        r#"subcomponent=queues,routing-type="anycast",queue="<<queueName>>"/MessageCount"#
    ),
    keys: &[
        ("brokerName", "broker"),
        ("brokerAddress", "address"),
        ("queueName", "queue"),
    ],
    placeholder: |field| format!("<<{field}>>"),
};

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS, CERTIFICATE_FIELDS]);
    TEMPLATE.check(&mut trigger);
    trigger.require_together(&["cert", "key"]);
    let metric = Metric {
        name: config.metric_name(&format!("artemis-{}", trigger.text("queueName"))),
        target: "queueLength",
        activation: Some("activationQueueLength"),
    };
    trigger.polled(metric, |settings| {
        TEMPLATE.attribute(NAME, config, settings)
    })
}
