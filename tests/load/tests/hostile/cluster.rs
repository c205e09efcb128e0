//! Three coordinators that reach the API server of the test bed through a [`Proxy`], and targets for them.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use futures::stream::{self, StreamExt, TryStreamExt};
use kube::api::ListParams;
use neap_e2e::{Bed, paused_deployment, ready_if, scaled_object, until};
use neap_load::replicas::coordinators::Coordinators;
use neap_load::replicas::names::{self, NAMESPACE, REPLICAS, coordinator};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::event_source::EventSource;
use crate::proxy::Proxy;

/// Time limit for every step whose speed is not the point. CI machines may be busy.
pub(crate) const LIMIT: Duration = Duration::from_secs(60);
/// Requests to the API server when many objects are created.
const CONCURRENCY: usize = 8;
/// Lines of each coordinator's log that are printed if a test fails.
const LOG_LINES: usize = 25;
/// Every reading counts at once. A wait for the next sync would hide both a delay and a wrong scale-down.
const FLAGS: &[&str] = &["--reversal-hold", "0"];

pub(crate) struct Cluster {
    pub(crate) bed: Bed,
    pub(crate) proxy: Proxy,
    pub(crate) source: EventSource,
    pub(crate) coordinators: Coordinators,
    /// Data and logs of the coordinators.
    root: TempDir,
}

/// Runs `test` with coordinators of its own, and with these `namespaces`, which are removed afterwards.
pub(crate) async fn with_cluster(
    namespaces: &[&str],
    test: impl AsyncFnOnce(&Cluster) -> Result<()>,
) -> Result<()> {
    with_flags(&[], namespaces, test).await
}

/// The same with further `flags` for the coordinators.
pub(crate) async fn with_flags(
    flags: &[&str],
    namespaces: &[&str],
    test: impl AsyncFnOnce(&Cluster) -> Result<()>,
) -> Result<()> {
    let bed = Bed::connect().await?;
    let namespaces = [&[NAMESPACE], namespaces].concat();
    for namespace in &namespaces {
        bed.namespace(namespace).await?;
    }
    let cluster = Cluster::start(bed.clone(), &[FLAGS, flags].concat()).await?;
    let result = match cluster.await_ready().await {
        Ok(()) => test(&cluster).await,
        Err(error) => Err(error),
    };
    if result.is_err() {
        cluster.print_logs();
    }
    drop(cluster);
    // The coordinators of the next test would scale what is left.
    for namespace in &namespaces {
        bed.drop_namespace(namespace).await;
        let objects = bed.objects("keda.sh/v1alpha1", "ScaledObject", namespace)?;
        until("deletion of the ScaledObjects", LIMIT, || async {
            ready_if(
                objects.list(&ListParams::default()).await?.items,
                Vec::is_empty,
            )
        })
        .await?;
    }
    result
}

impl Cluster {
    async fn start(bed: Bed, flags: &[&str]) -> Result<Self> {
        bed.apply(NAMESPACE, &stateful_set()).await?;
        let (proxy, kubeconfig) = Proxy::start().await?;
        let root = TempDir::new()?;
        std::fs::write(root.path().join("kubeconfig"), kubeconfig)?;
        let program = write_program(root.path())?;
        let coordinators =
            Coordinators::start_with_flags(program, root.path().to_owned(), REPLICAS, flags)?;
        Ok(Self {
            bed,
            proxy,
            source: EventSource::start().await?,
            coordinators,
            root,
        })
    }

    /// Waits until all coordinators are voters and ready.
    async fn await_ready(&self) -> Result<()> {
        until("three ready coordinators", 2 * LIMIT, || async {
            let mut voters = Vec::new();
            for ordinal in 0..REPLICAS {
                self.coordinators.get(ordinal, "/readyz").await?;
                voters.push(self.metric(ordinal, "neap_raft_voters").await?);
            }
            ready_if(voters, |voters| {
                voters.iter().all(|count| *count == u64::from(REPLICAS))
            })
        })
        .await?;
        Ok(())
    }

    pub(crate) async fn metric(&self, ordinal: u8, name: &str) -> Result<u64> {
        metric(&self.coordinators.get(ordinal, "/metrics").await?, name)
    }

    /// Checks that no coordinator's process has ended.
    pub(crate) async fn check_running(&self) -> Result<()> {
        for ordinal in 0..REPLICAS {
            let health = self.coordinators.get(ordinal, "/healthz").await;
            health.with_context(|| format!("{} has ended", coordinator(ordinal)))?;
        }
        Ok(())
    }

    /// Creates `count` targets, and waits until each is scaled to two replicas.
    pub(crate) async fn create_targets(
        &self,
        namespace: &str,
        count: usize,
    ) -> Result<Vec<String>> {
        let names: Vec<String> = (0..count).map(|index| format!("target-{index}")).collect();
        let objects = names.iter().map(|name| {
            self.source.set(namespace, name, 2);
            let trigger = self.source.trigger(namespace, name);
            (name.clone(), json!([trigger]))
        });
        self.create_scaled(namespace, objects).await?;
        for name in &names {
            self.await_replicas(namespace, name, 2).await?;
        }
        Ok(names)
    }

