//! The result of one check.

use serde::Serialize;
use serde_json::Value;

/// Maximum number of items that a message names.
const MAX_NAMED: usize = 5;
/// Maximum number of characters of each.
const MAX_ITEM_CHARS: usize = 400;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Status {
    Ok,
    Warning,
    Failed,
    /// The check lacks the evidence for any other status.
    Unknown,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Outcome {
    pub(crate) status: Status,
    pub(crate) message: String,
    /// What to do. Only absent if the status is `Ok`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) remedy: Option<String>,
    /// Values of the chart that solve the problem.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) values: Option<Value>,
}

/// Why a check could not look.
#[derive(Clone, Debug)]
pub(crate) struct Unchecked {
    pub(crate) reason: String,
    pub(crate) remedy: String,
}

pub(crate) type Checked<T = Outcome> = Result<T, Unchecked>;

impl Outcome {
    pub(crate) fn ok(message: impl Into<String>) -> Self {
        Self::new(Status::Ok, &message.into(), None)
    }

    pub(crate) fn warning(message: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::new(Status::Warning, &message.into(), Some(remedy.into()))
    }

    pub(crate) fn failed(message: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::new(Status::Failed, &message.into(), Some(remedy.into()))
    }

    pub(crate) fn with_values(mut self, values: Value) -> Self {
        self.values = Some(values);
        self
    }

    fn new(status: Status, message: &str, remedy: Option<String>) -> Self {
        Self {
            status,
            message: one_line(message),
            remedy: remedy.as_deref().map(one_line),
            values: None,
        }
    }
}

impl Unchecked {
    pub(crate) fn new(reason: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            reason: reason.into(),
            remedy: remedy.into(),
        }
    }

    /// For a check that needs another one to pass.
    pub(crate) fn behind(id: &str, reason: impl Into<String>) -> Self {
        Self::new(reason, format!("See the check {id}, then run this again."))
    }

    pub(crate) fn into_unknown(self) -> Outcome {
        let message = format!("not checked: {}", self.reason);
        Outcome::new(Status::Unknown, &message, Some(self.remedy))
    }

    /// For what so many checks need that the command must not succeed without it.
    pub(crate) fn into_failure(self) -> Outcome {
        let message = format!("not checked, nor what depends on it: {}", self.reason);
        Outcome::failed(message, self.remedy)
    }
}

/// Joins the first items, and counts the others.
pub(crate) fn some_of<T: AsRef<str>>(
    items: impl IntoIterator<Item = T>,
    separator: &str,
) -> String {
    let mut items = items.into_iter();
    let shorten = |item: T| item.as_ref().chars().take(MAX_ITEM_CHARS).collect();
    let mut named: Vec<String> = items.by_ref().take(MAX_NAMED).map(shorten).collect();
    match items.count() {
        0 => {}
        more => named.push(format!("and {more} more")),
    }
    named.join(separator)
}

/// Messages quote what tenants have written. It must not control the terminal, or leave a comment in YAML.
fn one_line(text: &str) -> String {
    let words = text.split(|c: char| c.is_control() || c.is_whitespace());
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    words.join(" ")
}
