//! Turns messages per second into whole messages in each tick.

use std::time::Duration;

use fastrand::Rng;
use neap_models::{Ticks, poisson};
use neap_units::{MilliValue, Timestamp};

use super::model::{QueueModel, Spacing};
use crate::load::Series;

/// Keeps the totals of centuries within 64 bits.
const MAX_PER_SECOND: f64 = 1e9;

#[derive(Debug)]
pub(super) struct Arrivals<'a> {
    series: &'a Series,
    start: Timestamp,
    ticks: Ticks,
    spacing: Option<Spacing>,
    random: Rng,
    /// Index of the current row.
    row: usize,
    /// The last tick that lies wholly in the current row.
    row_ends: u64,
    /// Messages per second. A row without a value keeps that of the row before.
    rate: MilliValue,
    per_tick: f64,
    is_even: bool,
    /// The part of a message that even spacing has not delivered yet.
    remainder: f64,
}

impl<'a> Arrivals<'a> {
    pub(super) fn new(
        series: &'a Series,
        model: &QueueModel,
        ticks: Ticks,
        start: Timestamp,
    ) -> Self {
        let mut arrivals = Self {
            series,
            start,
            ticks,
            spacing: model.spacing,
            random: Rng::with_seed(model.seed),
            row: 0,
            row_ends: 0,
            rate: MilliValue::ZERO,
            per_tick: 0.0,
            is_even: true,
            remainder: 0.5,
        };
        arrivals.enter_row(start);
        arrivals
    }

    /// Returns the messages per second of the current row.
    pub(super) fn rate(&self) -> MilliValue {
        self.rate
    }

    /// Returns how many messages arrive in `tick`. Ticks count from 1, and none may be left out.
    pub(super) fn during(&mut self, tick: u64) -> u64 {
        let mean = if tick <= self.row_ends {
            self.per_tick
        } else {
            self.mean_across_rows(tick)
        };
        if !self.is_even {
            return poisson(mean, &mut self.random);
        }
        let due = self.remainder + mean;
        let count = due as u64;
        self.remainder = due - count as f64;
        count
    }

    fn mean_across_rows(&mut self, tick: u64) -> f64 {
        let (mut from, to) = (self.ticks.duration(tick - 1), self.ticks.duration(tick));
        let mut mean = 0.0;
        while let Some(at) = self.next_row_after(self.start + from)
            && at.since(self.start) < to
        {
            let edge = at.since(self.start).max(from);
            mean += self.per_second() * (edge - from).as_secs_f64();
            from = edge;
            self.enter_row(at);
        }
        mean + self.per_second() * (to - from).as_secs_f64()
    }

    /// Returns the start of the row that follows the current one. Before the first row, that is the first.
    fn next_row_after(&self, now: Timestamp) -> Option<Timestamp> {
        let points = self.series.points();
        let has_begun = points[self.row].at <= now;
        Some(points.get(self.row + usize::from(has_begun))?.at)
    }

    fn enter_row(&mut self, now: Timestamp) {
        let points = self.series.points();
        if let Some(row) = self.series.index_at(now, self.row) {
            let end = points
                .get(row + 1)
                .map_or(self.series.end(), |next| next.at);
            let is_counted = end.since(points[row].at) <= Duration::from_secs(1);
            self.is_even = self.spacing.map_or(is_counted, |own| own == Spacing::Even);
            self.rate = points[row].value.unwrap_or(self.rate);
            self.per_tick = self.per_second() * self.ticks.duration(1).as_secs_f64();
            self.row = row;
        }
        let next = self.next_row_after(now);
        self.row_ends = next.map_or(u64::MAX, |at| self.ticks.within(at.since(self.start)));
    }

    pub(super) fn per_second(&self) -> f64 {
        self.rate.as_f64().clamp(0.0, MAX_PER_SECOND)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::Point;

    #[test]
    fn counted_rows_are_replayed_exactly_and_a_gap_keeps_the_rate() {
        let rows = [
            (1, Some(700)),
            (2, Some(0)),
            (3, Some(5)),
            (4, None),
            (5, Some(0)),
        ];
        let points = rows.map(|(second, value)| Point {
            at: Timestamp::from_millis(second * 1000),
            value: value.map(MilliValue::from_units),
        });
        let series = Series::new(points.into()).unwrap();
        // Ticks of 210 ms do not end with the rows.
        let ticks = Ticks::new(Duration::from_millis(70));
        let start = Timestamp::from_millis(0);
        let mut arrivals = Arrivals::new(&series, &QueueModel::default(), ticks, start);
        let counts: Vec<u64> = (1..=30).map(|tick| arrivals.during(tick)).collect();
        assert_eq!(counts[..6], [0, 0, 0, 0, 35, 147]);
        assert_eq!(counts.iter().sum::<u64>(), 710);
    }
}