    /// Creates a Deployment without pods for each name, and a ScaledObject with the given triggers.
    pub(crate) async fn create_scaled(
        &self,
        namespace: &str,
        triggers: impl Iterator<Item = (String, Value)>,
    ) -> Result<()> {
        stream::iter(triggers)
            .map(|(name, triggers)| async move {
                let deployment = paused_deployment(&name, 1);
                self.bed.apply(namespace, &deployment).await?;
                let object = scaled_object(&name, "Deployment", &name, triggers, quick_scaling());
                self.bed.apply(namespace, &object).await
            })
            .buffer_unordered(CONCURRENCY)
            .try_collect()
            .await
    }

    /// Waits until `spec.replicas` of a target is `replicas`.
    pub(crate) async fn await_replicas(
        &self,
        namespace: &str,
        name: &str,
        replicas: i64,
    ) -> Result<()> {
        let wait = self
            .bed
            .await_replicas("Deployment", namespace, name, LIMIT, |n| n == replicas);
        wait.await
            .with_context(|| format!("{replicas} replicas expected"))?;
        Ok(())
    }

    /// Changes the value of a target, and waits until it is scaled accordingly.
    pub(crate) async fn scale(&self, namespace: &str, name: &str, replicas: i64) -> Result<()> {
        self.source.set(namespace, name, replicas);
        self.await_replicas(namespace, name, replicas).await
    }

    /// Prints the last lines of each coordinator's log. Those of the consensus library would hide the others.
    fn print_logs(&self) {
        for ordinal in 0..REPLICAS {
            let name = coordinator(ordinal);
            let log = std::fs::read_to_string(self.root.path().join(format!("{name}.log")));
            let log = log.unwrap_or_default();
            let lines = || log.lines().filter(|line| !line.contains(" openraft::"));
            let skipped = lines().count().saturating_sub(LOG_LINES);
            for line in lines().skip(skipped) {
                println!("{name}: {line}");
            }
        }
    }
}

/// Returns the value of a metric without labels.
pub(crate) fn metric(metrics: &str, name: &str) -> Result<u64> {
    let mut values = metrics.lines().filter_map(|line| line.strip_prefix(name));
    let value = values.find(|value| value.starts_with(' '));
    let value = value.with_context(|| format!("no {name}"))?;
    Ok(value.trim().parse()?)
}

/// The coordinators' StatefulSet, from which they read how many they are. Its pods are never scheduled: the test runs
/// the processes itself.
fn stateful_set() -> Value {
    let labels = json!({"app.kubernetes.io/name": "neap-coordinator"});
    json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": "neap-coordinator"},
        "spec": {
            "replicas": REPLICAS,
            "serviceName": "neap-coordinator-peers",
            "podManagementPolicy": "Parallel",
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels},
                "spec": {
                    "nodeSelector": {"neap.dev/nowhere": "true"},
                    "containers": [{"name": "none", "image": "localhost/none:none"}],
                },
            },
        },
    })
}

/// Scales up and down at once, by as many pods as needed.
fn quick_scaling() -> Value {
    let policies = json!([{"type": "Pods", "value": 100, "periodSeconds": 1}]);
    json!({
        "minReplicaCount": 1,
        "maxReplicaCount": 100,
        "pollingInterval": 1,
        "advanced": {"horizontalPodAutoscalerConfig": {"behavior": {
            // From ten replicas on, one more is within the default tolerance.
            "scaleUp": {"tolerance": "0", "policies": policies},
            "scaleDown": {"stabilizationWindowSeconds": 0, "policies": policies},
        }}},
    })
}

/// Writes a script that runs the coordinator with a hosts file of its own, in which the coordinators find each other. The
/// coordinator is killed when the test ends, however that happens.
pub(crate) fn write_program(root: &Path) -> Result<PathBuf> {
    let test_program = std::env::current_exe()?;
    let coordinator = test_program
        .ancestors()
        .map(|folder| folder.join("neap-coordinator"))
        .find(|path| path.is_file())
        .context("no folder above the test has the program neap-coordinator")?;
    let (hosts, script) = (root.join("hosts"), root.join("coordinator"));
    std::fs::write(&hosts, names::hosts())?;
    let text = format!(
        "#!/bin/sh\nexec setpriv --pdeathsig KILL unshare --mount --propagation private sh -c \
         'mount --bind {} /etc/hosts && exec \"$0\" \"$@\"' {} \"$@\"\n",
        hosts.display(),
        coordinator.display()
    );
    std::fs::write(&script, text)?;
    std::fs::set_permissions(&script, Permissions::from_mode(0o755))?;
    Ok(script)
}
