//! Makes real brokers look as if they had dropped old versions of their requests.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::support::{Trigger, unused_address};

const API_VERSIONS: u8 = 18;
/// Keys of requests, each with Neap's first and last version.
const RANGES: [[u8; 3]; 6] = [
    [2, 1, 5],
    [3, 4, 8],
    [9, 3, 5],
    [10, 1, 2],
    [17, 1, 1],
    [36, 0, 1],
];

#[derive(Clone, Default)]
pub(super) struct Proxies(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// How many of Neap's versions are gone. The last one always stays.
    dropped: u8,
    /// Keys and versions.
    forwarded: BTreeSet<(u8, u8)>,
}

impl Proxies {
    /// Returns the address of a new proxy in front of `broker`.
    pub(super) async fn start(&self, broker: SocketAddr) -> SocketAddr {
        let (address, proxies) = (unused_address(), self.clone());
        let listener = TcpListener::bind(address).await.unwrap();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(proxies.clone().forward(client, broker));
            }
        });
        address
    }

    fn oldest(&self, key: u8) -> u8 {
        let range = RANGES.into_iter().find(|range| range[0] == key);
        range.map_or(0, |[_, first, last]| {
            last.min(first + self.0.lock().dropped)
        })
    }

    async fn forward(self, mut client: TcpStream, broker: SocketAddr) -> io::Result<()> {
        let mut broker = TcpStream::connect(broker).await?;
        loop {
            let request = read_frame(&mut client).await?;
            let (key, version) = (request[5], request[7]);
            // A broker closes the connection too.
            if version < self.oldest(key) {
                return Ok(());
            }
            broker.write_all(&request).await?;
            let mut response = read_frame(&mut broker).await?;
            if key == API_VERSIONS {
                // The ranges follow the length, the correlation ID, the error code and their count.
                for [_, key, _, first, _, _] in response[14..].as_chunks_mut().0 {
                    *first = self.oldest(*key).max(*first);
                }
            } else {
                self.0.lock().forwarded.insert((key, version));
            }
            client.write_all(&response).await?;
        }
    }

    /// `trigger` reaches the brokers through the proxies.
    pub(super) async fn check_every_version(&self, trigger: &Trigger) {
        for dropped in 0..5 {
            self.0.lock().dropped = dropped;
            assert_eq!(trigger.value().await, 7.0);
            trigger.reads(json!({"topic": ""}), 11.0).await;
            let new = json!({"consumerGroup": "new", "offsetResetPolicy": "earliest"});
            trigger.reads(new, 26.0).await;
        }
        let all = RANGES
            .into_iter()
            .flat_map(|[key, first, last]| (first..=last).map(move |version| (key, version)));
        assert_eq!(self.0.lock().forwarded, BTreeSet::from_iter(all));
    }
}

/// Returns a message with its length.
async fn read_frame(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let length = stream.read_u32().await?;
    let mut body = vec![0; length as usize];
    stream.read_exact(&mut body).await?;
    Ok([&length.to_be_bytes()[..], &body].concat())
}
