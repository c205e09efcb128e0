//! Messages that wait, in the order of their arrival.

use std::collections::VecDeque;

use crate::waits::Waits;

/// A cohort spans at most this part of the age of the oldest. So a backlog of a year has a few thousand.
const COHORTS_PER_AGE: u64 = 256;

/// Messages that count as having arrived together.
#[derive(Clone, Copy, Debug)]
struct Cohort {
    tick: u64,
    messages: u64,
}

/// Messages that wait.
#[derive(Clone, Debug, Default)]
pub struct Backlog {
    cohorts: VecDeque<Cohort>,
    /// Total of the messages that have arrived.
    pub arrived: u64,
    /// Total of the messages that pods have taken.
    pub taken: u64,
}

impl Backlog {
    /// Returns how many messages wait.
    pub fn waiting(&self) -> u64 {
        self.arrived - self.taken
    }

    /// Returns the tick in which the oldest waiting message arrived.
    pub fn oldest_tick(&self) -> Option<u64> {
        Some(self.cohorts.front()?.tick)
    }

    /// Adds messages that arrive in `tick`.
    pub fn push(&mut self, messages: u64, tick: u64) {
        if messages == 0 {
            return;
        }
        self.arrived += messages;
        let age = self.cohorts.front().map_or(0, |oldest| tick - oldest.tick);
        match self.cohorts.back_mut() {
            Some(last) if tick - last.tick < age / COHORTS_PER_AGE => last.messages += messages,
            _ => self.cohorts.push_back(Cohort { tick, messages }),
        }
    }

    /// Takes up to `most` messages of the oldest cohort, and returns how many.
    pub fn take_oldest(&mut self, most: u64, tick: u64, waits: &mut Waits) -> u64 {
        let Some(oldest) = self.cohorts.front_mut() else {
            return 0;
        };
        let taken = oldest.messages.min(most);
        waits.add(taken, oldest.tick, tick);
        oldest.messages -= taken;
        if oldest.messages == 0 {
            self.cohorts.pop_front();
        }
        self.taken += taken;
        taken
    }

    /// Moves the oldest message to `other`, where it keeps its age. Returns whether there was one.
    pub(crate) fn pass_oldest(&mut self, other: &mut Self) -> bool {
        let Some(oldest) = self.cohorts.front_mut() else {
            return false;
        };
        let tick = oldest.tick;
        oldest.messages -= 1;
        self.cohorts.pop_front_if(|oldest| oldest.messages == 0);
        self.taken += 1;
        let place = other.cohorts.partition_point(|cohort| cohort.tick <= tick);
        other.cohorts.insert(place, Cohort { tick, messages: 1 });
        other.arrived += 1;
        true
    }

    /// Takes up to `most` messages, and returns how many.
    pub fn take(&mut self, most: u64, tick: u64, waits: &mut Waits) -> u64 {
        let wanted = most.min(self.waiting());
        let mut left = wanted;
        while left > 0 {
            left -= self.take_oldest(left, tick, waits);
        }
        wanted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backlog_that_nobody_takes_stays_small() {
        let mut backlog = Backlog::default();
        (1..=1_000_000).for_each(|tick| backlog.push(3, tick));
        assert_eq!(backlog.waiting(), 3_000_000);
        assert!(backlog.cohorts.len() < 3_000, "{}", backlog.cohorts.len());
    }
}
