use crate::FormulaError;
use crate::eval::{Evaluator, add};
use crate::node::Node;
use crate::value::{Value, type_error};

/// Functions that formulas can call.
pub const SUPPORTED_FUNCTIONS: [&str; 24] = [
    "abs", "all", "any", "ceil", "concat", "count", "filter", "find", "first", "float", "floor",
    "int", "last", "len", "map", "max", "mean", "median", "min", "none", "one", "reverse", "round",
    "sum",
];

/// A function, in the order of [`SUPPORTED_FUNCTIONS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Function {
    Abs,
    All,
    Any,
    Ceil,
    Concat,
    Count,
    Filter,
    Find,
    First,
    Float,
    Floor,
    Int,
    Last,
    Len,
    Map,
    Max,
    Mean,
    Median,
    Min,
    None,
    One,
    Reverse,
    Round,
    Sum,
}

impl Function {
    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "abs" => Self::Abs,
            "all" => Self::All,
            "any" => Self::Any,
            "ceil" => Self::Ceil,
            "concat" => Self::Concat,
            "count" => Self::Count,
            "filter" => Self::Filter,
            "find" => Self::Find,
            "first" => Self::First,
            "float" => Self::Float,
            "floor" => Self::Floor,
            "int" => Self::Int,
            "last" => Self::Last,
            "len" => Self::Len,
            "map" => Self::Map,
            "max" => Self::Max,
            "mean" => Self::Mean,
            "median" => Self::Median,
            "min" => Self::Min,
            "none" => Self::None,
            "one" => Self::One,
            "reverse" => Self::Reverse,
            "round" => Self::Round,
            "sum" => Self::Sum,
            _ => return None,
        })
    }

    pub(crate) const fn name(self) -> &'static str {
        SUPPORTED_FUNCTIONS[self as usize]
    }

    pub(crate) const fn takes_predicate(self) -> bool {
        matches!(
            self,
            Self::All
                | Self::Any
                | Self::Count
                | Self::Filter
                | Self::Find
                | Self::Map
                | Self::None
                | Self::One
                | Self::Sum
        )
    }
}

/// Calls `function` with evaluated arguments. `predicate` is evaluated once per element.
pub(crate) fn call(
    evaluator: &mut Evaluator<'_>,
    function: Function,
    mut args: Vec<Value>,
    predicate: Option<&Node>,
) -> Result<Value, FormulaError> {
    let name = function.name();
    match function {
        Function::Max | Function::Min | Function::Mean | Function::Median => {
            return aggregate(function, numbers(name, args)?);
        }
        Function::Concat => {
            let mut all = Vec::new();
            for arg in args {
                evaluator.charge(arg.size())?;
                all.extend(arg.into_elements(name)?);
            }
            return Ok(Value::Array(all));
        }
        _ => {}
    }
    let (Some(arg), true) = (args.pop(), args.is_empty()) else {
        return Err(FormulaError::Type(format!("{name} takes one value")));
    };
    match function {
        Function::Abs => match arg {
            Value::Integer(integer) => integer
                .checked_abs()
                .map(Value::Integer)
                .ok_or_else(|| FormulaError::Type("abs: integer overflow".to_owned())),
            other => Ok(Value::Float(other.number(name)?.abs())),
        },
        Function::Ceil => Ok(Value::Float(arg.number(name)?.ceil())),
        Function::Floor => Ok(Value::Float(arg.number(name)?.floor())),
        Function::Round => Ok(Value::Float(arg.number(name)?.round())),
        Function::Float => Ok(Value::Float(arg.number(name)?)),
        Function::Int => match arg {
            Value::Integer(integer) => Ok(Value::Integer(integer)),
            other => {
                let number = other.number(name)?.trunc();
                // Strictly below 2^63, the first double outside the range.
                if number.abs() < 9_223_372_036_854_775_808.0 {
                    Ok(Value::Integer(number as i64))
                } else {
                    Err(FormulaError::Type(format!("int: {number} is out of range")))
                }
            }
        },
        Function::Len => {
            let len = arg.into_elements(name)?.len();
            Ok(Value::Integer(i64::try_from(len).unwrap_or(i64::MAX)))
        }
        Function::First => Ok(arg
            .into_elements(name)?
            .into_iter()
            .next()
            .unwrap_or(Value::Nil)),
        Function::Last => Ok(arg.into_elements(name)?.pop().unwrap_or(Value::Nil)),
        Function::Reverse => {
            let mut elements = arg.into_elements(name)?;
            elements.reverse();
            Ok(Value::Array(elements))
        }
        _ => call_on_array(evaluator, function, arg.into_elements(name)?, predicate),
    }
}

