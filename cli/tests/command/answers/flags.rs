//! Each flag of each command has its effect. The flags come from clap, so a new one fails here until it has a case.

mod cases;
mod fakes;

use std::collections::{HashMap, HashSet};
use std::time::Instant;

use self::cases::Effect::{
    InARequest, InAllRequests, InOutput, InRequests, Lasts, Prints, TestedIn,
};
use self::cases::{case, required};
use self::fakes::{Fakes, Run};

/// Returns each command that has no subcommands, with its name. The hidden programs of the examples are left out.
fn leaves(command: &clap::Command, path: &str) -> Vec<(String, clap::Command)> {
    if !command.has_subcommands() {
        return vec![(path.trim().to_owned(), command.clone())];
    }
    assert_eq!(
        command.get_arguments().count(),
        0,
        "the flags of {path:?} would be inherited"
    );
    let inner = command.get_subcommands().filter(|one| !one.is_hide_set());
    inner
        .flat_map(|one| leaves(one, &format!("{path} {}", one.get_name())))
        .collect()
}

/// Fails unless `file` uses the flag, and has a test of this name that is not ignored.
fn check_test(file: &str, test: &str, flag: &str) -> Result<(), String> {
    let text = std::fs::read_to_string(file).map_err(|error| format!("{file}: {error}"))?;
    let heads = ["#[test]\nfn", "#[tokio::test]\nasync fn"];
    if !heads
        .iter()
        .any(|head| text.contains(&format!("{head} {test}(")))
    {
        return Err(format!("{file} has no test {test}"));
    }
    let is_used = text.contains(&format!("--{flag}"));
    is_used
        .then_some(())
        .ok_or(format!("{file} does not use it"))
}

/// Runs the cases. Each run starts a large program, so a run without a flag is made only for a case that reads it.
struct Checks {
    fakes: Fakes,
    /// The runs without a flag, by their arguments.
    baselines: HashMap<Vec<String>, Run>,
    /// The arguments of those that are known to give the same again.
    steady: HashSet<Vec<String>>,
}

impl Checks {
    fn baseline(&mut self, words: &[String]) -> &Run {
        let entry = self.baselines.entry(words.to_vec());
        entry.or_insert_with(|| self.fakes.run(words, &[]))
    }

    /// As [`Self::baseline`], and repeats the run. If the two differed, any flag would seem to change something.
    fn steady_baseline(&mut self, words: &[String]) -> &Run {
        if self.steady.insert(words.to_vec()) {
            let again = self.fakes.run(words, &[]);
            assert_eq!(self.baseline(words), &again, "neap {}", words.join(" "));
        }
        self.baseline(words)
    }

    /// Returns why the flag lacks its effect.
    fn check(&mut self, command: &str, flag: &str) -> Result<(), String> {
        let (value, others, effect) = case(command, flag).ok_or("it has no case")?;
        if let TestedIn(file, test) = effect {
            return check_test(file, test, flag);
        }
        let others = others
            .unwrap_or("REQUIRED")
            .replace("REQUIRED", required(command));
        let plain = words(&format!("{command} {others}"));
        let mut flagged = plain.clone();
        flagged.push(format!("--{flag}={value}").trim_end_matches('=').to_owned());
        let began = Instant::now();
        let with = self.fakes.run(&flagged, &[]);
        if with.output.contains("has no effect") || with.output.contains("Usage:") {
            return Err(format!("its case is refused: {}", with.output));
        }
        let has = |run: &Run, text| {
            run.requests
                .iter()
                .filter(|request| request.contains(text))
                .count()
        };
        let has_effect = match effect {
            InAllRequests(text) => {
                !with.requests.is_empty() && has(&with, text) == with.requests.len()
            }
            InARequest(text) => has(&with, text) > 0 && has(self.baseline(&plain), text) == 0,
            InOutput => with.output != self.steady_baseline(&plain).output,
            Prints(text) => {
                with.output.contains(text) && !self.baseline(&plain).output.contains(text)
            }
            InRequests => with.requests != self.steady_baseline(&plain).requests,
            Lasts(least) => began.elapsed() >= least,
            TestedIn(..) => unreachable!(),
        };
        has_effect
            .then_some(())
            .ok_or(format!("it lacks {effect:?}: {with:#?}"))
    }
}

