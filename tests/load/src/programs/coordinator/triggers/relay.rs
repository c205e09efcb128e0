//! A relay in front of the servers, which counts what they get.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::io::{self, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::queries::Source;

#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    pub(super) queries: u32,
    /// A query of Redis or Kafka takes several.
    pub(super) requests: u32,
    pub(super) opened: u32,
    pub(super) closed: u32,
}

#[derive(Clone, Default)]
pub(super) struct Relay(Arc<Mutex<Counts>>);

impl Relay {
    pub(super) fn counts(&self) -> Counts {
        *self.lock()
    }

    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Forwards connections to a server until the process ends.
    pub(super) async fn forward(&self, source: Source) -> io::Result<()> {
        let listener = TcpListener::bind(source.relay_address()).await?;
        let relay = self.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let relay = relay.clone();
                tokio::spawn(async move {
                    relay.lock().opened += 1;
                    // The client notices a failure, and its next connection is counted.
                    let _ = relay.serve(source, client).await;
                    relay.lock().closed += 1;
                });
            }
        });
        Ok(())
    }

    async fn serve(&self, source: Source, mut client: TcpStream) -> io::Result<()> {
        let mut server = TcpStream::connect(("127.0.0.1", source.port())).await?;
        client.set_nodelay(true)?;
        let (mut from_client, mut to_client) = client.split();
        let (mut from_server, mut to_server) = server.split();
        let requests = async {
            // Neap writes a request in one piece and waits for its response, so each read is one request.
            let mut buffer = [0; 4_096];
            while let length @ 1.. = from_client.read(&mut buffer).await? {
                let request = &buffer[..length];
                self.lock().requests += 1;
                self.lock().queries += u32::from(source.is_query(request));
                to_server.write_all(request).await?;
            }
            Ok(())
        };
        tokio::select! {
            result = requests => result,
            result = io::copy(&mut from_server, &mut to_client) => result.map(drop),
        }
    }
}
