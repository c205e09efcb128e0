//! Reasons of conditions: KEDA's, and Neap's own.
//!
//! docs/reference/conditions.md is generated from these comments, so their links are relative to that page.

/// `Ready=True` of a ScaledObject: the spec is valid, and Neap can scale the workload.
pub const SCALED_OBJECT_READY: &str = "ScaledObjectReady";

/// `Ready=False` of a ScaledObject: the spec is invalid, or the workload cannot be scaled.
pub const SCALED_OBJECT_CHECK_FAILED: &str = "ScaledObjectCheckFailed";

/// `Ready=False` of a ScaledObject: a trigger fails, none is active, and there is no `fallback`.
///
/// `Ready=False` of a ScaledJob: every trigger fails.
pub const TRIGGER_ERROR: &str = "TriggerError";

/// `Ready=Unknown` of a ScaledObject: some triggers are invalid, or one fails while another is active.
///
/// `Ready=Unknown` of a ScaledJob: some triggers fail.
pub const PARTIAL_TRIGGER_ERROR: &str = "PartialTriggerError";

/// `Ready=Unknown` of a ScaledObject: no trigger has failed, and some have not been read yet.
pub const TRIGGERS_NOT_READ: &str = "TriggersNotRead";

/// `Active=True` of a ScaledObject or a ScaledJob: at least one trigger is active.
pub const SCALER_ACTIVE: &str = "ScalerActive";

/// `Active=False` of a ScaledObject or a ScaledJob: no trigger is active.
pub const SCALER_NOT_ACTIVE: &str = "ScalerNotActive";

/// `Active=Unknown` of a ScaledObject: the object is not ready.
pub const UNKNOWN_STATE: &str = "UnknownState";

/// `Paused=True` of a ScaledObject: an annotation or `neap pause` pauses it, or Neap may not list the objects of its
/// namespace.
pub const SCALED_OBJECT_PAUSED: &str = "ScaledObjectPaused";

/// `HPAActive=True` of a ScaledObject: the workload is scaled by the values of its triggers.
pub const HPA_ACTIVE: &str = "HPAActive";

/// `HPAActive=True` of a ScaledObject: the workload is at zero, so metrics are not evaluated.
pub const SCALING_DISABLED: &str = "ScalingDisabled";

/// `WaitGoal=Unknown` of a ScaledObject: the goal applies to no queue that can be read.
pub const NO_QUEUE: &str = "NoQueue";
/// `WaitGoal=False`, `LatencyGoal=False` of a ScaledObject: too many messages or requests were late. `neap explain` has
/// the share, and what to do.
pub const GOAL_MISSED: &str = "GoalMissed";
/// `WaitGoal=Unknown`, `LatencyGoal=Unknown` of a ScaledObject: there is nothing to judge, because the goal is starting
/// or the workload is idle.
pub const GOAL_PENDING: &str = "GoalPending";
/// `WaitGoal=Unknown`, `LatencyGoal=Unknown` of a ScaledObject: the goal does not decide the replicas. The message says why.
pub const GOAL_NOT_IN_EFFECT: &str = "GoalNotInEffect";

/// `Contested=True` of a ScaledObject: [another client sets the replicas](../runbook.md#neaptargetcontested).
pub const REPLICAS_RESET: &str = "ReplicasReset";

/// `AgentsMissing=True` of a ScaledObject: pods run on nodes [without a reporting
/// agent](../runbook.md#neapagentsmissing).
pub const NO_AGENT_ON_NODE: &str = "NoAgentOnNode";

/// `DataMissing=True` of a ScaledObject: a query that had data [returns none](triggers.md#empty-results).
pub const EMPTY_RESULT: &str = "EmptyResult";

/// `DataMissing=True` of a ScaledObject: a result [lacks a part of its data](triggers.md#incomplete-results).
pub const INCOMPLETE_RESULT: &str = "IncompleteResult";

/// `ScaleDownHeld=True` of a ScaledObject: many workloads of one server [became inactive
/// together](../runbook.md#neapscaledownheld).
pub const SOURCE_LOST_DATA: &str = "SourceLostData";

/// `PermissionMissing=True` of a ScaledObject: the message names the chart values to set.
///
/// `Ready=True` of a route: requests are forwarded, but its bypass needs the chart values in the message.
pub const NOT_GRANTED: &str = "NotGranted";

