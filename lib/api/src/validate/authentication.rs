//! Rules for TriggerAuthentication and ClusterTriggerAuthentication.

use super::{Reason, Refusal};
use crate::trigger_authentication::{
    AuthPodIdentity, AzureServicePrincipal, IdentityOwner, OAuth2, OAuth2GrantType,
    PodIdentityProvider, TriggerAuthenticationSpec,
};

/// Returns all violations. Empty if the credentials can be used.
pub fn trigger_authentication(spec: &TriggerAuthenticationSpec) -> Vec<Refusal> {
    let mut refusals: Vec<_> = spec
        .azure_service_principal
        .iter()
        .flat_map(azure_service_principal)
        .collect();
    match &spec.pod_identity {
        Some(identity) if identity.provider == PodIdentityProvider::AzureWorkload => {
            azure(identity, &mut refusals);
        }
        Some(identity) if identity.provider == PodIdentityProvider::Aws => {
            aws(identity, &mut refusals);
        }
        // With other providers, KEDA does not check the oauth2 section. Neap does the same, because it must admit every
        // object that KEDA admits.
        Some(_) => return refusals,
        None => {}
    }
    if let Some(section) = &spec.oauth2 {
        oauth2(section, &mut refusals);
    }
    refusals
}

fn azure_service_principal(principal: &AzureServicePrincipal) -> impl Iterator<Item = Refusal> {
    let is_private = principal
        .cloud
        .as_ref()
        .is_some_and(|cloud| cloud.eq_ignore_ascii_case("Private"));
    let (has_secret, has_certificate) = (
        principal.client_secret.is_some(),
        principal.client_certificate.is_some(),
    );
    let has_password = principal.client_certificate_password.is_some();
    // The field, whether it is set, whether it should be, and what is allowed.
    let rules = [
        (
            "tenantId",
            !principal.tenant_id.is_empty(),
            true,
            "a tenant ID",
        ),
        (
            "clientId",
            !principal.client_id.is_empty(),
            true,
            "a client ID",
        ),
        (
            "clientSecret",
            has_secret,
            !has_certificate,
            "exactly one of clientSecret and clientCertificate",
        ),
        (
            "clientCertificatePassword",
            has_password,
            has_password && has_certificate,
            "only with clientCertificate",
        ),
        (
            "activeDirectoryEndpoint",
            is_set(&principal.active_directory_endpoint),
            is_private,
            "a URL with the cloud Private, otherwise absent",
        ),
    ];
    let broken = rules
        .into_iter()
        .filter(|(_, is_set, should_be, _)| is_set != should_be);
    broken.map(|(field, is_set, _, allowed)| {
        let (problem, value) = if is_set {
            ("cannot be set", "<redacted>")
        } else {
            ("is required", "")
        };
        refusal(
            &format!("azureServicePrincipal.{field} {problem}"),
            &format!("spec.azureServicePrincipal.{field}"),
            value,
            allowed,
        )
    })
}

/// Returns a violation for each field that a later version of KEDA has added, or that is misspelt.
pub fn unknown_fields(spec: &TriggerAuthenticationSpec) -> impl Iterator<Item = Refusal> {
    let fields = spec.unknown_fields.iter();
    fields.map(|field| {
        refusal(
            "this version of Neap does not know the field",
            field,
            "<redacted>",
            "absent",
        )
    })
}

fn refusal(message: &str, field: &str, value: &str, allowed: &str) -> Refusal {
    let value = if value.is_empty() { "\"\"" } else { value };
    Refusal::new(Reason::Unlabelled, message, field, value, allowed)
}

fn is_set(field: &Option<String>) -> bool {
    field.as_deref().is_some_and(|v| !v.is_empty())
}

fn is_set_empty(field: &Option<String>) -> bool {
    field.as_deref() == Some("")
}

