//! When each target is evaluated next.

use std::collections::{BTreeSet, HashMap};

use neap_units::ObjectKey;
use neap_units::clock::BootTime;

/// A priority queue with one due time per target.
#[derive(Debug, Default)]
pub(super) struct EvaluationSchedule {
    due_times: HashMap<ObjectKey, BootTime>,
    /// The same entries, ordered by time.
    queue: BTreeSet<(BootTime, ObjectKey)>,
}

impl EvaluationSchedule {
    /// Schedules the target at `at`, unless it is due earlier.
    pub(super) fn schedule_by(&mut self, key: &ObjectKey, at: BootTime) {
        match self.due_times.get_mut(key) {
            Some(due) if *due <= at => return,
            Some(due) => {
                self.queue.remove(&(*due, key.clone()));
                *due = at;
            }
            None => {
                self.due_times.insert(key.clone(), at);
            }
        }
        self.queue.insert((at, key.clone()));
    }

    /// Removes the target from the schedule.
    pub(super) fn remove(&mut self, key: &ObjectKey) {
        if let Some((key, due)) = self.due_times.remove_entry(key) {
            self.queue.remove(&(due, key));
        }
    }

    /// Removes all targets.
    pub(super) fn clear(&mut self) {
        self.due_times.clear();
        self.queue.clear();
    }

    /// Returns the earliest due time.
    pub(super) fn next_due(&self) -> Option<BootTime> {
        self.queue.first().map(|(at, _)| *at)
    }

    /// Removes and returns the targets that are due at `now`, in the order of their due times.
    pub(super) fn take_due(&mut self, now: BootTime) -> Vec<ObjectKey> {
        let mut due = Vec::new();
        while self.next_due().is_some_and(|at| at <= now)
            && let Some((_, key)) = self.queue.pop_first()
        {
            self.due_times.remove(&key);
            due.push(key);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(name: &str) -> ObjectKey {
        ObjectKey::new("ns", name)
    }

    const fn at(micros: i64) -> BootTime {
        BootTime::from_micros(micros)
    }

    #[test]
    fn the_earliest_due_time_of_a_target_wins() {
        let mut schedule = EvaluationSchedule::default();
        schedule.schedule_by(&key("a"), at(30));
        schedule.schedule_by(&key("b"), at(20));
        schedule.schedule_by(&key("a"), at(10));
        schedule.schedule_by(&key("a"), at(40));
        assert_eq!(schedule.next_due(), Some(at(10)));
        assert_eq!(schedule.take_due(at(25)), [key("a"), key("b")]);
        assert_eq!(schedule.take_due(at(100)), [], "each target is due once");
        schedule.schedule_by(&key("a"), at(40));
        schedule.remove(&key("a"));
        assert_eq!(schedule.next_due(), None);
    }

    #[test]
    fn rescheduling_a_target_does_not_grow_the_queue() {
        let mut schedule = EvaluationSchedule::default();
        for n in (0..100_000).rev() {
            schedule.schedule_by(&key("a"), at(n));
        }
        assert_eq!(schedule.queue.len(), 1);
        assert_eq!(schedule.take_due(at(0)), [key("a")]);
    }
}
