//! Whether the API server reaches the coordinators' ports.
//!
//! Before an install no pod listens on them. But a pod that refuses a connection was reached, while a firewall
//! usually drops the packets. So the ports are tried on other pods, through the proxy of the API server.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use neap_client::{PodPort, ProxyError};
use serde_json::{Value, json};

use crate::api::{Api, ApiError, all, is_deleted, is_ready, name, namespace_of, text};
use crate::nodes::Nodes;
use crate::outcome::{Checked, Outcome, Status, Unchecked, some_of};
use crate::values::{COMPANIONS, Values};

const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// Ports that firewalls of control planes often leave open, and that a process without privileges may listen on.
const CANDIDATES: [u16; 6] = [10250, 8443, 4443, 9443, 6443, 10251];
/// Number of pods that are tried. One alone may be on a node that has failed.
const PODS: usize = 2;
/// Number of pods among which they are chosen.
const PODS_LISTED: u32 = 100;
/// The port for the command. The others have no fallback.
const HTTP: &str = "http";
const WHEN_READY: &str = "Run this again when a coordinator is ready.";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    Blocked,
    /// Reached, and nothing listens.
    Refused,
    /// Reached, and something listens.
    Answered,
}

/// Checks the ports of `values`: on `own`, which is a ready coordinator, or else on other pods.
pub(crate) async fn check(
    api: &Api,
    nodes: &Nodes,
    values: &Values,
    own: Option<&Value>,
) -> Checked {
    let on_host = values.flag("coordinator.hostNetwork");
    let (pods, enough) = match own {
        // A ready coordinator listens, so only a firewall can refuse.
        Some(own) => (vec![own.clone()], Reach::Answered),
        None => (other_pods(api, nodes, on_host).await?, Reach::Refused),
    };
    let needed = needed(values);
    let reached = needed.iter().map(|(_, port)| reach(api, &pods, *port));
    let reached = needed.iter().zip(try_join_all(reached).await?);
    let blocked = reached.filter(|(_, reach)| *reach < enough);
    let blocked: Vec<(&str, u16)> = blocked.map(|(port, _)| *port).collect();
    let pods: Vec<String> = pods
        .iter()
        .map(|pod| format!("{}/{}", namespace_of(pod), name(pod)))
        .collect();
    let tried = format!("tried on {}", pods.join(" and "));
    if blocked.is_empty() {
        return Ok(Outcome::ok(format!(
            "the API server reaches {} ({tried})",
            describe(&needed)
        )));
    }
    let message = format!(
        "the API server does not reach {} ({tried})",
        describe(&blocked)
    );
    let open = "Open the firewall from the control plane to the nodes";
    let is_only_for_command = blocked.iter().all(|(name, _)| *name == HTTP);
    let outcome = |remedy: String| match is_only_for_command {
        true => Outcome::warning(
            format!("{message}; neap uses a port-forward instead, which takes longer"),
            remedy,
        ),
        false => Outcome::failed(&message, remedy),
    };
    // The chart's NetworkPolicy closes the other ports of a coordinator. Without any pod to try, the firewall remains.
    let Ok(free) = open_ports(api, nodes, values, on_host).await else {
        return Ok(outcome(format!("{open} for that.")));
    };
    let reaches_pods = blocked.len() < needed.len() || !free.is_empty();
    if !reaches_pods && !on_host && !is_only_for_command {
        let mut proposed = json!({"coordinator": {"hostNetwork": true}});
        if let Some(moved) = Box::pin(moves_on_host(api, nodes, values, &needed)).await {
            proposed["coordinator"]["ports"] = moved;
        }
        let remedy = format!(
            "It reaches no port of pods, as with an overlay network. {open}, or set coordinator.hostNetwork=true; each replica then needs its own node."
        );
        return Ok(outcome(remedy).with_values(proposed));
    }
    let Some(ports) = moves(&blocked, &free) else {
        return Ok(outcome(format!("{open} for that.")));
    };
    let moved = blocked.iter().zip(&free);
    let moved = moved.map(|((key, _), port)| format!("coordinator.ports.{key}={port}"));
    let mut outcome = outcome(format!("{open}, or set {}.", some_of(moved, " and ")));
    // Before an install, these values are needed like any others. Afterwards, the port-forward is good enough.
    if own.is_none() {
        outcome.status = Status::Failed;
    }
    Ok(outcome.with_values(json!({"coordinator": {"ports": ports}})))
}

