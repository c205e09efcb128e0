//! Turns the syntax tree of `promql-parser` into a [`Node`], and refuses what is not supported.

use std::time::Duration;

use neap_exposition::{Matcher, NAME_LABEL, Selection};
use promql_parser::parser::{AggregateExpr, BinaryExpr, Call, Expr, LabelModifier, parse, token};
use promql_parser::util::display_duration;

use crate::histogram::BOUND_LABEL;
use crate::operator::Operator;
use crate::range::RangeFunction;
use crate::selector::check_label;
use crate::statistic::Statistic;
use crate::tree::{Mapping, Node};
use crate::{MAX_WINDOW, MIN_WINDOW, NAMESPACE_LABEL, POD_LABEL, QueryError, guard};

const FUNCTIONS: &str = "the functions are rate, irate, increase, clamp, clamp_min, clamp_max, vector, \
    histogram_quantile, and avg, min, max, sum, count, last, present, stddev, stdvar and quantile with _over_time";
const AGGREGATIONS: &str =
    "the aggregations are sum, avg, min, max, count, group, stddev, stdvar and quantile";
const OPERATORS: &str = "the operators are + - * / % ^ == != < <= > >= and `or`";
const MATCHING: &str =
    "series match if all their labels are equal, so aggregate both sides with the same `by`";

/// What a query needs of the scrapes.
#[derive(Default)]
pub(crate) struct Needs {
    pub(crate) selection: Selection,
    pub(crate) longest_window: Duration,
    pub(crate) shortest_rate_window: Option<Duration>,
    /// The regular expressions for `pod` and `namespace`, which no agent sees.
    pub(crate) own_patterns: Vec<Matcher>,
}

enum Value {
    Scalar(f64),
    Vector(Box<Node>),
}

impl From<Node> for Value {
    fn from(node: Node) -> Self {
        Self::Vector(Box::new(node))
    }
}

pub(crate) fn compile(text: &str) -> Result<(Node, Needs), QueryError> {
    let expr = parse(&guard::prepare(text)?).map_err(syntax_error)?;
    let mut needs = Needs::default();
    let root = *needs.vector(&expr)?;
    needs.selection.labels.sort_unstable();
    needs.check_patterns()?;
    Ok((root, needs))
}

fn syntax_error(message: String) -> QueryError {
    if let Some(name) = message.strip_prefix("unknown function with name ") {
        QueryError::unsupported(
            &format!("the function {}", name.trim_matches('\'')),
            FUNCTIONS,
        )
    } else if message == "invalid promql query" {
        QueryError("it is not valid PromQL".to_owned())
    } else {
        QueryError(format!(
            "it is not valid PromQL: {}",
            message.replace(guard::MARK, "")
        ))
    }
}

// The library has checked the types of operands and arguments. The guard has bounded the depth of the recursion.
impl Needs {
    fn value(&mut self, expr: &Expr) -> Result<Value, QueryError> {
        match expr {
            Expr::NumberLiteral(number) => Ok(Value::Scalar(number.val)),
            Expr::Paren(inner) => self.value(&inner.expr),
            Expr::Unary(negated) => Ok(match self.value(&negated.expr)? {
                Value::Scalar(value) => Value::Scalar(-value),
                Value::Vector(operand) => Node::Map(Mapping::Negate, operand).into(),
            }),
            Expr::VectorSelector(selector) => Ok(Node::Instant(self.selector(selector)?).into()),
            Expr::Binary(binary) => self.binary(binary),
            Expr::Aggregate(aggregate) => self.aggregate(aggregate).map(Value::from),
            Expr::Call(call) => self.call(call).map(Value::from),
            Expr::MatrixSelector(_) | Expr::Subquery(_) => Err(QueryError::unsupported(
                "a range vector as the result",
                "pass it to a function, as in rate(x[30s])",
            )),
            Expr::StringLiteral(_) | Expr::Extension(_) => Err(QueryError::unsupported(
                "a string as the result",
                "a query must give numbers",
            )),
        }
    }

    fn vector(&mut self, expr: &Expr) -> Result<Box<Node>, QueryError> {
        Ok(match self.value(expr)? {
            Value::Scalar(value) => Box::new(Node::Constant(value)),
            Value::Vector(node) => node,
        })
    }

