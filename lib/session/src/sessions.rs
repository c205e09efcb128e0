//! Opens and closes streams as [`Pool`] decides.

use std::collections::HashMap;
use std::error::Error;

use neap_proto::node::LeaderHint;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::end::EndReason;
use crate::pool::{Action, Pool, StreamId};

/// Capacity of the queue of events from streams. Each stream sends a few per second.
const EVENT_QUEUE_CAPACITY: usize = 64;

/// The part of a client that depends on the contract.
pub trait Client {
    /// An open stream. Dropping it closes the stream.
    type Stream;
    /// What coordinators send besides LeaderHint.
    type Message;

    /// Starts to open a stream to `address`. Its messages and its end are sent to `events`.
    fn open(&mut self, address: String, events: Events<Self::Message>) -> Self::Stream;

    /// Makes `stream` the active one. `None` while no leader is known.
    fn activate(&mut self, stream: Option<(StreamId, &Self::Stream)>);

    /// Handles a message of a stream.
    fn receive(&mut self, id: StreamId, is_active: bool, message: Self::Message);

    /// Handles the end of a stream, or a failure to open it.
    fn handle_end(&mut self, id: StreamId, reason: &EndReason);

    /// Handles a stream that is closed because it is no longer needed.
    fn handle_close(&mut self, _id: StreamId) {}
}

#[derive(Debug)]
enum Event<M> {
    Hint(LeaderHint),
    Message(M),
    Ended(EndReason),
}

/// Where a stream sends its events.
#[derive(Debug)]
pub struct Events<M> {
    id: StreamId,
    sender: mpsc::Sender<(StreamId, Event<M>)>,
}

impl<M: Send + 'static> Events<M> {
    /// Starts the task of a stream, which returns why the stream has ended. Dropping the returned guard
    /// cancels the task. A panic ends the stream like any other failure, so that it is opened again.
    pub fn spawn<F>(self, task: impl FnOnce(Self) -> F) -> DropGuard
    where
        F: Future<Output = EndReason> + Send + 'static,
    {
        const TASK: &str = "stream to a coordinator";
        let cancel = CancellationToken::new();
        let guard = cancel.clone().drop_guard();
        let (id, sender) = (self.id, self.sender.clone());
        let run = neap_tasks::isolate_future(TASK, task(self));
        neap_tasks::spawn(TASK, async move {
            let ended = tokio::select! {
                () = cancel.cancelled() => return,
                ended = run => ended.unwrap_or_else(EndReason::from),
            };
            // Fails while the process stops.
            let _ = sender.send((id, Event::Ended(ended))).await;
        });
        guard
    }

    /// Reports a LeaderHint.
    pub async fn send_hint(&self, hint: LeaderHint) {
        self.send(Event::Hint(hint)).await;
    }

    /// Reports another message.
    pub async fn send_message(&self, message: M) {
        self.send(Event::Message(message)).await;
    }

    async fn send(&self, event: Event<M>) {
        // Fails while the process stops.
        let _ = self.sender.send((self.id, event)).await;
    }
}

/// Keeps a stream to the leader and an idle one to another replica.
#[derive(Debug)]
pub struct Sessions<C: Client> {
    client: C,
    pool: Pool,
    streams: HashMap<StreamId, C::Stream>,
    /// The last log line, so that a lasting state is logged once.
    last_log: Option<String>,
}

impl<C: Client> Sessions<C> {
    /// Creates sessions without streams. `service` is the "host:port" of the coordinators' Service.
    pub fn new(service: String, client: C) -> Self {
        Self {
            client,
            pool: Pool::new(service),
            streams: HashMap::new(),
            last_log: None,
        }
    }

