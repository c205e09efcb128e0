//! The `clickhouse` trigger: the result of a query.

mod http;
mod protocol;

use futures::future::BoxFuture;
use neap_connect::{Connector, FieldError, PollError, Server, TlsOptions};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{
    BuildResult, CERTIFICATE_FIELDS, Measured, Metric, Pools, TriggerBuilder,
};
use neap_triggers::metadata::{Field, Origin, Settings};

use self::http::HttpStatement;
use self::protocol::Session;
use crate::cell;
use crate::connection_url::{ConnectionUrl, FIELD};
use crate::failover::first_responding;

pub(crate) const NAME: &str = "clickhouse";

const FIELDS: &[Field] = &[
    Field::text("connectionString").from(&[Origin::Auth, Origin::Env]),
    Field::text("host").from(&[Origin::Metadata, Origin::Auth]),
    Field::text("port").from(&[Origin::Metadata, Origin::Auth]),
    Field::text("username").from(&[Origin::Metadata, Origin::Auth, Origin::Env]),
    Field::text("password").from(&[Origin::Auth, Origin::Env]),
    Field::text("database").from(&[Origin::Metadata, Origin::Auth]),
    Field::text("query").required(),
    Field::float("targetQueryValue").required(),
    Field::float("activationTargetQueryValue"),
    Field::integer("maxIdleConns").from(&[Origin::Metadata, Origin::Auth]),
    Field::integer("maxOpenConns").from(&[Origin::Metadata, Origin::Auth]),
    Field::duration("connMaxLifetime").from(&[Origin::Metadata, Origin::Auth]),
    Field::boolean("tls").from(&[Origin::Auth]),
    Field::boolean("unsafeSsl").from(&[Origin::Auth]),
];

const DEFAULT_PORT: u16 = 9_000;

/// The user and the database that every server has.
const DEFAULT_NAME: &str = "default";

pub(crate) fn build(config: &TriggerConfig, pools: &Pools<Session>) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS, CERTIFICATE_FIELDS]);
    trigger.require_either("host", FIELD);
    trigger.require_target("targetQueryValue");
    if trigger.has("tls") {
        trigger.require_together(&["cert", "key"]);
    }
    if !trigger.has(FIELD) {
        trigger.set_default("port", DEFAULT_PORT.to_string());
        trigger.set_default("database", DEFAULT_NAME);
        trigger.set_default("username", DEFAULT_NAME);
    }
    let metric = Metric {
        name: config.metric_name(NAME),
        target: "targetQueryValue",
        activation: Some("activationTargetQueryValue"),
    };
    if trigger.text(FIELD).starts_with("http") {
        return trigger.polled(metric, |settings| HttpStatement::new(config, settings));
    }
    trigger.polled(metric, |settings| {
        let url = ConnectionUrl::of(settings, NAME, "database")?;
        let tls = tls_options(&url, settings)?;
        let has_tls = asks_for_tls(&url, settings)?;
        let statement = Statement {
            servers: url.servers(NAME, config, DEFAULT_PORT, has_tls.then_some(tls))?,
            url,
            query: settings.text("query").to_owned(),
        };
        pools.query(
            config,
            &["query", "targetQueryValue", "activationTargetQueryValue"],
            statement,
        )
    })
}

fn asks_for_tls(url: &ConnectionUrl, settings: &Settings) -> Result<bool, FieldError> {
    Ok(settings.boolean("tls") || url.flag(&["secure"])? == Some(true))
}

fn tls_options(url: &ConnectionUrl, settings: &Settings) -> Result<TlsOptions, FieldError> {
    let mut tls = settings.tls_options();
    tls.insecure |= url.flag(&["skip_verify"])? == Some(true);
    Ok(tls)
}

/// Returns database, user and password.
fn login(url: &ConnectionUrl) -> [&str; 3] {
    let [database, user, password] = [
        ("database", &url.database),
        ("username", &url.user),
        ("password", &url.password),
    ]
    .map(|(option, part)| url.option(&[option]).unwrap_or(part));
    [
        database,
        if user.is_empty() { DEFAULT_NAME } else { user },
        password,
    ]
}

struct Statement {
    servers: Vec<Server>,
    url: ConnectionUrl,
    query: String,
}

impl Connector for Statement {
    type Connection = Session;
    type Value = Measured;

    async fn connect(&self) -> Result<Session, PollError> {
        let [database, user, password] = login(&self.url);
        first_responding(&self.servers, |server| async move {
            let mut session = Session(server.connect().await?);
            session
                .log_in(database, user, password)
                .await
                .map_err(PollError::at_login)?;
            Ok(session)
        })
        .await
    }

    async fn query(&self, session: &mut Session) -> Result<Measured, PollError> {
        session.first_value(&self.query).await.map(cell::measured)
    }

    fn is_reusable(session: &Session) -> bool {
        session.0.is_reusable()
    }

    fn cancel(&self, session: Session) -> Option<BoxFuture<'static, ()>> {
        Some(Box::pin(session.cancel()))
    }
}
