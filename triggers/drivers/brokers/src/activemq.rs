//! The `activemq` trigger: the size of a queue in ActiveMQ Classic.

use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Metric, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin};

use crate::jolokia::Template;

pub(crate) const NAME: &str = "activemq";

const FIELDS: &[Field] = &[
    Field::text("managementEndpoint"),
    Field::text("destinationName"),
    Field::text("brokerName"),
    Field::text("username")
        .from(&[Origin::Auth, Origin::Env, Origin::Metadata])
        .required(),
    Field::text("password")
        .from(&[Origin::Auth, Origin::Env, Origin::Metadata])
        .required()
        .secret(),
    Field::text("corsHeader"),
    Field::text("restAPITemplate"),
    Field::integer("targetQueueSize").or_default("10"),
    Field::integer("activationTargetQueueSize"),
];

const TEMPLATE: Template = Template {
    field: "restAPITemplate",
    default: concat!(
        "http://{{.ManagementEndpoint}}/api/jolokia/read/org.apache.activemq:type=Broker,",
        "brokerName={{.BrokerName}},destinationType=Queue,",
        "destinationName={{.DestinationName}}/QueueSize"
    ),
    keys: &[
        ("brokerName", "brokerName"),
        ("destinationName", "destinationName"),
    ],
    placeholder: |field| ["{{.", &field[..1].to_uppercase(), &field[1..], "}}"].concat(),
};

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    TEMPLATE.check(&mut trigger);
    let metric = Metric {
        name: config.metric_name(&format!("{NAME}-{}", trigger.text("destinationName"))),
        target: "targetQueueSize",
        activation: Some("activationTargetQueueSize"),
    };
    trigger.polled(metric, |settings| {
        TEMPLATE.attribute(NAME, config, settings)
    })
}
