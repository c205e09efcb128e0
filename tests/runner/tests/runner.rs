//! The runner, in a small checkout with made-up suites. Its bed is a fake, which only notes when it starts and ends.

#![allow(clippy::unwrap_used, reason = "helpers of a test fail it by panicking")]

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use tempfile::TempDir;

struct Checkout(TempDir);

struct Run {
    code: Option<i32>,
    output: String,
}

impl Run {
    fn last_lines(&self, count: usize) -> String {
        let lines: Vec<&str> = self.output.lines().collect();
        lines[lines.len().saturating_sub(count)..].join("\n")
    }

    #[track_caller]
    fn ends_with(&self, code: i32, closing: &str) -> &Self {
        let end = (self.code, self.last_lines(1));
        assert_eq!(end, (Some(code), closing.to_owned()), "{}", self.output);
        self
    }

    /// Looks only at the last 50 lines, which is all that some services keep.
    #[track_caller]
    fn says(&self, text: &str) -> &Self {
        assert!(self.last_lines(50).contains(text), "{}", self.output);
        self
    }
}

impl Checkout {
    /// Each suite is its name, its further fields, and its script without the closing line.
    fn with(suites: &[(&str, &str, &str)]) -> Self {
        let checkout = Self(tempfile::tempdir().unwrap());
        let tests = fs::canonicalize("..").unwrap();
        for folder in ["tests/runner", "tests/suites", "tests/bed", "tmp"] {
            fs::create_dir_all(checkout.path(folder)).unwrap();
        }
        let shared = "build.sh runner/bed runner/ignored-tests runner/needs runner/session runner/tools.sh \
            suites/evidence.sh suites/lib.sh suites/rust-tests.sh";
        for file in shared.split(' ') {
            symlink(tests.join(file), checkout.path("tests").join(file)).unwrap();
        }
        checkout.script("tests/bed/up", "echo \"up $*\" >>events");
        checkout.script("tests/bed/down", "echo \"down $*\" >>events");
        let mut table = String::new();
        for (place, (name, fields, script)) in suites.iter().enumerate() {
            let command = format!("tests/suites/{place}");
            table += &format!(
                "[[suite]]\nname = '{name}'\nabout = 'a fake'\ncommand = '{command}'\n{fields}\n"
            );
            checkout.script(
                &command,
                &format!(". tests/suites/lib.sh\n{script}\nclosing"),
            );
        }
        checkout.write("tests/suites.toml", &table);
        let mut git = Command::new("git");
        let created = git.args(["init", "--quiet"]).arg(checkout.path(""));
        assert!(created.status().unwrap().success());
        checkout
    }

