//! A healthy workload with its history, in which a test plants a fault.

use std::collections::BTreeMap;

use neap_size::{PerResource, Resource};

use crate::findings::subject::MIB;
use crate::findings::summary::review;
use crate::history::{
    Autoscaler, Container, ContainerHistory, History, ObjectRef, Recorded, Scaling, Series, Usage,
    UtilizationTarget, Window, Workload,
};
use crate::report::{self, Finding, Rule};

pub(super) const STEPS_PER_DAY: usize = 288;
pub(super) const WEEK: Window = Window {
    start: 0,
    step: 300,
    steps: 7 * STEPS_PER_DAY,
};
pub(super) const FIVE_MINUTES: Window = Window {
    start: 0,
    step: 15,
    steps: 20,
};
pub(super) const GIB: f64 = 1024.0 * MIB;

pub(super) fn series(window: Window, value: impl Fn(usize) -> f64) -> Recorded {
    Ok((0..window.steps).map(|step| Some(value(step))).collect())
}

pub(super) fn during(window: Window, holds: impl Fn(usize) -> bool) -> Recorded {
    series(window, |step| f64::from(holds(step)))
}

pub(super) fn missing<T>() -> Recorded<T> {
    Err("no answer".to_owned())
}

fn object(api_version: &str, kind: &str) -> ObjectRef {
    ObjectRef {
        api_version: api_version.to_owned(),
        kind: kind.to_owned(),
        namespace: "shop".to_owned(),
        name: "web".to_owned(),
        owner: None,
    }
}

pub(super) struct Case {
    pub(super) workload: Workload,
    pub(super) history: History,
    pub(super) window: Window,
}

impl Case {
    /// An HPA from 2 to 10 replicas, with one container, `app`.
    pub(super) fn new(window: Window, replicas: impl Fn(usize) -> u32) -> Self {
        let constant = |value: f64| series(window, |_| value);
        let counts = series(window, |step| f64::from(replicas(step)));
        let scalings = (1..window.steps).map(|step| Scaling {
            at: window.time(step),
            from: replicas(step - 1),
            to: replicas(step),
        });
        let history = History {
            pods: counts.clone(),
            replicas: counts,
            scalings: scalings
                .filter(|scaling| scaling.from != scaling.to)
                .collect(),
            rollouts: constant(0.0),
            min_replicas: constant(2.0),
            max_replicas: constant(10.0),
            scaling_inactive: constant(0.0),
            scaling_limited: constant(0.0),
            trigger_active: missing(),
            trigger_errors: missing(),
            received_bytes: constant(1e6),
            containers: BTreeMap::new(),
        };
        let autoscaler = Autoscaler {
            object: object("autoscaling/v2", "HorizontalPodAutoscaler"),
            min_replicas: 2,
            max_replicas: 10,
            ..Autoscaler::default()
        };
        let workload = Workload {
            namespace: "shop".to_owned(),
            kind: "Deployment".to_owned(),
            name: "web".to_owned(),
            template: object("apps/v1", "Deployment"),
            replicas: replicas(0),
            autoscaler: Some(autoscaler),
            ..Workload::default()
        };
        let mut case = Self {
            workload,
            history,
            window,
        };
        case.add_container("app");
        case
    }

    /// It requests a core and a GiB, and uses 70 % of each.
    pub(super) fn add_container(&mut self, name: &str) {
        let requests = PerResource {
            cpu: 1.0,
            memory: GIB,
        };
        self.workload.containers.push(Container {
            name: name.to_owned(),
            requests: PerResource::from_fn(|resource| Some(requests[resource])),
            limits: PerResource::from_fn(|resource| Some(2.0 * requests[resource])),
            place: ("containers", self.workload.containers.len()),
            lacks_requests: false,
        });
        let history = ContainerHistory {
            usage: PerResource::from_fn(|_| missing()),
            requests: PerResource::from_fn(|resource| series(self.window, |_| requests[resource])),
            memory_limit: series(self.window, |_| 2.0 * GIB),
            throttled: series(self.window, |_| 0.0),
            oom_kills: series(self.window, |_| 0.0),
        };
        self.history.containers.insert(name.to_owned(), history);
        for resource in Resource::ALL {
            self.each_pod_uses(name, resource, |_| 0.7 * requests[resource]);
        }
    }

    pub(super) fn each_pod_uses(
        &mut self,
        name: &str,
        resource: Resource,
        amount: impl Fn(usize) -> f64,
    ) {
        let pods = self.history.pods.iter().flatten().enumerate();
        let total: Series = pods
            .map(|(step, pods)| pods.map(|pods| pods * amount(step)))
            .collect();
        let usage = Usage {
            total_peak: total.clone(),
            total,
            pod_peak: series(self.window, amount).unwrap(),
        };
        self.history.containers.get_mut(name).unwrap().usage[resource] = Ok(usage);
    }

    pub(super) fn scale_on_cpu(&mut self, share: f64) {
        self.autoscaler().utilization_targets = vec![UtilizationTarget {
            resource: Resource::Cpu,
            container: None,
            share,
        }];
    }

    pub(super) fn autoscaler(&mut self) -> &mut Autoscaler {
        self.workload.autoscaler.as_mut().unwrap()
    }

    pub(super) fn app(&mut self) -> &mut ContainerHistory {
        self.history.containers.get_mut("app").unwrap()
    }

    pub(super) fn review(&self) -> report::Workload {
        review(&self.workload, &self.history, self.window)
    }

    pub(super) fn rules(&self) -> Vec<Rule> {
        self.review()
            .findings
            .iter()
            .map(|found| found.rule)
            .collect()
    }

    #[track_caller]
    pub(super) fn only(&self, rule: Rule) -> Finding {
        assert_eq!(self.rules(), [rule]);
        self.review().findings.remove(0)
    }

    /// Returns why a rule was not checked.
    pub(super) fn causes(&self, rule: Rule) -> Vec<String> {
        let all = self.review().not_checked.into_iter();
        all.filter(|of| of.rule == rule)
            .map(|of| of.cause)
            .collect()
    }
}
