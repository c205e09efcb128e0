use crate::spec::Resource;

/// Why a calculation failed. The messages are the HPA's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CalculationError {
    /// The selector matches no pod.
    #[error("no pods returned by selector while calculating replica count")]
    NoPods,
    /// As [`Self::NoPods`], for metrics that need only the number of ready pods.
    #[error(
        "unable to calculate ready pods: no pods returned by selector while calculating replica count"
    )]
    NoReadyPods,
    /// No ready pod has a sample.
    #[error("did not receive metrics for targeted pods (pods might be unready)")]
    NoUsableMetrics,
    /// A container does not request the resource.
    #[error("missing request for {} in container {container} of Pod {pod}", resource.name())]
    MissingRequest {
        /// The resource.
        resource: Resource,
        /// The container.
        container: String,
        /// The pod.
        pod: String,
    },
    /// Neither a pod with pod-level requests nor its containers request the resource.
    #[error("missing pod-level request for {} in Pod {pod}", resource.name())]
    MissingPodLevelRequest {
        /// The resource.
        resource: Resource,
        /// The pod.
        pod: String,
    },
    /// A pod does not have the container.
    #[error("container {container} not found in Pod {pod}")]
    ContainerNotFound {
        /// The container.
        container: String,
        /// The pod.
        pod: String,
    },
    /// The sum of the requests is 0.
    #[error("no metrics returned matched known pods")]
    ZeroRequests,
}

/// Why a stored decision state cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StateError {
    /// There are no bytes.
    #[error("decision state: empty")]
    Empty,
    /// The format version is not supported.
    #[error("decision state: version {found} is not supported, expected {oldest} to {latest}")]
    Version {
        /// Version of the stored state.
        found: u8,
        /// Oldest supported version.
        oldest: u8,
        /// Latest supported version.
        latest: u8,
    },
    /// The bytes do not contain a decision state.
    #[error("decision state: {0}")]
    Malformed(String),
    /// A list is longer than the engine allows.
    #[error("decision state: {list} has {found} entries, at most {max} are allowed")]
    TooLong {
        /// Name of the list.
        list: &'static str,
        /// Number of entries.
        found: usize,
        /// Maximum number of entries.
        max: usize,
    },
}
