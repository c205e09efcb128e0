//! Label selectors, parsed from text (`app=demo,tier in (a, b),!canary`) or from a `LabelSelector` object.
//!
//! Parsing and matching follow `k8s.io/apimachinery/pkg/labels`: an absent key satisfies `!=` and `notin`, and an empty
//! selector selects everything.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use thiserror::Error;

/// A set of labels that a [`Selector`] can be matched with.
pub trait LabelSet {
    /// Returns the value of the label `key`.
    fn value(&self, key: &str) -> Option<&str>;
}

impl LabelSet for BTreeMap<String, String> {
    fn value(&self, key: &str) -> Option<&str> {
        self.get(key).map(String::as_str)
    }
}

/// A condition on one label.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Requirement {
    /// The label exists and has one of these values (sorted; `key=value` has one).
    In(Arc<str>, Arc<[Arc<str>]>),
    /// The label is absent or has none of these values (sorted).
    NotIn(Arc<str>, Arc<[Arc<str>]>),
    /// The label exists.
    Exists(Arc<str>),
    /// The label does not exist.
    DoesNotExist(Arc<str>),
    /// The label is a whole number greater than this one.
    GreaterThan(Arc<str>, i64),
    /// The label is a whole number less than this one.
    LessThan(Arc<str>, i64),
}

/// A list of requirements that must all be met.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Selector(Arc<[Requirement]>);

/// Why a label selector is invalid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("selector {selector:?}: {reason}")]
pub struct SelectorError {
    /// The selector as given.
    pub selector: String,
    /// What is wrong, and what is allowed.
    pub reason: String,
}

impl Requirement {
    /// Returns whether `labels` meet this requirement.
    #[must_use]
    pub fn matches(&self, labels: &impl LabelSet) -> bool {
        let number = |key: &str| labels.value(key)?.parse::<i64>().ok();
        match self {
            Self::In(key, values) => labels
                .value(key)
                .is_some_and(|value| contains(values, value)),
            Self::NotIn(key, values) => !labels
                .value(key)
                .is_some_and(|value| contains(values, value)),
            Self::Exists(key) => labels.value(key).is_some(),
            Self::DoesNotExist(key) => labels.value(key).is_none(),
            Self::GreaterThan(key, bound) => number(key).is_some_and(|number| number > *bound),
            Self::LessThan(key, bound) => number(key).is_some_and(|number| number < *bound),
        }
    }
}

fn contains(sorted: &[Arc<str>], value: &str) -> bool {
    sorted
        .binary_search_by(|element| element.as_ref().cmp(value))
        .is_ok()
}

impl Selector {
    /// Parses a selector such as `a=b,c==d,e!=f,g in (h,i),j notin (k),l,!m,n>1,o<9`.
    ///
    /// # Errors
    /// If the syntax, a label key or a label value is invalid.
    pub fn parse(text: &str) -> Result<Self, SelectorError> {
        let mut parser = Parser {
            tokens: tokenize(text),
            position: 0,
        };
        parser.selector().map_err(|reason| SelectorError {
            selector: text.to_owned(),
            reason,
        })
    }

    /// Converts a `LabelSelector` object (`matchLabels` and `matchExpressions`).
    ///
    /// # Errors
    /// If an operator or its list of values is invalid.
    pub fn from_object(object: &LabelSelector) -> Result<Self, SelectorError> {
        let error = |reason: String| SelectorError {
            selector: serde_json::to_string(object).unwrap_or_default(),
            reason,
        };
        let mut requirements: Vec<Requirement> = object
            .match_labels
            .iter()
            .flatten()
            .map(|(key, value)| {
                Requirement::In(key.as_str().into(), [value.as_str().into()].into())
            })
            .collect();
        for expression in object.match_expressions.iter().flatten() {
            let key: Arc<str> = expression.key.as_str().into();
            let values = expression
                .values
                .iter()
                .flatten()
                .map(|value| value.as_str().into());
            let values = sorted(values.collect());
            requirements.push(match (expression.operator.as_str(), values.is_empty()) {
                ("In", false) => Requirement::In(key, values),
                ("NotIn", false) => Requirement::NotIn(key, values),
                ("Exists", true) => Requirement::Exists(key),
                ("DoesNotExist", true) => Requirement::DoesNotExist(key),
                ("In" | "NotIn", true) => return Err(error(format!("values of {key:?} must not be empty for In and NotIn"))),
                ("Exists" | "DoesNotExist", false) => {
                    return Err(error(format!("values of {key:?} must be empty for Exists and DoesNotExist")));
                }
                (other, _) => {
                    return Err(error(format!(
                        "operator {other:?} of {key:?} is not one of In, NotIn, Exists, DoesNotExist"
                    )));
                }
            });
        }
        Ok(Self(requirements.into()))
    }

