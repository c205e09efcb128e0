//! The row of an HTTPScaledObject or an InterceptorRoute.

use std::sync::Arc;

use neap_answers::overview::{Fact, Health, Kind, Related, Row, RowDetails};
use neap_answers::wording::{RouteAccount, Traffic, count, number, some_of};
use neap_api::http::{RequestMetric, Route, RouteId, RouteKind};
use neap_cluster::PodInfo;
use neap_units::ObjectKey;

use super::pods;
use crate::diagnosis::{
    Findings, count_ready, now_if_pods_are_current, of_pods, of_route, of_workload,
};
use crate::{HttpState, groups};

/// Maximum number of hosts, paths and ScaledObjects that are named.
const MAX_NAMED: usize = 10;

pub(super) fn kind(id: &RouteId) -> Kind {
    match id.kind {
        RouteKind::HttpScaledObject => Kind::HttpScaledObject,
        RouteKind::InterceptorRoute => Kind::InterceptorRoute,
    }
}

/// Returns `None` if objects of `kind` are no routes.
pub(super) fn id(kind: Kind, key: &ObjectKey) -> Option<RouteId> {
    let kind = match kind {
        Kind::HttpScaledObject => RouteKind::HttpScaledObject,
        Kind::InterceptorRoute => RouteKind::InterceptorRoute,
        _ => return None,
    };
    Some(RouteId::new(kind, key.clone()))
}

/// What every replica knows about a route.
pub(super) struct RouteState {
    /// The version that is in effect.
    route: Option<Arc<Route>>,
    /// Why it cannot route as configured.
    problem: Option<String>,
    pub(super) findings: Findings,
    pods: Arc<[Arc<PodInfo>]>,
    is_scaled: bool,
    pub(super) late_members: Vec<String>,
}

impl RouteState {
    pub(super) fn read(http: &HttpState, id: &RouteId) -> Option<Self> {
        let cache = &http.cache;
        let (entry, namespace) = (cache.route(id)?, &id.object.namespace);
        let pods = entry
            .route
            .as_ref()
            .map(|route| cache.pods_of_service(namespace, &route.service));
        let (pods, findings) = (pods.unwrap_or_default(), of_route(http, id));
        let scalers = http.catalog.scalers_of(id);
        let of_backend = match scalers.first().and_then(|key| cache.autoscaler(key)) {
            // Only the workload knows why the Service has no pods.
            Some(scaler) if !pods.iter().any(|pod| pod.is_active()) => {
                of_workload(http, &scaler.target)
            }
            _ => of_pods(
                &pods,
                now_if_pods_are_current(http, namespace),
                http.platform,
            ),
        };
        Some(Self {
            problem: findings.fatal().map(str::to_owned),
            findings: findings.and(of_backend),
            route: entry.route,
            pods,
            late_members: groups::late(cache, id),
            is_scaled: !scalers.is_empty(),
        })
    }

    pub(super) fn has_group(&self) -> bool {
        self.route
            .as_ref()
            .is_some_and(|route| route.annotations.wake_with.is_some())
    }

    pub(super) fn health(&self) -> Health {
        let is_idle = self.is_scaled && !self.pods.iter().any(|pod| pod.is_active());
        self.findings.worsen(if is_idle {
            Health::Idle
        } else {
            Health::Healthy
        })
    }

    fn row(&self, http: &HttpState, id: &RouteId) -> Row {
        // Interceptors report to the leader only.
        let requests = http
            .is_leading()
            .then(|| http.store.requests().read(id, http.clock.boottime()));
        let ready = count_ready(&self.pods);
        let traffic = requests.map(|requests| Traffic {
            rate: requests.rate,
            in_flight: requests.in_flight,
            has_held: requests.has_held,
            incompleteness: requests.incompleteness.map(|reason| reason.to_string()),
        });
        let account = RouteAccount {
            route: self.route.as_deref(),
            problem: self.problem.as_deref(),
            health: self.health(),
            is_scaled: self.is_scaled,
            late: &self.late_members,
            awaited: &groups::awaited(&http.cache, id),
        };
        let sentence = account.sentence(ready, traffic.as_ref());
        Row {
            health: account.health,
            // The account has named the late members.
            sentence: if self.late_members.is_empty() {
                self.findings.append_cause(sentence)
            } else {
                sentence
            },
            ready: self.route.as_ref().map(|_| ready),
            ..Row::new(kind(id), &id.object)
        }
    }
}

pub(super) fn row(http: &HttpState, id: &RouteId) -> Option<Row> {
    Some(RouteState::read(http, id)?.row(http, id))
}

pub(super) fn details(http: &HttpState, id: &RouteId) -> Option<RowDetails> {
    let scalers = http.catalog.scalers_of(id);
    let state = RouteState::read(http, id)?;
    let related = scalers.iter().take(MAX_NAMED).map(|key| Related {
        kind: Kind::ScaledObject,
        name: key.name.to_string(),
    });
    let route = state.route.as_deref();
    Some(RowDetails {
        row: state.row(http, id),
        workload: route.map(|route| format!("Service/{}", route.service.name)),

        facts: route.map(facts).unwrap_or_default(),
        related: related.collect(),
        groups: Vec::from_iter(http.cache.group(id).as_deref().map(groups::describe)),
        pods: route.map(|_| pods::list(http, &state.pods)),
        problems: state.findings.merge_with(Vec::new()),
        ..RowDetails::default()
    })
}

/// Leaves out the headers that rules match: their values may be keys.
fn facts(route: &Route) -> Vec<Fact> {
    let paths = route.rules.iter().flat_map(|rule| &rule.paths);
    let targets = route.metrics.iter().map(|metric| match metric {
        RequestMetric::Concurrency { target } => format!("{} in flight", count(*target, "request")),
        RequestMetric::Rate { target, .. } => format!("{} per second", count(*target, "request")),
    });
    Fact::list([
        ("Hosts", Some(some_of(route.hosts(), MAX_NAMED))),
        ("Paths", Some(some_of(paths, MAX_NAMED))),
        ("Port", Some(route.service.port.to_string())),
        (
            "Target per replica",
            Some(targets.collect::<Vec<_>>().join(", ")),
        ),
        (
            "Longest wait for a pod",
            route
                .readiness_timeout
                .map(|wait| format!("{} s", number(wait.as_secs_f64()))),
        ),
        (
            "Most held requests",
            route.max_held.map(|held| held.to_string()),
        ),
        (
            "Fallback Service",
            route.fallback.as_ref().map(|service| service.name.clone()),
        ),
    ])
}
