//! `neap metrics`: what a pod exposes, and what a query gives.

mod command;
mod listing;
mod pods;
mod query;
mod shown;
mod source;

pub(crate) use command::{MetricsArgs, run};
