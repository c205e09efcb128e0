//! The Job of the chart's hook, which is defined in `charts/neap/templates/uninstall`.

use std::time::Duration;

use k8s_openapi::api::batch::v1::Job;
use kube::{Client, ResourceExt};
use neap_client::from_api;
use neap_client::inventory::typed_api;
use neap_console::clock::CommandClock;
use neap_console::error::CliError;
use tokio::time::Instant;

use super::removal::EndingPods;

/// Selects the hook's objects in Neap's namespace. They outlast it, for its log and for a restart of the coordinators.
pub(super) const SELECTOR: &str = "app.kubernetes.io/name=neap-uninstall";
/// Maximum time for an evicted pod of the hook to end. Its grace period is 30 s.
const PREDECESSOR_TIMEOUT: Duration = Duration::from_secs(35);

/// Waits until no pod of the hook is terminating. Such a pod may still start the coordinators again. And while it exists,
/// as on a lost node, the Job cannot complete, so Helm would not go on after the cleanup.
pub(super) async fn await_no_predecessor(client: &Client, namespace: &str) -> Result<(), CliError> {
    let predecessors = EndingPods {
        description: "the hook's earlier pod",
        selector: SELECTOR,
        only_terminating: true,
        timeout: PREDECESSOR_TIMEOUT,
    };
    predecessors.await_end(client, Some(namespace)).await
}

/// How far the hook's Job has got.
#[derive(Debug, Clone, Copy)]
pub(super) struct Progress {
    read_at: Instant,
    age: Duration,
    pub(super) failed_pods: i32,
}

impl Progress {
    /// Returns when the Job reaches this age.
    pub(super) fn at_age(self, age: Duration) -> Instant {
        self.read_at + age.saturating_sub(self.age)
    }
}

/// Returns the progress of the Job, or `None` if the Job does not mean that Neap is being removed: Argo CD also creates it when
/// an Application is deleted without its objects.
///
/// # Errors
/// Its creator may know no hooks, and have created it with a new install.
pub(super) async fn progress_of_uninstall(
    client: &Client,
    namespace: &str,
    name: &str,
) -> Result<Option<Progress>, CliError> {
    let jobs = typed_api::<Job>(client, Some(namespace));
    let job = jobs.get(name).await.map_err(from_api)?;
    let writers = job.managed_fields().iter();
    let writers = writers.filter(|entry| entry.subresource.is_none());
    let managers: Vec<_> = writers.filter_map(|one| one.manager.as_deref()).collect();
    let is_by = |tool| managers.iter().any(|manager| manager.contains(tool));
    if is_by("argocd") {
        return Ok(None);
    }
    // Flux is helm-controller.
    if !is_by("helm") && !is_by("zarf") {
        return Err(CliError::client(format!(
            "nothing was changed, because the Job {name} was created by {managers:?}, which is not known to wait for an uninstall. To uninstall, run neap cleanup --before-uninstall, and then helm uninstall with --no-hooks. Otherwise set uninstall.cleanup=false"
        )));
    }
    let now = CommandClock::start().started_at;
    let created = job.creation_timestamp().map_or(now, |time| time.0);
    Ok(Some(Progress {
        read_at: Instant::now(),
        age: now.duration_since(created).try_into().unwrap_or_default(),
        failed_pods: job.status.and_then(|status| status.failed).unwrap_or(0),
    }))
}