/// `Contested=False`, `AgentsMissing=False`, `DataMissing=False`, `ScaleDownHeld=False`, `CapacityShort=False`,
/// `PermissionMissing=False` of a ScaledObject: the problem has ended.
pub const OVER: &str = "Over";

/// `Ready=True` of a ScaledJob: the spec is valid, and the triggers work.
pub const SCALED_JOB_READY: &str = "ScaledJobReady";

/// `Ready=False` of a ScaledJob: the spec is invalid, or cannot be used.
pub const SCALED_JOB_CHECK_FAILED: &str = "ScaledJobCheckFailed";

/// `Ready=False` of a ScaledJob: Neap cannot list the existing Jobs, so it creates none.
pub const JOB_LIST_FAILED: &str = "JobListFailed";

/// `Ready=False` of a ScaledJob: a Job could not be created, for example because of a quota.
pub const KEDA_JOB_CREATE_FAILED: &str = "KEDAJobCreateFailed";

/// `Ready=False` of a ScaledJob: finished Jobs could not be deleted.
pub const JOB_CLEANUP_FAILED: &str = "JobCleanupFailed";

/// `Ready=False` of a ScaledJob: the Jobs of an earlier spec could not be deleted.
pub const SCALED_JOB_ROLLOUT_CLEANUP_FAILED: &str = "ScaledJobRolloutCleanupFailed";

/// `Paused=True` of a ScaledJob: it is paused, and starts no Jobs.
pub const SCALED_JOB_PAUSED: &str = "ScaledJobPaused";

/// `Paused=False` of a ScaledJob: its pause has ended.
pub const SCALED_JOB_UNPAUSED: &str = "ScaledJobUnpaused";

/// `Provisioned=True` of a ScaledJob: the last Job got [room for all its pods](capacity.md#room-for-jobs).
pub const PROVISIONED: &str = "Provisioned";

/// `Provisioned=False` of a ScaledJob: the node autoscaler cannot add the nodes.
pub const FAILED: &str = "Failed";

/// `Provisioned=False` of a ScaledJob: the node autoscaler did not provide the room in time.
pub const TIMED_OUT: &str = "TimedOut";

/// `Provisioned=False` of a ScaledJob: the API server refused the request for room.
pub const REFUSED: &str = "Refused";

/// `Ready=False` of a route: the Service of the route or of its fallback cannot be used.
pub const INVALID_SERVICE: &str = "InvalidService";

/// `Recorded=True` of a route: the message stores the version in effect, for Neap's own use.
pub const VERSION_IN_EFFECT: &str = "VersionInEffect";

/// `Ready=False` of a route: no interceptor is ready.
///
/// `Recorded=False` of a route: no version of the route is in effect.
///
/// `CapacityBufferSupported=False` of a CapacityPolicy: the CRD is missing, so Neap uses placeholder pods.
pub const NOT_SERVED: &str = "NotServed";

/// `Ready=True` of a CapacityPolicy: room is requested.
pub const BUFFERS_REQUESTED: &str = "BuffersRequested";

/// `Ready=True` of a CapacityPolicy: room is only calculated.
pub const BUFFERS_PUBLISHED: &str = "BuffersPublished";

/// `Ready=Unknown` of a CapacityPolicy: Neap is finding out [how to request room](capacity.md#backends).
pub const DETECTING_BACKEND: &str = "DetectingBackend";

/// `Ready=False` of a CapacityPolicy: the spec is invalid, or exceeds a limit.
pub const INVALID_POLICY: &str = "InvalidPolicy";

/// `Ready=False` of a CapacityPolicy: a field needs the chart value that the message names.
pub const NOT_ENABLED: &str = "NotEnabled";

/// `Ready=False` of a CapacityPolicy: the CRD is older than Neap. [Apply the chart's](../operate/upgrade.md#upgrading).
pub const DEFINITION_OUTDATED: &str = "DefinitionOutdated";

/// `Ready=False` of a CapacityPolicy: a buffer could not be written.
pub const BUFFER_NOT_WRITTEN: &str = "BufferNotWritten";

/// `Ready=False` of a CapacityPolicy: a buffer was written and then refused, for example by a quota.
pub const BUFFER_REFUSED: &str = "BufferRefused";

