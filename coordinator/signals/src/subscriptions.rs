//! The targets that depend on each pod and each spool.

use std::collections::HashMap;
use std::time::Duration;

use neap_triggers::Spool;
use neap_units::{ObjectKey, PodUid};
use parking_lot::{RwLock, RwLockReadGuard};

use super::point_history::MAX_WINDOW;
use super::signal_set::SignalSet;

/// What a target needs of a pod. The default is nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Subscription {
    /// The signals that its triggers use.
    pub signals: SignalSet,
    /// The longest window over which they use one.
    pub window: Duration,
}

impl From<SignalSet> for Subscription {
    /// Subscribes for windows of any length.
    fn from(signals: SignalSet) -> Self {
        Self {
            signals,
            window: MAX_WINDOW,
        }
    }
}

impl FromIterator<Subscription> for Subscription {
    fn from_iter<I: IntoIterator<Item = Self>>(parts: I) -> Self {
        parts.into_iter().fold(Self::default(), |all, part| Self {
            signals: all.signals | part.signals,
            window: all.window.max(part.window),
        })
    }
}

/// Targets that depend on a pod, with the signals that they use. Hardly ever more than one.
pub(super) type PodSubscribers = Box<[(ObjectKey, Subscription)]>;

/// Subscribed targets by pod and by spool.
#[derive(Debug, Default)]
pub(super) struct Subscriptions {
    pods: RwLock<HashMap<PodUid, PodSubscribers>>,
    spools: RwLock<HashMap<Spool, Vec<ObjectKey>>>,
}

impl Subscriptions {
    /// Locks the subscriptions to pods for reading.
    pub(super) fn pods(&self) -> RwLockReadGuard<'_, HashMap<PodUid, PodSubscribers>> {
        self.pods.read()
    }

    /// Returns the longest window over which a target uses one of these signals of `pod`; `None` if none does.
    pub(super) fn longest_window(&self, pod: &PodUid, signals: SignalSet) -> Option<Duration> {
        let pods = self.pods();
        let all = pods.get(pod)?.iter().map(|(_, subscription)| subscription);
        all.filter(|subscription| subscription.signals.intersects(signals))
            .map(|subscription| subscription.window)
            .max()
    }

    /// Returns the targets that depend on a spool.
    pub(super) fn spool_subscribers(&self, spool: &Spool) -> Vec<ObjectKey> {
        self.spools.read().get(spool).cloned().unwrap_or_default()
    }

    /// Replaces the spools that `target` depends on.
    pub(super) fn set_spools(&self, target: &ObjectKey, spools: &[Spool]) {
        let mut subscribers = self.spools.write();
        subscribers.retain(|_, targets| {
            targets.retain(|key| key != target);
            !targets.is_empty()
        });
        for spool in spools {
            subscribers
                .entry(spool.clone())
                .or_default()
                .push(target.clone());
        }
    }

    /// Replaces the signals of `pod` that `target` depends on. The empty set removes the subscription.
    pub(super) fn set_pod(&self, pod: &PodUid, target: &ObjectKey, subscription: Subscription) {
        let mut pods = self.pods.write();
        let mut subscribers = pods.remove(pod).map_or_else(Vec::new, Vec::from);
        subscribers.retain(|(key, _)| key != target);
        if subscription.signals != SignalSet::EMPTY {
            subscribers.push((target.clone(), subscription));
        }
        if !subscribers.is_empty() {
            pods.insert(pod.clone(), subscribers.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Signal;

    #[test]
    fn a_pod_without_subscribers_is_removed() {
        let subscriptions = Subscriptions::default();
        let pod = PodUid::new("p").unwrap();
        let (a, b) = (ObjectKey::new("ns", "a"), ObjectKey::new("ns", "b"));
        subscriptions.set_pod(&pod, &a, SignalSet::of(&Signal::CpuUsage).into());
        subscriptions.set_pod(&pod, &b, SignalSet::of(&Signal::PassiveOpens).into());
        subscriptions.set_pod(&pod, &a, SignalSet::of(&Signal::MemoryWorkingSet).into());
        assert_eq!(subscriptions.pods()[&pod].len(), 2);
        subscriptions.set_pod(&pod, &a, SignalSet::EMPTY.into());
        subscriptions.set_pod(&pod, &b, SignalSet::EMPTY.into());
        assert!(subscriptions.pods().is_empty());
    }
}
