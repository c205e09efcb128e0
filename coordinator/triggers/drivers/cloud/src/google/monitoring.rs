//! Time series in Cloud Monitoring.

use std::time::Duration;

use jiff::Timestamp;
use neap_connect::encoding::{escape, form};
use neap_connect::identity::google::GoogleApi;
use neap_connect::json::number;
use neap_connect::{FieldError, Http, PollError, Response};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{Measured, Query, TimeRange};
use neap_triggers::metadata::Settings;
use serde_json::Value;

const API: GoogleApi = GoogleApi {
    host: "monitoring.googleapis.com",
    scope: "https://www.googleapis.com/auth/monitoring.read",
};

/// Metrics are written once a minute.
pub(super) const DEFAULT_WINDOW: Duration = Duration::from_secs(120);

pub(super) struct Monitoring {
    name: &'static str,
    pub(super) http: Http,
    if_null: Option<f64>,
}

impl Monitoring {
    pub(super) fn new(
        name: &'static str,
        config: &TriggerConfig,
        settings: &Settings,
    ) -> Result<Self, FieldError> {
        Ok(Self {
            name,
            http: super::client(name, &API, config)?,
            if_null: settings.optional_float("valueIfNull"),
        })
    }

    /// Reads the typed value at `pointer`. An empty result has nothing there.
    pub(super) fn value_at(
        &self,
        response: &Response,
        pointer: &str,
    ) -> Result<Measured, PollError> {
        let body: Value = response.json()?;
        let Some(typed) = body.pointer(pointer) else {
            return Measured::empty(self.name, self.if_null, "the trigger has no valueIfNull");
        };
        let value = number(&typed["int64Value"]).or(number(&typed["doubleValue"]));
        value.map(Measured::value).ok_or_else(|| {
            response.invalid("its value is not a number; a distribution needs an aggregation")
        })
    }
}

pub(super) fn series_url(project: &str) -> String {
    format!(
        "https://{}/v3/projects/{}/timeSeries",
        API.host,
        escape(project)
    )
}

/// Returns a string constant for a filter or a query.
pub(super) fn quote(text: &str) -> String {
    Value::from(text).to_string()
}

/// The latest point of the first series that matches a filter.
pub(super) struct LatestPoint {
    monitoring: Monitoring,
    url: String,
    window: Duration,
}

impl LatestPoint {
    pub(super) fn new(
        monitoring: Monitoring,
        settings: &Settings,
        project: &str,
        filter: &str,
        mut query: Vec<(&str, String)>,
    ) -> Self {
        query.push((
            "filter",
            format!("{filter} AND resource.labels.project_id={}", quote(project)),
        ));
        let window = match settings.count("filterDuration") {
            0 => DEFAULT_WINDOW,
            minutes => Duration::from_secs(minutes.saturating_mul(60)),
        };
        Self {
            monitoring,
            url: format!("{}?{}", series_url(project), form(&query)),
            window,
        }
    }
}

impl Query for LatestPoint {
    async fn read(&self, now: Timestamp) -> Result<Measured, PollError> {
        let TimeRange { start, end } = TimeRange::ending(now, self.window);
        let url = format!(
            "{}&interval.startTime={start}&interval.endTime={end}",
            self.url
        );
        let response = self.monitoring.http.fetch(&url).await?;
        self.monitoring
            .value_at(&response, "/timeSeries/0/points/0/value")
    }
}
