//! The HTTP interface, for connection strings that begin with `http://` or `https://`.

use jiff::Timestamp;
use neap_connect::encoding::form;
use neap_connect::{FieldError, Http, PollError, first_available};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{Measured, Query};
use neap_triggers::metadata::Settings;

use super::{NAME, asks_for_tls, login, tls_options};
use crate::cell;
use crate::connection_url::ConnectionUrl;

const NULL: &str = r"\N";
/// Every version sends one of these. They tell a result without rows from the empty answer of another server.
const OWN_HEADERS: [&str; 2] = ["x-clickhouse-query-id", "x-clickhouse-server-display-name"];

pub(super) struct HttpStatement {
    http: Http,
    urls: Vec<String>,
    query: String,
}

impl HttpStatement {
    pub(super) fn new(config: &TriggerConfig, settings: &Settings) -> Result<Self, FieldError> {
        let url = ConnectionUrl::of(settings, NAME, "database")?;
        let [database, user, password] = login(&url);
        let options = form(&[("database", database), ("default_format", "TabSeparated")]);
        let (scheme, port) = if url.scheme == "https" || asks_for_tls(&url, settings)? {
            ("https", 443)
        } else {
            ("http", 80)
        };
        let servers = url.servers(NAME, config, port, None)?;
        Ok(Self {
            http: config
                .http_for_slow_queries(NAME, &tls_options(&url, settings)?)?
                .with_password(user, password)?,
            urls: servers
                .iter()
                .map(|server| format!("{scheme}://{}:{}/?{options}", server.host, server.port))
                .collect(),
            query: settings.text("query").to_owned(),
        })
    }
}

impl Query for HttpStatement {
    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        let response = first_available(&self.urls, |url| {
            self.http.send(self.http.post(url).body(self.query.clone()))
        })
        .await?;
        let rows = String::from_utf8_lossy(response.success()?);
        let has_header = |name: &&str| response.header::<String>(name).is_some();
        match rows.lines().next() {
            Some(NULL) => Ok(Measured::empty()),
            Some(row) => row
                .parse()
                .map(Measured::value)
                .map_err(|_| cell::not_a_number(NAME)),
            None if OWN_HEADERS.iter().any(has_header) => Ok(Measured::empty()),
            None => Err(response.invalid("it has neither a row nor the headers of ClickHouse")),
        }
    }
}
