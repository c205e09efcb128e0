//! The presets of `pod-metric` on real servers that are too slow to install for CI.
//!
//! Debian has no exporter for Puma, Sidekiq or PHP-FPM. Fakes give the servers' own figures the names that those use.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use neap_triggers::pod_metric_preset;
use tempfile::TempDir;

use crate::pod_metric_nginx::{Process, send, wait_for};
use crate::pod_metric_presets::value;

/// Has a server's files. The server holds its requests until the file `release` appears.
struct Folder(TempDir);

impl Folder {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a folder"))
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    fn write(&self, name: &str, text: &str) -> String {
        std::fs::write(self.path(name), text).expect(name);
        self.path(name)
    }

    /// Checks that `load` gives `held` while the requests of `hold` are open, and 0 before and after.
    fn assert_counts<T>(&self, held: f64, load: impl Fn() -> Option<f64>, hold: impl Fn() -> T) {
        let settles_at = |expected: f64| {
            // Several times in a row, so that a count that is still rising does not pass.
            let is_steady = || {
                (0..5).all(|_| {
                    std::thread::sleep(Duration::from_millis(50));
                    load() == Some(expected)
                })
            };
            wait_for(&format!("the query gives {expected}"), || {
                is_steady().then_some(())
            });
        };
        settles_at(0.0);
        let _requests = hold();
        settles_at(held);
        self.write("release", "");
        settles_at(0.0);
    }
}

fn load(preset: &str, answer: &str) -> Option<f64> {
    value(pod_metric_preset(preset).expect(preset).query, &[answer])
}

fn body(mut stream: impl Read) -> String {
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an answer");
    let (_, body) = answer.split_once("\r\n\r\n").expect(&answer);
    body.to_owned()
}

fn free_ports() -> [u16; 2] {
    let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port"));
    listeners.map(|listener| listener.local_addr().expect("an address").port())
}

fn connect(port: u16) -> TcpStream {
    wait_for("the server listens", || {
        TcpStream::connect(("127.0.0.1", port)).ok()
    })
}

fn get(port: u16, path: &str) -> TcpStream {
    let mut stream = connect(port);
    stream
        .set_read_timeout(Some(Duration::from_secs(30)))
        .expect("a timeout");
    write!(stream, "GET {path} HTTP/1.0\r\n\r\n").expect(path);
    stream
}

/// Boot 4.2 needs this setting. Boot 3 does not know it.
const COUNT_ACTIVE: &str = "management.metrics.observations.include-active-long-task-timer=true";

struct SpringBoot {
    _process: Process,
    folder: Folder,
    main_port: u16,
    metrics_port: u16,
}

impl SpringBoot {
    fn start(version: u8, has_management_port: bool, setting: &str) -> Self {
        let variable = format!("NEAP_SPRING_BOOT_{version}");
        let libraries = std::env::var(&variable).expect(&variable) + "/*";
        let (folder, [main_port, other_port]) = (Folder::new(), free_ports());
        let mut settings = format!(
            "{setting}
            management.endpoints.web.exposure.include=prometheus
            server.address=127.0.0.1
            server.port={main_port}\n"
        );
        if has_management_port {
            settings += &format!(
                "management.server.address=127.0.0.1\nmanagement.server.port={other_port}"
            );
        }
        let process = Process::start(
            "java",
            &[
                "-XX:TieredStopAtLevel=1",
                &format!("-Djava.io.tmpdir={}", folder.path("")),
                &format!("-Drelease={}", folder.path("release")),
                &format!(
                    "-Dspring.config.location={}",
                    folder.write("app.properties", &settings)
                ),
                "-cp",
                &libraries,
                "tests/preset_servers/Hold.java",
            ],
        );
        let metrics_port = if has_management_port {
            other_port
        } else {
            main_port
        };
        Self {
            _process: process,
            folder,
            main_port,
            metrics_port,
        }
    }

    fn load(&self) -> Option<f64> {
        let preset = pod_metric_preset("spring-boot").expect("a preset");
        let answer = body(get(self.metrics_port, preset.path));
        assert!(answer.contains("jvm_threads_live_threads"), "{answer}");
        load(preset.name, &answer)
    }
}

#[test]
#[ignore = "needs java, NEAP_SPRING_BOOT_3, NEAP_SPRING_BOOT_4: tests/run presets"]
fn real_spring_boot_is_counted_on_its_main_port_and_on_a_management_port() {
    for (version, has_management_port) in [(3, false), (3, true), (4, false), (4, true)] {
        println!("Boot {version}, management port: {has_management_port}");
        let server = SpringBoot::start(version, has_management_port, COUNT_ACTIVE);
        if has_management_port {
            assert_eq!(server.load(), None);
            // Any request creates the series, as a probe on the main port would.
            body(get(server.main_port, "/readyz"));
        }
        let hold = || [(); 3].map(|()| get(server.main_port, "/hold"));
        server.folder.assert_counts(3.0, || server.load(), hold);
    }
}

#[test]
#[ignore = "needs java, NEAP_SPRING_BOOT_2, NEAP_SPRING_BOOT_4: tests/run presets"]
fn real_spring_boot_is_unread_if_it_serves_requests_without_counting_them() {
    for (version, has_management_port) in [(2, true), (4, false), (4, true)] {
        let server = SpringBoot::start(version, has_management_port, "");
        let held = get(server.main_port, "/hold");
        assert_eq!(server.load(), None, "Boot {version}");
        server.folder.write("release", "");
        assert_eq!(body(held), "done");
        assert_eq!(server.load(), None, "Boot {version}");
    }
}

