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
        let value = rows
            .lines()
            .next()
            .filter(|row| *row != NULL)
            .map(str::parse);
        cell::measured(
            NAME,
            value.transpose().map_err(|_| cell::not_a_number(NAME))?,
        )
    }
}
