//! The parts of Temporal's `WorkflowService` that the trigger needs.

pub(super) const DESCRIBE_QUEUE: &str =
    "/temporal.api.workflowservice.v1.WorkflowService/DescribeTaskQueue";
pub(super) const DESCRIBE_VERSION: &str =
    "/temporal.api.workflowservice.v1.WorkflowService/DescribeWorkerDeploymentVersion";
pub(super) const COUNT_WORKFLOWS: &str =
    "/temporal.api.workflowservice.v1.WorkflowService/CountWorkflowExecutions";

pub(super) const QUEUE_TYPES: [(&str, i32); 3] = [("workflow", 1), ("activity", 2), ("nexus", 3)];

// Values of `VersionInfo::status`.
pub(super) const CURRENT: i32 = 2;
pub(super) const RAMPING: i32 = 3;
pub(super) const DRAINING: i32 = 4;

#[derive(Clone, prost::Message)]
pub(super) struct DescribeQueue {
    #[prost(string, tag = "1")]
    pub namespace: String,
    #[prost(message, optional, tag = "2")]
    pub queue: Option<QueueName>,
    #[prost(int32, tag = "3")]
    pub queue_type: i32,
    #[prost(bool, tag = "8")]
    pub report_stats: bool,
}

#[derive(Clone, prost::Message)]
pub(super) struct QueueName {
    #[prost(string, tag = "1")]
    pub name: String,
}

#[derive(Clone, prost::Message)]
pub(super) struct QueueDescription {
    #[prost(message, optional, tag = "5")]
    pub stats: Option<Stats>,
}

#[derive(Clone, prost::Message)]
pub(super) struct Stats {
    #[prost(int64, tag = "1")]
    pub backlog: i64,
}

#[derive(Clone, prost::Message)]
pub(super) struct DescribeVersion {
    #[prost(string, tag = "1")]
    pub namespace: String,
    #[prost(message, optional, tag = "3")]
    pub version: Option<Version>,
    #[prost(bool, tag = "4")]
    pub report_stats: bool,
}

#[derive(Clone, prost::Message)]
pub(super) struct Version {
    #[prost(string, tag = "1")]
    pub build_id: String,
    #[prost(string, tag = "2")]
    pub deployment: String,
}

#[derive(Clone, prost::Message)]
pub(super) struct VersionDescription {
    #[prost(message, optional, tag = "1")]
    pub info: Option<VersionInfo>,
    #[prost(message, repeated, tag = "2")]
    pub queues: Vec<VersionQueue>,
}

#[derive(Clone, prost::Message)]
pub(super) struct VersionInfo {
    #[prost(int32, tag = "14")]
    pub status: i32,
}

#[derive(Clone, prost::Message)]
pub(super) struct VersionQueue {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(int32, tag = "2")]
    pub queue_type: i32,
    #[prost(message, optional, tag = "3")]
    pub stats: Option<Stats>,
}

#[derive(Clone, prost::Message)]
pub(super) struct CountWorkflows {
    #[prost(string, tag = "1")]
    pub namespace: String,
    #[prost(string, tag = "2")]
    pub query: String,
}

#[derive(Clone, prost::Message)]
pub(super) struct WorkflowCount {
    #[prost(int64, tag = "1")]
    pub count: i64,
}
