//! Catches and counts panics.

use std::any::Any;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::task::Poll;

use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use tokio::task::JoinHandle;

/// A message may quote its input, and goes into conditions and Events.
const MAX_MESSAGE_CHARS: usize = 200;

/// Panics of this process by task. The names are literals, so there are few.
static PANICS: Mutex<BTreeMap<&'static str, u64>> = Mutex::new(BTreeMap::new());

/// A panic that was caught.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a bug in Neap: {task} panicked: {message}")]
pub struct Panic {
    /// Name of the task.
    pub task: &'static str,
    /// The start of the panic's message.
    pub message: String,
}

impl Panic {
    fn record(task: &'static str, payload: &(dyn Any + Send)) -> Self {
        let text = match payload.downcast_ref::<String>() {
            Some(text) => text,
            None => *payload.downcast_ref::<&str>().unwrap_or(&"no message"),
        };
        let message: String = text.chars().take(MAX_MESSAGE_CHARS).collect();
        *PANICS.lock().entry(task).or_default() += 1;
        tracing::error!(task, panic = message, "a task panicked");
        Self { task, message }
    }
}

/// Runs `work`, which belongs to one object. After a panic, the caller has to discard what `work` was changing.
///
/// # Errors
/// If `work` panics.
pub fn isolate<T>(task: &'static str, work: impl FnOnce() -> T) -> Result<T, Panic> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|payload| Panic::record(task, payload.as_ref()))
}

/// Like [`isolate`], for a future.
///
/// # Errors
/// If `work` panics.
pub fn isolate_future<F: Future>(
    task: &'static str,
    work: F,
) -> impl Future<Output = Result<F::Output, Panic>> {
    // An async function would hold the future twice, as its argument and pinned.
    let mut work = Box::pin(work);
    poll_fn(
        move |context| match isolate(task, || work.as_mut().poll(context)) {
            Ok(poll) => poll.map(Ok),
            Err(panic) => Poll::Ready(Err(panic)),
        },
    )
}

/// Counts a panic of `work`, and lets it continue to unwind. For the tasks of a `JoinSet`.
pub fn counted<F: Future>(task: &'static str, work: F) -> impl Future<Output = F::Output> {
    let isolated = isolate_future(task, work);
    async move {
        let result = isolated.await;
        result.unwrap_or_else(|panic| resume_unwind(Box::new(panic.message)))
    }
}

/// Like `tokio::spawn`, but a panic is [`counted`] even if nobody awaits the task.
pub fn spawn<F>(task: &'static str, work: F) -> JoinHandle<F::Output>
where
    F: Future<Output: Send> + Send + 'static,
{
    tokio::spawn(counted(task, work))
}

/// Exports the panics of this process, by task. It has no series until there is a panic.
#[derive(Debug, Clone, Copy)]
pub struct PanicCollector {
    /// Name of the metric, without `_total`.
    pub name: &'static str,
}

impl Collector for PanicCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> std::fmt::Result {
        let help = "Panics, by task. Each is a bug in Neap; the log has its message.";
        let mut metric = encoder.encode_descriptor(self.name, help, None, MetricType::Counter)?;
        for (task, count) in PANICS.lock().iter() {
            metric
                .encode_family(&[("task", *task)])?
                .encode_counter::<prometheus_client::encoding::NoLabelSet, _, u64>(count, None)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::text::encode;
    use prometheus_client::registry::Registry;

    use super::*;

    fn exported() -> String {
        let mut registry = Registry::default();
        registry.register_collector(Box::new(PanicCollector { name: "panics" }));
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        text
    }

    #[test]
    fn a_panic_is_returned_with_the_start_of_its_message() {
        assert_eq!(isolate("builder", || 7), Ok(7));
        let panic = isolate("builder", || panic!("{}", "é".repeat(1_000))).unwrap_err();
        assert_eq!(panic.message, "é".repeat(200));
        let panic = isolate("builder", || panic!("no index")).unwrap_err();
        assert_eq!(
            panic.to_string(),
            "a bug in Neap: builder panicked: no index"
        );
        assert!(exported().contains("panics_total{task=\"builder\"} 2\n"));
    }

    #[tokio::test]
    async fn a_panic_of_a_spawned_task_is_counted_and_reaches_its_handle() {
        let handle = spawn("connection", async {
            tokio::task::yield_now().await;
            panic!("closed twice");
        });
        assert!(handle.await.unwrap_err().is_panic());
        assert!(exported().contains("panics_total{task=\"connection\"} 1\n"));
    }
}
