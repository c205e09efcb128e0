//! A violation of an admission rule.

use crate::open_enum::open_enum;

open_enum! {
    /// The reasons with which KEDA counts violations in `keda_webhook_scaled_object_validation_errors_total`, and some
    /// for errors that KEDA detects only after admission.
    Reason {
        /// minReplicaCount, maxReplicaCount and idleReplicaCount contradict each other.
        IncorrectReplicas = "incorrect-replicas",
        /// The name of the object is too long for a label value.
        NameTooLong = "name-too-long",
        /// The name of the HPA is too long for a label value.
        HpaNameTooLong = "hpa-name-too-long",
        /// The fallback is invalid, or no trigger supports it.
        IncorrectFallback = "incorrect-fallback",
        /// The list of triggers is empty or invalid.
        IncorrectTriggers = "incorrect-triggers",
        /// An HPA owns the target.
        OtherHpa = "other-hpa",
        /// Ownership of an HPA is to be transferred, but `spec.advanced` has the name of another HPA.
        TransferOwnershipMissingHpaName = "transfer-ownership-missing-hpa-name",
        /// Another ScaledObject owns the target.
        OtherScaledObject = "other-scaled-object",
        /// Another ScaledObject uses the same HPA name.
        OtherScaledObjectHpa = "other-scaled-object-hpa",
        /// The formula or one of its settings is invalid.
        ScalingModifiers = "scaling-modifiers",
        /// The fallback behavior is `scalingModifiers`, but there is no formula.
        ScalingModifiersFallback = "scaling-modifiers-fallback",
        /// A container has no request for the resource of a cpu or memory trigger.
        MissingRequests = "missing-requests",
        /// No trigger can activate the target at zero replicas.
        ScaleToZeroRequirementsNotMet = "scale-to-zero-requirements-not-met",
        /// An HPA would not accept the behavior.
        IncorrectBehavior = "incorrect-behavior",
        /// KEDA has no reason for this violation.
        Unlabelled = "unlabelled",
    }
}

/// A violation, with a message, the field, its value and what is allowed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// Machine-readable reason, also used in metrics.
    pub reason: Reason,
    /// What is wrong.
    pub message: String,
    /// Path of the field, such as `spec.minReplicaCount`.
    pub field: String,
    /// The rejected value.
    pub value: String,
    /// What is allowed instead.
    pub allowed: String,
}

/// Maximum number of characters of a rejected value in a refusal.
const MAX_SHOWN: usize = 200;

impl Refusal {
    /// Only the beginning of a long value is kept.
    pub fn new(
        reason: Reason,
        message: impl Into<String>,
        field: impl Into<String>,
        value: impl ToString,
        allowed: impl Into<String>,
    ) -> Self {
        let mut value = value.to_string();
        if let Some((end, _)) = value.char_indices().nth(MAX_SHOWN) {
            value.truncate(end);
            value.push_str("...");
        }
        Self {
            reason,
            message: message.into(),
            field: field.into(),
            value,
            allowed: allowed.into(),
        }
    }
}

/// Formats the message for conditions, Events and the log.
impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} ({} = {}; allowed: {})",
            self.message, self.field, self.value, self.allowed
        )
    }
}
