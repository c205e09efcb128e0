//! Gets the history from the other replicas after each start.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::history::copy;
use crate::http::HttpState;
use crate::peer_reader::Reader;
use crate::values;

/// Interval between checks whether this replica has joined the cluster.
const JOIN_CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Minimum time between two copies of the values. Reports may be missed because the leader is overloaded.
const COPY_INTERVAL: Duration = Duration::from_secs(60);

/// Gets the history from the other replicas.
pub struct HistoryCopier {
    /// This replica.
    pub state: HttpState,
    /// Returns `host:port` of a member's HTTP API, from its address for peers.
    pub http_address: Box<dyn Fn(&str) -> String + Send + Sync>,
    /// File with a token for that API.
    pub token_file: PathBuf,
}

impl std::fmt::Debug for HistoryCopier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("HistoryCopier")
    }
}

impl HistoryCopier {
    /// Returns a task that copies the history, and later the values again whenever reports were missed. From this call
    /// on, the replica is not ready until it has the values, and the changes of ScaledObjects from its disk or from the copy.
    pub fn start(self: Arc<Self>) -> impl Future<Output = ()> {
        let history = self.state.replica.history();
        history.start_copy();
        history.values().set_awaits_copy(true);
        async move {
            let state = &self.state;
            state.cache.wait_until_synced().await;
            let addresses = self.other_members().await;
            let (history, targets) = (state.replica.history(), state.cache.target_keys());
            let (clock, values) = (&*state.clock, history.values());
            let reader = Reader::new(&self.token_file, clock);
            let copying_values = async {
                values::copy(values, &addresses, &reader).await;
                loop {
                    values.needs_copy.notified().await;
                    values::copy(values, &self.other_members().await, &reader).await;
                    clock.sleep_until(clock.boottime() + COPY_INTERVAL).await;
                }
            };
            let ((), ()) = tokio::join!(
                copy(history, &targets, addresses.clone(), &reader),
                copying_values
            );
        }
    }

    /// Waits until this replica is a voter, and returns the addresses of the other members.
    pub async fn other_members(&self) -> Vec<String> {
        let clock = &self.state.clock;
        loop {
            let status = self.state.consensus.status();
            if status.is_voter {
                let members = &status.members;
                let own = members.iter().find(|own| Some(own.node) == status.node);
                // The member that this one replaces has the same name.
                let others = members
                    .iter()
                    .filter(|member| own.is_none_or(|own| own.name != member.name));
                return others
                    .map(|member| (self.http_address)(&member.address))
                    .collect();
            }
            clock
                .sleep_until(clock.boottime() + JOIN_CHECK_INTERVAL)
                .await;
        }
    }
}
