//! Removes leftovers, once no coordinator would bring them back.

use std::collections::BTreeMap;
use std::fmt;
use std::io::Write;
use std::time::Duration;

use futures::future::join_all;
use kube::api::{DeleteParams, Patch, Preconditions};
use kube::{Client, ResourceExt};
use neap_client::hpa::full_name;
use neap_client::inventory::{self, metadata_api, resource};
use neap_client::{COORDINATOR_SELECTOR, if_found};
use neap_console::error::CliError;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use super::leftovers::{Action, Leftover};
use crate::field_ownership;
use crate::hpa_edit::Mode;
use crate::sleepers::{self, key_of};

pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum time for one object. A webhook gets 10 s by default, and may be ignored after them.
const OBJECT_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum time for the writes of one step, outside the hook.
const STEP_TIMEOUT: Duration = Duration::from_secs(600);
/// Maximum number of writes in flight. Each namespace has at most one, and the namespaces take turns.
const MAX_IN_FLIGHT: usize = 64;

/// Waits until no coordinator has a pod. `named` is their namespace, if it is known.
pub(super) async fn await_no_coordinator(
    client: &Client,
    named: Option<&str>,
    timeout: Duration,
) -> Result<(), CliError> {
    let coordinators = EndingPods {
        description: "the coordinator",
        selector: COORDINATOR_SELECTOR,
        only_terminating: false,
        timeout,
    };
    coordinators.await_end(client, named).await
}

/// Pods that have to end before the cleanup goes on.
#[derive(Debug, Clone, Copy)]
pub(super) struct EndingPods {
    pub(super) description: &'static str,
    pub(super) selector: &'static str,
    pub(super) only_terminating: bool,
    pub(super) timeout: Duration,
}

impl EndingPods {
    pub(super) async fn await_end(
        self,
        client: &Client,
        namespace: Option<&str>,
    ) -> Result<(), CliError> {
        let pods = metadata_api(client, &resource("v1", "Pod"), namespace);
        let deadline = Instant::now() + self.timeout;
        loop {
            let mut running = inventory::list_if_served(&pods, Some(self.selector)).await?;
            running
                .retain(|pod| !self.only_terminating || pod.metadata.deletion_timestamp.is_some());
            let Some(pod) = running.first() else {
                return Ok(());
            };
            if Instant::now() >= deadline {
                return Err(CliError::client(format!(
                    "{} {} is still running after {} s; delete this pod, with --force if its node is gone",
                    self.description,
                    full_name(pod),
                    self.timeout.as_secs()
                )));
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
}

/// How leftovers are removed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Writes {
    pub(super) dry_run: bool,
    /// Maximum time for one call of [`Self::send`].
    pub(super) time_limit: Duration,
}

/// A leftover that stays.
#[derive(Debug)]
pub(super) struct Failure<'a> {
    pub(super) leftover: &'a Leftover,
    reason: Reason,
}

#[derive(Debug)]
struct Reason {
    text: String,
    /// The write was refused, or got no answer within its own time. Otherwise the time of the step has run out, which may be
    /// the API server's fault.
    is_refusal: bool,
}

impl Failure<'_> {
    pub(super) fn is_refusal(&self) -> bool {
        self.reason.is_refusal
    }
}

impl fmt::Display for Failure<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.leftover, self.reason.text)
    }
}

impl Writes {
    pub(super) fn new(dry_run: bool) -> Self {
        Self {
            dry_run,
            time_limit: STEP_TIMEOUT,
        }
    }

