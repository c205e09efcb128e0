//! Follows the stream of a trigger whose source reports changes.

use std::sync::Arc;

use neap_triggers::testing::polled;
use neap_triggers::{PollError, PushSource};
use serde_json::Value;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::{DEADLINE, Trigger};

/// An open stream. Dropping it closes the connection.
pub(crate) struct Following {
    trigger: Trigger,
    changed: Arc<Notify>,
    watching: JoinSet<Result<(), PollError>>,
}

impl Trigger {
    fn push_source(&self) -> Option<Arc<dyn PushSource>> {
        polled(&self.built.lock()).push_source()
    }

    /// Returns the trigger with the fields that turn push on. It must not share the polls of one without a stream.
    pub(crate) fn with_push(&self, fields: Value) -> Self {
        assert!(self.push_source().is_none(), "push is off by default");
        let pushing = self.with(fields);
        let key = |trigger: &Self| polled(&trigger.built.lock()).query_key();
        assert_ne!(key(self), key(&pushing));
        pushing
    }

    /// Opens the stream of the trigger with further fields, and waits until the server has confirmed it.
    pub(crate) async fn follow(&self, fields: Value) -> Following {
        let mut following = Following {
            trigger: self.with(fields),
            changed: Arc::default(),
            watching: JoinSet::new(),
        };
        following.trigger.record().await;
        let source = following.trigger.push_source().unwrap();
        let changed = following.changed.clone();
        following
            .watching
            .spawn(async move { source.watch(&|| changed.notify_one()).await });
        following.next_value().await;
        following
    }

    /// Checks that the stream of the trigger with further fields fails with an error that contains `expected`.
    pub(crate) async fn push_fails(&self, fields: Value, expected: &str) {
        let source = self.with(fields).push_source().unwrap();
        let on_change = || panic!("the stream is open instead of: {expected}");
        let error = source.watch(&on_change).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

impl Following {
    /// Polls when the stream asks for it.
    pub(crate) async fn next_value(&mut self) -> f64 {
        tokio::select! {
            result = self.watching.join_next() => panic!("the stream ended: {result:?}"),
            result = timeout(DEADLINE, self.changed.notified()) => result.expect("a change"),
        }
        self.trigger.value().await
    }

    /// Checks that the stream reports several changes in a row. `add` raises the value by one, to its argument.
    ///
    /// Prints the time from the start of a change to the end of its poll, for the first change and the slowest one.
    pub(crate) async fn reacts(&mut self, name: &str, add: impl AsyncFn(f64)) {
        let mut value = self.trigger.value().await;
        let mut times = [0; 4];
        for time in &mut times {
            value += 1.0;
            let started = Instant::now();
            add(value).await;
            while self.next_value().await != value {}
            *time = started.elapsed().as_millis();
        }
        let name = name.replace('-', "_");
        println!("figure push_{name} {} ms", times[0]);
        println!("figure push_{name}_max {} ms", times.iter().max().unwrap());
    }
}
