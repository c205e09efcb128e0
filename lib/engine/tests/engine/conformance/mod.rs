//! Compares the engine with the recorded behavior of Kubernetes 1.36.3.
//!
//! Runs the open vectors in `tests/vectors`. `NEAP_VECTORS=/dir` runs all `*.jsonl` and `*.jsonl.gz` files of
//! these schemas in another folder instead. Prints `FILE: passed N of M` and the first ten differences for each
//! file, and fails if any case differs.
//!
//! Cases with an overflow in Go's arithmetic are counted separately by tag, if the engine saturated.

mod kept_history;
mod quantity;
mod replica_calculator;
mod report;
pub(crate) mod sequences;
mod validation;
pub(crate) mod vectors;

use std::path::{Path, PathBuf};

use report::Report;
use vectors::{Schema, VectorFile};

const OPEN_VECTORS: &str = "tests/vectors";

fn folder() -> PathBuf {
    match std::env::var_os("NEAP_VECTORS") {
        Some(folder) => PathBuf::from(folder),
        None => PathBuf::from(OPEN_VECTORS),
    }
}

fn run(file: &VectorFile) -> Option<Report> {
    let mut report = Report::new(&file.name);
    match file.schema()? {
        Schema::ReplicaCalculator => replica_calculator::run(file, &mut report),
        Schema::Sequences => sequences::run(file, &mut report),
        Schema::Quantity => quantity::run(file, &mut report),
        Schema::SpecValidation => validation::run(file, &mut report),
    }
    Some(report)
}

#[test]
fn results_equal_the_recorded_ones() {
    let folder = folder();
    let files = vectors::files(&folder);
    assert!(!files.is_empty(), "no vector file in {}", folder.display());
    let mut cases = 0;
    let mut failed = Vec::new();
    for file in &files {
        match run(file) {
            Some(report) => {
                println!("{report}");
                cases += report.cases();
                if report.failed() > 0 {
                    failed.push(format!("{}: {} differ", file.name, report.failed()));
                }
            }
            None => println!("{}: not a recording of the HPA", file.name),
        }
    }
    assert!(cases > 0, "no case in {}", folder.display());
    assert!(failed.is_empty(), "{}", failed.join("; "));
}

#[test]
fn keeping_the_history_across_a_restart_improves_some_sequences() {
    let mut better = 0;
    for file in vectors::files(Path::new(OPEN_VECTORS)) {
        if matches!(file.schema(), Some(Schema::Sequences)) {
            let comparison = kept_history::compare(&file);
            println!("{comparison}");
            better += comparison.better();
        }
    }
    assert!(
        better > 0,
        "the open vectors contain sequences that exceed limits after a restart"
    );
}
