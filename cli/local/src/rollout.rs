//! Which replicas of a workload to delete and to create, as the Deployment and StatefulSet controllers decide it.

use std::cmp::Reverse;

use crate::replica::Replica;
use crate::store::ScaledWorkload;

/// Changes that bring a workload closer to its scale and template.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ReplicaChanges {
    /// UIDs of the replicas to delete.
    pub(crate) delete: Vec<String>,
    /// Replicas to create, with the ordinal for a StatefulSet.
    pub(crate) create: Vec<Option<u32>>,
}

/// Returns the changes for a Deployment. `replicas` are those of the workload.
pub(crate) fn deployment_changes(scaled: &ScaledWorkload, replicas: &[&Replica]) -> ReplicaChanges {
    let wanted = wanted_replicas(scaled);
    let (mut current, outdated): (Vec<&Replica>, Vec<&Replica>) = replicas
        .iter()
        .copied()
        .filter(|replica| !replica.deleting)
        .partition(|replica| replica.has_template(scaled.workload.template_hash));
    // Unready replicas are deleted first, then those with the lowest cost, then the youngest ones.
    current.sort_by_key(|replica| {
        (
            !replica.is_ready(),
            Reverse(replica.deletion_cost),
            replica.creation_order,
        )
    });
    let ready = current.iter().filter(|replica| replica.is_ready()).count();
    let surplus = current.iter().skip(wanted);
    // Ready replicas with an old template remain until enough new ones are ready.
    let replaced = outdated
        .iter()
        .filter(|replica| ready >= wanted || !replica.is_ready());
    ReplicaChanges {
        delete: surplus
            .chain(replaced)
            .map(|replica| replica.spec.uid.clone())
            .collect(),
        create: vec![None; wanted.saturating_sub(current.len())],
    }
}

/// Returns the changes for a StatefulSet. `replicas` are those of the workload. Unless its `podManagementPolicy` is
/// `Parallel`, replicas start in ascending order and stop in descending order, one at a time.
pub(crate) fn stateful_set_changes(
    scaled: &ScaledWorkload,
    replicas: &[&Replica],
) -> ReplicaChanges {
    let wanted = wanted_replicas(scaled);
    let parallel = scaled.workload.parallel;
    let ordinal_of = |replica: &Replica| replica.ordinal.unwrap_or(0);
    let any_deleting = replicas.iter().any(|replica| replica.deleting);
    let mut changes = ReplicaChanges::default();

    let mut surplus: Vec<&&Replica> = replicas
        .iter()
        .filter(|replica| ordinal_of(replica) as usize >= wanted && !replica.deleting)
        .collect();
    surplus.sort_by_key(|replica| Reverse(ordinal_of(replica)));
    let deletions = match (parallel, any_deleting) {
        (true, _) => surplus.len(),
        (false, true) => 0,
        (false, false) => 1,
    };
    let surplus = surplus.into_iter().take(deletions);
    changes
        .delete
        .extend(surplus.map(|replica| replica.spec.uid.clone()));

    for ordinal in 0..u32::try_from(wanted).unwrap_or(u32::MAX) {
        let existing = replicas
            .iter()
            .find(|replica| ordinal_of(replica) == ordinal);
        match existing {
            None => changes.create.push(Some(ordinal)),
            Some(replica)
                if !any_deleting && !replica.has_template(scaled.workload.template_hash) =>
            {
                // Created again with the new template once it has stopped.
                changes.delete.push(replica.spec.uid.clone());
                return changes;
            }
            Some(_) => {}
        }
        let ready = existing.is_some_and(|replica| replica.is_ready());
        if !parallel && !ready {
            return changes;
        }
    }
    changes
}

fn wanted_replicas(scaled: &ScaledWorkload) -> usize {
    usize::try_from(scaled.replicas).unwrap_or(0)
}
