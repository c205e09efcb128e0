//! A PostgreSQL server for tests, in a temporary directory.

use std::fs::Permissions;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use neap_triggers::testing::{Authority, Process, free_port, host, program};
use sqlx::postgres::{PgConnectOptions, PgConnection};
use sqlx::{ConnectOptions, Executor};

/// A running server with TLS and the superuser `neap`. Dropping it stops the server and deletes its files.
pub struct Postgres {
    _process: Process,
    directory: tempfile::TempDir,
    pub port: u16,
    /// Its client certificate is the login to the database `template1`.
    pub authority: Authority,
}

/// Password of the superuser.
pub const PASSWORD: &str = r"s3cret/@: '\";

const LOGIN_RULES: &str = "hostssl template1 all all cert
hostssl all without_tls all reject
host all all all scram-sha-256
local all all scram-sha-256";

impl Postgres {
    /// Starts a server.
    pub async fn start() -> Self {
        let (initdb, server) = programs().expect("PostgreSQL is installed");
        let directory = tempfile::tempdir().expect("temporary directory");
        // The server refuses to run as root.
        let owner = directory.path().metadata().expect("metadata").uid();
        let user = if owner == 0 { nobody() } else { owner };
        chown(directory.path(), Some(user), Some(user)).expect("the directory is ours");
        let path = |name: &str| directory.path().join(name).display().to_string();
        std::fs::write(path("password"), PASSWORD).expect("password file");
        chown(path("password"), Some(user), Some(user)).expect("the file is ours");
        let installed = Command::new(initdb)
            .args([
                "--username=neap",
                "--auth=scram-sha-256",
                "--no-sync",
                "--encoding=UTF8",
                "--no-locale",
                "--no-instructions",
            ])
            .arg(format!("--pwfile={}", path("password")))
            .arg(format!("--pgdata={}", path("data")))
            .uid(user)
            .gid(user)
            .current_dir(directory.path())
            .output()
            .expect("initdb");
        assert!(
            installed.status.success(),
            "{}",
            String::from_utf8_lossy(&installed.stderr)
        );
        let authority = Authority::generate();
        for (name, text) in [
            ("data/pg_hba.conf", LOGIN_RULES),
            ("ca", &authority.ca),
            ("cert", &authority.server.cert),
            ("key", &authority.server.key),
        ] {
            std::fs::write(path(name), text).expect("TLS file");
            std::fs::set_permissions(path(name), Permissions::from_mode(0o600)).expect("mode");
            chown(path(name), Some(user), Some(user)).expect("the file is ours");
        }
        let port = free_port();
        let child = Command::new(server)
            .args([
                "-D",
                &path("data"),
                "-p",
                &port.to_string(),
                "-k",
                &path(""),
                "-h",
                &host().to_string(),
            ])
            .args([
                "-c",
                "fsync=off",
                "-c",
                "shared_buffers=16MB",
                "-c",
                "ssl=on",
            ])
            .arg(format!("--ssl-ca-file={}", path("ca")))
            .arg(format!("--ssl-cert-file={}", path("cert")))
            .arg(format!("--ssl-key-file={}", path("key")))
            .uid(user)
            .gid(user)
            .current_dir(directory.path())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("postgres starts");
        let server = Self {
            _process: Process(child),
            directory,
            port,
            authority,
        };
        let ready = async {
            while server.connect().await.is_err() {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(120), ready)
            .await
            .expect("postgres responds");
        server
    }

    pub fn socket_directory(&self) -> &Path {
        self.directory.path()
    }

    /// Runs statements as the superuser.
    pub async fn run(&self, sql: &'static str) {
        self.hold(sql).await;
    }

    /// Runs statements, and returns their session. It keeps its locks until it is dropped.
    pub async fn hold(&self, sql: &'static str) -> impl Send + use<> {
        let mut connection = self.connect().await.expect("connects");
        connection.execute(sqlx::raw_sql(sql)).await.expect(sql);
        connection
    }

    async fn connect(&self) -> Result<PgConnection, sqlx::Error> {
        let options = PgConnectOptions::new_without_pgpass()
            .host(&host().to_string())
            .port(self.port);
        options
            .username("neap")
            .password(PASSWORD)
            .database("postgres")
            .connect()
            .await
    }
}

/// Returns the paths of `initdb` and `postgres`, in `PATH` or in Debian's directory.
fn programs() -> Option<(PathBuf, PathBuf)> {
    let mut places: Vec<PathBuf> = std::fs::read_dir("/usr/lib/postgresql")
        .map(|versions| {
            versions
                .filter_map(Result::ok)
                .map(|version| version.path().join("bin"))
                .collect()
        })
        .unwrap_or_default();
    places.sort();
    let installed = places
        .into_iter()
        .rev()
        .map(|place| (place.join("initdb"), place.join("postgres")));
    program(&["initdb"])
        .zip(program(&["postgres"]))
        .or_else(|| {
            installed
                .into_iter()
                .find(|(initdb, server)| initdb.is_file() && server.is_file())
        })
}

fn nobody() -> u32 {
    let output = Command::new("id")
        .args(["-u", "nobody"])
        .output()
        .expect("id");
    String::from_utf8_lossy(&output.stdout)
        .trim()
        .parse()
        .expect("a user id")
}
