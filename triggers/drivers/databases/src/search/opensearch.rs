//! The `opensearch` trigger.

use neap_connect::TlsOptions;
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin};

use super::{Cluster, LOGIN_FIELDS, SEARCH_FIELDS};

pub(crate) const NAME: &str = "opensearch";

const FIELDS: &[Field] = &[
    Field::list("addresses")
        .from(&[Origin::Auth, Origin::Metadata])
        .required(),
    Field::boolean("enableTLS").from(&[Origin::Metadata, Origin::Auth]),
    Field::text("caCert").from(&[Origin::Auth, Origin::Metadata]),
    Field::text("clientCert").from(&[Origin::Auth, Origin::Metadata]),
    Field::text("clientKey")
        .from(&[Origin::Auth, Origin::Metadata])
        .secret(),
];

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS, LOGIN_FIELDS, SEARCH_FIELDS]);
    let uses_certificate = trigger.has("enableTLS");
    if uses_certificate {
        trigger.require(&["clientCert", "clientKey"], "enableTLS requires it");
    } else {
        trigger.require(
            &["username", "password"],
            "it is required without enableTLS",
        );
    }
    super::polled(NAME, config, trigger, |settings| {
        let tls = TlsOptions {
            ca: settings.text("caCert").to_owned(),
            ..settings.tls_options()
        };
        let http = if uses_certificate {
            config.http_for_slow_queries(
                NAME,
                &TlsOptions {
                    cert: settings.text("clientCert").to_owned(),
                    key: settings.text("clientKey").to_owned(),
                    ..tls
                },
            )?
        } else {
            config
                .http_for_slow_queries(NAME, &tls)?
                .with_password(settings.text("username"), settings.text("password"))?
        };
        Ok(Cluster {
            http,
            nodes: settings.list("addresses").to_vec(),
        })
    })
}
