//! Processes of real servers.

use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::time::Duration;

use neap_triggers::testing::{Process, free_port, host};
use tokio::net::TcpStream;

/// Long enough for a busy machine. A test that passes never waits for it.
pub(crate) const DEADLINE: Duration = Duration::from_secs(180);

pub(crate) fn unused_address() -> SocketAddr {
    (host(), free_port()).into()
}

/// Returns the path that the suite has put into `variable`.
pub(crate) fn installed(variable: &str) -> String {
    std::env::var(variable)
        .unwrap_or_else(|_| panic!("{variable} is not set; use tests/run triggers"))
}

/// Starts a server, and waits until it listens on `address`.
pub(crate) async fn start(command: &mut Command, address: SocketAddr) -> Process {
    let log = tempfile::NamedTempFile::new().unwrap();
    let output = || log.as_file().try_clone().unwrap();
    command
        .stdin(Stdio::null())
        .stdout(output())
        .stderr(output());
    let mut process = Process(command.spawn().unwrap());
    eventually(&format!("{command:?} listens"), async || {
        let has_ended = process.0.try_wait().unwrap().is_some();
        assert!(
            !has_ended,
            "{}",
            std::fs::read_to_string(log.path()).unwrap()
        );
        TcpStream::connect(address).await.is_ok()
    })
    .await;
    process
}

/// Runs a program that must succeed, and returns its output.
pub(crate) fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

pub(crate) async fn eventually(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(DEADLINE, waiting).await.expect(what);
}

/// Returns the command for a script in `sources`.
pub(crate) fn python(script: &str) -> Command {
    let mut command = Command::new(installed("NEAP_PYTHON"));
    command.arg(format!("sources/{script}"));
    command
}

/// Returns the command for a JVM that starts fast, with the libraries in the folder that `variable` names.
pub(crate) fn java(variable: &str) -> Command {
    java_at("java", variable)
}

/// Like [`java`], but runs `program` instead of the system's Java.
pub(crate) fn java_at(program: &str, variable: &str) -> Command {
    let mut command = Command::new(program);
    command
        .args([
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",
            "-Xmx512m",
            "-cp",
        ])
        .arg(installed(variable) + "/*");
    command
}
