//! The library with which the coordinator's controllers are written: see `docs/internals/writing-a-controller.md`.
//!
//! A [`Controller`] is a function from a key to when it runs again. [`Control`] runs it while this replica leads, with
//! backoff and a fair share for each namespace, and sends its Events. It writes through an [`ApiClient`], which sends
//! nothing without the [`LeaderLease`].

mod api_client;
mod control;
mod controller;
mod events;
#[cfg(test)]
mod example_test;
mod finalizers;
mod followed;
mod lease;
mod queue;
mod runner;
mod status_writer;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use api_client::{ApiClient, ApiRefusal, TIMEOUT, ignore_not_found, object_path};
pub use control::Control;
pub use controller::{Controller, Key, Next};
pub use events::EventObserver;
pub use followed::{Change, Followed};
pub use lease::{AnyReplica, LeaderLease, Permit};
pub use queue::Queue;
