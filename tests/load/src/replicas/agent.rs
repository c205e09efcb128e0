//! Configuration for the agent's own stream code, and the part of a fake sampler that does not depend on what is
//! sampled.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use anyhow::Result;
use neap_agent::Config;
use neap_agent::config::{LogFormat, PodMetrics, Profile};
use neap_agent::sampler::{Mailbox, SampleQueue};
use neap_proto::node::agent_message::Message;
use neap_proto::node::{
    AgentMessage, Capabilities, Directives, Hello, PROTOCOL_VERSION, Replay, Samples, Scrapes,
};
use neap_units::clock::{BootClock, SystemClock};

use super::names::{NODE_PORT, host, node};
use super::tokens;

/// Returns the configuration of the agent of node `index`. Its CA and token are in `root`, and it connects to the
/// coordinator `ordinal` first.
#[must_use]
pub fn config(root: &Path, index: usize, ordinal: u8) -> Config {
    Config {
        coordinator: format!("{}:{NODE_PORT}", host(ordinal)),
        server_name: None,
        token_file: tokens::file(root, index),
        ca_file: root.join("ca.crt"),
        node_name: node(index),
        cgroup_root: "/nonexistent".into(),
        kubelet_cgroup_root: None,
        proc_root: "/proc".into(),
        http_listen: ([127, 0, 0, 1], 0).into(),
        profile: Profile::Full,
        pod_metrics: PodMetrics::Off,
        spool_roots: Vec::new(),
        spool_prefix: "/".into(),
        log_format: LogFormat::Text,
    }
}

/// Returns the hello message of the agent of node `index`, which started at `started` (CLOCK_BOOTTIME in nanoseconds).
#[must_use]
pub fn hello(index: usize, started: u64, capabilities: Capabilities) -> Hello {
    Hello {
        protocol_version: PROTOCOL_VERSION,
        node_name: node(index),
        boot_id: format!("{index:08x}-0000-4000-8000-000000000000"),
        agent_version: env!("CARGO_PKG_VERSION").into(),
        agent_start_boottime_ns: started,
        capabilities: Some(capabilities),
    }
}

/// Sends the messages of a fake sampler to the active stream.
pub struct Feed {
    mailbox: Arc<Mailbox>,
    queue: Option<SampleQueue>,
    sequence: u64,
    generation: u64,
}

/// Requests of the streams since the last call of [`Feed::take_requests`].
pub struct Requests {
    /// Whether another stream became the active one, or there is no active stream any more.
    pub stream_changed: bool,
    /// New directives. [`Feed::set_generation`] needs their generation.
    pub directives: Option<Directives>,
}

impl Feed {
    /// Creates a feed without an active stream.
    ///
    /// # Errors
    /// There is no file descriptor left.
    pub fn new() -> Result<Self> {
        Ok(Self {
            mailbox: Arc::new(Mailbox::new()?),
            queue: None,
            sequence: 0,
            generation: 0,
        })
    }

    /// Returns the mailbox that receives the requests of the streams.
    #[must_use]
    pub fn mailbox(&self) -> &Arc<Mailbox> {
        &self.mailbox
    }

    /// Whether there is an active stream.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.queue.is_some()
    }

    /// Returns the requests of the streams since the last call, and switches to the new active stream if there is one.
    pub fn take_requests(&mut self) -> Requests {
        let requests = self.mailbox.take_requests();
        let stream_changed = requests.queue.is_some();
        if let Some(queue) = requests.queue {
            self.queue = queue;
            self.sequence = 0;
        }
        Requests {
            stream_changed,
            directives: requests.directives,
        }
    }

    /// Sets the generation of directives that later samples refer to.
    pub fn set_generation(&mut self, generation: u64) {
        self.generation = generation;
    }

    /// Sends the history of the series to a new leader.
    pub fn send_replay(&self, replay: Replay) {
        self.send(Message::Replay(replay));
    }

    /// Sends the metrics of pods. Returns false if the queue was full or no stream is active.
    #[must_use]
    pub fn send_scrapes(&self, scrapes: Scrapes) -> bool {
        self.send(Message::Scrapes(scrapes))
    }

    /// Returns the next message, without any points and with the current time. Returns `None` if no stream is active, or
    /// if its queue is full. Sequence 1 is the first message of a stream.
    #[must_use]
    pub fn next_samples(&self) -> Option<Samples> {
        let queue = self.queue.as_ref()?;
        (queue.messages.capacity() > 0).then(|| Samples {
            sequence: self.sequence + 1,
            boottime_ns: SystemClock.boottime().as_nanos(),
            directives_generation: self.generation,
            ..Samples::default()
        })
    }

    /// Sends a message that [`Self::next_samples`] returned. Returns false if the queue was full.
    pub fn send_samples(&mut self, samples: Samples) -> bool {
        let sent = self.send(Message::Samples(samples));
        if sent && let Some(queue) = &self.queue {
            self.sequence += 1;
            queue.last_sequence.store(self.sequence, Ordering::Release);
        }
        sent
    }

    /// Returns false if the queue was full or no stream is active.
    fn send(&self, message: Message) -> bool {
        let message = AgentMessage {
            message: Some(message),
        };
        match &self.queue {
            Some(queue) => queue.messages.try_send(message).is_ok(),
            None => false,
        }
    }
}
