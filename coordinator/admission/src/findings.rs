//! The result of applying rules to an object.

/// What a review has found.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) refusals: Vec<String>,
    pub(crate) warnings: Vec<String>,
}
