//! Makes the text of a tenant safe for `promql-parser`.
//!
//! That library has no limits. It copies and drops its tree recursively, panics on a duration such as `1e30`, and
//! builds an automaton of up to 10 MB for each regular expression. So it never gets a long chain of operators, an
//! unchecked duration or a regular expression.

use neap_exposition::MatchOp;
use promql_parser::util::{escape_string, unquote_string};

use crate::{MAX_LENGTH, MAX_OPERATORS, QueryError};

/// The matcher `a=~"b"` is passed as `a="\0=~b"`. No other string may contain this character.
pub(crate) const MARK: char = '\0';

const REGEX_OPERATORS: [(&str, MatchOp); 2] =
    [("=~", MatchOp::Matches), ("!~", MatchOp::NotMatches)];

/// The digits of the longest window, in milliseconds. The library ignores the parts of a duration that overflow.
const MAX_WINDOW_DIGITS: usize = 6;

/// Returns the text for the library: without comments, and with the regular expressions disguised as plain strings.
pub(crate) fn prepare(text: &str) -> Result<String, QueryError> {
    if text.len() > MAX_LENGTH {
        return Err(QueryError(format!(
            "it has {} bytes; at most {MAX_LENGTH} are allowed",
            text.len()
        )));
    }
    let mut output = String::with_capacity(text.len());
    let mut operators = 0;
    let mut in_braces = false;
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let (token, after) = rest.split_at(token_length(first, rest));
        rest = after;
        match first {
            '#' => output.push(' '),
            '"' | '\'' | '`' => push_string(token, &mut output)?,
            _ => {
                match first {
                    '{' | '}' => in_braces = first == '{',
                    '[' => check_window(token)?,
                    _ if in_braces => {}
                    _ => {
                        check_modifier(token, rest)?;
                        operators += usize::from(deepens_tree(token));
                    }
                }
                output.push_str(token);
            }
        }
    }
    if operators > MAX_OPERATORS {
        return Err(QueryError(format!(
            "it has {operators} operators and pairs of parentheses; at most {MAX_OPERATORS} are allowed"
        )));
    }
    Ok(output)
}

/// Returns the operator and the regular expression that the value of a matcher stands for, if it is a disguise.
pub(crate) fn regular_expression(value: &str) -> Option<(MatchOp, &str)> {
    let value = value.strip_prefix(MARK)?;
    REGEX_OPERATORS
        .into_iter()
        .find_map(|(symbol, op)| Some((op, value.strip_prefix(symbol)?)))
}

/// Returns the length of the comment, string, window, word or symbol at the start of `text`.
fn token_length(first: char, text: &str) -> usize {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == ':';
    let end = match first {
        '#' => text.find(['\r', '\n']),
        '[' => text.find(']').map(|at| at + 1),
        '"' | '\'' | '`' => {
            let mut is_escaped = false;
            let closing = text[1..].find(|c| {
                let closes = c == first && !is_escaped;
                is_escaped = c == '\\' && !is_escaped && first != '`';
                closes
            });
            closing.map(|at| at + 2)
        }
        '=' if text.starts_with("==") => Some(2),
        _ if is_word(first) => text.find(|c| !is_word(c)),
        _ => Some(first.len_utf8()),
    };
    end.unwrap_or(text.len())
}

/// Writes a string in one kind of quotes, so that the library cannot see its end in another place.
fn push_string(token: &str, output: &mut String) -> Result<(), QueryError> {
    let value = unquote_string(token).ok().filter(|value| !value.contains(MARK)).ok_or_else(|| {
        QueryError(format!(
            "the string {token} is not valid; it needs a closing quote, \\\\ for a backslash, and no NUL"
        ))
    })?;
    let before = output.trim_ascii_end();
    let disguise = match REGEX_OPERATORS
        .into_iter()
        .find(|(symbol, _)| before.ends_with(symbol))
    {
        Some((symbol, _)) => {
            output.truncate(before.len() - symbol.len());
            output.push_str(" =");
            format!("{MARK}{symbol}")
        }
        None => String::new(),
    };
    output.push_str(&format!("\"{disguise}{}\"", escape_string(&value)));
    Ok(())
}

fn check_window(token: &str) -> Result<(), QueryError> {
    if token.contains(':') {
        return Err(QueryError::unsupported(
            "a subquery",
            "a window may only follow a selector, as in rate(x[30s])",
        ));
    }
    let mut numbers = token.split(|c: char| "[].smhdwy".contains(c) || c.is_ascii_whitespace());
    if numbers.all(|number| {
        number.len() <= MAX_WINDOW_DIGITS && number.bytes().all(|byte| byte.is_ascii_digit())
    }) {
        Ok(())
    } else {
        Err(QueryError::window(token))
    }
}

fn check_modifier(token: &str, rest: &str) -> Result<(), QueryError> {
    // Before these characters, `offset` is the name of a label or a metric.
    let is_offset = token.eq_ignore_ascii_case("offset")
        && !rest.trim_ascii_start().starts_with([',', ')', '{', '[']);
    if is_offset || token == "@" {
        return Err(QueryError::unsupported(
            &format!("`{token}`"),
            "a query always ends at the last scrape",
        ));
    }
    Ok(())
}

fn deepens_tree(token: &str) -> bool {
    [
        "(", "+", "-", "*", "/", "%", "^", "<", ">", "!", "==", "or", "and", "unless", "atan2",
    ]
    .iter()
    .any(|operator| token.eq_ignore_ascii_case(operator))
}
