//! One entry of `secrets`: the request for it, and its part of the response.

use std::time::Duration;

use neap_api::trigger_authentication::{VaultSecret, VaultSecretType};
use neap_connect::FieldError;
use neap_units::clock::{Clock, SystemClock};
use serde_json::Value;

pub(super) fn check(secret: &VaultSecret, namespace: &str) -> Result<(), FieldError> {
    if let Some(VaultSecretType::Other(other)) = &secret.type_ {
        return Err(FieldError::invalid(
            "type",
            other,
            "it must be secret, secretV2 or pki",
        ));
    }
    // These endpoints would turn the token of the login, which may be the coordinator's, into a parameter.
    let path = format!("{namespace}/{}", secret.path).to_lowercase();
    let segments: Vec<&str> = path
        .split('/')
        .map(str::trim)
        .filter(|segment| !segment.is_empty())
        .collect();
    if segments
        .windows(3)
        .any(|part| matches!(part, ["auth", "token", _] | ["identity", "oidc", "token"]))
    {
        return Err(FieldError::invalid(
            "path",
            &secret.path,
            "it must be that of a secret, not of Vault's own tokens",
        ));
    }
    Ok(())
}

pub(super) fn request_key(secret: &VaultSecret) -> (String, Option<String>) {
    (
        secret.path.clone(),
        certificate_request(secret).map(|body| body.to_string()),
    )
}

pub(super) fn certificate_request(secret: &VaultSecret) -> Option<Value> {
    let data = secret.pki_data.clone().unwrap_or_default();
    let fields = [
        ("common_name", data.common_name),
        ("alt_names", data.alt_names),
        ("ip_sans", data.ip_sans),
        ("uri_sans", data.uri_sans),
        ("other_sans", data.other_sans),
        ("ttl", data.ttl),
        ("format", data.format),
    ];
    let given = fields
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)));
    (secret.type_ == Some(VaultSecretType::Pki)).then(|| given.collect())
}

pub(super) fn value(secret: &VaultSecret, data: &Value) -> Option<String> {
    let is_versioned = match secret.type_ {
        Some(VaultSecretType::SecretV2) => true,
        Some(VaultSecretType::Secret | VaultSecretType::Pki) => false,
        _ => data["data"].is_object(),
    };
    let data = if is_versioned { &data["data"] } else { data };
    match &data[&secret.key] {
        // The `ca_chain` of a certificate.
        Value::Array(items) => Some(
            items
                .iter()
                .map(Value::as_str)
                .collect::<Option<Vec<_>>>()?
                .join("\n"),
        ),
        value => value.as_str().map(str::to_owned),
    }
}

/// Returns the lifetime of a secret that Vault has created for this request.
pub(super) fn lifetime(secret: &VaultSecret, response: &Value) -> Option<Duration> {
    let seconds = if secret.type_ == Some(VaultSecretType::Pki) {
        let expiry = response["data"]["expiration"].as_u64();
        expiry.map(|expiry| expiry.saturating_sub_signed(SystemClock.wall().as_second()))
    } else {
        let is_dynamic = response["lease_id"]
            .as_str()
            .is_some_and(|id| !id.is_empty());
        response["lease_duration"].as_u64().filter(|_| is_dynamic)
    };
    seconds.map(Duration::from_secs)
}
