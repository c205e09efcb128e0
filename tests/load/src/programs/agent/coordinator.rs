//! Fake coordinator that requests all series, accepts every token, and counts what it receives.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use neap_proto::node::agent_message::Message;
use neap_proto::node::coordinator_message::Message as Down;
use neap_proto::node::node_service_server::{NodeService, NodeServiceServer};
use neap_proto::node::{
    AcceptQueue, Ack, AgentMessage, CoordinatorMessage, Directives, LeaderHint, PodDirective,
    Scrape, ScrapeDirective, SeriesDefinition, SeriesKind,
};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_stream::Stream;
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tonic::transport::{Identity, Server, ServerTlsConfig};
use tonic::{Request, Response, Status, Streaming};

/// The server. It runs until this is dropped.
pub(crate) struct Coordinator {
    /// Address as host:port.
    pub address: String,
    /// File with a token, whose content is not checked.
    pub token_file: PathBuf,
    /// File with the CA of the server's certificate.
    pub ca_file: PathBuf,
    received: watch::Receiver<Received>,
    directives: watch::Sender<Directives>,
    server: tokio::task::JoinHandle<()>,
    _dir: tempfile::TempDir,
}

/// Counts of received data.
#[derive(Clone, Debug, Default)]
pub(crate) struct Received {
    pods: HashSet<String>,
    backlogs: HashSet<u32>,
    messages: u64,
    points: u64,
    bytes: u64,
    /// Number of values of accept-queue backlogs.
    pub backlog_points: u64,
    /// By pod: the number of results of scrapes, and the last one.
    pub scrapes: HashMap<String, (u64, Scrape)>,
    /// Number of results that are problems.
    pub scrape_problems: u64,
}

impl Received {
    /// Describes the rates since `before`, which was `phase` ago.
    pub(crate) fn rates_since(&self, before: &Self, phase: Duration) -> impl fmt::Display {
        let seconds = phase.as_secs_f64();
        let rate = |now: u64, before: u64| (now - before) as f64 / seconds;
        format!(
            "{:.1} messages/s, {:.0} points/s, {:.1} KiB/s",
            rate(self.messages, before.messages),
            rate(self.points, before.points),
            rate(self.bytes, before.bytes) / 1024.0
        )
    }

    fn count(&mut self, message: &Message) {
        self.messages += 1;
        match message {
            Message::Replay(replay) => self.add_series(&replay.defined),
            Message::Samples(samples) => {
                self.add_series(&samples.defined);
                self.points += (samples.counters.len() + samples.gauges.len()) as u64;
                self.backlog_points += samples
                    .gauges
                    .iter()
                    .filter(|point| self.backlogs.contains(&point.series))
                    .count() as u64;
            }
            Message::Scrapes(message) => {
                for scrape in &message.scrapes {
                    let of_pod = self.scrapes.entry(scrape.pod_uid.clone()).or_default();
                    *of_pod = (of_pod.0 + 1, scrape.clone());
                    self.scrape_problems += u64::from(!scrape.problem.is_empty());
                }
            }
            Message::Hello(_) => {}
        }
    }

    fn add_series(&mut self, defined: &[SeriesDefinition]) {
        let pods = defined.iter().map(|defined| &defined.pod_uid);
        self.pods
            .extend(pods.filter(|uid| !uid.is_empty()).cloned());
        let backlogs = defined
            .iter()
            .filter(|defined| defined.kind() == SeriesKind::AcceptBacklog);
        self.backlogs.extend(backlogs.map(|defined| defined.id));
    }
}

impl Coordinator {
    /// Starts a coordinator that requests all pods in `all` at 1 s, and the accept queue at `port` of the pods in
    /// `queues` at 10 Hz.
    pub(crate) async fn start(all: &[String], queues: &[String], port: u16) -> Result<Self> {
        let ca_key = rcgen::KeyPair::generate()?;
        let mut params = rcgen::CertificateParams::new(Vec::new())?;
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let ca = params.self_signed(&ca_key)?;
        let key = rcgen::KeyPair::generate()?;
        let leaf = rcgen::CertificateParams::new(vec!["localhost".into()])?;
        let certificate = leaf.signed_by(&key, &rcgen::Issuer::new(params, ca_key))?;
        let dir = tempfile::tempdir()?;
        let (token_file, ca_file) = (dir.path().join("token"), dir.path().join("ca.crt"));
        std::fs::write(&token_file, "load")?;
        std::fs::write(&ca_file, ca.pem())?;

        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = format!("localhost:{}", listener.local_addr()?.port());
        let (sender, received) = watch::channel(Received::default());
        let directives = watch::Sender::new(directives(all, queues, port));
        let service = Service {
            directives: directives.subscribe(),
            address: address.clone(),
            received: Arc::new(sender),
        };
        let tls = ServerTlsConfig::new()
            .identity(Identity::from_pem(certificate.pem(), key.serialize_pem()));
        let router = Server::builder()
            .tls_config(tls)?
            .add_service(NodeServiceServer::new(service));
        let server = tokio::spawn(async move {
            if let Err(error) = router
                .serve_with_incoming(TcpListenerStream::new(listener))
                .await
            {
                eprintln!("the fake coordinator failed: {error}");
            }
        });
        Ok(Self {
            address,
            token_file,
            ca_file,
            received,
            directives,
            server,
            _dir: dir,
        })
    }

