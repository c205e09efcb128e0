//! Evaluation of paths.

use std::cmp::Ordering;
use std::sync::Arc;

use serde_json::Value;

use super::{Component, Modifier, Operator, Path, Query};

/// Maximum number of steps of an evaluation. They take some tens of milliseconds.
const MAX_STEPS: usize = 1_000_000;

/// An evaluation had too many steps.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TooManySteps;

/// The steps that an evaluation has left.
pub(super) struct Steps(usize);

impl Steps {
    pub(super) fn count(&mut self, steps: usize) -> Result<(), TooManySteps> {
        self.0 = self.0.checked_sub(steps).ok_or(TooManySteps)?;
        Ok(())
    }
}

/// A result of a path. It refers to the document, so that no part of it is copied.
#[derive(Clone, Debug)]
pub(crate) enum Selection<'a> {
    /// A value of the document.
    Value(&'a Value),
    /// A key of the document.
    Key(&'a str),
    /// The length of a list.
    Length(usize),
    /// Several results.
    List(Arc<[Selection<'a>]>),
}

impl Path {
    /// Returns the value at this path in `document`, or `None` if there is none.
    pub(crate) fn select<'a>(
        &self,
        document: &'a Value,
    ) -> Result<Option<Selection<'a>>, TooManySteps> {
        self.apply(Selection::Value(document), &mut Steps(MAX_STEPS))
    }

    fn apply<'a>(
        &self,
        from: Selection<'a>,
        steps: &mut Steps,
    ) -> Result<Option<Selection<'a>>, TooManySteps> {
        let mut selected = from;
        for component in &self.0 {
            steps.count(1)?;
            match component.apply(&selected, steps)? {
                Some(next) => selected = next,
                None => return Ok(None),
            }
        }
        Ok(Some(selected))
    }
}

impl Component {
    fn apply<'a>(
        &self,
        from: &Selection<'a>,
        steps: &mut Steps,
    ) -> Result<Option<Selection<'a>>, TooManySteps> {
        match self {
            Self::Key(key) => Ok(from.at(key)),
            Self::Wildcard(pattern) => {
                if let Selection::Value(Value::Object(map)) = from {
                    for (key, value) in map {
                        if pattern.matches(key, steps)? {
                            return Ok(Some(Selection::Value(value)));
                        }
                    }
                }
                Ok(None)
            }
            Self::Length => Ok(from
                .elements(steps)?
                .map(|list| Selection::Length(list.len()))),
            Self::First(query) => {
                for element in from.elements(steps)?.unwrap_or_default() {
                    if query.accepts(&element, steps)? {
                        return Ok(Some(element));
                    }
                }
                Ok(None)
            }
            Self::Each(query, rest) => {
                let Some(elements) = from.elements(steps)? else {
                    return Ok(None);
                };
                let mut results = Vec::new();
                for element in elements {
                    let is_accepted = match query {
                        Some(query) => query.accepts(&element, steps)?,
                        None => true,
                    };
                    if is_accepted {
                        results.extend(rest.apply(element, steps)?);
                    }
                }
                Ok(Some(Selection::List(results.into())))
            }
            Self::Modifier(modifier) => modifier.apply(from, steps).map(Some),
        }
    }
}

impl Modifier {
    fn apply<'a>(
        self,
        from: &Selection<'a>,
        steps: &mut Steps,
    ) -> Result<Selection<'a>, TooManySteps> {
        let map = match from {
            Selection::Value(Value::Object(map)) => Some(map),
            _ => None,
        };
        let list: Vec<Selection<'a>> = match (self, map) {
            (Self::Keys, Some(map)) => map.keys().map(|key| Selection::Key(key)).collect(),
            (Self::Values, Some(map)) => map.values().map(Selection::Value).collect(),
            (Self::This, _) | (_, Some(_)) => return Ok(from.clone()),
            (_, None) => match from.elements(steps)? {
                None => return Ok(from.clone()),
                Some(mut list) => {
                    match self {
                        Self::Reverse => list.reverse(),
                        Self::Flatten { deep } => list = flatten(list, deep, steps)?,
                        _ => {}
                    }
                    list
                }
            },
        };
        steps.count(list.len())?;
        Ok(Selection::List(list.into()))
    }
}

