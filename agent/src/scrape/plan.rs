//! Validates ScrapeDirectives, and groups those that share a request.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use neap_exposition::Selection;
use neap_limits::fair;
use neap_proto::node::ScrapeDirective;
use neap_proto::node::label_matcher::Op;
use prost::Message;

use super::messages::{MAX_REQUEST, Problem, Reason};

/// Maximum number of directives that are followed, and of those that get a problem instead.
const MAX_DIRECTIVES: usize = 1_024;
/// Maximum number of directives of one endpoint, of their regular expressions, and of their bytes.
const MAX_PER_ENDPOINT: usize = 16;
const MAX_PATTERNS: usize = 256;
const MAX_BYTES: usize = MAX_REQUEST - 4_096;
const MAX_HISTORY_MS: u32 = 600_000;
/// Maximum length of a string of the protocol, bytes.
const MAX_TEXT: usize = 256;

/// Identifies a directive across leaders.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct DirectiveKey {
    pub(super) pod: Arc<str>,
    pub(super) id: u64,
}

impl DirectiveKey {
    pub(super) fn of(wire: &ScrapeDirective) -> Self {
        Self {
            pod: wire.pod_uid.as_str().into(),
            id: wire.id,
        }
    }
}

/// What one request reads.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Endpoint {
    pub(super) pod: Arc<str>,
    pub(super) namespace: Arc<str>,
    pub(super) address: IpAddr,
    pub(super) port: u16,
    pub(super) path: String,
    pub(super) from_inside: bool,
}

/// What one directive wants of an endpoint.
#[derive(Debug)]
pub(super) struct Wanted {
    pub(super) key: DirectiveKey,
    /// For the parser. The agent does not compile the regular expressions of tenants.
    pub(super) selection: Vec<u8>,
    pub(super) selectors: usize,
    pub(super) labels: usize,
    pub(super) max_series: usize,
    patterns: usize,
}

/// How long the agent keeps the results of one directive.
#[derive(Debug)]
pub(super) struct Retention {
    pub(super) key: DirectiveKey,
    pub(super) namespace: Arc<str>,
    /// The address of the pod. If it changes, the earlier results are dropped.
    pub(super) address: Option<IpAddr>,
    /// Zero for a refused directive.
    pub(super) span: Duration,
}

/// All directives.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) endpoints: HashMap<Endpoint, Vec<Wanted>>,
    /// Directives that are not followed.
    pub(super) refused: Vec<(DirectiveKey, Problem)>,
    /// One for each directive in `endpoints` and `refused`.
    pub(super) retentions: Vec<Retention>,
}

impl Plan {
    /// `is_local`: the pods are processes of this machine, and have its loopback address.
    pub(super) fn from_wire(directives: &[ScrapeDirective], is_local: bool) -> Self {
        let mut counts: HashMap<&str, u64> = HashMap::new();
        for wire in directives {
            *counts.entry(&wire.namespace).or_default() += 1;
        }
        let share = fair::limit(
            counts.drain().map(|(_, n)| n).collect(),
            MAX_DIRECTIVES as u64,
        );
        let (mut plan, mut seen) = (Self::default(), HashSet::new());
        for wire in directives {
            let key = DirectiveKey::of(wire);
            // A result for such a pod would end the stream.
            if wire.pod_uid.len() > MAX_TEXT || !seen.insert(key.clone()) {
                continue;
            }
            let count = counts.entry(&wire.namespace).or_default();
            *count += 1;
            let added = if *count > share {
                Err(Reason::Limit.because(format!(
                    "the node has more than {MAX_DIRECTIVES} queries of pods, and the namespace's share is {share}"
                )))
            } else {
                plan.add(wire, &key, is_local)
            };
            let mut span = Duration::from_millis(wire.history_ms.min(MAX_HISTORY_MS).into());
            if let Err(problem) = added {
                if plan.refused.len() >= MAX_DIRECTIVES {
                    continue;
                }
                plan.refused.push((key.clone(), problem));
                span = Duration::ZERO;
            }
            plan.retentions.push(Retention {
                key,
                namespace: wire.namespace.as_str().into(),
                address: wire.address.parse().ok(),
                span,
            });
        }
        plan
    }

