//! Runs `get`, `top`, `size`, `diff`, `status` and `explain` against a running `neap up`, with the real coordinator and
//! agent, but without a cluster.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

/// Timeout of every wait. The tests do not measure speed.
const TIMEOUT: Duration = Duration::from_secs(60);

const MANIFESTS: &str = r#"
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: server
        command: [neap, demo, web, --port, $(PORT)]
        resources: {requests: {cpu: 1m, memory: 4Gi}}
        ports: [{containerPort: 8080}]
        readinessProbe: {tcpSocket: {port: 8080}}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: web, labels: {tier: front}}
spec:
  scaleTargetRef: {name: web}
  minReplicaCount: 2
  maxReplicaCount: 4
  triggers:
  - {type: node-accept-queue, metadata: {port: "8080", value: "3"}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: worker}
spec:
  replicas: 0
  selector: {matchLabels: {app: worker}}
  template:
    metadata: {labels: {app: worker}}
    spec:
      containers:
      - {name: worker, command: [sleep, "600"]}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: worker}
spec:
  scaleTargetRef: {name: worker}
  maxReplicaCount: 5
  triggers:
  - {type: node-spool, metadata: {path: SPOOL, value: "10"}}
"#;

struct Up {
    child: Child,
    lines: Receiver<String>,
    folder: TempDir,
}

impl Up {
    fn start(text: &str) -> Self {
        Self::start_with(text, &[])
    }

    fn start_with(text: &str, flags: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let spool = folder.path().join("spool");
        std::fs::create_dir(&spool).unwrap();
        let manifests = folder.path().join("manifests");
        std::fs::create_dir(&manifests).unwrap();
        let text = text.replace("SPOOL", spool.to_str().unwrap());
        std::fs::write(manifests.join("all.yaml"), text).unwrap();
        let (child, lines) = Self::spawn(&folder, flags);
        Self {
            child,
            lines,
            folder,
        }
    }

    fn spawn(folder: &TempDir, flags: &[&str]) -> (Child, Receiver<String>) {
        let mut child = Self::command(folder, &["up"])
            .arg(folder.path().join("manifests"))
            .arg("--json")
            .args(flags)
            .arg("--state")
            .arg(folder.path().join("state"))
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (send, lines) = mpsc::channel();
        let output = BufReader::new(child.stdout.take().unwrap());
        std::thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                if send.send(line).is_err() {
                    return;
                }
            }
        });
        (child, lines)
    }

    /// Returns the command with its registry of running processes in the folder of this test.
    fn command(folder: &TempDir, args: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_neap"));
        command
            .args(args)
            .env("XDG_RUNTIME_DIR", folder.path())
            .env_remove("NEAP_SERVER")
            .env_remove("NEAP_NAMESPACE");
        command
    }

    fn wait_for_report(&self, kind: &str) {
        self.wait_for(kind, |_| true);
    }

    #[track_caller]
    fn wait_for(&self, kind: &str, matches: impl Fn(&Value) -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let line = self.lines.recv_timeout(left);
            let line = line.unwrap_or_else(|_| panic!("no {kind} within {TIMEOUT:?}"));
            let line: Value = serde_json::from_str(&line).unwrap_or_default();
            if line["type"] == kind && matches(&line) {
                return;
            }
        }
    }

    fn write(&self, file: &str, text: &str) {
        std::fs::write(self.folder.path().join("manifests").join(file), text).unwrap();
    }

    fn neap(&self, args: &[&str]) -> Output {
        Self::command(&self.folder, args)
            .arg("--local")
            .output()
            .unwrap()
    }

    /// Runs the command until `done` returns true for its output, and returns the output.
    fn run_until(&self, args: &[&str], done: impl Fn(&str) -> bool) -> String {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let output = self.neap(args);
            let text = stdout(&output);
            if output.status.success() && done(&text) {
                return text;
            }
            assert!(
                Instant::now() < deadline,
                "{args:?}: not within {TIMEOUT:?}; now {text}{}",
                stderr(&output)
            );
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    #[track_caller]
    fn assert_fails(&self, args: &[&str], part: &str) {
        let output = self.neap(args);
        assert_eq!(output.status.code(), Some(1), "{args:?}");
        let error = stderr(&output);
        assert!(error.contains(part), "{args:?}: {error}");
    }

    fn stop(&mut self) {
        let pid = i32::try_from(self.child.id()).ok();
        if let Some(pid) = pid.and_then(rustix::process::Pid::from_raw) {
            let _ = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
        }
        let deadline = Instant::now() + TIMEOUT;
        while matches!(self.child.try_wait(), Ok(None)) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(20));
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Up {
    fn drop(&mut self) {
        self.stop();
    }
}

fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

/// Returns the cells of the line that starts with `name`.
fn cells<'a>(text: &'a str, name: &str) -> Vec<&'a str> {
    let mut lines = text.lines();
    let line = lines.find(|line| line.starts_with(name));
    let line = line.unwrap_or_else(|| panic!("{name} in {text}"));
    line.split("   ")
        .map(str::trim)
        .filter(|cell| !cell.is_empty())
        .collect()
}

