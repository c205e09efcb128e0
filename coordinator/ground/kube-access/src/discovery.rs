//! Finds the API resource of a kind that a ScaledObject names, with the discovery API.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{APIResource, APIResourceList};
use neap_api::validate::is_object_name;
use neap_cluster::{ScaleResource, TargetProblem};
use neap_units::TargetRef;
use neap_units::clock::{BootTime, Clock};
use parking_lot::Mutex;

use crate::metrics_request::{RequestError, in_time, served_versions};

/// An unknown kind is requested again after this time, because its CRD may have been created meanwhile.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// Timeout of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of cached group versions that the API server does not serve. The one that was requested first is evicted.
/// Everybody who may write ScaledObjects can invent such versions. Those that it serves stay cached.
const MAX_UNKNOWN_VERSIONS: usize = 256;

/// Reads and caches the resources of the group versions that targets use.
pub struct Discovery {
    client: kube::Client,
    clock: Arc<dyn Clock>,
    cache: Mutex<HashMap<Versions, GroupVersion>>,
}

/// Where a kind is looked for.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Versions {
    /// In this group version.
    One(String),
    /// In all versions of this group, the preferred one first.
    All(Arc<str>),
}

/// The cached result of the last request for a group version.
#[derive(Debug)]
struct GroupVersion {
    /// An error if the API server does not serve the group version.
    kinds: Result<Arc<Vec<Kind>>, TargetProblem>,
    read_at: BootTime,
}

/// A kind with all names that `kubectl` accepts for it.
#[derive(Debug, Clone)]
struct Kind {
    resource: Arc<ScaleResource>,
    singular: String,
    short_names: Vec<String>,
    namespaced: bool,
    has_scale: bool,
}

impl Discovery {
    /// Creates an empty cache.
    pub fn new(client: kube::Client, clock: Arc<dyn Clock>) -> Self {
        Self {
            client,
            clock,
            cache: Mutex::default(),
        }
    }

    /// Returns the resource of a target's kind. A kind may be given by its kind, plural, singular or short name, in any
    /// case.
    ///
    /// # Errors
    /// [`TargetProblem`]: the group version or the kind is unknown, the kind cannot be scaled, or the API server cannot
    /// be reached.
    pub async fn resolve(&self, target: &TargetRef) -> Result<Arc<ScaleResource>, TargetProblem> {
        let api_version = api_version_of(target);
        self.look_up(Versions::One(api_version.clone()), |kinds| {
            find(kinds, &api_version, target)
        })
        .await
    }

    /// Like [`resolve`](Self::resolve), but takes another version if that of `target` lacks the kind. The HPA controller
    /// ignores the version, so HPAs still work that name one which has been removed.
    pub async fn resolve_in_group(
        &self,
        target: &TargetRef,
    ) -> Result<Arc<ScaleResource>, TargetProblem> {
        let api_version = api_version_of(target);
        self.look_up_in_group(&api_version, |kinds| find(kinds, &api_version, target))
            .await
    }

    /// Returns the plural of any kind, also of one that cannot be scaled. `None` if the API server does not serve it.
    pub async fn plural(
        &self,
        api_version: &str,
        kind: &str,
    ) -> Result<Option<Arc<str>>, TargetProblem> {
        let find = |kinds: &[Kind]| {
            let found = kinds
                .iter()
                .find(|known| known.resource.kind.eq_ignore_ascii_case(kind));
            found
                .map(|found| found.resource.clone())
                .ok_or_else(|| TargetProblem::UnknownKind {
                    api_version: api_version.to_owned(),
                    kind: kind.to_owned(),
                    allowed: String::new(),
                })
        };
        match self.look_up_in_group(api_version, find).await {
            Err(problem @ TargetProblem::Unreadable { .. }) => Err(problem),
            result => Ok(result.ok().map(|resource| resource.plural.clone())),
        }
    }

