//! Tests of the Redis triggers against real and hostile servers.
#![allow(clippy::unwrap_used, clippy::expect_used)] // clippy does not treat helper functions as tests

mod hostile;
mod jobs_real;
mod queues_real;
mod redis_real;
mod server;
mod support;
