//! Database servers for the tests.
#![allow(clippy::expect_used, reason = "helpers of a test fail it by panicking")]
#![allow(missing_docs, reason = "only tests use this module")]

pub mod mariadb;
pub mod postgres;

use neap_triggers::TriggerContext;

/// The servers of the tests have loopback addresses.
pub fn context() -> TriggerContext {
    TriggerContext::new(crate::triggers()).with_local_addresses(true)
}
