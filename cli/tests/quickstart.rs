//! Runs the first command of the README in a terminal. These tests take a minute and need `script` of util-linux; `tests/run
//! quickstart` runs them.

#![allow(clippy::unwrap_used, clippy::expect_used)] // clippy does not treat helper functions as tests
#![expect(clippy::disallowed_methods, reason = "the tests' own deadlines")]

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use serde_json::Value;

/// Time from the start until the example has scaled all targets up and down again.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Time from the request to stop until nothing runs.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// The ScaledObjects and their minimum replicas.
const TARGETS: &[(&str, i64)] = &[
    ("default/web", 1),
    ("default/worker", 0),
    ("default/hello", 0),
];
/// The spool folder of the example. It identifies the processes of the example by their arguments.
const SPOOL: &str = "/tmp/neap-quickstart/spool";

fn repository() -> PathBuf {
    Path::new("..").canonicalize().unwrap()
}

/// Returns the command of the README that runs `neap up`.
fn readme_command() -> String {
    let readme = fs::read_to_string(repository().join("README.md")).unwrap();
    let command = readme
        .lines()
        .find(|line| line.contains(" up examples/quickstart"));
    command
        .expect("the README has no command")
        .trim()
        .to_owned()
}

/// Returns the ids of the example's running processes.
fn replica_pids() -> Vec<u32> {
    let entries = fs::read_dir("/proc").unwrap().flatten();
    entries
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .filter(|pid: &u32| {
            let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            let words: Vec<&[u8]> = line.split(|byte| *byte == 0).collect();
            let is =
                |index: usize, word: &str| words.get(index).is_some_and(|w| *w == word.as_bytes());
            is(1, "demo") && (is(2, "web") || words.iter().any(|w| *w == SPOOL.as_bytes()))
        })
        .collect()
}

