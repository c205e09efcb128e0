//! Tests of the clients of databases against fake servers.
#![allow(clippy::unwrap_used, clippy::expect_used)] // clippy does not treat helper functions as tests

mod hostile;
mod mssql;
