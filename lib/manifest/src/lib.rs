//! Reads YAML and JSON files with one or more documents. `neap up` and `neap simulate` use it.
#![forbid(unsafe_code)]

use std::fmt;
use std::io::Read;
use std::path::Path;

use serde::Deserialize;
use serde::de::DeserializeOwned;

/// Maximum size of a file in bytes.
const MAX_BYTES: u64 = 16 << 20;

/// One document of a file.
#[derive(Clone, Debug)]
pub struct Document {
    /// Path of the file, for messages.
    pub file: String,
    /// The line on which the document starts, from 1.
    line: usize,
    text: String,
    /// Type and name of the object.
    pub head: Head,
}

/// The fields that every object has.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Head {
    /// `apiVersion`.
    #[serde(default)]
    pub api_version: String,
    /// `kind`.
    #[serde(default)]
    pub kind: String,
    #[serde(default)]
    metadata: HeadMetadata,
}

#[derive(Clone, Debug, Default, Deserialize)]
struct HeadMetadata {
    #[serde(default)]
    name: String,
    #[serde(default)]
    namespace: Option<String>,
}

impl Head {
    /// `metadata.name`, or an empty string.
    pub fn name(&self) -> &str {
        &self.metadata.name
    }

    /// `metadata.namespace`.
    pub fn namespace(&self) -> Option<&str> {
        self.metadata.namespace.as_deref()
    }
}

/// Why a manifest cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ManifestError {
    /// Path of the file.
    pub file: String,
    /// The line, from 1.
    pub line: Option<usize>,
    /// The key on that line.
    pub field: Option<String>,
    /// Description of the problem.
    pub message: String,
}

impl std::error::Error for ManifestError {}

impl fmt::Display for ManifestError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.file)?;
        if let Some(line) = self.line {
            write!(f, ":{line}")?;
        }
        if let Some(field) = &self.field {
            write!(f, ": {field}")?;
        }
        write!(f, ": {}", self.message)
    }
}

/// Reads the documents of the file `path`, or of standard input if `path` is `-`.
///
/// # Errors
/// The file cannot be read, is too large, or is not valid YAML.
pub fn read(path: &Path) -> Result<Vec<Document>, ManifestError> {
    let file = if path == Path::new("-") {
        "standard input".to_owned()
    } else {
        path.display().to_string()
    };
    let file_error = |message: String| ManifestError {
        file: file.clone(),
        line: None,
        field: None,
        message,
    };
    let mut text = String::new();
    let read = if path == Path::new("-") {
        std::io::stdin()
            .lock()
            .take(MAX_BYTES + 1)
            .read_to_string(&mut text)
    } else {
        std::fs::File::open(path)
            .and_then(|open| open.take(MAX_BYTES + 1).read_to_string(&mut text))
    };
    read.map_err(|error| file_error(format!("cannot be read: {error}")))?;
    if text.len() as u64 > MAX_BYTES {
        return Err(file_error(format!(
            "is larger than {} MiB",
            MAX_BYTES >> 20
        )));
    }
    split(&file, &text)
}

/// Splits `text`, the content of `file`, into documents. Documents that are empty or have only comments are skipped.
///
/// # Errors
/// A document is not valid YAML.
pub fn split(file: &str, text: &str) -> Result<Vec<Document>, ManifestError> {
    let mut documents = Vec::new();
    let mut start = 1;
    let mut lines = String::new();
    let mut push = |line: usize, text: &str| -> Result<(), ManifestError> {
        let blank = |line: &str| line.trim().is_empty() || line.trim_start().starts_with('#');
        if text.lines().all(blank) {
            return Ok(());
        }
        let head = parse(file, line, text)?;
        documents.push(Document {
            file: file.to_owned(),
            line,
            text: text.to_owned(),
            head,
        });
        Ok(())
    };
    for (index, line) in text.lines().enumerate() {
        // Such a line starts a document even within a multi-line string.
        if line == "---" || line.starts_with("--- ") {
            push(start, &lines)?;
            lines.clear();
            start = index + 2;
        } else {
            lines.push_str(line);
            lines.push('\n');
        }
    }
    push(start, &lines)?;
    Ok(documents)
}

