//! The test suites of HTTP/2, gRPC and WebSocket, through the interceptor. `tests/run conformance` installs them.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Stdio;

use neap_proto::http::UpstreamProtocol;
use serde_json::{Value, json};
use tokio::process::{Child, Command};

use super::support::{
    Coordinator, Interceptor, PATIENCE, Pki, Pod, endpoint, free_address, route, wait_until,
};
use super::tls::{serve_tls, write_certificate};

/// The cases of gRPC's interop client that need no credentials of a cloud and no load balancer.
const GRPC_CASES: [&str; 14] = [
    "empty_unary",
    "large_unary",
    "client_streaming",
    "server_streaming",
    "ping_pong",
    "empty_stream",
    "timeout_on_sleeping_server",
    "cancel_after_begin",
    "cancel_after_first_response",
    "status_code_and_message",
    "special_status_message",
    "custom_metadata",
    "unimplemented_method",
    "unimplemented_service",
];

fn tool(name: &str) -> Command {
    let folder = std::env::var_os("NEAP_CONFORMANCE_TOOLS").expect("the folder of the tools");
    let mut command = Command::new(PathBuf::from(folder).join(name));
    command.kill_on_drop(true);
    command
}

/// Runs a tool, which must succeed. Returns its standard output.
async fn run(command: &mut Command) -> String {
    let output = command.output().await.unwrap();
    let [stdout, stderr] =
        [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(output.status.success(), "{command:?}\n{stdout}{stderr}");
    stdout.into_owned()
}

/// Starts a server, and waits until it listens.
async fn serve(command: &mut Command, address: SocketAddr) -> Child {
    let server = command.stdout(Stdio::null()).spawn().unwrap();
    let listens = || std::net::TcpStream::connect(address).is_ok();
    wait_until("the start of the server", listens).await;
    server
}

/// Calls `test` with the address of an interceptor that forwards all requests to `server`.
async fn through_interceptor(
    server: SocketAddr,
    protocol: UpstreamProtocol,
    test: impl AsyncFnOnce(SocketAddr),
) {
    let pki = Pki::new();
    let mut coordinator = Coordinator::start(&pki).await;
    let interceptor = Interceptor::start(&pki, &coordinator.address, &[]);
    let mut route = route("*", vec![endpoint(server, true)]);
    route.set_protocol(protocol);
    let _stream = coordinator.lead(vec![route]).await;
    interceptor.ready().await;
    test(interceptor.proxy).await;
}

#[tokio::test]
#[ignore = "needs the test suites of others: tests/run conformance"]
async fn h2spec_passes() {
    let pod = Pod::start().await;
    // Without TLS, an invalid preface of HTTP/2 is a bad request of HTTP/1.1, and is answered as such.
    let folder = tempfile::tempdir().unwrap();
    write_certificate(&folder.path().join("tls"), "web");
    let proxy = serve_tls(folder.path(), &pod).await;
    // An early answer would race with the invalid frames that h2spec sends after the headers.
    let report = run(tool("h2spec")
        .args(["--tls", "--insecure", "--path=/after-body"])
        // Case 5.1.2 leaves 1,000 requests to this test's only thread, and the handshake of 5.3.1 waits behind them. On a
        // busy machine, that can exceed the default of 2 s.
        .arg(format!("--timeout={}", PATIENCE.as_secs()))
        .arg(format!("--host={}", proxy.ip()))
        .arg(format!("--port={}", proxy.port())))
    .await;
    println!("h2spec: {}", report.lines().last().unwrap());
}

#[tokio::test]
#[ignore = "needs the test suites of others: tests/run conformance"]
async fn the_interop_cases_of_grpc_pass() {
    let address = free_address();
    let port = format!("--port={}", address.port());
    let _server = serve(tool("server").arg(port), address).await;
    through_interceptor(address, UpstreamProtocol::Http2, async |proxy| {
        for case in GRPC_CASES {
            run(tool("client")
                .arg(format!("--server_host={}", proxy.ip()))
                .arg(format!("--server_port={}", proxy.port()))
                .arg(format!("--test_case={case}")))
            .await;
        }
        println!("gRPC: {} cases", GRPC_CASES.len());
    })
    .await;
}

#[tokio::test]
#[ignore = "needs the test suites of others: tests/run conformance"]
async fn the_websocket_cases_of_autobahn_pass() {
    let address = free_address();
    let arguments = [
        "../tests/conformance/websocket_echo.py",
        &address.port().to_string(),
    ];
    let _server = serve(tool("python2").args(arguments), address).await;
    through_interceptor(address, UpstreamProtocol::Unspecified, async |proxy| {
        let folder = tempfile::tempdir().unwrap();
        let spec = json!({
            "outdir": ".",
            "servers": [{"agent": "neap", "url": format!("ws://{proxy}")}],
            // The other cases of 12 and 13 vary the compression, which a proxy does not notice. They take many minutes.
            "cases": ["1.*", "2.*", "3.*", "4.*", "5.*", "6.*", "7.*", "9.*", "10.*", "12.1.1", "13.1.1"],
        });
        std::fs::write(folder.path().join("spec.json"), spec.to_string()).unwrap();
        let mode = ["--mode=fuzzingclient", "--spec=spec.json"];
        run(tool("wstest").args(mode).current_dir(&folder)).await;

        let report = std::fs::read(folder.path().join("index.json")).unwrap();
        let report: Value = serde_json::from_slice(&report).unwrap();
        let cases = report["neap"].as_object().unwrap();
        let is_good = |result: &Value| result == "OK" || result == "INFORMATIONAL";
        let failed: Vec<_> = cases
            .iter()
            .filter(|(_, case)| !is_good(&case["behavior"]) || !is_good(&case["behaviorClose"]))
            .collect();
        assert!(cases.len() > 300 && failed.is_empty(), "{} cases: {failed:#?}", cases.len());
        println!("Autobahn: {} cases", cases.len());
    })
    .await;
}
