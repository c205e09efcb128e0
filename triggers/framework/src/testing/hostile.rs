//! A server that sends more than its client should accept.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

/// More than the buffers of the kernel hold, and less than would hurt a coordinator.
const MAX_ACCEPTED: usize = 64 * 1024 * 1024;

/// What a [`HostileServer`] sends.
pub struct Script<'a> {
    /// Sent at once.
    pub greeting: &'a [u8],
    /// Each one is sent after a request.
    pub replies: &'a [&'a [u8]],
    /// Sent after the last reply, again and again.
    pub endless: &'a [u8],
}

/// A server for one connection, on 127.0.0.1.
pub struct HostileServer {
    pub port: u16,
    serving: JoinHandle<()>,
}

impl HostileServer {
    pub async fn start(script: &Script<'_>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let port = listener.local_addr().expect("address").port();
        let greeting = script.greeting.to_vec();
        let replies: Vec<Vec<u8>> = script.replies.iter().map(|reply| reply.to_vec()).collect();
        let endless = script.endless.repeat(64 * 1024 / script.endless.len());
        let serving = tokio::spawn(async move {
            let (mut client, _) = listener.accept().await.expect("a client");
            client.write_all(&greeting).await.expect("sent");
            for reply in replies {
                let length = client.read(&mut [0; 4096]).await.expect("a request");
                assert!(length > 0, "the client closed the connection");
                client.write_all(&reply).await.expect("sent");
            }
            send_until_closed(&mut client, &endless).await;
        });
        Self { port, serving }
    }

    /// Waits until the client has closed the connection. Fails if it has accepted too much.
    pub async fn wait_for_close(self) {
        self.serving
            .await
            .expect("the client closes the connection");
    }
}

async fn send_until_closed(client: &mut TcpStream, data: &[u8]) {
    let mut accepted = 0;
    while client.write_all(data).await.is_ok() {
        accepted += data.len();
        assert!(accepted < MAX_ACCEPTED, "{accepted} bytes were accepted");
    }
}

/// Starts a server that sends `response` to one client, whatever it asks for, and then nothing more. Returns its port.
pub async fn serve_recorded(response: Vec<u8>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let port = listener.local_addr().expect("address").port();
    tokio::spawn(async move {
        let (mut client, _) = listener.accept().await.expect("a client");
        // The client may close the connection early.
        let _ = client.write_all(&response).await;
        let _ = client.shutdown().await;
        let _ = client.read_to_end(&mut Vec::new()).await;
    });
    port
}

/// Returns variants of `response` in which one byte is changed, or the rest is missing.
pub fn damaged(response: &[u8]) -> Vec<Vec<u8>> {
    let changed = |position: usize, byte: u8| {
        let mut variant = response.to_vec();
        variant[position] = byte;
        variant
    };
    (0..response.len())
        .flat_map(|position| {
            let changed = [0, 1, 0x7f, 0xfe, 0xff].map(|byte| changed(position, byte));
            changed.into_iter().chain([response[..position].to_vec()])
        })
        .collect()
}
