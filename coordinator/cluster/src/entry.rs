//! What the cache has for each target of the decider.

use std::sync::Arc;

use neap_api::ScaledObject;
use neap_units::TargetRef;

use crate::PlainHpa;

/// A cached ScaledObject, or a plain HPA in the form of one.
#[derive(Debug, Clone, PartialEq)]
pub struct ScaledObjectEntry {
    /// The last version that could be decoded, without its managed fields.
    ///
    /// For an HPA, this is a stand-in with its identity, labels, target and limits. It must never be written.
    pub object: Arc<ScaledObject>,
    /// The target of `object`.
    pub target: TargetRef,
    /// Why the current version cannot be decoded. A ScaledObject is then an older version, and an HPA has no metrics.
    pub decode_error: Option<Arc<str>>,
    /// The HPA for which `object` stands in.
    pub hpa: Option<Arc<PlainHpa>>,
}

impl ScaledObjectEntry {
    /// Returns whether this is an [observed](PlainHpa::is_observed) HPA.
    pub fn is_observed(&self) -> bool {
        self.hpa.as_deref().is_some_and(PlainHpa::is_observed)
    }
}
