//! Compares Neap's recommendations with the VPA's after each minute of usage. See `tests/load/size-vs-vpa`.

mod usage;

use std::collections::BTreeSet;
use std::io::{BufWriter, Seek, Write};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use neap_size::{ContainerHistory, DEFAULT_POD_FLOOR};

use usage::Usage;

const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_hours(24);
const ALLOWED_PERCENT: f64 = 10.0;
const NUDGE: f64 = 1e-8;
const BOUNDS: [&str; 6] = [
    "CPU lower",
    "CPU target",
    "CPU upper",
    "memory lower",
    "memory target",
    "memory upper",
];

/// In the order of [`BOUNDS`].
type Bounds = Vec<u64>;

struct Difference {
    bound: &'static str,
    percent: f64,
    /// The VPA itself moves that far if its percentile changes by [`NUDGE`].
    ///
    /// After a month, today's peaks weigh as much as all earlier ones together. The median then lies between two
    /// buckets. Neap takes the lower, and in the VPA the last digits decide.
    is_tie: bool,
}

pub(crate) fn main() -> Result<()> {
    let arguments: Vec<String> = crate::arguments().collect();
    let [program, seed, folders @ ..] = &arguments[..] else {
        bail!("usage: load size-vs-vpa REAL_VPA SEED [FOLDER]...");
    };
    let seed = seed.parse().context("the seed")?;
    let (mut generated, mut recorded) = (usage::seeded(seed), Vec::new());
    for folder in folders {
        for entry in std::fs::read_dir(folder).context(folder.clone())? {
            let entry = entry?;
            if let Some(name) = entry.file_name().to_string_lossy().strip_suffix(".csv") {
                let csv = std::fs::read_to_string(entry.path())?;
                let (cases, usage) = match usage::recorded(&csv) {
                    Some(usage) => (&mut recorded, usage),
                    None => (&mut generated, usage::from_arrivals(seed, &csv)),
                };
                cases.push((name.to_owned(), usage.context(name.to_owned())?));
            }
        }
    }

    let mut found = compare(program, "size_vs_vpa", &generated)?;
    found.retain(|one| !one.is_tie);
    println!(
        "figure size_vs_vpa_largest_difference_without_ties {:.2} %",
        largest(&found)
    );
    let (with_gap, whole): (Vec<_>, Vec<_>) = recorded
        .into_iter()
        .partition(|(_, usage)| first_after_gap(usage).is_some());
    if !whole.is_empty() {
        // Here a tie is no excuse.
        found.extend(compare(program, "size_vs_vpa_recorded", &whole)?);
    }

    // From here on the two differ on purpose: in Neap, a gap ages the history by at most a day.
    if !with_gap.is_empty() {
        let differences = compare(program, "size_vs_vpa_with_gap", &with_gap)?;
        let large = differences
            .iter()
            .filter(|one| one.percent > ALLOWED_PERCENT);
        println!(
            "figure size_vs_vpa_with_gap_beyond_10_percent {} values",
            large.count()
        );
        print_outcome("neap", &with_gap, |usage| Ok(neap(usage)))?;
        print_outcome("vpa", &with_gap, |usage| vpa(program, usage, 0.0))?;
    }
    let usage = usage::outage(seed);
    for (name, bounds) in [("neap", neap(&usage)), ("vpa", vpa(program, &usage, 0.0)?)] {
        let percent = above_target_on_last_day(&usage, &bounds);
        println!("figure cpu_above_target_after_outage_{name} {percent:.1} %");
    }
    ensure!(
        largest(&found) <= ALLOWED_PERCENT,
        "a bound differs by more than {ALLOWED_PERCENT} %"
    );
    Ok(())
}

/// Prints the cases that differ, and the figures of all.
fn compare(program: &str, figure: &str, cases: &[(String, Usage)]) -> Result<Vec<Difference>> {
    let (mut compared, mut all) = (0, Vec::new());
    for (name, usage) in cases {
        let found = differences(program, usage).context(name.clone())?;
        let values = usage.len() * BOUNDS.len();
        if !found.is_empty() {
            let bounds: BTreeSet<_> = found.iter().map(|one| one.bound).collect();
            println!("{name}: {} of {values} differ: {bounds:?}", found.len());
        }
        compared += values;
        all.extend(found);
    }
    println!("figure {figure}_cases {} cases", cases.len());
    println!("figure {figure}_compared {compared} values");
    println!("figure {figure}_different {} values", all.len());
    println!("figure {figure}_largest_difference {:.2} %", largest(&all));
    Ok(all)
}

/// Returns the first step that follows more than a day without samples.
fn first_after_gap(usage: &Usage) -> Option<usize> {
    (1..usage.len()).find(|&step| usage[step][0].at.since(usage[step - 1][0].at) > DAY)
}

