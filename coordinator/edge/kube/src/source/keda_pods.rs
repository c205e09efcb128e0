//! Determines which namespaces a running KEDA leaves alone, from the pods of its operator.
//!
//! The environment of a pod cannot change, and a pod exists before it can acquire the Lease. So every pod counts, also one
//! that is pending or terminating: Neap starts after the last that watches a namespace, and stops before the first.
//! Only KEDA's own namespace is read, in which tenants cannot create pods.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use neap_cluster::{KedaPod, KedaScope};
use neap_kube_access::{WatchError, WatchHandler};
use neap_units::clock::BootTime;

use super::keda_lease::KedaLeases;

/// The pods of all operators in KEDA's namespace.
#[derive(Debug, Default)]
pub(super) struct OperatorPods {
    by_name: HashMap<String, KedaPod>,
    /// The holders of Leases whose pods are gone. After a forced deletion, such an operator may still run.
    deleted_holders: HashMap<String, KedaScope>,
    /// Whether the pods are listed and their watch works.
    is_current: bool,
    /// Whether the first list has yet to succeed or fail.
    pub(super) is_awaited: bool,
}

impl OperatorPods {
    /// Returns whether an operator has a pod. It then keeps its namespaces, however long it takes to get the Lease.
    pub(super) fn exist(&self) -> bool {
        !self.by_name.is_empty()
    }

    /// Returns where KEDA may write, given the holders of its valid Leases.
    pub(super) fn scope<'a>(&self, holders: impl Iterator<Item = &'a str>) -> KedaScope {
        if !self.is_current {
            return KedaScope::All;
        }
        let pods = || self.by_name.values();
        let nothing = KedaScope::Only(BTreeSet::new());
        let mut scope = pods().fold(nothing, |all, pod| all.union(&pod.scope));
        for holder in holders {
            if let Some(of_holder) = self.deleted_holders.get(holder) {
                scope = scope.union(of_holder);
            } else if !pods().any(|pod| pod.is_holder(holder)) {
                return KedaScope::All;
            }
        }
        scope
    }

    fn remove(&mut self, holders: &[&str], is_deleted: impl Fn(&str) -> bool) {
        self.deleted_holders
            .retain(|holder, _| holders.contains(&holder.as_str()));
        for (_, pod) in self.by_name.extract_if(|name, _| is_deleted(name)) {
            for holder in holders.iter().filter(|holder| pod.is_holder(holder)) {
                let known = self.deleted_holders.entry((*holder).to_owned());
                known
                    .and_modify(|scope| *scope = scope.union(&pod.scope))
                    .or_insert_with(|| pod.scope.clone());
            }
        }
    }
}

/// Handles the pods in KEDA's namespace.
pub(super) struct PodHandler {
    leases: Arc<KedaLeases>,
    /// Whether a list has started and is not complete.
    is_listing: bool,
}

impl PodHandler {
    pub(super) fn new(leases: Arc<KedaLeases>) -> Self {
        leases.update_pods(|pods, _| pods.is_awaited = true);
        Self {
            leases,
            is_listing: false,
        }
    }
}

impl WatchHandler for PodHandler {
    type Object = Pod;
    type Key = String;

    fn list_started(&mut self) {
        self.is_listing = true;
    }

    fn apply(&mut self, pod: Pod) -> Option<String> {
        let name = pod.metadata.name.clone()?;
        match KedaPod::of(&pod) {
            Some(operator) => self.leases.update_pods(|pods, _| {
                pods.by_name.insert(name.clone(), operator);
            }),
            None => self.remove(pod),
        }
        Some(name)
    }

    fn remove(&mut self, pod: Pod) {
        let deleted = pod.metadata.name.unwrap_or_default();
        self.leases
            .update_pods(|pods, holders| pods.remove(holders, |name| name == deleted));
    }

    fn list_completed(&mut self, listed: &HashSet<String>) {
        self.is_listing = false;
        self.leases.update_pods(|pods, holders| {
            pods.remove(holders, |name| !listed.contains(name));
            pods.is_current = true;
            pods.is_awaited = false;
        });
    }

    fn succeeded(&mut self) {
        if !self.is_listing {
            self.leases.update_pods(|pods, _| pods.is_current = true);
        }
    }

    fn failed(&mut self, _: BootTime, _: &WatchError) {
        self.leases.update_pods(|pods, _| {
            pods.is_current = false;
            pods.is_awaited = false;
        });
    }
}

#[cfg(test)]
#[path = "keda_pods_test.rs"]
mod tests;