    /// Looks in `api_version`, and then in the other versions of its group.
    async fn look_up_in_group(
        &self,
        api_version: &str,
        find: impl Fn(&[Kind]) -> Result<Arc<ScaleResource>, TargetProblem>,
    ) -> Result<Arc<ScaleResource>, TargetProblem> {
        let one = Versions::One(api_version.to_owned());
        let Some((group, _)) = api_version.split_once('/') else {
            return self.look_up(one, find).await;
        };
        let all = Versions::All(group.into());
        let cached = |versions| find(&self.cached_kinds(versions)?).ok();
        if let Some(resource) = cached(&one).or_else(|| cached(&all)) {
            return Ok(resource);
        }
        let problem = match self.look_up(one, &find).await {
            result @ (Ok(_) | Err(TargetProblem::Unreadable { .. })) => return result,
            Err(problem) => problem,
        };
        match self.look_up(all, find).await {
            Err(TargetProblem::UnknownApiVersion { .. }) => Err(problem),
            result => result,
        }
    }

    /// Lets `find` choose among the kinds of `versions`. They are read again if it fails.
    async fn look_up(
        &self,
        versions: Versions,
        find: impl Fn(&[Kind]) -> Result<Arc<ScaleResource>, TargetProblem>,
    ) -> Result<Arc<ScaleResource>, TargetProblem> {
        let now = self.clock.boottime();
        let cached = self
            .cache
            .lock()
            .get(&versions)
            .map(|cached| (cached.kinds.clone(), cached.read_at));
        if let Some((kinds, read_at)) = cached {
            let resource = kinds.and_then(|kinds| find(&kinds));
            if resource.is_ok() || now.since(read_at) < RETRY_INTERVAL {
                return resource;
            }
        }
        // The lock is not held during the request: other targets need not wait for it.
        let kinds = match &versions {
            Versions::One(api_version) => self.read_kinds(api_version).await,
            Versions::All(group) => self.read_group(group).await,
        };
        let resource = kinds.clone().and_then(|kinds| find(&kinds));
        // Failed requests are not cached: the next call tries again.
        if !matches!(kinds, Err(TargetProblem::Unreadable { .. })) {
            let read_at = now;
            self.add(versions, GroupVersion { kinds, read_at });
        }
        resource
    }

    /// Returns the resource of a target's kind if it is cached.
    pub fn cached(&self, target: &TargetRef) -> Option<Arc<ScaleResource>> {
        let api_version = api_version_of(target);
        let kinds = self.cached_kinds(&Versions::One(api_version.clone()))?;
        find(&kinds, &api_version, target).ok()
    }

    /// Returns the resource of a target's kind in any version, if its whole group is cached.
    pub fn cached_in_group(&self, target: &TargetRef) -> Option<Arc<ScaleResource>> {
        let api_version = api_version_of(target);
        let (group, _) = api_version.split_once('/')?;
        let kinds = self.cached_kinds(&Versions::All(group.into()))?;
        find(&kinds, &api_version, target).ok()
    }

    fn cached_kinds(&self, versions: &Versions) -> Option<Arc<Vec<Kind>>> {
        self.cache.lock().get(versions)?.kinds.clone().ok()
    }

    fn add(&self, versions: Versions, group_version: GroupVersion) {
        let mut cache = self.cache.lock();
        cache.insert(versions, group_version);
        let unknown = || cache.iter().filter(|(_, cached)| cached.kinds.is_err());
        if unknown().count() > MAX_UNKNOWN_VERSIONS {
            let oldest = unknown().min_by_key(|(_, cached)| cached.read_at);
            if let Some(oldest) = oldest.map(|(versions, _)| versions.clone()) {
                cache.remove(&oldest);
            }
        }
    }

    async fn read_group(&self, group: &str) -> Result<Arc<Vec<Kind>>, TargetProblem> {
        let versions = in_time(served_versions(&self.client, group)).await;
        let versions = versions.flatten().map_err(|error| match error {
            RequestError::NotFound(_) => TargetProblem::UnknownApiVersion {
                api_version: group.to_owned(),
            },
            RequestError::Forbidden(reason)
            | RequestError::Throttled(reason, _)
            | RequestError::Other(reason) => TargetProblem::Unreadable {
                target: format!("the versions of {group}"),
                reason,
            },
        })?;
        let mut kinds = Vec::new();
        for version in versions {
            kinds.extend_from_slice(&self.read_kinds(&format!("{group}/{version}")).await?);
        }
        Ok(Arc::new(kinds))
    }

