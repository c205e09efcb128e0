//! Properties that hold for every decision, each tested with 10,000 generated cases, or with `PROPTEST_CASES` of them.
//!
//! If the HPA or KEDA violates a property in some case, the generator excludes that case and the property
//! documents it.
//!
//! | property | exceptions |
//! |---|---|
//! | The replicas are within min and max, zero or idle. | Full pauses; between idle and min with `paused-scale-out` |
//! | More load never results in fewer replicas. | More or fewer pods than replicas; negative values; sources that decide themselves whether they are active; capacity floors |
//! | Missing data never causes a scale-down. | Pods that used more than their request or the target, which the HPA assumes; fallbacks and nil in formulas |
//! | The same observations result in the same state, stored or not. | |
//! | A repeated evaluation changes nothing. | After a step to a bound, or to or from zero |
//! | A full pause does not affect later decisions, and replicas do not change in a paused direction. | Replicas outside min and max |
//! | No change exceeds the scaling policies. | |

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