#[test]
fn the_commands_show_the_running_workloads() {
    let up = Up::start(MANIFESTS);
    up.wait_for_report("firstDecision");
    get_shows_both_targets(&up);
    top_shows_measured_values(&up);
    status_diff_and_explain_answer(&up);
    size_only_grows_requests_at_first(&up);
    the_minimum_is_no_shortage(&up);
    invalid_arguments_are_explained(&up);
    watch_prints_changes(&up);
}

/// A Deployment that uses next to nothing.
const IDLE: &str = r#"
apiVersion: apps/v1
kind: Deployment
metadata: {name: idle}
spec:
  replicas: 3
  selector: {matchLabels: {app: idle}}
  template:
    metadata: {labels: {app: idle}}
    spec:
      containers:
      - {name: app, command: [sleep, "600"], resources: {requests: {memory: 200Mi}}}
"#;

/// A ScaledObject and an HTTPScaledObject that take [`IDLE`] to zero at once.
const TO_ZERO: [&str; 2] = [
    r#"
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: scaler}
spec:
  scaleTargetRef: {name: idle}
  advanced: {restoreToOriginalReplicaCount: true}
  cooldownPeriod: 0
  triggers: [{type: node-spool, metadata: {path: SPOOL, value: "1"}}]
status: {originalReplicaCount: 1}
"#,
    r#"
apiVersion: http.keda.sh/v1alpha1
kind: HTTPScaledObject
metadata: {name: scaler, annotations: {autoscaling.keda.sh/paused-replicas: "0"}}
spec:
  hosts: [localhost]
  scaleTargetRef: {name: idle, service: idle, port: 8080}
"#,
];

#[test]
fn each_change_of_a_target_gets_a_line_although_its_replicas_stay() {
    let scaler = TO_ZERO[0].replace("cooldownPeriod: 0", "minReplicaCount: 3");
    let up = Up::start(&format!("{IDLE}---{scaler}"));
    let works = |line: &Value| line["ready"] == 3 && line["triggers"][0]["value"].is_string();
    up.wait_for("target", works);
    let spool = up.folder.path().join("spool");
    std::fs::remove_dir(&spool).unwrap();
    up.wait_for("target", |line| line["triggers"][0]["error"].is_string());
    std::fs::create_dir(&spool).unwrap();
    up.wait_for("target", works);
    std::fs::write(spool.join("job"), "").unwrap();
    up.wait_for("target", |line| line["triggers"][0]["active"] == true);
}

