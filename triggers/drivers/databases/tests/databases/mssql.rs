//! The `mssql` trigger against recorded answers. TLS and the checks of logins are in `tests/triggers`.

use std::sync::Arc;
use std::time::Duration;

use neap_connect::PollError;
use neap_triggers::testing::{damaged, poll, serve_recorded, trigger};
use neap_triggers::{BuiltTrigger, TriggerContext};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const NO_TLS: &[u8] = b"\x01\0\x06\0\x01\xff\x02";
const LOGGED_IN: &[u8] = b"\xad\0\0";
const SEVEN: &[u8] = b"\x81\x01\0\0\0\0\0\0\0\x26\x01\0\xd1\x01\x07\xfd\0\0\0\0\0\0\0\0\0\0\0\0";
const WINDOWS_USER: &str = "office%5Cann:s3cret";

fn packet(body: &[u8]) -> Vec<u8> {
    let [high, low] = (8 + body.len() as u16).to_be_bytes();
    [&[4, 1, high, low, 0, 0, 0, 0], body].concat()
}

fn token(kind: u8, parts: &[&[u8]]) -> Vec<u8> {
    let data = parts.concat();
    [&[kind][..], &(data.len() as u16).to_le_bytes(), &data].concat()
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

/// With the name of a domain, and the time.
fn challenge() -> Vec<u8> {
    let target = b"\x16\0\x16\0\x30\0\0\0\x02\0\x02\0a\0\x07\0\x08\0abcdefgh\0\0\0\0";
    [&b"NTLMSSP\0\x02"[..], &[0; 31], target].concat()
}

async fn server(answers: &[&[u8]]) -> u16 {
    let answers = [NO_TLS].into_iter().chain(answers.iter().copied());
    serve_recorded(answers.flat_map(packet).collect()).await
}

/// As Azure's gateways do, it also confirms the login.
async fn gateway(host: &str, port: u16) -> u16 {
    let sizes = [port, host.len() as u16].map(u16::to_le_bytes).concat();
    let route = token(0xe3, &[&[20, 0, 0, 0], &sizes, &utf16(host)]);
    server(&[&[LOGGED_IN, &route].concat()]).await
}

fn client(login: &str, port: u16) -> BuiltTrigger {
    let context = TriggerContext::new(neap_driver_databases::triggers()).with_local_addresses(true);
    let url = format!("sqlserver://{login}@127.0.0.1:{port}");
    let metadata = [("query", "SELECT 7"), ("targetValue", "1")];
    trigger(&context, "mssql", &metadata, &[("connectionString", &url)])
}

async fn read(login: &str, port: u16) -> Result<f64, PollError> {
    Ok(poll(&client(login, port)).await?.values[0].as_f64())
}

async fn assert_fails(login: &str, port: u16, expected: &str) {
    let error = read(login, port).await.unwrap_err().to_string();
    assert!(error.contains(expected), "{error}");
}

#[tokio::test]
async fn ten_redirects_are_followed() {
    let chain = async |length| {
        let mut port = server(&[LOGGED_IN, SEVEN]).await;
        for _ in 0..length {
            port = gateway(r"127.0.0.1\worker", port).await;
        }
        port
    };
    assert_eq!(read("ann", chain(10).await).await, Ok(7.0));
    assert_fails("ann", chain(11).await, "more than 10 times").await;
}

#[tokio::test]
async fn a_redirect_cannot_name_a_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let second = gateway(file.path().to_str().unwrap(), 1).await;
    assert_fails("ann", gateway("127.0.0.1", second).await, "invalid host").await;
}

#[tokio::test]
async fn a_result_must_end_with_success() {
    let done = |token: u8, status: u16| [&[token][..], &status.to_le_bytes(), &[0; 10]].concat();
    let (columns, with_row) = (&SEVEN[..12], &SEVEN[..15]);
    for start in [&[][..], columns, with_row] {
        assert_fails("ann", server(&[LOGGED_IN, start]).await, "incomplete").await;
        for status in [0x02, 0x100] {
            let port = server(&[LOGGED_IN, &[start, &done(0xfd, status)].concat()]).await;
            assert_fails("ann", port, "ends with an error").await;
        }
    }
    // The end of a procedure, with a count of rows.
    let port = server(&[LOGGED_IN, &[with_row, &done(0xfe, 0x10)].concat()]).await;
    assert_eq!(read("ann", port).await, Ok(7.0));
}

