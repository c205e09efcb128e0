//! The queue of one worker.

use std::collections::VecDeque;

use super::traffic::Tally;

/// Further requests join the last run, so that an overload takes bounded memory.
const MAX_RUNS: usize = 256;

/// Requests that end at even distances.
#[derive(Clone, Copy, Debug)]
struct Run {
    requests: f64,
    counted: Tally,
    /// When the last one ends.
    end: f64,
    /// Seconds of work for all of them.
    work: f64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Slot {
    /// The distance to its next request, in mean distances between the requests of the pod.
    pub(super) gap: Option<f64>,
    /// When it has done all its work.
    pub(super) free_at: f64,
    /// The work that the last step has left, and that of this one.
    pub(super) accepted_work: f64,
    pub(super) utilization: f64,
    /// The sum of `runs`.
    pub(super) unfinished: f64,
    /// The oldest first.
    runs: VecDeque<Run>,
}

impl Slot {
    /// Queues `requests` that take `work` seconds together, and of which the last one ends at `end`.
    pub(super) fn push(&mut self, requests: f64, counted: Tally, end: f64, work: f64) {
        self.unfinished += requests;
        if self.runs.len() == MAX_RUNS
            && let Some(last) = self.runs.back_mut()
        {
            (last.requests, last.end, last.work) =
                (last.requests + requests, end, last.work + work);
            last.counted.add(counted, 1.0);
        } else {
            self.runs.push_back(Run {
                requests,
                counted,
                end,
                work,
            });
        }
    }

    /// Ends a step of `seconds`. Returns the requests that have ended in it.
    pub(super) fn end_step(&mut self, now: f64, seconds: f64) -> Tally {
        let left = (self.free_at - now).max(0.0);
        self.utilization = (self.accepted_work - left) / seconds;
        self.accepted_work = left;

        let mut ended = Tally::default();
        while let Some(run) = self.runs.pop_front_if(|run| run.end <= now) {
            ended.add(run.counted, 1.0);
            self.unfinished -= run.requests;
        }
        if let Some(run) = self.runs.front_mut().filter(|run| run.requests > 1.0) {
            let done = run.requests * (1.0 - (run.end - now) / run.work);
            let done = done.floor().max(0.0);
            let share = done / run.requests;
            ended.add(run.counted, share);
            run.counted.add(run.counted, -share);
            (run.requests, run.work) = (run.requests - done, run.work * (1.0 - share));
            self.unfinished -= done;
        }
        ended
    }
}
