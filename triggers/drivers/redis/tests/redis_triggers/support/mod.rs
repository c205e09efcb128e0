//! A Redis server for tests, in a temporary directory.

use std::process::{Command, Stdio};
use std::time::Duration;

use neap_triggers::testing::{Process, free_port, host, program};

/// A running server. Dropping it stops the server and deletes its files.
pub(crate) struct Redis {
    process: Process,
    directory: tempfile::TempDir,
    extra: Vec<String>,
    pub(crate) port: u16,
}

impl Redis {
    /// Starts a server with `extra` arguments.
    pub(crate) async fn start(extra: &[&str]) -> Self {
        let directory = tempfile::tempdir().expect("temporary directory");
        let port = free_port();
        let extra: Vec<String> = extra.iter().map(|word| (*word).to_owned()).collect();
        let process = spawn(&directory, port, &extra);
        let redis = Self {
            process,
            directory,
            extra,
            port,
        };
        redis.wait().await;
        redis
    }

    /// Starts a sentinel for the master `main`. With its quorum, it never replaces that by itself.
    pub(crate) async fn sentinel_of(master: &Self, extra: &[&str]) -> Self {
        let (host, port) = (host().to_string(), master.port.to_string());
        let monitor = ["--sentinel", "monitor", "main", &host, &port, "9"];
        Self::start(&[extra, &monitor].concat()).await
    }

    /// Kills the server.
    pub(crate) fn kill(&mut self) {
        self.process.stop();
    }

    /// Restarts the server on the same port, without its data.
    pub(crate) async fn restart(&mut self) {
        self.process = spawn(&self.directory, self.port, &self.extra);
        self.wait().await;
    }

    pub(crate) fn address(&self) -> String {
        format!("{}:{}", host(), self.port)
    }

    /// Runs one command.
    pub(crate) async fn run(&self, words: &[&str]) {
        let client =
            redis::Client::open(format!("redis://:s3cret@{}", self.address())).expect("URL");
        // The defaults are too short for a busy machine.
        let timeout = Some(Duration::from_secs(60));
        let config = redis::AsyncConnectionConfig::new()
            .set_connection_timeout(timeout)
            .set_response_timeout(timeout);
        let mut connection = client
            .get_multiplexed_async_connection_with_config(&config)
            .await
            .expect("connects");
        let mut command = redis::cmd(words[0]);
        command.arg(&words[1..]);
        command
            .query_async::<redis::Value>(&mut connection)
            .await
            .unwrap_or_else(|error| panic!("{words:?}: {error}"));
    }

    async fn wait(&self) {
        let ready = async {
            while tokio::net::TcpStream::connect((host(), self.port))
                .await
                .is_err()
            {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), ready)
            .await
            .expect("redis-server listens");
    }
}

fn spawn(directory: &tempfile::TempDir, port: u16, extra: &[String]) -> Process {
    let server = program(&["redis-server"]).expect("redis-server is installed");
    // A sentinel needs a file for its state.
    let file = directory.path().join("redis.conf");
    std::fs::write(&file, "").expect("configuration");
    let child = Command::new(server)
        .arg(file)
        .args([
            "--bind",
            &host().to_string(),
            "--save",
            "",
            "--requirepass",
            "s3cret",
            "--port",
        ])
        .arg(port.to_string())
        .arg("--dir")
        .arg(directory.path())
        .args(extra)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("redis-server starts");
    Process(child)
}
