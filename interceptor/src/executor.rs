//! Starts the tasks of hyper.

/// Runs the streams of HTTP/2 so that their panics are counted. hyper-util's `TokioExecutor` would bypass `neap-tasks`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Executor;

impl<F> hyper::rt::Executor<F> for Executor
where
    F: Future<Output: Send> + Send + 'static,
{
    fn execute(&self, task: F) {
        neap_tasks::spawn("HTTP/2 stream", task);
    }
}
