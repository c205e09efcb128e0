//! Finds the namespaces whose workloads all rest at the same times, and that a request could wake.

use std::collections::BTreeMap;

use super::idle::{MIN_IDLE_SHARE, QUIET, Quiet, quiet};
use super::routes::routes;
use super::subject::{DAY, HOUR, Subject, at, episodes, require_week, reserved};
use crate::history::{History, Window, Workload};
use crate::report::{Amount, Sleeper};

/// A database has its own chores, and its metrics are scraped.
const RESTING: Quiet = Quiet {
    cores: 0.025,
    bytes_per_second: 2_000.0,
};

/// For each step, whether workloads rested, and what they reserved. `None` if that is unknown.
pub(crate) type Rest = Vec<Option<(bool, Amount)>>;

/// Returns when one workload rested. One that gets requests from outside has to be quiet.
pub(crate) fn rest(workload: &Workload, history: &History, window: Window) -> Rest {
    let subject = Subject {
        workload,
        history,
        window,
    };
    if workload.containers.is_empty() {
        // It is an autoscaler whose target is missing, or a ScaledJob.
        return vec![Some((true, Amount::default())); window.steps];
    }
    let limits = if workload.public_service.is_some() {
        QUIET
    } else {
        RESTING
    };
    let (is_quiet, requests) = (quiet(&subject, limits), subject.requests());
    let rest = subject.steps().map(|step| {
        let pods = at(history.pods.as_ref().ok()?, step)?;
        let is_active = history
            .trigger_active
            .as_ref()
            .is_ok_and(|active| at(active, step) > Some(0.0));
        let rests = pods == 0.0 || (is_quiet.as_ref().ok()?(step)? && !is_active);
        Some((rests, reserved(&requests, pods)))
    });
    rest.collect()
}

/// Adds up the rest of each namespace that could be a group.
pub(crate) struct Sleep<'a> {
    window: Window,
    namespaces: BTreeMap<&'a str, (Vec<&'a Workload>, Rest)>,
}

impl<'a> Sleep<'a> {
    pub(crate) fn new(workloads: &'a [Workload], window: Window) -> Self {
        let mut namespaces = BTreeMap::<_, (Vec<_>, Rest)>::new();
        for workload in workloads {
            namespaces
                .entry(workload.namespace.as_str())
                .or_default()
                .0
                .push(workload);
        }
        namespaces.retain(|_, (members, rest)| {
            *rest = vec![Some((true, Amount::default())); window.steps];
            let may_sleep = |member: &&Workload| {
                !member.must_stay_awake
                    && member.autoscaler_unknown.is_none()
                    && (member.public_service.is_none() || member.may_get_route())
            };
            members.iter().any(|member| member.public_service.is_some())
                && members.iter().all(may_sleep)
        });
        Self { window, namespaces }
    }

    pub(crate) fn add(&mut self, namespace: &str, rest: Rest) {
        let Some((_, all)) = self.namespaces.get_mut(namespace) else {
            return;
        };
        for (sum, own) in all.iter_mut().zip(rest) {
            *sum = sum
                .zip(own)
                .map(|((all_rest, sum), (rests, amount))| (all_rest && rests, sum + amount));
        }
    }

    pub(crate) fn into_sleepers(self) -> Vec<Sleeper> {
        let sleepers = self
            .namespaces
            .into_iter()
            .filter_map(|(namespace, (members, rest))| {
                let idle = episodes(self.window, HOUR, |step| rest[step].map(|(rests, _)| rests));
                require_week(idle.recorded).ok()?;
                let sum = idle
                    .steps()
                    .filter_map(|step| rest[step])
                    .fold(Amount::default(), |sum, (_, amount)| sum + amount);
                let steps = (idle.recorded / self.window.step) as f64;
                (idle.share() >= MIN_IDLE_SHARE && sum != Amount::default()).then_some(Sleeper {
                    namespace: namespace.to_owned(),
                    hours_per_week: idle.share() * (7 * DAY / HOUR) as f64,
                    frees: Amount {
                        cores: sum.cores / steps,
                        gib: sum.gib / steps,
                    },
                    patch: routes(&members, true)?,
                })
            });
        let mut sleepers: Vec<_> = sleepers.collect();
        sleepers.sort_by(|a, b| b.frees.cores.total_cmp(&a.frees.cores));
        sleepers
    }
}
