//! Where the credentials of an authentication may be sent, and which hosts a trigger needs.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use neap_api::annotations::ALLOWED_HOSTS;
use neap_api::{ScaleTrigger, TriggerAuthenticationSpec};
use neap_cluster::shared_hosts::{
    HostFinder, TriggerInUse, has_shared_credentials, shared_authentication,
};
use neap_cluster::{ClusterCache, ReadError};
use neap_triggers::hosts::{chosen_by, names_host};
use neap_triggers::{FieldError, HostRule, SharedHosts, TriggerConfig, TriggerContext};

use super::container_env::ContainerEnv;
use super::resolve::{AuthContext, named_variables};

/// Returns the rule of an authentication that shares no credentials. Without its annotation, it has none.
pub(super) fn listed_rule(metadata: &ObjectMeta) -> Option<HostRule> {
    let hosts = ALLOWED_HOSTS.text(metadata)?;
    (!HostRule::is_lifted_by(hosts)).then(|| HostRule::listed(hosts))
}

/// Returns the rule of a ClusterTriggerAuthentication in `namespace`, still without the hosts that its parameters name.
pub(super) fn cluster_rule(
    cache: &ClusterCache,
    namespace: &str,
    metadata: &ObjectMeta,
    spec: &TriggerAuthenticationSpec,
) -> Option<HostRule> {
    if !has_shared_credentials(spec) {
        return listed_rule(metadata);
    }
    let name = metadata.name.as_deref().unwrap_or_default();
    let listed = match ALLOWED_HOSTS.text(metadata) {
        Some(hosts) if HostRule::is_lifted_by(hosts) => return None,
        Some(hosts) => hosts.into(),
        None => cache.host_record().hosts(name, namespace)?,
    };
    Some(HostRule::Shared(SharedHosts {
        authentication: name.into(),
        listed: listed.into(),
        ..SharedHosts::default()
    }))
}

/// Returns the error that a host in the metadata of `trigger` will get from its ClusterTriggerAuthentication.
///
/// It reads no Secret, file or store, so it finds none if the authentication has a parameter that may name that host.
pub fn refused_host(
    cache: &ClusterCache,
    namespace: &str,
    trigger: &ScaleTrigger,
) -> Option<FieldError> {
    let authentication = cache.cluster_trigger_authentication(shared_authentication(trigger)?)?;
    let authentication = authentication.ok()?;
    let (metadata, spec) = (&authentication.metadata, &authentication.spec.0);
    let mut references = (spec.secret_target_ref.iter()).chain(&spec.config_map_target_ref);
    let has_other_parameters = spec.file_path().is_some()
        || spec.hashi_corp_vault.is_some()
        || spec.azure_key_vault.is_some()
        || spec.gcp_secret_manager.is_some()
        || spec.aws_secret_manager.is_some()
        || spec.oauth2.is_some()
        || spec.azure_service_principal.is_some();
    if has_other_parameters || references.any(|reference| names_host(&reference.parameter)) {
        return None;
    }
    let HostRule::Shared(allowed) = cluster_rule(cache, namespace, metadata, spec)? else {
        return None;
    };
    let mut config = TriggerConfig::new(trigger.type_.clone(), TriggerContext::default());
    config.metadata.clone_from(&trigger.metadata);
    let mut hosts = chosen_by(&config).into_iter();
    let (field, host) = hosts.find(|(_, host)| !host.is_in(&allowed.listed))?;
    Some(allowed.refusal(field, &host.to_string()))
}

/// Finds hosts in the metadata of a trigger, and in the variables of its workload.
pub struct TriggerHosts {
    /// Reads the variables.
    pub auth: AuthContext,
    /// Knows the hosts of vendors.
    pub triggers: TriggerContext,
}

impl TriggerHosts {
    async fn find(&self, used: TriggerInUse<'_>) -> Result<BTreeSet<String>, ReadError> {
        let trigger = used.trigger;
        let mut config = TriggerConfig::new(trigger.type_.clone(), self.triggers.clone());
        config.metadata.clone_from(&trigger.metadata);
        for (field, variable) in named_variables(trigger) {
            if names_host(field.trim_end_matches("FromEnv"))
                && let Some(value) = self.variable(used, used.container, variable).await?
            {
                config.resolved_env.insert(variable, value);
            }
        }
        let authentication = shared_authentication(trigger)
            .and_then(|name| self.auth.cache.cluster_trigger_authentication(name)?.ok());
        let entries = authentication.iter().flat_map(|one| &one.spec.0.env);
        let entries: Vec<_> = entries.filter(|one| names_host(&one.parameter)).collect();
        for entry in entries {
            let container = entry.container_name.as_deref();
            let mut value = self.variable(used, container, &entry.name).await?;
            if value.is_none() && container.is_none() {
                value = self.variable(used, used.container, &entry.name).await?;
            }
            let parameters = &mut config.auth_params;
            parameters.insert(&entry.parameter, value.unwrap_or_default());
        }
        let hosts = chosen_by(&config).into_iter();
        Ok(hosts.map(|(_, host)| host.to_string()).collect())
    }

    /// A variable that Neap may not read is missing. Its trigger does not work, whatever is recorded.
    async fn variable(
        &self,
        used: TriggerInUse<'_>,
        container: Option<&str>,
        name: &str,
    ) -> Result<Option<String>, ReadError> {
        let Some(container) = used.template.and_then(|pod| pod.container(container)) else {
            return Ok(None);
        };
        let env = ContainerEnv {
            secrets: self.auth.secrets.as_ref(),
            namespace: used.namespace,
        };
        match env.variable(container, name).await {
            Err(ReadError::Forbidden { .. }) => Ok(None),
            read => read,
        }
    }
}

impl HostFinder for TriggerHosts {
    fn hosts<'a>(
        &'a self,
        used: TriggerInUse<'a>,
    ) -> BoxFuture<'a, Result<BTreeSet<String>, ReadError>> {
        Box::pin(self.find(used))
    }
}

#[cfg(test)]
#[path = "hosts_test.rs"]
mod tests;
