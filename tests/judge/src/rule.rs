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
    HeadStart,
    EarlyPods,
    EstimatedCount,
    UnclearFall,
}

impl Rule {
    pub(crate) const ALL: [Self; 12] = [
        Self::BelowTarget,
        Self::SpecReplicas,
        Self::AppliedOnce,
        Self::UnobservedTime,
        Self::NewWindows,
        Self::OldPeak,
        Self::KeptHistory,
        Self::PromptSync,
        Self::HeadStart,
        Self::EarlyPods,
        Self::EstimatedCount,
        Self::UnclearFall,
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
            Self::HeadStart => "head-start",
            Self::EarlyPods => "early-pods",
            Self::EstimatedCount => "estimated-count",
            Self::UnclearFall => "unclear-fall",
        }
    }
}
