//! `azureKeyVault`.

use neap_api::trigger_authentication::{AzureKeyVault, AzureKeyVaultSecret};
use neap_connect::encoding::escape_path;
use neap_connect::identity::azure::{Application, Cloud, workload_tokens};
use neap_connect::{FieldError, Http, Network, TlsOptions};
use reqwest::Url;
use serde_json::Value;

use crate::scope::{Login, Scope};
use crate::store::{Fetch, Fetched, MAX_AGE, Store};

pub(crate) struct KeyVault {
    http: Http,
    url: String,
    secrets: Vec<AzureKeyVaultSecret>,
}

impl KeyVault {
    pub(crate) fn new(
        spec: &AzureKeyVault,
        scope: &Scope<'_>,
        network: &Network,
    ) -> Result<Self, FieldError> {
        let (authority, resource) = authority_and_resource(spec)?;
        let tokens = match scope.login(
            "azure-workload",
            spec.pod_identity.as_ref(),
            spec.credentials.as_ref(),
        )? {
            Login::Pod(pod) => {
                let vaults = Cloud::hosts_below(|cloud| cloud.key_vault.to_owned());
                workload_tokens(network, &pod, &resource, &vaults)?
            }
            Login::Credentials(login) => {
                let application = Application {
                    authority: &authority,
                    tenant: &login.tenant_id,
                    client: &login.client_id,
                };
                application.tokens(
                    network,
                    scope.secret(&login.client_secret.value_from)?,
                    &resource,
                )?
            }
        };
        Ok(Self {
            http: network
                .issuer("Azure Key Vault", &TlsOptions::default())?
                .with_authorizer(tokens),
            url: spec.vault_uri.trim_end_matches('/').to_owned(),
            secrets: spec.secrets.clone(),
        })
    }
}

fn authority_and_resource(spec: &AzureKeyVault) -> Result<(String, String), FieldError> {
    let given = spec.cloud.clone().unwrap_or_default();
    // Manifests for KEDA need no cloud, because it asks the vault.
    let url = Url::parse(&spec.vault_uri)
        .ok()
        .filter(|_| given.type_.is_empty());
    let implied = url.and_then(|url| Cloud::of_key_vault(url.domain()?));
    if let Some(cloud) = implied.or(Cloud::named(&given.type_)?) {
        return Ok((
            cloud.authority.to_owned(),
            format!("https://{}", cloud.key_vault),
        ));
    }
    let missing = || {
        FieldError::missing(
            "activeDirectoryEndpoint or keyVaultResourceURL",
            "the cloud Private requires both",
        )
    };
    given
        .active_directory_endpoint
        .zip(given.key_vault_resource_url)
        .ok_or_else(missing)
}

impl Store for KeyVault {
    fn fetch(&self) -> Fetch<'_> {
        Box::pin(async {
            let mut fetched = Fetched::new(MAX_AGE);
            for secret in &self.secrets {
                let version = secret.version.as_deref().unwrap_or_default();
                let path = escape_path("name", &format!("{}/{version}", secret.name))?;
                let url = format!("{}/secrets/{path}?api-version=7.4", self.url);
                let body: Value = self.http.fetch(&url).await?.json()?;
                fetched.add(&secret.parameter, body["value"].as_str())?;
            }
            Ok(fetched)
        })
    }
}