fn wait_until_no_replica_runs() {
    let until = Instant::now() + STOP_TIMEOUT;
    while !replica_pids().is_empty() {
        assert!(
            Instant::now() < until,
            "still running: {:?}",
            replica_pids()
        );
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// `neap up` in a terminal.
struct Up {
    terminal: Child,
    output: mpsc::Receiver<String>,
    /// Output that has not been read yet.
    unread: String,
    started_at: Instant,
}

impl Up {
    /// Runs `command` in a pseudo terminal, in the repository.
    fn start(command: &str) -> Self {
        let mut terminal = Command::new("script")
            .args(["-qefc", command, "/dev/null"])
            .current_dir(repository())
            .env("TERM", "xterm-256color")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("script of util-linux");
        let (send, output) = mpsc::channel();
        let mut screen = terminal.stdout.take().unwrap();
        std::thread::spawn(move || {
            let mut bytes = [0; 8192];
            while let Ok(read @ 1..) = screen.read(&mut bytes) {
                let text = String::from_utf8_lossy(&bytes[..read]).into_owned();
                if send.send(text).is_err() {
                    return;
                }
            }
        });
        Self {
            terminal,
            output,
            unread: String::new(),
            started_at: Instant::now(),
        }
    }

    /// Reads output until `done` returns true for it. `done` removes what it has processed. Panics at `timeout` after the start;
    /// `expected` describes the missing output.
    fn read(
        &mut self,
        expected: &str,
        timeout: Duration,
        mut done: impl FnMut(&mut String) -> bool,
    ) {
        let mut received = String::new();
        let mut rest = std::mem::take(&mut self.unread);
        while !done(&mut rest) {
            let left = timeout.saturating_sub(self.started_at.elapsed());
            match self.output.recv_timeout(left) {
                Ok(text) => {
                    received.push_str(&text);
                    rest.push_str(&text);
                }
                Err(_) => {
                    panic!("{expected}: not within {timeout:?} of the start; received:\n{received}")
                }
            }
        }
        self.unread = rest;
    }

    /// Reads JSON objects until `done` returns true for one.
    fn read_until(
        &mut self,
        expected: &str,
        timeout: Duration,
        mut done: impl FnMut(&Value) -> bool,
    ) {
        self.read(expected, timeout, |rest| {
            while let Some((line, after)) = rest.split_once('\n') {
                let object = serde_json::from_str(line.trim()).unwrap_or_default();
                let after = after.to_owned();
                *rest = after;
                if done(&object) {
                    return true;
                }
            }
            false
        });
    }

    fn press(&mut self, key: &[u8]) {
        let keys = self.terminal.stdin.as_mut().unwrap();
        keys.write_all(key).unwrap();
        keys.flush().unwrap();
    }

    fn wait_for_end(mut self) {
        let until = Instant::now() + STOP_TIMEOUT;
        while self.terminal.try_wait().unwrap().is_none() {
            assert!(Instant::now() < until, "neap up is still running");
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}

impl Drop for Up {
    /// Stops the command even if the test fails: it ends with its terminal.
    fn drop(&mut self) {
        let _ = self.terminal.kill();
        let _ = self.terminal.wait();
    }
}

/// Replicas of a target over time.
#[derive(Default)]
struct ReplicaHistory {
    first: Option<i64>,
    max: i64,
    last: i64,
}

fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    object[field].as_str().unwrap_or_default()
}

/// Waits until all targets have scaled up and down again. Prints measurements.
fn wait_for_scaling(up: &mut Up) {
    let mut histories: BTreeMap<String, ReplicaHistory> = BTreeMap::new();
    let mut last = 0;
    up.read_until("all targets scaled up and down", TIMEOUT, |object| {
        last = object["ms"].as_u64().unwrap_or(last);
        match text(object, "type") {
            "firstDecision" => {
                println!("figure first_decision {} ms", object["afterMs"]);
                println!("figure rss {} bytes", object["rssBytes"]);
            }
            "fault" => panic!("{object}"),
            "target" => {
                let history = histories
                    .entry(text(object, "scaledObject").to_owned())
                    .or_default();
                if let Some(replicas) = object["replicas"].as_i64() {
                    history.first.get_or_insert(replicas);
                    history.max = history.max.max(replicas);
                    // A target has scaled down when its processes have ended, not when the decision was made.
                    history.last = replicas.max(object["running"].as_i64().unwrap_or(0));
                }
            }
            _ => {}
        }
        let has_scaled = |name: &str, min: i64| {
            histories.get(name).is_some_and(|history| {
                history.first == Some(min) && history.max > min + 1 && history.last == min
            })
        };
        TARGETS.iter().all(|(name, min)| has_scaled(name, *min))
    });
    println!("figure both_ways_and_back {last} ms");
}

/// Sends a request to the server without replicas.
fn wake_from_zero() {
    let start = Instant::now();
    let mut server = std::net::TcpStream::connect("127.0.0.1:8088").unwrap();
    server.set_read_timeout(Some(TIMEOUT)).unwrap();
    server
        .write_all(b"GET / HTTP/1.0\r\nhost: localhost:8088\r\n\r\n")
        .unwrap();
    let answer = std::io::read_to_string(server).unwrap();
    assert!(
        answer.contains("cold-start: true") && answer.ends_with("hello\n"),
        "{answer}"
    );
    println!("figure wake_from_zero {} ms", start.elapsed().as_millis());
}

#[test]
#[ignore = "tests/run quickstart"]
fn the_readme_command_scales_all_targets_up_and_down_and_stops_everything() {
    // Files of an earlier run would start workers at once, but the test expects none at first.
    let _ = fs::remove_dir_all(SPOOL);
    let state = tempfile::tempdir().unwrap();
    let command = format!(
        "{} --json --state {}",
        readme_command(),
        state.path().display()
    );
    let mut up = Up::start(&command);
    wait_for_scaling(&mut up);
    wake_from_zero();
    up.press(b"\x03");
    up.read_until("stopped", TIMEOUT + STOP_TIMEOUT, |object| {
        text(object, "type") == "stopped"
    });
    up.wait_for_end();
    wait_until_no_replica_runs();
}

/// Reads the process id from the output of `neap up --json`.
fn read_pid(up: &mut Up) -> u32 {
    let mut pid = None;
    up.read_until("started", TIMEOUT, |object| {
        pid = object["pid"].as_u64();
        text(object, "type") == "started"
    });
    u32::try_from(pid.unwrap()).unwrap()
}

fn wait_for_ready(up: &mut Up, workload: &str) {
    up.read_until("a ready replica", TIMEOUT, |object| {
        text(object, "change") == "ready" && text(object, "workload") == workload
    });
}

#[test]
#[ignore = "tests/run quickstart"]
fn after_a_kill_the_next_run_stops_orphans_and_keeps_the_scale() {
    let state = tempfile::tempdir().unwrap();
    let command = format!(
        "{} up examples/quickstart --json --state {}",
        env!("CARGO_BIN_EXE_neap"),
        state.path().display()
    );
    let mut up = Up::start(&command);
    let pid = read_pid(&mut up);
    // Killed during a burst, with more replicas than the manifest declares.
    let mut replicas_before = 0;
    up.read_until("more than one replica", TIMEOUT, |object| {
        if text(object, "scaledObject") == "default/web" {
            replicas_before = object["replicas"].as_i64().unwrap_or(0);
        }
        replicas_before > 1
    });
    let kill = Command::new("kill")
        .args(["-KILL", &pid.to_string()])
        .status();
    assert!(kill.unwrap().success());
    up.wait_for_end();

    let mut again = Up::start(&command);
    read_pid(&mut again);
    let mut first = None;
    again.read_until("the first state of the target", TIMEOUT, |object| {
        if text(object, "scaledObject") == "default/web" {
            first = object["replicas"].as_i64();
        }
        first.is_some()
    });
    let first = first.unwrap();
    assert!(
        first > 1,
        "the scale was {replicas_before} and is now {first}"
    );
    wait_for_ready(&mut again, "Deployment default/web");
    again.press(b"\x03");
    again.wait_for_end();
    wait_until_no_replica_runs();
}

#[test]
#[ignore = "tests/run quickstart"]
fn the_live_view_shows_targets_and_restores_the_terminal() {
    let state = tempfile::tempdir().unwrap();
    let command = format!(
        "stty rows 40 cols 120; {} up examples/quickstart --state {}; echo the end: $?",
        env!("CARGO_BIN_EXE_neap"),
        state.path().display()
    );
    let mut up = Up::start(&command);
    for word in ["default/web", "events"] {
        up.read(word, TIMEOUT, |output| output.contains(word));
    }
    up.press(b"q");
    up.read("the end", TIMEOUT, |output| output.contains("the end: 0"));
    up.wait_for_end();
    wait_until_no_replica_runs();
}
