//! Fake API server with all objects of the simulated cluster. Other requests are handled by [`ApiServer`].
//!
//! The lists are encoded before the coordinator starts, and read in pages. They are always those of the first resource
//! version. A watch sends all later changes, and a bookmark before it ends.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::Result;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use futures::StreamExt;
use neap_load::replicas::api_server::{
    self, ApiServer, parameter, refuse, scalable_kinds, watch_event,
};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;

use crate::coordinator::cluster::{Cluster, Pod, target_of};
use crate::coordinator::objects::{deployment, pod, resized_pod, scale, scaled_object, vpa};

/// Objects per page.
const PAGE_SIZE: usize = 500;
/// Resource version of the lists.
const LIST_VERSION: u64 = 1;
/// Time between the bookmark and the end of a watch.
const BOOKMARK_BEFORE_END: Duration = Duration::from_secs(2);

/// A kind of objects whose changes are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Kind {
    Pods,
    Deployments,
    /// ScaledObjects or VerticalPodAutoscalers.
    Autoscalers,
}

impl Kind {
    /// Returns the kind whose objects in all namespaces have this path.
    fn of_path(path: &str, has_vpas: bool) -> Option<Self> {
        Some(match path {
            "/api/v1/pods" => Self::Pods,
            "/apis/apps/v1/deployments" => Self::Deployments,
            "/apis/keda.sh/v1alpha1/scaledobjects" if !has_vpas => Self::Autoscalers,
            "/apis/autoscaling.k8s.io/v1/verticalpodautoscalers" if has_vpas => Self::Autoscalers,
            _ => return None,
        })
    }
}

/// A Deployment or an autoscaler, or one of their subresources.
struct ObjectPath<'a> {
    kind: Kind,
    target: usize,
    subresource: Option<&'a str>,
}

fn parse_path(path: &str) -> Option<ObjectPath<'_>> {
    let parts: Vec<&str> = path.split('/').collect();
    let ["", "apis", _, _, "namespaces", _, plural, name, rest @ ..] = parts.as_slice() else {
        return None;
    };
    Some(ObjectPath {
        kind: match *plural {
            "deployments" => Kind::Deployments,
            "scaledobjects" | "verticalpodautoscalers" => Kind::Autoscalers,
            _ => return None,
        },
        target: target_of(name)?,
        subresource: rest.first().copied(),
    })
}

/// The changes of one kind, with their versions. All are kept, because a run is short.
#[derive(Default)]
struct Changes {
    events: Vec<(u64, Bytes)>,
    watchers: Vec<mpsc::UnboundedSender<Bytes>>,
}

#[derive(Default)]
struct Changed {
    version: u64,
    changes: HashMap<Kind, Changes>,
    /// Resource version of each scaled Deployment.
    deployments: HashMap<usize, u64>,
    statuses: HashMap<usize, Value>,
}

impl Changed {
    fn next_version(&mut self) -> u64 {
        self.version += 1;
        self.version
    }

    /// Sends a change with the current version.
    fn send(&mut self, kind: Kind, event: &str, object: &Value) {
        let line = Bytes::from(watch_event(event, object));
        let changes = self.changes.entry(kind).or_default();
        changes.events.push((self.version, line.clone()));
        changes
            .watchers
            .retain(|watcher| watcher.send(line.clone()).is_ok());
    }

    fn deployment_version(&self, target: usize) -> u64 {
        self.deployments
            .get(&target)
            .copied()
            .unwrap_or(LIST_VERSION)
    }

    fn autoscaler(&self, cluster: &Cluster, target: usize, version: u64) -> Value {
        let status = self.statuses.get(&target).unwrap_or(&Value::Null);
        if cluster.has_vpas {
            vpa(target, status, version)
        } else {
            scaled_object(cluster, target, status, version)
        }
    }
}

/// The server. It runs until the process ends.
#[derive(Clone)]
pub(crate) struct Api {
    cluster: Arc<Cluster>,
    pages: Arc<HashMap<Kind, Vec<Bytes>>>,
    changed: Arc<Mutex<Changed>>,
    rest: ApiServer,
}

