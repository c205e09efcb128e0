//! Scenarios: what the engine decides for given observations.

#![allow(clippy::unwrap_used, clippy::expect_used)] // helpers of tests are not seen as tests by clippy

#[path = "../support/mod.rs"]
mod support;

mod formulas;
mod keda_layer;
mod limits_and_schedules;
mod long_run;
mod next_change;
mod plain_hpa;
mod promptness;
mod starting_and_floors;
