//! Sends the history to replicas of the release 1e8d02b, which do not copy it.
//!
//! In a rollback onto empty disks, the leader's reports are their only source. So a replica that stops repeats the last
//! report to them, with the whole history as its changes. It need not lead, and a rolling update stops it only once the
//! replaced replicas are ready to read.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use neap_consensus::{Consensus, NodeId};
use neap_units::ObjectKey;

use crate::history::{DecisionRow, History, LoggedDecision};
use crate::report_replica::LeaderReport;

/// How often each change is sent. A replica reads only the latest report, which may be one of the leader.
const PASSES: usize = 3;
/// Time for the receiver to read one report before the next replaces it.
const PAUSE: Duration = Duration::from_millis(100);
/// A report takes no further changes once they have this size, in bytes.
const BYTES_PER_REPORT: usize = 4 << 20;

/// Sends `history` to the voters that run an earlier release.
pub async fn relay_history(consensus: &Consensus, history: &History) {
    let voters = consensus.voters_of_earlier_releases().await;
    if !voters.is_empty() {
        relay_to(consensus, history, &voters).await;
    }
}

async fn relay_to(consensus: &Consensus, history: &History, voters: &[NodeId]) {
    for _ in 0..PASSES {
        let mut unsent = history.all();
        while !unsent.is_empty() {
            // Read each time, because the receivers ignore the report of a former leader.
            let Some(last) = consensus.last_broadcast().borrow().clone() else {
                return;
            };
            let Ok(mut report) = LeaderReport::decode(&last.payload) else {
                return;
            };
            report.changes.extend(next_part(&mut unsent));
            let payload = report.encode();
            let relay = |to| consensus.relay_broadcast(to, last.leader, payload.clone());
            let arrivals = join_all(voters.iter().copied().map(relay));
            if !arrivals.await.contains(&true) {
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Takes the changes for one report.
fn next_part(unsent: &mut Vec<(ObjectKey, Arc<LoggedDecision>)>) -> Vec<DecisionRow> {
    let (mut part, mut bytes) = (Vec::new(), 0);
    while bytes < BYTES_PER_REPORT
        && let Some((key, change)) = unsent.pop()
    {
        if let Some(row) = change.to_row(&key) {
            bytes += row.decision.len();
            part.push(row);
        }
    }
    part
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use neap_fakes::Replicas;

    use super::*;

    fn row(at_micros: i64, bytes: usize) -> DecisionRow {
        DecisionRow {
            key: ObjectKey::new("ns", "a"),
            at_micros,
            desired: 1,
            decision: " ".repeat(bytes),
        }
    }

    #[test]
    fn a_large_history_is_sent_in_parts() {
        let history = History::default();
        for at_micros in 0..6 {
            history.record_received(row(at_micros, BYTES_PER_REPORT / 4));
        }
        let mut unsent = history.all();
        let parts = [(); 3].map(|()| next_part(&mut unsent).len());
        assert_eq!(parts, [4, 2, 0]);
    }

    #[tokio::test]
    async fn a_follower_relays_its_history_in_the_report_of_the_leader() {
        let replicas = Replicas::formed(3).await;
        let leader = replicas.leader().await;
        let [leader, sender, receiver] = [0, 1, 2].map(|n| &replicas.members()[(leader + n) % 3]);
        assert_eq!(sender.voters_of_earlier_releases().await, []);
        let report = LeaderReport {
            status: "of the leader".to_owned(),
            ..LeaderReport::default()
        };
        leader.broadcast(report.encode());
        let last = |member: &Consensus| member.last_broadcast().borrow().clone();
        let has_arrived = || last(sender).is_some() && last(receiver).is_some();
        replicas.wait_until(has_arrived).await;

        let history = History::default();
        history.record_received(row(1, 10));
        history.record_received(row(2, 10));
        relay_to(sender, &history, &[receiver.status().node.unwrap()]).await;

        let relayed = last(receiver).unwrap();
        assert_eq!(relayed.leader, last(sender).unwrap().leader);
        let relayed = LeaderReport::decode(&relayed.payload).unwrap();
        assert_eq!(relayed.status, report.status);
        let times: BTreeSet<i64> = relayed.changes.iter().map(|row| row.at_micros).collect();
        assert_eq!(times, [1, 2].into());
    }
}
