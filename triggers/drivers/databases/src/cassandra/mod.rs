//! The `cassandra` trigger: the result of a query of Cassandra or ScyllaDB.

mod protocol;

use neap_connect::{Connector, PollError, Server};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Pools, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin, Value};

use self::protocol::{CONSISTENCIES, Session};
use crate::cell;

pub(crate) const NAME: &str = "cassandra";

const FIELDS: &[Field] = &[
    Field::text("username").required(),
    Field::text("password").from(&[Origin::Auth]).required(),
    Field::text("tls")
        .from(&[Origin::Auth])
        .one_of(&["enable", "disable"])
        .or_default("disable"),
    Field::text("cert").from(&[Origin::Auth]),
    Field::text("key").from(&[Origin::Auth]),
    Field::text("ca").from(&[Origin::Auth]),
    Field::boolean("unsafeSsl"),
    Field::text("clusterIPAddress").required(),
    Field::integer("port"),
    Field::text("consistency").or_default("one"),
    Field::integer("protocolVersion").or_default("4"),
    Field::text("keyspace").required(),
    Field::text("query").required(),
    Field::integer("targetQueryValue").required(),
    Field::integer("activationTargetQueryValue"),
];

const ADDRESS: &str = "clusterIPAddress";

pub(crate) fn build(config: &TriggerConfig, pools: &Pools<Session>) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    let has_tls = trigger.text("tls") == "enable";
    if has_tls {
        trigger.require(&["cert", "key"], "tls requires it");
    }
    join_port(&mut trigger);
    trigger.clear_unused_target("targetQueryValue");
    let metric = Metric {
        name: config.metric_name(&format!("{NAME}-{}", trigger.text("keyspace"))),
        target: "targetQueryValue",
        activation: Some("activationTargetQueryValue"),
    };
    trigger.polled(metric, |settings| {
        let consistency = CONSISTENCIES
            .iter()
            .position(|name| name.eq_ignore_ascii_case(settings.text("consistency")))
            .ok_or_else(|| {
                settings.invalid(
                    "consistency",
                    &format!("it must be one of {}", CONSISTENCIES.join(", ")),
                )
            })?;
        let statement = Statement {
            server: config.server(
                NAME,
                ADDRESS,
                settings.text(ADDRESS),
                0,
                has_tls.then(|| settings.tls_options()),
            )?,
            // Servers with version 5 also have 4.
            version: if settings.integer("protocolVersion") == 3 {
                3
            } else {
                4
            },
            user: settings.text("username").to_owned(),
            password: settings.text("password").to_owned(),
            query: settings.text("query").to_owned(),
            consistency: consistency as u8,
        };
        pools.query(
            config,
            &[
                "keyspace",
                "query",
                "targetQueryValue",
                "activationTargetQueryValue",
            ],
            statement,
        )
    })
}

/// Puts the port into both fields. That of the address is preferred.
fn join_port(trigger: &mut TriggerBuilder<'_>) {
    let host = trigger.text(ADDRESS).to_owned();
    if let Some(Ok(port)) = host.split_once(':').map(|(_, port)| port.parse()) {
        return trigger.settings.replace("port", Value::Integer(port));
    }
    trigger.require(&["port"], "give it here or in clusterIPAddress");
    let host = if host.contains(':') {
        format!("[{host}]")
    } else {
        host
    };
    trigger.set_text(
        ADDRESS,
        format!("{host}:{}", trigger.settings.integer("port")),
    );
}

struct Statement {
    server: Server,
    version: u8,
    user: String,
    password: String,
    query: String,
    consistency: u8,
}

impl Connector for Statement {
    type Connection = Session;
    type Value = Measured;

    async fn connect(&self) -> Result<Session, PollError> {
        let mut session = Session {
            stream: self.server.connect().await?,
            version: self.version,
        };
        session.log_in(&self.user, &self.password).await?;
        Ok(session)
    }

    async fn query(&self, session: &mut Session) -> Result<Measured, PollError> {
        session
            .first_value(&self.query, self.consistency)
            .await
            .map(cell::measured)
    }

    fn is_reusable(session: &Session) -> bool {
        session.stream.is_reusable()
    }
}
