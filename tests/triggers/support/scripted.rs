//! Servers that a script or a configuration file in `sources` describes.

use std::net::{SocketAddr, TcpListener};
use std::process::Command;

use neap_connect::{Http, Response, TlsOptions};
use neap_triggers::testing::Process;
use serde_json::Value;

use crate::fakes::SECRET;
use crate::support::{Front, Relay, World, eventually, start};

pub(crate) struct Scripted {
    pub(crate) address: SocketAddr,
    pub(crate) relay: Relay,
    /// The URL of `relay`.
    pub(crate) url: String,
    pub(crate) tls_url: String,
    /// Fills the server.
    pub(crate) client: Http,
    _process: Process,
}

impl Scripted {
    /// The script runs in an empty folder, and has to listen on `HOST` and `PORT`. It may use `PORT_2` to `PORT_4` too.
    pub(crate) async fn start(world: &World, name: &str, arguments: &[&str]) -> Self {
        // Some of the servers work only at this address.
        let listeners = [(); 4].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let addresses @ [address, ..] = listeners.map(|listener| listener.local_addr().unwrap());
        let ports = addresses.map(|address| address.port().to_string());
        std::fs::create_dir_all(world.path(name)).unwrap();
        let mut command = Command::new("bash");
        command
            .arg(std::fs::canonicalize(format!("sources/{name}.sh")).unwrap())
            .args(arguments)
            .current_dir(world.path(name))
            .env("JAVA_TOOL_OPTIONS", "-XX:TieredStopAtLevel=1")
            .env("HOST", address.ip().to_string())
            .envs(
                ["PORT", "PORT_2", "PORT_3", "PORT_4"]
                    .into_iter()
                    .zip(ports),
            );
        let relay = Relay::start(Front::Plain, address).await;
        let client = world.network().http("the server", &TlsOptions::default());
        Self {
            address,
            url: format!("http://{}", relay.address),
            tls_url: format!(
                "https://{}",
                Relay::start(Front::Tls, address).await.address
            ),
            relay,
            client: client.unwrap().with_password("neap", SECRET).unwrap(),
            _process: start(&mut command, address).await,
        }
    }

    /// Repeats the request until it succeeds, because servers listen before they are ready.
    pub(crate) async fn put(&self, path: &str) {
        eventually(path, async || {
            let request = self
                .client
                .put(format!("{}{path}", self.url))
                .header("content-length", 0)
                .header("content-type", "application/json");
            let response = self.client.send(request).await;
            response.is_ok_and(|response| response.success().is_ok())
        })
        .await;
    }

    pub(crate) async fn post(&self, path: &str, body: Value) -> Response {
        let url = format!("{}{path}", self.url);
        let response = self.client.send_json(&url, &body).await.expect(path);
        response.success().expect(path);
        response
    }
}

/// Copies a file in `sources` with the address filled in, and returns the path of the copy.
pub(crate) fn configure(world: &World, path: &str, address: SocketAddr) -> String {
    let template = std::fs::read_to_string(format!("sources/{path}")).unwrap();
    world.write(
        path.rsplit('/').next().unwrap(),
        &template
            .replace("HOST", &address.ip().to_string())
            .replace("PORT", &address.port().to_string()),
    )
}
