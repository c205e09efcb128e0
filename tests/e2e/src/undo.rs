//! Takes back what a test has done to the bed, also if it returns an error or panics.

use std::sync::{Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result};

type Action = Box<dyn FnOnce() -> Result<()> + Send>;

/// An action that runs when this is dropped, unless it has run or was cancelled before.
#[must_use = "dropping it runs the action"]
pub struct Undo(Option<Action>);

impl Undo {
    /// `action` gets a runtime of its own, because a drop blocks that of the test. So it must not use the test's
    /// Kubernetes client, but connect again.
    pub fn new(action: impl AsyncFnOnce() -> Result<()> + Send + 'static) -> Self {
        Self(Some(Box::new(|| {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            runtime.enable_all().build()?.block_on(action())
        })))
    }

    /// Runs the action now.
    ///
    /// # Errors
    /// The action fails.
    pub async fn run(mut self) -> Result<()> {
        let action = self.0.take().context("the action has run already")?;
        tokio::task::spawn_blocking(action).await?
    }

    /// Discards the action, because the test has taken its change back in another way.
    pub fn cancel(mut self) {
        self.0 = None;
    }
}

impl Drop for Undo {
    fn drop(&mut self) {
        if let Some(action) = self.0.take()
            && let Ok(Err(error)) = std::thread::spawn(action).join()
        {
            println!("cleaning up after the test failed: {error:#}");
        }
    }
}

/// The changes that a test has not taken back yet, by name. Dropping this undoes them, the latest first.
#[derive(Default)]
pub(crate) struct Changes(Mutex<Vec<(String, Undo)>>);

impl Changes {
    pub(crate) fn add(&self, name: String, undo: Undo) {
        self.forget(&name);
        self.lock().push((name, undo));
    }

    pub(crate) fn forget(&self, name: &str) {
        for (_, undo) in self.lock().extract_if(.., |(other, _)| other == name) {
            undo.cancel();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<(String, Undo)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Changes {
    fn drop(&mut self) {
        self.lock().drain(..).rev().for_each(drop);
    }
}
