//! Tests of the SQL triggers against real and hostile servers.
#![allow(clippy::unwrap_used, clippy::expect_used)] // clippy does not treat helper functions as tests

mod hostile;
mod hosts;
mod mysql_real;
mod postgresql_real;
