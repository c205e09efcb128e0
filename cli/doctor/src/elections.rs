//! Whether the leader keeps changing, and why. The alert NeapRepeatedElections has the same rules.

use neap_answers::Status;

use crate::outcome::{Checked, Outcome, Unchecked, some_of};

/// This many elections in an hour are more than the loss of a node explains.
const REPEATED: u64 = 3;

/// Takes the status of each replica, because only a slow one knows that it was slow.
pub(crate) fn check(replicas: &[Status]) -> Checked {
    let Some(count) = replicas.iter().filter_map(unplanned).max() else {
        return Err(Unchecked::new(
            "the coordinators are too old to count elections",
            "Upgrade Neap, or check that the term in neap status does not keep rising.",
        ));
    };
    let message = format!("elections in the last hour, without hand-overs: {count}");
    if count < REPEATED {
        return Ok(Outcome::ok(message));
    }
    let (mut findings, mut remedies) = (vec![message], Vec::new());
    for (finding, remedy) in likely_causes(replicas) {
        findings.push(finding);
        remedies.push(remedy);
    }
    remedies.push("See docs/runbook.md#neaprepeatedelections.");
    Ok(Outcome::warning(findings.join("; "), remedies.join(" ")))
}

/// Returns `None` if the replica does not count elections.
fn unplanned(replica: &Status) -> Option<u64> {
    let counts = replica.elections_last_hour.iter();
    let unplanned = counts.filter(|(cause, _)| *cause != "hand_over");
    unplanned
        .map(|(_, count)| *count)
        .reduce(u64::saturating_add)
}

/// Returns each cause with its remedy.
fn likely_causes(replicas: &[Status]) -> Vec<(String, &'static str)> {
    let count = |replica: &Status, cause: &str| {
        replica.elections_last_hour.get(cause).copied().unwrap_or(0)
    };
    let (mut causes, mut explained) = (Vec::new(), 0_u64);
    for (cause, finding, remedy) in [
        (
            "cpu",
            "too little CPU for",
            "Raise coordinator.resources.requests.cpu, and remove any CPU limit.",
        ),
        (
            "disk",
            "a slow disk of",
            "Use disks that sync within 50 ms.",
        ),
    ] {
        let mut slow = Vec::new();
        for replica in replicas.iter().filter(|replica| count(replica, cause) > 0) {
            explained = explained.saturating_add(count(replica, cause));
            slow.push(replica.name.as_deref().unwrap_or("a coordinator"));
        }
        if !slow.is_empty() {
            causes.push((
                format!("likely cause: {finding} {}", some_of(slow, ", ")),
                remedy,
            ));
        }
    }
    if replicas.iter().any(|replica| count(replica, "stopped") > 0) {
        causes.push((
            "likely cause: the leader's process ended".to_owned(),
            "See why the coordinators have restarted, with kubectl describe pod.",
        ));
    }
    // To the other replicas, a slow leader is like one that is cut off.
    if replicas
        .iter()
        .any(|replica| count(replica, "network") > explained)
    {
        causes.push((
            "likely cause: the network, or the leader's node".to_owned(),
            "Check the network between the coordinators, or raise coordinator.raftLease.",
        ));
    }
    causes
}
