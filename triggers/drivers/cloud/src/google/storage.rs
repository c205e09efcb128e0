//! The `gcp-storage` trigger: the number of objects in a bucket.

use jiff::Timestamp;
use neap_connect::encoding::{escape, form};
use neap_connect::identity::google::GoogleApi;
use neap_connect::json::elements;
use neap_connect::{Http, PollError};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query};
use neap_triggers::metadata::Field;
use serde_json::Value;

use crate::pages::{MAX_PAGES, too_many_pages};

pub(crate) const NAME: &str = "gcp-storage";

const FIELDS: &[Field] = &[
    Field::text("bucketName").required(),
    Field::at_least("targetObjectCount", 1).or_default("100"),
    Field::at_least("activationTargetObjectCount", 0),
    Field::at_least("maxBucketItemsToScan", 1).or_default("1000"),
    Field::text("blobDelimiter"),
    Field::text("blobPrefix"),
];

const API: GoogleApi = GoogleApi {
    host: "storage.googleapis.com",
    scope: "https://www.googleapis.com/auth/devstorage.read_only",
};

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let trigger = super::builder(NAME, config, FIELDS);
    let metric = Metric {
        name: config.metric_name(&format!("{NAME}-{}", trigger.text("bucketName"))),
        target: "targetObjectCount",
        activation: Some("activationTargetObjectCount"),
    };
    trigger.polled(metric, |settings| {
        let bucket = escape(settings.text("bucketName"));
        let query = form(&[
            ("fields", "kind,items(size),nextPageToken"),
            ("prefix", settings.text("blobPrefix")),
            ("delimiter", settings.text("blobDelimiter")),
        ]);
        Ok(Bucket {
            http: super::client(NAME, &API, config)?,
            url: format!("https://{}/storage/v1/b/{bucket}/o?{query}", API.host),
            limit: settings.count("maxBucketItemsToScan"),
        })
    })
}

struct Bucket {
    http: Http,
    url: String,
    limit: u64,
}

impl Query for Bucket {
    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        let (mut objects, mut url) = (0, self.url.clone());
        for _ in 0..MAX_PAGES {
            let response = self.http.fetch(&url).await?;
            if response.is_not_found("notFound") {
                return Ok(Measured::empty());
            }
            let page: Value = response.json()?;
            // A page without objects has only its kind.
            if !page["items"].is_array() && page["kind"] != "storage#objects" {
                return Err(response.invalid("it is not a list of objects"));
            }
            // Folders are empty objects.
            objects += elements(&page["items"])
                .iter()
                .filter(|object| object["size"] != "0")
                .count() as u64;
            match page["nextPageToken"].as_str() {
                Some(token) if objects < self.limit => {
                    url = format!("{}&pageToken={}", self.url, escape(token))
                }
                _ => return Ok(Measured::count(objects.min(self.limit))),
            }
        }
        Err(too_many_pages(NAME))
    }
}
