//! Runs the command behind an HTTP proxy on loopback, against a fake API server without pods.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::thread;

/// What `neap status` prints if it has reached the fake API server.
const REACHED: &str = "no Neap coordinator found";
/// A server that only the proxy can resolve.
const BEHIND_PROXY: &str = "http://api.neap.test:6443";

/// Accepts connections, and calls `serve` with each and the head of its first request.
pub(crate) fn listen(serve: impl Fn(TcpStream, String) + Clone + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let serve = serve.clone();
            thread::spawn(move || {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
                serve(stream, head.join("\n"));
            });
        }
    });
    address
}

struct Network {
    api_server: SocketAddr,
    proxy: SocketAddr,
    /// Heads of the requests to the proxy.
    tunnels: Arc<Mutex<Vec<String>>>,
}

impl Network {
    fn start() -> Self {
        let api_server = listen(|mut stream, _| {
            let body = r#"{"metadata": {}, "items": []}"#;
            let length = body.len();
            let head = format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {length}");
            write!(stream, "{head}\r\n\r\n{body}").unwrap();
        });
        let tunnels: Arc<Mutex<Vec<String>>> = Arc::default();
        let recorded = tunnels.clone();
        let proxy = listen(move |mut client, head| {
            let is_forbidden = head.contains("forbidden.neap.test");
            recorded.lock().unwrap().push(head);
            if is_forbidden {
                return client.write_all(b"HTTP/1.1 407 No\r\n\r\n").unwrap();
            }
            let server = TcpStream::connect(api_server).unwrap();
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
            thread::scope(|scope| {
                scope.spawn(|| io::copy(&mut &client, &mut &server));
                let _ = io::copy(&mut &server, &mut &client);
                let _ = client.shutdown(Shutdown::Both);
            });
        });
        Self {
            api_server,
            proxy,
            tunnels,
        }
    }

    fn tunnels(&self) -> String {
        self.tunnels.lock().unwrap().join("\n")
    }
}

/// Returns the error of `neap status` for a cluster with these fields.
fn status(cluster: &str, args: &[&str], environment: &[(&str, &str)]) -> String {
    let folder = tempfile::tempdir().unwrap();
    let kubeconfig = folder.path().join("kubeconfig");
    let text = format!(
        "current-context: a\ncontexts: [{{name: a, context: {{cluster: a}}}}]\nclusters: [{{name: a, cluster: {{{cluster}}}}}]\n"
    );
    std::fs::write(&kubeconfig, text).unwrap();
    // Files that do not exist are left out, as by kubectl.
    let files = std::env::join_paths([folder.path().join("missing"), kubeconfig]).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_neap"))
        .arg("status")
        .args(args)
        .env_clear()
        .env("KUBECONFIG", files)
        .envs(environment.iter().copied())
        .output()
        .unwrap();
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn the_proxy_of_the_environment_is_used_with_its_password() {
    let network = Network::start();
    let proxy = format!("http://ann:secret@{}", network.proxy);
    // The exception is for servers. It does not turn off a proxy on this machine.
    let environment = [("HTTPS_PROXY", &*proxy), ("NO_PROXY", "127.0.0.1")];
    let error = status(&format!("server: '{BEHIND_PROXY}'"), &[], &environment);
    assert!(error.contains(REACHED), "{error}");
    let tunnels = network.tunnels();
    assert!(
        tunnels.starts_with("CONNECT api.neap.test:6443 "),
        "{tunnels}"
    );
    assert!(tunnels.contains("Basic YW5uOnNlY3JldA=="), "{tunnels}");
}

#[test]
fn the_proxy_of_the_kubeconfig_is_used() {
    let network = Network::start();
    let cluster = format!(
        "server: '{BEHIND_PROXY}', proxy-url: 'http://{}'",
        network.proxy
    );
    let error = status(&cluster, &[], &[("NO_PROXY", "*")]);
    assert!(error.contains(REACHED), "{error}");
}

#[test]
fn servers_on_this_machine_are_reached_without_the_proxy() {
    let network = Network::start();
    let (proxy, server) = (
        network.proxy.to_string(),
        format!("http://{}", network.api_server),
    );
    let environment = [("HTTPS_PROXY", &*proxy), ("HTTP_PROXY", &*proxy)];
    let cluster = format!("server: '{server}'");
    let error = status(&cluster, &[], &environment);
    assert!(error.contains(REACHED), "{error}");
    let error = status(&cluster, &["--server", &server], &environment);
    assert!(error.contains("no leader is known"), "{error}");
    assert_eq!(network.tunnels(), "");
}

#[test]
fn errors_name_the_proxy() {
    let proxy = format!("http://{}", Network::start().proxy);
    let cluster = "server: 'http://forbidden.neap.test'";
    let error = status(cluster, &[], &[("HTTPS_PROXY", &proxy)]);
    let expected =
        "the proxy of HTTPS_PROXY or proxy-url: tunnel error: proxy authorization required";
    assert!(error.contains(expected), "{error}");
    let error = status(
        cluster,
        &[],
        &[("HTTPS_PROXY", &proxy), ("NO_PROXY", "a,,b")],
    );
    assert!(error.contains("NO_PROXY cannot be read"), "{error}");
}
