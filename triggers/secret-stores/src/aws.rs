//! `awsSecretManager`.

use neap_api::trigger_authentication::{
    AwsSecretManager, AwsSecretManagerSecret, AwsSecretManagerValue,
};
use neap_connect::identity::aws::{
    AwsApi, AwsIdentity, AwsKeys, AwsService, AwsSigner, Role, api_tls,
};
use neap_connect::{FieldError, Network, PollError};
use serde_json::{Value, json};

use crate::scope::{Login, Scope};
use crate::store::{Fetch, Fetched, MAX_AGE, Store};

const SERVICE: AwsService = AwsService {
    name: "secretsmanager",
    host_prefixes: &["secretsmanager"],
};

pub(crate) struct SecretsManager {
    api: AwsApi,
    secrets: Vec<AwsSecretManagerSecret>,
}

impl SecretsManager {
    pub(crate) fn new(
        spec: &AwsSecretManager,
        scope: &Scope<'_>,
        network: &Network,
    ) -> Result<Self, FieldError> {
        let secret =
            |value: &AwsSecretManagerValue| scope.secret(&value.value_from).map(str::to_owned);
        let identity =
            match scope.login("aws", spec.pod_identity.as_ref(), spec.credentials.as_ref())? {
                Login::Pod(pod) => {
                    AwsIdentity::Coordinator(Role::new(&pod.role_arn, &pod.external_id))
                }
                Login::Credentials(keys) => AwsIdentity::Keys(AwsKeys {
                    id: secret(&keys.access_key)?,
                    secret: secret(&keys.access_secret_key)?,
                    session_token: keys
                        .access_token
                        .as_ref()
                        .map(secret)
                        .transpose()?
                        .unwrap_or_default(),
                }),
            };
        let signer = AwsSigner::new(
            network,
            identity,
            &SERVICE,
            spec.region.as_deref().unwrap_or_default(),
        )?;
        let http = network.issuer("AWS Secrets Manager", &api_tls(network.environment())?)?;
        Ok(Self {
            api: AwsApi::new(http, signer, ""),
            secrets: spec.secrets.clone(),
        })
    }

    async fn read(&self, secret: &AwsSecretManagerSecret) -> Result<Value, PollError> {
        let mut input = json!({"SecretId": secret.name});
        for (name, value) in [
            ("VersionId", &secret.version_id),
            ("VersionStage", &secret.version_stage),
        ] {
            if let Some(value) = value.as_deref().filter(|value| !value.is_empty()) {
                input[name] = value.into();
            }
        }
        let output = self
            .api
            .call_json("1.1", "secretsmanager.GetSecretValue", &input)
            .await?;
        let text = &output["SecretString"];
        let Some(key) = secret.secret_key.as_deref().filter(|key| !key.is_empty()) else {
            return Ok(text.clone());
        };
        let object: Value =
            serde_json::from_str(text.as_str().unwrap_or_default()).unwrap_or_default();
        Ok(object[key].clone())
    }
}

impl Store for SecretsManager {
    fn fetch(&self) -> Fetch<'_> {
        Box::pin(async {
            let mut fetched = Fetched::new(MAX_AGE);
            for secret in &self.secrets {
                fetched.add(&secret.parameter, self.read(secret).await?.as_str())?;
            }
            Ok(fetched)
        })
    }
}
