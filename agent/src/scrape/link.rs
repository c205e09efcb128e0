//! Connects to an endpoint and writes the request. The answer is read by the parser.

use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr, TcpStream};
use std::os::fd::AsFd;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use neap_units::clock::{BootClock, BootTime, SystemClock};
use rustix::event::{PollFd, PollFlags, Timespec};
use tokio::net::TcpSocket;
use tokio::time::timeout;

use super::child::Parser;
use super::messages::{Answer, Problem, Reason, TIMEOUT};
use super::plan::{Endpoint, Wanted, is_pod_address};
use crate::net::namespace::{Namespace, Namespaces};
use crate::sampler::{OwnConnection, PodIndex};

/// Size of a socket's receive buffer, bytes, which the kernel doubles. It counts as the agent's memory, and would grow
/// to megabytes.
const RECEIVE_BUFFER: u32 = 64 * 1024;
/// The same for a probe, which is never read.
const PROBE_BUFFER: u32 = 1024;
/// Time for which a probe may block a server.
const PROBE_TIME: Duration = Duration::from_millis(250);
/// Pauses after a probe that has blocked a server. Each is four times the previous one.
const MIN_PROBE_PAUSE: Duration = Duration::from_secs(15);
const MAX_PROBE_PAUSE: Duration = Duration::from_secs(3_600);

/// How the agent reaches pods.
#[derive(Debug)]
pub(crate) struct Network {
    pub(crate) pods: Arc<PodIndex>,
    /// The means to enter network namespaces, or why there is none.
    pub(crate) namespaces: Result<Namespaces, &'static str>,
    /// The pods are processes that share this machine's network (`neap up`).
    pub(crate) is_local: bool,
}

impl Network {
    async fn connect(
        &self,
        endpoint: &Endpoint,
        port: u16,
        buffer: u32,
        deadline: BootTime,
    ) -> Result<Connection, Problem> {
        let inside = if endpoint.from_inside && !self.is_local {
            Some(self.namespace_of(&endpoint.pod)?)
        } else {
            None
        };
        let loopback: [IpAddr; 2] = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        let loopback = loopback
            .into_iter()
            .filter(|_| inside.is_some() || self.is_local);
        let own = Some(endpoint.address).filter(|address| is_pod_address(*address));
        let addresses: Vec<IpAddr> = loopback.chain(own).collect();
        let mut first_error = None;
        for address in addresses {
            let open = || match address {
                IpAddr::V4(_) => TcpSocket::new_v4(),
                IpAddr::V6(_) => TcpSocket::new_v6(),
            };
            let socket = match &inside {
                Some((namespaces, namespace)) => namespaces.inside(namespace, open),
                None => open(),
            };
            let peer = SocketAddr::new(address, port);
            let connect = async {
                let socket = socket?;
                socket.set_recv_buffer_size(buffer)?;
                // The runtime need not wake up for an answer that the parser reads.
                let stream = socket.connect(peer).await?.into_std()?;
                let own = self.pods.add_own(&endpoint.pod, stream.local_addr()?, port);
                io::Result::Ok(Connection {
                    stream,
                    peer,
                    _own: own,
                })
            };
            match timeout(deadline.since(SystemClock.boottime()), connect).await {
                Ok(Ok(connection)) => return Ok(connection),
                Ok(Err(error)) => first_error = first_error.or(Some(error)),
                Err(_) => {
                    let text = format!(
                        "no connection within {TIMEOUT:?}; a NetworkPolicy may keep the agent out"
                    );
                    return Err(Reason::Timeout.because(text));
                }
            }
        }
        Err(failed(
            &first_error.unwrap_or_else(|| io::ErrorKind::AddrNotAvailable.into()),
        ))
    }

    fn namespace_of(&self, pod: &str) -> Result<(&Namespaces, Namespace), Problem> {
        let cannot = |why: &str| {
            Reason::Connection.because(format!("cannot read from inside the pod: {why}"))
        };
        let namespaces = self.namespaces.as_ref().map_err(|why| cannot(why))?;
        let mut containers = self.pods.processes(pod);
        let namespace = containers.find_map(|pids| namespaces.of_container(&pids, false));
        let namespace = namespace.filter(|namespace| namespaces.is_apart_from_node(namespace));
        let namespace =
            namespace.ok_or_else(|| cannot("it has no network namespace of its own"))?;
        Ok((namespaces, namespace))
    }
}

fn failed(error: &io::Error) -> Problem {
    Reason::Connection.because(match error.kind() {
        io::ErrorKind::ConnectionRefused => "connection refused".into(),
        _ => format!("the connection failed: {error}"),
    })
}

