//! Runs the quickstart in a terminal: with the first command of the README, and with an installed command. These tests
//! need `script` of util-linux and the ports 8087 and 8088; `tests/run quickstart` runs them one by one.

#![expect(clippy::disallowed_methods, reason = "the tests' own deadlines")]

mod environment;
mod shared_login;

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

/// Time until `neap up` runs. It includes the build of `cargo run`.
const START_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// Timeout of every other wait. It includes the second burst of load, in case a busy machine has missed the first.
const TIMEOUT: Duration = Duration::from_secs(180);
/// Time from the request to stop until nothing runs.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// The ScaledObjects and their minimum replicas.
const TARGETS: &[(&str, i64)] = &[
    ("default/web", 1),
    ("default/worker", 0),
    ("default/hello", 0),
];

fn repository() -> PathBuf {
    Path::new("..").canonicalize().unwrap()
}

/// Returns the first command of the README that runs `neap up`, without its comment. Its `cargo run` would compile Neap
/// again, with other features. So the program of this build takes its place, unless `NEAP_CARGO_RUN` is set.
fn readme_command() -> String {
    let readme = fs::read_to_string(repository().join("README.md")).unwrap();
    let mut lines = readme.lines();
    let line = lines.find(|line| line.starts_with("cargo run ") && line.contains(" -- up"));
    let line = line.expect("the README has no command");
    let command = line.split('#').next().unwrap().trim();
    if std::env::var_os("NEAP_CARGO_RUN").is_some() {
        return command.to_owned();
    }
    let (_, arguments) = command.split_once(" -- ").unwrap();
    format!("'{}' {arguments}", env!("CARGO_BIN_EXE_neap"))
}

/// A `neap` with no program beside it, and an empty folder to run it in.
struct Installed {
    program: PathBuf,
    folder: TempDir,
    /// Its `XDG_RUNTIME_DIR`. Without one, a run in a user namespace would create the real root's registry in `/tmp`.
    runtime_folder: TempDir,
    _bin: Option<TempDir>,
}

impl Installed {
    /// Takes the program that `NEAP_INSTALLED` names, or installs the one of this build as `kubectl-neap`.
    fn new() -> Self {
        let (program, bin) = match std::env::var_os("NEAP_INSTALLED") {
            Some(program) => (program.into(), None),
            None => {
                let built = Path::new(env!("CARGO_BIN_EXE_neap"));
                let bin = tempfile::tempdir_in(built.parent().unwrap()).unwrap();
                let program = bin.path().join("kubectl-neap");
                // A symbolic link would lead to the folder in which the program has its own name.
                fs::hard_link(built, &program).unwrap();
                (program, Some(bin))
            }
        };
        Self {
            program,
            folder: tempfile::tempdir().unwrap(),
            runtime_folder: tempfile::tempdir().unwrap(),
            _bin: bin,
        }
    }

    /// Runs the program with `arguments`, and without any variable or program of the user.
    fn start(&self, arguments: &str) -> Up {
        let (program, runtime) = (self.program.display(), self.runtime_folder.path().display());
        let command =
            format!("env -i PATH=/nonexistent XDG_RUNTIME_DIR='{runtime}' '{program}' {arguments}");
        Up::start(self.folder.path(), &command)
    }
}

/// Returns the ids of the replicas of the `neap up` with this state folder.
fn replica_pids(state: &Path) -> Vec<u32> {
    let variable = format!("NEAP_UP_STATE={}", state.display());
    let entries = fs::read_dir("/proc").unwrap().flatten();
    entries
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .filter(|pid: &u32| {
            let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
            let mut variables = environment.split(|byte| *byte == 0);
            variables.any(|found| found == variable.as_bytes())
        })
        .collect()
}

