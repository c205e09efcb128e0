//! Properties that hold for every decision, each tested with 10,000 generated cases, or with `PROPTEST_CASES` of them.
//!
//! If the HPA or KEDA violates a property in some case, the generator excludes that case and the property
//! documents it.

#![allow(clippy::unwrap_used, clippy::expect_used)] // helpers of tests are not seen as tests by clippy

mod bounds;
mod encoding;
mod limits;
mod load;
mod missing;
mod pause;
mod replay;
mod simulation;
mod snapshots;
mod specs;

use proptest::test_runner::Config;

/// Returns the configuration of all property tests.
fn config() -> Config {
    // The default has the number from the environment.
    let default = Config::default();
    let is_set = std::env::var_os("PROPTEST_CASES").is_some();
    Config {
        cases: if is_set { default.cases } else { 10_000 },
        failure_persistence: None,
        max_shrink_iters: 2_000,
        ..default
    }
}