fn azure(identity: &AuthPodIdentity, refusals: &mut Vec<Refusal>) {
    if is_set_empty(&identity.identity_id) {
        refusals.push(refusal(
            "identityId is set, but empty",
            "spec.podIdentity.identityId",
            "",
            "a client ID, or absent",
        ));
    }
    if is_set(&identity.identity_authority_host) {
        if !is_set(&identity.identity_tenant_id) {
            refusals.push(refusal(
                "identityAuthorityHost needs an identityTenantId",
                "spec.podIdentity.identityTenantId",
                "",
                "a tenant ID, because identityAuthorityHost is set",
            ));
        }
    } else if is_set_empty(&identity.identity_tenant_id) {
        refusals.push(refusal(
            "identityTenantId is set, but empty",
            "spec.podIdentity.identityTenantId",
            "",
            "a tenant ID, or absent",
        ));
    }
}

fn aws(identity: &AuthPodIdentity, refusals: &mut Vec<Refusal>) {
    let role = identity.role_arn.as_deref().unwrap_or_default();
    if is_set(&identity.role_arn) && identity.identity_owner == Some(IdentityOwner::Workload) {
        refusals.push(refusal(
            "roleArn conflicts with using the workload's own role",
            "spec.podIdentity.roleArn",
            role,
            "absent, because identityOwner is workload",
        ));
    }
    if is_set(&identity.external_id) && !is_set(&identity.role_arn) {
        refusals.push(refusal(
            "externalID applies only to a role, and there is no roleArn",
            "spec.podIdentity.externalID",
            identity.external_id.as_deref().unwrap_or_default(),
            "absent, unless roleArn is set",
        ));
    }
}

fn oauth2(section: &OAuth2, refusals: &mut Vec<Refusal>) {
    if section.type_ != OAuth2GrantType::ClientCredentials {
        refusals.push(refusal(
            &format!("the OAuth2 grant type '{}' is not supported", section.type_),
            "spec.oauth2.type",
            section.type_.as_str(),
            "clientCredentials",
        ));
    }
    if section.client_id.is_empty() {
        refusals.push(refusal(
            "oauth2 has no clientId",
            "spec.oauth2.clientId",
            "",
            "a client ID",
        ));
    }
    if section.token_url.is_empty() {
        refusals.push(refusal(
            "oauth2 has no tokenUrl",
            "spec.oauth2.tokenUrl",
            "",
            "an http or https URL",
        ));
    } else if !is_http_url(&section.token_url) {
        refusals.push(refusal(
            "the tokenUrl of oauth2 is invalid",
            "spec.oauth2.tokenUrl",
            &section.token_url,
            "an http or https URL",
        ));
    }
}

/// Returns whether `text` is an absolute http or https URL with a host, and without whitespace or control characters.
fn is_http_url(text: &str) -> bool {
    let Some((scheme, rest)) = text.split_once("://") else {
        return false;
    };
    let is_http = scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https");
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let host = authority.rsplit('@').next().unwrap_or_default();
    is_http && !host.is_empty() && !text.contains(|c: char| c.is_whitespace() || c.is_control())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn oauth2_refusals(url: &str, grant: &str) -> Vec<String> {
        let spec = TriggerAuthenticationSpec {
            oauth2: Some(OAuth2 {
                type_: OAuth2GrantType::from(grant),
                client_id: "me".into(),
                client_secret: None,
                token_url: url.into(),
                scopes: vec![],
                token_url_params: Default::default(),
            }),
            ..Default::default()
        };
        trigger_authentication(&spec)
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    #[test]
    fn the_token_url_must_be_an_http_url() {
        assert!(oauth2_refusals("https://id.example.com/token", "clientCredentials").is_empty());
        assert!(
            oauth2_refusals("HTTP://id.example.com:8080/token?a=b", "clientCredentials").is_empty()
        );
        for bad in [
            "ftp://id.example.com",
            "id.example.com",
            "/token",
            "https://",
            "ht tp://a",
        ] {
            let refusals = oauth2_refusals(bad, "clientCredentials");
            assert_eq!(refusals.len(), 1, "{bad}");
            assert!(refusals[0].contains(bad), "{}", refusals[0]);
        }
    }

    #[test]
    fn an_unknown_grant_type_is_rejected() {
        let refusals = oauth2_refusals("https://a/b", "password");
        assert_eq!(
            refusals,
            [
                "the OAuth2 grant type 'password' is not supported (spec.oauth2.type = password; allowed: clientCredentials)"
            ]
        );
    }
}
