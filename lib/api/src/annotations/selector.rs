//! The name of a metric with conditions on its labels, written as in PromQL.

use neap_exposition::{CompiledMatcher, MatchOp, Matcher, NAME_LABEL};

const MAX_NAME_BYTES: usize = 200;
const OPERATORS: [(&str, MatchOp); 4] = [
    ("=~", MatchOp::Matches),
    ("!~", MatchOp::NotMatches),
    ("!=", MatchOp::NotEqual),
    ("=", MatchOp::Equal),
];

/// Such as `request_duration_seconds{path!="/export"}`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetricSelector {
    /// The name of the metric.
    pub name: String,
    /// A series has to satisfy all of them.
    pub matchers: Vec<Matcher>,
}

impl MetricSelector {
    /// Neap needs the other matchers of a selector itself.
    pub const MAX_MATCHERS: usize = 6;

    /// Returns the selector, or else a description of what is allowed.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let selector = Self::from_syntax(text).ok_or_else(|| {
            format!(
                "the name of a metric of at most {MAX_NAME_BYTES} bytes, with up to {} matchers for labels other than le, \
                 such as request_duration_seconds{{path!=\"/export\"}}",
                Self::MAX_MATCHERS
            )
        })?;
        for matcher in &selector.matchers {
            CompiledMatcher::new(matcher).map_err(|error| format!("a valid selector: {error}"))?;
        }
        Ok(selector)
    }

    fn from_syntax(mut rest: &str) -> Option<Self> {
        let (name, mut matchers) = (take_name(&mut rest)?, Vec::new());
        if !rest.is_empty() {
            rest = rest.strip_prefix('{')?.trim().strip_suffix('}')?;
        }
        while !rest.is_empty() && matchers.len() < Self::MAX_MATCHERS {
            let label =
                take_name(&mut rest).filter(|label| label != "le" && label != NAME_LABEL)?;
            let (sign, op) = OPERATORS
                .into_iter()
                .find(|(sign, _)| rest.starts_with(*sign))?;
            rest = rest[sign.len()..].trim_start();
            let value = take_string(&mut rest)?;
            matchers.push(Matcher { label, op, value });
            if !rest.is_empty() {
                rest = rest.strip_prefix(',')?.trim_start();
            }
        }
        rest.is_empty().then_some(Self { name, matchers })
    }
}

fn take_name(rest: &mut &str) -> Option<String> {
    let text = *rest;
    let after =
        text.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | ':'));
    let name = &text[..text.len() - after.len()];
    *rest = after.trim_start();
    let is_valid = name.starts_with(|c: char| !c.is_ascii_digit()) && name.len() <= MAX_NAME_BYTES;
    is_valid.then(|| name.to_owned())
}

/// Only the quote and the backslash can be escaped.
fn take_string(rest: &mut &str) -> Option<String> {
    let (mut chars, mut value) = (rest.chars(), String::new());
    let quote = chars.next().filter(|c| matches!(c, '"' | '\''))?;
    loop {
        match chars.next()? {
            '\\' => value.push(chars.next().filter(|c| [quote, '\\'].contains(c))?),
            c if c == quote => break,
            c => value.push(c),
        }
    }
    *rest = chars.as_str().trim_start();
    Some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matchers_are_written_as_in_promql() {
        let parsed = MetricSelector::parse(r#"a:b { c = "é,}\"" , d!~'\\d+', }"#).unwrap();
        let matchers = parsed
            .matchers
            .iter()
            .map(|one| (&*one.label, one.op, &*one.value));
        let expected = [
            ("c", MatchOp::Equal, "é,}\""),
            ("d", MatchOp::NotMatches, r"\d+"),
        ];
        assert_eq!(parsed.name, "a:b");
        assert_eq!(Vec::from_iter(matchers), expected);
    }

    #[test]
    fn a_refusal_says_what_is_allowed() {
        let many = format!("a{{{}}}", "b='c',".repeat(7));
        for text in [
            "{b='c'}",
            "a{",
            "a{b=c}",
            "a{b='c}",
            "a{b='c' d='e'}",
            "a{le='1'}",
            many.as_str(),
        ] {
            let allowed = MetricSelector::parse(text).unwrap_err();
            assert!(allowed.contains("up to 6 matchers"), "{text}");
        }
        let allowed = MetricSelector::parse("a{b=~'('}").unwrap_err();
        assert!(allowed.contains("regular expression \"(\" is not valid"));
    }
}
