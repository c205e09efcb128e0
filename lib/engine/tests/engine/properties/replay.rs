//! Property: the same observations always result in the same state.

use neap_engine::{DecisionState, Settings};
use proptest::prelude::*;

use super::config;
use super::simulation::{Simulation, scenario};

proptest! {
    #![proptest_config(config())]

    /// The second simulation encodes and decodes the state before each evaluation, as if each was made by a new
    /// leader.
    #[test]
    fn a_stored_state_results_in_the_same_evaluations(scenario in scenario(12)) {
        let mut first = Simulation::new(&scenario.spec, scenario.start);
        let mut second = first.clone();
        for snapshot in &scenario.snapshots {
            second.state = DecisionState::decode(&second.state.encode()).unwrap();
            let (one, other) = (first.step(snapshot), second.step(snapshot));
            prop_assert_eq!(&one, &other);
            prop_assert_eq!(&one.explanation, &other.explanation);
            prop_assert_eq!(one.state.encode(), other.state.encode());
        }
    }

    /// After a write, the second evaluation sees the new replicas, and the pods of before.
    #[test]
    fn a_repeated_evaluation_changes_nothing(scenario in scenario(12)) {
        let mut simulation = Simulation::new(&scenario.spec, scenario.start);
        simulation.spec.settings = Settings::default();
        for snapshot in &scenario.snapshots {
            let first = simulation.step(snapshot);
            let (before, spec) = (first.facts.current, &simulation.spec);
            if before < spec.hpa_min().max(1) || first.facts.is_prescribed || first.desired == 0 {
                continue;
            }
            let mut same = snapshot.clone();
            same.surplus += before - simulation.replicas;
            let second = simulation.evaluate(&same);
            prop_assert_eq!(second.desired, first.desired, "{:?}\n{:?}", first.explanation, second.explanation);
        }
    }
}
