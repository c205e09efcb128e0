//! Simulated TCP connections between the coordinators.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use neap_consensus::{BoxFuture, Io, Listener, Transport};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::oneshot;

use crate::net::{Body, Channel, Host, Inner, Net, Segment, SegmentKind};

/// All connections and listeners of the network.
#[derive(Default)]
pub(crate) struct Connections {
    open: BTreeMap<u64, Connection>,
    last_id: u64,
    listeners: BTreeMap<Host, Backlog>,
    /// The DNS: the host of the pod with each ordinal.
    pub(crate) names: BTreeMap<usize, Host>,
}

struct Connection {
    client: Host,
    server: Host,
    /// The end of the client, then that of the server.
    ends: [End; 2],
    /// Completes the client's call to `connect`. `None` once it has.
    connecting: Option<oneshot::Sender<io::Result<()>>>,
}

#[derive(Default)]
struct End {
    arrived: VecDeque<Bytes>,
    eof: bool,
    reset: bool,
    /// The process has closed this end, or has not accepted the connection yet.
    closed: bool,
    reader: Option<Waker>,
}

#[derive(Default)]
struct Backlog {
    waiting: VecDeque<u64>,
    waker: Option<Waker>,
}

/// Returns the channel for one direction of a connection. Ids of connections start at 1, so that no channel is
/// [`UNORDERED`](crate::net::UNORDERED).
fn channel(connection: u64, to_server: bool) -> Channel {
    connection * 2 + u64::from(to_server)
}

impl<S> Inner<S> {
    fn send_segment(&mut self, connection: u64, to_server: bool, kind: SegmentKind) {
        let Some(known) = self.connections.open.get(&connection) else {
            return;
        };
        let (client, server) = (known.client, known.server);
        let (from, to) = if to_server {
            (client, server)
        } else {
            (server, client)
        };
        let channel = channel(connection, to_server);
        let segment = Segment {
            connection,
            to_server,
            kind,
        };
        self.send(from, to, channel, Body::Stream(segment));
    }

    /// Handles a segment that has arrived at `host`.
    pub(crate) fn receive_segment(&mut self, host: Host, segment: Segment) {
        let Segment {
            connection: id,
            to_server,
            kind,
        } = segment;
        let Some(connection) = self.connections.open.get_mut(&id) else {
            return;
        };
        let end = &mut connection.ends[usize::from(to_server)];
        match kind {
            SegmentKind::Connect => {
                let Some(backlog) = self.connections.listeners.get_mut(&host) else {
                    return self.send_segment(id, false, SegmentKind::Refused);
                };
                end.closed = false;
                backlog.waiting.push_back(id);
                if let Some(waker) = backlog.waker.take() {
                    waker.wake();
                }
                self.send_segment(id, false, SegmentKind::Accepted);
            }
            SegmentKind::Accepted => {
                let connecting = connection.connecting.take();
                // If the client no longer waits, the connection is reset.
                if connecting.is_none_or(|connecting| connecting.send(Ok(())).is_err()) {
                    self.send_segment(id, true, SegmentKind::Reset);
                }
            }
            SegmentKind::Refused => {
                if let Some(connecting) = connection.connecting.take() {
                    let _ = connecting.send(Err(io::ErrorKind::ConnectionRefused.into()));
                }
                self.remove_connection(id);
            }
            SegmentKind::Data(_) | SegmentKind::End if end.closed => {
                self.send_segment(id, !to_server, SegmentKind::Reset);
            }
            SegmentKind::Data(bytes) => {
                end.arrived.push_back(bytes);
                end.wake();
            }
            SegmentKind::End => {
                end.eof = true;
                end.wake();
            }
            SegmentKind::Reset => {
                end.reset = true;
                end.wake();
            }
        }
    }

    /// Closes all connections of a host, in the order in which they were opened. Without this, they would close in the
    /// order in which the runtime drops its tasks, which differs between runs.
    pub(crate) fn close_all(&mut self, host: Host) {
        let of_host = |(id, connection): (&u64, &Connection)| {
            let ends = [(false, connection.client), (true, connection.server)];
            ends.map(|(is_server, end)| (end == host).then_some((*id, is_server)))
        };
        let open: Vec<_> = self.connections.open.iter().flat_map(of_host).collect();
        for (id, is_server) in open.into_iter().flatten() {
            close(self, id, is_server);
        }
    }

    fn remove_connection(&mut self, id: u64) {
        self.connections.open.remove(&id);
        self.remove_channel(channel(id, false));
        self.remove_channel(channel(id, true));
    }
}

impl End {
    fn wake(&mut self) {
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }
}

/// The transport of one host.
pub(crate) struct SimTransport<S> {
    pub(crate) net: Net<S>,
    pub(crate) host: Host,
}

/// Returns the address that stands for the DNS name of a pod. Its last byte is the ordinal plus one.
pub(crate) fn address(ordinal: usize) -> SocketAddr {
    ([10, 0, 0, u8::try_from(ordinal + 1).unwrap()], 7_000).into()
}

