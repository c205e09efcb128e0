//! Cached Kubernetes objects, and the interfaces through which Neap reads and writes the cluster.
//!
//! The [`ClusterCache`] contains the objects that scaling decisions need. An [`ObjectSource`] fills it, as an informer
//! does in client-go. Reads are synchronous and return shared copies.
//!
//! The other interfaces are the [`Scaler`] (reads and writes replicas), the [`StatusWriter`] (writes status and events),
//! the [`ConfigReader`] (reads Secrets and ConfigMaps), the [`UsageReader`] (reads the metrics APIs) and the
//! [`BufferWriter`] (requests room for pods). This crate does not contain a Kubernetes client: `neap-kube`,
//! `neap-kube-access` and `neap-control` implement the interfaces for an API server, and `neap-local` for a folder of manifests.

mod api_error;
mod autoscaler;
mod cache;
mod caller;
mod capacity;
mod changes;
mod companion;
mod config_changes;
mod config_reader;
mod expansion;
pub mod flagger;
mod group;
mod group_objects;
mod heartbeat;
mod history_budgets;
mod horizontal;
mod host_owners;
mod hpa;
mod interner;
mod keda_scope;
mod labels;
mod memory_pool;
mod metric_query;
mod metrics_consent;
mod node;
mod object_source;
mod owner;
pub mod partial;
mod pauses;
mod plain_hpa;
mod pod;
mod pod_shape;
mod pod_template;
mod probe;
mod replica_bounds;
mod resize_record;
mod resource_version;
mod route;
mod scaler;
mod selector;
mod service;
pub mod shared_hosts;
mod sizing;
mod small_list;
mod sorted_set;
mod start_problem;
mod status_writer;
mod sync_status;
mod target;
mod target_problem;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod timer_delay;
mod usage_reader;
mod watch_age;
mod workload;

/// Field manager of all writes but resizes.
pub const FIELD_MANAGER: &str = "neap";

pub use api_error::ApiError;
pub use autoscaler::{Autoscaler, AutoscalerEntry};
pub use cache::{
    CachedAuthentication, ChangedRoutes, ClusterCache, Moment, ObjectCounts, WatchAccess,
};
pub use caller::{Caller, CallerError, ReviewOutcome, Role, TokenError, TokenVerifier};
pub use capacity::{
    AutoscalerReader, AutoscalerStatus, BufferId, BufferKind, BufferState, BufferWriter,
    CapacityBounds, CapacityObjects, DeletionCostWriter, DeletionCosts, NodeProtector, Nodes,
    PolicyStatusWriter, ScaleUpEvent, Shortage, WrittenBuffer,
};
pub use changes::{ChangeReceiver, ChangeSet};
pub use companion::{Companion, CompanionDigest, CompanionManifest};
pub use config_changes::{ConfigChanges, ConfigKey, ConfigKind};
pub use config_reader::{ConfigData, ConfigReader, ReadError};
pub use expansion::expand_references;
pub use group::{
    DataLoss, Downtime, GroupDemand, GroupOrder, GroupPhase, GroupStatus, GroupWake,
    MAX_GROUP_MEMBERS, MAX_GROUPS_OF_NAMESPACE, MemberId, MemberKind, MemberState, MemberStatus,
    RequiredAction, WorkloadSummary,
};
pub use group_objects::{Group, GroupAutoscaler, GroupObjects, Member, MemberHpa};
pub use heartbeat::Heartbeat;
pub use history_budgets::HistoryBudgets;
pub use horizontal::{HorizontalScaling, ResourceGoal, Threshold};
pub use host_owners::{HostOwners, RouteHosts};
pub use hpa::{HpaInfo, HpaVersion};
pub use keda_scope::{KedaPod, KedaScope};
pub use labels::Labels;
pub use memory_pool::{LeaderMemory, MemoryPool, MemoryUse, NoMemory};
pub use metric_query::{MetricItem, MetricQuery, MetricSubject};
pub use metrics_consent::MetricsConsent;
pub use neap_api::annotations::{METRICS_LOOPBACK_PORTS, METRICS_PATHS};
pub use neap_engine::Resource;
pub use node::{NodeInfo, PROTECTED_LABEL, PROTECTION_ANNOTATIONS};
pub use object_source::{ObjectSource, SourceError};
pub use owner::{KedaEvidence, KedaPresence, Owner};
pub use pauses::ScalingPauses;
pub use plain_hpa::{PlainHpa, has_standby_form, hpa_latency_goal, selector_text};
pub use pod::{
    Container, ContainerRole, PodInfo, PodOwner, PodPhase, PodSpec, Readiness, Requests,
    StartedContainer,
};
pub use pod_shape::PodShape;
pub use pod_template::{EnvVar, PodTemplate, TemplateContainer};
pub use probe::{Probe, RecurringProbe};
pub use replica_bounds::ReplicaBounds;
pub use resize_record::RESIZE_MANAGER;
pub use resource_version::ResourceVersion;
pub use route::{
    Excess, MAX_BODY_BYTES, RouteEntry, RouteManifest, RouteObject, RouteRecord, RouteSize, Verdict,
};
pub use scaler::{Precondition, Scale, ScaleError, Scaler, UpdatedScale};
pub use selector::{Requirement, Selector, SelectorError};
pub use service::{
    AppProtocol, Endpoint, Endpoints, IpFamily, PublishedPort, ServiceInfo, ServiceName, TargetPort,
};
pub use sizing::{
    ActualSize, OomKill, PendingResize, PodSizing, QosClass, ResizeRestarts, ResizeState,
    UnixSecond,
};
pub use small_list::SmallList;
pub use start_problem::StartProblem;
pub use status_writer::{Event, EventRecord, EventSeverity, StatusWriter};
pub use sync_status::{ObjectKind, SyncStatus};
pub use target::{ScaleResource, TargetId, TargetInfo, TargetState, is_older_version};
pub use target_problem::TargetProblem;
pub use timer_delay::MAX_TIMER_DELAY;
pub use usage_reader::{ContainerUsage, PodUsage, UsageError, UsageReader};
pub use watch_age::{MAX_WATCH_AGE, WatchAge};
pub use workload::Workload;