fn wait_until_no_replica_runs(state: &Path) {
    let until = Instant::now() + STOP_TIMEOUT;
    while let pids @ [_, ..] = &replica_pids(state)[..] {
        assert!(Instant::now() < until, "still running: {pids:?}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// `neap up` in a terminal.
struct Up {
    terminal: Child,
    output: mpsc::Receiver<String>,
    /// Output that has not been read yet.
    unread: String,
}

impl Up {
    /// Runs `command` in a pseudo terminal, in `folder`.
    fn start(folder: &Path, command: &str) -> Self {
        let mut terminal = Command::new("script")
            .args(["-qefc", command, "/dev/null"])
            .current_dir(folder)
            .env("SHELL", "/bin/sh")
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
        }
    }

    /// Reads output until `done` returns true for it. `done` removes what it has processed. Panics after `timeout`;
    /// `expected` describes the missing output.
    fn read(
        &mut self,
        expected: &str,
        timeout: Duration,
        mut done: impl FnMut(&mut String) -> bool,
    ) {
        let until = Instant::now() + timeout;
        let mut received = String::new();
        let mut rest = std::mem::take(&mut self.unread);
        while !done(&mut rest) {
            let left = until.saturating_duration_since(Instant::now());
            match self.output.recv_timeout(left) {
                Ok(text) => {
                    received.push_str(&text);
                    rest.push_str(&text);
                }
                Err(error) => panic!("{expected}: {error}; received:\n{received}"),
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
                    // A target has scaled when its processes have started or ended, not when the decision was made.
                    let running = object["running"].as_i64().unwrap_or(0);
                    history.max = history.max.max(replicas.min(running));
                    history.last = replicas.max(running);
                }
            }
            _ => {}
        }
        let has_scaled = |name: &str, min: i64| {
            histories
                .get(name)
                .is_some_and(|history| history.max > min + 1 && history.last == min)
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
        answer.contains("Cold-Start: true") && answer.ends_with("hello\n"),
        "{answer}"
    );
    println!("figure wake_from_zero {} ms", start.elapsed().as_millis());
}

/// What `neap up --json` reports at its start.
struct Started {
    pid: i32,
    folder: PathBuf,
    state: PathBuf,
}

fn wait_for_start(up: &mut Up) -> Started {
    let mut started = Value::Null;
    up.read_until("started", START_TIMEOUT, |object| {
        started = object.clone();
        text(object, "type") == "started"
    });
    Started {
        pid: started["pid"].as_i64().unwrap().try_into().unwrap(),
        folder: text(&started, "folder").into(),
        state: text(&started, "state").into(),
    }
}

/// Checks that all targets scale up and down, that a request wakes one, and that Ctrl-C stops everything.
fn check_quickstart(mut up: Up) -> Started {
    let started = wait_for_start(&mut up);
    wait_for_scaling(&mut up);
    wake_from_zero();
    assert_ne!(replica_pids(&started.state), [0; 0]);
    up.press(b"\x03");
    up.read_until("stopped", TIMEOUT, |object| {
        text(object, "type") == "stopped"
    });
    up.wait_for_end();
    wait_until_no_replica_runs(&started.state);
    started
}

#[test]
#[ignore = "needs the ports of the quickstart: tests/run quickstart"]
fn the_readme_command_scales_all_targets_up_and_down_and_stops_everything() {
    let command = format!("{} --json", readme_command());
    check_quickstart(Up::start(&repository(), &command));
}

#[test]
#[ignore = "needs the ports of the quickstart: tests/run quickstart"]
fn an_installed_command_runs_the_built_in_quickstart_and_leaves_no_file() {
    let installed = Installed::new();
    let started = check_quickstart(installed.start("up --json"));
    assert!(!started.folder.exists() && !started.state.exists());
    assert_eq!(fs::read_dir(installed.folder.path()).unwrap().count(), 0);
}

fn wait_for_ready(up: &mut Up, workload: &str) {
    up.read_until("a ready replica", TIMEOUT, |object| {
        text(object, "change") == "ready" && text(object, "workload") == workload
    });
}

#[test]
fn an_awkward_manifest_stays_text_in_the_plain_output() {
    let folder = tempfile::tempdir().unwrap();
    let object = r#"{"apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "metadata": {"name": "web"},
        "spec": {"scaleTargetRef": {"name": "web"}, "triggers": [{"type": "awkward\u001b[2J\u202e", "metadata": {}}]}}"#;
    fs::write(folder.path().join("web.yaml"), object).unwrap();
    let mut up = Up::start(
        folder.path(),
        &format!("'{}' up . --plain", env!("CARGO_BIN_EXE_neap")),
    );
    up.read("the trigger's type", TIMEOUT, |output| {
        // The live view, which a terminal gets without the flag, begins with an escape too.
        assert!(!output.contains(['\u{1b}', '\u{202e}']), "{output:?}");
        output
            .split_once("awkward")
            .is_some_and(|(_, rest)| rest.contains('\n'))
    });
}

#[test]
#[ignore = "needs the ports of the quickstart: tests/run quickstart"]
fn an_installed_command_runs_the_folder_of_init_and_keeps_its_scale_after_a_kill() {
    let installed = Installed::new();
    let mut init = installed.start("init");
    init.read("the next step", TIMEOUT, |output| {
        output.contains("neap up quickstart")
    });
    init.wait_for_end();
    let mut up = installed.start("up quickstart --json");
    let Started { pid, state, .. } = wait_for_start(&mut up);
    // Killed during a burst, with more replicas than the manifest declares.
    let mut replicas_before = 0;
    up.read_until("more than one replica", TIMEOUT, |object| {
        if text(object, "scaledObject") == "default/web" {
            replicas_before = object["replicas"].as_i64().unwrap_or(0);
        }
        replicas_before > 1
    });
    kill_process(Pid::from_raw(pid).unwrap(), Signal::KILL).unwrap();
    up.wait_for_end();

    let mut again = installed.start("up quickstart --json");
    wait_for_start(&mut again);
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
    wait_until_no_replica_runs(&state);

    let worker = installed.folder.path().join("quickstart/worker.yaml");
    let worker = fs::read_to_string(worker).unwrap();
    let (_, rest) = worker.split_once("path: /tmp/neap-quickstart-").unwrap();
    let (suffix, _) = rest.split_once('/').unwrap();
    fs::remove_dir_all(format!("/tmp/neap-quickstart-{suffix}")).expect("the load made its spool");
}

#[test]
#[ignore = "needs the ports of the quickstart: tests/run quickstart"]
fn the_live_view_shows_targets_and_restores_the_terminal() {
    let state = tempfile::tempdir().unwrap();
    let command = format!(
        "stty rows 40 cols 120; {} up --state {}; echo the end: $?",
        env!("CARGO_BIN_EXE_neap"),
        state.path().display()
    );
    let mut up = Up::start(&repository(), &command);
    for word in ["default/web", "events"] {
        up.read(word, TIMEOUT, |output| output.contains(word));
    }
    up.press(b"q");
    up.read("the end", TIMEOUT, |output| output.contains("the end: 0"));
    up.wait_for_end();
    wait_until_no_replica_runs(state.path());
}