#[test]
fn the_way_back_waits_for_the_reversal_hold() {
    let at_once = "advanced: {horizontalPodAutoscalerConfig: {behavior: {scaleDown: {stabilizationWindowSeconds: 0}}}}";
    let scaler = TO_ZERO[0].replace("advanced: {restoreToOriginalReplicaCount: true}", at_once);
    let scaler = scaler.replace("cooldownPeriod: 0", "minReplicaCount: 3");
    let up = Up::start_with(&format!("{IDLE}---{scaler}"), &["--reversal-hold=1h"]);
    let job = |n| up.folder.path().join(format!("spool/job-{n}"));
    (0..4).for_each(|n| std::fs::write(job(n), "").unwrap());
    up.wait_for("target", |line| line["replicas"] == 4);
    (0..4).for_each(|n| std::fs::remove_file(job(n)).unwrap());
    let text = up.run_until(&["explain", "scaler", "-o", "json"], |text| {
        let details: Value = serde_json::from_str(text).unwrap();
        details["latest"].to_string().contains("ReversalHeld")
    });
    let details: Value = serde_json::from_str(&text).unwrap();
    let why = &details["latest"]["evaluation"]["why"];
    let mut steps = why["steps"].as_array().unwrap().iter();
    let until = steps.find_map(|step| step["ReversalHeld"]["until"].as_i64());
    let minutes = (until.unwrap() - why["at"].as_i64().unwrap()) / 60_000;
    assert!((55..=60).contains(&minutes), "{why}");
}

fn removing_restores_the_replicas(scaler: &str, while_stopped: bool) {
    let mut up = Up::start(&format!("{IDLE}---{scaler}"));
    up.wait_for("target", |line| {
        line["replicas"] == 0 && line["running"] == 0
    });
    if while_stopped {
        up.stop();
        // A run in which the manifest is only invalid must neither restore the replicas nor forget them.
        up.write(
            "all.yaml",
            &format!("{IDLE}---{}", scaler.replace("8080", "[]")),
        );
        (up.child, up.lines) = Up::spawn(&up.folder, &[]);
        up.wait_for("target", |line| {
            line["fault"].is_string() && line["replicas"] == 0
        });
        up.stop();
    }
    // An empty file, if only for a moment, would remove the Deployment too.
    up.write(".new", IDLE);
    let manifests = up.folder.path().join("manifests");
    std::fs::rename(manifests.join(".new"), manifests.join("all.yaml")).unwrap();
    if while_stopped {
        (up.child, up.lines) = Up::spawn(&up.folder, &[]);
    }
    for _ in 0..3 {
        up.wait_for("replica", |line| line["change"] == "started");
    }
    up.run_until(&["get", "-o", "name"], str::is_empty);
    let scales = std::fs::read_to_string(up.folder.path().join("state/scales.json")).unwrap();
    assert!(scales.contains("\"replicas\": 3"), "{scales}");
}

#[test]
fn a_removed_scaled_object_restores_the_replicas() {
    removing_restores_the_replicas(TO_ZERO[0], false);
}

#[test]
fn an_http_scaled_object_that_is_removed_between_two_runs_restores_the_replicas() {
    removing_restores_the_replicas(TO_ZERO[1], true);
}

fn the_minimum_is_no_shortage(up: &Up) {
    up.write("idle.yaml", IDLE);
    let text = up.run_until(&["size"], |text| {
        text.contains("200Mi -> 250Mi (min, needs ")
    });
    assert!(
        cells(&text, "Memory:")[0].ends_with(", 0 missing"),
        "{text}"
    );
    let text = stdout(&up.neap(&["size", "idle"]));
    assert!(text.contains("only the minimum (size.minMemory)"), "{text}");
    let warnings = stderr(&up.neap(&["size", "idle", "--patch"]));
    assert!(warnings.contains("app: memory stays"), "{warnings}");
}

fn size_only_grows_requests_at_first(up: &Up) {
    up.run_until(&["size"], |text| text.contains("4Gi -> 250Mi"));
    let patch = up.run_until(&["size", "web", "--patch"], |text| text.contains("cpu: "));
    assert!(
        patch.contains("name: server") && !patch.contains("memory"),
        "{patch}"
    );
}

