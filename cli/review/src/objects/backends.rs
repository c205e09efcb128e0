//! Finds the ways on which requests reach workloads.

use std::collections::BTreeMap;

use neap_api::http::ROUTE_SERVICE_SUFFIX;
use serde_json::Value;

use super::json::{items, object_ref, text};
use super::listing::ClusterObjects;
use crate::history::PublicService;

/// The Services of each namespace, and the references to them.
#[derive(Default)]
pub(super) struct Backends {
    services: BTreeMap<String, Vec<Value>>,
    /// By the namespace and name of the Service.
    backends: BTreeMap<(String, String), Vec<Backend>>,
}

/// A reference of an Ingress or HTTPRoute to a Service.
struct Backend {
    /// That object, as `KIND/NAME`. `None` if it has an owner, or is in another namespace.
    source: Option<String>,
    pointer: String,
    /// Its number or name.
    port: Value,
    hosts: Vec<String>,
    paths: Vec<String>,
}

/// How requests reach some pods.
#[derive(Default)]
pub(super) struct Ways {
    pub(super) public_service: Option<PublicService>,
    /// Whether there is one from outside that a route could not replace.
    pub(super) has_other: bool,
    /// Whether a Service has a port that is not for metrics.
    pub(super) has_service: bool,
}

impl Backends {
    pub(super) fn new(objects: &ClusterObjects) -> Self {
        let mut all = Self::default();
        for service in objects.of_kind("Service") {
            all.services
                .entry(object_ref(&service).namespace)
                .or_default()
                .push(service);
        }
        for source in objects
            .of_kind("Ingress")
            .chain(objects.of_kind("HTTPRoute"))
        {
            let spec = &source["spec"];
            all.add(
                &source,
                "/spec/defaultBackend/service",
                Vec::new(),
                Vec::new(),
            );
            for (at, rule) in items(&spec["rules"]).enumerate() {
                for (index, path) in items(&rule["http"]["paths"]).enumerate() {
                    let pointer = format!("/spec/rules/{at}/http/paths/{index}/backend/service");
                    all.add(&source, &pointer, vec![&rule["host"]], vec![&path["path"]]);
                }
                for index in 0..items(&rule["backendRefs"]).count() {
                    let paths = items(&rule["matches"])
                        .map(|one| &one["path"]["value"])
                        .collect();
                    all.add(
                        &source,
                        &format!("/spec/rules/{at}/backendRefs/{index}"),
                        items(&spec["hostnames"]).collect(),
                        paths,
                    );
                }
            }
        }
        all
    }

    fn add(&mut self, source: &Value, pointer: &str, hosts: Vec<&Value>, paths: Vec<&Value>) {
        let is_service =
            |reference: &&Value| text(&reference["kind"]).is_none_or(|kind| kind == "Service");
        let Some(reference) = source.pointer(pointer).filter(is_service) else {
            return;
        };
        let (own, port) = (object_ref(source), &reference["port"]);
        let namespace = text(&reference["namespace"]).unwrap_or(&own.namespace);
        let key = (
            namespace.to_owned(),
            text(&reference["name"]).unwrap_or_default().to_owned(),
        );
        self.backends.entry(key).or_default().push(Backend {
            source: (own.owner.is_none() && namespace == own.namespace)
                .then(|| format!("{}/{}", own.kind.to_lowercase(), own.name)),
            pointer: pointer.to_owned(),
            port: port
                .get("number")
                .or(port.get("name"))
                .unwrap_or(port)
                .clone(),
            hosts: hosts
                .into_iter()
                .filter_map(text)
                .map(str::to_owned)
                .collect(),
            paths: paths
                .into_iter()
                .map(|path| text(path).unwrap_or("/").to_owned())
                .collect(),
        });
    }

    /// Returns the ways to the pods with these labels.
    pub(super) fn of(&self, namespace: &str, labels: &Value) -> Ways {
        let services = self.services.get(namespace).map_or(&[][..], Vec::as_slice);
        let selects = |service: &&Value| {
            let selector = service["spec"]["selector"]
                .as_object()
                .filter(|selector| !selector.is_empty());
            selector
                .is_some_and(|selector| selector.iter().all(|(key, value)| labels[key] == *value))
        };
        let has_route = services
            .iter()
            .any(|service| object_ref(service).name.ends_with(ROUTE_SERVICE_SUFFIX));
        let mut ways = Ways {
            has_other: has_route,
            ..Ways::default()
        };
        for service in services.iter().filter(selects) {
            let (name, ports) = (object_ref(service).name, || {
                items(&service["spec"]["ports"])
            });
            ways.has_other |= matches!(
                text(&service["spec"]["type"]),
                Some("LoadBalancer" | "NodePort")
            );
            ways.has_service |= ports()
                .any(|port| !text(&port["name"]).is_some_and(|name| name.contains("metrics")));
            for backend in self
                .backends
                .get(&(namespace.to_owned(), name.clone()))
                .into_iter()
                .flatten()
            {
                let port = ports()
                    .find(|port| port["port"] == backend.port || port["name"] == backend.port);
                // A route without hosts would take the requests of all others.
                let source = backend.source.clone().filter(|_| !backend.hosts.is_empty());
                let Some((source, port)) = source.zip(port.and_then(|port| port["port"].as_u64()))
                else {
                    ways.has_other = true;
                    continue;
                };
                let known = ways.public_service.get_or_insert_with(|| PublicService {
                    service: name.clone(),
                    port,
                    ..PublicService::default()
                });
                ways.has_other |= known.service != name || known.port != port;
                known.hosts.extend(backend.hosts.clone());
                known.paths.extend(backend.paths.clone());
                known
                    .references
                    .entry(source)
                    .or_default()
                    .push(backend.pointer.clone());
            }
        }
        ways
    }
}
