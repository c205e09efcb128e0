//! The clouds of Azure, and tokens of Microsoft Entra ID.

use futures::future::BoxFuture;
use jiff::Timestamp;

use super::oauth::access_token;
use super::{ClientCertificate, Issued, PodIdentity, TokenIssuer, Tokens};
use crate::digest::Digest;
use crate::encoding::escape;
use crate::field_error::FieldError;
use crate::http::Http;
use crate::lookups::NamespaceId;
use crate::network::Network;
use crate::tls::TlsOptions;

const CHART_VALUE: &str = "podIdentity.azureWorkload";

/// The domains of one cloud.
#[derive(Debug)]
pub struct Cloud {
    names: &'static [&'static str],
    /// URL of Entra ID.
    pub authority: &'static str,
    /// Domain of storage accounts, without the service.
    pub storage: &'static str,
    /// Domain of Service Bus namespaces.
    pub service_bus: &'static str,
    /// Domain of key vaults.
    pub key_vault: &'static str,
    /// Domain of managed Prometheus.
    pub prometheus: &'static str,
}

static CLOUDS: [Cloud; 3] = [
    Cloud {
        names: &["", "AzurePublicCloud", "AzureCloud"],
        authority: "https://login.microsoftonline.com",
        storage: "core.windows.net",
        service_bus: "servicebus.windows.net",
        key_vault: "vault.azure.net",
        prometheus: "prometheus.monitor.azure.com",
    },
    Cloud {
        names: &["AzureUSGovernmentCloud", "AzureUSGovernment"],
        authority: "https://login.microsoftonline.us",
        storage: "core.usgovcloudapi.net",
        service_bus: "servicebus.usgovcloudapi.net",
        key_vault: "vault.usgovcloudapi.net",
        prometheus: "prometheus.monitor.azure.us",
    },
    Cloud {
        names: &["AzureChinaCloud"],
        authority: "https://login.chinacloudapi.cn",
        storage: "core.chinacloudapi.cn",
        service_bus: "servicebus.chinacloudapi.cn",
        key_vault: "vault.azure.cn",
        prometheus: "prometheus.monitor.azure.cn",
    },
];

/// Closed in 2021, so its domains are not trusted. KEDA still accepts its name.
static GERMANY: Cloud = Cloud {
    names: &["AzureGermanCloud"],
    authority: "https://login.microsoftonline.de",
    storage: "core.cloudapi.de",
    service_bus: "servicebus.cloudapi.de",
    key_vault: "vault.microsoftazure.de",
    prometheus: "prometheus.monitor.microsoftazure.de",
};

impl Cloud {
    /// Returns the cloud called `name`, the public one if that is empty, and `None` for `Private`.
    ///
    /// # Errors
    /// If there is no such cloud.
    pub fn named(name: &str) -> Result<Option<&'static Self>, FieldError> {
        let is_name = |known: &&str| known.eq_ignore_ascii_case(name);
        let mut clouds = CLOUDS.iter().chain([&GERMANY]);
        let cloud = clouds.find(|cloud| cloud.names.iter().any(is_name));
        if cloud.is_none() && !is_name(&"Private") {
            let allowed =
                "it must be AzurePublicCloud, AzureUSGovernmentCloud, AzureChinaCloud or Private";
            return Err(FieldError::invalid("cloud", name, allowed));
        }
        Ok(cloud)
    }

    /// Returns the cloud whose domain of key vaults contains `host`.
    #[must_use]
    pub fn of_key_vault(host: &str) -> Option<&'static Self> {
        let host = host.trim_end_matches('.');
        CLOUDS
            .iter()
            .find(|cloud| host.ends_with(&format!(".{}", cloud.key_vault)))
    }

    /// Returns the hosts below a service's domain in all clouds, for [`Network::recipients`].
    pub fn hosts_below(domain: impl Fn(&Self) -> String) -> String {
        CLOUDS
            .each_ref()
            .map(|cloud| format!("*.{}", domain(cloud)))
            .join(",")
    }
}

/// An application in Entra ID.
pub struct Application<'a> {
    /// URL of Entra ID.
    pub authority: &'a str,
    /// Tenant ID.
    pub tenant: &'a str,
    /// Client ID.
    pub client: &'a str,
}

