//! The connection of a client.

use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use neap_server::Slot;
use rustix::net::{Shutdown, sockopt};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::headers::Origin;
use crate::socket;

/// Maximum time for which the rest of an answered request is read, and the pause of the client that ends it sooner.
const LINGER_TIMEOUT: Duration = Duration::from_secs(30);
const LINGER_PAUSE: Duration = Duration::from_secs(2);

/// A connection that can be observed while the HTTP server owns it.
#[derive(Clone, Debug)]
pub(super) struct Client {
    connection: Arc<Connection>,
}

#[derive(Debug)]
struct Connection {
    stream: TcpStream,
    origin: Origin,
    /// It stays the same if the port passes to another namespace.
    namespace: Option<Arc<str>>,
    /// Counts towards the maximum number of connections, also after an upgrade.
    slot: Slot,
}

impl Client {
    /// Prepares an accepted connection. The system closes it if the client reads nothing for `timeout` although there is data.
    pub(super) fn new(
        stream: TcpStream,
        slot: Slot,
        has_tls: bool,
        namespace: Option<Arc<str>>,
        timeout: Duration,
    ) -> io::Result<Self> {
        socket::configure(&stream)?;
        let millis = i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX);
        sockopt::set_tcp_user_timeout(&stream, millis.unsigned_abs())?;
        let origin = Origin::new(slot.source(), has_tls).map_err(io::Error::other)?;
        let connection = Connection {
            stream,
            origin,
            namespace,
            slot,
        };
        Ok(Self {
            connection: Arc::new(connection),
        })
    }

    /// Returns the address of the client, or of the last proxy before Neap.
    pub(super) fn address(&self) -> IpAddr {
        self.connection.slot.source()
    }

    /// Returns the only namespace whose routes the client may reach, unless it came through a shared port.
    pub(super) fn namespace(&self) -> Option<&str> {
        self.connection.namespace.as_deref()
    }

    pub(super) fn origin(&self) -> &Origin {
        &self.connection.origin
    }

    /// Ends the output, and discards the input. Closing with unread input would reset the connection, and a client that still
    /// writes would fail before it reads its answer.
    pub(super) async fn linger(mut self) {
        let _ = self.shutdown().await;
        let mut discarded = vec![0; 16 << 10];
        let discard = async {
            while let Ok(Ok(1..)) = timeout(LINGER_PAUSE, self.read(&mut discarded)).await {}
        };
        let _ = timeout(LINGER_TIMEOUT, discard).await;
    }

    /// Completes when the client has closed the connection.
    ///
    /// The HTTP server notices that only while it reads, and it does not read the body of a request that waits
    /// (`hyper_assumptions::client`).
    pub(super) async fn closed(&self) {
        // No event reports urgent data, so this waits only for the end of the connection.
        match self.connection.stream.ready(Interest::PRIORITY).await {
            Ok(ready) if !ready.is_read_closed() => std::future::pending().await,
            _ => {}
        }
    }
}

impl AsyncRead for Client {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let stream = &self.connection.stream;
        loop {
            ready!(stream.poll_read_ready(context))?;
            let mut has_read = false;
            let result = stream.try_io(Interest::READABLE, || {
                let length = stream.try_read_buf(buffer)?;
                has_read = true;
                // A short read has emptied the socket. Clearing its readiness now saves a system call per request.
                if length > 0 && buffer.remaining() > 0 {
                    return Err(io::ErrorKind::WouldBlock.into());
                }
                Ok(())
            });
            match result {
                _ if has_read => return Poll::Ready(Ok(())),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result),
            }
        }
    }
}

impl AsyncWrite for Client {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_with(context, |stream| stream.try_write(buffer))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_with(context, |stream| stream.try_write_vectored(buffers))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        match rustix::net::shutdown(&self.connection.stream, Shutdown::Write) {
            Err(error) if error != rustix::io::Errno::NOTCONN => Poll::Ready(Err(error.into())),
            _ => Poll::Ready(Ok(())),
        }
    }
}

impl Client {
    fn poll_write_with(
        &self,
        context: &mut Context<'_>,
        write: impl Fn(&TcpStream) -> io::Result<usize>,
    ) -> Poll<io::Result<usize>> {
        let stream = &self.connection.stream;
        loop {
            ready!(stream.poll_write_ready(context))?;
            match write(stream) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result),
            }
        }
    }
}
