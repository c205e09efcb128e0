//! Compares Neap's resizing with the HPA and a model of the VPA, on recorded arrivals. [`case`] has the scenario.
//!
//! A service is under-provisioned while it needs more CPU than its ready pods request.

mod case;
mod vpa_model;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use neap_console::table::Table;
use neap_decision::ADAPTER_INTERVAL;
use neap_engine::{Requests, Settings};
use neap_load::{figure, traces};
use neap_simulator::size::{Reservation, Sizing, horizontal_targets, resize};
use neap_simulator::{Delivery, Environment, Input, Pace, PodModel, Scenario};
use neap_size::PerResource;
use neap_size::rule::Policy;
use neap_units::MilliValue;

use case::{Case, MEAN_PODS, READY_AFTER, REQUEST, Target};
use vpa_model::{DEFAULT_MARGIN, HPA_SYNC, METRICS_WINDOW, Mode, Setup, hpa_settings};

/// The highest margin that is tried for the VPA, in percent.
const MAX_MARGIN: u64 = 255;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Score {
    cpu: Reservation,
    replica_seconds: f64,
    restarts: usize,
    resizes: usize,
}

pub(crate) fn main() -> Result<()> {
    let folder = crate::arguments()
        .next()
        .context("usage: size-traces FOLDER")?;
    let mut table = Table::new();
    table.row([
        "TRACE",
        "TARGET",
        "AUTOSCALER",
        "CPU-SECONDS",
        "OF THE HPA'S",
        "UNDER-PROVISIONED",
        "RESTARTS",
        "RESIZES",
        "MEAN PODS",
    ]);
    for (trace, arrivals) in traces(Path::new(&folder))? {
        for target in [Target::Utilisation, Target::Rate] {
            let case = Case::new(&arrivals, target).with_context(|| trace.clone())?;
            let seconds = case.cpu.end().since(case.cpu.start()).as_secs_f64();
            let (scores, margin) = compare(&case)?;
            println!(
                "{trace}, {}: the matched margin is {margin} %",
                target.name()
            );
            for (autoscaler, score) in scores {
                let (reserved, short) = (
                    score.cpu.reserved_seconds,
                    score.cpu.under_provisioned_seconds,
                );
                let name = format!("{trace}_{}_{autoscaler}", target.name()).replace('-', "_");
                figure(&format!("{name}_reserved"), reserved, "CPU-s");
                figure(&format!("{name}_under_provisioned"), short, "s");
                figure(&format!("{name}_restarts"), score.restarts as f64, "pods");
                table.row([
                    trace.clone(),
                    target.name().to_owned(),
                    autoscaler.to_owned(),
                    format!("{reserved:.0}"),
                    format!(
                        "{:.0} %",
                        100.0 * reserved / scores[0].1.cpu.reserved_seconds
                    ),
                    format!("{short:.0} s ({:.2} %)", 100.0 * short / seconds),
                    score.restarts.to_string(),
                    score.resizes.to_string(),
                    format!("{:.1}", score.replica_seconds / seconds),
                ]);
            }
        }
    }
    Ok(table.write(&mut io::stdout())?)
}

/// Returns the scores, and the matched margin: the lowest with which the tuned VPA is under-provisioned no longer than
/// Neap with resizing, or else [`MAX_MARGIN`].
fn compare(case: &Case) -> Result<([(&'static str, Score); 7], u64)> {
    let model = |mode| vpa_model::simulate(case, Setup::with_defaults(mode));
    let [hpa, _] = simulate(case, hpa_settings(), Pace::Every(HPA_SYNC))?;
    let control = model(Mode::Off);
    ensure!(
        hpa == control,
        "without the VPA, the model and the simulator must agree: {control:?} is not {hpa:?}"
    );
    let pace = Pace::Events(vec![match case.target {
        Target::Utilisation => Delivery::Live,
        Target::Rate => Delivery::polled(ADAPTER_INTERVAL),
    }]);
    let [neap, resizing] = simulate(case, Settings::default(), pace)?;
    let mut by_margin: BTreeMap<u64, Score> = BTreeMap::new();
    let mut tuned = |margin: u64| {
        *by_margin
            .entry(margin)
            .or_insert_with(|| vpa_model::simulate(case, Setup::tuned(margin)))
    };
    let margins: Vec<u64> = (0..MAX_MARGIN).collect();
    let matched = margins.partition_point(|margin| {
        tuned(*margin).cpu.under_provisioned_seconds > resizing.cpu.under_provisioned_seconds
    }) as u64;
    let scores = [
        ("hpa", hpa),
        ("hpa-vpa-model-recreate", model(Mode::Recreate)),
        ("hpa-vpa-model-in-place", model(Mode::InPlaceOrRecreate)),
        ("hpa-vpa-model-tuned", tuned(DEFAULT_MARGIN)),
        ("hpa-vpa-model-matched", tuned(matched)),
        ("neap", neap),
        ("neap-resizing", resizing),
    ];
    Ok((scores, matched))
}

/// Returns what `neap simulate` finds without and with resizing.
fn simulate(case: &Case, settings: Settings, pace: Pace) -> Result<[Score; 2]> {
    let spec = case.spec(settings);
    let scenario = Scenario {
        spec: &spec,
        need_by: None,
        schedule: &Default::default(),
        inputs: &[match case.target {
            Target::Utilisation => Input::PerPod {
                total: &case.cpu,
                window: METRICS_WINDOW,
            },
            Target::Rate => Input::Value(&case.rate),
        }],
        external_replicas: None,
        pods: PodModel {
            ready_after: READY_AFTER,
            requests: Requests {
                cpu: Some(MilliValue::new(REQUEST)),
                memory: None,
            },
            ..PodModel::default()
        },
        replicas: MEAN_PODS,
        pace,
        environment: Environment::default(),
        start: case.cpu.start(),
        warm_up: Duration::ZERO,
        end: case.cpu.end(),
    };
    let sizing = Sizing {
        container: "main".to_owned(),
        policy: Policy::default(),
        horizontal: horizontal_targets(&spec, true),
        usage: PerResource {
            cpu: Some(&case.cpu),
            memory: None,
        },
    };
    let outcome = neap_simulator::simulate(&scenario);
    let sizes = resize(&sizing, &scenario, &outcome.track);
    let (without, with) = sizes
        .without_resizing
        .cpu
        .zip(sizes.with_resizing.cpu)
        .context("no time was simulated")?;
    Ok(
        [(without, 0), (with, sizes.resizes)].map(|(cpu, resizes)| Score {
            cpu,
            replica_seconds: outcome.summary.replica_seconds,
            restarts: 0,
            resizes,
        }),
    )
}
