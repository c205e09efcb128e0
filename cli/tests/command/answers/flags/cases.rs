//! The case of each flag.

use std::time::Duration;

/// What a flag does.
#[derive(Clone, Copy, Debug)]
pub(super) enum Effect {
    /// There are requests, and each has this text.
    InAllRequests(&'static str),
    /// A request has this text, and none has without the flag.
    InARequest(&'static str),
    /// The output or the exit code changes.
    InOutput,
    /// The output has this text, and lacks it without the flag.
    Prints(&'static str),
    /// The requests change.
    InRequests,
    /// The run lasts at least this long.
    Lasts(Duration),
    /// It needs more than these fakes, and the test with this file and name fails if the flag is ignored.
    TestedIn(&'static str, &'static str),
}
use Effect::{InARequest, InAllRequests, InOutput, InRequests, Lasts, Prints, TestedIn};

/// The value of a flag, other arguments in place of the required ones, and its effect.
type Case = (&'static str, Option<&'static str>, Effect);

const ASKING: &str = "tests/command/asking.rs";
const SIMULATOR: &str = "simulator/tests/simulator/flags.rs";
const FROM_CLUSTER: &str = "--filename=queried.yaml --load=prometheus --since=10m";
const WITH_HISTORY: &str = "--context=keda --prometheus=SERVER/direct";

fn tested_in(file: &'static str, test: &'static str) -> Case {
    ("", None, TestedIn(file, test))
}

/// The arguments without which a command does not run.
pub(super) fn required(command: &str) -> &'static str {
    match command {
        "adopt" => "--all",
        "explain" => "web",
        "metrics" => "web-0 --port=80",
        "migrate namespace" => "shop",
        "migrate restore" => "saved.json",
        _ => "",
    }
}

pub(super) fn case(command: &str, flag: &str) -> Option<Case> {
    let queries_only = matches!(
        command,
        "ui" | "explain" | "get" | "top" | "size" | "diff" | "status"
    );
    Some(match (command, flag) {
        ("simulate" | "tune", "filename") => (
            "missing.yaml",
            Some("--load=generate:constant,value=1,for=1h"),
            InOutput,
        ),
        // The simulator's own test has a stand-in for the way into a cluster.
        ("simulate" | "tune", "context") => ("other", Some(FROM_CLUSTER), InAllRequests("/other/")),
        ("simulate" | "tune", "kubeconfig") => {
            ("named", Some(FROM_CLUSTER), InAllRequests("/named/"))
        }
        // These two also fail for a flag that has no case in them.
        ("simulate", _) => tested_in(
            SIMULATOR,
            "each_flag_of_simulate_has_its_effect_or_is_refused",
        ),
        ("tune", _) => tested_in(SIMULATOR, "each_flag_of_tune_has_its_effect_or_is_refused"),
        ("up", "json" | "state") => {
            tested_in(ASKING, "a_removed_scaled_object_restores_the_replicas")
        }
        ("up", "http") => tested_in(
            ASKING,
            "the_api_needs_the_token_of_the_page_and_refuses_a_foreign_host",
        ),
        ("up", "reversal-hold") => tested_in(ASKING, "the_way_back_waits_for_the_reversal_hold"),
        ("up", "plain") => tested_in(
            "tests/command/quickstart.rs",
            "an_awkward_manifest_stays_text_in_the_plain_output",
        ),
        ("ui", "port" | "no-browser") => tested_in(
            "tests/command/browser.rs",
            "the_flags_choose_the_port_and_keep_the_browser_closed",
        ),
        ("get" | "top", "watch") => tested_in(ASKING, "the_commands_show_the_running_workloads"),
        ("metrics", "max-time") => tested_in(
            "tests/command/metrics.rs",
            "a_server_is_read_for_the_window_or_until_the_limit",
        ),
        ("review", "prometheus-label") => {
            ("cluster=flagged", Some(WITH_HISTORY), InARequest("flagged"))
        }
        ("review", "prometheus-header") => (
            "X-Scope-OrgID:flagged",
            Some(WITH_HISTORY),
            InARequest("flagged"),
        ),
        // --all-namespaces is the default, and is refused beside a namespace.
        ("review", "since" | "until" | "step" | "html" | "all-namespaces") => tested_in(
            "tests/command/answers/review.rs",
            "each_flag_has_its_effect_or_is_refused",
        ),
        ("migrate check" | "migrate namespace", "allow-unchecked") => (
            "",
            Some("REQUIRED --context=keda --server=SERVER/direct"),
            Prints("Not checked: ScaledJob shop/unreported"),
        ),
        ("cleanup", "force") => (
            "",
            Some("--before-uninstall --namespace=neap --context=failing"),
            Prints("neap-coordinator: scaled to 0"),
        ),
        ("lint", "strict") => ("", Some("warned.yaml"), InOutput),

        (_, "context") => ("other", None, InAllRequests("/other/")),
        (_, "kubeconfig") => ("named", None, InAllRequests("/named/")),
        (_, "local") => ("up", None, InAllRequests("/local/")),
        (_, "server") if queries_only => ("SERVER/direct", None, InAllRequests("/direct/")),
        (_, "server") => ("SERVER/direct", None, InARequest("/direct/")),
        ("ui", "namespace") => ("flagged", None, InOutput),
        (_, "namespace" | "neap-namespace") => ("flagged", None, InARequest("flagged")),
        ("doctor", "neap-token") => (
            "flagged",
            Some("--namespace=neap --kubeconfig=named"),
            InARequest("flagged"),
        ),
        ("migrate namespace", "neap-token") => (
            "flagged",
            Some("shop --neap-namespace=neap"),
            InARequest("flagged"),
        ),
        (_, "neap-token") => (
            "flagged",
            Some("REQUIRED --neap-namespace=neap"),
            InARequest("flagged"),
        ),

        (_, "all-namespaces" | "hpas" | "jobs") => ("", None, InRequests),
        ("get" | "diff", "selector") => ("app=other", None, InOutput),
        ("metrics", "selector") => ("app=flagged", Some("--port=80"), InARequest("flagged")),
        (_, "selector") => ("app=flagged", None, InARequest("flagged")),
        ("handback", "output") => ("json", Some("--hpas"), InOutput),
        (_, "output") => ("json", None, InOutput),
        (_, "no-headers") => ("", None, InOutput),
        ("takeback", "dry-run") => ("", Some("--force"), InOutput),
        ("adopt", "dry-run") => ("", Some("--all --force"), InARequest("dryRun")),
        (_, "dry-run") => ("", None, InARequest("dryRun")),
        ("migrate namespace", "force") => ("", Some("shop --back"), InRequests),
        (_, "force") => ("", None, InRequests),

        ("adopt", "all") => ("", Some(""), InRequests),
        ("adopt", "standby") => ("false", Some("--all --output=json"), InOutput),
        ("cleanup", "bypass") => ("", None, InRequests),
        ("cleanup", "before-uninstall") => ("", Some("--namespace=neap"), InRequests),
        ("cleanup", "hook") => (
            "flagged",
            Some("--before-uninstall --namespace=neap"),
            InARequest("flagged"),
        ),
        ("doctor", "values") => ("missing.yaml", None, InOutput),
        // On a busy machine, the first round of checks can use up the time, so the requests may be the same.
        ("doctor", "wait") => ("3s", None, Lasts(Duration::from_secs(3))),
        ("doctor", "least-privilege") => ("", None, InOutput),
        ("explain", "changes") => ("0", None, InOutput),
        ("lint", "filename") => ("warned.yaml", None, InOutput),
        ("lint", "cluster") => ("", Some("warned.yaml"), InRequests),
        ("lint", "vpa") => ("", None, InARequest("verticalpodautoscalers")),
        ("metrics", "url") => ("SERVER/direct/metrics", Some(""), InAllRequests("/direct/")),
        ("metrics", "file") => ("metrics.txt", Some(""), InOutput),
        ("metrics", "port") => ("81", Some("web-0"), InARequest(":81/")),
        ("metrics", "path") => ("/flagged", None, InARequest("flagged")),
        ("metrics", "query") => ("sum(up)", Some("--file=metrics.txt"), InOutput),
        ("metrics", "preset") => ("vllm", Some("web-0"), InARequest(":8000/")),
        ("metrics", "list") => ("", Some("--file=metrics.txt --preset=vllm"), InOutput),
        ("migrate check", "save") => ("flagged.json", None, InOutput),
        ("migrate namespace", "back") => ("", None, InRequests),
        ("pause", "reason") => ("flagged", None, InARequest("flagged")),
        ("review", "prometheus") => ("no address", None, InOutput),
        ("size", "patch") => ("", Some("web"), InRequests),
        ("top", "sort-by") => ("memory", None, InARequest("sort=memory")),
        ("top", "limit") => ("7", None, InARequest("limit=7")),
        _ => return None,
    })
}
