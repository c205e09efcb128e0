use crate::FormulaError;

/// A token and its byte offset in the source.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Token {
    pub(crate) kind: TokenKind,
    pub(crate) offset: usize,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum TokenKind {
    Integer(i64),
    Float(f64),
    Name(String),
    /// `#`, the current element in a predicate.
    Element,
    /// An operator, bracket or separator.
    Symbol(&'static str),
    End,
}

/// All symbols, longest first, so that `**` is not read as two `*`.
const SYMBOLS: [&str; 31] = [
    "**", "??", "?.", "&&", "||", "==", "!=", "<=", ">=", "..", "+", "-", "*", "/", "%", "^", "<",
    ">", "!", "?", ":", ",", ";", "=", "|", "(", ")", "[", "]", "{", "}",
];

/// Splits `source` into tokens. The last one is always [`TokenKind::End`].
pub(crate) fn tokenize(source: &str) -> Result<Vec<Token>, FormulaError> {
    let mut tokens = Vec::new();
    let mut offset = 0;
    loop {
        offset = skip_blanks(source, offset)?;
        let rest = &source[offset..];
        let Some(first) = rest.chars().next() else {
            tokens.push(Token {
                kind: TokenKind::End,
                offset,
            });
            return Ok(tokens);
        };
        let (kind, len) = token(rest, first, offset)?;
        tokens.push(Token { kind, offset });
        offset += len;
    }
}

/// Returns the offset of the first byte from `offset` that is neither whitespace nor in a comment.
fn skip_blanks(source: &str, mut offset: usize) -> Result<usize, FormulaError> {
    loop {
        let rest = &source[offset..];
        let trimmed = rest.trim_start();
        offset += rest.len() - trimmed.len();
        if trimmed.starts_with("//") {
            offset += trimmed.find('\n').unwrap_or(trimmed.len());
        } else if let Some(comment) = trimmed.strip_prefix("/*") {
            let len = comment.find("*/").ok_or_else(|| FormulaError::Syntax {
                offset,
                message: "unterminated comment".to_owned(),
            })?;
            offset += "/*".len() + len + "*/".len();
        } else {
            return Ok(offset);
        }
    }
}

/// Reads the token at the start of `rest`. Returns it with its length in bytes.
fn token(rest: &str, first: char, offset: usize) -> Result<(TokenKind, usize), FormulaError> {
    let starts_number = |text: &str| text.starts_with(|c: char| c.is_ascii_digit());
    if starts_number(rest) || (first == '.' && starts_number(&rest[1..])) {
        return number(rest, offset);
    }
    if first.is_ascii_alphabetic() || first == '_' || first == '$' {
        let is_name = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '$';
        let len = rest.find(|c| !is_name(c)).unwrap_or(rest.len());
        return Ok((TokenKind::Name(rest[..len].to_owned()), len));
    }
    if first == '#' {
        let len = rest[1..]
            .find(|c: char| !c.is_ascii_alphanumeric())
            .unwrap_or(rest.len() - 1);
        return match len {
            0 => Ok((TokenKind::Element, 1)),
            _ => Err(unsupported(offset, format!("'{}'", &rest[..=len]))),
        };
    }
    if matches!(first, '"' | '\'' | '`') {
        return Err(unsupported(offset, "a string".to_owned()));
    }
    if let Some(symbol) = SYMBOLS.iter().find(|symbol| rest.starts_with(**symbol)) {
        return Ok((TokenKind::Symbol(symbol), symbol.len()));
    }
    if first == '.' {
        return Err(unsupported(offset, "member access".to_owned()));
    }
    Err(FormulaError::Syntax {
        offset,
        message: format!("unexpected {first:?}"),
    })
}

fn unsupported(offset: usize, construct: String) -> FormulaError {
    FormulaError::Unsupported { offset, construct }
}

/// Reads an integer (decimal, `0x`, `0o`, `0b`) or a float. Digits can be separated by `_`.
fn number(rest: &str, offset: usize) -> Result<(TokenKind, usize), FormulaError> {
    let invalid = |text: &str| FormulaError::Syntax {
        offset,
        message: format!("{text:?} is not a number"),
    };
    let lower = rest.to_ascii_lowercase();
    for (prefix, radix) in [("0x", 16), ("0o", 8), ("0b", 2)] {
        if let Some(digits) = lower.strip_prefix(prefix) {
            let len = digits.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            let digits = &digits[..len.unwrap_or(digits.len())];
            let value = i64::from_str_radix(&digits.replace('_', ""), radix)
                .map_err(|_| invalid(&rest[..digits.len() + 2]))?;
            return Ok((TokenKind::Integer(value), digits.len() + 2));
        }
    }
    let digits = |from: usize| {
        let tail = &rest[from..];
        from + tail
            .find(|c: char| !c.is_ascii_digit() && c != '_')
            .unwrap_or(tail.len())
    };
    let mut end = digits(0);
    let mut is_float = false;
    // `..` is the range operator, not a decimal point.
    if rest[end..].starts_with('.') && !rest[end..].starts_with("..") {
        is_float = true;
        end = digits(end + 1);
    }
    if rest[end..].starts_with(['e', 'E']) {
        let sign = usize::from(rest[end + 1..].starts_with(['+', '-']));
        is_float = true;
        end = digits(end + 1 + sign);
    }
    let text = rest[..end].replace('_', "");
    let kind = if is_float {
        let value: f64 = text.parse().map_err(|_| invalid(&rest[..end]))?;
        if !value.is_finite() {
            return Err(invalid(&rest[..end]));
        }
        TokenKind::Float(value)
    } else {
        TokenKind::Integer(text.parse().map_err(|_| invalid(&rest[..end]))?)
    };
    if rest[end..].starts_with(|c: char| c.is_ascii_alphabetic()) {
        return Err(invalid(&rest[..=end]));
    }
    Ok((kind, end))
}