    fn add(
        &mut self,
        wire: &ScrapeDirective,
        key: &DirectiveKey,
        is_local: bool,
    ) -> Result<(), Problem> {
        let endpoint = endpoint(wire, key, is_local)?;
        let wanted = wanted(wire, key)?;
        let others = self.endpoints.get(&endpoint).map_or(&[][..], Vec::as_slice);
        let all = || others.iter().chain([&wanted]);
        if others.len() >= MAX_PER_ENDPOINT
            || all().map(|wanted| wanted.patterns).sum::<usize>() > MAX_PATTERNS
            || all().map(|wanted| wanted.selection.len()).sum::<usize>() > MAX_BYTES
        {
            return Err(Reason::Limit.because(format!(
                "one port and path may have {MAX_PER_ENDPOINT} queries, with {MAX_PATTERNS} regular expressions and {} KiB of selectors in all",
                MAX_BYTES / 1024
            )));
        }
        self.endpoints.entry(endpoint).or_default().push(wanted);
        Ok(())
    }
}

/// Whether a pod of a cluster can have this address. The others lead to the agent itself, or to a metadata service.
pub(super) fn is_pod_address(address: IpAddr) -> bool {
    let is_special = match address {
        IpAddr::V4(v4) => v4.is_link_local() || v4.is_broadcast() || v4.octets()[0] == 0,
        IpAddr::V6(v6) => v6.is_unicast_link_local(),
    };
    !(is_special || address.is_loopback() || address.is_unspecified() || address.is_multicast())
}

fn invalid(field: &str, value: impl ToString, allowed: &str) -> Problem {
    let value: String = value.to_string().escape_default().take(64).collect();
    Reason::Directive.because(format!("{field} = \"{value}\", allowed: {allowed}"))
}

fn endpoint(
    wire: &ScrapeDirective,
    key: &DirectiveKey,
    is_local: bool,
) -> Result<Endpoint, Problem> {
    if wire.namespace.len() > MAX_TEXT {
        return Err(invalid("namespace", &wire.namespace, "at most 256 bytes"));
    }
    let address = wire.address.parse::<IpAddr>().ok();
    let address = address
        .map(|address| address.to_canonical())
        .filter(|address| wire.from_inside || is_local || is_pod_address(*address))
        .ok_or_else(|| {
            let allowed =
                "an IP address that is not loopback, link-local, multicast or unspecified";
            invalid("address", &wire.address, allowed)
        })?;
    let port = u16::try_from(wire.port).ok().filter(|port| *port != 0);
    let port = port.ok_or_else(|| invalid("port", wire.port, "1 to 65535"))?;
    let is_plain = wire.path.bytes().all(|byte| byte.is_ascii_graphic());
    if !(wire.path.starts_with('/') && is_plain && wire.path.len() <= MAX_TEXT) {
        let allowed =
            "a slash and up to 255 ASCII characters, without spaces or control characters";
        return Err(invalid("path", &wire.path, allowed));
    }
    Ok(Endpoint {
        pod: key.pod.clone(),
        namespace: wire.namespace.as_str().into(),
        address,
        port,
        path: wire.path.clone(),
        from_inside: wire.from_inside,
    })
}