    /// Tries all leftovers, and prints those that were removed. A slow namespace delays no other.
    pub(super) async fn send<'a>(
        self,
        client: &Client,
        leftovers: &'a [Leftover],
        out: &mut dyn Write,
    ) -> Result<Vec<Failure<'a>>, CliError> {
        let mut by_namespace = BTreeMap::<_, Vec<_>>::new();
        for (index, leftover) in leftovers.iter().enumerate() {
            let namespace = &leftover.object.metadata.namespace;
            by_namespace
                .entry(namespace)
                .or_default()
                .push((index, leftover));
        }
        let (turns, deadline) = (
            Semaphore::new(MAX_IN_FLIGHT),
            Instant::now() + self.time_limit,
        );
        let namespaces = by_namespace
            .into_values()
            .map(|own| self.send_in_order(client, own, &turns, deadline));
        let results: BTreeMap<_, _> = join_all(namespaces).await.into_iter().flatten().collect();
        let suffix = if self.dry_run { " (dry run)" } else { "" };
        let mut failures = Vec::new();
        for (index, result) in results {
            let leftover = &leftovers[index];
            match result {
                Ok(()) => writeln!(out, "{leftover}: {}{suffix}", leftover.action.result())?,
                Err(reason) => failures.push(Failure { leftover, reason }),
            }
        }
        Ok(failures)
    }

    /// Returns the results of the leftovers that it has tried, with their indexes.
    async fn send_in_order(
        self,
        client: &Client,
        leftovers: Vec<(usize, &Leftover)>,
        turns: &Semaphore,
        deadline: Instant,
    ) -> Vec<(usize, Result<(), Reason>)> {
        let mut results = Vec::<(_, Result<_, _>)>::new();
        for (position, &(index, leftover)) in leftovers.iter().enumerate() {
            if leftover.needs_previous && results.last().is_some_and(|(_, last)| last.is_err()) {
                continue;
            }
            let _turn = turns.acquire().await;
            let now = Instant::now();
            let write = Box::pin(remove(client, leftover, self.dry_run));
            let result = match now < deadline {
                true => timeout_at(deadline.min(now + OBJECT_TIMEOUT), write)
                    .await
                    .ok(),
                false => None,
            };
            let Some(result) = result else {
                let further = leftovers.len() - position - 1;
                let text = format!(
                    "it was not changed in time, and {further} further objects of its namespace were not tried; look for a slow admission webhook"
                );
                let is_refusal = now + OBJECT_TIMEOUT <= deadline;
                results.push((index, Err(Reason { text, is_refusal })));
                break;
            };
            let refusal = |error: CliError| Reason {
                text: error.message(),
                is_refusal: true,
            };
            results.push((index, result.map_err(refusal)));
        }
        results
    }
}

/// Deletes, patches or wakes an object. Succeeds if it no longer exists.
async fn remove(client: &Client, leftover: &Leftover, dry_run: bool) -> Result<(), CliError> {
    let mode = Mode {
        dry_run,
        print: None,
    };
    let object = &leftover.object;
    let api = metadata_api(client, &leftover.resource, object.namespace().as_deref());
    let name = object.name_any();
    let result = match &leftover.action {
        Action::Delete => {
            let mut params = DeleteParams::background().preconditions(Preconditions {
                uid: object.uid(),
                resource_version: None,
            });
            params.dry_run = dry_run;
            api.delete(&name, &params).await.map(drop)
        }
        Action::Wake(replicas) => {
            let key = key_of(object);
            let wake = sleepers::wake(client, &leftover.resource, &key, *replicas, mode);
            return Box::pin(wake).await;
        }
        Action::HandBack(hpa) => return Box::pin(hpa.apply(client, mode)).await,
        Action::Patch { patch, .. } => {
            let patch = Patch::Merge(patch);
            let patched = api.patch(&name, &mode.patch_params(), &patch).await;
            if !dry_run && let Ok(patched) = &patched {
                field_ownership::release(&api, patched, &[]).await;
            }
            patched.map(drop)
        }
    };
    match result {
        // The coordinators still write statuses during a dry run. The real write follows a new search.
        Err(kube::Error::Api(status)) if dry_run && status.code == 409 => Ok(()),
        result => if_found(result).map(drop),
    }
}