    fn path(&self, file: &str) -> std::path::PathBuf {
        self.0.path().join(file)
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.path(file), text).unwrap();
    }

    fn script(&self, file: &str, text: &str) {
        self.write(file, &format!("#!/usr/bin/env bash\n{text}\n"));
        fs::set_permissions(self.path(file), fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// Returns what the scripts have noted since the last call.
    fn events(&self) -> Vec<String> {
        let text = fs::read_to_string(self.path("events")).unwrap_or_default();
        self.write("events", "");
        text.lines().map(str::to_owned).collect()
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_neap-runner"));
        command
            .args(arguments.split_whitespace())
            .current_dir(self.path(""))
            .env_clear()
            .envs(std::env::vars().filter(|(name, _)| {
                ["PATH", "HOME", "NEAP_CACHE", "RUSTUP_HOME", "CARGO_HOME"].contains(&name.as_str())
            }))
            .env("TMPDIR", self.path("tmp"));
        command
    }

    fn run(&self, arguments: &str) -> Run {
        let ended = self.command(arguments).output().unwrap();
        Run {
            code: ended.status.code(),
            output: String::from_utf8([ended.stderr, ended.stdout].concat()).unwrap(),
        }
    }
}

const GATE: &str = "tier = 'gate'";
const NOTE: &str = "echo $NEAP_SUITE $* >>events; check noted true";

fn eventually(condition: impl Fn() -> bool) {
    let met = (0..1200).any(|_| {
        sleep(Duration::from_millis(50));
        condition()
    });
    assert!(met, "not within a minute");
}

/// Returns whether the process whose id is in this file has ended.
fn has_ended(file: &Path) -> bool {
    let id = fs::read_to_string(file).unwrap();
    fs::read_to_string(format!("/proc/{}/stat", id.trim()))
        .map_or(true, |stat| stat.contains(") Z "))
}

const HANG: &str =
    "at_exit 'echo cleaned >>events'; sleep 600 & echo $! >id.new; mv id.new id; wait";

#[test]
fn a_suite_that_hangs_is_stopped_at_its_deadline_and_the_next_one_runs() {
    // With -m, its child has a process group of its own, as a test has under cargo-nextest.
    let script = "at_exit 'echo cleaned >>events'; set -m; sleep 600 & set +m
        echo $! >id; echo 'waiting for Redis'; wait";
    let checkout = Checkout::with(&[
        ("hangs", "tier = 'gate'\ndeadline = 0.1", script),
        ("next", "tier = 'gate'\nafter = ['hangs']", NOTE),
    ]);
    let run = checkout.run("--ci");
    run.ends_with(1, "1 passed, 1 failed, 0 skipped")
        .says("--- tests/run hangs: it had not ended after ")
        .says(" s, and was stopped\nwaiting for Redis\n")
        .says("It was running:");
    assert_eq!(checkout.events(), ["cleaned", "next"]);
    eventually(|| has_ended(&checkout.path("id")));
}

#[test]
fn a_build_does_not_count_towards_the_deadline() {
    let script = "check 'it builds' off_the_clock sleep 14";
    let checkout = Checkout::with(&[("builds", "tier = 'gate'\ndeadline = 0.2", script)]);
    checkout
        .run("builds")
        .ends_with(0, "1 passed, 0 failed, 0 skipped");
}

#[test]
fn a_suite_is_stopped_when_the_runner_is_killed() {
    let checkout = Checkout::with(&[("hangs", GATE, HANG)]);
    let mut command = checkout.command("hangs");
    let mut runner = command.stdout(Stdio::null()).spawn().unwrap();
    eventually(|| checkout.path("id").exists());
    runner.kill().unwrap();
    runner.wait().unwrap();
    eventually(|| has_ended(&checkout.path("id")) && checkout.path("events").exists());
}

#[test]
fn the_last_lines_name_each_failure_and_have_its_cause() {
    let checkout = Checkout::with(&[
        (
            "checks",
            GATE,
            "check 'it scales' sh -c 'seq 100; echo 2 replicas; false'; seq 500",
        ),
        (
            "gives-up",
            GATE,
            "seq 100; echo 'no such image'; give_up 'it is installed'",
        ),
        ("crashes", GATE, "seq 100; echo 'unbound variable'; exit 3"),
        (
            "passes",
            "tier = 'gate'\nafter = ['checks']",
            "seq 500; check fine true",
        ),
    ]);
    let run = checkout.run("--ci");
    run.ends_with(1, "1 passed, 3 failed, 0 skipped")
        .says("--- tests/run checks: it scales\n")
        .says("      100\n      2 replicas\n")
        .says("--- tests/run gives-up: it is installed\n")
        .says("100\nno such image\n")
        .says("--- tests/run crashes: it has ended without its closing line (exit status: 3)\n")
        .says("100\nunbound variable\n");
}

#[test]
fn a_suite_that_runs_no_test_fails() {
    let checkout = Checkout::with(&[("empty", GATE, "")]);
    let run = checkout.run("--ci");
    run.ends_with(1, "0 passed, 1 failed, 0 skipped")
        .says("it has run no test");
}

#[test]
#[ignore = "needs cargo-nextest: tests/run unit"]
fn an_empty_filter_fails_and_a_rust_test_is_found_by_its_name() {
    let of_crate = "check other true; run_tests_of \"$NEAP_SUITE\" --offline";
    let checkout = Checkout::with(&[
        (
            "filtered",
            GATE,
            "check other true; run_rust_tests --offline misspelt",
        ),
        ("unnamed", GATE, of_crate),
        ("named --part", GATE, of_crate),
    ]);
    checkout.write(
        "Cargo.toml",
        "[package]\nname = 'small'\nedition = '2024'\n[lib]\npath = 'lib.rs'",
    );
    let test = |name: &str, body: &str| {
        format!(
            "#[test]\n#[{} = \"needs sh: tests/run named --part\"]\nfn {name}() {{ {body} }}\n",
            "ignore"
        )
    };
    checkout.write(
        "lib.rs",
        &(test("it_passes", "") + &test("it_fails", "panic!(\"the planted cause\")")),
    );

    checkout
        .run("filtered")
        .ends_with(1, "1 passed, 1 failed, 0 skipped")
        .says("no tests to run");
    checkout
        .run("unnamed")
        .ends_with(1, "1 passed, 1 failed, 0 skipped")
        .says("a test names the suite 'unnamed'");
    checkout
        .run("--test it_pass")
        .ends_with(0, "2 passed, 0 failed, 0 skipped");
    checkout
        .run("named --test misspelt")
        .ends_with(1, "1 passed, 1 failed, 0 skipped");
    assert_eq!(checkout.run("--test misspelt").code, Some(2));
    let run = checkout.run("named");
    run.ends_with(1, "2 passed, 1 failed, 0 skipped");
    let summary = run.output.split("=== failures").nth(1).unwrap();
    assert!(
        summary.contains("--- tests/run named --part: small it_fails\n"),
        "{summary}"
    );
    assert!(summary.contains("the planted cause"), "{summary}");
}

#[test]
fn a_missing_need_is_a_skip_which_fails_in_ci_and_when_the_suite_is_named() {
    let needy = "needs = ['no-such-program']";
    let checkout = Checkout::with(&[
        ("small", &format!("tier = 'small'\n{needy}"), NOTE),
        ("gate", &format!("{GATE}\n{needy}"), NOTE),
        (
            "allowed",
            "tier = 'gate'\nmay_skip = ['rare']",
            "check a true; can_run rare no-such-program",
        ),
    ]);
    let reason = "the suite: needs no-such-program";
    checkout
        .run("")
        .ends_with(0, "0 passed, 0 failed, 1 skipped")
        .says(reason);
    checkout
        .run("small")
        .ends_with(1, "0 passed, 1 failed, 1 skipped")
        .says(reason);
    let run = checkout.run("--ci");
    run.ends_with(1, "1 passed, 1 failed, 1 skipped")
        .says(&format!("gate: CI may not skip {reason}"));
    assert!(checkout.events().is_empty());
}

#[test]
fn the_name_of_a_long_suite_skips_its_part_that_lacks_a_peer() {
    let long = "tier = 'changed'\npaths = ['tests/bed']";
    let with_peer = format!("{long}\nneeds = ['NEAP_NO_SUCH_PEER']");
    let checkout = Checkout::with(&[
        ("long --own", long, NOTE),
        ("long --peer", &with_peer, NOTE),
    ]);
    let whole = checkout.run("long");
    whole.ends_with(0, "1 passed, 0 failed, 1 skipped");
    let part = checkout.run("long --peer");
    part.ends_with(1, "0 passed, 1 failed, 1 skipped");
}

#[test]
fn a_path_without_files_is_an_error_also_of_the_gate() {
    let checkout = Checkout::with(&[
        ("gate", GATE, NOTE),
        (
            "long",
            "tier = 'changed'\npaths = ['tests/bed', 'moved/away']",
            NOTE,
        ),
    ]);
    for (arguments, code) in [("--stale", 2), ("changed", 2), ("long", 1), ("--ci", 1)] {
        let run = checkout.run(arguments);
        assert_eq!(
            run.says("the paths of 'long'").says("'moved/away'").code,
            Some(code)
        );
    }
}

#[test]
fn a_suite_is_stale_until_it_passes_as_a_whole_with_its_present_paths() {
    let long = "tier = 'changed'\npaths = ['source*']\ntakes_arguments = true";
    let script = "check works test ! -e broken; [ ! -e lacking ] || leave_out part 'needs root'
        [ ! -e editing ] || echo 9 >source";
    let checkout = Checkout::with(&[
        ("gate", GATE, NOTE),
        ("long", long, script),
        ("peer", &format!("{long}\nneeds = ['NEAP_PEER']"), NOTE),
    ]);
    let stale = || checkout.run("--stale").output;
    checkout.write("source", "1");
    assert_eq!(stale(), "long\n");
    checkout
        .run("--ci")
        .ends_with(0, "1 passed, 0 failed, 0 skipped")
        .says("runs them:\n  long\n");
    checkout
        .run("long --only-some")
        .ends_with(0, "1 passed, 0 failed, 0 skipped");
    assert_eq!(stale(), "long\n");
    checkout
        .run("changed")
        .ends_with(0, "1 passed, 0 failed, 0 skipped");
    checkout.write("other", "1");
    assert_eq!(stale(), "");
    checkout
        .run("changed")
        .ends_with(0, "0 passed, 0 failed, 0 skipped");

    for edited in ["source", "source.new", "tests/suites/1"] {
        let text = fs::read_to_string(checkout.path(edited)).unwrap_or_default();
        checkout.write(edited, &(text + "\n"));
        assert_eq!(stale(), "long\n", "{edited}");
        checkout.run("changed");
        assert_eq!(stale(), "", "{edited}");
    }
    for fault in ["broken", "lacking", "editing"] {
        checkout.write(fault, "");
        checkout.run("long");
        assert_eq!(stale(), "long\n", "{fault}");
        fs::remove_file(checkout.path(fault)).unwrap();
    }
}

#[test]
fn options_select_parts_and_other_words_go_to_the_suite() {
    let open = "tier = 'gate'\ntakes_arguments = true";
    let checkout = Checkout::with(&[
        ("plain", GATE, NOTE),
        ("long --a", open, NOTE),
        ("long --b --disk=x", GATE, NOTE),
        ("long --b --disk=y", GATE, NOTE),
        ("long --rare", "tier = 'named'", NOTE),
    ]);
    for (arguments, ran) in [
        ("long", "long --a, long --b --disk=x, long --b --disk=y"),
        ("long --rare plain", "long --rare, plain"),
        ("long --b --a --disk=y", "long --a, long --b --disk=y"),
        ("long --a 5 plain", "long --a 5, plain"),
        ("plain tpyo", ""),
        ("tpyo", ""),
        ("long --disk=x", ""),
    ] {
        let run = checkout.run(arguments);
        assert_eq!(checkout.events().join(", "), ran, "{arguments}");
        assert_eq!(run.code == Some(2), ran.is_empty(), "{}", run.output);
    }
}

#[test]
#[ignore = "needs bed: tests/run unit"]
fn neighbours_share_their_bed_unless_one_has_failed() {
    let [one, two] = ["one", "two --nodes 2"].map(|bed| format!("{GATE}\nbed = '{bed}'"));
    let checkout = Checkout::with(&[
        ("a", &one, NOTE),
        (
            "b",
            &one,
            "echo $NEAP_SUITE on $NEAP_BED >>events; check works false",
        ),
        ("c", &one, NOTE),
        ("d", &two, NOTE),
    ]);
    checkout
        .run("--ci")
        .ends_with(1, "3 passed, 1 failed, 0 skipped");
    let events = "up --name one, a, b on one, down one, up --name one, c, down one, up --name two --nodes 2, d, down two";
    assert_eq!(checkout.events().join(", "), events);

    checkout.script("tests/bed/up", "echo 'etcd does not start'; exit 1");
    let run = checkout.run("d");
    run.ends_with(1, "0 passed, 1 failed, 0 skipped")
        .says("its bed has not started\netcd does not start");
}

#[test]
fn no_suite_runs_after_an_essential_one_has_failed() {
    let checkout = Checkout::with(&[
        (
            "setup",
            "tier = 'gate'\nessential = true",
            "check 'it builds' false",
        ),
        ("other", GATE, NOTE),
    ]);
    checkout
        .run("--ci")
        .ends_with(1, "0 passed, 1 failed, 0 skipped");
    assert!(checkout.events().is_empty());
}

#[test]
fn a_wrong_table_gets_an_error_that_names_the_field() {
    for (fields, error) in [
        (
            "tier = 'nightly'",
            "expected one of `small`, `gate`, `changed`, `named`",
        ),
        ("tier = 'gate'\ndead_line = 1", "unknown field `dead_line`"),
        (
            "tier = 'gate'\ndeadline = -1",
            "deadline is -1; allowed are",
        ),
        (
            "tier = 'gate'\nafter = ['later']",
            "the suite 'first': after has 'later'",
        ),
        ("tier = 'changed'", "needs paths"),
    ] {
        let run = Checkout::with(&[("first", fields, ""), ("later", GATE, "")]).run("--list");
        assert_eq!(run.says(error).code, Some(2));
    }
}
