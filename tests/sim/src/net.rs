//! The simulated network, with delays, packet loss, cut links and hosts without power.
//!
//! The delay of a packet is chosen when it is sent. Lost packets arrive late, because TCP retransmits them. Packets
//! that reach a cut link are held back until the link is restored. The packets of one channel arrive in the order in
//! which they were sent. A host without power neither sends nor receives.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;

use crate::stream::Connections;
use crate::time::{Time, micros, ms};
use crate::trace::Trace;

/// Number of a host.
pub(crate) type Host = usize;

/// Number of a channel. The packets of a channel arrive in order.
pub(crate) type Channel = u64;

/// The channel for packets that may arrive in any order.
pub(crate) const UNORDERED: Channel = 0;

/// Runs when its packet arrives at the receiver. `S` is the simulation.
pub(crate) type Action<S> = Box<dyn FnOnce(&mut S) + Send>;

/// Content of a packet.
pub(crate) enum Body<S> {
    /// For a simulated TCP connection.
    Stream(Segment),
    /// For a simulated component, such as the API server.
    Message(Action<S>),
}

/// A message of the simulated TCP.
#[derive(Debug)]
pub(crate) struct Segment {
    pub(crate) connection: u64,
    pub(crate) to_server: bool,
    pub(crate) kind: SegmentKind,
}

/// Type and content of a segment.
#[derive(Debug, Clone)]
pub(crate) enum SegmentKind {
    Connect,
    Accepted,
    Refused,
    Data(Bytes),
    End,
    Reset,
}

struct Packet<S> {
    from: Host,
    to: Host,
    body: Body<S>,
}

/// Delay and loss of the network.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NetworkConditions {
    /// Minimum and maximum delay of a packet, in microseconds.
    pub(crate) delay: (Time, Time),
    /// Number of packets in a thousand that are lost and retransmitted.
    pub(crate) loss: u32,
}

impl NetworkConditions {
    /// A network without problems.
    pub(crate) const GOOD: Self = Self {
        delay: (1_000, 4_000),
        loss: 0,
    };
}

/// Delay before a lost packet is retransmitted. This is Linux's minimum.
const RETRANSMIT_DELAY: Duration = ms(200);

/// The network. Clones share the same state. `S` is the simulation.
pub(crate) struct Net<S>(Arc<Mutex<Inner<S>>>);

impl<S> Clone for Net<S> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

pub(crate) struct Inner<S> {
    now: Time,
    random: fastrand::Rng,
    conditions: NetworkConditions,
    /// What each distant host adds to the delay of the packets from and to it.
    distances: BTreeMap<Host, Time>,
    in_flight: BTreeMap<(Time, u64), Packet<S>>,
    sent: u64,
    /// When the last packet of each channel was sent, and when it arrives.
    last_packets: BTreeMap<Channel, (Time, Time)>,
    last_channel: u64,
    /// The number of faults that cut each link.
    cut: BTreeMap<(Host, Host), u32>,
    held_back: BTreeMap<(Host, Host), Vec<Packet<S>>>,
    powered_off: BTreeSet<Host>,
    pub(crate) connections: Connections,
    trace: Trace,
}

