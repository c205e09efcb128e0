//! XML from event sources, as a flat list, so that nothing recurses on it.

use xmlparser::{ElementEnd, Token, Tokenizer};

use crate::json::MAX_VALUES;

/// An element. Names have no prefix.
#[derive(Debug, PartialEq, Eq)]
pub struct Element<'a> {
    /// Name of the enclosing element; empty for the root.
    pub parent: &'a str,
    /// Number of enclosing elements.
    pub depth: usize,
    /// Name.
    pub name: &'a str,
    /// Trimmed text. References to entities are not replaced.
    pub text: &'a str,
}

/// The signs that XML has entities for. The ampersand is first, because the entities contain it.
const ENTITIES: [(&str, &str); 5] = [
    ("&", "&amp;"),
    ("<", "&lt;"),
    (">", "&gt;"),
    ("\"", "&quot;"),
    ("'", "&apos;"),
];

/// Escapes the text of an element.
#[must_use]
pub fn escape(text: &str) -> String {
    ENTITIES
        .iter()
        .fold(text.to_owned(), |text, (sign, entity)| {
            text.replace(sign, entity)
        })
}

/// Reverses [`escape`].
#[must_use]
pub fn unescape(text: &str) -> String {
    ENTITIES
        .iter()
        .rfold(text.to_owned(), |text, (sign, entity)| {
            text.replace(entity, sign)
        })
}

/// Returns the text of the first element called `name`.
#[must_use]
pub fn text_of<'a>(elements: &[Element<'a>], name: &str) -> Option<&'a str> {
    Some(elements.iter().find(|element| element.name == name)?.text)
}

/// Returns the elements in the order of the document, or `None` if it is malformed, incomplete or too large.
#[must_use]
pub fn parse(body: &[u8]) -> Option<Vec<Element<'_>>> {
    let mut elements: Vec<Element<'_>> = Vec::new();
    let mut open: Vec<usize> = Vec::new();
    for token in Tokenizer::from(std::str::from_utf8(body).ok()?) {
        match token.ok()? {
            Token::ElementStart { .. } if elements.len() == MAX_VALUES => return None,
            Token::ElementStart { local, .. } => {
                let parent = open.last().map_or("", |index| elements[*index].name);
                open.push(elements.len());
                elements.push(Element {
                    parent,
                    depth: open.len() - 1,
                    name: local.as_str(),
                    text: "",
                });
            }
            Token::ElementEnd {
                end: ElementEnd::Close(..) | ElementEnd::Empty,
                ..
            } => {
                open.pop()?;
            }
            Token::Text { text } | Token::Cdata { text, .. } if !text.trim().is_empty() => {
                elements[*open.last()?].text = text.as_str().trim()
            }
            _ => {}
        }
    }
    (open.is_empty() && !elements.is_empty()).then_some(elements)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_have_local_names_and_parents() {
        let elements = parse("\u{feff}<a><b/><x:c k='v'> 7 </x:c></a>".as_bytes()).unwrap();
        assert_eq!(
            elements[2],
            Element {
                parent: "a",
                depth: 1,
                name: "c",
                text: "7"
            }
        );
    }

    #[test]
    fn incomplete_and_huge_documents_are_refused() {
        let nested = |depth| "<a>".repeat(depth) + &"</a>".repeat(depth);
        assert!(parse(nested(MAX_VALUES).as_bytes()).is_some());
        for body in ["", "7", "<a><b>7</b>", &nested(MAX_VALUES + 1)] {
            assert!(parse(body.as_bytes()).is_none());
        }
    }
}
