//! Triggers and secret stores against their peers: real servers, emulators and fakes.
//!
//! The tests with fakes need nothing. `tests/run triggers` installs the servers for the others, and prints the table.

#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    reason = "helpers of a test fail it by panicking"
)]

mod common;
mod fakes;
mod sources;
mod support;
