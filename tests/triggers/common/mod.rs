//! Tests of what several sources share.

pub(crate) mod answers;
mod certificates;
pub(crate) mod http;
mod identities;
pub(crate) mod stores;
mod subscriptions;
