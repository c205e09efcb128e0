//! The endpoints of a route, and how many requests each one handles.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

use super::service_slot::ServiceSlot;
use crate::upstream::{Endpoint, Transport};

/// Slow start: the limit of a new endpoint doubles after each period, in ticks. Pods that start later thus find requests that
/// still wait. It ends, because a target is an average, and the workload may be at its maximum.
const SLOW_START_PERIOD: u32 = 5;
const SLOW_START_END: u32 = 30;
/// Ticks for which a drained route gets no requests. The leader's write has ended by then.
const DRAIN_TICKS: u32 = 10;
/// Ticks after which an endpoint is probed again if the kubelet still does not agree that it is ready.
const PROBE_VALIDITY: u32 = 30;
/// Ticks until the Service is used after its first pod has become ready. A mesh learns of the pod later, and answers with an
/// error until then instead of refusing the connection.
const SERVICE_DELAY: u32 = 2;

/// How requests reach the pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Way {
    /// By their addresses.
    #[default]
    Pods,
    /// Through the Service, while a coordinator lists a ready pod.
    ServiceWhileReady,
    /// Through the Service, while that accepts connections. Nothing is known of the pods.
    Service,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Accepts requests.
    Usable,
    /// Not ready yet, or the last attempt to connect failed. Becomes usable once a probe succeeds.
    Unproven,
    /// Was ready before. Only the coordinator can make it usable again.
    NotReady,
}

#[derive(Debug)]
struct Slot {
    endpoint: Arc<Endpoint>,
    state: State,
    /// The coordinator's last list has the endpoint. Others are kept until their requests are complete.
    is_listed: bool,
    /// `Endpoint.ready` in that list.
    is_ready: bool,
    requests: u32,
    /// Ticks for which it has been usable.
    age: u32,
}

/// Chooses endpoints: the one with the fewest requests first.
#[derive(Debug, Default)]
pub(super) struct Slots {
    slots: Vec<Slot>,
    pub(super) service: Option<ServiceSlot>,
    way: Way,
    /// Maximum number of requests of one endpoint. 0 for no maximum.
    pub(super) max_requests: u32,
    /// The same for a new endpoint. 0 for no slow start.
    pub(super) initial_requests: u32,
    /// Where the search starts, so that endpoints with equally many requests take turns.
    next: usize,
    /// Ticks for which a pod has been ready.
    ready_for: u32,
    /// Ticks until the route is no longer drained.
    drained_for: u32,
}

impl Slots {
    /// Replaces the way and the list of pods. The map's values say whether a pod is ready.
    pub(super) fn update(
        &mut self,
        way: Way,
        mut listed: HashMap<SocketAddr, bool>,
        transport: &Transport,
        create: impl Fn(SocketAddr) -> Endpoint,
    ) {
        if way == Way::Service {
            listed.clear();
            // Otherwise all requests that wait would try a Service that probably has no pods.
            if self.way != way
                && !self.any_usable()
                && let Some(service) = &mut self.service
            {
                service.is_refusing = true;
            }
        } else if listed.is_empty() && self.slots.iter().any(|slot| slot.is_listed) {
            // Zero has been written. The next pods are started for new requests.
            self.drained_for = 0;
        }
        for slot in &mut self.slots {
            let endpoint = &slot.endpoint;
            let address = endpoint
                .address
                .pod()
                .filter(|_| endpoint.transport == *transport);
            let ready = address.and_then(|address| listed.remove(&address));
            slot.is_listed = ready.is_some();
            let is_ready = ready.unwrap_or(false);
            match (slot.is_ready, is_ready) {
                (false, true) => slot.state = State::Usable,
                (true, false) => (slot.state, slot.age) = (State::NotReady, 0),
                _ => {}
            }
            slot.is_ready = is_ready;
        }
        self.slots
            .retain(|slot| slot.is_listed || slot.requests > 0);
        self.slots
            .extend(listed.into_iter().map(|(address, is_ready)| Slot {
                endpoint: Arc::new(create(address)),
                state: if is_ready {
                    State::Usable
                } else {
                    State::Unproven
                },
                is_listed: true,
                is_ready,
                requests: 0,
                age: 0,
            }));
        if !self.any_ready() {
            self.ready_for = 0;
        }
        // These pods are not new; the knowledge of them is.
        if std::mem::replace(&mut self.way, way) == Way::Service {
            self.skip_slow_start();
        }
    }

    /// Whether any endpoint accepts requests, even if all have as many as allowed.
    pub(super) fn any_usable(&self) -> bool {
        self.drained_for == 0
            && match self.way {
                Way::Pods => self.slots.iter().any(Slot::is_usable),
                _ => self
                    .service_in_use()
                    .is_some_and(|service| !service.is_refusing),
            }
    }

    fn any_ready(&self) -> bool {
        self.slots.iter().any(|slot| slot.is_ready)
    }

    /// Returns the Service if requests go through it, and it may have pods.
    fn service_in_use(&self) -> Option<&ServiceSlot> {
        self.service.as_ref().filter(|_| match self.way {
            Way::Pods => false,
            Way::ServiceWhileReady => self.ready_for >= SERVICE_DELAY,
            Way::Service => true,
        })
    }

