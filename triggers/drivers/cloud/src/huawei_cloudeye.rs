//! The `huawei-cloudeye` trigger: a metric of Huawei Cloud.

use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use futures::future::BoxFuture;
use jiff::Timestamp;
use neap_connect::encoding::{escape, hmac_sha256};
use neap_connect::{Authorizer, Http, PollError, Recipients, secret_header};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TimeRange, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin};
use reqwest::Request;
use reqwest::header::AUTHORIZATION;
use serde_json::{Value, json};

pub(crate) const NAME: &str = "huawei-cloudeye";

const FIELDS: &[Field] = &[
    Field::text("namespace").required(),
    Field::text("metricName").required(),
    Field::text("dimensionName").required(),
    Field::text("dimensionValue").required(),
    Field::float("targetMetricValue").required(),
    Field::float("activationTargetMetricValue"),
    Field::float("minMetricValue").removed("use activationTargetMetricValue"),
    Field::integer("metricCollectionTime").or_default("300"),
    Field::text("metricFilter")
        .one_of(&["average", "max", "min", "sum"])
        .or_default("average"),
    Field::text("metricPeriod").or_default("300"),
];

const AUTH: &[Origin] = &[Origin::Auth];

const LOGIN_FIELDS: &[Field] = &[
    Field::text("IdentityEndpoint").from(AUTH).required(),
    Field::text("ProjectID").from(AUTH).required(),
    Field::text("DomainID").from(AUTH).required(),
    Field::text("Region").from(AUTH).required(),
    Field::text("Domain").from(AUTH).required(),
    Field::text("Cloud").from(AUTH),
    Field::text("AccessKey").from(AUTH).required(),
    Field::text("SecretKey").from(AUTH).required(),
];

const ALGORITHM: &str = "SDK-HMAC-SHA256";

const SIGNED_HEADERS: &str = "host;x-sdk-date";

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let trigger = TriggerBuilder::new(NAME, config, &[FIELDS, LOGIN_FIELDS]);
    let metric = Metric {
        name: config.metric_name(&format!("{NAME}-{}", trigger.text("metricName"))),
        target: "targetMetricValue",
        activation: Some("activationTargetMetricValue"),
    };
    trigger.polled(metric, |settings| {
        let key = AccessKey {
            id: settings.text("AccessKey").to_owned(),
            secret: settings.text("SecretKey").to_owned(),
        };
        let [name, value] = ["dimensionName", "dimensionValue"].map(|field| settings.text(field));
        Ok(Series {
            http: config
                .http_for_slow_queries(NAME, &settings.tls_options())?
                .with_header(
                    "x-project-id",
                    secret_header("ProjectID", settings.text("ProjectID"))?,
                )
                .with_authorizer(key),
            url: format!(
                "https://ces.{}.{}/V1.0/{}/batch-query-metric-data",
                settings.text("Region"),
                settings.text_or("Cloud", "myhuaweicloud.com"),
                escape(settings.text("ProjectID"))
            ),
            metric: json!({
                "namespace": settings.text("namespace"),
                "metric_name": settings.text("metricName"),
                "dimensions": [{"name": name, "value": value}],
            }),
            period: settings.text("metricPeriod").to_owned(),
            filter: settings.text("metricFilter").to_owned(),
            window: Duration::from_secs(settings.count("metricCollectionTime")),
        })
    })
}

struct Series {
    http: Http,
    url: String,
    metric: Value,
    period: String,
    filter: String,
    window: Duration,
}

impl Query for Series {
    async fn read(&self, now: Timestamp) -> Result<Measured, PollError> {
        let TimeRange { start, end } = TimeRange::ending(now, self.window);
        let [from, to] = [start, end].map(|time| time.as_second() / 60 * 60_000);
        let body = json!({"metrics": [self.metric], "period": self.period, "filter": self.filter, "from": from, "to": to});
        let response = self.http.send_json(&self.url, &body).await?;
        response
            .number_at(&format!("/metrics/0/datapoints/0/{}", self.filter))
            .map(Measured::value)
    }
}

struct AccessKey {
    id: String,
    secret: String,
}

impl Authorizer for AccessKey {
    fn authorize<'a>(
        &'a self,
        request: &'a mut Request,
        now: Timestamp,
    ) -> BoxFuture<'a, Result<(), PollError>> {
        Box::pin(async move {
            let hash = |bytes: &[u8]| hex::encode(digest(&SHA256, bytes));
            let date = now.strftime("%Y%m%dT%H%M%SZ").to_string();
            let (host, path) = (request.url().authority(), request.url().path());
            let body = hash(
                request
                    .body()
                    .and_then(|body| body.as_bytes())
                    .unwrap_or_default(),
            );
            let canonical = format!(
                "POST\n{path}/\n\nhost:{host}\nx-sdk-date:{date}\n\n{SIGNED_HEADERS}\n{body}"
            );
            let text = format!("{ALGORITHM}\n{date}\n{}", hash(canonical.as_bytes()));
            let signature = hex::encode(hmac_sha256(self.secret.as_bytes(), &text));
            let value = format!(
                "{ALGORITHM} Access={}, SignedHeaders={SIGNED_HEADERS}, Signature={signature}",
                self.id
            );
            let headers = request.headers_mut();
            headers.insert("x-sdk-date", secret_header("date", &date)?);
            headers.insert(AUTHORIZATION, secret_header("AccessKey", &value)?);
            Ok(())
        })
    }

    fn recipients(&self) -> Option<&Recipients> {
        None
    }
}
