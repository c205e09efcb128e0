//! Two equal Deployments get the same requests. The HPA controller scales one of them, and Neap the other.
//!
//! `load twins` is run by tests/load/twins, which describes the options. `--check` only reads them and the trace.

mod arrivals;
mod twin;

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use arrivals::{LOADS, WARM_UP};
use jiff::Timestamp;
use neap_e2e::Bed;
use neap_load::figure;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use twin::{Scaler, Twin};

const MINUTE: Duration = Duration::from_secs(60);
/// The loads over which the pods are compared. After a step, whoever is sooner has more.
const COMPARED: [&str; 3] = ["steady", "spiky", "trace"];
/// Beyond this share of all processors in a minute, the pods no longer get the CPU time that their requests need.
const MAX_BUSY_PERCENT: f64 = 90.0;

struct Options {
    loads: Vec<String>,
    minutes: u32,
    scaler: Scaler,
    only_check: bool,
}

impl Options {
    fn parse() -> Result<Self> {
        let mut options = Self {
            loads: LOADS.map(str::to_owned).into(),
            minutes: 15,
            scaler: Scaler::AdoptedHpa,
            only_check: false,
        };
        if std::env::var_os("NEAP_TRACES").is_none_or(|folder| folder.is_empty()) {
            options.loads.retain(|load| load != "trace");
        }
        let mut arguments = crate::arguments();
        while let Some(option) = arguments.next() {
            match option.as_str() {
                "--check" => options.only_check = true,
                "--scaled-object" => options.scaler = Scaler::ScaledObject,
                "--loads" => {
                    let list = arguments.next().unwrap_or_default();
                    options.loads = list.split(',').map(str::to_owned).collect();
                }
                "--minutes" => {
                    let text = arguments.next().unwrap_or_default();
                    let minutes = text.parse().ok().filter(|n| (1..=60).contains(n));
                    options.minutes = minutes
                        .with_context(|| format!("--minutes is {text:?}; allowed are 1 to 60"))?;
                }
                _ => bail!(
                    "unknown option {option:?}; allowed are --loads LIST, --minutes N and --scaled-object"
                ),
            }
        }
        Ok(options)
    }
}

#[tokio::main]
pub(crate) async fn main() -> Result<()> {
    let options = Options::parse()?;
    let mut loads = Vec::new();
    for load in &options.loads {
        loads.push((load.as_str(), arrivals::of(load, options.minutes * MINUTE)?));
    }
    if options.only_check {
        return Ok(());
    }
    let bed = Bed::connect().await?;
    let (mut of_hpa, mut of_neap) = (0.0, 0.0);
    for (load, arrivals) in &loads {
        let pods = Box::pin(compare(&bed, &options, load, arrivals)).await;
        let (hpa, neap) = pods.with_context(|| format!("no result for the load {load}"))?;
        figure(&format!("twins_{load}_pods_vs_hpa"), neap / hpa, "times");
        if COMPARED.contains(load) {
            of_hpa += hpa;
            of_neap += neap;
        }
    }
    let has_run = |name: &&str| loads.iter().any(|(load, _)| load == name);
    if COMPARED.iter().all(has_run) {
        println!("figure twins_pods_vs_hpa {:.3} times", of_neap / of_hpa);
    } else {
        eprintln!("twins_pods_vs_hpa needs NEAP_TRACES and the loads {COMPARED:?}");
    }
    Ok(())
}

/// Runs one load on new twins, and prints their figures. Returns the mean pods under the controller and under Neap.
async fn compare(
    bed: &Bed,
    options: &Options,
    load: &str,
    arrivals: &[Duration],
) -> Result<(f64, f64)> {
    eprintln!("{load}: {} requests for each twin", arrivals.len());
    let namespace = format!("twins-{load}");
    bed.namespace(&namespace).await?;
    let hpa = Twin::start(bed, &namespace, Scaler::Controller).await?;
    let neap = Twin::start(bed, &namespace, options.scaler).await?;

    let (began, from) = (Instant::now(), Timestamp::now() + WARM_UP);
    let supervise = async {
        // Until then, metrics-server has values of idle pods.
        sleep(MINUTE).await;
        let scaling = async { tokio::try_join!(hpa.autoscale(), neap.autoscale()) };
        let in_time = timeout_at(began + WARM_UP, Box::pin(scaling)).await;
        in_time.context("the autoscalers did not start within the warm-up")??;
        sleep_until(began + WARM_UP).await;
        busiest_minute(options.minutes).await
    };
    let (hpa_times, neap_times, busy) = tokio::try_join!(
        hpa.send(began, arrivals),
        neap.send(began, arrivals),
        supervise
    )?;

    let measured = from..from + options.minutes * MINUTE;
    let hpa = hpa.outcome(&measured, &hpa_times)?;
    let neap = neap.outcome(&measured, &neap_times)?;
    hpa.print(&format!("twins_{load}_hpa"));
    neap.print(&format!("twins_{load}_neap"));
    figure(&format!("twins_{load}_busiest_minute"), busy, "percent");
    bed.drop_namespace(&namespace).await;
    Ok((hpa.pods, neap.pods))
}

/// Returns how busy the processors are in the busiest of the next minutes, in percent. Fails once they are saturated.
async fn busiest_minute(minutes: u32) -> Result<f64> {
    let mut busiest: f64 = 0.0;
    for minute in 1..=minutes {
        let (idle_before, all_before) = cpu_ticks()?;
        sleep(MINUTE).await;
        let (idle, all) = cpu_ticks()?;
        let busy = 100.0 * (1.0 - (idle - idle_before) / (all - all_before));
        ensure!(
            busy <= MAX_BUSY_PERCENT,
            "the machine is saturated: {busy:.1} % busy in minute {minute}; allowed are {MAX_BUSY_PERCENT} %"
        );
        busiest = busiest.max(busy);
    }
    Ok(busiest)
}

/// Returns the idle time and the whole time of all processors.
fn cpu_ticks() -> Result<(f64, f64)> {
    let stat = std::fs::read_to_string("/proc/stat")?;
    let fields = stat.split_whitespace().skip(1).take(8);
    let ticks: Vec<f64> = fields.map(str::parse).collect::<Result<_, _>>()?;
    let [_user, _nice, _system, idle, iowait, ..] = ticks[..] else {
        bail!("/proc/stat has no idle time");
    };
    Ok((idle + iowait, ticks.iter().sum()))
}
