//! The probes that decide whether a pod is ready.

/// A readiness or startup probe that an interceptor can run in place of the kubelet.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Probe {
    /// Port of the pod.
    pub port: u16,
    /// Path of `httpGet`. `None` for `tcpSocket`.
    pub path: Option<Box<str>>,
    /// Headers of `httpGet`.
    pub headers: Box<[(String, String)]>,
}
