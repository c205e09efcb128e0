//! Temporary keys for the coordinator: IRSA, EKS Pod Identity, the role of its node, and assumed roles.

use std::time::Duration;

use jiff::Timestamp;
use reqwest::header::{AUTHORIZATION, CONTENT_LENGTH};
use serde_json::Value;

use super::endpoint::{api_tls, api_url};
use super::{AwsApi, AwsIdentity, AwsService, AwsSigner, Region};
use crate::credentials::{AwsKeys, signing_time};
use crate::field_error::FieldError;
use crate::http::{Http, secret_header};
use crate::network::Network;
use crate::poll_error::PollError;
use crate::xml::text_of;

/// The Security Token Service.
pub const STS: AwsService = AwsService {
    name: "sts",
    host_prefixes: &["sts"],
};
const WEB_TOKEN_FILE: &str = "AWS_WEB_IDENTITY_TOKEN_FILE";
const CHART_VALUE: &str = "podIdentity.aws.irsa";
const INSTANCE_METADATA_URL: &str = "http://169.254.169.254";

/// Keys with their lifetime.
type IssuedKeys = Result<(AwsKeys, Duration), PollError>;

/// A role to assume.
#[derive(Clone, Debug)]
pub struct Role {
    arn: String,
    external_id: String,
}

impl Role {
    /// Returns `None` if `arn` is empty. `external_id` may be empty.
    #[must_use]
    pub fn new(arn: &str, external_id: &str) -> Option<Self> {
        (!arn.is_empty()).then(|| Self {
            arn: arn.to_owned(),
            external_id: external_id.to_owned(),
        })
    }
}

#[derive(Clone)]
pub(super) struct RoleLogin {
    pub(super) network: Network,
    pub(super) region: Region,
    pub(super) role: Option<Role>,
}

impl RoleLogin {
    pub(super) async fn keys(&self) -> IssuedKeys {
        let Some(role) = &self.role else {
            return self.own_keys().await;
        };
        // The role may trust the coordinator's ServiceAccount or the coordinator's role. KEDA tries them in this order.
        match self.assume_with_pod_token(&role.arn).await {
            Ok(keys) => Ok(keys),
            Err(_) => self.assume_with_own_keys(role).await,
        }
    }

    /// Searches in the order of AWS's SDKs.
    async fn own_keys(&self) -> IssuedKeys {
        let variable = |name| self.network.environment().get(name);
        if let (Some(id), Some(secret)) = (
            variable("AWS_ACCESS_KEY_ID"),
            variable("AWS_SECRET_ACCESS_KEY"),
        ) {
            let session_token = variable("AWS_SESSION_TOKEN").unwrap_or_default().into();
            return Ok((
                AwsKeys {
                    id: id.into(),
                    secret: secret.into(),
                    session_token,
                },
                Duration::MAX,
            ));
        }
        if let Some(arn) = variable("AWS_ROLE_ARN") {
            return self.assume_with_pod_token(arn).await;
        }
        if let Some(url) = variable("AWS_CONTAINER_CREDENTIALS_FULL_URI") {
            return self.keys_from_agent(url).await;
        }
        // Every node has a role, so an administrator has to decide that tenants may use it.
        if variable("NEAP_AWS_NODE_ROLE") == Some("true") {
            return self.keys_of_node().await;
        }
        let allowed = format!(
            "set the chart value {CHART_VALUE} or podIdentity.aws.nodeRole, or create an association for EKS Pod Identity"
        );
        Err(FieldError::missing("the coordinator's identity at AWS", allowed).into())
    }

    async fn keys_from_agent(&self, url: &str) -> IssuedKeys {
        let file = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";
        let token = self
            .network
            .environment()
            .read_token(file, CHART_VALUE)
            .await?;
        let http = self
            .network
            .metadata_service("the EKS Pod Identity agent")?;
        let http = http.with_header(AUTHORIZATION, secret_header(file, &token)?);
        fetch_keys(&http, url).await
    }

    /// Asks the instance metadata service of EC2, in version 2.
    async fn keys_of_node(&self) -> IssuedKeys {
        let url = self
            .network
            .environment()
            .get("AWS_EC2_METADATA_SERVICE_ENDPOINT");
        let url = url.unwrap_or(INSTANCE_METADATA_URL).trim_end_matches('/');
        let http = self
            .network
            .metadata_service("the metadata service of EC2")?;
        let login = http
            .put(format!("{url}/latest/api/token"))
            .header("x-aws-ec2-metadata-token-ttl-seconds", 60)
            .header(CONTENT_LENGTH, 0);
        let session = http.send(login).await?;
        let token = secret_header("token", &String::from_utf8_lossy(session.success()?))?;
        let http = http.with_header("x-aws-ec2-metadata-token", token);
        let roles_url = format!("{url}/latest/meta-data/iam/security-credentials/");
        let roles = http.fetch(&roles_url).await?;
        let role = String::from_utf8_lossy(roles.success()?);
        fetch_keys(&http, &(roles_url + role.trim())).await
    }

    async fn assume_with_pod_token(&self, arn: &str) -> IssuedKeys {
        let token = self
            .network
            .environment()
            .read_token(WEB_TOKEN_FILE, CHART_VALUE)
            .await?;
        self.assume(
            self.sts()?,
            "AssumeRoleWithWebIdentity",
            arn,
            ("WebIdentityToken", &token),
        )
        .await
    }

    async fn assume_with_own_keys(&self, role: &Role) -> IssuedKeys {
        let (keys, _) = self.own_keys().await?;
        let signer = AwsSigner::new(&self.network, AwsIdentity::Keys(keys), &STS, &self.region.0)?;
        let http = self.sts()?.with_authorizer(signer);
        self.assume(
            http,
            "AssumeRole",
            &role.arn,
            ("ExternalId", &role.external_id),
        )
        .await
    }

    async fn assume(&self, http: Http, action: &str, arn: &str, proof: (&str, &str)) -> IssuedKeys {
        // Never the trigger's awsEndpoint, which would receive the pod's token.
        let url = api_url(self.network.environment(), &self.region, STS.name)?;
        let form = [
            ("Action", action),
            ("Version", "2011-06-15"),
            ("RoleArn", arn),
            ("RoleSessionName", "neap"),
            proof,
        ];
        let http = http.remembered_as(&[action, arn]);
        let response = AwsApi { http, url }.call_query(&form).await?;
        let elements = response.xml()?;
        read_keys(|name| text_of(&elements, name), "SessionToken")
            .ok_or_else(|| response.invalid("it has no keys"))
    }

    fn sts(&self) -> Result<Http, FieldError> {
        self.network
            .issuer("AWS STS", &api_tls(self.network.environment())?)
    }
}

async fn fetch_keys(http: &Http, url: &str) -> IssuedKeys {
    let response = http.fetch(url).await?;
    let body: Value = response.json()?;
    read_keys(|name| body[name].as_str(), "Token").ok_or_else(|| response.invalid("it has no keys"))
}

fn read_keys<'a>(
    field: impl Fn(&str) -> Option<&'a str>,
    token_field: &str,
) -> Option<(AwsKeys, Duration)> {
    let keys = AwsKeys {
        id: field("AccessKeyId")?.to_owned(),
        secret: field("SecretAccessKey")?.to_owned(),
        session_token: field(token_field)?.to_owned(),
    };
    let expiry: Timestamp = field("Expiration")?.parse().ok()?;
    let lifetime = expiry.duration_since(signing_time()).try_into();
    Some((keys, lifetime.unwrap_or_default()))
}
