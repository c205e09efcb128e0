//! A connection to the coordinators that outlasts leaders, pods and tokens.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures::future::BoxFuture;
use neap_client::{
    Cluster, ClusterFlags, Coordinator, CoordinatorFlags, ReplicaChoice, is_forbidden,
    neap_namespace,
};
use neap_ui::Source;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::error::CliError;

/// Minimum time between two searches for the coordinators. Each lists pods and requests a token.
const SEARCH_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct Connection {
    flags: CoordinatorFlags,
    /// `None` if the flags lead to an address.
    cluster: Option<Cluster>,
    own_namespace: Option<String>,
    /// The time of the last search, and the last coordinators that were found.
    found: Mutex<Option<(Instant, Arc<Coordinator>)>>,
    needs_search: AtomicBool,
}

impl Connection {
    /// Creates a connection that searches for the coordinators at its first request.
    pub(super) fn new(
        flags: CoordinatorFlags,
        cluster: Option<Cluster>,
        own_namespace: Option<String>,
    ) -> Self {
        Self {
            flags,
            cluster,
            own_namespace,
            found: Mutex::default(),
            needs_search: AtomicBool::new(false),
        }
    }

    /// Finds the coordinators. The connection stays with this installation, even if the user switches the context.
    ///
    /// # Errors
    /// As for [`Coordinator::find`].
    pub(super) async fn open(
        flags: &CoordinatorFlags,
        cluster: &ClusterFlags,
    ) -> Result<Self, CliError> {
        let own_namespace = cluster
            .namespace
            .clone()
            .or_else(|| namespace_of(flags.neap_token.as_deref()?));
        let mut flags = flags.clone();
        let cluster = if flags.address(cluster)?.is_some() {
            // The address is that of `--server` or of `neap up`. In the second case, set `--local`. Otherwise a later search
            // would turn to a cluster once `neap up` has stopped.
            if flags.server.is_none() {
                flags.local.get_or_insert_default();
            }
            None
        } else {
            let cluster = Cluster::connect(cluster).await?;
            // A token of the user goes only to a namespace that the user has named.
            if flags.neap_token.is_none() {
                flags.neap_namespace = match neap_namespace(&cluster.client, &flags).await {
                    // A developer may not list pods. The search has another way.
                    Err(error) if is_forbidden(&error) => None,
                    found => Some(found?),
                };
            }
            Some(cluster)
        };
        let of_context = cluster.as_ref().map(|cluster| cluster.namespace.clone());
        let connection = Self::new(flags, cluster, own_namespace.or(of_context));
        connection.coordinator().await?;
        Ok(connection)
    }

    async fn coordinator(&self) -> Result<Arc<Coordinator>, CliError> {
        let mut found = self.found.lock().await;
        let Some((searched, coordinator)) = &mut *found else {
            let coordinator = self.search().await?;
            *found = Some((Instant::now(), coordinator.clone()));
            return Ok(coordinator);
        };
        if searched.elapsed() >= SEARCH_INTERVAL && self.needs_search.swap(false, Ordering::Relaxed)
        {
            // If the search fails, the known replicas answer or give the reason.
            if let Ok(newer) = self.search().await {
                *coordinator = newer;
            }
            *searched = Instant::now();
        }
        Ok(coordinator.clone())
    }

    async fn search(&self) -> Result<Arc<Coordinator>, CliError> {
        let found = match &self.cluster {
            Some(cluster) => {
                Coordinator::find_in_cluster(ReplicaChoice::Any, cluster, &self.flags).await
            }
            None => {
                Coordinator::find(ReplicaChoice::Any, &self.flags, &ClusterFlags::default()).await
            }
        };
        found.map(Arc::new)
    }
}

impl Source for Connection {
    fn get<'a>(&'a self, path: &'a str) -> BoxFuture<'a, Result<Option<Value>, CliError>> {
        Box::pin(async move {
            let coordinator = self.coordinator().await?;
            let answer = coordinator.get::<Value>(path).await;
            let needs_search = match &answer {
                // The replicas know a new leader sooner than the labels of their pods show it.
                Ok(Some(body)) => body.get("installation").is_some_and(|installation| {
                    !coordinator.follow(installation["leader"]["name"].as_str())
                }),
                // During an upgrade, only some replicas have the list.
                Ok(None) => path.starts_with("/api/v1/overview?"),
                Err(CliError::Server { reason, .. }) => !matches!(
                    reason.as_str(),
                    "Forbidden" | "BadRequest" | "UnprocessableEntity"
                ),
                Err(_) => true,
            };
            self.needs_search.fetch_or(needs_search, Ordering::Relaxed);
            answer
        })
    }

    fn own_namespace(&self) -> Option<&str> {
        self.own_namespace.as_deref()
    }
}

/// Returns the namespace of a token's ServiceAccount. The coordinator verifies the token.
fn namespace_of(token: &str) -> Option<String> {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    let claims: Value = serde_json::from_slice(&claims).ok()?;
    let account = claims["sub"]
        .as_str()?
        .strip_prefix("system:serviceaccount:")?;
    Some(account.split_once(':')?.0.to_owned())
}

#[cfg(test)]
#[path = "connection_test.rs"]
mod tests;
