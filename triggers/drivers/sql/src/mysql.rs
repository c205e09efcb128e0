//! The `mysql` trigger: a query of MySQL or MariaDB that returns one number.

use futures::future::BoxFuture;
use neap_connect::Connector;
use neap_triggers::driver::{BuildResult, external_kind};
use neap_triggers::metadata::{self, Field, Origin, Settings, Value};
use neap_triggers::name::metric_name;
use neap_triggers::{FieldError, PollError, TriggerConfig};

use crate::first_value::parse_number;
use crate::mysql_client::MysqlClient;
use crate::mysql_dsn::MysqlDsn;
use crate::query::{PoolTable, Server, SqlQuery, connect_within};

const NAME: &str = "mysql";
const AUTH_OR_ENV: &[Origin] = &[Origin::Auth, Origin::Env];
const METADATA_OR_AUTH: &[Origin] = &[Origin::Metadata, Origin::Auth];

const FIELDS: &[Field] = &[
    Field::text("connectionString").from(AUTH_OR_ENV).secret(),
    Field::text("username").from(&[Origin::Metadata, Origin::Auth, Origin::Env]),
    Field::text("password").from(AUTH_OR_ENV).secret(),
    Field::text("host").from(METADATA_OR_AUTH),
    Field::text("port").from(METADATA_OR_AUTH),
    Field::text("dbName").from(METADATA_OR_AUTH),
    Field::text("query").required(),
    Field::float("queryValue").required(),
    Field::float("activationQueryValue").or_default("0"),
    Field::text("metricName"),
];

pub(crate) fn build(config: &TriggerConfig, pools: &PoolTable<MysqlClient>) -> BuildResult {
    let (mut settings, mut errors) = metadata::read(&[FIELDS], config);
    let kind = external_kind(config, &mut errors);
    if !errors.is_empty() {
        return Err(errors);
    }
    let connection = settings.text("connectionString");
    let connection_is_given = !connection.is_empty();
    if connection_is_given {
        // As in KEDA, the metric name contains everything after the last slash, including parameters. If the string has
        // no database, that could be the credentials, and metric names are not secret.
        let database = match connection.rsplit_once('/') {
            Some((_, database)) if !database.contains('@') => database.to_owned(),
            _ => String::new(),
        };
        settings.set("dbName", Value::Text(database), true);
    }
    let base = format!("mysql-{}", settings.text("dbName"));
    let secret = settings.is_secret("dbName");
    // As in KEDA, the name of the metric replaces the given one.
    settings.set(
        "metricName",
        Value::Text(metric_name(config.index, &base)),
        secret,
    );
    let target_value = settings.float("queryValue");
    let dsn = data_source(&settings);
    if let Ok(dsn) = &dsn {
        let (host, port) = dsn.host_and_port();
        let field = if connection_is_given {
            "connectionString"
        } else {
            "host"
        };
        let allowed = config.check_host(field, host, port);
        allowed.map_err(|error| vec![settings.redact_error(error)])?;
    }
    let activation = settings.float("activationQueryValue");
    let query = SqlQuery::new(NAME, config, settings.text("query"), activation, dsn, pools);
    Ok(query.into_trigger(config, kind, &base, target_value, settings))
}

fn data_source(settings: &Settings) -> Result<MysqlDsn, FieldError> {
    match settings.text("connectionString") {
        "" => {
            let [host, port, user, password, database] =
                ["host", "port", "username", "password", "dbName"].map(|name| settings.text(name));
            MysqlDsn::from_parts(host, port, user, password, database)
                .map_err(|error| settings.redact_error(error))
        }
        text => MysqlDsn::parse(text),
    }
}

impl Connector for Server<MysqlDsn> {
    type Connection = MysqlClient;
    type Value = f64;

    async fn connect(&self) -> Result<MysqlClient, PollError> {
        let connect = || {
            let connecting = MysqlClient::connect(NAME, &self.dsn, self.network);
            connect_within(NAME, self.dsn.timeout, connecting)
        };
        let mut client = connect().await?;
        match client.identify_session().await {
            // A firewall may close the connection after a query that it does not know.
            Err(PollError::Unreachable { .. } | PollError::Refused { .. }) => {
                drop(client);
                client = connect().await?;
            }
            result => result?,
        }
        for (name, value) in &self.dsn.variables {
            client.execute(&format!("SET {name} = {value}")).await?;
        }
        Ok(client)
    }

    async fn query(&self, client: &mut MysqlClient) -> Result<f64, PollError> {
        let text = client.first_value(&self.query).await?;
        parse_number(&text, &client.stream)
    }

    fn is_reusable(client: &MysqlClient) -> bool {
        client.is_reusable()
    }

    fn cancel(&self, client: MysqlClient) -> Option<BoxFuture<'static, ()>> {
        Some(Box::pin(client.cancel(self.dsn.clone())))
    }
}
