//! Random queries on random samples give the same results as in a real Prometheus.
//!
//! Neap follows Prometheus 3, and Debian has 2.42. The generators say where they avoid a difference between the two.
//! `evaluation.rs` covers those cases.

mod queries;
mod samples;
mod server;

use anyhow::Result;
use neap_promql::{Element, EvaluationError, PodScrapes, Query};

use self::samples::{Pod, QUERY_TICKS};
use self::server::Prometheus;

/// Each query is evaluated at this many times.
const TIMES: usize = 2;

#[test]
#[ignore = "needs prometheus, promtool: tests/run unit"]
fn generated_queries_give_the_same_values_as_in_prometheus() -> Result<()> {
    let setting = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let seed = setting("NEAP_SEED").map_or_else(|| Ok(fastrand::u64(..)), |seed| seed.parse())?;
    let count = if setting("NEAP_SHORT").is_some() {
        200
    } else {
        1_000
    };
    let mut random = fastrand::Rng::with_seed(seed);
    let pods = samples::generate(&mut random);
    let prometheus = Prometheus::start(&samples::open_metrics(&pods))?;

    let (mut with_numbers, mut failed_in_both, mut differences) = (0, 0, Vec::new());
    for _ in 0..count {
        let text = queries::generate(&mut random);
        let query = Query::parse(&text).map_err(|error| anyhow::anyhow!("{text}: {error}"))?;
        for _ in 0..TIMES {
            let tick = QUERY_TICKS[random.usize(..QUERY_TICKS.len())];
            let ours = evaluate(&query, &pods, tick)?;
            let theirs = prometheus.query(&text, samples::query_time_ms(tick))?;
            match (ours, theirs.map(|result| known_labels(result, &query))) {
                (Ok(ours), Ok(theirs)) if are_equal(&ours, &theirs) => {
                    with_numbers +=
                        usize::from(ours.iter().any(|element| element.value.is_finite()));
                }
                (Err(ours), Err(theirs)) if theirs.contains(words_of_prometheus(&ours)) => {
                    failed_in_both += 1
                }
                (ours, theirs) => {
                    differences.push(format!(
                        "{text} at {tick}\n  Neap: {ours:?}\n  Prometheus: {theirs:?}"
                    ));
                }
            }
        }
    }
    let evaluations = count * TIMES;
    println!(
        "NEAP_SEED={seed}: {count} queries, {evaluations} evaluations, {with_numbers} with numbers, \
         {failed_in_both} with the same error, {} differ",
        differences.len()
    );
    differences.sort_by_key(String::len);
    differences.truncate(5);
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert!(
        with_numbers * 3 > evaluations * 2,
        "too many results are empty"
    );
    Ok(())
}

fn evaluate(
    query: &Query,
    pods: &[Pod],
    tick: usize,
) -> Result<Result<Vec<Element>, EvaluationError>> {
    let scrapes: Vec<_> = pods
        .iter()
        .map(|pod| pod.scrapes(query, tick))
        .collect::<Result<_>>()?;
    let pods: Vec<_> = pods
        .iter()
        .zip(&scrapes)
        .map(|(pod, scrapes)| PodScrapes {
            name: pod.name,
            namespace: pod.namespace,
            scrapes,
        })
        .collect();
    Ok(query.evaluate(&pods, &mut 10_000_000).map(sorted))
}

/// Removes the labels that stay on the node.
fn known_labels(mut result: Vec<Element>, query: &Query) -> Vec<Element> {
    for element in &mut result {
        element.labels.retain(|(name, _)| {
            name == "pod" || name == "namespace" || query.selection().labels.contains(name)
        });
        element.labels.sort();
    }
    sorted(result)
}

fn sorted(mut result: Vec<Element>) -> Vec<Element> {
    // The sign of NaN depends on the processor.
    let value = |element: &Element| {
        if element.value.is_nan() {
            f64::NAN
        } else {
            element.value
        }
    };
    result.sort_by(|a, b| a.labels.cmp(&b.labels).then(value(a).total_cmp(&value(b))));
    result
}

fn are_equal(ours: &[Element], theirs: &[Element]) -> bool {
    let is_close = |a: f64, b: f64| {
        a == b
            || (a.is_nan() && b.is_nan())
            || (a - b).abs() <= 1e-9 * a.abs().min(b.abs()).max(1.0) && (a - b).is_finite()
    };
    ours.len() == theirs.len()
        && ours
            .iter()
            .zip(theirs)
            .all(|(a, b)| a.labels == b.labels && is_close(a.value, b.value))
}

fn words_of_prometheus(error: &EvaluationError) -> &'static str {
    match error {
        EvaluationError::DuplicateLabels => "same labelset",
        EvaluationError::ManyToMany => "many-to-many",
        EvaluationError::ManyToOne => "many-to-one",
        EvaluationError::TooManySteps => "too many samples",
    }
}
