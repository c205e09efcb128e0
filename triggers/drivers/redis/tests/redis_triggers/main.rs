//! Tests of the Redis triggers against real and hostile servers.
#![allow(clippy::unwrap_used, clippy::expect_used)] // clippy does not treat helper functions as tests

mod hostile;
mod queues_real;
mod redis_real;
mod support;
