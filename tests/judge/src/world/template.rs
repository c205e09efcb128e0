//! The containers of a pod, and their requests.

use neap_engine::{Container, ContainerKind, Requests};
use neap_units::MilliValue;
use serde_json::{Map, Value, json};

pub(super) const MAIN_CONTAINER: &str = "app";

#[derive(Clone, Copy, Debug)]
pub(crate) struct Template {
    /// What the main container requests, both in millicores and in megabytes.
    pub(super) size: Option<i64>,
    /// The kind of a second container.
    pub(super) second: Option<ContainerKind>,
}

impl Template {
    pub(crate) fn containers(self) -> Vec<Container> {
        let container = |name: &str, kind, size: Option<i64>| Container {
            name: name.to_owned(),
            kind,
            requests: Requests {
                cpu: size.map(MilliValue::new),
                memory: size.map(|size| MilliValue::from_units(size * 1_000_000)),
            },
        };
        let mut containers = vec![container(MAIN_CONTAINER, ContainerKind::Main, self.size)];
        containers.extend(self.second.map(|kind| container("proxy", kind, Some(200))));
        containers
    }

    pub(crate) fn pod_spec(self) -> Value {
        let (mut main, mut init) = (Vec::new(), Vec::new());
        for Container {
            name,
            kind,
            requests,
        } in self.containers()
        {
            let requests: Map<_, _> = [("cpu", requests.cpu), ("memory", requests.memory)]
                .into_iter()
                .filter_map(|(name, value)| {
                    Some((name.to_owned(), format!("{}m", value?.get()).into()))
                })
                .collect();
            let restart_policy = (kind == ContainerKind::Sidecar).then_some("Always");
            let list = if kind == ContainerKind::Main {
                &mut main
            } else {
                &mut init
            };
            list.push(json!({"name": name, "resources": {"requests": requests}, "restartPolicy": restart_policy}));
        }
        json!({"containers": main, "initContainers": init})
    }
}
