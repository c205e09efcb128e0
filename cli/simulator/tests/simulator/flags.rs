//! Each flag of `neap simulate` and `neap tune` has its effect, or the command refuses it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use clap::CommandFactory;
use serde_json::{Value, json};

use self::Expected::{Asks, Effect, Refused};
use crate::command::{Command, hpa_on, rabbitmq, run_on, scaled_object};
use crate::prometheus::{Requests, server};

#[derive(Clone, Copy, Debug)]
enum Expected {
    /// With the flag, the command prints, asks for or writes something else than without it.
    Effect,
    /// With the flag, a query has this text. For a command that depends on the time without it.
    Asks(&'static str),
    /// The command works without the flag. With it, it fails and names the flag.
    Refused,
}

/// The manifest and the other flags, the flag with its value, and what it does there. A word in capitals is replaced
/// as in [`Setup::expand`].
type Case = (&'static str, &'static str, Expected);

#[rustfmt::skip]
const OF_BOTH: &[Case] = &[
    ("both SINE", "--name api", Effect),
    ("api SINE", "--name other", Refused),
    ("api", "--load generate:constant,value=1", Effect),
    ("api SINE", "--pods ready=1m", Effect),
    ("api SINE", "--pods grace=1s", Refused),
    ("api SINE", "--pods cpu=1", Refused),
    ("api SINE", "--pods cpu-limit=1", Refused),
    ("api SINE", "--pods ready=1s,ready=2s", Refused),
    ("queue ARRIVALS", "--queue seed=2", Effect),
    ("queue ARRIVALS", "--queue commit=1s", Refused),
    ("queue ARRIVALS", "--max-wait 5s", Effect),
    ("queues ARRIVALS --load generate:constant,value=1,for=10m,name=s1-rabbitmq", "--trigger S0-RabbitMQ", Effect),
    ("api SINE", "--trigger other", Refused),
    ("formula SINE", "--trigger hits", Refused),
    ("cpu SINE --pods cpu=100", "--requests time=10ms --max-latency 1s", Effect),
    ("api REQUESTS", "--reads Prometheus=in-flight", Effect),
    ("api REQUESTS --reads prometheus=in-flight", "--reads s0-prometheus=rate:1m", Refused),
    ("api SINE", "--reads prometheus=in-flight", Refused),
    ("api SINE --requests time=10ms", "--max-latency 20ms", Effect),
    ("api SINE", "--max-latency 20ms", Refused),
    ("api SINE", "--replicas 50", Effect),
    ("api SINE", "--pace 2m", Effect),
    ("api SINE --keda", "--pace 2m", Refused),
    ("cpu SINE --pods cpu=100", "--keda", Effect),
    ("hpa SINE --pods cpu=100", "--hpa-timing scrape=1m", Effect),
    ("api SINE --keda", "--hpa-timing phase=14s", Effect),
    ("api SINE --keda", "--hpa-timing scrape=1m", Refused),
    ("api SINE", "--hpa-timing phase=14s", Refused),
    ("cpu SINE --pods cpu=100", "--cpu-window 2m", Effect),
    ("hpa SINE --pods cpu=100", "--cpu-window 2m", Refused),
    ("api SINE", "--cpu-window 2m", Refused),
    ("api SINE", "--target prometheus=7", Effect),
    ("api SINE --target prometheus=7", "--target s0-prometheus=8", Refused),
    ("cpu SINE --pods cpu=100", "--target cpu=7", Refused),
    ("api QUERIED", "--query other", Effect),
    ("api SINE", "--query other", Refused),
    ("api --load prometheus:URL --to 1790814000 --step 10m", "--from 1790813000", Effect),
    ("api SINE", "--from 1790813000", Refused),
    ("api --load prometheus:URL --since 20m", "--to 1790814000", Asks("end=1790814000")),
    ("api SINE", "--to 1790814000", Refused),
    ("api --load prometheus:URL --to 1790814000 --step 10m", "--since 20m", Effect),
    ("api SINE", "--since 20m", Refused),
    ("api QUERIED", "--step 2m", Effect),
    ("api SINE", "--step 2m", Refused),
    ("api --load prometheus --to 1790814000 --since 10m", "--prometheus URL", Effect),
    ("api QUERIED", "--prometheus URL", Refused),
    ("api SINE", "--prometheus URL", Refused),
    ("api QUERIED", "--prometheus-header A:1", Effect),
    ("api SINE", "--prometheus-header A:1", Refused),
    ("api --load prometheus", "--context west", Effect),
    ("api QUERIED", "--context west", Refused),
    ("api SINE", "--context west", Refused),
    ("api --load prometheus", "--kubeconfig west", Effect),
    ("api QUERIED", "--kubeconfig west", Refused),
    ("api SINE", "--kubeconfig west", Refused),
    ("api --load DIR/pods.csv", "--load-column a", Effect),
    ("api --load DIR/plain.csv", "--load-column a", Refused),
    ("api SINE", "--load-column value", Refused),
    ("api --load DIR/pods.csv", "--load-sum", Effect),
    ("api --load DIR/plain.csv", "--load-sum", Refused),
    ("api --load DIR/long.csv --load-sum", "--load-series line", Effect),
    ("api --load DIR/plain.csv", "--load-series line", Refused),
    ("api --load DIR/long.csv --load-column hits", "--load-repeated-time sum", Effect),
    ("api SINE", "--load-repeated-time sum", Refused),
    ("api --load DIR/night.csv", "--load-zone Asia/Tokyo", Effect),
    ("api --load DIR/plain.csv", "--load-zone Asia/Tokyo", Refused),
    ("api --load DIR/night.csv --load-zone Europe/Berlin", "--load-repeated-hour first", Effect),
    ("api --load DIR/night.csv", "--load-repeated-hour first", Refused),
    ("api --load DIR/open.csv --load-decimal point", "--load-dates dmy", Effect),
    ("api --load DIR/night.csv", "--load-dates dmy", Refused),
    ("api --load DIR/open.csv --load-dates dmy", "--load-decimal point", Effect),
    ("api SINE", "--load-decimal point", Refused),
    ("api --load DIR/plain.csv", "--load-unit hits=2", Effect),
    ("api --load DIR/plain.csv", "--load-unit ms=2", Refused),
    ("api SINE", "--output text", Effect),
];

#[rustfmt::skip]
const OF_SIMULATE: &[Case] = &[
    ("api SINE", "--trigger prometheus", Refused),
    ("api SINE", "--against DIR/formula", Effect),
    ("api SINE", "--against-hpa", Effect),
    ("api SINE --keda", "--against-hpa", Refused),
    ("api SINE", "--forecast 1m", Effect),
    ("api SINE --output csv", "--forecast 1m", Refused),
    ("api SINE", "--chart DIR/chart.svg", Effect),
];

#[rustfmt::skip]
const OF_TUNE: &[Case] = &[
    ("api SINE", "--capacity 300", Effect),
    ("queue ARRIVALS", "--capacity 300", Refused),
    ("api SINE", "--max-under 50", Effect),
    ("queue ARRIVALS", "--max-under 50", Refused),
    ("queue SINE", "--not-a-backlog", Effect),
    ("api SINE", "--not-a-backlog", Refused),
];

const LOADS: [(&str, &str); 5] = [
    ("plain.csv", "time,hits\n0,200\n300,400\n"),
    ("pods.csv", "time,a,b\n0,200,100\n300,400,100\n"),
    (
        "long.csv",
        "time,line,hits\n0,1,100\n0,2,200\n300,1,300\n300,2,400\n",
    ),
    (
        "night.csv",
        "time,hits\n2027-10-31 01:55,200\n2027-10-31 02:00,400\n",
    ),
    (
        "open.csv",
        "time;hits\n03/04/2027 09:00;1,200\n03/04/2027 09:05;1,400\n",
    ),
];

fn manifests() -> [(&'static str, Value); 7] {
    // As a Service, the address is not looked up on this machine.
    let metadata = json!({"serverAddress": "monitoring/prometheus:9090", "query": "sum(rate(hits[1m]))", "threshold": "100"});
    let mut api = scaled_object("prometheus", metadata);
    api["metadata"]["name"] = json!("api");
    let mut formula = api.clone();
    formula["spec"]["triggers"][0]["name"] = json!("hits");
    formula["spec"]["advanced"] =
        json!({"scalingModifiers": {"formula": "hits * 2", "target": "100"}});
    let mut cpu = scaled_object("cpu", json!({"value": "50"}));
    cpu["spec"]["triggers"][0]["metricType"] = json!("Utilization");
    let mut queues = rabbitmq(5);
    let trigger = queues["spec"]["triggers"][0].take();
    queues["spec"]["triggers"] = json!([trigger, trigger]);
    [
        (
            "both",
            json!({"apiVersion": "v1", "kind": "List", "items": [api, cpu]}),
        ),
        ("api", api),
        ("formula", formula),
        ("cpu", cpu),
        ("hpa", hpa_on(&["cpu"])),
        ("queue", rabbitmq(5)),
        ("queues", queues),
    ]
}

struct Setup {
    folder: tempfile::TempDir,
    url: String,
    requests: Requests,
}

impl Setup {
    async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        for (name, manifest) in manifests() {
            std::fs::write(folder.path().join(name), manifest.to_string()).unwrap();
        }
        for (name, text) in LOADS {
            std::fs::write(folder.path().join(name), text).unwrap();
        }
        let (url, requests) = server().await;
        Self {
            folder,
            url,
            requests,
        }
    }

    fn expand(&self, flags: &str) -> String {
        let words = [
            ("REQUESTS", "SINE --requests time=10ms --max-latency 1s"),
            (
                "SINE",
                "--load generate:sine,low=100,high=900,period=5m,for=10m,step=1s",
            ),
            (
                "ARRIVALS",
                "--load generate:constant,value=20,for=10m,name=arrivals --pods time-per-message=200ms",
            ),
            (
                "QUERIED",
                "--load prometheus:URL --to 1790814000 --since 10m",
            ),
            ("URL", &self.url),
            ("DIR", self.folder.path().to_str().unwrap()),
        ];
        let replace = |text: String, (word, meaning): (&str, &str)| text.replace(word, meaning);
        words.into_iter().fold(flags.to_owned(), replace)
    }

    /// Returns the output or the error, with the queries and whether there is a chart.
    fn run(&self, command: &str, line: &str) -> Result<String, String> {
        let (manifest, flags) = line.split_once(' ').unwrap_or((line, ""));
        let format = if flags.contains("--output") {
            ""
        } else {
            " -o json"
        };
        let line = format!("{command}{format} {}", self.expand(flags));
        let result = run_on(&self.folder.path().join(manifest), line.trim());
        // What a run left behind, also one that failed, would pass for the effect of the next flag.
        let has_chart = std::fs::remove_file(self.folder.path().join("chart.svg")).is_ok();
        let requests = std::mem::take(&mut *self.requests.lock().unwrap());
        let mut output = result?;
        write!(output, "{has_chart} {requests:?}").unwrap();
        Ok(output)
    }

    fn check(&self, command: &str, own: &[Case]) {
        // Each case has the manifest.
        let mut with_effect = BTreeSet::from(["filename"]);
        let (mut baselines, mut faults) = (BTreeMap::new(), Vec::new());
        for &(line, flag, expected) in OF_BOTH.iter().chain(own) {
            let baseline = baselines.entry(line).or_insert_with(|| {
                let first = self.run(command, line);
                // Otherwise any flag would seem to change something.
                if !matches!(expected, Asks(_)) {
                    assert_eq!(self.run(command, line), first, "{line}");
                }
                first
            });
            let without = baseline.clone();
            let with = self.run(command, &format!("{line} {flag}"));
            let name = flag.split(' ').next().unwrap();
            let is_right = match (expected, &with) {
                (Effect, Ok(_)) => with != without,
                (Effect, Err(error)) => error.contains("no cluster in") && with != without,
                (Asks(text), Ok(output)) => output.contains(text),
                (Asks(_), Err(_)) | (Refused, Ok(_)) => false,
                (Refused, Err(error)) => {
                    without.is_ok() && error.contains(name.trim_start_matches('-'))
                }
            };
            if !is_right {
                faults.push(format!(
                    "{line} {flag}: {expected:?}: {:?}",
                    [without.err(), with.err()]
                ));
            }
            if !matches!(expected, Refused) {
                with_effect.insert(name.trim_start_matches('-'));
            }
        }
        assert!(faults.is_empty(), "{faults:#?}");
        let definition = Command::command();
        let flags = definition.find_subcommand(command).unwrap().get_arguments();
        let flags = BTreeSet::from_iter(flags.filter_map(clap::Arg::get_long));
        assert_eq!(with_effect, flags, "each flag needs a case");
    }
}

async fn check(command: &'static str, own: &'static [Case]) {
    let setup = Setup::new().await;
    let checking = tokio::task::spawn_blocking(move || setup.check(command, own));
    checking.await.unwrap();
}

#[tokio::test]
async fn each_flag_of_simulate_has_its_effect_or_is_refused() {
    check("simulate", OF_SIMULATE).await;
}

#[tokio::test]
async fn each_flag_of_tune_has_its_effect_or_is_refused() {
    check("tune", OF_TUNE).await;
}