    /// Returns whether `labels` meet every requirement.
    #[must_use]
    pub fn matches(&self, labels: &impl LabelSet) -> bool {
        self.0.iter().all(|requirement| requirement.matches(labels))
    }

    /// Returns the requirements, all of which must be met.
    #[must_use]
    pub fn requirements(&self) -> &[Requirement] {
        &self.0
    }

    /// Returns whether the selector has no requirements.
    #[must_use]
    pub fn selects_everything(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a `key=value` pair that every selected object has, if there is one. Indexes use it to find the
    /// selectors that may match an object.
    #[must_use]
    pub fn required_pair(&self) -> Option<(&Arc<str>, &Arc<str>)> {
        self.0.iter().find_map(|requirement| match requirement {
            Requirement::In(key, values) => match values.as_ref() {
                [value] => Some((key, value)),
                _ => None,
            },
            _ => None,
        })
    }
}

fn sorted(mut values: Vec<Arc<str>>) -> Arc<[Arc<str>]> {
    values.sort();
    values.dedup();
    values.into()
}

impl FromStr for Selector {
    type Err = SelectorError;

    fn from_str(text: &str) -> Result<Self, SelectorError> {
        Self::parse(text)
    }
}

impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::In(key, values) => match values.as_ref() {
                [value] => write!(f, "{key}={value}"),
                values => write!(f, "{key} in ({})", values.join(",")),
            },
            Self::NotIn(key, values) => match values.as_ref() {
                [value] => write!(f, "{key}!={value}"),
                values => write!(f, "{key} notin ({})", values.join(",")),
            },
            Self::Exists(key) => write!(f, "{key}"),
            Self::DoesNotExist(key) => write!(f, "!{key}"),
            Self::GreaterThan(key, bound) => write!(f, "{key}>{bound}"),
            Self::LessThan(key, bound) => write!(f, "{key}<{bound}"),
        }
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, requirement) in self.0.iter().enumerate() {
            if position > 0 {
                f.write_str(",")?;
            }
            write!(f, "{requirement}")?;
        }
        Ok(())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Token<'a> {
    Word(&'a str),
    Sign(&'a str),
    End,
}

impl fmt::Display for Token<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Word(text) | Self::Sign(text) => write!(f, "{text:?}"),
            Self::End => f.write_str("the end"),
        }
    }
}

fn tokenize(text: &str) -> Vec<Token<'_>> {
    const SIGNS: [&str; 9] = ["==", "!=", "=", "!", "(", ")", ",", ">", "<"];
    let mut tokens = Vec::new();
    let mut rest = text.trim_start_matches(is_blank);
    while !rest.is_empty() {
        let length = match SIGNS.iter().find(|sign| rest.starts_with(**sign)) {
            Some(sign) => {
                tokens.push(Token::Sign(sign));
                sign.len()
            }
            None => {
                let length = rest
                    .find(|c| is_blank(c) || "=!(),><".contains(c))
                    .unwrap_or(rest.len());
                tokens.push(Token::Word(&rest[..length]));
                length
            }
        };
        rest = rest[length..].trim_start_matches(is_blank);
    }
    tokens
}

fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\r' | '\n')
}

struct Parser<'a> {
    tokens: Vec<Token<'a>>,
    position: usize,
}

