//! The HTTP clients of a network against scripted servers.

use std::io::Write;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use flate2::{Compression, write::GzEncoder};
use parking_lot::Mutex;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use crate::identity::{ClientCredentials, Tokens};
use crate::lookups::LOOKUPS;
use crate::{AddressFilter, Http, Network, NetworkConfig, PollError, TlsOptions, within};

const TIMEOUT: Duration = Duration::from_secs(60);
const LIMITED: Result<Vec<u8>, PollError> = Err(PollError::RateLimited {
    source_name: "server",
});

struct FakeServer {
    address: SocketAddr,
    url: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl FakeServer {
    /// Each of `heads` is a status and headers, separated by `|`. The last one is repeated.
    async fn start(heads: &[&str], body: &[u8]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let replies = Vec::from_iter(heads.iter().map(|head| {
            let head = format!("HTTP/1.1 {head}|connection: close||").replace('|', "\r\n");
            [head.as_bytes(), body].concat()
        }));
        let requests = Arc::new(Mutex::new(Vec::new()));
        let received = requests.clone();
        neap_tasks::spawn("fake server", async move {
            while let Ok((client, _)) = listener.accept().await {
                let (mut client, mut head) = (BufReader::new(client), String::new());
                while client.read_line(&mut head).await.unwrap_or(0) > 2 {}
                if !head.is_empty() {
                    let number = received.lock().len().min(replies.len() - 1);
                    received.lock().push(head);
                    let _ = client.write_all(&replies[number]).await;
                    let _ = client.shutdown().await;
                    let _ = client.read_to_end(&mut Vec::new()).await;
                }
            }
        });
        Self {
            address,
            url: format!("http://{address}/"),
            requests,
        }
    }

    fn count(&self) -> usize {
        self.requests.lock().len()
    }
}

/// Returns a network, and a client that keeps it from reading the system's certificates for each further one.
fn network() -> (Network, Http) {
    let network = Network::new(NetworkConfig::local());
    let http = client(&network);
    (network, http)
}

fn client(network: &Network) -> Http {
    network
        .http("server", &TlsOptions::default())
        .unwrap()
        .with_timeout(TIMEOUT)
}

fn proxied(proxy: &FakeServer, exceptions: &str, allows_local: bool) -> Http {
    let mut config = NetworkConfig::local();
    let url = format!("http://a:b@{}", proxy.address);
    config.environment = [("HTTP_PROXY", &*url), ("NO_PROXY", exceptions)]
        .into_iter()
        .collect();
    config.settings.addresses = AddressFilter::new(allows_local);
    client(&Network::new(config))
}

async fn poll(http: &Http, url: &str) -> Result<Vec<u8>, PollError> {
    Ok(within("poll", TIMEOUT, http.fetch(url))
        .await?
        .success()?
        .to_vec())
}

async fn skip(seconds: u64) {
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(seconds)).await;
    tokio::time::resume();
}

#[tokio::test]
async fn a_valid_token_is_used_while_its_issuer_fails() {
    let (network, http) = network();
    let issuer = FakeServer::start(
        &["200", "501"],
        br#"{"access_token":"first","expires_in":3600}"#,
    )
    .await;
    let server = FakeServer::start(&["200"], b"").await;
    let http = http.with_authorizer(Tokens::new(ClientCredentials {
        http: client(&network),
        url: issuer.url.clone(),
        id: "id".into(),
        secret: "secret".into(),
        scopes: Vec::new(),
        parameters: Vec::new(),
    }));
    for seconds in [2_701, 0, 900] {
        poll(&http, &server.url).await.unwrap();
        skip(seconds).await;
    }
    poll(&http, &server.url).await.unwrap_err();
    assert_eq!(
        server
            .requests
            .lock()
            .concat()
            .matches("Bearer first")
            .count(),
        3
    );
}

#[tokio::test]
async fn an_exception_with_a_wildcard_and_a_port_avoids_the_proxy() {
    let proxy = FakeServer::start(&["200"], b"proxy").await;
    let server = FakeServer::start(&["200"], b"direct").await;
    LOOKUPS.fake("a.svc.test", &[server.address]);
    let http = proxied(
        &proxy,
        &format!("*.svc.test:{}", server.address.port()),
        true,
    );
    for (target, expected) in [(&server, "direct"), (&proxy, "proxy")] {
        let url = format!("http://a.svc.test:{}", target.address.port());
        assert_eq!(poll(&http, &url).await, Ok(expected.into()));
    }
    assert!(proxy.requests.lock()[0].contains("proxy-authorization: Basic YTpi"));
    assert!(!server.requests.lock()[0].contains("proxy-authorization"));
}

