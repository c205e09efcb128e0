use crate::FormulaError;

/// A value in a formula.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Value {
    Nil,
    Bool(bool),
    Integer(i64),
    Float(f64),
    Array(Vec<Value>),
}

impl Value {
    /// Returns the type with its article, for error messages.
    pub(crate) const fn kind(&self) -> &'static str {
        match self {
            Self::Nil => "nil",
            Self::Bool(_) => "a bool",
            Self::Integer(_) => "an integer",
            Self::Float(_) => "a float",
            Self::Array(_) => "an array",
        }
    }

    /// Returns the value as a float. Fails on behalf of `operation` if it is not a number.
    pub(crate) fn number(&self, operation: &str) -> Result<f64, FormulaError> {
        match self {
            Self::Integer(integer) => Ok(*integer as f64),
            Self::Float(float) => Ok(*float),
            other => Err(type_error(operation, "a number", other)),
        }
    }

    /// Returns the value as a bool. Fails on behalf of `operation` if it is not one.
    pub(crate) fn bool(&self, operation: &str) -> Result<bool, FormulaError> {
        match self {
            Self::Bool(bool) => Ok(*bool),
            other => Err(type_error(operation, "a bool", other)),
        }
    }

    /// Returns the elements of an array. Fails on behalf of `operation` if the value is not one.
    pub(crate) fn into_elements(self, operation: &str) -> Result<Vec<Self>, FormulaError> {
        match self {
            Self::Array(elements) => Ok(elements),
            other => Err(type_error(operation, "an array", &other)),
        }
    }

    /// Returns the number of values, including those in nested arrays.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Array(elements) => elements.iter().map(Self::size).sum::<usize>() + 1,
            _ => 1,
        }
    }

    /// Compares two values as `==` does: integers and floats are equal if their values are.
    pub(crate) fn equals(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Integer(integer), Self::Float(float))
            | (Self::Float(float), Self::Integer(integer)) => *integer as f64 == *float,
            (Self::Array(left), Self::Array(right)) => {
                left.len() == right.len()
                    && left
                        .iter()
                        .zip(right)
                        .all(|(left, right)| left.equals(right))
            }
            (left, right) => left == right,
        }
    }
}

/// Returns the error for applying `operation` to a value of another type than `expected`.
pub(crate) fn type_error(operation: &str, expected: &str, found: &Value) -> FormulaError {
    FormulaError::Type(format!(
        "{operation} takes {expected}, not {}",
        found.kind()
    ))
}