/// Returns the ordinal of an address from [`address`].
fn ordinal_at(address: &str) -> Option<usize> {
    let address: SocketAddr = address.parse().ok()?;
    match address.ip() {
        std::net::IpAddr::V4(ip) => Some(usize::from(ip.octets()[3]) - 1),
        std::net::IpAddr::V6(_) => None,
    }
}

impl<S: 'static> Transport for SimTransport<S> {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<Io>> {
        let (net, client) = (self.net.clone(), self.host);
        Box::pin(async move {
            let resolve = |ordinal| net.inner().connections.names.get(&ordinal).copied();
            let server = ordinal_at(&address)
                .and_then(resolve)
                .ok_or(io::ErrorKind::NotFound)?;
            let (connecting, connected) = oneshot::channel();
            let stream = {
                let mut inner = net.inner();
                inner.connections.last_id += 1;
                let id = inner.connections.last_id;
                let mut ends = [End::default(), End::default()];
                // The server's end is closed until the connection is accepted.
                ends[1].closed = true;
                let connection = Connection {
                    client,
                    server,
                    ends,
                    connecting: Some(connecting),
                };
                inner.connections.open.insert(id, connection);
                inner.send_segment(id, true, SegmentKind::Connect);
                SimStream {
                    net: net.clone(),
                    id,
                    is_server: false,
                }
            };
            // The sender is dropped when the connection is removed.
            let result = connected.await;
            result.map_err(|_| io::Error::from(io::ErrorKind::ConnectionRefused))??;
            Ok(Box::new(stream) as Io)
        })
    }

    fn listen(&self, _: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        let (net, host) = (self.net.clone(), self.host);
        Box::pin(async move {
            let previous = net
                .inner()
                .connections
                .listeners
                .insert(host, Backlog::default());
            if previous.is_some() {
                return Err(io::ErrorKind::AddrInUse.into());
            }
            Ok(Box::new(SimListener { net, host }) as Box<dyn Listener>)
        })
    }
}

struct SimListener<S> {
    net: Net<S>,
    host: Host,
}

impl<S: 'static> Listener for SimListener<S> {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<Io>> {
        Box::pin(std::future::poll_fn(|context| {
            let mut inner = self.net.inner();
            let Some(backlog) = inner.connections.listeners.get_mut(&self.host) else {
                return Poll::Ready(Err(io::ErrorKind::NotConnected.into()));
            };
            match backlog.waiting.pop_front() {
                Some(id) => Poll::Ready(Ok(Box::new(SimStream {
                    net: self.net.clone(),
                    id,
                    is_server: true,
                }) as Io)),
                None => {
                    backlog.waker = Some(context.waker().clone());
                    Poll::Pending
                }
            }
        }))
    }
}

impl<S> Drop for SimListener<S> {
    fn drop(&mut self) {
        let mut inner = self.net.inner();
        let backlog = inner.connections.listeners.remove(&self.host);
        for id in backlog.into_iter().flat_map(|backlog| backlog.waiting) {
            close(&mut inner, id, true);
        }
    }
}

/// One end of a connection.
struct SimStream<S> {
    net: Net<S>,
    id: u64,
    is_server: bool,
}

impl<S> SimStream<S> {
    fn with_end<T>(&self, action: impl FnOnce(&mut End) -> T) -> io::Result<T> {
        let mut inner = self.net.inner();
        let connection = inner.connections.open.get_mut(&self.id);
        let connection = connection.ok_or(io::ErrorKind::NotConnected)?;
        Ok(action(&mut connection.ends[usize::from(self.is_server)]))
    }
}

fn close<S>(inner: &mut Inner<S>, id: u64, is_server: bool) {
    let Some(connection) = inner.connections.open.get_mut(&id) else {
        return;
    };
    let end = &mut connection.ends[usize::from(is_server)];
    if std::mem::replace(&mut end.closed, true) {
        return;
    }
    end.arrived.clear();
    let was_reset = end.reset;
    if !was_reset {
        inner.send_segment(id, !is_server, SegmentKind::End);
    }
    let connection = &inner.connections.open[&id];
    if connection.connecting.is_none() && connection.ends.iter().all(|end| end.closed) {
        inner.remove_connection(id);
    }
}

impl<S> Drop for SimStream<S> {
    fn drop(&mut self) {
        close(&mut self.net.inner(), self.id, self.is_server);
    }
}

impl<S> AsyncRead for SimStream<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.with_end(|end| {
            if let Some(mut bytes) = end.arrived.pop_front() {
                let chunk = bytes.split_to(bytes.len().min(buffer.remaining()));
                buffer.put_slice(&chunk);
                if !bytes.is_empty() {
                    end.arrived.push_front(bytes);
                }
                return Poll::Ready(Ok(()));
            }
            if end.reset {
                return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
            }
            if end.eof {
                return Poll::Ready(Ok(()));
            }
            end.reader = Some(context.waker().clone());
            Poll::Pending
        })?
    }
}

impl<S> AsyncWrite for SimStream<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.with_end(|end| end.reset)? {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let data = SegmentKind::Data(Bytes::copy_from_slice(bytes));
        self.net
            .inner()
            .send_segment(self.id, !self.is_server, data);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.net
            .inner()
            .send_segment(self.id, !self.is_server, SegmentKind::End);
        Poll::Ready(Ok(()))
    }
}
