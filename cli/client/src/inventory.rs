//! Finds objects of any kind in a cluster, among them KEDA's operator and Neap's coordinators.

use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::core::v1::PodSpec;
use k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::APIService;
use kube::api::{ApiResource, DynamicObject, ListParams};
use kube::core::{GroupVersionKind, NamespaceResourceScope, PartialObjectMeta};
use kube::{Api, Client, Resource, ResourceExt};
use neap_console::error::CliError;
use neap_kube_access::{ObjectPage, UndecodableObject};
use serde::de::DeserializeOwned;

use crate::{COORDINATOR_SELECTOR, from_api, has_cluster_rights};

/// Default name of the Deployment and the ServiceAccount of KEDA's operator.
pub const KEDA_OPERATOR: &str = "keda-operator";
/// Name of the APIService of external metrics.
pub const EXTERNAL_METRICS: &str = "v1beta1.external.metrics.k8s.io";
/// The APIServices that the coordinators create on request, unless another adapter has them.
pub const OPTIONAL_API_SERVICES: [&str; 3] = [
    "v1beta2.custom.metrics.k8s.io",
    "v1beta1.custom.metrics.k8s.io",
    EXTERNAL_METRICS,
];
/// Number of objects per page of a list.
const PAGE_SIZE: u32 = 500;

/// Returns the resource of a kind whose plural is regular.
pub fn resource(api_version: &str, kind: &str) -> ApiResource {
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind))
}

/// Returns the API for a kind, in one namespace or in all.
pub fn typed_api<K>(client: &Client, namespace: Option<&str>) -> Api<K>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
{
    match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    }
}

/// Like [`typed_api`], for objects that keep all their fields as JSON.
pub fn dynamic_api(
    client: &Client,
    resource: &ApiResource,
    namespace: Option<&str>,
) -> Api<DynamicObject> {
    match namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, resource),
        None => Api::all_with(client.clone(), resource),
    }
}

/// Returns the API for the metadata of a resource, in one namespace or in all.
pub fn metadata_api(
    client: &Client,
    resource: &ApiResource,
    namespace: Option<&str>,
) -> Api<PartialObjectMeta> {
    match namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, resource),
        None => Api::all_with(client.clone(), resource),
    }
}

/// Lists all objects, page by page.
///
/// # Errors
/// An object cannot be read or decoded.
pub async fn list<K>(api: &Api<K>, selector: Option<&str>) -> Result<Vec<K>, CliError>
where
    K: Resource + Clone + DeserializeOwned,
{
    let (objects, undecodable) = list_decodable(api, selector).await?;
    CliError::unless_empty(undecodable.iter().map(ToString::to_string).collect())?;
    Ok(objects)
}

/// Lists all objects, page by page. Returns those that can be decoded, and the others.
///
/// # Errors
/// The API server cannot be reached, or refuses the request.
pub async fn list_decodable<K>(
    api: &Api<K>,
    selector: Option<&str>,
) -> Result<(Vec<K>, Vec<UndecodableObject>), CliError>
where
    K: Resource + Clone + DeserializeOwned,
{
    let mut parameters = ListParams::default().limit(PAGE_SIZE);
    if let Some(selector) = selector {
        parameters = parameters.labels(selector);
    }
    let (mut objects, mut undecodable) = (Vec::new(), Vec::new());
    loop {
        let page = ObjectPage::read(api, &parameters).await.map_err(from_api)?;
        objects.extend(page.objects);
        undecodable.extend(page.undecodable);
        match page.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => parameters = parameters.continue_token(&token),
            None => return Ok((objects, undecodable)),
        }
    }
}

/// Lists objects. The list is empty if the API server does not serve their kind.
///
/// # Errors
/// An object cannot be read or decoded.
pub async fn list_if_served<K>(api: &Api<K>, selector: Option<&str>) -> Result<Vec<K>, CliError>
where
    K: Resource + Clone + DeserializeOwned,
{
    match list(api, selector).await {
        Err(error) if is_not_served(&error) => Ok(Vec::new()),
        listed => listed,
    }
}

/// Whether a list has failed because the API server does not serve the kind.
pub fn is_not_served(error: &CliError) -> bool {
    // For an unknown group, the answer is plain text without a reason.
    matches!(error, CliError::Server { reason, message }
        if reason == "NotFound" || message.contains("404 page not found"))
}

/// Lists the metadata of objects in all namespaces.
///
/// # Errors
/// An object cannot be read or decoded.
pub async fn list_metadata(
    client: &Client,
    resource: &ApiResource,
    selector: Option<&str>,
) -> Result<Vec<PartialObjectMeta>, CliError> {
    list_if_served(&metadata_api(client, resource, None), selector).await
}

