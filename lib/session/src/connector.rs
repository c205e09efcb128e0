//! Opens streams to coordinators.

use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, ClientTlsConfig, Endpoint};
use tonic::{Request, Response, Status, Streaming};

use crate::credentials::Credentials;
use crate::end::EndReason;

/// Maximum time from the connection attempt to the first message of the coordinator.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// What is needed to authenticate coordinators, and to authenticate to them.
#[derive(Clone, Debug)]
pub struct Connector {
    /// Expected name in the server's certificate, if it differs from the host of the address.
    pub server_name: Option<String>,
    /// File with Neap's CA bundle, PEM.
    pub ca_file: PathBuf,
    /// File with a projected ServiceAccount token for the audience `neap`.
    pub token_file: PathBuf,
    /// Interval of HTTP/2 pings, and the time after which an unanswered one ends the stream.
    pub keep_alive: Duration,
}

impl Connector {
    /// Connects to `address` and opens a stream that sends `messages`. Returns once the coordinator
    /// has sent its first message. `connect` calls the method of the contract, and `payload` returns
    /// the content of a message, or `None` if it is of an unknown kind.
    ///
    /// # Errors
    /// Returns [`EndReason`] if there is no stream within 5 seconds.
    pub async fn open<Q, M, P, F>(
        &self,
        address: &str,
        messages: mpsc::Receiver<Q>,
        connect: impl FnOnce(Channel, Request<ReceiverStream<Q>>) -> F,
        payload: fn(M) -> Option<P>,
    ) -> Result<Answers<M, P>, EndReason>
    where
        F: Future<Output = Result<Response<Streaming<M>>, Status>>,
    {
        let opened = tokio::time::timeout(CONNECT_TIMEOUT, async {
            let (authorization, channel) = self.connect(address).await?;
            let mut request = Request::new(ReceiverStream::new(messages));
            request
                .metadata_mut()
                .insert("authorization", authorization);
            let stream = connect(channel, request)
                .await
                .map_err(|status| EndReason::Status(Box::new(status)))?
                .into_inner();
            let mut answers = Answers {
                stream,
                payload,
                first: None,
            };
            answers.first = Some(answers.next().await?);
            Ok(answers)
        });
        opened
            .await
            .unwrap_or(Err(EndReason::NoAnswer(CONNECT_TIMEOUT)))
    }

    /// Opens a connection. Also returns the value of the `authorization` metadata for the call.
    async fn connect(&self, address: &str) -> Result<(MetadataValue<Ascii>, Channel), EndReason> {
        let Credentials { ca, authorization } = Credentials::read(&self.ca_file, &self.token_file)?;
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let name = self
            .server_name
            .as_deref()
            .unwrap_or(host.trim_matches(['[', ']']));
        let tls = ClientTlsConfig::new().ca_certificate(ca).domain_name(name);
        let channel = Endpoint::from_shared(format!("https://{address}"))
            .and_then(|endpoint| endpoint.tls_config(tls))
            .map_err(EndReason::Connect)?
            .connect_timeout(CONNECT_TIMEOUT)
            .tcp_nodelay(true)
            .http2_keep_alive_interval(self.keep_alive)
            .keep_alive_timeout(self.keep_alive)
            .keep_alive_while_idle(true)
            .connect()
            .await
            .map_err(EndReason::Connect)?;
        Ok((authorization, channel))
    }
}

/// Messages from a coordinator.
#[derive(Debug)]
pub struct Answers<M, P> {
    stream: Streaming<M>,
    payload: fn(M) -> Option<P>,
    first: Option<P>,
}

impl<M, P> Answers<M, P> {
    /// Returns the next message. Skips messages of an unknown kind. Cancel safe.
    ///
    /// # Errors
    /// Returns [`EndReason`] if the stream has ended.
    pub async fn next(&mut self) -> Result<P, EndReason> {
        if let Some(first) = self.first.take() {
            return Ok(first);
        }
        loop {
            let answer = self
                .stream
                .message()
                .await
                .map_err(|status| EndReason::Status(Box::new(status)))?;
            if let Some(payload) = (self.payload)(answer.ok_or(EndReason::Closed)?) {
                return Ok(payload);
            }
        }
    }
}
