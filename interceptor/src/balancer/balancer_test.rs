use std::collections::{HashMap, HashSet, VecDeque};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use neap_proto::http::{Endpoint, Route};
use proptest::prelude::*;

use super::*;
use crate::upstream::Dialer;

#[derive(Clone, Debug)]
enum Event {
    Arrive,
    /// A request that waits is cancelled.
    Leave(usize),
    /// A request is answered.
    Finish(usize),
    /// A request is answered, and one that waits is cancelled before it notices that it has an endpoint.
    FinishAndLeave(usize, usize),
    /// The ports of the endpoints that are ready, and the maximum number of requests of each.
    Update(HashSet<u16>, u32),
}

fn any_event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => Just(Event::Arrive),
        1 => any::<usize>().prop_map(Event::Leave),
        3 => any::<usize>().prop_map(Event::Finish),
        1 => any::<(usize, usize)>()
            .prop_map(|(active, waiting)| Event::FinishAndLeave(active, waiting)),
        1 => (prop::collection::hash_set(1..5u16, 0..4), 1..4u32)
            .prop_map(|(ports, max)| Event::Update(ports, max)),
    ]
}

type Assigned = Result<(Visit, SocketAddr), Refusal>;

/// The requests of a route, and what the balancer should know about them.
struct Model {
    backend: Arc<Backend>,
    waiting: VecDeque<Pin<Box<dyn Future<Output = Assigned>>>>,
    active: Vec<(Visit, SocketAddr)>,
    ready: HashSet<u16>,
    max: u32,
}

impl Model {
    fn new() -> Self {
        let limits = Limits::new(1_000, 0, 1_000);
        let route = Arc::new(Route::default());
        Self {
            backend: Backend::new(
                route,
                Way::Pods,
                &limits,
                Dialer::for_tests(),
                Arc::default(),
            ),
            waiting: VecDeque::new(),
            active: Vec::new(),
            ready: HashSet::new(),
            max: 0,
        }
    }

    fn apply(&mut self, event: Event) {
        match event {
            Event::Arrive => {
                let mut visit = Visit::new(self.backend.clone(), Admission::Wait, 0);
                self.waiting.push_back(Box::pin(async move {
                    let endpoint = visit.reserve_endpoint().await?;
                    Ok((visit, endpoint.address.pod().unwrap()))
                }));
            }
            Event::Leave(index) if !self.waiting.is_empty() => {
                self.waiting.remove(index % self.waiting.len());
            }
            Event::Finish(index) if !self.active.is_empty() => {
                self.active.swap_remove(index % self.active.len());
            }
            Event::FinishAndLeave(active, waiting) => {
                self.apply(Event::Finish(active));
                self.apply(Event::Leave(waiting));
            }
            Event::Update(ready, max) => {
                let endpoints = ready.iter().map(|port| Endpoint {
                    address: format!("10.0.0.1:{port}"),
                    ready: true,
                    probes: Vec::new(),
                });
                self.backend.update(
                    Arc::new(Route {
                        endpoints: endpoints.collect(),
                        max_requests_per_endpoint: max,
                        ..Default::default()
                    }),
                    Way::Pods,
                );
                (self.ready, self.max) = (ready, max);
            }
            Event::Leave(_) | Event::Finish(_) => {}
        }
    }

    fn requests(&self) -> HashMap<u16, u32> {
        let mut requests = HashMap::new();
        for (_, address) in &self.active {
            *requests.entry(address.port()).or_default() += 1;
        }
        requests
    }

    /// Lets all requests go on that have an endpoint, and checks that those are the oldest ones.
    fn advance(&mut self) {
        let mut context = Context::from_waker(Waker::noop());
        let mut rest = VecDeque::new();
        for mut request in std::mem::take(&mut self.waiting) {
            match request.as_mut().poll(&mut context) {
                Poll::Pending => rest.push_back(request),
                Poll::Ready(assigned) => {
                    assert!(rest.is_empty(), "a younger request was preferred");
                    let assigned = assigned.unwrap();
                    let port = assigned.1.port();
                    self.active.push(assigned);
                    assert!(self.ready.contains(&port));
                    assert!(self.requests()[&port] <= self.max);
                }
            }
        }
        self.waiting = rest;
    }

    fn check(&self) {
        let requests = self.requests();
        let has_room = |port| requests.get(port).copied().unwrap_or(0) < self.max;
        let idle = self.ready.iter().any(has_room);
        assert!(self.waiting.is_empty() || !idle, "an endpoint is idle");
        let load = self.backend.load().next().unwrap();
        assert_eq!(load.held as usize, self.waiting.len());
        assert_eq!(
            load.in_flight as usize,
            self.waiting.len() + self.active.len()
        );
    }
}

proptest! {
    #[test]
    fn requests_wait_only_while_all_endpoints_are_full(
        events in prop::collection::vec(any_event(), 1..100),
    ) {
        let mut model = Model::new();
        for event in events {
            model.apply(event);
            model.advance();
            model.check();
        }
        model.waiting.clear();
        model.active.clear();
        prop_assert_eq!(model.backend.counts().in_flight, 0);
    }
}
