//! Groups: the workloads that sleep and wake with a route, by `neap.dev/wake-with`.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use neap_api::annotations::DISPOSABLE_DATA;
use neap_api::http::RouteId;
use neap_api::sleep_record::GroupRecord;
use neap_units::clock::BootTime;
use neap_units::{ObjectKey, TargetRef};

use crate::Labels;

/// Maximum number of members of a group. A larger group is not in effect.
pub const MAX_GROUP_MEMBERS: usize = 32;
/// Maximum number of groups in a namespace. Those of the oldest routes are in effect.
pub const MAX_GROUPS_OF_NAMESPACE: usize = 100;

/// The kinds of workload that can be members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum MemberKind {
    /// A Deployment.
    Deployment,
    /// A StatefulSet.
    StatefulSet,
}

impl MemberKind {
    /// Returns the kind in CamelCase.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Deployment => "Deployment",
            Self::StatefulSet => "StatefulSet",
        }
    }
}

/// Identifies a workload in its namespace. It is displayed as `StatefulSet/db`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct MemberId {
    /// Kind.
    pub kind: MemberKind,
    /// Name.
    pub name: Arc<str>,
}

impl MemberId {
    /// Parses the text that `Display` writes.
    pub fn parse(text: &str) -> Option<Self> {
        let (kind, name) = text.split_once('/')?;
        let mut kinds = [MemberKind::Deployment, MemberKind::StatefulSet].into_iter();
        Some(Self {
            kind: kinds.find(|known| known.as_str() == kind)?,
            name: name.into(),
        })
    }

    /// Returns the reference by which it is scaled.
    pub fn target(&self, namespace: &str) -> TargetRef {
        TargetRef::new(namespace, "apps/v1", self.kind.as_str(), &self.name)
    }
}

impl fmt::Display for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind.as_str(), self.name)
    }
}

/// What is cached of every Deployment and StatefulSet, because a group may select it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WorkloadSummary {
    /// Its own labels, not those of its pods.
    pub labels: Labels,
    /// `spec.replicas`.
    pub replicas: i32,
    /// The replicas that it had, if [`Scaler::put_to_sleep`](crate::Scaler::put_to_sleep) was the last to change them.
    pub replicas_before_sleep: Option<i32>,
    /// `metadata.resourceVersion`.
    pub resource_version: Arc<str>,
    /// Its controller has not seen the current spec yet, and may still delete pods for a former one.
    pub has_unobserved_spec: bool,
    /// The owner that controls it, as `KIND/NAME`.
    pub controller: Option<Arc<str>>,
    /// Why it must not be stopped, if it is a StatefulSet without `neap.dev/disposable-data`.
    pub data_loss: Option<DataLoss>,
    /// Whether its pods mount a PersistentVolumeClaim.
    pub has_volume_claim: bool,
    /// The labels of its pods.
    pub pod_labels: Labels,
    /// Changes with its pod template.
    pub template_hash: u64,
    /// Changes when it is deleted and created again.
    pub uid_hash: u64,
}

/// How a StatefulSet would lose its data at zero replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataLoss {
    /// Its pods mount no PersistentVolumeClaim.
    NoVolume,
    /// `persistentVolumeClaimRetentionPolicy.whenScaled` is `Delete`.
    DeletedVolumes,
}

impl DataLoss {
    /// Returns a clause about the StatefulSet.
    pub fn cause(self) -> &'static str {
        match self {
            Self::NoVolume => "stopping it would lose its data, because it has no volume claim",
            Self::DeletedVolumes => "scaling it down would delete its volumes",
        }
    }

    /// Returns what lets a group stop the StatefulSet.
    pub fn remedy(self) -> String {
        let keep = match self {
            Self::NoVolume => "give it a volume claim",
            Self::DeletedVolumes => "set persistentVolumeClaimRetentionPolicy.whenScaled to Retain",
        };
        format!("{keep}, or annotate it with {DISPOSABLE_DATA}: \"true\"")
    }
}

/// What the state of a group requires of one of its workloads. If its groups disagree, the variant that is listed later wins.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequiredAction {
    /// The group is asleep. The workload stays at zero, and wakes the group if someone starts it.
    #[default]
    Sleep,
    /// The group goes to sleep, and it is the workload's turn.
    Stop,
    /// It is not its turn yet, or scaling is paused. It keeps its last replica.
    Stay,
    /// The group is waking or awake. The workload has at least one replica.
    Run,
}

