//! Runs `neap simulate`: reads the objects and the load, simulates and prints.

use std::io::Write;
use std::path::Path;

use super::args::{Format, SimulateArgs};
use super::drive::simulate;
use super::experiment::{Experiment, check_columns};
use super::gather::gather;
use super::object::read_object;
use super::period::Period;
use super::print::{self, SimulationResult};
use super::replay::Replay;
use super::{chart, forecast, size};
use crate::clock::CommandClock;
use crate::error::CliError;
use crate::load::Load;

/// Runs `neap simulate`.
///
/// # Errors
/// Invalid arguments, manifests or loads, and failed queries.
pub fn run(args: &SimulateArgs, clock: &CommandClock, out: &mut dyn Write) -> Result<(), CliError> {
    if args.forecast.is_some() && args.output == Format::Csv {
        return Err(CliError::client(
            "--output is csv; with --forecast, it must be text or json",
        ));
    }
    let scenario = &args.scenario;
    let mut objects = vec![read_object(&scenario.filename, scenario)?];
    if let Some(against) = &args.against {
        objects.push(read_object(against, scenario)?);
    }
    for object in &objects {
        for warning in &object.warnings {
            eprintln!("Warning: {}: {warning}", object.label);
        }
    }
    let (load, period) = gather(scenario, &objects, clock)?;
    let replay = Replay::find(scenario, &objects, &load, false)?;
    let experiments = objects
        .iter()
        .map(|object| Experiment::new(object, scenario, &load, period, replay.as_ref()))
        .collect::<Result<Vec<_>, _>>()?;
    check_columns(&objects, &experiments, &load)?;
    let started = (clock.elapsed)();
    let mut results = Vec::new();
    for (object, experiment) in objects.into_iter().zip(&experiments) {
        let scenario = experiment.scenario(period);
        let outcome = simulate(&scenario);
        let sizing = experiment.sizing.as_ref();
        if object.vpa.is_some() && sizing.is_none() {
            eprintln!(
                "Warning: {}: the VerticalPodAutoscaler is ignored: give the usage of all pods in a column named cpu or memory",
                object.label
            );
        }
        // As in the capacity controller, a scheduled maximum does not apply to buffers.
        let max_replicas = experiment.spec.max_replicas;
        let compare =
            |horizon| forecast::compare(&outcome.track, period.end, max_replicas, horizon);
        results.push(SimulationResult {
            label: object.label,
            forecasts: args.forecast.map(compare).unwrap_or_default(),
            size: sizing.map(|sizing| size::resize(sizing, &scenario, &outcome.track)),
            outcome,
        });
    }
    let duration = (clock.elapsed)().saturating_sub(started);
    match args.output {
        Format::Text => print::text(&results, period, out)?,
        Format::Json => print::json(&results, period, out)?,
        Format::Csv => print::csv(&results, period, out)?,
    }
    if let Some(path) = &args.chart {
        write_chart(path, &results, &load, period)?;
    }
    let decisions: u64 = results
        .iter()
        .map(|result| result.outcome.summary.decisions)
        .sum();
    // Printed to standard error, because the output itself is deterministic.
    eprintln!("{decisions} decisions in {:.2} s", duration.as_secs_f64());
    Ok(())
}

fn write_chart(
    path: &Path,
    results: &[SimulationResult],
    load: &Load,
    period: Period,
) -> Result<(), CliError> {
    let runs: Vec<chart::Run<'_>> = results
        .iter()
        .map(|SimulationResult { label, outcome, .. }| chart::Run {
            label,
            track: &outcome.track,
            waits: &outcome.waits,
            max_wait: outcome.summary.queue.as_ref().and_then(|queue| queue.goal),
        })
        .collect();
    std::fs::write(path, chart::draw(&load.columns, period, &runs)).map_err(|error| {
        CliError::client(format!(
            "--chart: {} cannot be written: {error}",
            path.display()
        ))
    })
}
