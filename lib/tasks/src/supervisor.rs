//! The tasks without which a process cannot work.

use std::fmt::Display;
use std::time::Duration;

use tokio::task::JoinSet;

use crate::panics::isolate_future;

/// A task ended, although the process still needs it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{task} ended: {reason}")]
pub struct TaskEnded {
    /// Name of the task.
    pub task: &'static str,
    /// Its error, or the message of its panic.
    pub reason: String,
}

/// Tasks that run until the process stops. Its owner waits for [`ended`](Self::ended), and then stops too. Dropping it
/// aborts them.
#[derive(Debug, Default)]
pub struct Tasks(JoinSet<TaskEnded>);

impl Tasks {
    /// Starts a task.
    pub fn spawn(&mut self, task: &'static str, run: impl Future<Output = ()> + Send + 'static) {
        let run = Box::pin(run);
        self.try_spawn(task, async move {
            run.await;
            Ok::<_, String>(())
        });
    }

    /// Starts a task that can fail.
    pub fn try_spawn<E: Display>(
        &mut self,
        task: &'static str,
        run: impl Future<Output = Result<(), E>> + Send + 'static,
    ) {
        let isolated = isolate_future(task, run);
        self.0.spawn(async move {
            let reason = match isolated.await {
                Ok(Ok(())) => "no error".to_owned(),
                Ok(Err(error)) => error.to_string(),
                Err(panic) => format!("it panicked: {}", panic.message),
            };
            TaskEnded { task, reason }
        });
    }

    /// Waits until a task ends. Without tasks, it waits for ever. Cancelling it loses nothing.
    pub async fn ended(&mut self) -> TaskEnded {
        match self.0.join_next().await {
            Some(Ok(ended)) => ended,
            Some(Err(error)) => TaskEnded {
                task: "a task",
                reason: error.to_string(),
            },
            None => std::future::pending().await,
        }
    }

    /// Waits for tasks that were asked to stop, and aborts those that take longer than `timeout`.
    pub async fn join(mut self, timeout: Duration) {
        let all_ended = async { while self.0.join_next().await.is_some() {} };
        if tokio::time::timeout(timeout, all_ended).await.is_err() {
            tracing::warn!(?timeout, "aborting tasks that did not end in time");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_owner_learns_which_task_ended_and_why() {
        let mut tasks = Tasks::default();
        tasks.spawn("server", std::future::pending());
        tasks.spawn("session", async { panic!("no route") });
        let ended = tasks.ended().await;
        assert_eq!(ended.to_string(), "session ended: it panicked: no route");
        tasks.try_spawn("watch", async { Err("forbidden") });
        assert_eq!(tasks.ended().await.to_string(), "watch ended: forbidden");
    }

    #[tokio::test]
    async fn a_task_that_does_not_stop_is_aborted() {
        let mut tasks = Tasks::default();
        let (running, aborted) = tokio::sync::oneshot::channel::<()>();
        tasks.spawn("server", async move {
            let _running = running;
            std::future::pending().await
        });
        tasks.join(Duration::from_millis(1)).await;
        aborted.await.unwrap_err();
    }
}
