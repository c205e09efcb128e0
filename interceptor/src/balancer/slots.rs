//! The endpoints of a route, and how many requests each one handles.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::upstream::{Endpoint, Transport};

/// Slow start: the limit of a new endpoint doubles after each period, in ticks. Pods that start later thus find requests that
/// still wait. It ends, because a target is an average, and the workload may be at its maximum.
const SLOW_START_PERIOD: u32 = 5;
const SLOW_START_END: u32 = 30;
/// Ticks for which a drained endpoint gets no requests. The leader's write has ended by then.
const DRAIN_TICKS: u32 = 10;
/// Ticks after which an endpoint is probed again if the kubelet still does not agree that it is ready.
const PROBE_VALIDITY: u32 = 30;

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
    /// Ticks until it is no longer drained.
    drained_for: u32,
}

/// Chooses endpoints: the one with the fewest requests first.
#[derive(Debug, Default)]
pub(super) struct Slots {
    slots: Vec<Slot>,
    /// Maximum number of requests of one endpoint. 0 for no maximum.
    pub(super) max_requests: u32,
    /// The same for a new endpoint. 0 for no slow start.
    pub(super) initial_requests: u32,
    /// Where the search starts, so that endpoints with equally many requests take turns.
    next: usize,
}

impl Slots {
    /// Replaces the list of endpoints. The map's values say whether an endpoint is ready.
    pub(super) fn update(
        &mut self,
        mut listed: HashMap<SocketAddr, bool>,
        transport: &Transport,
        create: impl Fn(SocketAddr) -> Endpoint,
    ) {
        for slot in &mut self.slots {
            let endpoint = &slot.endpoint;
            let ready = if endpoint.transport == *transport {
                listed.remove(&endpoint.address)
            } else {
                None
            };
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
                drained_for: 0,
            }));
    }

    /// Whether any endpoint accepts requests, even if all have as many as allowed.
    pub(super) fn any_usable(&self) -> bool {
        self.slots.iter().any(Slot::is_usable)
    }

    /// Assigns a request to the endpoint with the fewest requests. Returns `None` if none has room.
    pub(super) fn assign(&mut self) -> Option<Arc<Endpoint>> {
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
        }
    }

    /// Lets one [`TICK`](super::TICK) pass.
    pub(super) fn tick(&mut self) {
        for slot in &mut self.slots {
            slot.drained_for = slot.drained_for.saturating_sub(1);
            if slot.state == State::Usable {
                slot.age = slot.age.saturating_add(1);
                if !slot.is_ready && slot.age.is_multiple_of(PROBE_VALIDITY) {
                    slot.state = State::Unproven;
                }
            }
        }
    }

    /// Stops or resumes assigning requests to the current endpoints.
    pub(super) fn set_drained(&mut self, is_drained: bool) {
        for slot in &mut self.slots {
            slot.drained_for = if is_drained { DRAIN_TICKS } else { 0 };
        }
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
        if let Some(slot) = self.find(endpoint)
            && slot.state == State::Usable
        {
            slot.state = State::Unproven;
        }
    }

    /// Makes an endpoint usable that has accepted a connection.
    pub(super) fn confirm(&mut self, endpoint: &Arc<Endpoint>) {
        if let Some(slot) = self.find(endpoint)
            && slot.state == State::Unproven
        {
            slot.state = State::Usable;
        }
    }

    /// Returns the endpoints to probe. Those that are not ready yet only have to be probed if requests wait.
    pub(super) fn unproven(&self, requests_wait: bool) -> Vec<Arc<Endpoint>> {
        let slots = self.slots.iter().filter(|slot| {
            slot.is_listed && slot.state == State::Unproven && (slot.is_ready || requests_wait)
        });
        slots.map(|slot| slot.endpoint.clone()).collect()
    }

    /// Returns all endpoints.
    pub(super) fn endpoints(&self) -> impl Iterator<Item = &Arc<Endpoint>> {
        self.slots.iter().map(|slot| &slot.endpoint)
    }

    fn find(&mut self, endpoint: &Arc<Endpoint>) -> Option<&mut Slot> {
        let mut slots = self.slots.iter_mut();
        slots.find(|slot| Arc::ptr_eq(&slot.endpoint, endpoint))
    }
}

impl Slot {
    fn is_usable(&self) -> bool {
        self.is_listed && self.state == State::Usable && self.drained_for == 0
    }
}

#[cfg(test)]
#[path = "slots_test.rs"]
mod tests;
