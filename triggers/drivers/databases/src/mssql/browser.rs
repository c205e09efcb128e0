//! Asks the SQL Server Browser for the port of a named instance (MC-SQLR).

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use neap_connect::{PollError, Server, Step, connection_error, within};
use tokio::net::UdpSocket;

const SOURCE_NAME: &str = "the SQL Server Browser";
const PORT: u16 = 1_434;
const TIMEOUT: Duration = Duration::from_secs(3);
const ASK_FOR_INSTANCE: u8 = 4;
const MAX_RESPONSE: usize = 2_048;

pub(super) async fn port_of(server: &Server, instance: &str) -> Result<u16, PollError> {
    let response = within(SOURCE_NAME, TIMEOUT, async {
        let addresses = server.network.addresses.resolve(&server.host, PORT).await;
        let addresses = addresses.map_err(|error| connection_error(SOURCE_NAME, &error))?;
        Step::Connect.begin();
        ask(addresses[0], instance)
            .await
            .map_err(|error| connection_error(SOURCE_NAME, &error))
    })
    .await?;
    let port = response
        .split_once(";tcp;")
        .and_then(|(_, rest)| rest.split(';').next()?.parse().ok());
    port.ok_or_else(|| PollError::invalid(SOURCE_NAME, "the instance has no TCP port"))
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
