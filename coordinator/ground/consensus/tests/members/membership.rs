//! Members that join, leave and lose their disks.

use std::time::Duration;

use crate::common::Cluster;
use crate::common::certificates::Authority;
use crate::common::cluster::{DEADLINE, wait};
use crate::common::list::command;
use neap_consensus::{
    LeaveError, NodeId, OpenError, ProposeError, RecoverError, RemoveError, Role, VoterState,
    recover,
};
use tokio::time::Instant;

/// The index of no replica, for the network.
const UNREACHABLE: usize = usize::MAX;

fn node_id(cluster: &Cluster, replica: usize) -> u64 {
    cluster.member(replica).status().node.unwrap().0
}

/// Removes a member through the current leader. Repeats failed attempts.
async fn remove(cluster: &Cluster, stopped: u64) {
    let deadline = Instant::now() + DEADLINE;
    loop {
        let leader = cluster.wait_leader().await;
        match cluster.member(leader).remove(NodeId(stopped)).await {
            Ok(()) => return,
            Err(error) => assert!(Instant::now() < deadline, "{error}"),
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_grows_from_one_member_to_five_and_shrinks_to_one() {
    let mut cluster = Cluster::formed(1).await;
    cluster.propose(0).await;
    for replica in 1..5 {
        cluster.add_replica();
        cluster.expected = replica + 1;
        cluster.open(replica).await;
        cluster.wait_voters(replica + 1).await;
        cluster.propose(replica as u64).await;
    }
    assert_eq!(cluster.wait_equal().await, [0, 1, 2, 3, 4]);
    // Highest index first, as a StatefulSet does. Each of them may be the leader.
    for replica in (1..5).rev() {
        let leaving = cluster.member(replica).clone();
        leaving.leave(DEADLINE).await.unwrap();
        cluster.close(replica).await;
        cluster.wait_voters(replica).await;
        cluster.propose(10 + replica as u64).await;
    }
    assert_eq!(cluster.wait_equal().await, [0, 1, 2, 3, 4, 14, 13, 12, 11]);
    assert_eq!(
        cluster.member(0).leave(DEADLINE).await,
        Err(LeaveError::LastVoter)
    );
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn several_members_can_join_at_the_same_time() {
    let mut cluster = Cluster::formed(1).await;
    for replica in 1..5 {
        cluster.add_replica();
        cluster.expected = replica + 1;
    }
    for replica in 1..5 {
        cluster.open(replica).await;
    }
    cluster.wait_voters(5).await;
    cluster.propose(1).await;
    assert_eq!(cluster.wait_equal().await, [1]);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_can_leave() {
    let mut cluster = Cluster::formed(3).await;
    cluster.propose(1).await;
    let leader = cluster.wait_leader().await;
    cluster
        .member(leader)
        .clone()
        .leave(DEADLINE)
        .await
        .unwrap();
    cluster.close(leader).await;
    cluster.wait_voters(2).await;
    cluster.propose(2).await;
    assert_eq!(cluster.wait_equal().await, [1, 2]);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_removes_dead_members_one_by_one() {
    let mut cluster = Cluster::formed(5).await;
    cluster.propose(1).await;
    let leader = cluster.wait_leader().await;
    let others: Vec<usize> = (0..5).filter(|replica| *replica != leader).collect();
    assert_eq!(
        cluster
            .member(leader)
            .remove(NodeId(node_id(&cluster, leader)))
            .await,
        Err(RemoveError::Itself)
    );
    let stopped = [node_id(&cluster, others[0]), node_id(&cluster, others[1])];
    assert_eq!(
        cluster.member(others[2]).remove(NodeId(stopped[0])).await,
        Err(RemoveError::NotLeader)
    );
    cluster.close(others[0]).await;
    cluster.close(others[1]).await;
    for (left, id) in [(4, stopped[0]), (3, stopped[1])] {
        remove(&cluster, id).await;
        cluster.wait_voters(left).await;
    }
    // Three members remain, so one more may stop.
    cluster.close(others[2]).await;
    cluster.propose(2).await;
    assert_eq!(cluster.wait_equal().await, [1, 2]);
    // Removing a former member again succeeds.
    remove(&cluster, stopped[0]).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_member_can_leave_if_the_rest_has_no_majority() {
    let mut cluster = Cluster::formed(3).await;
    cluster.propose(1).await;
    let leader = cluster.wait_leader().await;
    let (stays, stopped) = ((leader + 1) % 3, (leader + 2) % 3);
    let stopped_id = NodeId(node_id(&cluster, stopped));
    cluster.close(stopped).await;
    wait("the stopped member to be silent for 3 s", || {
        let replica = cluster.leader()?;
        let members = cluster.member(replica).status().members;
        let mut silent = members
            .into_iter()
            .filter(|member| member.node == stopped_id)
            .map(|member| member.last_ack);
        let silent = silent
            .next()?
            .is_none_or(|ago| ago > Duration::from_secs(3));
        silent.then_some(())
    })
    .await;
    let leaving = cluster.member(stays).clone();
    let refused = leaving.leave(Duration::from_secs(1)).await;
    assert!(
        matches!(&refused, Err(LeaveError::Timeout { .. })),
        "{refused:?}"
    );
    assert_eq!(leaving.status().members.len(), 3);
    // After the stopped member is removed, the other one can leave.
    remove(&cluster, stopped_id.0).await;
    cluster.wait_voters(2).await;
    leaving.leave(DEADLINE).await.unwrap();
    cluster.close(stays).await;
    cluster.wait_voters(1).await;
    cluster.propose(2).await;
    assert_eq!(cluster.wait_equal().await, [1, 2]);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_lost_its_disk_joins_with_a_new_id() {
    let mut cluster = Cluster::formed(3).await;
    for lost in 0..3 {
        cluster.propose(lost as u64).await;
        let before = node_id(&cluster, lost);
        cluster.close(lost).await;
        std::fs::remove_dir_all(&cluster.replicas[lost].dir).unwrap();
        cluster.open(lost).await;
        cluster.wait_voters(3).await;
        let after = node_id(&cluster, lost);
        assert!(after > before, "{before} became {after}");
        let leader = cluster.wait_leader().await;
        let known = cluster.member(leader).status().members;
        assert!(
            known.iter().all(|member| member.node.0 != before),
            "{known:?}"
        );
    }
    assert_eq!(cluster.wait_equal().await, [0, 1, 2]);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_former_member_that_returns_with_its_disk_keeps_its_id() {
    let mut cluster = Cluster::formed(3).await;
    cluster.propose(1).await;
    let before = node_id(&cluster, 2);
    cluster.member(2).clone().leave(DEADLINE).await.unwrap();
    cluster.close(2).await;
    cluster.wait_voters(2).await;
    cluster.propose(2).await;
    cluster.open(2).await;
    cluster.wait_voters(3).await;
    assert_eq!(node_id(&cluster, 2), before);
    assert_eq!(cluster.wait_equal().await, [1, 2]);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_member_without_its_disk_joins_the_leaving_members() {
    let mut cluster = Cluster::formed(3).await;
    cluster.propose(1).await;
    cluster.close(0).await;
    std::fs::remove_dir_all(&cluster.replicas[0].dir).unwrap();
    // From now on only this replica is expected. The others still run and have the state.
    cluster.expected = 1;
    cluster.open(0).await;
    cluster.wait_voters(3).await;
    for replica in [2, 1] {
        let leaving = cluster.member(replica).clone();
        leaving.leave(DEADLINE).await.unwrap();
        cluster.close(replica).await;
        cluster.wait_voters(replica).await;
    }
    assert_eq!(cluster.wait_equal().await, [1]);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leaving_members_that_stop_delay_a_new_cluster_no_longer_than_a_minority() {
    let mut cluster = Cluster::formed(3).await;
    cluster.propose(1).await;
    let old_cluster = cluster.member(2).status().cluster;
    for replica in [0, 1] {
        cluster.close(replica).await;
    }
    std::fs::remove_dir_all(&cluster.replicas[0].dir).unwrap();
    cluster.expected = 1;
    cluster.form_without_minority_after = Duration::from_millis(1_500);
    cluster.open(0).await;
    // Long enough to form a cluster if no other member were running.
    tokio::time::sleep(Duration::from_millis(1_000)).await;
    assert_eq!(cluster.member(0).status().role, Role::Joining);
    cluster.close(2).await;
    cluster.wait_voters(1).await;
    assert_ne!(cluster.member(0).status().cluster, old_cluster);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_that_leave_together_hand_leadership_to_the_remaining_one() {
    let mut cluster = Cluster::formed(3).await;
    cluster.propose(1).await;
    let leader = cluster.wait_leader().await;
    let (stays, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let (one, two) = tokio::join!(
        cluster.member(leader).leave(DEADLINE),
        cluster.member(other).leave(DEADLINE)
    );
    assert_eq!((one, two), (Ok(()), Ok(())));
    cluster.close(leader).await;
    cluster.close(other).await;
    assert_eq!(cluster.wait_voters(1).await, stays);
    cluster.propose(2).await;
    assert_eq!(cluster.wait_equal().await, [1, 2]);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreachable_learner_is_not_made_a_voter() {
    let mut cluster = Cluster::formed(1).await;
    let new = cluster.add_replica();
    cluster.expected = 2;
    // The new replica can reach the leader, but the leader cannot connect to it.
    let address = cluster.replicas[new].address.to_string();
    cluster.links.register(address, UNREACHABLE);
    cluster.links.cut(0, UNREACHABLE);
    cluster.open(new).await;
    wait("a learner", || {
        (cluster.member(0).status().members.len() == 2).then_some(())
    })
    .await;
    // Longer than a lease. If the new replica were a voter, the leader would lose its lease.
    for value in 0..10 {
        tokio::time::sleep(Duration::from_millis(200)).await;
        let proposed = cluster.member(0).propose(1, command(value)).await;
        proposed.expect("the leader is the only voter");
    }
    let members = cluster.member(0).status().members;
    assert!(members.iter().any(|member| !member.voter), "{members:?}");
    cluster.links.heal();
    cluster.wait_voters(2).await;
    assert_eq!(cluster.wait_equal().await, (0..10).collect::<Vec<u64>>());
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_learner_neither_replaces_a_voter_nor_holds_up_other_changes() {
    let mut cluster = Cluster::formed(3).await;
    cluster.close(2).await;
    let (disk, address) = (cluster.replicas[2].dir.clone(), cluster.replicas[2].address);
    // A successor with an empty disk, which no leader can reach.
    cluster.replicas[2].dir = disk.with_extension("new");
    cluster.replicas[2].address = crate::common::address::next();
    let unreachable = cluster.replicas[2].address.to_string();
    cluster.links.register(unreachable, UNREACHABLE);
    cluster.links.cut(0, UNREACHABLE);
    cluster.links.cut(1, UNREACHABLE);
    cluster.open(2).await;
    wait("a learner", || {
        (cluster.member(0).status().members.len() == 4).then_some(())
    })
    .await;
    cluster.close(2).await;

    (cluster.replicas[2].dir, cluster.replicas[2].address) = (disk, address);
    cluster.open(2).await;
    // The learner is removed, within less than the time limit of a join.
    let removed = tokio::time::timeout(DEADLINE / 2, cluster.wait_voters(3));
    removed.await.unwrap();
    assert_eq!(cluster.member(2).status().stopped, None);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_reports_that_the_others_formed_another_cluster() {
    let mut cluster = Cluster::formed(3).await;
    cluster.propose(1).await;
    let old_cluster = cluster.member(2).status().cluster;
    for replica in 0..3 {
        cluster.close(replica).await;
    }
    for replica in &cluster.replicas[..2] {
        std::fs::remove_dir_all(&replica.dir).unwrap();
    }
    cluster.form_without_minority_after = Duration::from_millis(200);
    for replica in 0..2 {
        cluster.open(replica).await;
    }
    cluster.wait_voters(2).await;
    let new_cluster = cluster.member(0).status().cluster;
    cluster.open(2).await;
    let status = wait("the other cluster", || {
        let status = cluster.member(2).status();
        status.foreign_cluster.is_some().then_some(status)
    })
    .await;
    assert_eq!(
        (status.cluster, status.foreign_cluster),
        (old_cluster, Some(new_cluster))
    );
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_disk_of_a_replaced_member_is_not_used_again() {
    let mut cluster = Cluster::formed(3).await;
    cluster.propose(1).await;
    cluster.close(2).await;
    let old = cluster.replicas[2].dir.clone();
    let aside = old.with_extension("old");
    std::fs::rename(&old, &aside).unwrap();
    cluster.open(2).await;
    cluster.wait_voters(3).await;
    let replaced_by = node_id(&cluster, 2);
    cluster.close(2).await;
    std::fs::remove_dir_all(&old).unwrap();
    std::fs::rename(&aside, &old).unwrap();

    cluster.open(2).await;
    let stopped = cluster.member(2).clone();
    let reason = tokio::time::timeout(DEADLINE, stopped.stopped())
        .await
        .unwrap();
    assert!(
        reason.contains(&format!("replaced by member {replaced_by}")),
        "{reason}"
    );
    cluster.close(2).await;
    // The next start deletes the data and joins as a new member.
    cluster.open(2).await;
    cluster.wait_voters(3).await;
    assert!(node_id(&cluster, 2) > replaced_by);
    assert_eq!(cluster.wait_equal().await, [1]);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_format_is_the_latest_that_all_voters_can_read() {
    let mut cluster = Cluster::new(3);
    for replica in 0..3 {
        cluster.replicas[replica].format = if replica == 1 { 1 } else { 2 };
        cluster.open(replica).await;
    }
    let leader = cluster.wait_voters(3).await;
    assert_eq!(cluster.member(leader).format(), 1);
    cluster.close(1).await;
    cluster.replicas[1].format = 2;
    cluster.open(1).await;
    wait("format 2 everywhere", || {
        (0..3)
            .all(|replica| cluster.member(replica).format() == 2)
            .then_some(())
    })
    .await;
    let leader = cluster.wait_voters(3).await;
    let proposed = cluster.member(leader).propose(2, command(20)).await;
    proposed.expect("every voter reads format 2");
    // The rollback of one member lowers the format for all.
    cluster.close(1).await;
    cluster.replicas[1].format = 1;
    cluster.open(1).await;
    wait("format 1 everywhere", || {
        (0..3)
            .all(|replica| cluster.member(replica).format() == 1)
            .then_some(())
    })
    .await;
    let leader = cluster.wait_voters(3).await;
    let refused = cluster.member(leader).propose(2, command(21)).await;
    let expected = ProposeError::Format {
        format: 2,
        readable: 1,
    };
    assert_eq!(refused, Err(expected));
    cluster.propose(22).await;
    assert_eq!(cluster.wait_equal().await, [20, 22]);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_recovered_from_one_survivor_and_refuses_the_others() {
    let mut cluster = Cluster::formed(3).await;
    for value in 0..10 {
        cluster.propose(value).await;
    }
    cluster.wait_equal().await;
    let before = cluster.member(0).status().cluster;
    for replica in 0..3 {
        cluster.close(replica).await;
    }
    // The first two are lost, and the cluster is recovered from the third.
    let (dir, address) = (
        cluster.replicas[2].dir.clone(),
        cluster.replicas[2].address.to_string(),
    );
    let recovered = recover(&dir, &before, "member-2", &address).unwrap();
    let again = recover(&dir, &before, "member-2", &address).unwrap_err();
    assert!(
        matches!(&again, RecoverError::OtherCluster { found, .. } if *found == recovered.cluster),
        "{again}"
    );
    assert_eq!(recovered.previous_cluster, before);
    cluster.open(2).await;
    cluster.wait_voters(1).await;
    assert_eq!(cluster.wait_equal().await, (0..10).collect::<Vec<u64>>());
    cluster.propose(10).await;
    assert_eq!(cluster.member(2).status().cluster, recovered.cluster);
    assert!(cluster.member(2).status().term > 1_000);

    // The lost members return with disks of the old cluster. They must not continue it.
    for replica in 0..2 {
        cluster.open(replica).await;
    }
    for replica in 0..2 {
        let stopped = cluster.member(replica).clone();
        let reason = tokio::time::timeout(DEADLINE, stopped.stopped())
            .await
            .unwrap();
        assert!(reason.contains(&recovered.cluster), "{reason}");
        cluster.close(replica).await;
        // As the reason says, the next start removes their data, and they join as new members.
        cluster.open(replica).await;
    }
    cluster.wait_voters(3).await;
    assert_eq!(cluster.wait_equal().await, (0..=10).collect::<Vec<u64>>());
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_that_lost_their_disks_form_no_cluster_next_to_a_survivor() {
    let mut cluster = Cluster::formed(3).await;
    cluster.propose(1).await;
    cluster.wait_equal().await;
    // One of the lost disks is that of the first expected member, which would form a new cluster.
    let survivor = if cluster.wait_leader().await == 1 {
        2
    } else {
        1
    };
    let lost = [0, 3 - survivor];
    let before = cluster.member(survivor).status().cluster;
    cluster.form_without_minority_after = Duration::from_secs(3);
    for replica in lost {
        cluster.close(replica).await;
        std::fs::remove_dir_all(&cluster.replicas[replica].dir).unwrap();
    }
    for replica in lost {
        cluster.open(replica).await;
    }
    tokio::time::sleep(cluster.form_without_minority_after * 2).await;
    for replica in lost {
        let status = cluster.member(replica).status();
        assert_eq!(
            (status.node, status.role),
            (None, Role::Joining),
            "{replica}"
        );
        assert!(!status.is_voter);
    }
    assert!(
        cluster.member(survivor).status().is_voter,
        "according to its disk"
    );
    let others = cluster.member(survivor).ask_voters().await;
    assert_eq!(others.len(), 2, "{others:?}");
    for other in others {
        assert_eq!(other.state, Some(VoterState::Joining), "{}", other.name);
    }
    for replica in lost {
        cluster.close(replica).await;
    }
    cluster.close(survivor).await;
    let replica = &cluster.replicas[survivor];
    let (dir, name, address) = (replica.dir.clone(), replica.name.clone(), replica.address);
    let recovered = recover(&dir, &before, &name, &address.to_string()).unwrap();
    for replica in [survivor, lost[0], lost[1]] {
        cluster.open(replica).await;
    }
    cluster.wait_voters(3).await;
    for replica in 0..3 {
        let status = cluster.member(replica).status();
        assert_eq!(status.cluster, recovered.cluster, "{replica}");
        assert!(status.is_voter, "{replica}");
    }
    assert_eq!(cluster.wait_equal().await, [1]);
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_pause_of_the_first_member_does_not_count_as_the_silence_of_a_survivor() {
    let mut cluster = Cluster::formed(3).await;
    cluster.form_without_minority_after = Duration::from_secs(6);
    for replica in 0..3 {
        cluster.close(replica).await;
    }
    for replica in [1, 0] {
        std::fs::remove_dir_all(&cluster.replicas[replica].dir).unwrap();
        cluster.open(replica).await;
    }
    tokio::time::sleep(Duration::from_millis(300)).await;
    // The runtime has one thread, so this pauses its members.
    std::thread::sleep(cluster.form_without_minority_after);
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(cluster.member(0).status().role, Role::Joining);
    cluster.wait_voters(2).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_continues_after_a_snapshot_that_is_ahead_of_the_log() {
    let mut cluster = Cluster::new(3);
    cluster.snapshot_every = 20;
    for replica in 0..3 {
        cluster.open(replica).await;
    }
    cluster.wait_voters(3).await;
    cluster.propose(0).await;
    cluster.wait_equal().await;
    let before = cluster.member(2).status();
    cluster.close(2).await;
    let dir = cluster.replicas[2].dir.clone();
    let (log, old_log) = (dir.join("raft.redb"), dir.with_extension("log"));
    std::fs::copy(&log, &old_log).unwrap();
    // The others purge these entries, so the third receives a snapshot.
    for value in 1..100 {
        cluster.propose(value).await;
    }
    cluster.open(2).await;
    cluster.wait_equal().await;
    let after = cluster.member(2).status();
    assert!(after.snapshot_index > before.last_index, "{after:?}");
    for replica in 0..3 {
        cluster.close(replica).await;
    }
    // As if it had stopped after it had stored the snapshot, and before it removed the log from before.
    std::fs::rename(&old_log, &log).unwrap();

    let address = cluster.replicas[2].address.to_string();
    let recovered = recover(&dir, &before.cluster, "member-2", &address).unwrap();
    assert!(
        recovered.last_index >= after.snapshot_index,
        "{recovered:?}"
    );
    cluster.open(2).await;
    cluster.wait_voters(1).await;
    let values = cluster.wait_equal().await;
    assert!(values.len() > 1, "the snapshot is lost");
    let expected: Vec<u64> = (0..100).take(values.len()).collect();
    assert_eq!(values, expected, "nothing is missing or applied twice");
    cluster.propose(100).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_member_or_an_empty_directory_cannot_be_recovered() {
    let cluster = Cluster::formed(1).await;
    let dir = cluster.replicas[0].dir.clone();
    let refused = recover(&dir, "a.1", "member-0", "localhost:1").unwrap_err();
    assert!(
        matches!(refused, RecoverError::Open(OpenError::InUse { .. })),
        "{refused}"
    );
    let empty = tempfile::tempdir().unwrap();
    let refused = recover(empty.path(), "a.1", "member-0", "localhost:1").unwrap_err();
    assert!(matches!(refused, RecoverError::NoMember(_)), "{refused}");
    assert!(std::fs::read_dir(empty.path()).unwrap().next().is_none());
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_of_another_authority_is_refused() {
    let mut cluster = Cluster::formed(1).await;
    cluster.add_replica();
    cluster.expected = 2;
    let other_authority = Authority::new();
    // The member trusts the right authority, so only its own certificate is refused.
    let untrusted = other_authority.sign("member-1", cluster.authority.pem());
    cluster.replicas[1].tls.send_replace(untrusted);
    cluster.open(1).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(cluster.member(1).status().role, Role::Joining);
    assert_eq!(cluster.member(0).status().members.len(), 1);
    // With a certificate of the right authority it can join without a restart.
    let right = cluster.authority.sign("member-1", cluster.authority.pem());
    cluster.replicas[1].tls.send_replace(right);
    cluster.wait_voters(2).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_and_their_authority_can_change_while_members_run() {
    let mut cluster = Cluster::formed(3).await;
    cluster.propose(1).await;
    let next = Authority::new();
    let both = format!("{}{}", cluster.authority.pem(), next.pem());
    // First all members trust both authorities, then they get certificates of the new one.
    for replica in &cluster.replicas {
        replica
            .tls
            .send_replace(cluster.authority.sign(&replica.name, &both));
    }
    for replica in &cluster.replicas {
        replica.tls.send_replace(next.sign(&replica.name, &both));
    }
    // Invalid certificates are ignored, and the previous ones stay in use.
    let broken = std::sync::Arc::new(neap_consensus::PeerTls {
        ca: both.clone(),
        certificate: "not a certificate".into(),
        key: "not a key".into(),
    });
    cluster.replicas[0].tls.send_replace(broken);
    // Restarting the members opens new connections.
    for replica in 0..3 {
        cluster.close(replica).await;
        let name = cluster.replicas[replica].name.clone();
        if replica == 0 {
            cluster.replicas[0]
                .tls
                .send_replace(next.sign(&name, &both));
        }
        cluster.open(replica).await;
        cluster.wait_leader().await;
    }
    cluster.propose(2).await;
    assert_eq!(cluster.wait_equal().await, [1, 2]);
    cluster.shutdown().await;
}
