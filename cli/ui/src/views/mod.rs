//! The markup of each view. Nothing here reads a clock or the network, and maud escapes every text.
//!
//! The content security policy allows no inline style, so whatever has a computed size is SVG.

mod chart;
mod explanation;
pub(crate) mod layout;
mod list;
mod nodes;
mod object;
mod parts;
mod pods;
mod step;
mod text;
mod why_not;

#[cfg(test)]
mod views_test;
