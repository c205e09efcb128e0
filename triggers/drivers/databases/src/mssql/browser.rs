//! Asks the SQL Server Browser for the port of a named instance (MC-SQLR).

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use futures::future::select_ok;
use neap_connect::{PollError, Server, Step, connection_error, within};
use tokio::net::UdpSocket;

const SOURCE_NAME: &str = "the SQL Server Browser";
const PORT: u16 = 1_434;
const TIMEOUT: Duration = Duration::from_secs(3);
const ASK_FOR_INSTANCE: u8 = 4;
const MAX_RESPONSE: usize = 2_048;
const MAX_ADDRESSES: usize = 8;

pub(super) async fn port_of(server: &Server, instance: &str) -> Result<u16, PollError> {
    let response = within(SOURCE_NAME, TIMEOUT, async {
        let addresses = server.network.addresses.resolve(&server.host, PORT).await;
        let addresses = addresses.map_err(|error| connection_error(SOURCE_NAME, &error))?;
        Step::Connect.begin();
        ask_all(&addresses, instance)
            .await
            .map_err(|error| connection_error(SOURCE_NAME, &error))
    })
    .await?;
    let port = response
        .split_once(";tcp;")
        .and_then(|(_, rest)| rest.split(';').next()?.parse().ok());
    port.ok_or_else(|| PollError::invalid(SOURCE_NAME, "the instance has no TCP port"))
}

/// Returns the first response. A cluster in several subnets always has addresses that are offline.
async fn ask_all(browsers: &[SocketAddr], instance: &str) -> io::Result<String> {
    let mut requests = Vec::new();
    for browser in browsers.iter().take(MAX_ADDRESSES) {
        requests.push(Box::pin(ask(*browser, instance)));
    }
    Ok(select_ok(requests).await?.0)
}

async fn ask(browser: SocketAddr, instance: &str) -> io::Result<String> {
    let socket = match browser {
        SocketAddr::V4(_) => UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?,
        SocketAddr::V6(_) => UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).await?,
    };
    socket.connect(browser).await?;
    socket
        .send(&[&[ASK_FOR_INSTANCE], instance.as_bytes(), &[0]].concat())
        .await?;
    let mut response = vec![0; MAX_RESPONSE];
    let length = socket.recv(&mut response).await?;
    Ok(String::from_utf8_lossy(&response[..length]).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_silent_address_is_passed_over() {
        let silent = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let online = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let addresses = [&silent, &online].map(|socket| socket.local_addr().unwrap());
        tokio::spawn(async move {
            let (_, client) = online.recv_from(&mut [0; 16]).await.unwrap();
            online.send_to(b";tcp;7", client).await.unwrap();
        });
        let response = tokio::time::timeout(20 * TIMEOUT, ask_all(&addresses, "SHOP")).await;
        assert_eq!(response.unwrap().unwrap(), ";tcp;7");
    }
}
