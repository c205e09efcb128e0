/// Maximum length of a formula in bytes.
pub const MAX_FORMULA_BYTES: usize = 4096;

/// Why a formula was rejected or has no numeric result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormulaError {
    /// The formula is empty or consists of whitespace.
    #[error("formula: must not be empty")]
    Empty,
    /// The formula is longer than [`MAX_FORMULA_BYTES`].
    #[error("formula: {len} bytes, at most {MAX_FORMULA_BYTES} are allowed")]
    TooLong {
        /// Length in bytes.
        len: usize,
    },
    /// The text is not an expression.
    #[error("formula: at byte {offset}: {message}")]
    Syntax {
        /// Byte offset of the error.
        offset: usize,
        /// Description of the error.
        message: String,
    },
    /// The formula uses a construct of expr-lang that Neap does not support.
    #[error("formula: at byte {offset}: {construct} is not supported")]
    Unsupported {
        /// Byte offset of the construct.
        offset: usize,
        /// Name of the construct, e.g. `the operator 'matches'`.
        construct: String,
    },
    /// A variable is not the name of a trigger.
    #[error("formula: {name:?} is not the name of a trigger; known names are {known}")]
    UnknownName {
        /// Name used in the formula.
        name: String,
        /// Names of the triggers, separated by commas.
        known: String,
    },
    /// An operator or function was applied to values of the wrong type or range.
    #[error("formula: {0}")]
    Type(String),
    /// The result is infinite or not a number.
    #[error("formula: the result is not a finite number")]
    NotFinite,
    /// Evaluation exceeded its step limit.
    #[error("formula: more than {max} steps")]
    TooManySteps {
        /// Maximum number of steps.
        max: u32,
    },
}