/// `Ready=False` of a CapacityPolicy: Neap could not annotate a pod.
pub const DELETION_COST_NOT_WRITTEN: &str = "DeletionCostNotWritten";

/// `Ready=False` of a CapacityPolicy: Neap could not annotate a node.
pub const NODE_NOT_PROTECTED: &str = "NodeNotProtected";

/// `CapacityReady=True` of a CapacityPolicy: no new node is needed.
pub const PODS_FIT: &str = "PodsFit";

/// `CapacityReady=False` of a CapacityPolicy: replicas or buffers need new nodes.
pub const NODES_NEEDED: &str = "NodesNeeded";

/// `CapacityReady=Unknown` of a CapacityPolicy: the free room is not known yet.
pub const NODES_NOT_READ: &str = "NodesNotRead";

/// `CapacityShort=True` of a ScaledObject or a CapacityPolicy: no node group fits, or all are at their limits or have
/// just failed.
pub const SCALE_UP_REFUSED: &str = "ScaleUpRefused";

/// `CapacityShort=True` of a ScaledObject or a CapacityPolicy: Karpenter's node did not start.
pub const NODE_CLAIM_FAILED: &str = "NodeClaimFailed";

/// `CapacityShort=True` of a ScaledObject or a CapacityPolicy: Cluster Autoscaler backs off.
pub const AUTOSCALER_BACKOFF: &str = "AutoscalerBackoff";

/// `CapacityShort=True` of a ScaledObject or a CapacityPolicy: Cluster Autoscaler has stopped reporting.
pub const AUTOSCALER_DOWN: &str = "AutoscalerDown";

/// `CapacityShort=True` of a ScaledObject or a CapacityPolicy: a pod has waited too long for a node.
pub const NO_NODE_ADDED: &str = "NoNodeAdded";

/// `CapacityShort=False` of a CapacityPolicy: none of its ScaledObjects has that condition.
pub const NO_SHORTAGE: &str = "NoShortage";

/// `CapacityBufferSupported=True` of a CapacityPolicy: the node autoscaler accepted an empty CapacityBuffer.
pub const PROBE_READY: &str = "ProbeReady";

/// `CapacityBufferSupported=False` of a CapacityPolicy: an empty CapacityBuffer was refused, so Neap uses placeholder
/// pods.
pub const PROBE_REFUSED: &str = "ProbeRefused";

/// `CapacityBufferSupported=False` of a CapacityPolicy: an empty CapacityBuffer was ignored, so Neap uses placeholder
/// pods.
pub const PROBE_TIMED_OUT: &str = "ProbeTimedOut";

/// `Overlapping=True` of a CapacityPolicy: two policies select one ScaledObject. The first by name applies.
pub const SELECTED_TWICE: &str = "SelectedTwice";

/// `RecommendationProvided=False` of a VerticalPodAutoscaler: no agent has measured a container yet.
pub const NO_DATA: &str = "NoData";

/// `ConfigUnsupported=True`, `RecommendationApplied=False` of a VerticalPodAutoscaler: the spec is invalid.
pub const INVALID_SPEC: &str = "InvalidSpec";

/// `ConfigUnsupported=True`, `RecommendationApplied=False` of a VerticalPodAutoscaler: the workload in `targetRef`
/// cannot be used.
pub const INVALID_TARGET: &str = "InvalidTarget";

/// `ConfigUnsupported=True`, `RecommendationApplied=False` of a VerticalPodAutoscaler: an older one has the same pods.
pub const SUPERSEDED: &str = "Superseded";

/// `ShrinkingStopped=True` of a VerticalPodAutoscaler: a shrunken pod was evicted, and Neap cannot read its node to
/// find out why.
pub const NODE_UNREADABLE: &str = "NodeUnreadable";

/// `Active=True` of a CloudEventSource: [events](../operate/monitoring.md#cloudevents) are sent to the destination.
pub const CLOUD_EVENT_SOURCE_ACTIVE: &str = "CloudEventSourceActive";

/// `Active=False` of a CloudEventSource: the destination is invalid, or an event could not be delivered.
pub const CLOUD_EVENT_SOURCE_FAILED: &str = "CloudEventSourceFailed";