    async fn read_kinds(&self, api_version: &str) -> Result<Arc<Vec<Kind>>, TargetProblem> {
        let unknown = || TargetProblem::UnknownApiVersion {
            api_version: api_version.to_owned(),
        };
        // It becomes part of a path.
        if !api_version.splitn(2, '/').all(is_object_name) {
            return Err(unknown());
        }
        let request = async {
            if api_version.contains('/') {
                self.client.list_api_group_resources(api_version).await
            } else {
                self.client.list_core_api_resources(api_version).await
            }
        };
        let reason = match tokio::time::timeout(REQUEST_TIMEOUT, request).await {
            Ok(Ok(list)) => return Ok(Arc::new(kinds_of(api_version, &list))),
            Ok(Err(kube::Error::Api(status))) if status.code == 404 => return Err(unknown()),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no response within {} s", REQUEST_TIMEOUT.as_secs()),
        };
        Err(TargetProblem::Unreadable {
            target: format!("the kinds of {api_version}"),
            reason,
        })
    }
}

/// Returns the URL path of the target's scale subresource.
pub fn scale_path(resource: &ScaleResource, target: &TargetRef) -> String {
    let prefix = if resource.group.is_empty() {
        "/api"
    } else {
        "/apis"
    };
    let (version, plural) = (resource.api_version(), &resource.plural);
    format!(
        "{prefix}/{version}/namespaces/{}/{plural}/{}/scale",
        target.namespace, target.name
    )
}

/// Returns `group/version`, or `version` for the core group.
fn api_version_of(target: &TargetRef) -> String {
    if target.group.is_empty() {
        target.version.to_string()
    } else {
        format!("{}/{}", target.group, target.version)
    }
}

fn kinds_of(api_version: &str, list: &APIResourceList) -> Vec<Kind> {
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let has_scale = |resource: &APIResource| {
        let scale = format!("{}/scale", resource.name);
        list.resources.iter().any(|other| other.name == scale)
    };
    list.resources
        .iter()
        .filter(|resource| !resource.name.contains('/'))
        .map(|resource| Kind {
            resource: Arc::new(ScaleResource {
                group: group.into(),
                version: version.into(),
                kind: resource.kind.as_str().into(),
                plural: resource.name.as_str().into(),
            }),
            singular: resource.singular_name.clone(),
            short_names: resource.short_names.clone().unwrap_or_default(),
            namespaced: resource.namespaced,
            has_scale: has_scale(resource),
        })
        .collect()
}

/// Finds the kind of `target` in a group version.
fn find(
    kinds: &[Kind],
    api_version: &str,
    target: &TargetRef,
) -> Result<Arc<ScaleResource>, TargetProblem> {
    let requested = target.kind.as_ref();
    let matches = |name: &str| name.eq_ignore_ascii_case(requested);
    let found = kinds
        .iter()
        .find(|kind| matches(&kind.resource.kind))
        .or_else(|| {
            kinds.iter().find(|kind| {
                matches(&kind.resource.plural)
                    || matches(&kind.singular)
                    || kind.short_names.iter().any(|name| matches(name))
            })
        });
    let allowed = || {
        let mut names: Vec<&str> = kinds
            .iter()
            .filter(|kind| kind.has_scale)
            .map(|kind| kind.resource.kind.as_ref())
            .collect();
        names.sort_unstable();
        names.dedup();
        if names.is_empty() {
            "none".to_owned()
        } else {
            names.join(", ")
        }
    };
    let api_version = api_version.to_owned();
    match found {
        None => Err(TargetProblem::UnknownKind {
            api_version,
            kind: requested.to_owned(),
            allowed: allowed(),
        }),
        Some(kind) if !kind.namespaced => Err(TargetProblem::NotNamespaced {
            api_version,
            kind: kind.resource.kind.to_string(),
        }),
        Some(kind) if !kind.has_scale => Err(TargetProblem::NoScaleSubresource {
            api_version,
            kind: kind.resource.kind.to_string(),
            allowed: allowed(),
        }),
        Some(kind) => Ok(kind.resource.clone()),
    }
}

#[cfg(test)]
mod tests {
    use neap_fakes::ApiServer;
    use neap_units::clock::ManualClock;
    use serde_json::json;

    use super::*;

