//! Slow members, and members with different timings.

use std::sync::Arc;
use std::time::Duration;

use neap_consensus::{ElectionCause, Timings, leader_view_channel, publish_leader_view};

use crate::common::Cluster;
use crate::common::cluster::wait;
use crate::common::list::command;

/// Starts all replicas, and returns the leader.
async fn start(cluster: &mut Cluster, leases: &[Duration]) -> usize {
    for (replica, lease) in leases.iter().enumerate() {
        cluster.replicas[replica].timings.lease = *lease;
        cluster.open(replica).await;
    }
    cluster.wait_voters(leases.len()).await
}

/// The disk hangs until the result is dropped.
fn hang_disk(cluster: &Cluster, replica: usize) -> std::sync::mpsc::Sender<()> {
    let (hung, released) = std::sync::mpsc::channel::<()>();
    let released = std::sync::Mutex::new(released);
    *cluster.replicas[replica].before_commit.lock().unwrap() = Some(Arc::new(move || {
        released.lock().unwrap().recv().unwrap_err();
        Ok(())
    }));
    hung
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_goes_on_after_a_lapse_of_its_lease() {
    let mut cluster = Cluster::new(3);
    let leader = start(&mut cluster, &[Timings::LONGEST_LEASE; 3]).await;
    let member = cluster.member(leader).clone();
    let (id, sender) = (member.tenure().unwrap(), leader_view_channel(&member));
    let view = sender.subscribe();
    tokio::spawn(publish_leader_view(member.clone(), sender));

    cluster.links.isolate(leader, 3);
    member.lease_ended(id).await;
    // Long enough for openraft's own timer.
    tokio::time::sleep(Timings::LONGEST_LEASE + Duration::from_millis(500)).await;
    assert_eq!(view.borrow().own_leadership(), Some(id));
    let (proposed, lease, ()) = tokio::join!(
        member.propose(1, command(7)),
        member.await_lease(id),
        async { cluster.links.heal() }
    );
    proposed.unwrap();
    assert_eq!(lease.unwrap().leader(), id);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_is_as_short_as_its_majority_grants_it() {
    let mut cluster = Cluster::new(3);
    let (short, long) = (Timings::SHORTEST_LEASE, Timings::LONGEST_LEASE);
    assert_eq!(start(&mut cluster, &[long, short, long]).await, 0);
    cluster.links.isolate(1, 3);
    wait("the long lease", || {
        cluster
            .member(0)
            .lease()
            .filter(|lease| lease.remaining > short)
    })
    .await;
    cluster.links.heal();
    cluster.links.isolate(2, 3);
    tokio::time::sleep(long).await;
    let lease = wait("a lease", || cluster.member(0).lease()).await;
    assert!(lease.remaining < short, "{lease:?}");
    cluster.links.heal();
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_disks_cause_no_election() {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.member(cluster.wait_leader().await);
    let term = leader.status().term;
    for replica in &cluster.replicas {
        *replica.before_commit.lock().unwrap() = Some(Arc::new(|| {
            std::thread::sleep(Duration::from_millis(700));
            Ok(())
        }));
    }
    for value in 0..4 {
        leader.propose(1, command(value)).await.unwrap();
    }
    assert_eq!(leader.status().term, term);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_is_replaced_if_its_majority_needs_its_hung_disk() {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.wait_leader().await;
    let hung = hang_disk(&cluster, leader);
    cluster.links.cut(leader, (leader + 1) % 3);

    cluster.propose(7).await;
    assert_ne!(cluster.wait_leader().await, leader);
    drop(hung);
    cluster.links.heal();
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_is_not_removed_if_the_majority_would_need_a_hung_disk() {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.wait_leader().await;
    let leaving = cluster.member((leader + 1) % 3).status().node.unwrap();
    let hung = hang_disk(&cluster, (leader + 2) % 3);
    cluster.propose(1).await;
    // Until its last answer is too old to count.
    tokio::time::sleep(cluster.replicas[leader].timings.lease + Duration::from_secs(3)).await;

    let error = cluster.member(leader).remove(leaving).await.unwrap_err();
    assert!(error.to_string().contains("does not answer"), "{error}");
    cluster.propose(2).await;
    drop(hung);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_removal_does_not_succeed_before_the_first_is_committed() {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.wait_leader().await;
    let leaving = cluster.member((leader + 1) % 3).status().node.unwrap();
    let hung = hang_disk(&cluster, (leader + 2) % 3);

    for _ in 0..2 {
        cluster.member(leader).remove(leaving).await.unwrap_err();
    }
    drop(hung);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_with_a_hung_disk_goes_on_if_nobody_can_replace_it() {
    let cluster = Cluster::formed(2).await;
    let leader = cluster.wait_leader().await;
    let (member, hung) = (cluster.member(leader), hang_disk(&cluster, leader));
    let id = member.tenure().unwrap();

    member.propose(1, command(7)).await.unwrap_err();
    member.tenure_ended(id).await;
    assert_eq!(wait("a lease", || member.lease()).await.leader(), id);
    drop(hung);
    cluster.shutdown().await;
}

#[test]
fn heartbeats_do_not_wait_for_the_runtime_of_the_caller() {
    let raft = tokio::runtime::Runtime::new().unwrap();
    let caller = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    caller.unwrap().block_on(async {
        let (mut cluster, timings) = (Cluster::new(3), Timings::default());
        cluster.runtime = Some(raft.handle().clone());
        let leader = start(&mut cluster, &[timings.lease; 3]).await;
        let id = cluster.member(leader).tenure().unwrap();
        std::thread::sleep(timings.election_timeout() + timings.lease);
        assert_eq!(cluster.member(leader).tenure(), Some(id));
        cluster.shutdown().await;
    });
}

#[test]
fn a_leader_hands_over_if_the_runtime_of_its_caller_is_stuck() {
    let raft = tokio::runtime::Runtime::new().unwrap();
    let mut cluster = raft.block_on(async { Cluster::new(3) });
    cluster.runtime = Some(raft.handle().clone());
    // It runs no task outside of `block_on`.
    let stuck = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    stuck.block_on(cluster.open(0));
    raft.block_on(async {
        cluster.open(1).await;
        cluster.open(2).await;
        wait("an election for lack of CPU", || {
            let mut counts = cluster.member(0).status().elections.into_iter();
            counts.find(|count| count.cause == ElectionCause::Cpu && count.total > 0)
        })
        .await;
        assert_ne!(cluster.wait_leader().await, 0);
        cluster.shutdown().await;
    });
}