/// Returns the keys of `coordinator.ports` to which the API server connects, the most important first.
fn needed(values: &Values) -> Vec<(&'static str, u16)> {
    let used = ["resourceMetrics", "webhook", HTTP].into_iter();
    let is_on = |key: &str| values.flag(&format!("{key}.enabled"));
    let used = used.filter(|key| match *key {
        HTTP => true,
        // The three metrics APIs share a port.
        "resourceMetrics" => {
            is_on(key)
                || is_on("customMetrics")
                || is_on("externalMetrics")
                || values.flag(COMPANIONS)
        }
        _ => is_on(key),
    });
    used.filter_map(|key| Some((key, values.port(key)?)))
        .collect()
}

fn describe(ports: &[(&str, u16)]) -> String {
    let ports = ports
        .iter()
        .map(|(key, port)| format!("port {port} ({key})"));
    ports.collect::<Vec<_>>().join(" and ")
}

/// Gives free ports to as many of the blocked ones as possible.
fn moves(blocked: &[(&str, u16)], free: &[u16]) -> Option<Value> {
    let moved = blocked
        .iter()
        .zip(free)
        .map(|((key, _), port)| (*key, *port));
    Some(moved.collect::<Value>()).filter(|moved| *moved != json!({}))
}

/// Returns the ports that have to change as well if the coordinators use the network of their nodes.
async fn moves_on_host(
    api: &Api,
    nodes: &Nodes,
    values: &Values,
    needed: &[(&str, u16)],
) -> Option<Value> {
    let pods = other_pods(api, nodes, true).await.ok()?;
    let reached = join_all(needed.iter().map(|(_, port)| reach(api, &pods, *port))).await;
    let reached = needed.iter().zip(reached);
    let unusable =
        reached.filter(|(_, reach)| matches!(reach, Ok(Reach::Blocked | Reach::Answered)));
    let unusable: Vec<(&str, u16)> = unusable.map(|(port, _)| *port).collect();
    moves(&unusable, &open_ports(api, nodes, values, true).await.ok()?)
}

/// Returns the candidates that the API server reaches, and that the coordinators can listen on.
async fn open_ports(api: &Api, nodes: &Nodes, values: &Values, on_host: bool) -> Checked<Vec<u16>> {
    let pods = other_pods(api, nodes, on_host).await?;
    let keys = ["nodes", "peers", HTTP, "webhook", "resourceMetrics"];
    let is_unused = |port: &u16| keys.iter().all(|key| values.port(key) != Some(*port));
    let candidates: Vec<u16> = CANDIDATES.into_iter().filter(is_unused).collect();
    let reached = try_join_all(candidates.iter().map(|port| reach(api, &pods, *port))).await?;
    let is_usable =
        |reach: Reach| reach == Reach::Refused || (reach == Reach::Answered && !on_host);
    let usable = candidates
        .into_iter()
        .zip(reached)
        .filter(|(_, reach)| is_usable(*reach));
    Ok(usable.map(|(port, _)| port).collect())
}