#[tokio::test]
async fn a_proxied_request_needs_no_name_server_and_is_not_for_a_local_host() {
    let proxy = FakeServer::start(&["200"], b"").await;
    let _silence = LOOKUPS.fake("silent.test", &[]);
    LOOKUPS.fake("excepted.test", &[proxy.address]);
    LOOKUPS.fake("local.test", &[proxy.address]);
    let http = proxied(&proxy, "excepted.test", false);
    poll(&http, "http://silent.test").await.unwrap();
    for host in [
        "127.0.0.1",
        "localhost",
        "LOCALHOST.",
        "a.localhost",
        "local.test",
        "excepted.test",
    ] {
        let url = format!("http://{host}:{}", proxy.address.port());
        let error = poll(&http, &url).await.unwrap_err();
        assert!(error.to_string().contains("loopback"), "{host}: {error}");
    }
    assert_eq!(proxy.count(), 1);

    // The outcome of a look-up lasts a minute.
    LOOKUPS.fake("silent.test", &[proxy.address]);
    poll(&http, "http://silent.test").await.unwrap();
    skip(60).await;
    poll(&http, "http://silent.test").await.unwrap_err();
}

#[tokio::test]
async fn a_dead_address_does_not_fail_a_request() {
    let server = FakeServer::start(&["200"], b"7").await;
    // Linux drops the packets for a listener whose accept queue is full.
    let dead = SocketAddr::from(([127, 0, 0, 2], server.address.port()));
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(dead).unwrap();
    let _full = (
        socket.listen(0).unwrap(),
        TcpStream::connect(dead).await.unwrap(),
    );
    LOOKUPS.fake("half-dead.test", &[dead, dead, server.address]);
    // In turn, the dead addresses would take 20 s.
    let http = network().1.with_timeout(Duration::from_secs(19));
    let url = format!("http://half-dead.test:{}", dead.port());
    assert_eq!(poll(&http, &url).await, Ok("7".into()));
}

#[tokio::test]
async fn gzip_is_unpacked_within_the_limit() {
    let gzip = |length| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(&vec![b'a'; length]).unwrap();
        encoder.finish().unwrap()
    };
    let http = network().1.with_max_body(2_000);
    let whole = gzip(2_000);
    let (long, broken) = (
        Err("it is longer than 2000 bytes"),
        Err("it is not valid gzip"),
    );
    for (body, expected) in [
        (whole.clone(), Ok(2_000)),
        (gzip(5).repeat(2), Ok(10)),
        (Vec::new(), Ok(0)),
        (gzip(2_001), long),
        (gzip(1 << 20), long),
        (gzip(0).repeat(200), long),
        (whole[..whole.len() - 1].to_vec(), broken),
        (whole[..15].to_vec(), broken),
        (b"7".to_vec(), broken),
    ] {
        let server = FakeServer::start(&["200|content-encoding: gzip"], &body).await;
        let expected = expected
            .map(|length| vec![b'a'; length])
            .map_err(|reason| PollError::invalid("server", reason));
        assert_eq!(poll(&http, &server.url).await, expected);
        assert!(server.requests.lock()[0].contains("accept-encoding: gzip"));
    }
}

#[tokio::test]
async fn a_request_is_repeated_only_if_that_is_safe_and_may_help() {
    let (network, _kept) = network();
    for (kind, head, requests) in [
        ("get", "500", 2),
        ("get", "504", 2),
        ("get", "429", 2),
        ("get", "403|retry-after-ms: 300", 2),
        ("get", "429|x-ratelimit-reset: 9", 1),
        ("get", "503|retry-after: 6", 1),
        ("get", "501", 1),
        ("get", "400", 1),
        ("post", "502", 2),
        ("post", "503", 2),
        ("post", "500", 1),
        ("post", "504", 1),
        ("repeatable", "500", 2),
        ("repeatable", "400", 2),
    ] {
        let (server, http) = (
            FakeServer::start(&[head, "200"], b"").await,
            client(&network),
        );
        let post = http.post(&server.url);
        let sending = async {
            match kind {
                "get" => http.fetch(&server.url).await,
                "post" => http.send(post).await,
                _ => {
                    http.send_repeatable(post, |response| response.status() == 400)
                        .await
                }
            }
        };
        let status = within("poll", TIMEOUT, sending).await.unwrap().status();
        assert_eq!(
            (server.count(), status == 200),
            (requests, requests == 2),
            "{kind} {head}"
        );
    }
}

#[tokio::test]
async fn retries_stop_until_the_server_recovers() {
    let http = network().1;
    let server = FakeServer::start(&["503", "503", "503", "503", "200", "503", "200"], b"").await;
    for expected in [(false, 3), (false, 4), (true, 5), (true, 7)] {
        assert_eq!(
            (poll(&http, &server.url).await.is_ok(), server.count()),
            expected
        );
    }
}

#[tokio::test]
async fn only_a_poll_with_enough_time_repeats_a_request() {
    let (network, http) = network();
    let server = FakeServer::start(&["503", "503|retry-after: 5"], b"").await;
    assert_eq!(http.fetch(&server.url).await.unwrap().status(), 503);
    let http = client(&network);
    let inner = within("inner", TIMEOUT, http.fetch(&server.url));
    let response = within("poll", Duration::from_secs(10), inner).await;
    assert_eq!(
        (response.unwrap().status().as_u16(), server.count()),
        (503, 2)
    );
}

