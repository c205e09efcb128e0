//! Tests of the Kafka client against fake brokers.
#![allow(clippy::unwrap_used, clippy::expect_used)] // clippy does not treat helper functions as tests

mod brokers;
mod hostile;
mod support;
mod sweeps;
