//! The remedies that depend on where the pods run.

use neap_cluster::PodInfo;

const LOCAL_OUTPUT: &str = "its output in logs/ of the state folder";
const LOCAL_PORT: &str =
    "on $PORT in place of the first declared port, and on $PORT_N in place of a further port N";

/// What runs the pods.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Platform {
    /// A cluster.
    #[default]
    Kubernetes,
    /// `neap up`, which has processes, and neither Events nor kubectl.
    Local,
}

impl Platform {
    /// Returns how to find out why a pod does not start, or a workload has none. `object` is KIND/NAME.
    pub(super) fn inspect_unstarted(self, object: &str, namespace: &str) -> String {
        match self {
            Self::Kubernetes => describe(object, namespace),
            Self::Local => "read the messages of neap up".to_owned(),
        }
    }

    /// Returns how to find out why a pod, or every pod of a workload, is not ready.
    pub(super) fn inspect_unready(self, object: &str, namespace: &str) -> String {
        match self {
            Self::Kubernetes => describe(object, namespace),
            Self::Local => format!("read {LOCAL_OUTPUT}. A server has to listen {LOCAL_PORT}."),
        }
    }

    pub(super) fn read_log(self, pod: &PodInfo, container: &str) -> String {
        match self {
            Self::Kubernetes => format!(
                "Read its log: kubectl logs pod/{} --namespace {} --container {container}",
                pod.name, pod.namespace
            ),
            Self::Local => format!("Read {LOCAL_OUTPUT}. A server has to listen {LOCAL_PORT}."),
        }
    }

    /// Returns what to check if requests do not reach ready pods.
    pub(super) fn check_listeners(self, port: u16) -> String {
        match self {
            Self::Kubernetes => format!(
                "Check that they listen on port {port}, and not only on localhost, and that no NetworkPolicy keeps the interceptors from them."
            ),
            Self::Local => format!("Check that they listen {LOCAL_PORT}."),
        }
    }
}

fn describe(object: &str, namespace: &str) -> String {
    format!("read its Events: kubectl describe {object} --namespace {namespace}")
}
