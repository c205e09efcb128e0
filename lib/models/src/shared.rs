//! A queue whose messages any pod may take.

use std::collections::VecDeque;

use crate::backlog::Backlog;
use crate::ticks::Ticks;
use crate::waits::Waits;

/// A queue and the messages on which its pods work.
#[derive(Clone, Debug)]
pub struct Shared {
    /// The speed of the pods.
    pub ticks: Ticks,
    /// Messages that no pod has taken.
    pub backlog: Backlog,
    /// The tick in which messages were taken, and how many. The oldest come first.
    batches: VecDeque<(u64, u64)>,
    /// The sum of `batches`.
    in_work: u64,
}

impl Shared {
    /// Creates an empty queue.
    pub fn new(ticks: Ticks) -> Self {
        Self {
            ticks,
            backlog: Backlog::default(),
            batches: VecDeque::new(),
            in_work: 0,
        }
    }

    /// Runs one tick, in which messages have `arrived`.
    pub fn step(&mut self, tick: u64, arrived: u64, pods: u64, waits: &mut Waits) {
        self.backlog.push(arrived, tick);
        let is_done = |(taken_at, _): &mut (u64, u64)| tick - *taken_at >= self.ticks.per_batch;
        while let Some((_, messages)) = self.batches.pop_front_if(is_done) {
            self.in_work -= messages;
        }
        // A pod that is removed finishes its message.
        let room = (pods * self.ticks.batch).saturating_sub(self.in_work);
        let taken = self.backlog.take(room, tick, waits);
        if taken > 0 {
            self.batches.push_back((tick, taken));
            self.in_work += taken;
        }
    }

    /// Returns the messages that pods have on average during the last tick.
    pub fn mean_in_flight(&self) -> f64 {
        self.in_work as f64 / self.ticks.batch as f64
    }

    /// Returns the messages that pods have at one moment of the last tick, which `random` selects.
    pub fn in_flight(&self, random: &mut fastrand::Rng) -> u64 {
        (self.in_work + random.u64(..self.ticks.batch)) / self.ticks.batch
    }
}
