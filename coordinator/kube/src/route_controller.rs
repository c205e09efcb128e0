//! Creates the ScaledObjects of HTTPScaledObjects, and writes the status of HTTPScaledObjects and InterceptorRoutes.
//!
//! The created ScaledObjects are those that KEDA's HTTP add-on creates. So they are scaled, shown and paused like all others,
//! and Kubernetes deletes them with their HTTPScaledObject.

use std::collections::HashMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{Resource, ResourceExt};
use neap_api::ScaledObject;
use neap_api::http::{HttpScaledObject, HttpScaledObjectStatus, InterceptorRouteStatus, RouteId};
use neap_cluster::{ClusterCache, HostOwners, RouteEntry, RouteHosts, RouteObject, StatusError};
use neap_consensus::LeaderView;
use neap_units::clock::Clock;
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::status_writer::{KubeStatusWriter, scaled_object_path};

/// Minimum time between two passes over all objects.
const PASS_INTERVAL: Duration = Duration::from_millis(200);
/// Time after which a failed write is repeated.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of concurrent requests.
const MAX_REQUESTS: usize = 8;

/// Why a route does not work, or not entirely: reason and message of its condition.
type Problem = (&'static str, String);

/// Creates ScaledObjects and writes status while this replica leads.
pub struct RouteController {
    writer: KubeStatusWriter,
    cache: Arc<ClusterCache>,
    clock: Arc<dyn Clock>,
    /// The ScaledObjects that this process has written. Shows which labels and annotations were removed since.
    written: Mutex<HashMap<RouteId, ScaledObject>>,
    /// The last status that this process has written, with the version of the object. The add-on's definitions drop
    /// `ownedHosts`, and each pass would write it again.
    written_status: Mutex<HashMap<RouteId, (Option<String>, Value)>>,
}

impl Debug for RouteController {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RouteController").finish_non_exhaustive()
    }
}

impl RouteController {
    /// Creates a controller for the routes in `cache`.
    pub fn new(writer: KubeStatusWriter, cache: Arc<ClusterCache>, clock: Arc<dyn Clock>) -> Self {
        Self {
            writer,
            cache,
            clock,
            written: Mutex::default(),
            written_status: Mutex::default(),
        }
    }

    /// Runs until `stop` is cancelled.
    pub async fn run(self, leader_view: watch::Receiver<LeaderView>, stop: CancellationToken) {
        stop.run_until_cancelled(self.write_while_leading(leader_view))
            .await;
    }

    async fn write_while_leading(&self, mut leader_view: watch::Receiver<LeaderView>) {
        self.cache.wait_until_synced().await;
        let mut objects = self.cache.watch_route_objects();
        objects.mark_changed();
        let mut retry = false;
        loop {
            let retry_at = self.clock.boottime() + RETRY_INTERVAL;
            tokio::select! {
                changed = objects.changed() => if changed.is_err() { return },
                changed = leader_view.changed() => if changed.is_err() { return },
                () = self.clock.sleep_until(retry_at), if retry => {}
            }
            if leader_view.borrow_and_update().own_leadership().is_none() {
                continue;
            }
            objects.mark_unchanged();
            retry = !self.write_all().await;
            let next_pass = self.clock.boottime() + PASS_INTERVAL;
            self.clock.sleep_until(next_pass).await;
        }
    }

    /// Writes what differs from the cached objects. Returns whether all requests succeeded.
    async fn write_all(&self) -> bool {
        let routes = self.cache.routes();
        let owners = &HostOwners::new(&routes);
        let exists = |id: &RouteId| self.cache.route(id).is_some();
        self.written.lock().retain(|id, _| exists(id));
        self.written_status.lock().retain(|id, _| exists(id));
        let written = futures::stream::iter(routes)
            .map(|(id, entry)| async move {
                let result = self.write(&id, &entry, owners.of(&id)).await;
                if let Err(error) = &result {
                    tracing::warn!(route = %id, %error, "cannot write the ScaledObject or the status of a route; retrying");
                }
                result.is_ok()
            })
            .buffer_unordered(MAX_REQUESTS);
        let written: Vec<bool> = written.collect().await;
        written.into_iter().all(|is_written| is_written)
    }

    async fn write(
        &self,
        id: &RouteId,
        entry: &RouteEntry,
        hosts: &RouteHosts,
    ) -> Result<(), StatusError> {
        match &entry.object {
            RouteObject::HttpScaledObject(object) => {
                if object.metadata.deletion_timestamp.is_some() {
                    return Ok(());
                }
                let mut refusal = entry.error.as_deref().map(str::to_owned);
                if refusal.is_none() && !object.skips_scaled_object() {
                    refusal = self.write_scaled_object(id, object).await?;
                }
                let problem = self.problem(id, entry, hosts, refusal);
                let status = http_scaled_object_status(object, entry, hosts, problem, self.now());
                if object.status.as_ref() == Some(&status) {
                    return Ok(());
                }
                self.patch_status(id, object.as_ref(), &status).await
            }
            RouteObject::InterceptorRoute(object) => {
                let known = object.status.as_ref().map(|status| &status.conditions[..]);
                let refusal = entry.error.as_deref().map(str::to_owned);
                let generation = object.metadata.generation;
                let problem = self.problem(id, entry, hosts, refusal);
                let ready = ready(known, problem, generation, self.now());
                let status = InterceptorRouteStatus {
                    conditions: vec![ready],
                    owned_hosts: hosts.owned.iter().cloned().collect(),
                };
                if object.status.as_ref() == Some(&status) {
                    return Ok(());
                }
                self.patch_status(id, object.as_ref(), &status).await
            }
        }
    }