fn get_shows_both_targets(up: &Up) {
    let text = up.run_until(&["get"], |text| {
        let complete = text.lines().count() == 3 && !text.contains("<unknown>");
        complete && cells(text, "web").get(5) == Some(&"2")
    });
    let header: Vec<&str> = text.lines().next().unwrap().split_whitespace().collect();
    assert_eq!(
        header,
        [
            "NAME",
            "REFERENCE",
            "TARGETS",
            "MINPODS",
            "MAXPODS",
            "REPLICAS",
            "AGE"
        ]
    );
    let web = cells(&text, "web");
    assert_eq!(web[1], "Deployment/web");
    // The queue may contain a readiness probe.
    assert!(web[2].ends_with("/3 (avg)"), "{web:?}");
    assert_eq!(web[3..6], ["2", "4", "2"]);
    assert!(
        web[6].ends_with('s') || web[6].ends_with('m'),
        "an age: {web:?}"
    );
    let worker = cells(&text, "worker");
    assert!(worker[2].ends_with(": 0/10 (avg)"), "{worker:?}");
    assert_eq!(worker[3..6], ["0", "5", "0"]);
    let labelled = up.neap(&["get", "-l", "tier=front", "-o", "name"]);
    assert_eq!(stdout(&labelled), "scaledobject.keda.sh/web\n");
    let json: Value =
        serde_json::from_str(&stdout(&up.neap(&["get", "web", "-o", "json"]))).unwrap();
    assert_eq!(json["targets"][0]["triggers"][0]["target"], "3");
}

fn top_shows_measured_values(up: &Up) {
    // Only the queue is checked: other values are unknown until their window of 15 s is covered, which takes longer
    // than this test.
    let text = up.run_until(&["top", "--sort-by", "queue"], |text| {
        let queues = text.lines().skip(1).map(|line| line.ends_with("   0"));
        queues.filter(|zero| *zero).count() == 2
    });
    let header: Vec<&str> = text.lines().next().unwrap().split_whitespace().collect();
    assert_eq!(
        header,
        ["NAME", "CPU(cores)", "MEMORY(bytes)", "PRESSURE", "QUEUE"]
    );
    up.run_until(&["top", "pods", "-l", "app=web", "-o", "wide"], |text| {
        text.matches("8080:0/").count() == 2
    });
    let none = up.neap(&["top", "-n", "elsewhere"]);
    assert!(none.status.success());
    assert_eq!(
        stderr(&none),
        "No resources found in elsewhere namespace.\n"
    );
    let json: Value =
        serde_json::from_str(&stdout(&up.neap(&["top", "-A", "-o", "json"]))).unwrap();
    assert_eq!(
        (&json["total"], &json["windowSeconds"]),
        (&2.into(), &15.into())
    );
    // The queue of a node is the sum over its pods.
    up.run_until(&["top", "nodes"], |text| {
        text.lines().nth(1).is_some_and(|row| row.ends_with("   0"))
    });
}

fn status_diff_and_explain_answer(up: &Up) {
    let status = stdout(&up.neap(&["status"]));
    for part in [
        "Answered by:     leader\n",
        "As of:           now\n",
        "ScaledObjects:   2\n",
    ] {
        assert!(status.contains(part), "{part:?} in {status}");
    }
    let diff = up.neap(&["diff"]);
    assert_eq!(diff.status.code(), Some(0), "{}", stderr(&diff));
    assert!(
        stdout(&diff).contains("Neap scales all 2 ScaledObjects itself"),
        "{}",
        stdout(&diff)
    );
    let explanation = stdout(&up.neap(&["explain", "so/web"]));
    assert!(explanation.contains("Scaled by:   Neap"), "{explanation}");
}

fn invalid_arguments_are_explained(up: &Up) {
    for name in ["get", "status"] {
        let mut command = Up::command(&up.folder, &[name, "--local", "manifests"]);
        let error = stderr(&command.current_dir(up.folder.path()).output().unwrap());
        assert!(error.ends_with("write --local=manifests\n"), "{error}");
    }
    up.assert_fails(
        &["get", "nothing"],
        "scaledobjects.keda.sh \"nothing\" not found",
    );
    up.assert_fails(&["get", "-l", "tier in front"], "--selector: ");
    up.assert_fails(
        &["explain", "nothing"],
        "scaledobjects.keda.sh \"nothing\" not found",
    );
    up.assert_fails(&["top", "pods", "nothing"], "pods \"nothing\" not found");
    up.assert_fails(&["top", "nodes", "nothing"], "nodes \"nothing\" not found");
    up.assert_fails(
        &["top", "--sort-by", "disk"],
        "[possible values: cpu, memory, queue, pressure]",
    );
    up.assert_fails(&["top", "jobs"], "[possible values: pods, nodes]");
    up.assert_fails(&["top", "--limit", "10001"], "10001 is not in 1..=10000");
    up.assert_fails(
        &["top", "nodes", "-l", "a=b"],
        "only pods can be selected by label",
    );
    let output = Up::command(&up.folder, &["top", "--local=/nowhere"])
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(
        stderr(&output).contains("start it with: neap up /nowhere"),
        "{}",
        stderr(&output)
    );
}

