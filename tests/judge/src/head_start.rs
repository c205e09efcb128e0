//! Checks the pods that Neap has beyond the controller's: their reason, their cost, and that they go again.

use anyhow::Result;

use crate::controller::{Controller, Question};
use crate::leeway::{Leeway, Sides};
use crate::record::Record;
use crate::rule::Rule;
use crate::surge::is_above_target;
use crate::world::{Kind, Manifest, SYNC_PERIOD, Scene, Seconds};

/// The share of the controller's pod time that false starts may cost.
const BUDGET_SHARE: f64 = 0.01;
/// A full budget pays for doubling the pods for so many seconds.
const FULL_BUDGET: f64 = 30.0;
const DEFAULT_WINDOW: Seconds = 300;

#[derive(Debug, Default)]
pub(crate) struct HeadStarts {
    /// In the unit of [`FULL_BUDGET`].
    spent: f64,
    /// Neap's replicas in each second since the last sync.
    unsettled: Vec<i32>,
    /// For how long the extra pods have stayed without a reason.
    unneeded_for: Seconds,
}

impl HeadStarts {
    /// Checks a write that takes Neap beyond the controller.
    pub(crate) fn check_rise(
        &self,
        controller: &mut Controller,
        sides: &Sides<'_>,
        to: i32,
        next_sync: Seconds,
        record: &mut Record,
    ) -> Result<()> {
        record.apply(Rule::HeadStart);
        let (world, seen) = (sides.neap.world, Question::about(sides.neap, sides.now));
        let lasts = world
            .polling
            .is_some_and(|polling| world.last_poll(sides.now) + polling.interval > next_sync);
        // What the next sync will ask for anyway needs no budget.
        let (mut most, mut certain) = (seen.replicas, 0);
        for (index, metric) in seen.manifest.metrics.iter().enumerate() {
            let mut alone = seen.only_metric(index);
            most = most.max(highest_proposal(controller, alone.clone())?);
            if lasts && !metric.is_per_pod() {
                alone.replicas = sides.hpa.replicas;
                certain = certain.max(highest_proposal(controller, alone)?);
            }
        }
        let most = most.max(certain).min(seen.manifest.max);
        let mut readings = seen.manifest.metrics.iter().zip(&seen.scene.readings);
        let has_outage =
            readings.any(|(metric, reading)| metric.resource().is_none() && reading.is_none());
        if to > most {
            record.differ(format!(
                "a head start goes to {to}, but the readings justify {most}"
            ));
        } else if has_outage && to > certain {
            record.differ("a head start begins while a source fails".to_owned());
        } else if self.spent > FULL_BUDGET + 1e-6 && to > certain {
            record.differ(format!(
                "a head start begins after false starts have spent {:.0} % of the budget",
                100.0 * self.spent / FULL_BUDGET
            ));
        }
        Ok(())
    }

    pub(crate) fn pass_second(&mut self, replicas: i32) {
        self.spent = (self.spent - BUDGET_SHARE).max(0.0);
        self.unsettled.push(replicas);
    }

    /// Drops the time since the last sync, if the next one cannot tell whether a start was false.
    pub(crate) fn write_off(&mut self) {
        self.unsettled.clear();
    }

    /// Charges the pods that a sync has not confirmed.
    pub(crate) fn settle(&mut self, confirmed: i32) {
        let confirmed = confirmed.max(1);
        let pod_seconds: i32 = self
            .unsettled
            .drain(..)
            .map(|replicas| (replicas - confirmed).max(0))
            .sum();
        self.spent += f64::from(pod_seconds) / f64::from(confirmed);
    }

    pub(crate) fn renew_stay(&mut self) {
        self.unneeded_for = 0;
    }

    /// Checks a sync after which Neap is still ahead.
    pub(crate) fn check_stay(
        &mut self,
        controller: &mut Controller,
        sides: &Sides<'_>,
        record: &mut Record,
    ) -> Result<()> {
        let seen = Question::about(sides.neap, sides.now);
        let has_failed = controller.probe(&seen)?.failed;
        if has_failed {
            self.write_off();
        }
        let is_high = |leeway: Leeway| {
            leeway
                .range
                .is_none_or(|range| *range.end() > sides.hpa.replicas)
        };
        if has_failed
            || seen.scene.has_unread()
            || is_high(Leeway::of(Rule::RisingTotal, controller, sides)?)
        {
            self.renew_stay();
            return Ok(());
        }
        self.unneeded_for += SYNC_PERIOD;
        if longest_stay(&seen.manifest, &seen.scene)
            .is_some_and(|longest| self.unneeded_for > longest)
        {
            record.differ(format!(
                "the pods of a false start have not been needed for {} s",
                self.unneeded_for
            ));
        }
        Ok(())
    }
}

/// Returns what the controller proposes for a metric above its target, or 0. For CPU, either window counts.
fn highest_proposal(controller: &mut Controller, mut alone: Question) -> Result<i32> {
    alone.scene.status_replicas = alone.replicas;
    let answer = controller.probe(&alone)?;
    let proposal = answer
        .recommendation
        .filter(|_| is_above_target(&alone, answer))
        .unwrap_or(0);
    match &mut alone.scene.readings[0] {
        Some(reading) if !reading.recent.is_empty() => {
            reading.values = std::mem::take(&mut reading.recent);
            Ok(proposal.max(highest_proposal(controller, alone)?))
        }
        _ => Ok(proposal),
    }
}

/// Returns after what time without need at least one of the extra pods must go.
fn longest_stay(manifest: &Manifest, scene: &Scene) -> Option<Seconds> {
    let rules = &manifest.behavior["scaleDown"];
    let is_queue =
        manifest.kind == Kind::Hpa && manifest.metrics.iter().any(|metric| !metric.is_per_pod());
    let is_drained = manifest
        .metrics
        .iter()
        .any(|metric| metric.resource().is_none())
        && scene
            .readings
            .iter()
            .flatten()
            .any(|reading| reading.total() == 0);
    let window =
        rules["stabilizationWindowSeconds"]
            .as_i64()
            .unwrap_or(if is_queue || is_drained {
                DEFAULT_WINDOW
            } else {
                0
            });
    let period = manifest.longest_period("scaleDown").unwrap_or(0);
    (rules["selectPolicy"] != "Disabled").then_some(window.max(SYNC_PERIOD) + period + SYNC_PERIOD)
}
