//! Why the requests of a route do not reach its pods.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::SignedDuration;
use neap_answers::wording::{capitalized, count, remedy, some_of};
use neap_api::condition::status::FALSE;
use neap_api::http::{Route, RouteId};
use neap_cluster::{
    ClusterCache, MemberState, PodInfo, Requirement, RouteEntry, Selector, TargetPort, TargetState,
};
use neap_outcomes::join_errors;
use neap_units::{FailureKind, ObjectKey};

use super::pods::{count_ready, is_ready};
use super::{Findings, Platform, Weight};
use crate::{HttpState, groups};

/// Time within which the interceptors learn of a ready pod, and report that they hold no requests any more.
const RELEASE_TIME: SignedDuration = SignedDuration::from_secs(5);

/// Returns the routes that the triggers of a ScaledObject refer to.
pub(crate) fn routes_of(cache: &ClusterCache, key: &ObjectKey) -> BTreeSet<RouteId> {
    let entry = cache.autoscaler(key);
    let triggers = entry.iter().flat_map(|entry| entry.object.triggers());
    triggers
        .filter_map(|trigger| trigger.route(&key.namespace))
        .collect()
}

/// Examines a route, its Service and its group, but not why its pods are not ready.
pub(crate) fn of_route(http: &HttpState, id: &RouteId) -> Findings {
    let cache = &*http.cache;
    let mut findings = Findings::default();
    let Some(entry) = cache.route(id) else {
        return findings;
    };
    let (namespace, route) = (&id.object.namespace, entry.route.as_deref());
    let service = route.and_then(|route| {
        cache.service(&ObjectKey::new(
            namespace.clone(),
            route.service.name.as_str(),
        ))
    });
    let published = route
        .zip(service.as_ref())
        .and_then(|(route, service)| service.published(&route.service.port));
    if let Some(error) = error_of(cache, namespace, &entry) {
        let ports = service.iter().flat_map(|service| service.ports.iter());
        let ports: Vec<_> = ports.map(|port| port.number.to_string()).collect();
        match (published.is_none() && !ports.is_empty()).then(|| some_of(ports.iter(), 5)) {
            Some(ports) => findings.add(
                Weight::Fatal,
                error,
                format!("Name a port of the Service, not of the container: {ports}."),
            ),
            None => findings
                .list
                .push((Weight::Fatal, remedy::of_fault(FailureKind::Spec, &error))),
        }
    } else if let Some(route) = route {
        let pods = cache.pods_of_service(namespace, &route.service);
        let (has_held, now) = (has_held_requests(http, id), http.clock.wall());
        if !pods.iter().any(|pod| pod.is_active()) {
            let selector = service
                .as_ref()
                .and_then(|service| service.selector.as_ref());
            if let Some(selector) = selector {
                check_selector(
                    cache,
                    route,
                    selector,
                    &http.catalog.scalers_of(id),
                    &mut findings,
                );
            }
        } else if let Some(published) = published {
            let is_settled = |pod: &Arc<PodInfo>| {
                is_ready(pod)
                    && pod
                        .ready_changed
                        .is_some_and(|at| now.duration_since(at) > RELEASE_TIME)
            };
            let is_stuck = has_held
                && route.annotations.max_requests_per_pod.is_none()
                && pods.iter().any(is_settled)
                && groups::awaited(cache, id).is_empty();
            check_port(
                route,
                &published.target,
                &pods,
                is_stuck,
                http.platform,
                &mut findings,
            );
        }
        // Neither an edit of the Service nor the end of a request changes the route.
        findings.may_change = has_held || !findings.list.is_empty();
    }
    findings.and(of_group(cache, id, http.platform))
}

fn error_of(cache: &ClusterCache, namespace: &str, entry: &RouteEntry) -> Option<String> {
    if !entry.errors.is_empty() {
        return Some(join_errors(&entry.errors));
    }
    entry
        .verdict
        .refusal()
        .or_else(|| match entry.object.condition(RouteEntry::READY) {
            Some(ready) => (ready.status == FALSE).then(|| ready.message.clone()),
            // `neap up` writes no status.
            None => cache
                .endpoints(namespace, &entry.route.as_ref()?.service)
                .err(),
        })
}

/// Interceptors report to the leader only. The last report of a silent one proves nothing.
fn has_held_requests(http: &HttpState, id: &RouteId) -> bool {
    let requests = http.store.requests();
    // Reading is dearer, and most routes hold nothing.
    http.is_leading()
        && requests.intercepted(&id.object).1
        && requests
            .read(id, http.clock.boottime())
            .incompleteness
            .is_none()
}