    fn scalar(&mut self, expr: Option<&Expr>) -> Result<f64, QueryError> {
        match expr.map(|expr| self.value(expr)).transpose()? {
            Some(Value::Scalar(value)) => Ok(value),
            _ => Err(wrong_arguments()),
        }
    }

    fn binary(&mut self, binary: &BinaryExpr) -> Result<Value, QueryError> {
        let operator = operator(binary)?;
        let operands = (self.value(&binary.lhs)?, self.value(&binary.rhs)?);
        let node = match (operator, operands) {
            (Some(operator), (Value::Scalar(left), Value::Scalar(right))) => {
                return operator
                    .apply(left, right, left)
                    .map(Value::Scalar)
                    .ok_or_else(wrong_arguments);
            }
            (Some(operator), (Value::Scalar(left), Value::Vector(right))) => {
                Node::Map(Mapping::ScalarLeft(left, operator), right)
            }
            (Some(operator), (Value::Vector(left), Value::Scalar(right))) => {
                Node::Map(Mapping::ScalarRight(operator, right), left)
            }
            (Some(operator), (Value::Vector(left), Value::Vector(right))) => {
                Node::Binary(operator, left, right)
            }
            (None, (Value::Vector(left), Value::Vector(right))) => Node::Or(left, right),
            (None, _) => return Err(wrong_arguments()),
        };
        Ok(node.into())
    }

    fn aggregate(&mut self, aggregate: &AggregateExpr) -> Result<Node, QueryError> {
        let statistic = match aggregate.op.to_string().as_str() {
            "group" => Statistic::Present,
            "quantile" => Statistic::Quantile(self.scalar(aggregate.param.as_deref())?),
            name => statistic(name).ok_or_else(|| {
                QueryError::unsupported(&format!("the aggregation {name}"), AGGREGATIONS)
            })?,
        };
        let by = self.grouping(aggregate.modifier.as_ref())?;
        Ok(Node::Aggregate {
            statistic,
            by,
            operand: self.vector(&aggregate.expr)?,
        })
    }

    fn grouping(&mut self, modifier: Option<&LabelModifier>) -> Result<Vec<String>, QueryError> {
        let mut by = match modifier {
            None => Vec::new(),
            Some(LabelModifier::Include(by)) => by.labels.clone(),
            Some(LabelModifier::Exclude(_)) => {
                return Err(QueryError::unsupported(
                    "`without`",
                    "name the labels to keep with `by`",
                ));
            }
        };
        by.sort_unstable();
        by.dedup();
        by.iter().try_for_each(|label| self.keep(label))?;
        Ok(by)
    }

    fn keep(&mut self, label: &str) -> Result<(), QueryError> {
        if label == NAME_LABEL {
            return Err(QueryError::unsupported(
                "`by (__name__)`",
                "aggregate each metric by itself",
            ));
        }
        check_label(label)?;
        let kept = &mut self.selection.labels;
        if label == POD_LABEL || label == NAMESPACE_LABEL || kept.iter().any(|name| name == label) {
            return Ok(());
        }
        if kept.len() == Selection::MAX_LABELS {
            return Err(QueryError(format!(
                "it groups by too many labels; at most {} are allowed besides pod and namespace",
                Selection::MAX_LABELS
            )));
        }
        kept.push(label.to_owned());
        Ok(())
    }

    fn call(&mut self, call: &Call) -> Result<Node, QueryError> {
        let argument = |index: usize| call.args.args.get(index).map(Box::as_ref);
        let required = |index| argument(index).ok_or_else(wrong_arguments);
        let (min, max) = match call.func.name {
            "clamp" => (
                Some(self.scalar(argument(1))?),
                Some(self.scalar(argument(2))?),
            ),
            "clamp_min" => (Some(self.scalar(argument(1))?), None),
            "clamp_max" => (None, Some(self.scalar(argument(1))?)),
            "vector" => return self.scalar(argument(0)).map(Node::Constant),
            "histogram_quantile" => {
                self.keep(BOUND_LABEL)?;
                return Ok(Node::HistogramQuantile(
                    self.scalar(argument(0))?,
                    self.vector(required(1)?)?,
                ));
            }
            "quantile_over_time" => {
                let statistic = Statistic::Quantile(self.scalar(argument(0))?);
                return self.range(RangeFunction::OverTime(statistic), required(1)?);
            }
            name => return self.range(range_function(name)?, required(0)?),
        };
        Ok(Node::Map(
            Mapping::Clamp { min, max },
            self.vector(required(0)?)?,
        ))
    }