/// Calls a function that takes an array and, for most of them, a predicate.
fn call_on_array(
    evaluator: &mut Evaluator<'_>,
    function: Function,
    elements: Vec<Value>,
    predicate: Option<&Node>,
) -> Result<Value, FormulaError> {
    let name = function.name();
    if function == Function::Sum {
        let mut sum = Value::Integer(0);
        for element in elements {
            let addend = match predicate {
                Some(predicate) => evaluator.with_element(element, predicate)?,
                None => element,
            };
            sum = add(name, sum, addend)?;
        }
        return Ok(sum);
    }
    if let (Function::Map, Some(predicate)) = (function, predicate) {
        let mapped = elements
            .into_iter()
            .map(|element| evaluator.with_element(element, predicate));
        return mapped.collect::<Result<_, _>>().map(Value::Array);
    }
    let mut matching = Vec::new();
    let total = elements.len();
    for element in elements {
        let matches = match predicate {
            Some(predicate) => evaluator
                .with_element(element.clone(), predicate)?
                .bool(name)?,
            // Without a predicate, expr-lang counts the elements that are true.
            None if function == Function::Count => element.bool(name)?,
            None => return Err(FormulaError::Type(format!("{name} takes a predicate"))),
        };
        if matches {
            matching.push(element);
        }
    }
    let count = matching.len();
    Ok(match function {
        Function::All => Value::Bool(count == total),
        Function::Any => Value::Bool(count > 0),
        Function::None => Value::Bool(count == 0),
        Function::One => Value::Bool(count == 1),
        Function::Count => Value::Integer(i64::try_from(count).unwrap_or(i64::MAX)),
        Function::Find => matching.into_iter().next().unwrap_or(Value::Nil),
        _ => Value::Array(matching),
    })
}

/// Flattens arrays among the arguments. Fails if an argument is not a number or there is none.
fn numbers(name: &str, args: Vec<Value>) -> Result<Vec<Value>, FormulaError> {
    let mut numbers = Vec::new();
    for arg in args {
        match arg {
            Value::Array(elements) => numbers.extend(elements),
            other => numbers.push(other),
        }
    }
    match numbers.iter().find(|value| value.number(name).is_err()) {
        Some(other) => Err(type_error(name, "numbers", other)),
        None if numbers.is_empty() => Err(FormulaError::Type(format!(
            "{name} takes at least one number"
        ))),
        None => Ok(numbers),
    }
}

fn aggregate(function: Function, numbers: Vec<Value>) -> Result<Value, FormulaError> {
    let name = function.name();
    let mut sorted = numbers
        .iter()
        .map(|value| value.number(name))
        .collect::<Result<Vec<_>, _>>()?;
    sorted.sort_by(f64::total_cmp);
    let (len, middle) = (sorted.len(), sorted.len() / 2);
    // Minimum and maximum keep the type of the argument, integer or float. NaN is not equal to any argument.
    let pick = |number: f64| {
        numbers
            .into_iter()
            .find(|value| value.number(name) == Ok(number))
            .unwrap_or(Value::Float(number))
    };
    Ok(match function {
        Function::Min => pick(sorted[0]),
        Function::Max => pick(sorted[len - 1]),
        Function::Mean => Value::Float(sorted.iter().sum::<f64>() / len as f64),
        _ if len % 2 == 1 => Value::Float(sorted[middle]),
        _ => Value::Float(f64::midpoint(sorted[middle - 1], sorted[middle])),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_supported_name_maps_to_its_function() {
        for name in SUPPORTED_FUNCTIONS {
            assert_eq!(Function::from_name(name).unwrap().name(), name);
        }
    }
}
