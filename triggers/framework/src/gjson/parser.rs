//! Parser of paths.

use super::pattern::{Pattern, Sign};
use super::{Component, Modifier, Operand, Operator, Path, Query};

/// Maximum length of a path in bytes.
const MAX_LENGTH: usize = 1_000;
/// Maximum number of components in a path, those in queries included. Parser and evaluation recurse for some of them.
const MAX_COMPONENTS: usize = 100;

/// Known modifiers of GJSON whose results are not numbers or need a copy of the document.
const UNSUPPORTED_MODIFIERS: &[&str] = &["dig", "fromstr", "group", "join", "tostr"];

impl Path {
    /// Parses a path. The error describes what is allowed, as in [`FieldError`](crate::FieldError).
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if text.len() > MAX_LENGTH {
            let length = text.len();
            return Err(format!(
                "it must have at most {MAX_LENGTH} bytes, found {length}"
            ));
        }
        let mut parser = Parser {
            rest: text,
            components: 0,
        };
        parser.path(false)
    }
}

struct Parser<'a> {
    rest: &'a str,
    /// Number of components parsed so far.
    components: usize,
}

impl<'a> Parser<'a> {
    /// Parses components up to the end, or up to a pipe if they apply to `each` element of a list.
    fn path(&mut self, each: bool) -> Result<Path, String> {
        let mut components = vec![self.component()?];
        while self.skip('.') || (!each && self.skip('|')) {
            components.push(self.component()?);
        }
        Ok(Path(components))
    }

    fn skip(&mut self, sign: char) -> bool {
        let after = self.rest.strip_prefix(sign);
        self.rest = after.unwrap_or(self.rest);
        after.is_some()
    }

    fn component(&mut self) -> Result<Component, String> {
        self.components += 1;
        if self.components > MAX_COMPONENTS {
            return Err(format!("it must have at most {MAX_COMPONENTS} components"));
        }
        if self.rest.starts_with(['{', '[', '!']) {
            return Err("it must not contain multipaths or literals".to_owned());
        }
        if let Some(modifier) = self.modifier()? {
            return Ok(Component::Modifier(modifier));
        }
        let Some(after) = self.rest.strip_prefix('#') else {
            return Ok(self.key());
        };
        match after.chars().next() {
            None | Some('|') => {
                self.rest = after;
                Ok(Component::Length)
            }
            Some('.') => {
                self.rest = &after[1..];
                Ok(Component::Each(None, self.path(true)?))
            }
            // Before version 1.3 of GJSON, queries had square brackets.
            Some('(' | '[') => {
                self.rest = &after[1..];
                let query = self.query()?;
                if !self.skip('#') {
                    return Ok(Component::First(query));
                }
                let rest = if self.skip('.') {
                    self.path(true)?
                } else {
                    Path(Vec::new())
                };
                Ok(Component::Each(Some(query), rest))
            }
            Some(_) => Ok(self.key()),
        }
    }

    fn key(&mut self) -> Component {
        let mut signs = Vec::new();
        let mut characters = self.rest.char_indices();
        let mut end = self.rest.len();
        while let Some((position, character)) = characters.next() {
            signs.push(match character {
                '.' | '|' => {
                    end = position;
                    break;
                }
                '*' => Sign::AnyText,
                '?' => Sign::AnyCharacter,
                '\\' => Sign::Character(characters.next().map_or('\\', |(_, character)| character)),
                other => Sign::Character(other),
            });
        }
        self.rest = &self.rest[end..];
        let pattern = Pattern::new(signs);
        match pattern.literal() {
            Some(key) => Component::Key(key),
            None => Component::Wildcard(pattern),
        }
    }

