//! Addresses in the metadata of triggers that are meant for a Service in the files.

use k8s_openapi::api::core::v1::ServiceSpec;
use neap_api::ScaleTrigger;
use neap_manifest::Document;
use neap_units::split_service_host;

use crate::finding::Severity::{Hint, Warning};
use crate::finding::{Findings, has_placeholder};
use crate::near_miss::{around, is_typo};
use crate::neighbours::{Neighbours, may_be_neaps};
use crate::service::{describe, remedy_for_port};

/// The endings of the keys that have addresses, in lower case.
const KEYS: [&str; 10] = [
    "address",
    "addresses",
    "endpoint",
    "endpoints",
    "host",
    "hosts",
    "server",
    "servers",
    "uri",
    "url",
];

/// Checks the trigger at `path`.
pub(crate) fn check(
    path: &str,
    trigger: &ScaleTrigger,
    neighbours: &Neighbours<'_>,
    findings: &mut Findings<'_>,
) {
    // These connect to pods, or to nothing.
    if trigger.is_pod_local() || trigger.reads_own_metrics() || trigger.route("").is_some() {
        return;
    }
    let metadata = &trigger.metadata;
    let has_ports_of_pods = metadata.contains_key("aggregateFromKubeServiceEndpoints");
    for (key, value) in metadata {
        let lower_case = key.to_lowercase();
        if !KEYS.iter().any(|ending| lower_case.ends_with(ending)) || has_placeholder(value) {
            continue;
        }
        let field = format!("{path}.metadata.{key}");
        let separate_port = metadata.get("port").filter(|_| key == "host");
        let separate_port = separate_port.and_then(|port| port.trim().parse().ok());
        for mut address in Address::all_in(value) {
            address.port = address
                .port
                .or(separate_port)
                .filter(|_| !has_ports_of_pods);
            address.check(&field, neighbours, findings);
        }
    }
}

/// A host that may be the name of a Service.
struct Address<'a> {
    name: &'a str,
    namespace: Option<&'a str>,
    port: Option<i32>,
}

impl<'a> Address<'a> {
    /// Returns those of a URL or a list. They have nothing of the user or the password, so messages may show them.
    fn all_in(value: &'a str) -> impl Iterator<Item = Self> {
        let (scheme, rest) = value.trim().split_once("://").unwrap_or(("", value));
        let rest = rest.rsplit_once('@').map_or(rest, |(_, rest)| rest);
        let hosts = rest.split(['/', '?', '#']).next().unwrap_or_default();
        let default_port = match scheme {
            "http" => Some(80),
            "https" => Some(443),
            _ => None,
        };
        hosts.split(',').filter_map(move |address| {
            let (host, port) = match address.trim().split_once(':') {
                Some((host, port)) => (host, Some(port.parse().ok()?)),
                None => (address.trim(), default_port),
            };
            let (name, namespace) = match split_service_host(host) {
                Some((name, namespace, _)) => (name, Some(namespace)),
                None if host.contains('.') => return None,
                None => (host, None),
            };
            Some(Self {
                name,
                namespace,
                port,
            })
        })
    }

    fn check(&self, field: &str, neighbours: &Neighbours<'_>, findings: &mut Findings<'_>) {
        let (document, name) = (findings.document, self.name);
        let own = document.head.namespace();
        let beside = neighbours.find_close(document, "Service", name);
        let Some(namespace) = self.namespace else {
            if let Some(service) = beside {
                report_short_name(service, field, findings);
            }
            return;
        };
        let is_there = |service: &&Document| service.head.namespace().or(own) == Some(namespace);
        let in_folder = || neighbours.in_folder(document, "Service", name);
        if let Some(service) = beside.into_iter().chain(in_folder()).find(is_there) {
            return self.check_port(service, field, findings);
        }
        if neighbours
            .anywhere("Service", name)
            .any(|one| is_there(&one))
        {
            return;
        }
        // Another namespace may well have a Service of this name. But examples have `default`, and it gets copied.
        let elsewhere = beside.and_then(|service| service.head.namespace().or(own));
        let meant = match elsewhere {
            Some(actual) if namespace == "default" || is_typo(namespace, actual) => {
                Some((name, actual))
            }
            _ if own == Some(namespace) => around("Service", field, neighbours, findings)
                .into_iter()
                .find(|one| is_typo(name, one.head.name()))
                .map(|one| (one.head.name(), namespace)),
            _ => None,
        };
        if let Some((similar, actual)) = meant {
            let message =
                format!("there is no Service \"{name:.63}\" in the namespace {namespace:.63}");
            let remedy = format!("did you mean {similar:.63}.{actual:.63}?");
            findings.add(Warning, "no-service", field, message, remedy);
        }
    }

    fn check_port(&self, service: &Document, field: &str, findings: &mut Findings<'_>) {
        let (Some(number), Some(spec)) = (self.port, service.get::<ServiceSpec>("spec")) else {
            return;
        };
        // Without a cluster IP, the name leads to all ports of its pods or its host.
        let has_cluster_ip =
            spec.cluster_ip.as_deref() != Some("None") && spec.external_name.is_none();
        let ports = spec.ports.unwrap_or_default();
        if has_cluster_ip && ports.iter().all(|port| port.port != number) {
            let message = format!("{} has no port {number}", describe(service));
            let remedy = remedy_for_port(number, &ports);
            findings.add(Warning, "no-port", field, message, remedy);
        }
    }
}

fn report_short_name(service: &Document, field: &str, findings: &mut Findings<'_>) {
    let name = service.head.name();
    let own = findings.document.head.namespace();
    let namespace = service.head.namespace().or(own);
    let severity = match namespace {
        None => Hint,
        Some(_) if may_be_neaps(namespace) => return,
        Some(_) => Warning,
    };
    let message = format!("Neap looks for the short name {name:.63} in its own namespace");
    let remedy = format!("write {name:.63}.{:.63}", namespace.unwrap_or("NAMESPACE"));
    findings.add(severity, "short-name", field, message, remedy);
}
