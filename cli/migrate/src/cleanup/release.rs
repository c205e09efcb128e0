//! The settings of an installed Neap, and the stop and restart of its coordinators.

use std::time::Duration;

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use neap_client::inventory::{setting, typed_api};
use neap_client::{from_api, if_found};
use neap_console::error::CliError;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::removal::CHECK_INTERVAL;

pub(super) const COORDINATOR: &str = "neap-coordinator";
/// The field manager of the stop is this and the former replicas, for the run that follows a killed one.
const STOPPED_FROM: &str = "neap-uninstall-from-";
/// The error that makes the coordinators start again may hit that write too.
const RESTART_ATTEMPTS: u32 = 20;
/// An evicted hook has 30 s to end.
const RESTART_TIMEOUT: Duration = Duration::from_secs(25);

/// What the StatefulSet of the coordinators shows of a release.
#[derive(Debug)]
pub(super) struct Release {
    pub(super) namespace: String,
    pub(super) name: String,
    /// `None` stands for all namespaces.
    pub(super) served: Vec<Option<String>>,
    pub(super) has_routes: bool,
    pub(super) runs_jobs: bool,
    pub(super) holds_pods: bool,
    /// Whether this run or an earlier one may have stopped the coordinators.
    pub(super) is_stopped: bool,
    /// Those from before the stop.
    replicas: i32,
    sets: Api<StatefulSet>,
}

impl Release {
    /// Returns `None` if the namespace has no coordinators.
    pub(super) async fn read(client: &Client, namespace: &str) -> Result<Option<Self>, CliError> {
        let sets = typed_api::<StatefulSet>(client, Some(namespace));
        let Some(set) = if_found(sets.get(COORDINATOR).await)? else {
            return Ok(None);
        };
        let replicas = set.spec.as_ref().and_then(|spec| spec.replicas);
        let before_stop = set.managed_fields().iter().find_map(|entry| {
            let number = entry.manager.as_ref()?.strip_prefix(STOPPED_FROM)?;
            number.parse().ok().filter(|_| replicas == Some(0))
        });
        let watched = setting(&set, "NEAP_WATCH_NAMESPACES").map(|list| list.split(','));
        let name = set.labels().get("app.kubernetes.io/instance");
        Ok(Some(Self {
            namespace: namespace.to_owned(),
            name: name.map_or("neap", String::as_str).to_owned(),
            served: watched.map_or(vec![None], |names| {
                names.map(|name| Some(name.to_owned())).collect()
            }),
            has_routes: setting(&set, "NEAP_INTERCEPTOR_SERVICE_ACCOUNTS").is_some(),
            runs_jobs: setting(&set, "NEAP_SCALED_JOBS").is_some(),
            holds_pods: setting(&set, "NEAP_DRAINS").is_some(),
            is_stopped: before_stop.is_some(),
            replicas: before_stop.or(replicas).unwrap_or(1),
            sets,
        }))
    }

    /// Scales the coordinators to zero, because they would undo the cleanup.
    pub(super) async fn stop(&mut self, dry_run: bool) -> Result<(), CliError> {
        // A write without an answer may have been applied.
        self.is_stopped |= !dry_run;
        // A Scale omits zero replicas, so only an apply records a field manager for them.
        let mut params = PatchParams::apply(&format!("{STOPPED_FROM}{}", self.replicas)).force();
        params.dry_run = dry_run;
        let scale =
            json!({"apiVersion": "autoscaling/v1", "kind": "Scale", "spec": {"replicas": 0}});
        self.scale(&Patch::Apply(scale), &params).await
    }

    /// Gives the coordinators their replicas back, and returns their state in words.
    pub(super) async fn restart(&self) -> String {
        let (namespace, replicas) = (&self.namespace, self.replicas);
        let patch = Patch::Merge(json!({"spec": {"replicas": replicas}}));
        let attempts = async {
            for _ in 0..RESTART_ATTEMPTS {
                if self.scale(&patch, &PatchParams::default()).await.is_ok() {
                    return true;
                }
                sleep(CHECK_INTERVAL).await;
            }
            false
        };
        match tokio::time::timeout(RESTART_TIMEOUT, attempts).await {
            Ok(true) => format!("the coordinators have {replicas} replicas as before"),
            Ok(false) | Err(_) => format!(
                "the coordinators may be stopped: start them with kubectl -n {namespace} scale statefulset {COORDINATOR} --replicas={replicas}"
            ),
        }
    }

    async fn scale(&self, patch: &Patch<Value>, params: &PatchParams) -> Result<(), CliError> {
        let scaled = self.sets.patch_scale(COORDINATOR, params, patch).await;
        scaled.map(drop).map_err(from_api)
    }
}
