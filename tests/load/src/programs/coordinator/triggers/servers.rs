//! The real servers, with [`JOBS`] for each query.

use std::fs::File;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Result, ensure};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use super::queries::{JOBS, Source};
use crate::coordinator::poll;

/// Dropping it stops the servers.
pub(super) struct Servers {
    _processes: Vec<Child>,
    _data: TempDir,
}

impl Servers {
    /// Their log goes to `root`.
    pub(super) async fn start(root: &Path, queries: usize) -> Result<Self> {
        // Outside of `root`, which PostgreSQL's user cannot enter.
        let data = tempfile::tempdir()?;
        let log = File::create(root.join("servers.log"))?;
        let mut processes = Vec::new();
        for source in Source::ALL {
            let mut server = server(source, data.path())?;
            server.stdout(log.try_clone()?).stderr(log.try_clone()?);
            processes.push(server.kill_on_drop(true).spawn()?);
        }
        // PostgreSQL listens a moment before it accepts clients. Kafka takes far longer.
        for source in Source::ALL {
            poll("a server", || {
                std::net::TcpStream::connect(("127.0.0.1", source.port())).ok()
            })
            .await?;
        }
        for source in Source::ALL {
            let script = root.join("script");
            std::fs::write(&script, jobs(source, queries))?;
            let mut client = client(source);
            client
                .stdin(File::open(script)?)
                .stdout(Stdio::null())
                .stderr(log.try_clone()?);
            ensure!(client.status().await?.success(), "{client:?} failed");
        }
        Ok(Self {
            _processes: processes,
            _data: data,
        })
    }
}

fn server(source: Source, data: &Path) -> Result<Command> {
    let port = source.port().to_string();
    let folder = format!("{}/{port}", data.display());
    std::fs::create_dir(&folder)?;
    Ok(match source {
        Source::Postgresql => command("tests/servers/postgresql", &[&folder, &port]),
        Source::Redis => command("redis-server", &["--dir", &folder]),
        Source::Kafka => command("tests/servers/kafka", &[&folder, &source.relay_address()]),
    })
}

fn client(source: Source) -> Command {
    match source {
        Source::Postgresql => command("psql", &["postgres://neap@127.0.0.1/postgres"]),
        Source::Redis => command("redis-cli", &[]),
        Source::Kafka => command("tests/servers/kafka-shell", &[]),
    }
}

/// Returns the input for the [`client`] of a server.
fn jobs(source: Source, queries: usize) -> String {
    let start = match source {
        Source::Postgresql => "CREATE TABLE jobs (queue int);\n",
        Source::Redis => "",
        Source::Kafka => &format!("create jobs 1\nsend jobs 0 {JOBS}\n"),
    };
    let lines = (0..queries)
        .filter(|query| Source::of(*query) == source)
        .map(|query| match source {
            Source::Postgresql => {
                format!("INSERT INTO jobs SELECT {query} FROM generate_series(1, {JOBS});\n")
            }
            Source::Redis => format!("RPUSH jobs-{query} work\n").repeat(JOBS),
            Source::Kafka => format!("commit jobs 0 group-{query} 0\n"),
        });
    lines.fold(start.to_owned(), |all, line| all + &line)
}

fn command(program: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(arguments);
    command
}