/// Returns the type of the next packet, or `None` if the client has closed the connection.
async fn next_packet(socket: &mut TcpStream) -> Option<u8> {
    let header = tokio::time::timeout(Duration::from_secs(60), socket.read_u64()).await;
    let [kind, _, high, low, ..] = header.unwrap().ok()?.to_be_bytes();
    let mut body = vec![0; usize::from(u16::from_be_bytes([high, low])) - 8];
    socket.read_exact(&mut body).await.unwrap();
    Some(kind)
}

/// Drops a poll, as its timeout does, while it waits for one more answer. Returns the server's socket.
async fn abandon_after(answers: &[&[u8]]) -> TcpStream {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = client("ann", listener.local_addr().unwrap().port());
    let serving = async {
        let (mut socket, _) = listener.accept().await.unwrap();
        for answer in answers {
            next_packet(&mut socket).await.unwrap();
            socket.write_all(&packet(answer)).await.unwrap();
        }
        next_packet(&mut socket).await.unwrap();
        socket
    };
    tokio::select! {
        result = poll(&client) => panic!("{result:?}"),
        socket = serving => socket,
    }
}

async fn assert_nothing_remains(mut socket: TcpStream) {
    assert_eq!(next_packet(&mut socket).await, None);
    let runtime = tokio::runtime::Handle::current();
    assert_eq!(runtime.metrics().num_alive_tasks(), 0);
}

#[tokio::test]
async fn an_abandoned_query_is_cancelled_at_the_server() {
    const ATTENTION: u8 = 6;
    let mut socket = abandon_after(&[NO_TLS, LOGGED_IN]).await;
    assert_eq!(next_packet(&mut socket).await, Some(ATTENTION));
    let confirmation = packet(&[&[0xfd, 0x20][..], &[0; 11]].concat());
    socket.write_all(&confirmation).await.unwrap();
    assert_nothing_remains(socket).await;
}

#[tokio::test]
async fn an_abandoned_login_leaves_nothing_behind() {
    assert_nothing_remains(abandon_after(&[NO_TLS]).await).await;
}

#[tokio::test]
async fn false_sizes_are_refused() {
    let packet_size = |size: &str| token(0xe3, &[&[4, size.len() as u8], &utf16(size)]);
    for lie in [
        packet_size("8"),
        packet_size("70000"),
        // A feature of 4 GiB, and a session state and an address of Entra ID of 16 MiB.
        b"\xae\x02\xff\xff\xff\xff".into(),
        b"\xe4\xff\xff\xff\0".into(),
        b"\xee\xff\xff\xff\0".into(),
    ] {
        let port = server(&[&[LOGGED_IN, &lie].concat(), SEVEN]).await;
        assert_fails("ann", port, "does not follow the protocol").await;
    }
}

#[tokio::test]
async fn a_damaged_challenge_is_answered_or_refused() {
    let mut refused = 0;
    for challenge in damaged(&challenge()) {
        let port = server(&[&token(0xed, &[&challenge]), LOGGED_IN, SEVEN]).await;
        match read(WINDOWS_USER, port).await {
            Err(PollError::InvalidResponse { .. }) => refused += 1,
            other => assert_eq!(other, Ok(7.0)),
        }
    }
    assert!(refused >= challenge().len(), "{refused}");
}

#[tokio::test]
async fn a_password_is_never_read_as_a_hash() {
    let port = server(&[&token(0xed, &[&challenge()]), LOGGED_IN, SEVEN]).await;
    let login = format!("office%5Cann:%24NTLM%24%3Aa%C3%A4{}", "a".repeat(29));
    assert_fails(&login, port, "must not begin with $NTLM$:").await;
}

#[tokio::test]
async fn a_failed_login_logs_nothing() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let writer = Arc::new(log.reopen().unwrap());
    let subscriber = tracing_subscriber::fmt().with_env_filter("info");
    subscriber.with_writer(writer).init();
    tracing::info!("the log works");

    let refusal = token(0xaa, &[b"\x14\x48\0\0\x01\x0e\x04\0", &utf16("text")]);
    let port = server(&[&token(0xed, &[&challenge()]), &refusal]).await;
    assert_fails(WINDOWS_USER, port, "error 18452").await;
    let log = std::fs::read_to_string(log).unwrap();
    assert_eq!(log.lines().count(), 1, "{log}");
}