impl Document {
    /// Parses the document as a `T`.
    ///
    /// # Errors
    /// The document does not have the fields of a `T`.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, ManifestError> {
        parse(&self.file, self.line, &self.text)
    }

    /// Returns an error about the document as a whole.
    pub fn error(&self, message: impl Into<String>) -> ManifestError {
        ManifestError {
            file: self.file.clone(),
            line: Some(self.line),
            field: None,
            message: message.into(),
        }
    }

    /// The line on which the document starts, from 1.
    pub fn line(&self) -> usize {
        self.line
    }

    /// Returns the line of a field such as `spec.ports[0].port`. If the field does not exist, this is the line of its
    /// closest existing parent, or of the document. Indexes are ignored: the first list item that has the field is
    /// used.
    pub fn line_of(&self, field: &str) -> usize {
        let lines: Vec<&str> = self.text.lines().collect();
        // Index of the key found last, and the lines of its value.
        let (mut key_line, mut value_lines) = (0, 0..lines.len());
        for key in field.split('.') {
            let key = key.split('[').next().unwrap_or(key);
            let value = lines.get(value_lines.clone()).unwrap_or_default();
            let Some(offset) = value.iter().position(|line| has_key(line, key)) else {
                break;
            };
            key_line = value_lines.start + offset;
            let column = key_column(lines.get(key_line).copied().unwrap_or_default());
            let following = lines.get(key_line + 1..).unwrap_or_default();
            let length = following
                .iter()
                .position(|line| ends_value(line, column))
                .unwrap_or(following.len());
            value_lines = key_line + 1..key_line + 1 + length;
        }
        self.line + key_line
    }

    /// Whether the object has this API group and kind, in any version.
    pub fn is(&self, group: &str, kind: &str) -> bool {
        let api_version = self.head.api_version.split_once('/');
        self.head.kind == kind && api_version.map_or("", |(group, _)| group) == group
    }
}

/// Returns the column of the key in a line, after the dash of a list item.
fn key_column(line: &str) -> usize {
    line.len() - line.trim_start_matches([' ', '-']).len()
}

/// Whether `line` comes after the value of a key in column `key_column`. The items of a list may have the same column
/// as its key.
fn ends_value(line: &str, key_column: usize) -> bool {
    let text = line.trim_start();
    let column = line.len() - text.len();
    let is_blank = text.is_empty() || text.starts_with('#');
    !is_blank && (column < key_column || (column == key_column && !text.starts_with("- ")))
}

/// Whether a line of YAML or JSON starts with `key`.
fn has_key(line: &str, key: &str) -> bool {
    let line = line.trim_start().trim_start_matches("- ").trim_start();
    let line = line.trim_start_matches(['"', '{']);
    line.strip_prefix(key)
        .is_some_and(|rest| rest.trim_start_matches('"').trim_start().starts_with(':'))
}

/// Parses a document that starts at `line` of `file`.
fn parse<T: DeserializeOwned>(file: &str, line: usize, text: &str) -> Result<T, ManifestError> {
    let options = serde_saphyr::options! { with_snippet: false };
    serde_saphyr::from_str_with_options(text, options).map_err(|error| {
        let line_in_document = error.location().map(|location| location.line() as usize);
        let text_of_error = error.to_string();
        // The text ends with the line within the document. The error has the line within the file.
        let message = text_of_error
            .split(" at line ")
            .next()
            .unwrap_or_default()
            .to_owned();
        let field = line_in_document.and_then(|number| {
            let entry = text.lines().nth(number.checked_sub(1)?)?;
            let (key, _) = entry.trim_start_matches([' ', '-', '"']).split_once(':')?;
            Some(key.trim_end_matches('"').to_owned())
        });
        ManifestError {
            file: file.to_owned(),
            line: Some(line_in_document.map_or(line, |number| line + number.saturating_sub(1))),
            field,
            message,
        }
    })
}

#[cfg(test)]
mod tests {
    use neap_api::ScaledObject;

    use super::*;

    const TWO_DOCUMENTS: &str = "# first\n---\napiVersion: v1\nkind: Secret\nmetadata:\n  name: s\n---\napiVersion: keda.sh/v1alpha1\nkind: ScaledObject\nmetadata:\n  name: a\nspec:\n  scaleTargetRef: {name: web}\n  minReplicaCount: few\n  triggers: []\n";

    #[test]
    fn a_file_is_split_into_documents() {
        let documents = split("a.yaml", TWO_DOCUMENTS).unwrap();
        let kinds: Vec<&str> = documents.iter().map(|d| d.head.kind.as_str()).collect();
        assert_eq!(kinds, ["Secret", "ScaledObject"]);
        assert!(documents[1].is("keda.sh", "ScaledObject"));
        assert!(!documents[0].is("keda.sh", "Secret"));
        assert_eq!(documents[1].head.name(), "a");
    }

    #[test]
    fn line_of_returns_the_line_of_a_field_or_of_its_parent() {
        let documents = split("a.yaml", TWO_DOCUMENTS).unwrap();
        assert_eq!(documents[1].line_of("spec.minReplicaCount"), 14);
        assert_eq!(documents[1].line_of("spec.scaleTargetRef"), 13);
        assert_eq!(documents[1].line_of("spec.nothing"), 12);
    }

    #[test]
    fn errors_have_file_line_and_field() {
        let documents = split("a.yaml", TWO_DOCUMENTS).unwrap();
        let error = documents[1]
            .parse::<ScaledObject>()
            .unwrap_err()
            .to_string();
        assert!(error.starts_with("a.yaml:14: minReplicaCount: "), "{error}");
        assert!(!error.contains(" at line "), "{error}");
        let error = split("b.yaml", "a: 1\n---\nb: [1\n")
            .unwrap_err()
            .to_string();
        assert!(error.starts_with("b.yaml:"), "{error}");
    }
}