    /// Parses `@name` or `@name:argument`. A name that is not a modifier is a key, as in GJSON.
    fn modifier(&mut self) -> Result<Option<Modifier>, String> {
        let Some(text) = self.rest.strip_prefix('@') else {
            return Ok(None);
        };
        let (name, after) = text.split_at(text.find(['.', '|', ':']).unwrap_or(text.len()));
        let (argument, after) = match after.strip_prefix(':') {
            None => ("", after),
            Some(text) => {
                let end = if text.starts_with('{') {
                    text.find('}').map(|end| end + 1)
                } else {
                    text.find(['.', '|'])
                };
                text.split_at(end.unwrap_or(text.len()))
            }
        };
        let modifier = match name {
            "this" | "valid" | "pretty" | "ugly" => Modifier::This,
            "reverse" => Modifier::Reverse,
            "keys" => Modifier::Keys,
            "values" => Modifier::Values,
            "flatten" => Modifier::Flatten {
                deep: argument.replace(char::is_whitespace, "") == r#"{"deep":true}"#,
            },
            name if UNSUPPORTED_MODIFIERS.contains(&name) => {
                return Err(format!("it must not contain the modifier @{name}"));
            }
            _ => return Ok(None),
        };
        self.rest = after;
        Ok(Some(modifier))
    }

    /// Parses a query up to its closing bracket.
    fn query(&mut self) -> Result<Query, String> {
        let text = self.rest;
        let (mut depth, mut is_quoted, mut operator) = (1_usize, false, None);
        let mut characters = text.char_indices();
        let end = loop {
            let (position, character) = characters
                .next()
                .ok_or("its queries must end with a closing bracket")?;
            match character {
                '\\' => {
                    characters.next();
                }
                '"' => is_quoted = !is_quoted,
                _ if is_quoted => {}
                '!' | '=' | '<' | '>' | '%' if depth == 1 && operator.is_none() => {
                    operator = Some(position);
                }
                '(' | '[' => depth += 1,
                ')' | ']' if depth == 1 => break position,
                ')' | ']' => depth -= 1,
                _ => {}
            }
        };
        self.rest = &text[end + 1..];
        let path = text[..operator.unwrap_or(end)].trim();
        let comparison = match operator {
            None => None,
            Some(start) => Some(parse_comparison(text[start..end].trim())?),
        };
        Ok(Query {
            path: self.nested_path(path)?,
            comparison,
        })
    }

    fn nested_path(&mut self, text: &'a str) -> Result<Path, String> {
        if text.is_empty() {
            return Ok(Path(Vec::new()));
        }
        let mut parser = Parser {
            rest: text,
            components: self.components,
        };
        let path = parser.path(false)?;
        self.components = parser.components;
        Ok(path)
    }
}

fn parse_comparison(text: &str) -> Result<(Operator, Operand), String> {
    const OPERATORS: [(&str, Operator); 9] = [
        ("==", Operator::Equal),
        ("!=", Operator::NotEqual),
        ("<=", Operator::LessOrEqual),
        (">=", Operator::GreaterOrEqual),
        ("!%", Operator::NotLike),
        ("=", Operator::Equal),
        ("<", Operator::Less),
        (">", Operator::Greater),
        ("%", Operator::Like),
    ];
    let found = OPERATORS
        .iter()
        .find_map(|(sign, operator)| Some((*operator, text.strip_prefix(sign)?.trim())));
    let (operator, value) =
        found.ok_or("its queries must use one of the operators == != < <= > >= % !%")?;
    if value.starts_with('~') {
        return Err("its queries must not contain ~".to_owned());
    }
    let quoted = value
        .strip_prefix('"')
        .and_then(|value| value.strip_suffix('"'));
    let pattern = Pattern::parse(quoted.unwrap_or(value));
    let operand = Operand {
        text: match quoted {
            Some(text) if text.contains('\\') => {
                serde_json::from_str(value).unwrap_or_else(|_| text.to_owned())
            }
            _ => quoted.unwrap_or(value).to_owned(),
        },
        number: quoted.unwrap_or(value).parse().unwrap_or_default(),
        pattern,
    };
    Ok((operator, operand))
}