    /// Assigns a request to the endpoint with the fewest requests. Returns `None` if none has room.
    pub(super) fn assign(&mut self) -> Option<Arc<Endpoint>> {
        if !self.any_usable() {
            return None;
        }
        if let Some(service) = self.service_in_use() {
            return Some(service.endpoint.clone());
        }
        let count = self.slots.len();
        let (index, _) = (0..count)
            .map(|offset| (self.next + offset) % count)
            .map(|index| (index, &self.slots[index]))
            .filter(|(_, slot)| slot.is_usable() && self.has_room(slot))
            .min_by_key(|(_, slot)| slot.requests)?;
        self.next = index + 1;
        let slot = &mut self.slots[index];
        slot.requests += 1;
        Some(slot.endpoint.clone())
    }

    fn has_room(&self, slot: &Slot) -> bool {
        let starting = match slot.age {
            ..SLOW_START_END => self
                .initial_requests
                .saturating_mul(1 << (slot.age / SLOW_START_PERIOD)),
            _ => 0,
        };
        [starting, self.max_requests]
            .iter()
            .all(|&limit| limit == 0 || slot.requests < limit)
    }

    /// Ends the slow start of the endpoints that are ready.
    pub(super) fn skip_slow_start(&mut self) {
        for slot in self.slots.iter_mut().filter(|slot| slot.is_ready) {
            slot.age = SLOW_START_END;
            self.ready_for = SERVICE_DELAY;
        }
    }

    /// Lets one [`TICK`](super::TICK) pass.
    pub(super) fn tick(&mut self, requests_wait: bool) {
        self.drained_for = self.drained_for.saturating_sub(1);
        self.ready_for = self.ready_for.saturating_add(self.any_ready().into());
        // The next request finds out. So a route without requests costs no probes.
        if !requests_wait && let Some(service) = &mut self.service {
            service.is_refusing = false;
        }
        for slot in &mut self.slots {
            if slot.state == State::Usable {
                slot.age = slot.age.saturating_add(1);
                if !slot.is_ready && slot.age.is_multiple_of(PROBE_VALIDITY) {
                    slot.state = State::Unproven;
                }
            }
        }
    }

    /// Stops or resumes assigning requests to all endpoints, also to those that are listed later.
    pub(super) fn set_drained(&mut self, is_drained: bool) {
        self.drained_for = if is_drained { DRAIN_TICKS } else { 0 };
    }

    pub(super) fn is_drained(&self) -> bool {
        self.drained_for > 0
    }

    /// Ends a request of an endpoint.
    pub(super) fn release(&mut self, endpoint: &Arc<Endpoint>) {
        if let Some(slot) = self.find(endpoint) {
            slot.requests -= 1;
            if !slot.is_listed && slot.requests == 0 {
                self.slots
                    .retain(|slot| !Arc::ptr_eq(&slot.endpoint, endpoint));
            }
        }
    }

    /// Stops assigning requests to an endpoint that refuses connections, until a probe succeeds.
    pub(super) fn suspend(&mut self, endpoint: &Arc<Endpoint>) {
        if let Some(service) = self.find_service(endpoint) {
            service.is_refusing = true;
        } else if let Some(slot) = self.find(endpoint)
            && slot.state == State::Usable
        {
            slot.state = State::Unproven;
        }
    }

    /// Makes an endpoint usable that has accepted a connection.
    pub(super) fn confirm(&mut self, endpoint: &Arc<Endpoint>) {
        if let Some(service) = self.find_service(endpoint) {
            service.is_refusing = false;
        } else if let Some(slot) = self.find(endpoint)
            && slot.state == State::Unproven
        {
            slot.state = State::Usable;
        }
    }

    /// Returns the endpoints to probe. Those that are not ready yet only have to be probed if requests wait.
    pub(super) fn unproven(&self, requests_wait: bool) -> Vec<Arc<Endpoint>> {
        if self.way != Way::Pods {
            let service = self
                .service_in_use()
                .filter(|service| service.is_refusing && requests_wait);
            return Vec::from_iter(service.map(|service| service.endpoint.clone()));
        }
        let slots = self.slots.iter().filter(|slot| {
            slot.is_listed && slot.state == State::Unproven && (slot.is_ready || requests_wait)
        });
        slots.map(|slot| slot.endpoint.clone()).collect()
    }

    /// Returns all endpoints.
    pub(super) fn endpoints(&self) -> impl Iterator<Item = &Arc<Endpoint>> {
        let service = self.service.iter().map(|service| &service.endpoint);
        self.slots.iter().map(|slot| &slot.endpoint).chain(service)
    }

    fn find_service(&mut self, endpoint: &Arc<Endpoint>) -> Option<&mut ServiceSlot> {
        let service = self.service.as_mut();
        service.filter(|service| Arc::ptr_eq(&service.endpoint, endpoint))
    }

    fn find(&mut self, endpoint: &Arc<Endpoint>) -> Option<&mut Slot> {
        let mut slots = self.slots.iter_mut();
        slots.find(|slot| Arc::ptr_eq(&slot.endpoint, endpoint))
    }
}

impl Slot {
    fn is_usable(&self) -> bool {
        self.is_listed && self.state == State::Usable
    }
}

#[cfg(test)]
#[path = "slots_test.rs"]
mod tests;
