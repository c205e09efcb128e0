//! A real agent with a test coordinator.

use std::process::{Command, Stdio};
use std::time::Duration;

use neap_proto::node::agent_message::Message;
use neap_proto::node::{Directives, LabelMatcher, Scrape, ScrapeDirective, SeriesSelector};

use crate::support::{AgentProcess, AgentStream, Coordinator, Pki, Tree};

pub(crate) const PATIENCE: Duration = Duration::from_secs(40);
/// The address of all pods. It exists only in a test's own network namespace.
pub(crate) const ADDRESS: &str = "10.1.2.3";

pub(crate) fn uid(number: usize) -> String {
    format!("{number:08x}-1234-4abc-8def-0123456789ab")
}

/// Asks for the metric `queue` of a pod that has a namespace to itself.
pub(crate) fn directive(pod: usize, port: u16) -> ScrapeDirective {
    let name = LabelMatcher {
        label: "__name__".into(),
        value: "queue".into(),
        ..Default::default()
    };
    ScrapeDirective {
        pod_uid: uid(pod),
        namespace: format!("tenant-{pod}"),
        address: ADDRESS.into(),
        port: port.into(),
        path: "/metrics".into(),
        id: 1,
        selectors: vec![SeriesSelector {
            matchers: vec![name],
        }],
        labels: vec!["model".into()],
        history_ms: 600_000,
        ..Default::default()
    }
}

/// Moves this thread, and so all that it starts, to a new network namespace with [`ADDRESS`].
pub(crate) fn isolate() {
    use std::io::Read;
    use std::os::fd::AsFd;
    let script =
        format!("ip link set lo up && ip address add {ADDRESS}/32 dev lo && echo && read -r _");
    let mut holder = Command::new("unshare")
        .args(["--net", "sh", "-c", &script])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    holder.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
    let namespace = std::fs::File::open(format!("/proc/{}/ns/net", holder.id())).unwrap();
    rustix::thread::move_into_link_name_space(namespace.as_fd(), None).unwrap();
    // This closes its input, which ends it.
    holder.wait().unwrap();
}

/// Returns a cgroup tree with pods 0 to 15.
pub(crate) fn tree() -> Tree {
    let tree = Tree::new();
    (0..16).for_each(|pod| tree.add_pod(&uid(pod)));
    tree
}

pub(crate) struct Node {
    pub(crate) agent: AgentProcess,
    pub(crate) stream: AgentStream,
    /// All results on the current stream.
    pub(crate) received: Vec<Scrape>,
    leader: Coordinator,
    generation: u64,
    pki: Pki,
}

impl Node {
    pub(crate) async fn start(flags: &[String]) -> Self {
        let pki = Pki::new();
        let mut leader = Coordinator::start(&pki).await;
        let program = env!("CARGO_BIN_EXE_neap-agent");
        let agent = AgentProcess::start(program, &pki, flags, &leader.address);
        let mut stream = leader.accept(PATIENCE).await;
        stream.lead(1, &[]);
        // The agent has found its pods.
        stream.samples(PATIENCE).await;
        Self {
            agent,
            stream,
            received: Vec::new(),
            leader,
            generation: 0,
            pki,
        }
    }

    pub(crate) fn direct(&mut self, scrapes: Vec<ScrapeDirective>) {
        self.direct_all(Directives {
            scrapes,
            ..Default::default()
        });
    }

    pub(crate) fn direct_all(&mut self, directives: Directives) {
        self.generation += 1;
        self.stream.direct(Directives {
            generation: self.generation,
            ..directives
        });
    }

    /// Stops the leader, and starts another one when `is_time` is true.
    pub(crate) async fn replace_leader(self, is_time: impl Fn() -> bool) -> Self {
        let address = self.leader.stop().await;
        let waited = tokio::time::timeout(PATIENCE, async {
            while !is_time() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        });
        waited.await.expect("the time for a new leader never came");
        let mut leader = Coordinator::start_at(&self.pki, address).await;
        let stream = leader.accept(PATIENCE).await;
        stream.lead(2, &[]);
        Self {
            stream,
            leader,
            received: Vec::new(),
            ..self
        }
    }

    pub(crate) fn results(&self, pod: usize) -> impl Iterator<Item = &Scrape> {
        let uid = uid(pod);
        self.received
            .iter()
            .filter(move |scrape| scrape.pod_uid == uid)
    }

    /// Returns the first result of a pod that is `wanted`. Waits for it if necessary.
    pub(crate) async fn result(&mut self, pod: usize, wanted: impl Fn(&Scrape) -> bool) -> Scrape {
        let found = tokio::time::timeout(PATIENCE, async {
            loop {
                if let Some(scrape) = self.results(pod).find(|scrape| wanted(scrape)) {
                    return scrape.clone();
                }
                if let Message::Scrapes(message) = self.stream.next(PATIENCE).await {
                    self.received.extend(message.scrapes);
                }
            }
        });
        let found = found.await;
        found.unwrap_or_else(|_| {
            panic!(
                "pod {pod} has only {:?}",
                self.results(pod).collect::<Vec<_>>()
            )
        })
    }

    pub(crate) async fn value(&mut self, pod: usize, at_least: f64) -> Scrape {
        let is_reached = |scrape: &Scrape| scrape.values.iter().any(|value| *value >= at_least);
        self.result(pod, is_reached).await
    }

    pub(crate) async fn problem(&mut self, pod: usize, text: &str) -> Scrape {
        self.result(pod, |scrape| scrape.problem.contains(text))
            .await
    }
}