/// Returns the StatefulSets of all coordinators. Unless their namespace is `trusted`, they need the rights of one as well as its
/// labels.
///
/// # Errors
/// They cannot be listed, or their rights cannot be reviewed.
pub async fn coordinators(
    client: &Client,
    trusted: impl Fn(&str) -> bool,
) -> Result<Vec<StatefulSet>, CliError> {
    let mut found = Vec::new();
    for set in list_if_served(&Api::all(client.clone()), Some(COORDINATOR_SELECTOR)).await? {
        let namespace = ResourceExt::namespace(&set).unwrap_or_default();
        if trusted(&namespace) || has_cluster_rights(client, &namespace, pod_of(&set)).await? {
            found.push(set);
        }
    }
    Ok(found)
}

/// Returns the pod of a StatefulSet.
pub fn pod_of(set: &StatefulSet) -> Option<&PodSpec> {
    set.spec.as_ref()?.template.spec.as_ref()
}

/// Returns a setting of the coordinators: the value of an environment variable, unless it is empty.
pub fn setting<'a>(coordinator: &'a StatefulSet, name: &str) -> Option<&'a str> {
    let variables = pod_of(coordinator)?.containers.first()?.env.as_ref()?;
    let variable = variables.iter().find(|variable| variable.name == name)?;
    variable.value.as_deref().filter(|value| !value.is_empty())
}

/// Returns whether the coordinators' server of metrics APIs is set to serve `resource`, `custom` or `external` metrics.
pub fn serves_metrics(coordinator: &StatefulSet, kind: &str) -> bool {
    let kinds = setting(coordinator, "NEAP_METRICS_APIS").unwrap_or("resource");
    kinds.split(',').any(|one| one == kind)
}

/// Returns why a coordinator ignores the objects in a namespace.
pub fn namespace_refusal(coordinator: &StatefulSet, namespace: &str) -> Option<&'static str> {
    let mut watched = setting(coordinator, "NEAP_WATCH_NAMESPACES")?.split(',');
    (!watched.any(|one| one == namespace)).then_some("its namespace is missing in watchNamespaces")
}

/// Returns why a coordinator runs no ScaledJobs in a namespace.
pub fn scaled_job_refusal(coordinator: &StatefulSet, namespace: &str) -> Option<&'static str> {
    if setting(coordinator, "NEAP_SCALED_JOBS") != Some("true") {
        Some("scaledJobs.enabled is false")
    } else if namespace == "kube-system" || coordinator.namespace().as_deref() == Some(namespace) {
        Some("it runs no ScaledJobs in kube-system and in its own namespace")
    } else {
        namespace_refusal(coordinator, namespace)
    }
}

/// The parts of KEDA that exist in a cluster.
#[derive(Debug, Default)]
pub struct Keda {
    /// The APIService of external metrics, unless another adapter serves them.
    pub api_service: Option<APIService>,
    /// The Deployments of its operator.
    pub operators: Vec<Deployment>,
}

impl Keda {
    /// Finds KEDA by its APIService, as the coordinator does, or else by the label and the rights of its operator.
    ///
    /// # Errors
    /// The APIService or the Deployments cannot be read.
    pub async fn find(client: &Client) -> Result<Self, CliError> {
        let api_services: Api<APIService> = Api::all(client.clone());
        let api_service = api_services.get_opt(EXTERNAL_METRICS).await;
        let api_service = api_service.map_err(from_api)?;
        let api_service = api_service.filter(|found| operator_of(found).is_some());
        let mut operators = Vec::new();
        if let Some((namespace, name)) = api_service.as_ref().and_then(operator_of) {
            let deployments: Api<Deployment> = Api::namespaced(client.clone(), namespace);
            operators.extend(deployments.get_opt(name).await.map_err(from_api)?);
        }
        if operators.is_empty() {
            let selector = format!("app={KEDA_OPERATOR}");
            let deployments: Api<Deployment> = Api::all(client.clone());
            for found in list_if_served(&deployments, Some(&selector)).await? {
                let pod = found
                    .spec
                    .as_ref()
                    .and_then(|spec| spec.template.spec.as_ref());
                if has_cluster_rights(client, &found.namespace().unwrap_or_default(), pod).await? {
                    operators.push(found);
                }
            }
        }
        Ok(Self {
            api_service,
            operators,
        })
    }

    /// Returns an operator that has replicas, or is about to get some.
    pub fn running_operator(&self) -> Option<&Deployment> {
        self.operators.iter().find(|operator| {
            let wanted = operator.spec.as_ref().and_then(|spec| spec.replicas);
            let existing = operator.status.as_ref().and_then(|status| status.replicas);
            wanted != Some(0) || existing.is_some_and(|pods| pods > 0)
        })
    }
}

/// Returns the namespace and name of the operator to which an APIService belongs. `None` for other adapters.
fn operator_of(api_service: &APIService) -> Option<(&str, &str)> {
    let service = api_service.spec.as_ref()?.service.as_ref()?;
    let name = service.name.as_deref()?;
    let name = name.strip_suffix("-metrics-apiserver")?;
    // In KEDA's manifests for kubectl, the Service is named keda-metrics-apiserver.
    let name = if name == "keda" { KEDA_OPERATOR } else { name };
    Some((service.namespace.as_deref()?, name))
}