/// What its groups require of a ScaledObject.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupOrder {
    /// What they require of its workload.
    pub required_action: RequiredAction,
    /// Whether that overrules its minimum, by `neap.dev/sleep-all`.
    pub sleeps_all: bool,
}

/// The time in which a workload could not answer, because its group had stopped it, or was starting it.
#[derive(Debug, PartialEq, Eq)]
pub struct Downtime {
    /// The workload.
    pub id: MemberId,
    /// The labels by which Services select its pods.
    pub pod_labels: Labels,
    /// From this time on, its Services lead to a pod again. `None` while it is stopped or starts.
    pub end: Option<BootTime>,
}

/// What a ScaledObject would do without its groups. So groups cannot keep each other awake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupDemand {
    /// A trigger is active by a measured value. That wakes its groups.
    Active,
    /// It cools down, or a trigger has no value. That keeps its groups awake, but a member does not wake them by it.
    Lingering,
    /// It runs, and cannot be evaluated. Like `Lingering`, but not even a request can make it active.
    Invalid,
    /// It is not active, but keeps replicas, for example for its minimum.
    Fixed,
    /// It is at zero, or would go there.
    Idle,
}

/// A group, as this coordinator observes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupStatus {
    /// The route with the annotation.
    pub route: RouteId,
    /// The ScaledObject of the route's workload.
    pub scaled_object: Option<ObjectKey>,
    /// Why the group is not in effect. It then counts as awake.
    pub problem: Option<String>,
    /// Its state.
    pub phase: GroupPhase,
    /// Why it does not sleep. Only the leader knows that.
    pub awake_because: Option<String>,
    /// The routes whose requests wait for it.
    pub held_routes: Vec<RouteId>,
    /// What the route has to remember for it.
    pub record: GroupRecord,
    /// Sorted, and without the route's workload.
    pub members: Vec<MemberStatus>,
    /// Its workloads that it has stopped, now or earlier.
    pub downtimes: Vec<Arc<Downtime>>,
    /// `None` while it waits for members, and if this process has seen no wake.
    pub last_wake: Option<GroupWake>,
}

impl GroupStatus {
    /// Returns the status of a group without members that holds no requests.
    pub fn new(route: RouteId, phase: GroupPhase) -> Self {
        Self {
            route,
            scaled_object: None,
            problem: None,
            phase,
            awake_because: None,
            held_routes: Vec::new(),
            record: GroupRecord::default(),
            members: Vec::new(),
            downtimes: Vec::new(),
            last_wake: None,
        }
    }
}

/// The state of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupPhase {
    /// All that it may stop is at zero.
    Asleep,
    /// Requests wait for members.
    Waking,
    /// Requests pass.
    Awake,
    /// It stops the route's workload, then the other members, and its databases last.
    GoingToSleep,
}

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStatus {
    /// Kind and name.
    pub id: MemberId,
    /// State.
    pub state: MemberState,
    /// `spec.replicas`.
    pub replicas: i32,
    /// Number of pods that are ready and not terminating.
    pub ready: usize,
    /// The replicas to which it returns, while it sleeps and has no ScaledObject.
    pub replicas_before_sleep: Option<i32>,
    /// The ScaledObject that chooses its count.
    pub scaled_object: Option<ObjectKey>,
    /// Whether it is at zero although its group is awake, and nothing will start it.
    pub is_stranded: bool,
    /// Why it is left alone, refused, late, or still running, or that it keeps the group awake.
    pub reason: Option<String>,
}

/// The state of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberState {
    /// It is at zero.
    Asleep,
    /// It has replicas, but no ready pod.
    Starting,
    /// It has a ready pod.
    Ready,
    /// It has not become ready within `neap.dev/wake-timeout`. Wakes do not wait for it until it has been ready, or has changed.
    Late,
    /// The group does not scale it.
    LeftAlone,
    /// It has a ready pod, and the group does not stop it, because that would lose its data.
    Refused,
}

/// How long a wake waited for members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupWake {
    /// The member that was the last to become ready, or the first that was late.
    pub waited_for: MemberId,
    /// The time from the start of the wake until then.
    pub duration: Duration,
    /// Whether that member was late.
    pub timed_out: bool,
}