/// Replaces the lists in `list` with their elements. With `deep`, also the lists in them. Recurses at most as deep as
/// JSON is nested.
fn flatten<'a>(
    list: Vec<Selection<'a>>,
    deep: bool,
    steps: &mut Steps,
) -> Result<Vec<Selection<'a>>, TooManySteps> {
    let mut flat = Vec::new();
    for element in list {
        match element.elements(steps)? {
            None => flat.push(element),
            Some(inner) if deep => flat.extend(flatten(inner, deep, steps)?),
            Some(inner) => flat.extend(inner),
        }
    }
    Ok(flat)
}

impl<'a> Selection<'a> {
    /// Returns the value of a key in a map, or the element at a position in a list.
    fn at(&self, key: &str) -> Option<Self> {
        match self {
            Self::Value(Value::Object(map)) => map.get(key).map(Self::Value),
            Self::Value(Value::Array(list)) => {
                list.get(key.parse::<usize>().ok()?).map(Self::Value)
            }
            Self::List(list) => list.get(key.parse::<usize>().ok()?).cloned(),
            _ => None,
        }
    }

    /// Returns the elements of a list, or `None` if this is none.
    fn elements(&self, steps: &mut Steps) -> Result<Option<Vec<Self>>, TooManySteps> {
        let elements: Vec<Self> = match self {
            Self::Value(Value::Array(list)) => list.iter().map(Self::Value).collect(),
            Self::List(list) => list.to_vec(),
            _ => return Ok(None),
        };
        steps.count(elements.len())?;
        Ok(Some(elements))
    }
}

impl Query {
    fn accepts(&self, element: &Selection<'_>, steps: &mut Steps) -> Result<bool, TooManySteps> {
        let Some(found) = self.path.apply(element.clone(), steps)? else {
            return Ok(false);
        };
        let Some((operator, operand)) = &self.comparison else {
            return Ok(true);
        };
        let (text, number) = match found {
            Selection::Value(Value::String(text)) => (text.as_str(), None),
            Selection::Key(key) => (key, None),
            Selection::Value(Value::Number(number)) => ("", number.as_f64()),
            Selection::Length(length) => ("", Some(length as f64)),
            // As in GJSON, false is less than true.
            Selection::Value(Value::Bool(flag)) => {
                return Ok(match operand.text.as_str() {
                    "true" | "false" => operator.holds(flag.cmp(&(operand.text == "true"))),
                    _ => *operator == Operator::NotEqual,
                });
            }
            _ => return Ok(false),
        };
        match (operator, number) {
            (Operator::Like | Operator::NotLike, Some(_)) => Ok(false),
            (Operator::Like, None) => operand.pattern.matches(text, steps),
            (Operator::NotLike, None) => Ok(!operand.pattern.matches(text, steps)?),
            (_, None) => Ok(operator.holds(text.cmp(&operand.text))),
            (_, Some(number)) => Ok(number
                .partial_cmp(&operand.number)
                .is_some_and(|order| operator.holds(order))),
        }
    }
}

impl Operator {
    /// Returns whether two values with this `order` satisfy the operator.
    fn holds(self, order: Ordering) -> bool {
        match self {
            Self::Equal => order.is_eq(),
            Self::NotEqual => order.is_ne(),
            Self::Less => order.is_lt(),
            Self::LessOrEqual => order.is_le(),
            Self::Greater => order.is_gt(),
            Self::GreaterOrEqual => order.is_ge(),
            Self::Like | Self::NotLike => false,
        }
    }
}
