//! The syntax tree of a formula.

use crate::functions::Function;

#[derive(Clone, Debug)]
pub(crate) enum Node {
    Nil,
    Bool(bool),
    Integer(i64),
    Float(f64),
    /// The value of a trigger, by name.
    Variable(String),
    /// A variable bound by `let`, by its slot. The parser gives each `let` of a formula a slot of its own.
    Local(usize),
    /// `#`, the current element in a predicate.
    Element,
    Array(Vec<Node>),
    Unary(UnaryOp, Box<Node>),
    Binary(BinaryOp, Box<Node>, Box<Node>),
    Conditional(Box<Node>, Box<Node>, Box<Node>),
    /// `let`: slot, value, and the expression in which the variable is in scope.
    Let(usize, Box<Node>, Box<Node>),
    Index(Box<Node>, Box<Node>),
    Call {
        function: Function,
        args: Vec<Node>,
        predicate: Option<Box<Node>>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnaryOp {
    Not,
    Minus,
    Plus,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BinaryOp {
    Or,
    And,
    Equal,
    NotEqual,
    Less,
    LessEqual,
    Greater,
    GreaterEqual,
    In,
    NotIn,
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
    Power,
    Coalesce,
}

/// Returns the number of operations on the longest path from `node` to a leaf.
pub(crate) fn height(node: &Node) -> usize {
    let tallest = match node {
        Node::Nil
        | Node::Bool(_)
        | Node::Integer(_)
        | Node::Float(_)
        | Node::Variable(_)
        | Node::Local(_)
        | Node::Element => return 0,
        Node::Array(items) => items.iter().map(height).max().unwrap_or(0),
        Node::Unary(_, operand) => height(operand),
        Node::Binary(_, left, right) | Node::Index(left, right) | Node::Let(_, left, right) => {
            height(left).max(height(right))
        }
        Node::Conditional(condition, then, otherwise) => {
            height(condition).max(height(then)).max(height(otherwise))
        }
        Node::Call {
            args, predicate, ..
        } => args
            .iter()
            .chain(predicate.as_deref())
            .map(height)
            .max()
            .unwrap_or(0),
    };
    tallest + 1
}
