//! Services: each TCP port is opened on 127.0.0.1, and its connections are distributed to the ready replicas in turn.
//! This takes the place of kube-proxy. Connections to a port with an HTTP route go to the interceptor instead.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use k8s_openapi::api::core::v1::{Service, ServicePort};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use neap_cluster::Labels;
use neap_units::ObjectKey;
use neap_units::clock::Clock;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::pod::PodPort;
use crate::report::{Fault, Location, Report, Reports};

/// Maximum number of open connections per port. Further ones wait in the kernel's accept queue.
const MAX_CONNECTIONS: usize = 4_096;
/// Pause before the first retry if a port is in use. A Service that replaces another one may find its port still open,
/// because a port is closed asynchronously.
const PORT_CLOSE_INTERVAL: Duration = Duration::from_millis(100);
/// Pause before a failed bind is retried.
const BIND_RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// Pause after a failed accept, for example when the process has no free file descriptor.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(100);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A ready replica.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Endpoint {
    pub(crate) namespace: String,
    pub(crate) labels: Labels,
    pub(crate) ports: Vec<PodPort>,
    /// Names of declared ports.
    pub(crate) port_names: Vec<(String, u16)>,
}

impl Endpoint {
    /// Returns the port that the replica listens on for a `targetPort`.
    fn actual_port(&self, target_port: &IntOrString) -> Option<u16> {
        let declared = match target_port {
            IntOrString::Int(number) => u16::try_from(*number).ok()?,
            IntOrString::String(name) => {
                let mut names = self.port_names.iter();
                names.find(|(port_name, _)| port_name == name)?.1
            }
        };
        self.ports
            .iter()
            .find(|port| port.declared == declared)
            .map(|port| port.actual)
    }
}

/// The ready replicas of all workloads.
pub(crate) type Endpoints = watch::Receiver<Arc<Vec<Endpoint>>>;

/// Forwards the ports of all Services.
pub(crate) struct ServiceProxy {
    clock: Arc<dyn Clock>,
    reports: Reports,
    endpoints: Endpoints,
    /// The open ports. Dropping a guard closes its port.
    forwards: BTreeMap<(ObjectKey, u16), (Forward, DropGuard)>,
    /// Notes about the ports that are not forwarded. They have been published.
    notes: BTreeSet<String>,
}

/// One port of a Service.
#[derive(Debug, Clone, PartialEq)]
struct Forward {
    service: ObjectKey,
    location: Location,
    port: u16,
    target_port: IntOrString,
    selector: BTreeMap<String, String>,
    /// Port of the interceptor, if it gets the connections.
    interceptor: Option<u16>,
}

impl ServiceProxy {
    pub(crate) fn new(clock: Arc<dyn Clock>, reports: Reports, endpoints: Endpoints) -> Self {
        Self {
            clock,
            reports,
            endpoints,
            forwards: BTreeMap::new(),
            notes: BTreeSet::new(),
        }
    }

    /// Opens the ports of `services` and closes all others. `interceptor` returns its port for those with a route.
    pub(crate) fn update(
        &mut self,
        services: &[(ObjectKey, Arc<Service>, Location)],
        interceptor: impl Fn(&ObjectKey, &ServicePort) -> Option<u16>,
    ) {
        let mut wanted = BTreeMap::new();
        let mut notes = BTreeSet::new();
        for (key, service, location) in services {
            let spec = service.spec.clone().unwrap_or_default();
            for port in spec.ports.unwrap_or_default() {
                let protocol = port.protocol.as_deref();
                if protocol.is_some_and(|protocol| protocol != "TCP") {
                    notes.insert(format!(
                        "{location}: Service {key}: port {} is not forwarded, because it is not TCP",
                        port.port
                    ));
                } else if let Some(mut forward) = Forward::new(key, &port, &spec.selector, location)
                {
                    forward.interceptor = interceptor(key, &port);
                    wanted.insert((key.clone(), forward.port), forward);
                }
            }
        }
        // The supervisor calls this function after every event. Each note is published once.
        for note in notes.difference(&self.notes) {
            self.reports.note(note.as_str());
        }
        self.notes = notes;
        self.forwards
            .retain(|key, (forward, _)| wanted.get(key) == Some(forward));
        for (key, forward) in wanted {
            self.forwards.entry(key).or_insert_with(|| {
                let stop = CancellationToken::new();
                let serving = serve(
                    forward.clone(),
                    self.clock.clone(),
                    self.reports.clone(),
                    self.endpoints.clone(),
                );
                neap_tasks::spawn(
                    "Service port",
                    stop.clone().run_until_cancelled_owned(serving),
                );
                (forward, stop.drop_guard())
            });
        }
    }
}

