//! Runs many simulations on all cores.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;

use crate::drive::{Scenario, simulate};
use crate::summary::Summary;

/// Returns the summary of each scenario. `progress` gets the number of those that are done, whenever it grows.
pub fn summarize_all(scenarios: &[Scenario<'_>], progress: impl FnMut(usize)) -> Vec<Summary> {
    map_in_parallel(scenarios, |scenario| simulate(scenario).summary, progress)
}

/// Returns the result of `work` for each task, in their order. `progress` is as for [`summarize_all`].
pub fn map_in_parallel<T: Sync, R: Send>(
    tasks: &[T],
    work: impl Fn(&T) -> R + Sync,
    mut progress: impl FnMut(usize),
) -> Vec<R> {
    let cores = thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let (next, work) = (&AtomicUsize::new(0), &work);
    let mut done = BTreeMap::new();
    let (sender, results) = mpsc::sync_channel(cores);
    thread::scope(|scope| {
        for sender in vec![sender; cores.min(tasks.len())] {
            scope.spawn(move || {
                loop {
                    let index = next.fetch_add(1, Ordering::Relaxed);
                    let Some(task) = tasks.get(index) else {
                        return;
                    };
                    if sender.send((index, work(task))).is_err() {
                        return;
                    }
                }
            });
        }
        for (index, result) in results {
            done.insert(index, result);
            progress(done.len());
        }
    });
    done.into_values().collect()
}