impl Application<'_> {
    /// Returns the tokens for `resource` that a client secret gives.
    ///
    /// # Errors
    /// As [`Network::issuer`].
    pub fn tokens(
        &self,
        network: &Network,
        secret: &str,
        resource: &str,
    ) -> Result<Tokens, FieldError> {
        self.login(network, Proof::Secret(secret.to_owned()), resource)
            .map(Tokens::new)
    }

    /// Like [`tokens`](Self::tokens), with a certificate.
    ///
    /// # Errors
    /// As [`Network::issuer`].
    pub fn tokens_for_certificate(
        &self,
        network: &Network,
        certificate: ClientCertificate,
        resource: &str,
    ) -> Result<Tokens, FieldError> {
        self.login(network, Proof::Certificate(certificate), resource)
            .map(Tokens::new)
    }

    fn login(&self, network: &Network, proof: Proof, resource: &str) -> Result<Login, FieldError> {
        let authority = self.authority.trim_end_matches('/');
        let resource = resource.trim_end_matches("/.default").trim_end_matches('/');
        Ok(Login {
            http: network.issuer("Microsoft Entra ID", &TlsOptions::default())?,
            url: format!("{authority}/{}/oauth2/v2.0/token", escape(self.tenant)),
            client: self.client.to_owned(),
            scope: format!("{resource}/.default"),
            proof,
        })
    }
}

/// Returns the tokens for `resource` that the coordinator's workload identity gives. For `provider_hosts`, see
/// [`Network::recipients`].
///
/// # Errors
/// If the coordinator has no such identity, or `identity` names an authority that must not receive its token.
pub fn workload_tokens(
    network: &Network,
    identity: &PodIdentity,
    resource: &str,
    provider_hosts: &str,
) -> Result<Tokens, FieldError> {
    let or_variable = |given: &str, name: &str| match (given, network.environment().get(name)) {
        ("", None) => {
            let allowed = format!(
                "the coordinator has no workload identity; set the chart value {CHART_VALUE}"
            );
            Err(FieldError::missing(name, allowed))
        }
        ("", Some(value)) | (value, _) => Ok(value.to_owned()),
    };
    let application = Application {
        authority: authority(network, &identity.identity_authority_host)?,
        tenant: &or_variable(&identity.identity_tenant_id, "AZURE_TENANT_ID")?,
        client: &or_variable(&identity.identity_id, "AZURE_CLIENT_ID")?,
    };
    let login = application.login(network, Proof::PodToken(network.clone()), resource)?;
    let cache = network.token_cache(&[&login.url, &login.client, &login.scope])?;
    Ok(Tokens::of_coordinator(
        login,
        cache,
        network.recipients(provider_hosts),
    ))
}

/// Returns the authority that receives the pod's token. Tenants can only choose among the known ones.
fn authority<'a>(network: &'a Network, requested: &str) -> Result<&'a str, FieldError> {
    let configured = network.environment().get("AZURE_AUTHORITY_HOST");
    let mut known = configured
        .into_iter()
        .chain(CLOUDS.iter().map(|cloud| cloud.authority));
    let wanted = requested.trim_end_matches('/');
    known.find(|url| wanted.is_empty() || url.trim_end_matches('/') == wanted).ok_or_else(|| {
        let allowed = "it must be the login URL of a cloud of Azure, or the coordinator's AZURE_AUTHORITY_HOST";
        FieldError::invalid("podIdentity.identityAuthorityHost", requested, allowed)
    })
}

struct Login {
    http: Http,
    url: String,
    client: String,
    scope: String,
    proof: Proof,
}

enum Proof {
    Secret(String),
    Certificate(ClientCertificate),
    PodToken(Network),
}

impl TokenIssuer for Login {
    fn namespace(&self) -> Option<NamespaceId> {
        Some(self.http.namespace)
    }

    fn credential(&self) -> Option<Digest> {
        let secret = match &self.proof {
            Proof::Secret(secret) => secret,
            Proof::Certificate(certificate) => &certificate.file,
            Proof::PodToken(_) => return None,
        };
        Some(Digest::of([&self.url, &self.client, secret]))
    }

    fn issue(&self, now: Timestamp) -> BoxFuture<'_, Issued> {
        Box::pin(async move {
            let proof = match &self.proof {
                Proof::Secret(secret) => secret.clone(),
                Proof::Certificate(certificate) => {
                    certificate.assertion(&self.client, &self.url, now).await?
                }
                Proof::PodToken(network) => {
                    network
                        .environment()
                        .read_token("AZURE_FEDERATED_TOKEN_FILE", CHART_VALUE)
                        .await?
                }
            };
            let mut form = vec![
                ("grant_type", "client_credentials"),
                ("client_id", &self.client),
                ("scope", &self.scope),
            ];
            if let Proof::Secret(_) = self.proof {
                form.push(("client_secret", &proof));
            } else {
                let kind = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";
                form.extend([
                    ("client_assertion_type", kind),
                    ("client_assertion", &proof),
                ]);
            }
            access_token(
                &self
                    .http
                    .send_repeatable(self.http.post_form(&self.url, &form), |_| false)
                    .await?,
            )
        })
    }
}
