//! Checks the pods that Neap has beyond the controller's: their reason, their cost, and that they go again.

use anyhow::Result;

use crate::controller::{Controller, Question};
use crate::record::Record;
use crate::rule::Rule;
use crate::surge::is_above_target;
use crate::world::{Kind, Manifest, SYNC_PERIOD, Scene, Seconds, World};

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
    /// Checks a write that takes Neap beyond the controller. `seen` is what Neap saw before it.
    pub(crate) fn check_rise(
        &self,
        controller: &mut Controller,
        world: &World,
        seen: &Question,
        to: i32,
        record: &mut Record,
    ) -> Result<()> {
        record.apply(Rule::HeadStart);
        let (mut most, mut is_polled) = (seen.replicas, false);
        for (index, metric) in seen.manifest.metrics.iter().enumerate() {
            let proposal = highest_proposal(controller, seen.only_metric(index))?;
            most = most.max(proposal);
            is_polled |= proposal >= to && !metric.is_per_pod() && world.polling.is_some();
        }
        if to > most.min(seen.manifest.max) {
            record.differ(format!(
                "a head start goes to {to}, but the readings justify {most}"
            ));
        } else if self.spent > FULL_BUDGET + 1e-6 && !is_polled {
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

    /// Drops the time that no sync will judge, after a manual scale or in a gap.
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

    /// Notes a sync after which the extra pods stay, although the load does not need them.
    pub(crate) fn check_stay(&mut self, manifest: &Manifest, scene: &Scene, record: &mut Record) {
        self.unneeded_for += SYNC_PERIOD;
        if longest_stay(manifest, scene).is_some_and(|longest| self.unneeded_for > longest) {
            record.differ(format!(
                "the pods of a false start have not been needed for {} s",
                self.unneeded_for
            ));
        }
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
