//! What the sources need from the cluster.

use std::sync::Arc;

use neap_api::TriggerAuthenticationSpec;
use neap_api::trigger_authentication::{
    AuthPodIdentity, IdentityOwner, PodIdentityProvider, SecretKeyRef, ValueFromSecret,
};
use neap_connect::identity::PodIdentity;
use neap_connect::{Digest, FieldError};

use crate::token_issuer::TokenIssuer;

/// The surroundings of one use of an authentication.
pub struct Scope<'a> {
    /// The namespace of the trigger.
    pub namespace: &'a str,
    /// For a ClusterTriggerAuthentication, the namespaces of its ServiceAccounts.
    pub cluster_namespaces: Option<&'a [Arc<str>]>,
    /// The values of the [`secret_refs`]. Empty for those that do not exist.
    pub secrets: Vec<(&'a SecretKeyRef, String)>,
    /// The AWS role of the workload's ServiceAccount, if the authentication [`uses_workload_role`].
    pub workload_role: Option<String>,
    /// Creates tokens of ServiceAccounts.
    pub token_issuer: Arc<dyn TokenIssuer>,
}

/// Returns the keys of Secrets with which the sources log in.
#[must_use]
pub fn secret_refs(spec: &TriggerAuthenticationSpec) -> Vec<&SecretKeyRef> {
    let mut values = Vec::new();
    for keys in spec
        .aws_secret_manager
        .iter()
        .flat_map(|aws| &aws.credentials)
    {
        let keys = [&keys.access_key, &keys.access_secret_key]
            .into_iter()
            .chain(&keys.access_token);
        values.extend(keys.map(|key| &key.value_from));
    }
    let azure = spec
        .azure_key_vault
        .iter()
        .flat_map(|azure| &azure.credentials);
    values.extend(azure.map(|login| &login.client_secret.value_from));
    let google = spec
        .gcp_secret_manager
        .iter()
        .flat_map(|google| &google.credentials);
    values.extend(google.map(|login| &login.client_secret.value_from));
    let oauth = spec.oauth2.iter().flat_map(|oauth| &oauth.client_secret);
    values.extend(oauth.map(|secret| &secret.value_from));
    if let Some(principal) = &spec.azure_service_principal {
        values.extend(principal.secrets().map(|(_, value)| value));
    }
    values.iter().map(|value| &value.secret_key_ref).collect()
}

/// Returns whether a pod identity of `spec` is that of the workload.
#[must_use]
pub fn uses_workload_role(spec: &TriggerAuthenticationSpec) -> bool {
    let of_store = spec
        .aws_secret_manager
        .iter()
        .flat_map(|aws| &aws.pod_identity);
    spec.pod_identity.iter().chain(of_store).any(is_of_workload)
}

fn is_of_workload(identity: &AuthPodIdentity) -> bool {
    matches!(
        (&identity.provider, &identity.identity_owner),
        (PodIdentityProvider::AwsEks, _)
            | (PodIdentityProvider::Aws, Some(IdentityOwner::Workload))
    )
}

impl Scope<'_> {
    /// Returns the value of one of the [`secret_refs`].
    ///
    /// # Errors
    /// If it does not exist.
    pub fn secret(&self, value: &ValueFromSecret) -> Result<&str, FieldError> {
        let wanted @ SecretKeyRef { name, key } = &value.secret_key_ref;
        let found = self
            .secrets
            .iter()
            .find(|(known, value)| *known == wanted && !value.is_empty());
        let missing = || {
            FieldError::invalid(
                "secretKeyRef",
                format!("{name}/{key}"),
                "the Secret must exist and have this key",
            )
        };
        Ok(found.ok_or_else(missing)?.1.trim())
    }

    /// Returns a pod identity with the role that it stands for.
    ///
    /// # Errors
    /// If that is the role of the workload, which has none. The coordinator's role must not take its place.
    pub fn pod_identity(&self, identity: &AuthPodIdentity) -> Result<PodIdentity, FieldError> {
        let text = |field: &Option<String>| field.clone().unwrap_or_default();
        let mut role_arn = text(&identity.role_arn);
        if is_of_workload(identity) {
            role_arn = text(&self.workload_role);
            if role_arn.is_empty() && identity.provider == PodIdentityProvider::Aws {
                let allowed = "the workload's ServiceAccount must have the annotation eks.amazonaws.com/role-arn";
                return Err(FieldError::invalid("identityOwner", "workload", allowed));
            }
        }
        Ok(PodIdentity {
            provider: identity.provider.as_str().to_owned(),
            identity_id: text(&identity.identity_id),
            identity_tenant_id: text(&identity.identity_tenant_id),
            identity_authority_host: text(&identity.identity_authority_host),
            role_arn,
            identity_owner: identity
                .identity_owner
                .as_ref()
                .map_or("", IdentityOwner::as_str)
                .to_owned(),
            external_id: text(&identity.external_id),
        })
    }

    /// Chooses between the pod identity and the credentials of a secret manager.
    pub(crate) fn login<'a, C>(
        &self,
        provider: &str,
        identity: Option<&AuthPodIdentity>,
        credentials: Option<&'a C>,
    ) -> Result<Login<'a, C>, FieldError> {
        let identity = identity
            .map(|identity| self.pod_identity(identity))
            .transpose()?;
        match (identity.filter(PodIdentity::is_enabled), credentials) {
            (Some(identity), _) if identity.provider == provider => Ok(Login::Pod(identity)),
            (Some(other), _) => Err(FieldError::invalid(
                "podIdentity.provider",
                other.provider,
                format!("it must be {provider} or none"),
            )),
            (None, Some(credentials)) => Ok(Login::Credentials(credentials)),
            (None, None) => Err(FieldError::missing(
                "credentials",
                format!("give them, or the podIdentity {provider}"),
            )),
        }
    }

    pub(crate) fn digest(&self) -> Digest {
        Digest::of([format!(
            "{:?}",
            (
                self.namespace,
                self.cluster_namespaces,
                &self.secrets,
                &self.workload_role
            )
        )])
    }
}

pub(crate) enum Login<'a, C> {
    Pod(PodIdentity),
    Credentials(&'a C),
}
