//! The first phase of scaling to zero. Reports are up to 100 ms old, so a request may be on its way to a pod that seems
//! idle. All interceptors first stop using the pods, and confirm that they have reported every request.

use std::sync::Arc;

use neap_proto::http::{self, coordinator_message::Message};
use neap_triggers::RouteId;
use neap_units::ObjectKey;
use neap_units::clock::BootTime;
use tokio::sync::oneshot;

use super::store::RequestStore;

/// Routes whose new requests wait in the interceptors. If the pods neither end nor are [resumed](Self::resume), for example
/// because this leader fails, the interceptors use them again after 10 seconds.
#[derive(Debug)]
pub struct Drain {
    store: Arc<RequestStore>,
    routes: Vec<RouteId>,
    confirmations: Vec<oneshot::Receiver<()>>,
    decided_at: BootTime,
}

impl Drain {
    /// Drains the routes of a target that had no requests at `decided_at`. Returns `None` if it has no routes.
    pub fn start(
        store: &Arc<RequestStore>,
        target: &ObjectKey,
        decided_at: BootTime,
    ) -> Option<Self> {
        let mut state = store.state.lock();
        let routes = state.routes_of(target);
        let mut confirmations = Vec::new();
        for route in &routes {
            state.drains += 1;
            let id = state.drains;
            for interceptor in state.interceptors.values_mut() {
                let Some(queue) = &interceptor.drain_queue else {
                    continue;
                };
                let (confirm, confirmation) = oneshot::channel();
                confirmations.push(confirmation);
                let unconfirmed = &mut interceptor.unconfirmed_drains;
                unconfirmed.retain(|_, confirm| !confirm.is_closed());
                let route = route.to_string();
                if queue
                    .try_send(Message::Drain(http::Drain { route, id }))
                    .is_ok()
                {
                    unconfirmed.insert(id, confirm);
                }
            }
        }
        (!routes.is_empty()).then(|| Self {
            store: store.clone(),
            routes,
            confirmations,
            decided_at,
        })
    }

    /// Waits for all interceptors. Returns whether none has had a request since the decision. The caller limits the time.
    pub async fn is_idle(&mut self) -> bool {
        for confirmation in self.confirmations.drain(..) {
            if confirmation.await.is_err() {
                return false;
            }
        }
        let state = self.store.state.lock();
        self.routes.iter().all(|route| {
            let last_request = state.routes.get(route).and_then(|route| route.last_request);
            last_request < Some(self.decided_at)
                && state.reports(route).all(|report| report.in_flight == 0)
        })
    }

    /// Lets the interceptors use the pods again.
    pub fn resume(self) {
        let state = self.store.state.lock();
        for queue in state
            .interceptors
            .values()
            .filter_map(|one| one.drain_queue.as_ref())
        {
            for route in self.routes.iter().map(ToString::to_string) {
                // Without the message, the drain ends by itself.
                let _ = queue.try_send(Message::Resume(http::Resume { route }));
            }
        }
    }
}