#[test]
fn the_api_needs_the_token_of_the_page_and_refuses_a_foreign_host() {
    use std::os::unix::fs::MetadataExt;

    let up = Up::start_with(MANIFESTS, &["--http=127.0.0.2:0"]);
    let started: Value = serde_json::from_str(&up.lines.recv_timeout(TIMEOUT).unwrap()).unwrap();
    let [api, page] = ["http", "ui"].map(|field| started[field].as_str().unwrap());
    let (origin, token) = api.rsplit_once('/').unwrap();
    assert!(origin.starts_with("http://127.0.0.2:"), "{origin}");
    assert!(token.len() == 32 && page.contains(token), "{api} {page}");
    let wrong = format!("{origin}/{}", "0".repeat(32));
    for path in ["api/v1/status", "api/v1/top/pods", "metrics"] {
        for (base, host, is_refused) in [
            (api, "127.0.0.2", false),
            (api, "localhost:1", false),
            (api, "neap.example", true),
            (origin, "localhost", true),
            (&wrong, "localhost", true),
        ] {
            let response = crate::browser::get(&format!("{base}/{path}"), host);
            let status = &response[9..12];
            let expected: &[&str] = if is_refused {
                &["403"]
            } else {
                &["200", "503"]
            };
            assert!(
                expected.contains(&status),
                "{base}/{path} {host}: {response}"
            );
        }
    }
    up.run_until(&["status"], |text| text.contains("leader"));
    let registry = format!("neap/{}.json", started["pid"]);
    let mode = up.folder.path().join(registry).metadata().unwrap().mode();
    assert_eq!(mode & 0o777, 0o600);
}

#[test]
fn a_registry_of_another_user_is_named_as_the_reason_why_nothing_is_found() {
    let folder = tempfile::tempdir().unwrap();
    let registry = folder.path().join("neap");
    if rustix::process::getuid().is_root() {
        std::fs::create_dir(&registry).unwrap();
        std::os::unix::fs::chown(&registry, Some(4242), None).unwrap();
    } else {
        std::os::unix::fs::symlink("/", &registry).unwrap();
    }
    let output = Up::command(&folder, &["get", "--local"]).output().unwrap();
    let error = stderr(&output);
    let expected = "neap belongs to another user; set XDG_RUNTIME_DIR";
    assert!(error.contains(expected), "{error}");
}

/// `-w` prints until the reader closes the pipe, which is not an error.
fn watch_prints_changes(up: &Up) {
    let mut child = Up::command(&up.folder, &["top", "nodes", "--watch", "--local"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let headers = lines
        .map_while(Result::ok)
        .filter(|line| line.starts_with("NAME"))
        .take(2);
    assert_eq!(headers.count(), 2, "the table is printed repeatedly");
    assert_eq!(child.wait().unwrap().code(), Some(0));

    // After the first list, only changed lines are printed, aligned with the first table.
    let mut child = Up::command(&up.folder, &["get", "--watch", "--local"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let first: Vec<String> = lines.by_ref().take(3).map_while(Result::ok).collect();
    assert!(
        first[0].starts_with("NAME") && first.len() == 3,
        "{first:?}"
    );
    let spool = up.folder.path().join("spool");
    (0..5).for_each(|n| std::fs::write(spool.join(format!("file-{n}")), "x").unwrap());
    let mut lines = lines.map_while(Result::ok);
    let changed = lines.find(|line| line.starts_with("worker")).unwrap();
    assert_eq!(
        changed.find("Deployment/"),
        first[2].find("Deployment/"),
        "{first:?} {changed}"
    );
    child.kill().unwrap();
    child.wait().unwrap();
}