    fn range(&mut self, function: RangeFunction, mut argument: &Expr) -> Result<Node, QueryError> {
        while let Expr::Paren(inner) = argument {
            argument = &inner.expr;
        }
        let Expr::MatrixSelector(matrix) = argument else {
            return Err(wrong_arguments());
        };
        let window = matrix.range;
        if !(MIN_WINDOW..=MAX_WINDOW).contains(&window) {
            return Err(QueryError::window(&format!(
                "[{}]",
                display_duration(&window)
            )));
        }
        self.longest_window = self.longest_window.max(window);
        if function.needs_two_samples() {
            self.shortest_rate_window = Some(
                self.shortest_rate_window
                    .map_or(window, |other| other.min(window)),
            );
        }
        Ok(Node::Range(function, self.selector(&matrix.vs)?, window))
    }
}

/// Returns the operator of an expression, or `None` for `or`.
fn operator(binary: &BinaryExpr) -> Result<Option<Operator>, QueryError> {
    if let Some(modifier) = &binary.modifier {
        let refused = match &modifier.matching {
            _ if modifier.card.labels().is_some() => {
                Some("a join with `group_left` or `group_right`")
            }
            Some(LabelModifier::Include(_)) => Some("`on`"),
            Some(LabelModifier::Exclude(_)) => Some("`ignoring`"),
            None => modifier
                .fill_values
                .lhs
                .or(modifier.fill_values.rhs)
                .map(|_| "`fill`"),
        };
        if let Some(name) = refused {
            return Err(QueryError::unsupported(name, MATCHING));
        }
    }
    let comparison = if binary.return_bool() {
        Operator::Bool
    } else {
        Operator::Filter
    };
    Ok(Some(match binary.op.id() {
        token::T_LOR => return Ok(None),
        token::T_ADD => Operator::Arithmetic(|a, b| a + b),
        token::T_SUB => Operator::Arithmetic(|a, b| a - b),
        token::T_MUL => Operator::Arithmetic(|a, b| a * b),
        token::T_DIV => Operator::Arithmetic(|a, b| a / b),
        token::T_MOD => Operator::Arithmetic(|a, b| a % b),
        token::T_POW => Operator::Arithmetic(f64::powf),
        token::T_EQLC => comparison(f64::eq),
        token::T_NEQ => comparison(f64::ne),
        token::T_LSS => comparison(f64::lt),
        token::T_LTE => comparison(f64::le),
        token::T_GTR => comparison(f64::gt),
        token::T_GTE => comparison(f64::ge),
        _ => {
            return Err(QueryError::unsupported(
                &format!("the operator `{}`", binary.op),
                OPERATORS,
            ));
        }
    }))
}

/// Returns the statistic that has this name both as an aggregation and before `_over_time`.
fn statistic(name: &str) -> Option<Statistic> {
    Some(match name {
        "sum" => Statistic::Sum,
        "avg" => Statistic::Avg,
        "min" => Statistic::Min,
        "max" => Statistic::Max,
        "count" => Statistic::Count,
        "stddev" => Statistic::Stddev,
        "stdvar" => Statistic::Stdvar,
        _ => return None,
    })
}

fn range_function(name: &str) -> Result<RangeFunction, QueryError> {
    Ok(match name {
        "rate" => RangeFunction::Rate,
        "irate" => RangeFunction::Irate,
        "increase" => RangeFunction::Increase,
        "last_over_time" => RangeFunction::Last,
        "present_over_time" => RangeFunction::OverTime(Statistic::Present),
        _ => name
            .strip_suffix("_over_time")
            .and_then(statistic)
            .map(RangeFunction::OverTime)
            .ok_or_else(|| QueryError::unsupported(&format!("the function {name}"), FUNCTIONS))?,
    })
}

/// For the mistakes that the library refuses before this module sees them.
fn wrong_arguments() -> QueryError {
    QueryError("it is not valid PromQL: an argument is missing or has the wrong type".to_owned())
}
