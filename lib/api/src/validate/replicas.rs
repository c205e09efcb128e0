//! Rules for the minimum, maximum and idle number of replicas.

use super::{Reason, Refusal};
use crate::scaled_object::ScaledObjectSpec;

pub(super) fn check(spec: &ScaledObjectSpec, refusals: &mut Vec<Refusal>) {
    let max = spec.max_replicas();
    // KEDA treats an explicit minimum of 0 as 1, the smallest minimum of an HPA, but an absent minimum as 0. So with
    // idleReplicaCount 0, the former is valid and the latter is not.
    let min = match spec.min_replica_count {
        Some(_) => spec.hpa_min_replicas(),
        None => 0,
    };
    if min > max {
        refusals.push(Refusal::new(
            Reason::IncorrectReplicas,
            format!("the minimum of {min} is above the maximum of {max}"),
            "spec.minReplicaCount",
            min,
            format!("0 to spec.maxReplicaCount ({max})"),
        ));
    }
    if let Some(idle) = spec.idle_replica_count
        && idle >= min
    {
        refusals.push(Refusal::new(
            Reason::IncorrectReplicas,
            format!("the idle count of {idle} is not below the minimum of {min}"),
            "spec.idleReplicaCount",
            idle,
            "0 or more, and less than spec.minReplicaCount",
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusals(idle: Option<i32>, min: Option<i32>, max: Option<i32>) -> Vec<String> {
        let spec = ScaledObjectSpec {
            idle_replica_count: idle,
            min_replica_count: min,
            max_replica_count: max,
            ..Default::default()
        };
        let mut refusals = Vec::new();
        check(&spec, &mut refusals);
        refusals.into_iter().map(|r| r.message).collect()
    }

    #[test]
    fn contradicting_numbers_of_replicas_are_rejected() {
        assert!(refusals(None, None, None).is_empty());
        assert!(refusals(None, Some(3), Some(3)).is_empty());
        assert!(refusals(Some(0), Some(0), None).is_empty());
        assert_eq!(
            refusals(Some(0), None, None),
            ["the idle count of 0 is not below the minimum of 0"]
        );
        assert_eq!(
            refusals(None, Some(101), None),
            ["the minimum of 101 is above the maximum of 100"]
        );
        assert_eq!(refusals(Some(5), Some(5), Some(4)).len(), 2);
    }
}
