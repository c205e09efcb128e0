//! The intended differences from the HPA. `docs/migrate/differences.md` has each of them by its name.

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rule {
    BelowTarget,
    SpecReplicas,
    AppliedOnce,
    UnobservedTime,
    NewWindows,
    OldPeak,
    KeptHistory,
    PromptSync,
    ReversalHold,
    HeadStart,
    EarlyPods,
    EstimatedCount,
    UnclearFall,
    RisingTotal,
    UsedPolicy,
}

impl Rule {
    pub(crate) const ALL: [Self; 15] = [
        Self::BelowTarget,
        Self::SpecReplicas,
        Self::AppliedOnce,
        Self::UnobservedTime,
        Self::NewWindows,
        Self::OldPeak,
        Self::KeptHistory,
        Self::PromptSync,
        Self::ReversalHold,
        Self::HeadStart,
        Self::EarlyPods,
        Self::EstimatedCount,
        Self::UnclearFall,
        Self::RisingTotal,
        Self::UsedPolicy,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::BelowTarget => "below-target",
            Self::SpecReplicas => "spec-replicas",
            Self::AppliedOnce => "applied-once",
            Self::UnobservedTime => "unobserved-time",
            Self::NewWindows => "new-windows",
            Self::OldPeak => "old-peak",
            Self::KeptHistory => "kept-history",
            Self::PromptSync => "prompt-sync",
            Self::ReversalHold => "reversal-hold",
            Self::HeadStart => "head-start",
            Self::EarlyPods => "early-pods",
            Self::EstimatedCount => "estimated-count",
            Self::UnclearFall => "unclear-fall",
            Self::RisingTotal => "rising-total",
            Self::UsedPolicy => "used-policy",
        }
    }
}
