//! The expression language of `scalingModifiers.formula`.
//!
//! A formula computes one number from the values of a ScaledObject's triggers. The language is a
//! subset of expr-lang (`github.com/expr-lang/expr`), which KEDA uses, with the same operator
//! precedence and number types: `/` and `**` return floats, `%` takes integers, `??` binds tightest.
//!
//! Supported are numbers, `true`, `false`, `nil`, arrays, `+ - * / % ** ^`, comparisons, `&& || !` and
//! their spelled-out forms, `in`, `??`, `? :`, `if {} else {}`, `let`, `|`, indexing, and the functions
//! in [`SUPPORTED_FUNCTIONS`] with `#` and `{...}` predicates. [`Formula::parse`] rejects everything
//! else and names it.
//!
//! Formulas come from users. Their length, nesting depth and number of evaluation steps are limited, so
//! that no formula can delay a scaling decision.
#![forbid(unsafe_code)]

mod error;
mod eval;
mod functions;
mod lexer;
mod node;
mod parser;
mod value;

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub use error::{FormulaError, MAX_FORMULA_BYTES};
pub use functions::SUPPORTED_FUNCTIONS;
use node::Node;
use value::Value;

/// A parsed formula. Formulas are compared and serialized by their source text.
#[derive(Clone)]
pub struct Formula {
    source: String,
    root: Node,
    variables: BTreeSet<String>,
}

impl Formula {
    /// Parses `source`.
    ///
    /// # Errors
    /// Returns a [`FormulaError`] if the formula is empty, too long, not an expression, or uses an
    /// unsupported construct.
    pub fn parse(source: &str) -> Result<Self, FormulaError> {
        if source.trim().is_empty() {
            return Err(FormulaError::Empty);
        }
        if source.len() > MAX_FORMULA_BYTES {
            return Err(FormulaError::TooLong { len: source.len() });
        }
        let parsed = parser::parse(source)?;
        Ok(Self {
            source: source.to_owned(),
            root: parsed.root,
            variables: parsed.variables,
        })
    }

    /// Returns the source text.
    #[must_use]
    pub fn source(&self) -> &str {
        &self.source
    }

    /// Returns the variables of the formula: the names of the triggers it reads.
    pub fn variables(&self) -> impl Iterator<Item = &str> {
        self.variables.iter().map(String::as_str)
    }

    /// Validates the formula against the names of the triggers, as KEDA's admission webhook does: every
    /// variable must name a trigger, and the result must be a number or nil when all triggers are -1.
    ///
    /// # Errors
    /// Returns a [`FormulaError`] for an unknown name or a failed evaluation.
    pub fn check(&self, names: &[&str]) -> Result<(), FormulaError> {
        if let Some(name) = self.variables().find(|name| !names.contains(name)) {
            let known = if names.is_empty() {
                "none".to_owned()
            } else {
                names.join(", ")
            };
            return Err(FormulaError::UnknownName {
                name: name.to_owned(),
                known,
            });
        }
        match self.evaluate(|_| Some(-1.0)) {
            // A formula that divides by zero at -1 can be valid for real values.
            Ok(_) | Err(FormulaError::NotFinite) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Evaluates the formula. `value_of` returns the value of a trigger by name; `None` represents nil,
    /// in its result and in the return value.
    ///
    /// Integer results are accepted. KEDA rejects them in formulas that use `??`.
    ///
    /// # Errors
    /// Returns a [`FormulaError`] if an operation fails or the result is not a finite number.
    pub fn evaluate<F>(&self, value_of: F) -> Result<Option<f64>, FormulaError>
    where
        F: Fn(&str) -> Option<f64>,
    {
        match eval::evaluate(&self.root, &value_of)? {
            Value::Nil => Ok(None),
            Value::Integer(integer) => Ok(Some(integer as f64)),
            Value::Float(float) if float.is_finite() => Ok(Some(float)),
            Value::Float(_) => Err(FormulaError::NotFinite),
            other => Err(FormulaError::Type(format!(
                "the result is {}, not a number",
                other.kind()
            ))),
        }
    }
}

impl fmt::Debug for Formula {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Formula").field(&self.source).finish()
    }
}

impl PartialEq for Formula {
    fn eq(&self, other: &Self) -> bool {
        self.source == other.source
    }
}

impl Eq for Formula {}

impl Serialize for Formula {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.source)
    }
}

impl<'de> Deserialize<'de> for Formula {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let source = String::deserialize(deserializer)?;
        Self::parse(&source).map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
#[path = "lib_test.rs"]
mod tests;
