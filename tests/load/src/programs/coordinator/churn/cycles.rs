//! Growth over whole cycles of the Raft log.
//!
//! Memory and disk use rise with the log, and fall when a snapshot replaces it. A part of a cycle would look like a leak,
//! or hide one.

use std::ops::Range;

use anyhow::{Context, Result};

use crate::coordinator::growth_in_percent;

pub(super) const COMPARED_CYCLES: usize = 6;

/// For each of the last whole cycles, the positions of its readings.
#[derive(Debug)]
pub(super) struct Cycles([Range<usize>; COMPARED_CYCLES]);

impl Cycles {
    /// Finds the cycles from the index of the latest snapshot at each reading.
    pub(super) fn find(snapshots: &[u64]) -> Result<Self> {
        let starts =
            Vec::from_iter((1..snapshots.len()).filter(|at| snapshots[*at] != snapshots[at - 1]));
        let whole = Vec::from_iter(starts.windows(2).map(|pair| pair[0]..pair[1]));
        whole.last_chunk().cloned().map(Self).with_context(|| {
            format!(
                "the run had {} whole cycles of the Raft log, and needs {COMPARED_CYCLES}; raise PODS",
                whole.len()
            )
        })
    }

    /// Returns the positions of the readings of all cycles.
    pub(super) fn span(&self) -> Range<usize> {
        self.0[0].start..self.0[COMPARED_CYCLES - 1].end
    }

    pub(super) fn means(&self, values: &[f64]) -> [f64; COMPARED_CYCLES] {
        self.0.clone().map(|cycle| {
            let values = &values[cycle];
            values.iter().sum::<f64>() / values.len() as f64
        })
    }

    /// Returns by how much the values grow from the start of the first cycle to the end of the last.
    pub(super) fn growth_in_percent(&self, values: &[f64]) -> f64 {
        growth_in_percent(&self.means(values))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the snapshot indexes and the memory for cycles of these lengths. The log adds up to a fifth.
    fn sawtooth(lengths: &[u32]) -> (Vec<u64>, Vec<f64>) {
        let cycles = lengths.iter().zip(0_u64..);
        let readings = cycles.flat_map(|(&length, cycle)| {
            (0..length).map(move |at| {
                (
                    cycle * 5_000,
                    900.0 + 200.0 * f64::from(at) / f64::from(length - 1),
                )
            })
        });
        readings.unzip()
    }

    fn assert_growth(snapshots: &[u64], values: &[f64], expected: f64) {
        let growth = Cycles::find(snapshots).unwrap().growth_in_percent(values);
        assert!((growth - expected).abs() < 0.02, "{growth}");
    }

    #[test]
    fn the_log_is_no_growth_wherever_the_run_ends() {
        let (snapshots, values) = sawtooth(&[9, 20, 31, 18, 25, 40, 22, 30, 30]);
        for end in values.len() - 50..=values.len() {
            assert_growth(&snapshots[..end], &values[..end], 0.0);
        }
    }

    #[test]
    fn a_leak_far_smaller_than_the_log_counts_in_full() {
        let (snapshots, mut values) = sawtooth(&[20; 8]);
        // Six cycles have 120 readings, so they leak 12 of about 1,000.
        for (at, value) in values.iter_mut().enumerate() {
            *value += 0.1 * at as f64;
        }
        assert_growth(&snapshots, &values, 1.2);
    }

    #[test]
    fn growth_before_the_last_six_cycles_does_not_count() {
        let (snapshots, mut values) = sawtooth(&[20; 10]);
        values[..60].fill(100.0);
        assert_eq!(Cycles::find(&snapshots).unwrap().span(), 60..180);
        assert_growth(&snapshots, &values, 0.0);
    }

    #[test]
    fn too_few_cycles_are_an_error() {
        assert_eq!(
            Cycles::find(&sawtooth(&[20; 7]).0).unwrap_err().to_string(),
            "the run had 5 whole cycles of the Raft log, and needs 6; raise PODS"
        );
        assert!(Cycles::find(&[]).is_err());
    }
}