    /// Returns the most serious problem of a route. `refusal` is why the object has no effect.
    fn problem(
        &self,
        id: &RouteId,
        entry: &RouteEntry,
        hosts: &RouteHosts,
        refusal: Option<String>,
    ) -> Option<Problem> {
        if let Some(refusal) = refusal {
            return Some(("Invalid", refusal));
        }
        if let Some(host) = hosts.refused.first() {
            let message = format!(
                "the host {host:?} is not allowed: it belongs to another namespace; use another one, or have its owner add this namespace to the annotation {}",
                neap_api::keys::SHARE_HOSTS_WITH
            );
            return Some(("HostInUse", message));
        }
        let route = entry.route.as_ref()?;
        let mut services = [&route.service].into_iter().chain(&route.fallback);
        let error =
            services.find_map(|service| self.cache.endpoints(&id.object.namespace, service).err());
        error.map(|error| ("InvalidService", error))
    }

    fn now(&self) -> Time {
        // The API has whole seconds.
        let now = self.clock.wall().as_second();
        Time(jiff::Timestamp::from_second(now).unwrap_or_default())
    }

    /// Creates or updates the ScaledObject of an HTTPScaledObject if it differs. Returns why Neap may not write it.
    async fn write_scaled_object(
        &self,
        id: &RouteId,
        object: &HttpScaledObject,
    ) -> Result<Option<String>, StatusError> {
        let desired = object.scaled_object();
        if let Some(existing) = self.cache.scaled_object(&id.object) {
            let existing = &existing.object;
            let mut owners = existing.owner_references().iter();
            if !owners.any(|owner| Some(&owner.uid) == object.metadata.uid.as_ref()) {
                return Ok(Some(format!(
                    "the ScaledObject {:?} exists and was not created for this HTTPScaledObject; delete it, or set the annotation {} to \"true\"",
                    id.object.name,
                    neap_api::keys::SKIP_SCALED_OBJECT
                )));
            }
            let written = self.written.lock();
            let has_changed = written.get(id).is_some_and(|written| *written != desired);
            if is_current(existing, &desired) && !has_changed {
                return Ok(None);
            }
        }
        let path = scaled_object_path(&id.object);
        self.writer.apply(&path, json!(desired)).await?;
        self.written.lock().insert(id.clone(), desired);
        Ok(None)
    }

    async fn patch_status<K: Resource<DynamicType = ()>>(
        &self,
        id: &RouteId,
        object: &K,
        status: &impl Serialize,
    ) -> Result<(), StatusError> {
        let patch = json!({"status": status});
        let written = (object.resource_version(), patch.clone());
        if self.written_status.lock().get(id) == Some(&written) {
            return Ok(());
        }
        let objects = K::url_path(&(), Some(&id.object.namespace));
        let path = format!("{objects}/{}/status", id.object.name);
        self.writer.patch(&path, patch).await?;
        self.written_status.lock().insert(id.clone(), written);
        Ok(())
    }
}

/// Returns whether a ScaledObject scales as `desired`. The add-on adds fields that do not matter here, so that both do not
/// overwrite each other's.
fn is_current(existing: &ScaledObject, desired: &ScaledObject) -> bool {
    let scaling = |object: &ScaledObject| {
        let spec = &object.spec;
        let namespace = object.namespace().unwrap_or_default();
        let triggers = spec.triggers.iter();
        (
            spec.scale_target_ref.name.clone(),
            spec.scale_target_ref.group_version_kind(),
            [spec.min_replicas(), spec.max_replicas()],
            [spec.cooldown_period(), spec.initial_cooldown_period()],
            triggers
                .map(|trigger| trigger.route(&namespace))
                .collect::<Vec<_>>(),
        )
    };
    let mut labels = desired.labels().iter();
    let mut annotations = desired.annotations().iter();
    scaling(existing) == scaling(desired)
        && labels.all(|(key, value)| existing.labels().get(key) == Some(value))
        && annotations.all(|(key, value)| existing.annotations().get(key) == Some(value))
}

fn http_scaled_object_status(
    object: &HttpScaledObject,
    entry: &RouteEntry,
    hosts: &RouteHosts,
    problem: Option<Problem>,
    now: Time,
) -> HttpScaledObjectStatus {
    let workload = object.spec.scale_target_ref.workload();
    let kind = workload.group_version_kind();
    let known = object.status.as_ref().map(|status| &status.conditions[..]);
    let generation = object.metadata.generation;
    HttpScaledObjectStatus {
        target_workload: Some(format!(
            "{}/{}/{}",
            kind.api_version(),
            kind.kind,
            workload.name
        )),
        target_service: entry
            .route
            .as_ref()
            .map(|route| format!("{}:{}", route.service.name, route.service.port)),
        conditions: vec![ready(known, problem, generation, now)],
        owned_hosts: hosts.owned.iter().cloned().collect(),
    }
}

/// Returns the condition Ready.
fn ready(
    known: Option<&[Condition]>,
    problem: Option<Problem>,
    generation: Option<i64>,
    now: Time,
) -> Condition {
    let (status, reason, message) = match problem {
        Some((reason, message)) => ("False", reason, message),
        None => (
            "True",
            "Accepted",
            "Interceptors forward requests".to_owned(),
        ),
    };
    let mut known = known.into_iter().flatten();
    let same = known.find(|known| known.type_ == "Ready" && known.status == status);
    Condition {
        type_: "Ready".to_owned(),
        status: status.to_owned(),
        reason: reason.to_owned(),
        message,
        observed_generation: generation,
        last_transition_time: same.map_or(now, |same| same.last_transition_time.clone()),
    }
}

#[cfg(test)]
#[path = "route_controller_test.rs"]
mod tests;
