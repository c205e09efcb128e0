//! The rules of a review: pure functions from a workload and its history to findings.
//!
//! A risk is reported on whatever was recorded, by shares and rates that hold for minutes as for weeks. A clean result
//! needs nearly the whole window, and waste needs nearly a week. Otherwise the rule is "not checked".

mod chart;
mod conditions;
mod containers;
mod edits;
mod idle;
mod oversized;
mod replicas;
mod routes;
mod sleep;
mod subject;
mod summary;
#[cfg(test)]
mod tests;
mod utilization;
mod workload;

pub(crate) use sleep::{Sleep, rest};
pub(crate) use summary::{drains, report, review};