#[test]
#[ignore = "needs puma: tests/run presets"]
fn real_puma_is_counted_by_its_busy_threads() {
    let folder = Folder::new();
    let [server, control, release] = ["server", "control", "release"].map(|name| folder.path(name));
    let config = format!(
        "bind 'unix://{server}'
        activate_control_app 'unix://{control}', no_token: true
        threads 0, 5
        app {{ sleep 0.05 until File.exist?('{release}'); [204, {{}}, []] }}"
    );
    let _puma = Process::start(
        "puma",
        &["--silent", "-C", &folder.write("puma.rb", &config)],
    );
    let fake_exporter = || {
        let stats = body(send(Path::new(&control), "/stats HTTP/1.0"));
        let stats: serde_json::Value = serde_json::from_str(&stats).expect(&stats);
        let names = ["backlog", "max_threads", "pool_capacity", "running"].into_iter();
        let lines = names
            .filter_map(|name| Some(format!("puma_{name}{{index=\"0\"}} {}\n", stats.get(name)?)));
        lines.collect::<String>()
    };
    let hold = || [(); 3].map(|()| send(Path::new(&server), "/ HTTP/1.1"));
    folder.assert_counts(3.0, || load("puma", &fake_exporter()), hold);
}

#[test]
#[ignore = "needs sidekiq, redis-server: tests/run presets"]
fn real_sidekiq_is_counted_by_its_running_and_waiting_jobs() {
    let folder = Folder::new();
    let (root, socket) = (folder.path(""), folder.path("redis"));
    let config = format!("port 0\nunixsocket {socket}\ndir {root}\nlogfile log");
    let _redis = Process::start("redis-server", &[&folder.write("redis.conf", &config)]);
    wait_for("Redis listens", || {
        Path::new(&socket).exists().then_some(())
    });
    let (variable, code) = (
        format!("FOLDER={root}"),
        "./tests/preset_servers/sidekiq.rb",
    );
    let _sidekiq = Process::start(
        "env",
        &[&variable, "sidekiq", "--concurrency=2", "-r", code],
    );
    let ask = |request| body(send(Path::new(&folder.path("exporter")), request));
    let hold = || [(); 5].map(|()| ask("/enqueue HTTP/1.0"));
    let load = || {
        let answer = ask("/metrics HTTP/1.0");
        // Running jobs appear with the next heartbeat. Until a thread takes them, all five wait.
        load("sidekiq", &answer).filter(|_| !answer.contains("} 5"))
    };
    folder.assert_counts(5.0, load, hold);
}

/// Only SIGTERM makes its master end the workers.
struct PhpFpm(Process);

impl Drop for PhpFpm {
    fn drop(&mut self) {
        let master = &mut self.0.0;
        let _ = Command::new("sh")
            .args(["-c", &format!("kill {}", master.id())])
            .status();
        let _ = master.wait();
    }
}

#[test]
#[ignore = "needs NEAP_PHP_FPM, cgi-fcgi: tests/run presets"]
fn real_php_fpm_is_counted_without_the_scrape() {
    let program = std::env::var("NEAP_PHP_FPM").expect("NEAP_PHP_FPM");
    // With a listener for the status, a full pool answers and shows its queue, but one request is missed.
    for (has_listener, requests, expected) in [(false, 3, 3.0), (true, 7, 6.0)] {
        let (folder, [port, other_port]) = (Folder::new(), free_ports());
        let (log, release) = (folder.path("log"), folder.path("release"));
        let mut config = format!(
            "error_log={log}\n[www]\nlisten=127.0.0.1:{port}\npm=static\npm.max_children=5\npm.status_path=/status\n"
        );
        if has_listener {
            config += &format!("pm.status_listen=127.0.0.1:{other_port}\n");
        }
        let config = folder.write("fpm.conf", &config);
        let script = folder.write(
            "hold.php",
            &format!("<?php while (!file_exists('{release}')) usleep(50000);"),
        );
        let _server = PhpFpm(Process::start(
            &program,
            &[
                "-n",
                "--nodaemonize",
                "--allow-to-run-as-root",
                "-y",
                &config,
            ],
        ));
        let status_port = if has_listener { other_port } else { port };
        connect(status_port);
        let request = |port: u16, script: &str| {
            let mut command = Command::new("cgi-fcgi");
            command
                .args(["-bind", "-connect", &format!("127.0.0.1:{port}")])
                .envs([
                    ("REQUEST_METHOD", "GET"),
                    ("SCRIPT_NAME", script),
                    ("SCRIPT_FILENAME", script),
                ]);
            command
        };
        let fake_exporter = || {
            let output = request(status_port, "/status").output().expect("cgi-fcgi");
            let status = body(&*output.stdout);
            let lines = status.lines().filter_map(|line| {
                let (name, number) = line.split_once(':')?;
                let number: u64 = number.trim().parse().ok()?;
                Some(format!(
                    "phpfpm_{}{{pool=\"www\"}} {number}\n",
                    name.replace(' ', "_")
                ))
            });
            lines.collect::<String>()
        };
        let start = |_| {
            Process(
                request(port, &script)
                    .stdout(Stdio::null())
                    .spawn()
                    .expect("cgi-fcgi"),
            )
        };
        let hold = || (0..requests).map(start).collect::<Vec<_>>();
        folder.assert_counts(expected, || load("php-fpm", &fake_exporter()), hold);
    }
}
