//! Moves leadership away from a replica that cannot read the API server.

use std::sync::Arc;
use std::time::Duration;

use kube::Client;
use neap_cluster::{ClusterCache, MAX_TIMER_DELAY};
use neap_consensus::{Consensus, HandOverError};
use neap_units::clock::Clock;
use tokio_util::sync::CancellationToken;

/// Interval between probes, and the timeout of one.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// A replica that has had no answer for this time no longer vouches for the addresses of pods.
const CUT_OFF_AFTER: Duration = Duration::from_secs(6);
/// A leader that has been unfit for this time hands over.
const HAND_OVER_AFTER: Duration = Duration::from_secs(10);

/// Checks every 2 s whether this replica is fit to lead: the API server answers, and all objects are listed and watched.
///
/// Other replicas do not hand leadership over to an unfit one. If this replica leads, it hands over after 10 s, unless
/// all others are unfit too.
pub struct ApiServerProbe {
    client: Client,
    cache: Arc<ClusterCache>,
    consensus: Consensus,
    clock: Arc<dyn Clock>,
}

impl ApiServerProbe {
    /// Creates a probe for the replica `consensus`, whose objects are in `cache`.
    pub fn new(
        client: Client,
        cache: Arc<ClusterCache>,
        consensus: Consensus,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self {
            client,
            cache,
            consensus,
            clock,
        }
    }

    /// Runs until `stop` is cancelled.
    pub async fn run(self, stop: CancellationToken) {
        stop.run_until_cancelled(self.probe_repeatedly()).await;
    }

    async fn probe_repeatedly(&self) {
        // This replica could start only because it reached the API server.
        let mut last_fit = self.clock.boottime();
        let mut last_answer = last_fit;
        let mut is_fit = true;
        loop {
            let started = self.clock.boottime();
            let has_access = self.probe().await;
            let listed = self.cache.is_served();
            let now = self.clock.boottime();
            if has_access {
                last_answer = now;
            }
            self.cache
                .set_cut_off(now.since(last_answer) >= CUT_OFF_AFTER);
            let was_fit = is_fit;
            is_fit = has_access && listed;
            if is_fit {
                last_fit = now;
            }
            if is_fit != was_fit {
                self.consensus.set_fit(is_fit);
                tracing::info!(is_fit, has_access, listed, "fitness to lead changed");
            }
            let is_leader = self.consensus.leadership().borrow().is_self;
            if is_leader && now.since(last_fit) >= HAND_OVER_AFTER {
                self.hand_over().await;
            }
            self.clock.sleep_until(started + PROBE_INTERVAL).await;
        }
    }

    /// Returns whether the API server responds without a server error, and accepts this replica's token.
    ///
    /// A 401 concerns only this replica: its pod may have been deleted while its process still runs. Such a leader can
    /// neither scale nor renew the Lease, so it has to hand over. Any other 4xx would be the same for its successor.
    async fn probe(&self) -> bool {
        let started = self.clock.boottime();
        let timeout = async {
            self.clock.sleep_until(started + PROBE_INTERVAL).await;
            // A leader that is only overloaded should stay, because its successor would get the same load.
            if self.clock.boottime().since(started) > PROBE_INTERVAL + MAX_TIMER_DELAY {
                self.clock.sleep_until(started + CUT_OFF_AFTER).await;
            }
        };
        tokio::select! {
            biased;
            response = self.client.apiserver_version() => match response {
                Ok(_) => true,
                Err(kube::Error::Api(status)) => !matches!(status.code, 401 | 500..),
                Err(_) => false,
            },
            () = timeout => false,
        }
    }

