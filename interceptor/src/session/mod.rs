//! The interceptor's streams to the coordinators. All of them send routes, and the leader receives the load.

mod stream;

use std::collections::HashMap;
use std::sync::Arc;

use neap_proto::http::coordinator_message::Message;
use neap_proto::http::{Hello, Route, Routes as RoutesMessage};
use neap_session::{Client, Connector, EndReason, Events, StreamId};
use tokio::sync::watch;

use self::stream::StreamHandle;
use crate::load::LeaderQueue;
use crate::metrics::Metrics;
use crate::routes::Routes;

/// Applies the routes of one coordinator at a time: of the leader if there is one.
pub(crate) struct Interceptor {
    connector: Connector,
    hello: Hello,
    /// Only the routes of this namespace are served. Empty for all.
    namespace: String,
    routes: Arc<Routes>,
    leader: watch::Sender<LeaderQueue>,
    metrics: Arc<Metrics>,
    /// The routes that each coordinator has sent.
    received: HashMap<StreamId, HashMap<String, Arc<Route>>>,
    active: Option<StreamId>,
    /// The stream whose routes are applied. They remain valid after its end.
    source: Option<StreamId>,
}

impl Interceptor {
    pub(crate) fn new(
        connector: Connector,
        hello: Hello,
        namespace: String,
        routes: Arc<Routes>,
        leader: watch::Sender<LeaderQueue>,
        metrics: Arc<Metrics>,
    ) -> Self {
        Self {
            connector,
            hello,
            namespace,
            routes,
            leader,
            metrics,
            received: HashMap::new(),
            active: None,
            source: None,
        }
    }

    /// Returns the stream whose routes have to be applied: the leader's, else the current one, else any.
    fn best_source(&self) -> Option<StreamId> {
        let preferred = [self.active, self.source].into_iter().flatten();
        let others = self.received.keys().copied();
        preferred
            .chain(others)
            .find(|id| self.received.contains_key(id))
    }

    fn apply(&mut self, source: StreamId) {
        self.source = Some(source);
        if let Some(routes) = self.received.get(&source) {
            self.routes.replace(routes);
        }
    }

    fn receive_routes(&mut self, id: StreamId, message: RoutesMessage) {
        let routes = self.received.entry(id).or_default();
        if message.all {
            routes.clear();
        }
        for id in &message.removed {
            routes.remove(id);
        }
        for route in message.routes {
            if self.namespace.is_empty() || self.namespace == route.namespace {
                routes.insert(route.id.clone(), Arc::new(route));
            }
        }
        if self.best_source() == Some(id) {
            self.apply(id);
        }
    }

    fn apply_if_other_source(&mut self) {
        if let Some(best) = self.best_source()
            && self.source != Some(best)
        {
            self.apply(best);
        }
    }
}

impl Client for Interceptor {
    type Stream = StreamHandle;
    type Message = Message;

    fn open(&mut self, address: String, events: Events<Message>) -> StreamHandle {
        StreamHandle::open(self.connector.clone(), address, self.hello.clone(), events)
    }

    fn activate(&mut self, stream: Option<(StreamId, &StreamHandle)>) {
        self.active = stream.map(|(id, _)| id);
        self.metrics.connected.set(i64::from(stream.is_some()));
        let queue = stream.map(|(_, stream)| stream.queue.clone());
        self.leader.send_replace(queue);
        self.apply_if_other_source();
    }

    fn receive(&mut self, id: StreamId, is_active: bool, message: Message) {
        match message {
            Message::Routes(routes) => self.receive_routes(id, routes),
            Message::Drain(drain) if is_active => self.routes.drain(&drain.route, drain.id),
            Message::Resume(resume) if is_active => self.routes.resume(&resume.route),
            _ => {}
        }
    }

    fn handle_end(&mut self, id: StreamId, reason: &EndReason) {
        self.metrics.count_ended_stream(reason.label());
        self.handle_close(id);
    }

    fn handle_close(&mut self, id: StreamId) {
        self.received.remove(&id);
        self.apply_if_other_source();
    }
}
