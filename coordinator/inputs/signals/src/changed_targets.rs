//! The targets whose signals have changed.

use std::collections::HashMap;

use neap_units::ObjectKey;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::signal_set::SignalSet;

/// Targets whose signals have changed since the last [`drain`](Self::drain), with these signals.
///
/// A target is listed once, however often its signals change. So the size is bounded by the number of targets.
#[derive(Debug, Default)]
pub struct ChangedTargets {
    targets: Mutex<Targets>,
    not_empty: Notify,
}

#[derive(Debug, Default)]
struct Targets {
    changed: HashMap<ObjectKey, SignalSet>,
    muted: HashMap<ObjectKey, SignalSet>,
}

impl ChangedTargets {
    /// Adds a target of which these signals have changed, unless all of them are muted.
    pub fn insert(&self, target: &ObjectKey, signals: SignalSet) {
        let Targets { changed, muted } = &mut *self.targets.lock();
        if muted
            .get(target)
            .is_some_and(|muted| *muted & signals == signals)
        {
            return;
        }
        if changed.is_empty() {
            self.not_empty.notify_one();
        }
        *changed.entry(target.clone()).or_insert(SignalSet::EMPTY) |= signals;
    }

    /// Ignores changes of these signals, because an evaluation is scheduled that will read them. Each pod of a large
    /// target would otherwise wake the decider, only to find it scheduled.
    pub fn mute(&self, target: ObjectKey, signals: SignalSet) {
        *self
            .targets
            .lock()
            .muted
            .entry(target)
            .or_insert(SignalSet::EMPTY) |= signals;
    }

    /// Lists the target at its next change. Call it before the signals are read, and if the evaluation is cancelled.
    pub fn unmute(&self, target: &ObjectKey) {
        self.targets.lock().muted.remove(target);
    }

    /// Does that for all targets.
    pub fn unmute_all(&self) {
        self.targets.lock().muted.clear();
    }

    /// Waits until a target is listed. Only one task may wait at a time.
    pub async fn wait(&self) {
        loop {
            let not_empty = self.not_empty.notified();
            if !self.targets.lock().changed.is_empty() {
                return;
            }
            not_empty.await;
        }
    }

    /// Removes and returns all targets.
    pub fn drain(&self) -> HashMap<ObjectKey, SignalSet> {
        std::mem::take(&mut self.targets.lock().changed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Signal;

    #[tokio::test]
    async fn a_target_is_returned_once_however_often_it_changes() {
        let changed = ChangedTargets::default();
        let a = ObjectKey::new("ns", "a");
        changed.insert(&a, SignalSet::of(&Signal::CpuUsage));
        changed.insert(&a, SignalSet::of(&Signal::PassiveOpens));
        changed.insert(&ObjectKey::new("ns", "b"), SignalSet::ALL);
        changed.wait().await;
        let drained = changed.drain();
        assert_eq!(drained.len(), 2);
        assert!(drained[&a].intersects(SignalSet::of(&Signal::PassiveOpens)));
        assert!(!drained[&a].is_usage());
        assert!(changed.drain().is_empty());
        changed.insert(&a, SignalSet::ALL);
        changed.wait().await;
        assert_eq!(changed.drain(), HashMap::from([(a, SignalSet::ALL)]));
    }

    #[test]
    fn only_the_muted_signals_are_ignored_and_only_until_they_are_unmuted() {
        let changed = ChangedTargets::default();
        let (a, cpu) = (ObjectKey::new("ns", "a"), SignalSet::of(&Signal::CpuUsage));
        let is_listed = |signals| {
            changed.insert(&a, signals);
            changed.drain().contains_key(&a)
        };
        changed.mute(a.clone(), cpu);
        assert!(!is_listed(cpu));
        assert!(is_listed(cpu | SignalSet::SCRAPES));
        changed.unmute(&a);
        assert!(is_listed(cpu));
        changed.mute(a.clone(), SignalSet::ALL);
        changed.unmute_all();
        assert!(is_listed(cpu));
    }
}
