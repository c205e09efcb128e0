//! Fuzz target for what a stolen agent sends.

use std::sync::Arc;
use std::time::Duration;

use neap_cluster::ClusterCache;
use neap_cluster::testing::pod;
use neap_proto::node::AgentMessage;
use neap_proto::node::agent_message::Message as Content;
use neap_signals::ingest::fuzzing::AgentStream;
use neap_signals::{NodeView, SeriesKey, Signal, SignalLimits, SignalSet, SignalStore, Subject};
use neap_units::clock::BootTime;
use neap_units::{NodeName, ObjectKey, PodUid};
use prost::Message;

const WINDOW: Duration = Duration::from_secs(15);

/// Handles messages of the agent of node "n1", each after its length. `Hello` starts a new stream. Everything that can
/// then be read must be a possible value.
///
/// Pod "mine" is on that node, and "theirs" on another one. Pod "new" becomes known after the first message.
pub fn agent_messages(mut data: &[u8]) {
    let node = NodeName::new("n1").expect("a name");
    let cache = Arc::new(ClusterCache::new());
    let add_pod = |name, node| cache.apply_pod(pod("shop", name).uid(name).node(node).done());
    add_pod("mine", "n1");
    add_pod("theirs", "n2");
    let store = SignalStore::new(SignalLimits::default());
    let mine = PodUid::new("mine").expect("a UID");
    store.set_subscription(&mine, &ObjectKey::new("shop", "web"), SignalSet::ALL);

    let mut now = BootTime::from_micros(1_000_000_000);
    let mut stream = None;
    while let Ok(message) = AgentMessage::decode_length_delimited(&mut data) {
        match (message.message, &mut stream) {
            (Some(Content::Hello(hello)), _) => {
                stream = AgentStream::start(node.clone(), &hello, &store, cache.clone(), now).ok();
            }
            (Some(content), Some(open)) => {
                let received = open.receive(content, now);
                if received.is_err() {
                    stream = None;
                }
            }
            _ => {}
        }
        store.read(&node, now, |view| check(view, &node, now));
        add_pod("new", "n1");
        now = now + Duration::from_secs(1);
        store.expire_nodes(now, Default::default);
    }
}

fn check(view: &NodeView<'_>, node: &NodeName, now: BootTime) {
    let of_node = [Signal::NodeCpuUsage, Signal::NodeLoad].map(|signal| SeriesKey {
        subject: Subject::Node(node.clone()),
        signal,
    });
    let of_pods = view.pods().flat_map(|pod| view.pod_series(pod));
    for key in of_pods.chain(of_node) {
        let key = &key;
        if let Some(pod) = key.subject.pod() {
            assert_ne!(pod.as_str(), "theirs");
        }
        if let Some(reading) = view.window(key, WINDOW) {
            assert!(reading.value.is_finite() && reading.value >= 0.0, "{key:?}");
            assert!(reading.slope.is_finite(), "{key:?}");
        }
        let past = now - WINDOW;
        for number in [
            view.increase(key, now, WINDOW),
            view.increase(key, past, WINDOW),
            view.value_at(key, past),
        ] {
            assert!(number.is_none_or(f64::is_finite), "{key:?}");
        }
        view.covered_at(key, WINDOW);
        view.nonzero_for(key, now);
    }
}