    fn apps() -> serde_json::Value {
        let resource = |name: &str, kind: &str, namespaced: bool| {
            json!({"name": name, "singularName": kind.to_lowercase(), "namespaced": namespaced, "kind": kind, "verbs": ["get"],
                   "shortNames": if name == "statefulsets" { json!(["sts"]) } else { json!(null) }})
        };
        json!({"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": "apps/v1", "resources": [
            resource("deployments", "Deployment", true), resource("deployments/scale", "Scale", true),
            resource("statefulsets", "StatefulSet", true), resource("statefulsets/scale", "Scale", true),
            resource("daemonsets", "DaemonSet", true), resource("clusterthings", "ClusterThing", false),
        ]})
    }

    fn target(kind: &str) -> TargetRef {
        TargetRef::new("shop", "apps/v1", kind, "web")
    }

    #[tokio::test]
    async fn kinds_are_found_by_every_name_in_any_case() {
        let (api, client) = ApiServer::new();
        api.get("/apis/apps/v1", apps());
        let clock = ManualClock::new(BootTime::from_micros(1), jiff::Timestamp::UNIX_EPOCH);
        let discovery = Discovery::new(client, Arc::new(clock.clone()));
        for kind in ["StatefulSet", "statefulset", "statefulsets", "sts"] {
            let found = discovery.resolve(&target(kind)).await.unwrap();
            assert_eq!(
                (found.plural.as_ref(), found.kind.as_ref()),
                ("statefulsets", "StatefulSet")
            );
        }
        let message = |problem: TargetProblem| problem.to_string();
        assert_eq!(
            message(discovery.resolve(&target("DaemonSet")).await.unwrap_err()),
            "scaleTargetRef.kind: DaemonSet of apps/v1 has no scale subresource; kinds with one there: Deployment, StatefulSet"
        );
        assert!(
            message(discovery.resolve(&target("Rocket")).await.unwrap_err())
                .contains("\"Rocket\" is not a kind of apps/v1")
        );
        assert!(
            message(
                discovery
                    .resolve(&target("ClusterThing"))
                    .await
                    .unwrap_err()
            )
            .contains("is not namespaced")
        );
        assert_eq!(api.count("/apis/apps/v1"), 1, "one request for all kinds");

        clock.advance(RETRY_INTERVAL);
        discovery.resolve(&target("Rocket")).await.unwrap_err();
        discovery.resolve(&target("Rocket")).await.unwrap_err();
        discovery.resolve(&target("Deployment")).await.unwrap();
        assert_eq!(
            api.count("/apis/apps/v1"),
            2,
            "an unknown kind is requested again after the interval"
        );
    }

    #[tokio::test]
    async fn invented_versions_do_not_evict_served_ones() {
        let (api, client) = ApiServer::new();
        api.get("/apis/apps/v1", apps());
        let clock = ManualClock::new(BootTime::from_micros(1), jiff::Timestamp::UNIX_EPOCH);
        let discovery = Discovery::new(client, Arc::new(clock.clone()));
        discovery.resolve(&target("Deployment")).await.unwrap();
        for version in 0..=MAX_UNKNOWN_VERSIONS {
            clock.advance(Duration::from_micros(1));
            let invented = format!("invented.example/v{version}");
            let target = TargetRef::new("tenant", &invented, "Rocket", "web");
            discovery.resolve(&target).await.unwrap_err();
        }
        assert_eq!(discovery.cache.lock().len(), 1 + MAX_UNKNOWN_VERSIONS);
        discovery.resolve(&target("Deployment")).await.unwrap();
        assert_eq!(api.count("/apis/apps/v1"), 1);
    }

    #[tokio::test]
    async fn an_unknown_version_is_reported_and_a_failed_request_is_not_cached() {
        let (api, client) = ApiServer::new();
        let clock = ManualClock::new(BootTime::from_micros(1), jiff::Timestamp::UNIX_EPOCH);
        let discovery = Discovery::new(client, Arc::new(clock));
        let problem = discovery
            .resolve(&TargetRef::new("x", "apps/v9", "Deployment", "web"))
            .await
            .unwrap_err();
        assert_eq!(
            problem,
            TargetProblem::UnknownApiVersion {
                api_version: "apps/v9".into()
            }
        );

        api.fail("/apis/apps/v1", 500);
        let problem = discovery.resolve(&target("Deployment")).await.unwrap_err();
        assert!(
            matches!(problem, TargetProblem::Unreadable { .. }),
            "{problem}"
        );
        api.get("/apis/apps/v1", apps());
        discovery.resolve(&target("Deployment")).await.unwrap();
    }
}