/// Examines a Service that has no pods. In a group, it may lead to a member that sleeps.
fn check_selector(
    cache: &ClusterCache,
    route: &Route,
    selector: &Selector,
    scalers: &BTreeSet<ObjectKey>,
    findings: &mut Findings,
) {
    let mut missed = None;
    for entry in scalers.iter().filter_map(|key| cache.autoscaler(key)) {
        let TargetState::Found(workload) = cache.target(&entry.target) else {
            return;
        };
        let pods = cache.pods_of(&entry.target);
        let is_unselected = |pod: &Arc<PodInfo>| pod.is_active() && !selector.matches(&pod.labels);
        match &workload.selector {
            Ok(Some(own))
                if pods.iter().any(is_unselected) || exclude_each_other(own, selector) =>
            {
                missed = Some((entry.target.clone(), own.clone()));
            }
            _ => return,
        }
    }
    if let Some((target, own)) = missed {
        let is_in_group = route.annotations.wake_with.is_some();
        findings.add(
            if is_in_group { Weight::Suspicion } else { Weight::Fatal },
            format!(
                "the selector {selector} of the Service {} does not match the pods of the {} {}, which have {own}",
                route.service.name, target.kind, target.name
            ),
            "Correct the Service's selector, or name another Service in the route.",
        );
    }
}

/// Returns whether the selectors need different values of one label.
fn exclude_each_other(a: &Selector, b: &Selector) -> bool {
    a.requirements().iter().any(|first| {
        b.requirements().iter().any(|second| match (first, second) {
            (Requirement::In(key, values), Requirement::In(other_key, others)) => {
                key == other_key && !values.iter().any(|value| others.contains(value))
            }
            _ => false,
        })
    })
}

/// Pods need not declare a port to listen on it. So a number is only known to be wrong if requests are stuck.
fn check_port(
    route: &Route,
    target: &TargetPort,
    pods: &[Arc<PodInfo>],
    is_stuck: bool,
    platform: Platform,
    findings: &mut Findings,
) {
    let service = &route.service.name;
    let mut specs = pods
        .iter()
        .filter(|pod| pod.is_active())
        .map(|pod| &pod.spec);
    let port = match target {
        TargetPort::Name(name) => {
            let Some(port) = specs.find_map(|spec| spec.named_tcp_port(name)) else {
                // `neap up` refers to a port by its declared number, as if that were its name.
                let (mistake, part) = match name.parse::<u16>() {
                    Ok(port) => (format!("{port}, but no container declares it"), "number"),
                    Err(_) => (
                        format!("\"{name}\", but no container has a port of that name"),
                        "name",
                    ),
                };
                return findings.add(
                    Weight::Fatal,
                    format!("the targetPort of the Service {service} is {mistake}"),
                    format!("Correct the targetPort, or the {part} of the container's port."),
                );
            };
            port
        }
        TargetPort::Number(port) => *port,
    };
    let declared = specs
        .clone()
        .next()
        .map(|spec| spec.declared_tcp_ports())
        .unwrap_or_default();
    let is_undeclared = matches!(target, TargetPort::Number(_))
        && !declared.is_empty()
        && !specs.any(|spec| {
            spec.long_running()
                .any(|container| container.tcp_ports.contains(&port))
        });
    if is_undeclared {
        let declared: Vec<_> = declared.iter().map(u16::to_string).collect();
        findings.add(
            if is_stuck {
                Weight::Fatal
            } else {
                Weight::Partial
            },
            format!(
                "the targetPort of the Service {service} is {port}, but its pods declare {}",
                some_of(declared.iter(), 5)
            ),
            "Correct the targetPort. If the pods do listen there, declare that port.",
        );
    } else if is_stuck {
        findings.add(
            Weight::Partial,
            format!(
                "requests wait, although the Service {service} has {}",
                count(count_ready(pods), "ready pod")
            ),
            platform.check_listeners(port),
        );
    }
}

fn of_group(cache: &ClusterCache, id: &RouteId, platform: Platform) -> Findings {
    let mut findings = Findings::default();
    let Some(group) = cache.group(id) else {
        return findings;
    };
    if let Some(problem) = &group.problem {
        findings.add(
            Weight::Partial,
            format!("its group is not in effect: {problem}"),
            "Correct that, or remove neap.dev/wake-with.",
        );
    }
    let late = group
        .members
        .iter()
        .filter(|member| member.state == MemberState::Late);
    for member in late {
        let name = member.id.to_string();
        let (namespace, kind) = (&id.object.namespace, member.id.kind.as_str());
        let pods = cache.pods_of_workload(namespace, kind, &member.id.name);
        match super::pods::blocked(&pods, platform).list.pop() {
            Some((_, cause)) => findings.add(
                Weight::Partial,
                format!(
                    "no pod of {name} in its group became ready: {}",
                    cause.message
                ),
                cause.remedy,
            ),
            None => findings.add(
                Weight::Partial,
                format!("no pod of {name} in its group became ready"),
                capitalized(&platform.inspect_unready(&name.to_lowercase(), namespace)),
            ),
        }
    }
    findings
}