/// The commands have several tests, so that these run side by side.
#[derive(Clone, Copy, PartialEq)]
enum Group {
    Queries,
    Advice,
    Handovers,
    Others,
}

impl Group {
    fn of(command: &str) -> Self {
        match command {
            "ui" | "explain" | "get" | "top" | "size" | "diff" | "status" => Self::Queries,
            "review" | "lint" | "doctor" => Self::Advice,
            "adopt" | "handback" | "takeback" | "pause" | "resume" => Self::Handovers,
            _ => Self::Others,
        }
    }

    fn assert_effects(self) {
        let mut checks = Checks {
            fakes: Fakes::start(),
            baselines: HashMap::new(),
            steady: HashSet::new(),
        };
        let mut faults = Vec::new();
        let commands = leaves(&neap::command(), "");
        for (name, command) in commands.iter().filter(|(name, _)| Self::of(name) == self) {
            for flag in command.get_arguments().filter_map(clap::Arg::get_long) {
                let fault = checks.check(name, flag).err();
                faults.extend(fault.map(|fault| format!("neap {name} --{flag}: {fault}")));
            }
        }
        assert!(faults.is_empty(), "{}", faults.join("\n"));
    }
}

#[test]
fn each_flag_of_a_query_has_its_effect() {
    Group::Queries.assert_effects();
}

#[test]
fn each_flag_of_a_command_that_advises_has_its_effect() {
    Group::Advice.assert_effects();
}

#[test]
fn each_flag_of_a_command_that_hands_over_has_its_effect() {
    Group::Handovers.assert_effects();
}

#[test]
fn each_flag_of_any_other_command_has_its_effect() {
    Group::Others.assert_effects();
}

fn words(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}

#[test]
fn a_refused_flag_sends_no_request() {
    let fakes = Fakes::start();
    for (line, refusal) in [
        ("pause --local=up", "unexpected argument '--local'"),
        ("resume --local=up", "unexpected argument '--local'"),
        ("adopt web --local=up", "unexpected argument '--local'"),
        ("takeback --local=up", "unexpected argument '--local'"),
        ("migrate check --local=up", "unexpected argument '--local'"),
        ("migrate check -n shop", "unexpected argument '-n'"),
        (
            "pause -A -n shop",
            "error: --namespace has no effect with --all-namespaces",
        ),
    ] {
        let run = fakes.run(&words(line), &[]);
        assert!(
            run.output.starts_with("exit status: 1\n") && run.output.contains(refusal),
            "{line}: {run:?}"
        );
        assert_eq!(run.requests, [""; 0], "{line}");
    }
    let run = fakes.run(
        &words("get --neap-namespace=neap"),
        &[("KUBECONFIG", ""), ("HOME", ".")],
    );
    assert!(
        run.output
            .contains("--neap-namespace has no effect without a kubeconfig"),
        "{run:?}"
    );
}

#[test]
fn a_variable_that_a_command_has_no_use_for_changes_nothing() {
    let fakes = Fakes::start();
    let elsewhere = format!("{}/elsewhere", fakes.address);
    let server = ("NEAP_SERVER", &*elsewhere);
    let (namespace, token) = (("NEAP_NAMESPACE", "elsewhere"), ("NEAP_TOKEN", "elsewhere"));
    for (line, variables) in [
        ("get --local=up", &[server, namespace][..]),
        ("get --server=SERVER/direct", &[namespace]),
        ("resume", &[server, token]),
        ("adopt web --output=json", &[server, namespace, token]),
        ("lint warned.yaml", &[server, namespace, token]),
    ] {
        let plain = fakes.run(&words(line), &[]);
        assert!(!plain.output.contains("Usage:"), "{line}: {plain:?}");
        assert_eq!(fakes.run(&words(line), variables), plain, "{line}");
    }
}