fn wanted(wire: &ScrapeDirective, key: &DirectiveKey) -> Result<Wanted, Problem> {
    let matchers = || {
        wire.selectors
            .iter()
            .flat_map(|selector| &selector.matchers)
    };
    let most_matchers = wire
        .selectors
        .iter()
        .map(|selector| selector.matchers.len());
    let texts = matchers().flat_map(|matcher| [&matcher.label, &matcher.value]);
    let longest = texts.chain(&wire.labels).map(String::len).max();
    for (field, count, max) in [
        (
            "number of selectors",
            wire.selectors.len(),
            Selection::MAX_SELECTORS,
        ),
        (
            "number of matchers",
            most_matchers.max().unwrap_or(0),
            Selection::MAX_MATCHERS,
        ),
        ("number of labels", wire.labels.len(), Selection::MAX_LABELS),
        (
            "length of a label or value",
            longest.unwrap_or(0),
            Selection::MAX_TEXT,
        ),
    ] {
        if count > max {
            return Err(invalid(field, count, &format!("at most {max}")));
        }
    }
    if let Some(unknown) = matchers().find(|matcher| Op::try_from(matcher.op).is_err()) {
        return Err(invalid("op", unknown.op, "0 to 3"));
    }
    let max_series = match wire.max_series as usize {
        0 => Selection::MAX_SERIES,
        given => given.min(Selection::MAX_SERIES),
    };
    let selection = ScrapeDirective {
        selectors: wire.selectors.clone(),
        labels: wire.labels.clone(),
        max_series: max_series as u32,
        sums_if_too_many: wire.sums_if_too_many,
        ..ScrapeDirective::default()
    };
    let patterns =
        matchers().filter(|matcher| matches!(matcher.op(), Op::Matches | Op::NotMatches));
    Ok(Wanted {
        key: key.clone(),
        selection: selection.encode_to_vec(),
        selectors: wire.selectors.len(),
        labels: wire.labels.len(),
        max_series,
        patterns: patterns.count(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn directive(namespace: &str, pod: usize, id: u64) -> ScrapeDirective {
        ScrapeDirective {
            pod_uid: format!("{namespace}-{pod}"),
            namespace: namespace.into(),
            address: "10.0.0.1".into(),
            port: 80,
            path: "/metrics?a=b".into(),
            id,
            ..ScrapeDirective::default()
        }
    }

    fn refusal(is_local: bool, change: impl FnOnce(&mut ScrapeDirective)) -> String {
        let mut wire = directive("a", 0, 0);
        change(&mut wire);
        let refused = Plan::from_wire(&[wire], is_local).refused.pop();
        refused.map(|(_, problem)| problem.text).unwrap_or_default()
    }

    #[test]
    fn an_invalid_directive_is_refused_with_its_field() {
        for address in [
            "127.0.0.2",
            "::1",
            "::ffff:127.0.0.1",
            "169.254.0.9",
            "fe80::1",
            "0.0.0.0",
            "::",
            "224.0.0.1",
            "host",
            "",
        ] {
            let text = refusal(false, |wire| wire.address = address.into());
            let expected = format!("address = \"{address}\", allowed: an IP");
            assert!(text.starts_with(&expected), "{address}: {text}");
        }
        assert_eq!(refusal(true, |wire| wire.address = "127.0.0.1".into()), "");
        for path in [
            "",
            "metrics",
            "/a b",
            "/a\r\nHost: b",
            "/é",
            &"/".repeat(257),
        ] {
            let text = refusal(false, |wire| wire.path = path.into());
            assert!(
                text.starts_with("path = ") && text.len() <= MAX_TEXT,
                "{text}"
            );
        }
        assert_eq!(
            refusal(false, |wire| wire.port = 65_536),
            "port = \"65536\", allowed: 1 to 65535"
        );
        assert_eq!(
            refusal(false, |wire| wire.labels = vec!["a".into(); 9]),
            "number of labels = \"9\", allowed: at most 8"
        );
    }

    #[test]
    fn directives_of_one_endpoint_share_it_up_to_a_limit() {
        let directives: Vec<_> = (0..17).chain([0]).map(|id| directive("a", 0, id)).collect();
        let plan = Plan::from_wire(&directives, false);
        let sizes: Vec<_> = plan.endpoints.values().map(Vec::len).collect();
        assert_eq!((sizes, plan.refused.len()), (vec![16], 1));
    }

    #[test]
    fn a_namespace_with_too_many_directives_loses_only_its_own() {
        let greedy = (0..1_500).map(|pod| directive("greedy", pod, 0));
        let modest = (0..24).map(|pod| directive("modest", pod, 0));
        let plan = Plan::from_wire(&greedy.chain(modest).collect::<Vec<_>>(), false);
        assert_eq!((plan.endpoints.len(), plan.refused.len()), (1_024, 500));
        for (key, problem) in plan.refused {
            assert!(key.pod.starts_with("greedy") && problem.text.ends_with("share is 1000"));
        }
    }
}