#[derive(Debug)]
struct Connection {
    stream: TcpStream,
    peer: SocketAddr,
    _own: OwnConnection,
}

impl Connection {
    /// Whether the server has neither closed it nor sent anything unasked.
    fn is_idle(&self) -> bool {
        let mut fds = [PollFd::new(&self.stream, PollFlags::IN)];
        rustix::event::poll(&mut fds, Some(&Timespec::default())) == Ok(0)
    }

    async fn get(&self, order: &Order, deadline: BootTime) -> Result<Answer, Problem> {
        let request = format!(
            "GET {} HTTP/1.1\r\nHost: {}\r\nUser-Agent: neap-agent\r\nAccept: text/plain;version=0.0.4\r\nAccept-Encoding: identity\r\n\r\n",
            order.endpoint.path, self.peer
        );
        // The request fits into the socket's empty buffer.
        (&self.stream)
            .write_all(request.as_bytes())
            .map_err(|error| failed(&error))?;
        // A server that writes head and body separately would otherwise wait 40 ms for an acknowledgement.
        let _ = rustix::net::sockopt::set_tcp_quickack(&self.stream, true);
        let namespace = &order.endpoint.namespace;
        order
            .parser
            .read(self.stream.as_fd(), namespace, &order.wanted, deadline)
            .await
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        // Closing is not enough while the parser has the socket too. Fails if the server has reset it.
        let _ = self.stream.shutdown(Shutdown::Both);
    }
}

/// One scrape to be made.
#[derive(Debug)]
pub(super) struct Order {
    pub(super) endpoint: Arc<Endpoint>,
    /// The port on which the pod really listens.
    pub(super) port: u16,
    pub(super) wanted: Arc<[Wanted]>,
    pub(super) parser: Arc<Parser>,
    /// The connection may stay open afterwards.
    pub(super) may_keep: bool,
}

/// The connection to one endpoint.
///
/// Keeping it saves CPU time. But a server that handles one connection at a time would then serve nobody else. So it is
/// kept only after the server has answered while another connection, the probe, was open and silent.
#[derive(Debug, Default)]
pub(super) struct Link {
    kept: Option<Connection>,
    offers_keep_alive: bool,
    is_concurrent: bool,
    probe_due: BootTime,
    probe_pause: Duration,
}

impl Link {
    pub(super) async fn scrape(
        &mut self,
        network: &Network,
        order: &Order,
    ) -> Result<Answer, Problem> {
        let now = SystemClock.boottime();
        let deadline = now + TIMEOUT;
        if let Some(kept) = self.kept.take().filter(Connection::is_idle) {
            let answer = kept.get(order, deadline).await;
            if !was_closed_while_idle(&answer) {
                return self.finish(kept, answer);
            }
        }
        let connect = |buffer| network.connect(&order.endpoint, order.port, buffer, deadline);
        let mut probe = None;
        if order.may_keep && self.offers_keep_alive && !self.is_concurrent && self.probe_due <= now
        {
            probe = Some(connect(PROBE_BUFFER).await?);
            self.probe_pause = (4 * self.probe_pause).clamp(MIN_PROBE_PAUSE, MAX_PROBE_PAUSE);
            self.probe_due = now + self.probe_pause;
        }
        let connection = connect(RECEIVE_BUFFER).await?;
        let answer = {
            let mut get = pin!(connection.get(order, deadline));
            if probe.is_some()
                && let Ok(answer) = timeout(PROBE_TIME, &mut get).await
            {
                self.is_concurrent = answer.as_ref().is_ok_and(|answer| answer.keep_alive);
                answer
            } else {
                drop(probe);
                get.await
            }
        };
        self.finish(connection, answer)
    }

    fn finish(
        &mut self,
        connection: Connection,
        answer: Result<Answer, Problem>,
    ) -> Result<Answer, Problem> {
        self.offers_keep_alive = answer.as_ref().is_ok_and(|answer| answer.keep_alive);
        if self.offers_keep_alive && self.is_concurrent {
            self.kept = Some(connection);
        }
        answer
    }

    pub(super) fn close(&mut self) {
        self.kept = None;
    }
}

fn was_closed_while_idle(answer: &Result<Answer, Problem>) -> bool {
    let problem = match answer {
        Ok(answer) => answer.problem.as_ref().filter(|_| answer.bytes == 0),
        Err(problem) => Some(problem),
    };
    problem.is_some_and(|problem| problem.reason() == Reason::Connection)
}
