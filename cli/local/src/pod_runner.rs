//! One replica: runs its containers until it is stopped.

use std::sync::Arc;

use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::container::ContainerRunner;
use crate::pod::{PodContext, PodEvent, PodEventSender, PodSpec};

/// Runs a replica until `stop` is cancelled and all of its containers have stopped.
pub(crate) async fn run_pod(
    spec: Arc<PodSpec>,
    context: Arc<PodContext>,
    stop: CancellationToken,
    events: PodEventSender,
) {
    let mut containers = JoinSet::new();
    for (index, container) in spec.workload.containers().iter().enumerate() {
        let runner = ContainerRunner {
            pod: spec.clone(),
            context: context.clone(),
            events: events.clone(),
            index,
            container: container.clone(),
        };
        let stop = stop.clone();
        let running = async move { runner.run(stop).await };
        containers.spawn(neap_tasks::counted("container", running));
    }
    while containers.join_next().await.is_some() {}
    if let Some(cgroups) = &context.cgroups {
        cgroups.remove_pod(&spec.uid);
    }
    // Fails if the supervisor has ended.
    let _ = events.send((spec.uid.clone(), PodEvent::Stopped)).await;
}