impl<S> Net<S> {
    /// Creates a network without packets and faults.
    pub(crate) fn new(seed: u64, trace: Trace) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            now: 0,
            random: fastrand::Rng::with_seed(seed),
            conditions: NetworkConditions::GOOD,
            distances: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            sent: 0,
            last_packets: BTreeMap::new(),
            // Lower numbers are those of TCP connections.
            last_channel: 1 << 32,
            cut: BTreeMap::new(),
            held_back: BTreeMap::new(),
            powered_off: BTreeSet::new(),
            connections: Connections::default(),
            trace,
        })))
    }

    pub(crate) fn inner(&self) -> MutexGuard<'_, Inner<S>> {
        self.0.lock().unwrap()
    }

    /// Returns a new channel.
    pub(crate) fn channel(&self) -> Channel {
        let mut inner = self.inner();
        inner.last_channel += 1;
        inner.last_channel
    }

    /// Sends a message from host `from` to host `to`, and runs `action` when it arrives.
    pub(crate) fn send(
        &self,
        from: Host,
        to: Host,
        channel: Channel,
        action: impl FnOnce(&mut S) + Send + 'static,
    ) {
        self.inner()
            .send(from, to, channel, Body::Message(Box::new(action)));
    }

    /// Returns whether a packet arrives at `time` or earlier.
    pub(crate) fn delivers_by(&self, time: Time) -> bool {
        let inner = self.inner();
        let next = inner.in_flight.first_key_value();
        next.is_some_and(|((at, _), _)| *at <= time)
    }

    /// Advances the time to `now`, delivers the TCP segments that are due, and returns the actions of the messages that
    /// are due.
    pub(crate) fn deliver_due(&self, now: Time) -> Vec<Action<S>> {
        let mut inner = self.inner();
        inner.now = now;
        let mut actions = Vec::new();
        while let Some(next) = inner.in_flight.first_entry()
            && next.key().0 <= now
        {
            let packet = next.remove();
            let link = (packet.from, packet.to);
            if inner.cut.contains_key(&link) {
                inner.held_back.entry(link).or_default().push(packet);
                continue;
            }
            if inner.powered_off.contains(&packet.to) {
                continue;
            }
            inner.trace.record((packet.from, packet.to));
            match packet.body {
                Body::Message(action) => actions.push(action),
                Body::Stream(segment) => inner.receive_segment(packet.to, segment),
            }
        }
        actions
    }

    pub(crate) fn set_conditions(&self, conditions: NetworkConditions) {
        self.inner().conditions = conditions;
    }

    pub(crate) fn set_distance(&self, host: Host, delay: Duration) {
        self.inner().distances.insert(host, micros(delay));
    }

    /// Cuts the link in one direction.
    pub(crate) fn cut(&self, from: Host, to: Host) {
        *self.inner().cut.entry((from, to)).or_default() += 1;
    }

    /// Ends one cut of a link. After the last, packets that were held back arrive in the next step.
    pub(crate) fn restore(&self, from: Host, to: Host) {
        let mut inner = self.inner();
        if let Some(cuts @ 2..) = inner.cut.remove(&(from, to)) {
            inner.cut.insert((from, to), cuts - 1);
            return;
        }
        for packet in inner.held_back.remove(&(from, to)).unwrap_or_default() {
            // They keep their order, and arrive before all packets that are in flight or sent later.
            inner.sent += 1;
            let at = (inner.now, inner.sent);
            inner.in_flight.insert(at, packet);
        }
    }

    /// Drops the packets that wait for a link to `host`, whose connections have ended.
    pub(crate) fn drop_held_back(&self, host: Host) {
        self.inner().held_back.retain(|(_, to), _| *to != host);
    }

    /// Turns the power of a host off or on. Its peers are not notified.
    pub(crate) fn set_power(&self, host: Host, on: bool) {
        let mut inner = self.inner();
        if on {
            inner.powered_off.remove(&host);
        } else {
            inner.powered_off.insert(host);
        }
    }
}

impl<S> Inner<S> {
    pub(crate) fn has_power(&self, host: Host) -> bool {
        !self.powered_off.contains(&host)
    }

    pub(crate) fn now(&self) -> Time {
        self.now
    }

    pub(crate) fn send(&mut self, from: Host, to: Host, channel: Channel, body: Body<S>) {
        if self.powered_off.contains(&from) {
            return;
        }
        let (min, max) = self.conditions.delay;
        let distance = |host| self.distances.get(&host).copied().unwrap_or(0);
        let mut delay = distance(from) + distance(to) + self.random.u64(min..=max);
        while self.random.u32(0..1_000) < self.conditions.loss {
            delay += micros(RETRANSMIT_DELAY);
        }
        // No packet arrives in the current step.
        let at = self.now + delay.max(micros(crate::time::TICK));
        let at = if channel == UNORDERED {
            at
        } else {
            let (sent, arrival) = self.last_packets.entry(channel).or_default();
            // On a good network, what is written together arrives together. That also saves the receiver work.
            if *sent != self.now || self.conditions.loss > 0 {
                (*sent, *arrival) = (self.now, at.max(*arrival));
            }
            *arrival
        };
        self.sent += 1;
        match &body {
            Body::Stream(segment) => {
                let bytes = match &segment.kind {
                    SegmentKind::Data(bytes) => bytes.clone(),
                    _ => Bytes::new(),
                };
                self.trace.record((from, to, at, segment.connection, bytes));
            }
            Body::Message(_) => self.trace.record((from, to, at)),
        }
        self.in_flight
            .insert((at, self.sent), Packet { from, to, body });
    }

    /// Removes the state of a channel that is no longer used.
    pub(crate) fn remove_channel(&mut self, channel: Channel) {
        self.last_packets.remove(&channel);
    }
}
