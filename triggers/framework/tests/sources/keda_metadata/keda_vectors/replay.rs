//! A stub of the server that KEDA asked while it parsed a trigger.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::http::{Method, StatusCode, Uri};
use neap_triggers::testing::polled;
use neap_triggers::{BuiltTrigger, PollCall, TriggerConfig, build};
use serde::Deserialize;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

const RECORDED_ADDRESS: &str = "127.0.0.1:8080";
/// Long enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(180);

#[derive(Deserialize)]
pub(super) struct Exchange {
    method: String,
    path: String,
    status: u16,
    #[serde(default)]
    body: String,
}

struct Script {
    unused: Vec<Exchange>,
    /// Whether a request has followed the recorded ones. The trigger has then accepted their responses.
    was_continued: bool,
}

impl Script {
    fn respond(&mut self, method: &Method, uri: &Uri) -> (StatusCode, String) {
        self.was_continued = self.unused.is_empty();
        let matches =
            |exchange: &mut Exchange| method == &*exchange.method && uri == &*exchange.path;
        match self.unused.extract_if(.., matches).last() {
            Some(exchange) => (exchange.status.try_into().expect("a status"), exchange.body),
            None => (StatusCode::NOT_IMPLEMENTED, String::new()),
        }
    }
}

pub(super) struct Replay {
    runtime: Runtime,
    address: String,
    script: Arc<Mutex<Script>>,
}

impl Replay {
    pub(super) fn start(exchanges: Vec<Exchange>) -> Self {
        let runtime = Runtime::new().expect("a runtime");
        let listener = runtime
            .block_on(TcpListener::bind("127.0.0.1:0"))
            .expect("a free port");
        let address = listener.local_addr().expect("an address").to_string();
        let script = Arc::new(Mutex::new(Script {
            unused: exchanges,
            was_continued: false,
        }));
        let shared = script.clone();
        let respond = move |method: Method, uri: Uri| async move {
            shared.lock().expect("lock").respond(&method, &uri)
        };
        runtime.spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());
        Self {
            runtime,
            address,
            script,
        }
    }

    /// Puts the address of the stub into a record.
    pub(super) fn redirect(&self, line: &str) -> String {
        line.replace(RECORDED_ADDRESS, &self.address)
    }

    /// Returns the trigger as it is after its first poll, or the error if it did not get past the recorded exchanges.
    pub(super) fn build_and_poll(&self, mut config: TriggerConfig) -> Result<BuiltTrigger, String> {
        config.context = config.context.with_local_addresses(true);
        config.http_timeout = TIMEOUT;
        let build = || build(&config).map_err(|error| error.to_string());
        let built = build()?;
        let source = polled(&built);
        let call = PollCall {
            wall: jiff::Timestamp::UNIX_EPOCH,
            timeout: TIMEOUT,
        };
        match self.runtime.block_on(source.poll(call)) {
            _ if source.needs_rebuild() => build(),
            Err(error) if !self.script.lock().expect("lock").was_continued => {
                Err(error.to_string())
            }
            _ => Ok(built),
        }
    }

    /// Names the requests that only KEDA has made.
    pub(super) fn missed_requests(&self) -> Vec<String> {
        let script = self.script.lock().expect("lock");
        script
            .unused
            .iter()
            .map(|exchange| format!("no request for {}", exchange.path))
            .collect()
    }
}