/// Encodes a list in pages.
fn pages(objects: impl Iterator<Item = Value>) -> Result<Vec<Bytes>> {
    let mut objects = objects.peekable();
    let mut pages = Vec::new();
    while objects.peek().is_some() {
        let items: Vec<Value> = objects.by_ref().take(PAGE_SIZE).collect();
        let next = objects.peek().map(|_| (pages.len() + 1).to_string());
        let metadata = json!({"resourceVersion": LIST_VERSION.to_string(), "continue": next.unwrap_or_default()});
        let page =
            json!({"apiVersion": "v1", "kind": "List", "metadata": metadata, "items": items});
        pages.push(serde_json::to_vec(&page)?.into());
    }
    Ok(pages)
}

impl Api {
    /// Serves requests on `listener`. Requests for other objects go to `rest`.
    pub(crate) fn start(
        listener: TcpListener,
        cluster: Arc<Cluster>,
        rest: ApiServer,
    ) -> Result<()> {
        let nodes = cluster.nodes;
        let all_pods = (0..nodes).flat_map(|node| cluster.pods_of(node));
        let existing = all_pods.filter(|pod| cluster.exists(*pod));
        let pods = if cluster.has_vpas {
            pages(
                cluster
                    .all_replicas()
                    .map(|one| resized_pod(one, cluster.agents, LIST_VERSION)),
            )?
        } else {
            pages(existing.map(|one| pod(one, nodes, LIST_VERSION)))?
        };
        let changed = Changed {
            version: LIST_VERSION,
            ..Changed::default()
        };
        let targets = 0..cluster.targets();
        let lists = HashMap::from([
            (Kind::Pods, pods),
            (
                Kind::Deployments,
                pages(
                    targets
                        .clone()
                        .map(|target| deployment(target, cluster.replicas(target), LIST_VERSION)),
                )?,
            ),
            (
                Kind::Autoscalers,
                pages(targets.map(|target| changed.autoscaler(&cluster, target, LIST_VERSION)))?,
            ),
        ]);
        let api = Self {
            cluster,
            pages: Arc::new(lists),
            changed: Arc::new(Mutex::new(changed)),
            rest,
        };
        let router = Router::new().fallback(handle_request).with_state(api);
        tokio::spawn(async move { axum::serve(listener, router).await });
        Ok(())
    }

    // Changes under this lock do not panic halfway, so the data is consistent.
    fn changed(&self) -> MutexGuard<'_, Changed> {
        self.changed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn list(&self, kind: Kind, query: &str) -> Response {
        let page = parameter(query, "continue").and_then(|page| page.parse().ok());
        let pages = self.pages.get(&kind);
        match pages.and_then(|pages| pages.get(page.unwrap_or(0))) {
            Some(page) => ([("content-type", "application/json")], page.clone()).into_response(),
            None => refuse(StatusCode::GONE, "Expired"),
        }
    }

    fn watch(&self, kind: Kind, query: &str) -> Response {
        if query.contains("sendInitialEvents=true") {
            // The coordinator then reads pages.
            return refuse(StatusCode::UNPROCESSABLE_ENTITY, "Invalid");
        }
        let number = |name| parameter(query, name).and_then(|value| value.parse::<u64>().ok());
        let since = number("resourceVersion").unwrap_or(LIST_VERSION);
        let duration = Duration::from_secs(number("timeoutSeconds").unwrap_or(30));
        let (sender, lines) = mpsc::unbounded_channel();
        {
            let mut changed = self.changed();
            let changes = changed.changes.entry(kind).or_default();
            for (_, event) in changes
                .events
                .iter()
                .filter(|(version, _)| *version > since)
            {
                // Cannot fail: the receiver is still in scope.
                let _ = sender.send(event.clone());
            }
            changes.watchers.push(sender.clone());
        }
        let api = self.clone();
        tokio::spawn(async move {
            tokio::time::sleep(duration.saturating_sub(BOOKMARK_BEFORE_END)).await;
            let version = api.changed().version.to_string();
            let bookmark = json!({"apiVersion": "v1", "kind": "Any", "metadata": {"resourceVersion": version}});
            // Fails if the client has disconnected.
            let _ = sender.send(watch_event("BOOKMARK", &bookmark).into());
        });
        let lines = UnboundedReceiverStream::new(lines).take_until(tokio::time::sleep(duration));
        Body::from_stream(lines.map(Ok::<_, Infallible>)).into_response()
    }

