//! A relay that delays the data of TCP connections without limiting their throughput. Not every kernel has netem.
//!
//! It uses threads, so that the work of the fake API server does not add to the delay.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread;
use std::time::Duration;

use tokio::time::Instant;

const CHUNK_BYTES: usize = 64 << 10;
/// With this many chunks under way in one direction, the sender has to wait.
const MAX_CHUNKS: usize = 1_024;

#[derive(Clone)]
pub(super) struct Relay {
    round_trip: Duration,
    /// For how long each chunk was held.
    delays: Arc<Mutex<Vec<Duration>>>,
}

impl Relay {
    /// Forwards the connections of `listener` to `server` until the process ends.
    pub(super) fn start(listener: TcpListener, server: SocketAddr, round_trip: Duration) -> Self {
        let relay = Self {
            round_trip,
            delays: Arc::default(),
        };
        let accepting = relay.clone();
        thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                let relay = accepting.clone();
                // After a failure, the client finds its connection closed.
                thread::spawn(move || relay.serve(&client, server));
            }
        });
        relay
    }

    /// Returns twice the mean delay, or `None` if nothing was forwarded.
    pub(super) fn measured_round_trip(&self) -> Option<Duration> {
        let delays = self.delays();
        (2 * delays.iter().sum::<Duration>()).checked_div(u32::try_from(delays.len()).ok()?)
    }

    fn delays(&self) -> MutexGuard<'_, Vec<Duration>> {
        self.delays.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn serve(&self, client: &TcpStream, server: SocketAddr) -> io::Result<()> {
        // Stands for the handshake of TCP.
        thread::sleep(self.round_trip);
        let server = &TcpStream::connect(server)?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        thread::scope(|scope| {
            for (from, to) in [(client, server), (server, client)] {
                let (sender, chunks) = mpsc::sync_channel(MAX_CHUNKS);
                scope.spawn(move || receive(from, &sender));
                scope.spawn(move || self.deliver(chunks, to));
            }
        });
        Ok(())
    }

    fn deliver(
        &self,
        chunks: mpsc::Receiver<(Instant, Vec<u8>)>,
        mut to: &TcpStream,
    ) -> io::Result<()> {
        for (received, chunk) in chunks {
            thread::sleep((self.round_trip / 2).saturating_sub(received.elapsed()));
            self.delays().push(received.elapsed());
            to.write_all(&chunk)?;
        }
        to.shutdown(Shutdown::Write)
    }
}

fn receive(mut from: &TcpStream, chunks: &mpsc::SyncSender<(Instant, Vec<u8>)>) {
    let mut buffer = vec![0; CHUNK_BYTES];
    while let Ok(length @ 1..) = from.read(&mut buffer) {
        if chunks
            .send((Instant::now(), buffer[..length].to_vec()))
            .is_err()
        {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_and_its_end_arrive_in_both_directions() {
        let [front, back] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let (address, round_trip) = (front.local_addr().unwrap(), Duration::from_millis(20));
        let relay = Relay::start(front, back.local_addr().unwrap(), round_trip);
        assert_eq!(relay.measured_round_trip(), None);
        let client = TcpStream::connect(address).unwrap();
        let (server, _) = back.accept().unwrap();
        for (mut from, to, text) in [(&client, &server, "append"), (&server, &client, "done")] {
            from.write_all(text.as_bytes()).unwrap();
            from.shutdown(Shutdown::Write).unwrap();
            assert_eq!(io::read_to_string(to).unwrap(), text);
        }
        // A busy machine can only lengthen it.
        assert!(relay.measured_round_trip() >= Some(round_trip));
    }
}