/// Returns ready pods in the network of pods or of nodes. A NetworkPolicy would look like a firewall, so pods in
/// namespaces that have one are left out. So are those on Fargate and its like, which have firewalls of their own.
async fn other_pods(api: &Api, nodes: &Nodes, on_host: bool) -> Checked<Vec<Value>> {
    let policies = api
        .list_metadata("/apis/networking.k8s.io/v1/networkpolicies", all())
        .await?;
    let guarded: BTreeSet<&str> = policies.iter().map(namespace_of).collect();
    let suits = |pod: &Value| {
        (pod["spec"]["hostNetwork"] == true) == on_host
            && (on_host || !guarded.contains(namespace_of(pod)))
            && !text(pod, "/status/podIP").is_empty()
            && !nodes.is_exception(text(pod, "/spec/nodeName"))
            && is_ready(pod)
            && !is_deleted(pod)
    };
    for path in ["/api/v1/namespaces/kube-system/pods", "/api/v1/pods"] {
        let running = all().fields("status.phase=Running").limit(PODS_LISTED);
        let pods = api.list(path, running).await?;
        let pods: Vec<Value> = pods.into_iter().filter(suits).take(PODS).collect();
        if !pods.is_empty() {
            return Ok(pods);
        }
    }
    let wanted = if on_host {
        "with hostNetwork"
    } else {
        "in a namespace without NetworkPolicies"
    };
    Err(Unchecked::new(
        format!("no ready pod {wanted} was found on which the ports could be tried"),
        "Run this again when there is one, or when a coordinator is ready.",
    ))
}

/// Returns the best result among `pods`.
async fn reach(api: &Api, pods: &[Value], port: u16) -> Checked<Reach> {
    let results = join_all(pods.iter().map(|pod| probe(api, pod, port))).await;
    match results.iter().flatten().max() {
        Some(reach) if *reach > Reach::Blocked => Ok(*reach),
        _ => results
            .into_iter()
            .find(Result::is_err)
            .unwrap_or(Ok(Reach::Blocked)),
    }
}

async fn probe(api: &Api, pod: &Value, port: u16) -> Checked<Reach> {
    let target = PodPort {
        namespace: namespace_of(pod).to_owned(),
        name: name(pod).to_owned(),
        port,
    };
    let request = Box::pin(target.get_by_proxy(&api.cluster.single_try, "", "/healthz"));
    let unanswered = |code, message| Unchecked::from(ApiError { code, message });
    match tokio::time::timeout(PROBE_TIMEOUT, request).await {
        Err(_) => require_quick_api_server(api).await.map(|()| Reach::Blocked),
        Ok(Err(ProxyError::ApiServer(error))) => Err(unanswered(None, error.to_string())),
        Ok(Err(ProxyError::Pod(reason))) => reach_of(&reason).ok_or_else(|| {
            let reason = format!(
                "the API server does not say whether {target} is closed or blocked: {reason}"
            );
            Unchecked::new(reason, WHEN_READY)
        }),
        Ok(Ok((status, body))) => {
            let answer: Value = serde_json::from_slice(&body).unwrap_or_default();
            if answer["kind"] != "Status" {
                return Ok(Reach::Answered);
            }
            let message = text(&answer, "/message").to_owned();
            // GKE Autopilot refuses even administrators in its own namespaces.
            if message.contains("is managed") {
                return Err(Unchecked::new(message, WHEN_READY));
            }
            Err(unanswered(Some(status.as_u16()), message))
        }
    }
}

/// Silence means a firewall only if the API server itself answers in time.
async fn require_quick_api_server(api: &Api) -> Checked<()> {
    match tokio::time::timeout(PROBE_TIMEOUT / 2, api.get_once("/version")).await {
        Ok(answer) => Ok(answer.map(drop)?),
        Err(_) => Err(Unchecked::new(
            "the API server is too slow to show whether a port is blocked",
            "Run this again when it is quicker.",
        )),
    }
}

/// Interprets the error of the API server's connection. Tunnels, such as that of k3s, may report none of these.
fn reach_of(reason: &str) -> Option<Reach> {
    let reason = reason.to_lowercase();
    let known = [
        ("connection refused", Reach::Refused),
        ("timeout", Reach::Blocked),
        ("timed out", Reach::Blocked),
        ("no route to host", Reach::Blocked),
        ("unreachable", Reach::Blocked),
        ("not allowed", Reach::Blocked),
        // A server that expects TLS.
        ("malformed http", Reach::Answered),
        ("connection reset", Reach::Answered),
        ("eof", Reach::Answered),
    ];
    let found = known.iter().find(|(part, _)| reason.contains(part));
    found.map(|(_, reach)| *reach)
}
