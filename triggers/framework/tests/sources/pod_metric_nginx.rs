//! The preset `nginx` of `pod-metric`, on the real server with its exporter.

use std::io::{Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use neap_triggers::pod_metric_preset;

use crate::pod_metric_presets::value;

pub(crate) struct Process(pub(crate) Child);

impl Process {
    pub(crate) fn start(program: &str, arguments: &[&str]) -> Self {
        let path = format!("{}:/usr/sbin", std::env::var("PATH").unwrap_or_default());
        let mut command = Command::new(program);
        let command = command
            .env("PATH", path)
            .args(arguments)
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        Self(command.spawn().expect(program))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(crate) fn wait_for<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let found = (0..600).find_map(|_| {
        attempt().or_else(|| {
            std::thread::sleep(Duration::from_millis(50));
            None
        })
    });
    found.expect(what)
}

pub(crate) fn send(socket: &Path, request: &str) -> UnixStream {
    let mut stream = wait_for("the server listens", || UnixStream::connect(socket).ok());
    stream
        .set_read_timeout(Some(Duration::from_secs(30)))
        .expect("a timeout");
    write!(stream, "GET {request}\r\nHost: pod\r\n\r\n").expect(request);
    stream
}

#[test]
#[ignore = "needs nginx, prometheus-nginx-exporter: tests/run unit"]
fn the_preset_for_nginx_counts_only_the_requests_of_clients() {
    let folder = tempfile::tempdir().expect("a folder");
    let [server, exporter, origin, config] =
        ["server", "exporter", "origin", "nginx.conf"].map(|name| folder.path().join(name));
    // It never answers, so requests to it stay in progress.
    let _origin = UnixListener::bind(&origin).expect("a socket");
    let root = folder.path().display();
    let folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|name| format!("{name}_temp_path {root}/{name};"));
    let text = format!(
        "daemon off; master_process off; pid {root}/pid; events {{}}
        http {{
            access_log off; {}
            server {{
                listen unix:{root}/server;
                location /status {{ stub_status; }}
                location /quick {{ return 204; }}
                location /slow {{ proxy_pass http://unix:{root}/origin; }}
            }}
        }}",
        folders.concat()
    );
    std::fs::write(&config, text).expect("a file");
    let nginx = Process::start("nginx", &["-e", "stderr", "-c", &config.to_string_lossy()]);
    let mut kept_alive = send(&server, "/quick HTTP/1.1");
    kept_alive.read_exact(&mut [0; 12]).expect("an answer");
    let _exporter = Process::start(
        "prometheus-nginx-exporter",
        &[
            &format!("--nginx.scrape-uri=unix:{root}/server:/status"),
            &format!("--web.listen-address=unix:{root}/exporter"),
        ],
    );
    let preset = pod_metric_preset("nginx").expect("a preset");
    let load = || {
        let mut answer = String::new();
        let mut stream = send(&exporter, &format!("{} HTTP/1.0", preset.path));
        stream.read_to_string(&mut answer).expect("an answer");
        let (_, body) = answer.split_once("\r\n\r\n").expect("a body");
        assert!(body.contains("nginx_up "), "{answer}");
        value(preset.query, &[body])
    };

    assert_eq!(load(), Some(0.0));
    let requests = [(); 3].map(|()| send(&server, "/slow HTTP/1.1"));
    wait_for("three requests count", || {
        (load() == Some(3.0)).then_some(())
    });
    drop(requests);
    wait_for("none counts", || (load() == Some(0.0)).then_some(()));
    drop(nginx);
    assert_eq!(load(), None, "a failed server is not idle");
}