    /// Runs until `shutdown` is cancelled.
    pub async fn run(mut self, shutdown: CancellationToken) {
        let (sender, mut events) = mpsc::channel(EVENT_QUEUE_CAPACITY);
        loop {
            let random_below = |max: usize| fastrand::usize(..max.max(1));
            let (actions, wait) = self.pool.next_actions(Instant::now(), random_below);
            for action in actions {
                self.execute(action, &sender);
            }
            let pause = async {
                match wait {
                    Some(wait) => tokio::time::sleep(wait).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = shutdown.cancelled() => break,
                () = pause => {}
                Some((id, event)) = events.recv() => self.handle_event(id, event),
            }
        }
        self.client.activate(None);
    }

    fn execute(&mut self, action: Action, events: &mpsc::Sender<(StreamId, Event<C::Message>)>) {
        match action {
            Action::Open(id, address) => {
                tracing::debug!(stream = id, %address, "opening stream");
                let sender = events.clone();
                let stream = self.client.open(address, Events { id, sender });
                self.streams.insert(id, stream);
            }
            Action::Close(id) => {
                tracing::debug!(stream = id, "closing stream");
                self.streams.remove(&id);
                self.client.handle_close(id);
            }
            // The id is `None` while no leader is known.
            Action::Activate(id) => {
                let stream = id.and_then(|id| Some((id, self.streams.get(&id)?)));
                self.client.activate(stream);
            }
        }
    }

    fn handle_event(&mut self, id: StreamId, event: Event<C::Message>) {
        match event {
            Event::Hint(hint) => self.handle_hint(id, hint),
            // A closed stream may have left messages in the queue.
            Event::Message(message) if self.streams.contains_key(&id) => {
                let is_active = self.pool.active() == Some(id);
                self.client.receive(id, is_active, message);
            }
            Event::Message(_) => {}
            Event::Ended(reason) => self.handle_end(id, &reason),
        }
    }

    fn handle_hint(&mut self, id: StreamId, hint: LeaderHint) {
        let active = self.pool.active();
        let (address, term) = (&hint.address, hint.term);
        if hint.is_leader && active != Some(id) {
            self.log(
                format!("{address} reports that it leads in term {term}"),
                None,
            );
        } else if !hint.is_leader && hint.leader_address.is_empty() && active.is_none() {
            self.log(format!("{address} reports no leader"), None);
        }
        self.pool.handle_hint(id, hint);
    }

    fn handle_end(&mut self, id: StreamId, reason: &EndReason) {
        self.streams.remove(&id);
        self.client.handle_end(id, reason);
        if self.pool.active() == Some(id) {
            self.log(
                format!("the stream to the leader ended: {reason}"),
                Some(reason),
            );
        } else if self.pool.active().is_none() {
            self.log(format!("no coordinator: {reason}"), Some(reason));
        }
        self.pool.handle_end(id, Instant::now(), fastrand::f64());
    }

    /// Logs a line unless it equals the last one. If a stream has ended, `reason` says why, and the
    /// line is a warning with the root cause.
    fn log(&mut self, line: String, reason: Option<&EndReason>) {
        if self.last_log.as_ref() == Some(&line) {
            return;
        }
        match reason {
            None => tracing::info!("{line}"),
            Some(reason) => {
                let root_cause =
                    std::iter::successors(Error::source(reason), |error| (*error).source()).last();
                tracing::warn!(
                    reason = reason.label(),
                    cause = root_cause.map(tracing::field::display),
                    "{line}"
                );
            }
        }
        self.last_log = Some(line);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// A client whose streams panic. It reports why they have ended.
    struct Panicking(mpsc::UnboundedSender<&'static str>);

    impl Client for Panicking {
        type Stream = DropGuard;
        type Message = ();

        fn open(&mut self, _address: String, events: Events<()>) -> DropGuard {
            events.spawn(async |_| panic!("no message"))
        }

        fn activate(&mut self, _stream: Option<(StreamId, &DropGuard)>) {}

        fn receive(&mut self, _id: StreamId, _is_active: bool, (): ()) {}

        fn handle_end(&mut self, _id: StreamId, reason: &EndReason) {
            let _ = self.0.send(reason.label());
        }
    }

    #[tokio::test]
    async fn a_stream_that_panics_ends_and_is_opened_again() {
        let (sender, mut reasons) = mpsc::unbounded_channel();
        let sessions = Sessions::new("unused:1".into(), Panicking(sender));
        tokio::spawn(sessions.run(CancellationToken::new()));
        for _ in 0..2 {
            let reason = tokio::time::timeout(Duration::from_secs(20), reasons.recv()).await;
            assert_eq!(reason, Ok(Some("panic")));
        }
    }
}