#[tokio::test]
async fn retry_after_is_obeyed_in_all_its_forms() {
    let (network, _kept) = network();
    for (head, seconds) in [
        ("429|retry-after: 120", 120),
        ("200|retry-after: 120", 0),
        ("503|retry-after: 119.5", 120),
        ("429|retry-after-ms: 120000|retry-after: 1", 120),
        ("429|x-ms-retry-after-ms: 120000", 120),
        ("403|retry-after: Sun, 06 Nov 1994 08:02:00 GMT", 120),
        ("429|retry-after: Sunday, 06-Nov-94 08:02:00 GMT", 120),
        ("429|retry-after: Sun Nov  6 08:02:00 1994", 120),
        ("429|retry-after: 99999999999999999999999", 300),
        ("501|retry-after: Sun, 06 Nov 1994 07:00:00 GMT", 0),
        ("501|retry-after: -1", 0),
        ("501|retry-after: NaN", 0),
        ("202|retry-after: 120", 0),
    ] {
        let dated = format!("{head}|date: Sun, 06 Nov 1994 08:00:00 GMT");
        let (server, http) = (
            FakeServer::start(&[&dated, "200"], b"").await,
            client(&network),
        );
        assert_eq!(
            poll(&http, &server.url).await.is_ok(),
            head.starts_with('2'),
            "{head}"
        );
        if seconds > 0 {
            skip(seconds - 40).await;
            let error = poll(&http, &server.url).await.expect_err(head).to_string();
            assert_eq!(
                error.contains("rate limit"),
                !head.starts_with('5'),
                "{error}"
            );
            skip(40).await;
        }
        poll(&http, &server.url).await.expect(head);
        assert_eq!(server.count(), 2, "{head}");
    }
}

#[tokio::test]
async fn a_pause_concerns_one_credential_of_one_namespace_at_one_server() {
    let (network, _kept) = network();
    let user = |namespace, password| {
        client(&network.for_namespace(namespace))
            .with_password("", password)
            .unwrap()
    };
    let limit = "429|retry-after: 300";
    let server = FakeServer::start(&[limit, limit, "200"], b"").await;
    for password in ["a", "", "a"] {
        assert_eq!(poll(&user("shop", password), &server.url).await, LIMITED);
    }
    for (namespace, password) in [("bank", "a"), ("shop", "b"), ("shop", "")] {
        poll(&user(namespace, password), &server.url).await.unwrap();
    }

    let stranger = FakeServer::start(&[limit], b"").await;
    let redirect = format!("302|location: {}", stranger.url);
    let other = FakeServer::start(&[&redirect, "503|retry-after: 300", "200"], b"").await;
    for succeeds in [false, false, true] {
        assert_eq!(poll(&user("shop", "a"), &other.url).await.is_ok(), succeeds);
    }
}

#[tokio::test]
async fn queries_share_a_pause_only_with_the_same_type_and_credential() {
    let (network, _kept) = network();
    for (limited, header, is_shared) in [
        ("server", "api-key", true),
        ("other type", "api-key", false),
        ("server", "x-scope-orgid", false),
    ] {
        let user = |name| {
            let http = network.http(name, &TlsOptions::default()).unwrap();
            http.with_timeout(TIMEOUT)
                .with_header(header, crate::secret_header(header, "a").unwrap())
        };
        let server = FakeServer::start(&["429|retry-after: 300", "200"], b"").await;
        poll(&user(limited), &server.url).await.unwrap_err();
        assert_eq!(
            poll(&user("server"), &server.url).await.is_err(),
            is_shared,
            "{limited}, {header}"
        );
    }
}

#[tokio::test]
async fn a_pause_holds_when_the_token_changes() {
    let http = network().1;
    let server = FakeServer::start(&["429|retry-after: 300", "200"], b"").await;
    for token in ["a", "b"] {
        let sent = http.send(http.get(&server.url).bearer_auth(token)).await;
        assert_eq!(sent.err(), LIMITED.err());
    }
}

#[tokio::test]
async fn neither_a_new_client_nor_a_healthy_server_resumes_retries() {
    let (network, _kept) = network();
    let failing = FakeServer::start(&["503"], b"").await;
    let healthy = FakeServer::start(&["200"], b"").await;
    for requests in [3, 4] {
        let http = network.metadata_service("server").unwrap();
        poll(&http, &failing.url).await.unwrap_err();
        poll(&http, &healthy.url).await.unwrap();
        assert_eq!(failing.count(), requests);
    }
}

#[tokio::test]
async fn a_cancellation_waits_for_a_short_pause() {
    let http = Arc::new(network().1);
    let server = FakeServer::start(&["429|retry-after-ms: 50", "200"], b"").await;
    http.clone().cancel_with(http.delete(&server.url));
    while Arc::strong_count(&http) > 1 {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(server.count(), 2);
}