    fn read(&self, path: &ObjectPath<'_>) -> Response {
        let changed = self.changed();
        let target = path.target;
        let replicas = self.cluster.replicas(target);
        let version = changed.deployment_version(target);
        Json(match (path.kind, path.subresource) {
            (Kind::Autoscalers, _) => changed.autoscaler(&self.cluster, target, changed.version),
            (_, Some(_)) => scale(target, replicas, version),
            (_, None) => deployment(target, replicas, version),
        })
        .into_response()
    }

    fn patch_scale(&self, target: usize, sent: &Value) -> Response {
        let mut changed = self.changed();
        let version = changed.deployment_version(target).to_string();
        if sent["metadata"]["resourceVersion"].as_str() != Some(&version) {
            return refuse(StatusCode::CONFLICT, "Conflict");
        }
        let requested = sent["spec"]["replicas"].as_u64();
        let Some(replicas) = requested.and_then(|replicas| usize::try_from(replicas).ok()) else {
            return refuse(StatusCode::BAD_REQUEST, "BadRequest");
        };
        let former = self.cluster.replicas(target);
        self.cluster.scale(target, replicas);
        let version = changed.next_version();
        changed.deployments.insert(target, version);
        let object = deployment(target, replicas, version);
        changed.send(Kind::Deployments, "MODIFIED", &object);
        let (event, replicas_changed) = if replicas > former {
            ("ADDED", former..replicas)
        } else {
            ("DELETED", replicas..former)
        };
        for replica in replicas_changed {
            let version = changed.next_version();
            let object = pod(
                Pod::Replica { target, replica },
                self.cluster.nodes,
                version,
            );
            changed.send(Kind::Pods, event, &object);
        }
        Json(scale(target, replicas, version)).into_response()
    }

    fn patch_status(&self, target: usize, mut sent: Value) -> Response {
        if let Some(conditions) = sent["status"]["conditions"].as_array() {
            let is_missing = |one: &Value| one["type"] == "DataMissing" && one["status"] == "True";
            self.cluster
                .set_lacks_data(target, conditions.iter().any(is_missing));
        }
        let mut changed = self.changed();
        let version = changed.next_version();
        changed.statuses.insert(target, sent["status"].take());
        let object = changed.autoscaler(&self.cluster, target, version);
        changed.send(Kind::Autoscalers, "MODIFIED", &object);
        Json(object).into_response()
    }
}

async fn handle_request(State(api): State<Api>, method: Method, uri: Uri, body: Bytes) -> Response {
    let query = uri.query().unwrap_or_default();
    if method == Method::GET {
        if uri.path() == "/apis/apps/v1" {
            return Json(scalable_kinds()).into_response();
        }
        match Kind::of_path(uri.path(), api.cluster.has_vpas) {
            Some(kind) if query.contains("watch=") => return api.watch(kind, query),
            Some(kind) => return api.list(kind, query),
            None => {}
        }
    }
    let path = parse_path(uri.path());
    match (&method, path, serde_json::from_slice(&body)) {
        (&Method::GET, Some(path), _) => api.read(&path),
        (&Method::PATCH, Some(path), Ok(sent)) => match path.subresource {
            Some("scale") => api.patch_scale(path.target, &sent),
            Some("status") => api.patch_status(path.target, sent),
            _ => refuse(StatusCode::METHOD_NOT_ALLOWED, "MethodNotAllowed"),
        },
        _ => api_server::handle_request(State(api.rest), method, uri, body).await,
    }
}
