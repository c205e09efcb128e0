//! Errors of building triggers.

use neap_connect::FieldError;
use thiserror::Error;

/// Why [`crate::build`] refused a trigger.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum ConfigError {
    /// Neither Neap nor KEDA has the trigger type.
    #[error("trigger type {trigger_type:?} is unknown; type must be one of {}", available.join(", "))]
    UnknownType {
        /// `spec.triggers[].type`.
        trigger_type: String,
        /// The available types.
        available: Vec<&'static str>,
    },
    /// Fields are missing or invalid.
    #[error("trigger {trigger_type:?} at index {index}: {}", join(errors))]
    Fields {
        /// `spec.triggers[].type`.
        trigger_type: String,
        /// Position of the trigger in the object.
        index: u32,
        /// Every error found, in the order of the trigger's fields.
        errors: Vec<FieldError>,
    },
}

fn join(errors: &[FieldError]) -> String {
    errors
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join("; ")
}