    async fn hand_over(&self) {
        match self.consensus.hand_over().await {
            Ok(to) => {
                tracing::warn!(%to, unfit_for = ?HAND_OVER_AFTER, "cannot read the API server; leadership was handed over")
            }
            // No other replica can read it either.
            Err(HandOverError::NoSuccessor) => {}
            Err(error) => {
                tracing::warn!(%error, "cannot read the API server, and leadership cannot be handed over")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use neap_cluster::ObjectKind;
    use neap_fakes::ApiServer;
    use neap_replicas::Replicas;
    use neap_units::clock::{BootTime, ManualClock};
    use serde_json::json;

    use super::*;

    const VERSION: &str = "/version";

    fn serve_version(server: &ApiServer) {
        server.get(
            VERSION,
            json!({"major": "1", "minor": "36", "gitVersion": "v1.36.0", "gitCommit": "", "gitTreeState": "",
                   "buildDate": "", "goVersion": "", "compiler": "", "platform": ""}),
        );
    }

    /// Advances the clock until `condition` holds. After each step it waits until every replica has sent a probe.
    async fn advance_until(
        clock: &ManualClock,
        servers: &[ApiServer],
        mut condition: impl FnMut() -> bool,
    ) {
        let deadline = Duration::from_secs(60);
        let probes = || {
            let counts = servers.iter().map(|server| server.count(VERSION));
            counts.collect::<Vec<_>>()
        };
        let advancing = async {
            while !condition() {
                let before = probes();
                clock.advance(PROBE_INTERVAL);
                while probes()
                    .iter()
                    .zip(&before)
                    .any(|(count, before)| count == before)
                {
                    tokio::time::sleep(Duration::from_millis(2)).await;
                }
            }
        };
        let result = tokio::time::timeout(deadline, advancing).await;
        assert!(
            result.is_ok(),
            "not within {deadline:?}; probes {:?}",
            probes()
        );
    }

    fn synced_cache() -> Arc<ClusterCache> {
        let cache = Arc::new(ClusterCache::new());
        for kind in ObjectKind::ALL {
            cache.mark_synced(kind);
        }
        cache
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_leader_without_an_api_server_hands_over_to_a_replica_that_can_read_one() {
        let replicas = Replicas::formed(3).await;
        let clock = ManualClock::new(BootTime::from_micros(0), jiff::Timestamp::UNIX_EPOCH);
        let caches = [synced_cache(), synced_cache(), synced_cache()];
        let members = replicas.members().iter().zip(&caches);
        let servers: Vec<ApiServer> = members
            .map(|(member, cache)| {
                let (server, client) = ApiServer::new();
                serve_version(&server);
                let (cache, clock) = (cache.clone(), Arc::new(clock.clone()));
                let probe = ApiServerProbe::new(client, cache, member.clone(), clock);
                tokio::spawn(probe.run(CancellationToken::new()));
                server
            })
            .collect();
        let all_probed = || servers.iter().all(|server| server.count(VERSION) > 2);
        advance_until(&clock, &servers, all_probed).await;

        // No replica reaches the API server: the leader stays.
        let first = replicas.leader().await;
        servers.iter().for_each(|server| server.fail(VERSION, 503));
        let before = servers[first].count(VERSION);
        let ten_probes_later = || servers[first].count(VERSION) > before + 10;
        advance_until(&clock, &servers, ten_probes_later).await;
        assert_eq!(replicas.leader().await, first);
        let is_outdated =
            |replica: usize| caches[replica].has_outdated_routes(BootTime::from_micros(0));
        assert!(is_outdated(first));

        // One of the followers reaches it again and becomes the leader.
        let other = (first + 1) % 3;
        serve_version(&servers[other]);
        advance_until(&clock, &servers, || replicas.leads(other)).await;
        assert!(!is_outdated(other));

        // All reach it again, but none can list pods: the leader stays.
        servers.iter().for_each(serve_version);
        for cache in &caches {
            cache.mark_failing(ObjectKind::Pods, BootTime::from_micros(0), "no response");
        }
        let before = servers[other].count(VERSION);
        let ten_probes_later = || servers[other].count(VERSION) > before + 10;
        advance_until(&clock, &servers, ten_probes_later).await;
        assert_eq!(replicas.leader().await, other);

        // One of the followers can list them again and becomes the leader.
        caches[first].mark_recovered(ObjectKind::Pods);
        advance_until(&clock, &servers, || replicas.leads(first)).await;
    }

    #[tokio::test]
    async fn a_process_that_lacks_cpu_time_waits_longer_for_the_answer() {
        let replicas = Replicas::formed(1).await;
        let (server, client) = ApiServer::new();
        serve_version(&server);
        let clock = ManualClock::new(BootTime::from_micros(0), jiff::Timestamp::UNIX_EPOCH);
        let member = replicas.members()[0].clone();
        let probe = ApiServerProbe::new(client, synced_cache(), member, Arc::new(clock.clone()));
        for (delay, is_answered) in [(Duration::ZERO, false), (2 * MAX_TIMER_DELAY, true)] {
            // The server shares the only thread, so it answers only when this test waits.
            let mut probing = Box::pin(probe.probe());
            assert_eq!(probing.as_mut().now_or_never(), None);
            clock.advance(PROBE_INTERVAL + delay);
            assert_eq!(probing.await, is_answered);
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn only_server_errors_and_a_refused_token_fail_the_probe() {
        let replicas = Replicas::formed(1).await;
        let (server, client) = ApiServer::new();
        let clock = ManualClock::new(BootTime::from_micros(0), jiff::Timestamp::UNIX_EPOCH);
        let member = replicas.members()[0].clone();
        let probe = ApiServerProbe::new(client, synced_cache(), member, Arc::new(clock));
        server.fail(VERSION, 403);
        assert!(probe.probe().await);
        for code in [401, 500] {
            server.fail(VERSION, code);
            assert!(!probe.probe().await, "{code}");
        }
    }
}