/// Prints how well each target after a gap fits the next sample.
fn print_outcome(
    recommender: &str,
    cases: &[(String, Usage)],
    recommend: impl Fn(&Usage) -> Result<Vec<Bounds>>,
) -> Result<()> {
    let (mut cpu, mut memory) = (Vec::new(), Vec::new());
    for (_, usage) in cases {
        let steps = usage[1..].iter().zip(recommend(usage)?);
        for (step, before) in steps.skip(first_after_gap(usage).unwrap_or(0)) {
            cpu.push((step[0].millicores, before[1]));
            memory.push((step[0].bytes, before[4]));
        }
    }
    for (resource, pairs) in [("cpu", cpu), ("memory", memory)] {
        let above = pairs.iter().filter(|(used, target)| used > target).count();
        let percent = 100.0 * above as f64 / pairs.len() as f64;
        let (used, targets): (Vec<u64>, Vec<u64>) = pairs.into_iter().unzip();
        let ratio = targets.iter().sum::<u64>() as f64 / used.iter().sum::<u64>() as f64;
        println!("figure {resource}_above_target_after_gap_{recommender} {percent:.2} %");
        println!("figure {resource}_target_per_usage_after_gap_{recommender} {ratio:.3} times");
    }
    Ok(())
}

fn differences(program: &str, usage: &Usage) -> Result<Vec<Difference>> {
    let nudged = |nudge| vpa(program, usage, nudge).map(|bounds| bounds.concat());
    let (ours, theirs) = (neap(usage).concat(), nudged(0.0)?);
    ensure!(ours.len() == theirs.len(), "recommendations are missing");
    if ours == theirs {
        return Ok(Vec::new());
    }
    let (below, above) = (nudged(-NUDGE)?, nudged(NUDGE)?);
    let found = (0..ours.len())
        .filter(|&n| ours[n] != theirs[n])
        .map(|n| Difference {
            bound: BOUNDS[n % BOUNDS.len()],
            percent: 100.0 * ours[n].abs_diff(theirs[n]) as f64 / theirs[n] as f64,
            is_tie: (below[n]..=above[n]).contains(&ours[n]),
        });
    Ok(found.collect())
}

fn largest(differences: &[Difference]) -> f64 {
    differences
        .iter()
        .map(|one| one.percent)
        .fold(0.0, f64::max)
}

fn neap(usage: &Usage) -> Vec<Bounds> {
    let mut history = ContainerHistory::default();
    let mut bounds = Vec::new();
    for minute in usage {
        for sample in minute {
            history.add_cpu(sample.at, sample.millicores, MINUTE);
            history.add_memory(sample.pod, sample.at, sample.bytes, MINUTE);
            if let Some(request) = sample.killed_with {
                history.add_oom_kill(sample.pod, sample.at, request);
            }
        }
        let both = history.recommend(DEFAULT_POD_FLOOR);
        let both = both.cpu.into_iter().chain(both.memory);
        bounds.push(
            both.flat_map(|one| [one.lower_bound, one.target, one.upper_bound])
                .collect(),
        );
    }
    bounds
}

fn vpa(program: &str, usage: &Usage, nudge: f64) -> Result<Vec<Bounds>> {
    let mut input = BufWriter::new(tempfile::tempfile()?);
    for minute in usage {
        for sample in minute {
            let (pod, at) = (sample.pod, sample.at.as_millis());
            writeln!(input, "cpu {pod} {at} {}", sample.millicores)?;
            writeln!(input, "memory {pod} {at} {}", sample.bytes)?;
            if let Some(request) = sample.killed_with {
                writeln!(input, "oom {pod} {at} {request}")?;
            }
        }
        writeln!(input, "recommend 0 0 0")?;
    }
    input.rewind()?;
    let output = Command::new(program)
        .arg(format!("-nudge={nudge}"))
        .stdin(input.into_inner()?)
        .output()?;
    ensure!(
        output.status.success(),
        "{program}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    let parse = |line: &str| {
        line.split_whitespace()
            .map(|number| Ok(number.parse()?))
            .collect()
    };
    String::from_utf8(output.stdout)?
        .lines()
        .map(parse)
        .collect()
}

/// Returns the percentage of samples of CPU that exceed the target of the minute before.
fn above_target_on_last_day(usage: &Usage, bounds: &[Bounds]) -> f64 {
    let (mut above, mut all) = (0, 0);
    for (minute, before) in usage[1..].iter().zip(bounds).rev().take(1440) {
        above += minute
            .iter()
            .filter(|sample| sample.millicores > before[1])
            .count();
        all += minute.len();
    }
    100.0 * above as f64 / all as f64
}