impl<'a> Parser<'a> {
    fn peek(&self) -> Token<'a> {
        self.tokens
            .get(self.position)
            .copied()
            .unwrap_or(Token::End)
    }

    fn advance(&mut self) -> Token<'a> {
        let token = self.peek();
        self.position += 1;
        token
    }

    fn selector(&mut self) -> Result<Selector, String> {
        if self.peek() == Token::End {
            return Ok(Selector::default());
        }
        let mut requirements = Vec::new();
        loop {
            requirements.push(self.requirement()?);
            match self.advance() {
                Token::End => return Ok(Selector(requirements.into())),
                Token::Sign(",") => {}
                other => return Err(expected("a comma or the end", other)),
            }
        }
    }

    fn requirement(&mut self) -> Result<Requirement, String> {
        let negated = self.peek() == Token::Sign("!");
        if negated {
            self.advance();
        }
        let key = match self.advance() {
            Token::Word(key) => parse_key(key)?,
            other => return Err(expected("a label key", other)),
        };
        if negated {
            return Ok(Requirement::DoesNotExist(key));
        }
        if matches!(self.peek(), Token::End | Token::Sign(",")) {
            return Ok(Requirement::Exists(key));
        }
        Ok(match self.advance() {
            Token::Word("in") => Requirement::In(key, self.values()?),
            Token::Word("notin") => Requirement::NotIn(key, self.values()?),
            Token::Sign("=" | "==") => Requirement::In(key, [self.value()?].into()),
            Token::Sign("!=") => Requirement::NotIn(key, [self.value()?].into()),
            Token::Sign(">") => Requirement::GreaterThan(key, parse_number(&self.value()?)?),
            Token::Sign("<") => Requirement::LessThan(key, parse_number(&self.value()?)?),
            other => return Err(expected("=, ==, !=, in, notin, > or <", other)),
        })
    }

    /// Parses one value. Nothing before a comma or the end is the empty value.
    fn value(&mut self) -> Result<Arc<str>, String> {
        match self.peek() {
            Token::End | Token::Sign(",") => Ok("".into()),
            Token::Word(value) => {
                self.advance();
                parse_value(value)
            }
            other => Err(expected("a label value", other)),
        }
    }

    /// Parses `(a, b)`. A missing value is the empty value, also in `()`.
    fn values(&mut self) -> Result<Arc<[Arc<str>]>, String> {
        let open = self.advance();
        if open != Token::Sign("(") {
            return Err(expected("(", open));
        }
        let mut values = Vec::new();
        loop {
            values.push(match self.peek() {
                Token::Sign("," | ")") => "".into(),
                Token::Word(value) => {
                    self.advance();
                    parse_value(value)?
                }
                other => return Err(expected("a label value, a comma or )", other)),
            });
            match self.advance() {
                Token::Sign(",") => {}
                Token::Sign(")") => break,
                other => return Err(expected("a comma or )", other)),
            }
        }
        Ok(sorted(values))
    }
}

fn expected(allowed: &str, found: Token<'_>) -> String {
    format!("expected {allowed}, found {found}")
}

fn parse_number(text: &str) -> Result<i64, String> {
    text.parse()
        .map_err(|_| format!("> and < need a whole number, found {text:?}"))
}

/// Parses a label key: an optional DNS subdomain and a slash, then a name.
fn parse_key(key: &str) -> Result<Arc<str>, String> {
    let (prefix, name) = match key.split_once('/') {
        Some((prefix, name)) => (Some(prefix), name),
        None => (None, key),
    };
    if prefix.is_none_or(is_subdomain) && is_label_text(name) {
        return Ok(key.into());
    }
    Err(format!(
        "{key:?} is not a label key (at most 63 letters, digits, '-', '_' and '.', with an optional DNS prefix and '/')"
    ))
}

fn parse_value(value: &str) -> Result<Arc<str>, String> {
    if is_label_text(value) {
        return Ok(value.into());
    }
    Err(format!(
        "{value:?} is not a label value (at most 63 letters, digits, '-', '_' and '.', beginning and ending with a letter or digit)"
    ))
}

fn is_label_text(text: &str) -> bool {
    let bytes = text.as_bytes();
    let (Some(first), Some(last)) = (bytes.first(), bytes.last()) else {
        return false;
    };
    bytes.len() <= 63
        && first.is_ascii_alphanumeric()
        && last.is_ascii_alphanumeric()
        && bytes
            .iter()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(byte))
}

