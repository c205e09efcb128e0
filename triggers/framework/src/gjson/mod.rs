//! Paths in GJSON notation, which KEDA uses to locate a value in JSON.
//!
//! Paths and documents come from users and their servers. So a path has a limited size, and its evaluation a limited
//! number of steps. Supported are keys with the wildcards `*` and `?`, positions, `#`, queries, pipes, and the modifiers
//! that can lead to a number. Multipaths and literals are refused.

mod parser;
mod pattern;
mod selection;

use pattern::Pattern;

pub(crate) use selection::{Selection, TooManySteps};

/// A path in GJSON notation.
#[derive(Debug)]
pub(crate) struct Path(Vec<Component>);

#[derive(Debug)]
enum Component {
    /// A key of a map or a position in a list.
    Key(String),
    /// A key with wildcards.
    Wildcard(Pattern),
    /// `#`: the length of a list.
    Length,
    /// `#(..)`: the first element of a list that a query accepts.
    First(Query),
    /// `#.rest` or `#(..)#.rest`: the results of `rest` for all elements, or for those that a query accepts.
    Each(Option<Query>, Path),
    Modifier(Modifier),
}

#[derive(Clone, Copy, Debug)]
enum Modifier {
    /// Returns the value itself, like the modifiers that only change its layout.
    This,
    Reverse,
    Keys,
    Values,
    Flatten {
        deep: bool,
    },
}

/// A condition for the elements of a list.
#[derive(Debug)]
struct Query {
    /// Location of the compared value in the element. Empty for the element itself.
    path: Path,
    /// `None` if the value only has to exist.
    comparison: Option<(Operator, Operand)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operator {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    Like,
    NotLike,
}

/// The right side of a comparison.
#[derive(Debug)]
struct Operand {
    text: String,
    /// 0 if the text is not a number, as in Go.
    number: f64,
    pattern: Pattern,
}

#[cfg(test)]
mod gjson_test;