impl Forward {
    /// Returns `None` if the Service has no selector or the port is not valid.
    fn new(
        key: &ObjectKey,
        port: &ServicePort,
        selector: &Option<BTreeMap<String, String>>,
        location: &Location,
    ) -> Option<Self> {
        Some(Self {
            service: key.clone(),
            location: location.clone(),
            port: u16::try_from(port.port).ok()?,
            target_port: port
                .target_port
                .clone()
                .unwrap_or(IntOrString::Int(port.port)),
            selector: selector.clone().filter(|selector| !selector.is_empty())?,
            interceptor: None,
        })
    }
}

/// Forwards connections until cancelled.
async fn serve(forward: Forward, clock: Arc<dyn Clock>, reports: Reports, endpoints: Endpoints) {
    let listener = listen(&forward, &*clock, &reports).await;
    let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let connections = AtomicUsize::new(0);
    loop {
        let Ok(permit) = permits.clone().acquire_owned().await else {
            return;
        };
        let Ok((mut client, _)) = listener.accept().await else {
            clock
                .sleep_until(clock.boottime() + ACCEPT_RETRY_INTERVAL)
                .await;
            continue;
        };
        let replica = || next_replica_port(&forward, &endpoints, &connections);
        let Some(port) = forward.interceptor.or_else(replica) else {
            // Without a ready replica the connection is closed; in a cluster it is refused.
            continue;
        };
        neap_tasks::spawn("Service connection", async move {
            let _permit = permit;
            let address = (Ipv4Addr::LOCALHOST, port);
            let connecting = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address));
            if let Ok(Ok(mut replica)) = connecting.await {
                let _ = (client.set_nodelay(true), replica.set_nodelay(true));
                // Both sides see a broken connection themselves.
                let _ = tokio::io::copy_bidirectional(&mut client, &mut replica).await;
            }
        });
    }
}

/// Binds the port of a Service, and retries until it succeeds.
async fn listen(forward: &Forward, clock: &dyn Clock, reports: &Reports) -> TcpListener {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, forward.port));
    let subject = format!("Service {} port {}", forward.service, forward.port);
    let mut is_first_attempt = true;
    loop {
        let pause = match TcpListener::bind(address).await {
            Ok(listener) => {
                reports.resolve_fault(&subject);
                reports.publish(Report::Listening {
                    service: forward.service.to_string(),
                    address: address.to_string(),
                });
                return listener;
            }
            Err(error) if is_first_attempt && error.kind() == ErrorKind::AddrInUse => {
                PORT_CLOSE_INTERVAL
            }
            Err(error) => {
                let (message, advice) = describe_bind_error(forward.port, &error);
                reports.report_fault(Fault {
                    subject: subject.clone(),
                    location: forward.location.clone(),
                    field: Some("spec.ports.port".to_owned()),
                    message,
                    advice,
                });
                BIND_RETRY_INTERVAL
            }
        };
        is_first_attempt = false;
        clock.sleep_until(clock.boottime() + pause).await;
    }
}

/// Chooses the ready replicas in turn and returns the port that the chosen one listens on.
fn next_replica_port(
    forward: &Forward,
    endpoints: &Endpoints,
    connections: &AtomicUsize,
) -> Option<u16> {
    let endpoints = endpoints.borrow();
    let ports: Vec<u16> = endpoints
        .iter()
        .filter(|endpoint| endpoint.namespace == *forward.service.namespace)
        .filter(|endpoint| {
            let mut selector = forward.selector.iter();
            selector.all(|(key, value)| endpoint.labels.get(key) == Some(value))
        })
        .filter_map(|endpoint| endpoint.actual_port(&forward.target_port))
        .collect();
    let connection = connections.fetch_add(1, Ordering::Relaxed);
    ports.get(connection.checked_rem(ports.len())?).copied()
}