fn is_subdomain(text: &str) -> bool {
    let is_dns_label = |part: &str| {
        !part.is_empty()
            && !part.starts_with('-')
            && !part.ends_with('-')
            && part
                .bytes()
                .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-')
    };
    text.len() <= 253 && text.split('.').all(is_dns_label)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn every_operator_matches_as_in_kubernetes() {
        let demo = labels(&[
            ("app", "demo"),
            ("rank", "5"),
            ("example.com/team", "a"),
            ("empty", ""),
        ]);
        for (selector, expected) in [
            ("", true),
            ("app=demo", true),
            ("app==demo", true),
            ("app==demo,rank=5", true),
            ("app = demo , rank", true),
            ("app = demo , rank = 6", false),
            ("app=bank", false),
            ("app!=demo", false),
            ("app!=bank", true),
            ("other!=demo", true),
            ("app in (x,demo)", true),
            ("app in (bank, demo)", true),
            ("app in (bank)", false),
            ("app notin (x, demo)", false),
            ("app notin (bank,demo)", false),
            ("other notin (x)", true),
            ("app,!other", true),
            ("!app", false),
            ("!other", true),
            ("other", false),
            ("rank>4,rank<6", true),
            ("rank > 5", false),
            ("rank>4", true),
            ("rank<5", false),
            ("app>1", false),
            ("app in (demo),rank in (5),!other", true),
            ("example.com/team=a", true),
            ("empty=", true),
            ("empty in (,x)", true),
            ("app in (x,)", false),
            ("empty in ()", true),
            ("app notin ()", true),
            ("in in (in)", false),
        ] {
            let parsed: Selector = selector.parse().expect(selector);
            assert_eq!(parsed.matches(&demo), expected, "{selector}");
            let printed = parsed.to_string();
            assert_eq!(printed.parse(), Ok(parsed), "{selector}: {printed}");
        }
    }

    #[test]
    fn an_invalid_selector_is_rejected_with_the_reason() {
        for (selector, reason) in [
            ("app=shop,,x", "expected a label key, found \",\""),
            ("app=demo,", "expected a label key, found the end"),
            (",", "expected a label key"),
            ("=x", "expected a label key"),
            ("(a)", "expected a label key"),
            ("app demo", "expected =, ==, !=, in, notin"),
            ("app within (a)", "expected =, ==, !=, in, notin"),
            ("app in demo", "expected (, found \"demo\""),
            ("app in (a", "expected a comma or ), found the end"),
            ("app in (a b)", "expected a comma or ), found \"b\""),
            ("!app=x", "expected a comma or the end"),
            ("app=x y", "expected a comma or the end"),
            ("app=sh op", "expected a comma or the end"),
            ("app=(x)", "expected a label value"),
            ("app=-x", "not a label value"),
            ("app>x", "need a whole number"),
            ("size>many", "need a whole number"),
            ("-app", "not a label key"),
            ("-app=x", "not a label key"),
            ("UPPER/x", "not a label key"),
            ("UPPER.example/x=1", "not a label key"),
            ("/x=1", "not a label key"),
            ("a/b/c=1", "not a label key"),
        ] {
            let error = selector.parse::<Selector>().expect_err(selector);
            assert!(error.reason.contains(reason), "{selector}: {error}");
            assert!(
                error.to_string().contains(&format!("{selector:?}")),
                "{error}"
            );
        }
        let long = format!("a={}", "x".repeat(64));
        assert!(long.parse::<Selector>().is_err());
    }

    #[test]
    fn labels_and_expressions_of_an_object_are_converted() {
        let object: LabelSelector = serde_json::from_value(serde_json::json!({
            "matchLabels": {"app": "shop"},
            "matchExpressions": [
                {"key": "tier", "operator": "NotIn", "values": ["db"]},
                {"key": "canary", "operator": "DoesNotExist"},
            ],
        }))
        .unwrap();
        let selector = Selector::from_object(&object).unwrap();
        assert_eq!(selector.to_string(), "app=shop,tier!=db,!canary");
        assert_eq!(
            selector
                .required_pair()
                .map(|(k, v)| (k.as_ref(), v.as_ref())),
            Some(("app", "shop"))
        );
        assert!(!selector.matches(&labels(&[("app", "shop"), ("canary", "")])));

        let bad: LabelSelector = serde_json::from_value(serde_json::json!({
            "matchExpressions": [{"key": "tier", "operator": "In"}],
        }))
        .unwrap();
        assert!(
            Selector::from_object(&bad)
                .unwrap_err()
                .reason
                .contains("must not be empty")
        );
    }
}
