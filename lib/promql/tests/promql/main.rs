//! Tests of parsing and evaluating queries.
#![allow(clippy::unwrap_used, clippy::expect_used)] // clippy does not treat helper functions as tests

mod evaluation;
mod parsing;
mod prometheus;
