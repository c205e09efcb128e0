//! The `elasticsearch` trigger.

use base64::prelude::{BASE64_STANDARD, Engine};
use neap_connect::FieldError;
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin, Settings};

use super::{Cluster, LOGIN_FIELDS, SEARCH_FIELDS};

pub(crate) const NAME: &str = "elasticsearch";

pub(super) const CLUSTER_FIELDS: &[Field] = &[
    Field::list("addresses").from(&[Origin::Auth, Origin::Metadata]),
    Field::text("cloudID").from(&[Origin::Auth, Origin::Metadata]),
    Field::text("apiKey")
        .from(&[Origin::Auth, Origin::Metadata])
        .secret(),
];

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger =
        TriggerBuilder::new(NAME, config, &[CLUSTER_FIELDS, LOGIN_FIELDS, SEARCH_FIELDS]);
    check_cluster(&mut trigger);
    super::polled(NAME, config, trigger, |settings| {
        cluster(NAME, config, settings)
    })
}

pub(super) fn check_cluster(trigger: &mut TriggerBuilder<'_>) {
    trigger.require_exactly_one("addresses", "cloudID");
    trigger.require_together(&["addresses", "username", "password"]);
    trigger.require_together(&["cloudID", "apiKey"]);
}

pub(super) fn cluster(
    name: &'static str,
    config: &TriggerConfig,
    settings: &Settings,
) -> Result<Cluster, FieldError> {
    let http = config.http_for_slow_queries(name, &settings.tls_options())?;
    if settings.has("addresses") {
        return Ok(Cluster {
            http: http.with_password(settings.text("username"), settings.text("password"))?,
            nodes: settings.list("addresses").to_vec(),
        });
    }
    let url = cloud_url(settings.text("cloudID"))
        .ok_or_else(|| settings.invalid("cloudID", "it must be the Cloud ID of a deployment"))?;
    Ok(Cluster {
        http: http.with_token("ApiKey", "apiKey", settings.text("apiKey"))?,
        nodes: vec![url],
    })
}

/// A Cloud ID is `NAME:` and `DOMAIN$CLUSTER$KIBANA` in Base64.
fn cloud_url(id: &str) -> Option<String> {
    let parts = String::from_utf8(BASE64_STANDARD.decode(id.rsplit(':').next()?).ok()?).ok()?;
    let mut parts = parts.split('$');
    let (domain, cluster) = (parts.next()?, parts.next()?);
    Some(format!("https://{cluster}.{domain}"))
}