/// Returns the message and the advice of a fault.
fn describe_bind_error(port: u16, error: &std::io::Error) -> (String, String) {
    match error.kind() {
        ErrorKind::AddrInUse => (
            format!("another program or Service listens on port {port} of 127.0.0.1"),
            format!(
                "write another port, or stop that program (ss -ltnp 'sport = :{port}' shows it); neap up tries again, and the other objects keep working"
            ),
        ),
        ErrorKind::PermissionDenied => (
            format!("this user may not use port {port}"),
            "write a port of 1024 or above".to_owned(),
        ),
        _ => (
            format!("cannot listen on port {port} of 127.0.0.1: {error}"),
            "neap up tries again, and the other objects keep working".to_owned(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use neap_units::clock::{BootTime, ManualClock, SystemClock};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    fn service(port: u16) -> Arc<Service> {
        Arc::new(
            serde_json::from_value(serde_json::json!({
                "metadata": {"name": "web"},
                "spec": {"selector": {"app": "web"}, "ports": [{"port": port, "targetPort": "http"}]},
            }))
            .unwrap(),
        )
    }

    fn endpoint(app: &str, actual: u16) -> Endpoint {
        Endpoint {
            namespace: "default".into(),
            labels: [("app", app)].into_iter().collect(),
            ports: vec![PodPort {
                declared: 8080,
                actual,
            }],
            port_names: vec![("http".into(), 8080)],
        }
    }

    /// Starts a server that answers each connection with `response`, and returns its port.
    async fn start_server(response: &'static [u8]) -> u16 {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(async move {
            loop {
                let (mut client, _) = listener.accept().await.unwrap();
                client.write_all(response).await.unwrap();
            }
        });
        port
    }

    #[tokio::test]
    async fn connections_go_to_ready_replicas_in_turn_once_the_port_is_free() {
        let other_program = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = other_program.local_addr().unwrap().port();
        let (reports, clock) = (Reports::default(), Arc::new(SystemClock));
        let mut received = reports.subscribe();
        let endpoints = vec![
            endpoint("web", start_server(b"a").await),
            endpoint("web", start_server(b"b").await),
            endpoint("other", start_server(b"x").await),
        ];
        let (_sender, endpoints) = watch::channel(Arc::new(endpoints));
        let mut proxy = ServiceProxy::new(clock, reports.clone(), endpoints);
        let key = ObjectKey::new("default", "web");
        let location = Location {
            file: "web.yaml".into(),
            line: Some(3),
        };
        proxy.update(&[(key, service(port), location)], |_, _| None);
        let Ok(Report::Fault(fault)) = received.recv().await else {
            panic!("no fault");
        };
        assert!(
            fault
                .to_string()
                .starts_with("web.yaml:3: Service default/web")
                && fault.message.contains(&port.to_string()),
            "{fault}"
        );
        drop(other_program);
        while !matches!(received.recv().await, Ok(Report::Listening { .. })) {}
        assert_eq!(reports.open_faults(), 0);
        let mut responses = String::new();
        for _ in 0..4 {
            let mut client = TcpStream::connect((Ipv4Addr::LOCALHOST, port))
                .await
                .unwrap();
            client.read_to_string(&mut responses).await.unwrap();
        }
        assert!(responses == "abab" || responses == "baba", "{responses}");
    }

    #[tokio::test]
    async fn a_port_that_is_just_being_closed_is_not_a_fault() {
        let former = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = former.local_addr().unwrap().port();
        let clock = ManualClock::new(BootTime::from_micros(0), jiff::Timestamp::UNIX_EPOCH);
        let reports = Reports::default();
        let mut received = reports.subscribe();
        let (_sender, endpoints) = watch::channel(Arc::default());
        let mut proxy = ServiceProxy::new(Arc::new(clock.clone()), reports, endpoints);
        let key = ObjectKey::new("default", "web");
        proxy.update(&[(key, service(port), Location::default())], |_, _| None);
        // The first attempt to open the port fails.
        tokio::task::yield_now().await;
        // Dropping it would not do: a process that another test is starting has a copy of the socket for a moment.
        let former =
            std::net::TcpStream::from(std::os::fd::OwnedFd::from(former.into_std().unwrap()));
        former.shutdown(std::net::Shutdown::Both).unwrap();
        clock.advance(PORT_CLOSE_INTERVAL);
        let report = received.recv().await.unwrap();
        assert!(matches!(report, Report::Listening { .. }), "{report:?}");
    }

    #[tokio::test]
    async fn a_port_that_is_not_tcp_is_noted_once() {
        let dns: Service = serde_json::from_value(serde_json::json!({
            "metadata": {"name": "dns"},
            "spec": {"selector": {"app": "dns"}, "ports": [{"port": 53, "protocol": "UDP"}]},
        }))
        .unwrap();
        let key = ObjectKey::new("default", "dns");
        let services = [(key, Arc::new(dns), Location::default())];
        let reports = Reports::default();
        let mut received = reports.subscribe();
        let (_sender, endpoints) = watch::channel(Arc::default());
        let mut proxy = ServiceProxy::new(Arc::new(SystemClock), reports, endpoints);
        proxy.update(&services, |_, _| None);
        proxy.update(&services, |_, _| None);
        assert!(matches!(received.try_recv(), Ok(Report::Note { .. })));
        assert!(received.try_recv().is_err(), "the note is published twice");
    }
}
