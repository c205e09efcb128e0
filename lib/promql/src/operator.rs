//! Arithmetic and comparisons on single values.

use crate::tree::Mapping;

/// A binary operator other than `or`.
#[derive(Clone, Copy)]
pub(crate) enum Operator {
    Arithmetic(fn(f64, f64) -> f64),
    /// A comparison that drops the series for which it is false.
    Filter(fn(&f64, &f64) -> bool),
    /// A comparison with `bool`, which gives 0 or 1.
    Bool(fn(&f64, &f64) -> bool),
}

impl Operator {
    /// Returns the result, or `None` if the series is dropped. A series that passes a filter has the value `own`.
    pub(crate) fn apply(self, left: f64, right: f64, own: f64) -> Option<f64> {
        match self {
            Self::Arithmetic(compute) => Some(compute(left, right)),
            Self::Filter(holds) => holds(&left, &right).then_some(own),
            Self::Bool(holds) => Some(f64::from(holds(&left, &right))),
        }
    }

    pub(crate) fn keeps_name(self) -> bool {
        matches!(self, Self::Filter(_))
    }
}

impl Mapping {
    /// Returns the new value, or `None` if the series is dropped.
    pub(crate) fn apply(self, value: f64) -> Option<f64> {
        match self {
            Self::Negate => Some(-value),
            Self::ScalarLeft(scalar, operator) => operator.apply(scalar, value, value),
            Self::ScalarRight(operator, scalar) => operator.apply(value, scalar, value),
            Self::Clamp {
                min: Some(min),
                max: Some(max),
            } if max < min => None,
            Self::Clamp { min, max } => {
                let value = max.map_or(value, |max| -larger(-value, -max));
                Some(min.map_or(value, |min| larger(value, min)))
            }
        }
    }

    pub(crate) fn keeps_name(self) -> bool {
        match self {
            Self::ScalarLeft(_, operator) | Self::ScalarRight(operator, _) => operator.keeps_name(),
            Self::Negate | Self::Clamp { .. } => false,
        }
    }
}

/// The maximum as Go defines it: NaN wins over everything but infinity. `f64::max` would turn NaN into a number.
fn larger(a: f64, b: f64) -> f64 {
    let max = a.max(b);
    if max != f64::INFINITY && (a.is_nan() || b.is_nan()) {
        f64::NAN
    } else {
        max
    }
}
