//! GitHub Actions.

mod app;
mod lists;
pub(crate) mod runner;
