//! The login that `azureServicePrincipal` of a TriggerAuthentication describes. The coordinator has validated it.

use neap_connect::FieldError;
use neap_connect::identity::azure::{Application, Cloud};
use neap_connect::identity::{ClientCertificate, Tokens};
use neap_triggers::TriggerConfig;

pub(crate) fn is_given(config: &TriggerConfig) -> bool {
    !value(config, "ClientId").is_empty()
}

pub(crate) fn tokens(config: &TriggerConfig, resource: &str) -> Result<Tokens, FieldError> {
    let value = |name| value(config, name);
    let application = Application {
        authority: Cloud::named(value("Cloud"))?
            .map_or(value("ActiveDirectoryEndpoint"), |cloud| cloud.authority),
        tenant: value("TenantId"),
        client: value("ClientId"),
    };
    match value("ClientCertificate") {
        "" => application.tokens(&config.network(), value("ClientSecret"), resource),
        file => {
            let certificate = ClientCertificate {
                file: file.to_owned(),
                password: value("ClientCertificatePassword").to_owned(),
            };
            application.tokens_for_certificate(&config.network(), certificate, resource)
        }
    }
}

fn value<'a>(config: &'a TriggerConfig, name: &str) -> &'a str {
    config
        .parameter(&format!("azureServicePrincipal{name}"))
        .unwrap_or_default()
}