    /// Also requests these scrapes from now on.
    pub(crate) fn set_scrapes(&self, scrapes: Vec<ScrapeDirective>) {
        self.directives.send_modify(|directives| {
            directives.generation += 1;
            directives.scrapes = scrapes;
        });
    }

    /// Returns the current counts.
    pub(crate) fn received(&self) -> Received {
        self.received.borrow().clone()
    }

    /// Waits until the agent has reported `count` pods.
    pub(crate) async fn wait_for_pods(&mut self, count: usize, limit: Duration) -> Result<()> {
        self.wait("pods", limit, |received| received.pods.len() >= count)
            .await
    }

    /// Waits until the agent has reported `count` accept queues.
    pub(crate) async fn wait_for_backlogs(&mut self, count: usize, limit: Duration) -> Result<()> {
        self.wait("accept queues", limit, |received| {
            received.backlogs.len() >= count
        })
        .await
    }

    async fn wait(
        &mut self,
        what: &str,
        limit: Duration,
        is_complete: impl Fn(&Received) -> bool,
    ) -> Result<()> {
        let waited = tokio::time::timeout(
            limit,
            self.received.wait_for(|received| is_complete(received)),
        )
        .await;
        let received =
            waited.with_context(|| format!("not all {what} were reported within {limit:?}"))?;
        received.context("the stream ended")?;
        Ok(())
    }
}

impl Drop for Coordinator {
    fn drop(&mut self) {
        self.server.abort();
    }
}

fn directives(all: &[String], queues: &[String], port: u16) -> Directives {
    let pod = |uid: &String| PodDirective {
        pod_uid: uid.clone(),
        interval_ms: 1_000,
        accept_queues: if queues.contains(uid) {
            vec![AcceptQueue {
                port: port.into(),
                interval_ms: 0,
            }]
        } else {
            Vec::new()
        },
        ..Default::default()
    };
    Directives {
        generation: 1,
        node: None,
        pods: all.iter().map(pod).collect(),
        spools: Vec::new(),
        scrapes: Vec::new(),
    }
}

#[derive(Clone)]
struct Service {
    directives: watch::Receiver<Directives>,
    address: String,
    received: Arc<watch::Sender<Received>>,
}

#[tonic::async_trait]
impl NodeService for Service {
    type ConnectStream = Pin<Box<dyn Stream<Item = Result<CoordinatorMessage, Status>> + Send>>;

    async fn connect(
        &self,
        request: Request<Streaming<AgentMessage>>,
    ) -> Result<Response<Self::ConnectStream>, Status> {
        let mut up = request.into_inner();
        let (down, answers) = tokio::sync::mpsc::channel(64);
        let hint = LeaderHint {
            is_leader: true,
            leader_address: self.address.clone(),
            term: 1,
            replicas: vec![self.address.clone()],
            address: self.address.clone(),
        };
        let (received, mut directives) = (self.received.clone(), self.directives.clone());
        let orders = down.clone();
        tokio::spawn(async move {
            directives.mark_changed();
            let mut message = Some(Down::Leader(hint));
            while orders
                .send(Ok(CoordinatorMessage { message }))
                .await
                .is_ok()
                && directives.changed().await.is_ok()
            {
                message = Some(Down::Directives(directives.borrow_and_update().clone()));
            }
        });
        tokio::spawn(async move {
            while let Ok(Some(AgentMessage {
                message: Some(message),
            })) = up.message().await
            {
                let size = prost::Message::encoded_len(&AgentMessage {
                    message: Some(message.clone()),
                });
                received.send_modify(|received| {
                    received.count(&message);
                    received.bytes += size as u64;
                });
                if let Message::Samples(samples) = message
                    && samples.sequence % 10 == 0
                {
                    let ack = Down::Ack(Ack {
                        sequence: samples.sequence,
                    });
                    if down
                        .send(Ok(CoordinatorMessage { message: Some(ack) }))
                        .await
                        .is_err()
                    {
                        return;
                    }
                }
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(answers))))
    }
}
