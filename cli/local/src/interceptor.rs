//! The interceptor that runs in the process of `neap up`.

use std::io;
use std::net::Ipv4Addr;

use clap::Parser;
use neap_console::error::chain;
use neap_interceptor::Config;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::report::Reports;

/// The port of an interceptor that does not run yet. The coordinator needs its number, and has to start first.
pub(crate) struct Interceptor {
    listener: TcpListener,
    pub(crate) port: u16,
}

impl Interceptor {
    pub(crate) async fn bind() -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let port = listener.local_addr()?.port();
        Ok(Self { listener, port })
    }

    /// Starts the interceptor with the credentials of the agent. Workloads without routes work even if that fails.
    pub(crate) fn start(
        self,
        agent: &neap_agent::Config,
        reports: Reports,
        shutdown: CancellationToken,
    ) {
        let config = Config::try_parse_from([
            "neap-interceptor",
            &format!("--coordinator={}", agent.coordinator),
            &format!("--token-file={}", agent.token_file.display()),
            &format!("--ca-file={}", agent.ca_file.display()),
            &format!("--pod-name={}", agent.node_name),
            &format!("--proxy-port={}", self.port),
            "--bind-address=127.0.0.1",
            "--admin-port=0",
            "--metrics-enabled=false",
            "--shutdown-delay=0",
        ]);
        neap_tasks::spawn("interceptor", async move {
            let result = match config {
                Ok(config) => neap_interceptor::run_on(self.listener, config, shutdown)
                    .await
                    .map_err(|error| chain(&error)),
                Err(error) => Err(error.to_string()),
            };
            if let Err(error) = result {
                reports.note(format!("HTTP routes do not work: {error}"));
            }
        });
    }
}
