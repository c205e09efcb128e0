//! `neap size`: compares the requests of containers with their recommendations.
//!
//! For `--patch`, `template` reads the workload, and `patch` decides what may change in it.

mod command;
mod patch;
mod template;
mod text;
mod workload;

#[cfg(test)]
mod patch_test;

pub(crate) use command::{SizeArgs, run};
pub(crate) use workload::Workload;
