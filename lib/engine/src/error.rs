/// Why a stored decision state cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StateError {
    /// There are no bytes.
    #[error("decision state: empty")]
    Empty,
    /// The format version is not supported.
    #[error("decision state: version {found} is not supported, expected {supported}")]
    Version {
        /// Version of the stored state.
        found: u8,
        /// Supported version.
        supported: u8,
    },
    /// The bytes do not contain a decision state.
    #[error("decision state: {0}")]
    Malformed(String),
    /// A list is longer than the engine allows.
    #[error("decision state: {list} has {found} entries, at most {max} are allowed")]
    TooLong {
        /// Name of the list.
        list: &'static str,
        /// Number of entries.
        found: usize,
        /// Maximum number of entries.
        max: usize,
    },
}
