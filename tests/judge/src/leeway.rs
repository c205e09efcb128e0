//! The cases in which the controller's own recommendation is not the only right one, with a bound on each side.

use std::ops::RangeInclusive;

use anyhow::Result;
use neap_engine::Resource;

use crate::controller::{Controller, Question};
use crate::rule::Rule;
use crate::surge;
use crate::world::{Cluster, Pace, SYNC_PERIOD, Seconds, Target};

/// By how much Neap may misjudge the load that the controller's pods would have.
const ESTIMATE_ERROR: f64 = 0.05;

/// The recommendations that a rule allows. `None` stands for a sync that fails.
#[derive(Debug)]
pub(crate) struct Leeway {
    pub(crate) range: Option<RangeInclusive<i32>>,
    pub(crate) may_fail: bool,
}

/// Both clusters at one time.
pub(crate) struct Sides<'a> {
    pub(crate) hpa: &'a Cluster<'a>,
    pub(crate) neap: &'a Cluster<'a>,
    pub(crate) now: Seconds,
    /// Whether the last sync is less than a period ago.
    pub(crate) is_early: bool,
    /// When both last had the same replicas.
    pub(crate) equal_at: Seconds,
}

impl Leeway {
    pub(crate) fn allows(&self, recommendation: Option<i32>) -> bool {
        recommendation.map_or(self.may_fail, |replicas| {
            self.range
                .as_ref()
                .is_some_and(|range| range.contains(&replicas))
        })
    }

    pub(crate) fn of(rule: Rule, controller: &mut Controller, sides: &Sides<'_>) -> Result<Self> {
        let (mut least, mut most, mut has_failure) = (None, None, false);
        for (index, metric) in sides
            .hpa
            .world
            .manifest(sides.now)
            .metrics
            .iter()
            .enumerate()
        {
            let mut proposals = Vec::new();
            for view in sides.views(rule, index) {
                proposals.extend(sides.proposal_if_applied_once(controller, &view)?.map(Some));
                proposals.push(surge::recommendation(controller, view)?);
            }
            if sides.is_ahead() {
                // Neap need not remove pods that the controller would keep in Neap's cluster.
                let with_all = surge::recommendation(controller, sides.view(sides.neap, index))?;
                proposals.push(with_all.map(|replicas| {
                    replicas
                        .min(sides.hpa.replicas)
                        .max(proposals[0].unwrap_or(0))
                }));
                let has_risen = with_all > Some(sides.neap.replicas)
                    || proposals.iter().any(|one| *one > Some(sides.hpa.replicas));
                if rule == Rule::RisingTotal && metric.is_total() && has_risen {
                    let mut whole = sides.view(sides.neap, index);
                    whole.replicas = sides.hpa.replicas;
                    proposals.push(surge::recommendation(controller, whole)?);
                }
            }
            has_failure |= proposals.contains(&None);
            least = least.max(proposals.iter().flatten().min().copied());
            most = most.max(proposals.iter().flatten().max().copied());
        }
        Ok(Self {
            range: least.zip(most).map(|(least, most)| least..=most),
            may_fail: has_failure && least < Some(sides.neap.replicas),
        })
    }
}

impl Sides<'_> {
    fn is_ahead(&self) -> bool {
        self.neap.replicas > self.hpa.replicas
    }

    /// Returns the rules that can apply, the narrowest first.
    pub(crate) fn rules(&self) -> &'static [Rule] {
        if self.is_ahead() {
            &[Rule::EstimatedCount, Rule::UnclearFall, Rule::RisingTotal]
        } else if self.neap.scene() != self.hpa.scene() {
            &[Rule::EarlyPods]
        } else {
            &[Rule::AppliedOnce]
        }
    }

    fn view(&self, cluster: &Cluster<'_>, metric: usize) -> Question {
        Question::about(cluster, self.now).only_metric(metric)
    }

    /// Returns the questions about one metric whose answers span the leeway.
    fn views(&self, rule: Rule, metric: usize) -> Vec<Question> {
        let mut all = self.view(self.neap, metric);
        if !self.is_ahead() {
            return vec![all];
        }
        let trimmed = self.neap.with_only(self.hpa.replicas);
        let mut views = vec![self.view(self.hpa, metric), self.view(&trimmed, metric)];
        if rule != Rule::EstimatedCount && self.is_fall_unclear(&trimmed, metric) {
            // The pods of the head start have taken no load from the others, or their full share.
            let unrelieved = self.view(&trimmed.with_load_of(self.neap), metric);
            let ready = |view: &Question| {
                view.scene
                    .pods
                    .iter()
                    .filter(|pod| pod.ready && !pod.deleting)
                    .count()
                    .max(1) as f64
            };
            let in_proportion = ready(&all) / ready(&unrelieved);
            all.replicas = self.hpa.replicas;
            let is_total = all.manifest.metrics[0].is_total();
            views.extend([
                scaled(
                    &unrelieved,
                    if is_total {
                        in_proportion.recip()
                    } else {
                        in_proportion
                    },
                ),
                unrelieved,
                all,
            ]);
        }
        let factors = [1.0 - ESTIMATE_ERROR, 1.0, 1.0 + ESTIMATE_ERROR];
        views
            .iter()
            .flat_map(|view| factors.map(|factor| scaled(view, factor)))
            .collect()
    }

    /// Whether the readings cannot show what the pods of the head start did to a metric, because something else changed too.
    fn is_fall_unclear(&self, trimmed: &Cluster<'_>, index: usize) -> bool {
        let world = self.neap.world;
        let (metric, levels) = (
            world.manifest(self.now).metrics[index],
            &world.signals[index].levels,
        );
        let others = |at: Seconds| {
            (
                levels[at.max(0) as usize],
                trimmed.census(at).serving,
                world.is_readable(index, at),
            )
        };
        let mut arrivals = (self.equal_at + 1..=self.now)
            .filter(|at| self.neap.census(*at).ready > self.neap.census(at - 1).ready);
        arrivals.any(|arrival| {
            let window = if metric.resource() == Some(Resource::Cpu) {
                SYNC_PERIOD
            } else {
                0
            };
            let from = world.read_at(&metric, arrival - 1) - window;
            let is_first_only = metric.is_memory_or_value() || !metric.is_per_pod();
            let first_reading =
                (arrival..self.now).find(|at| world.read_at(&metric, *at) >= arrival);
            let to = first_reading.filter(|_| is_first_only).unwrap_or(self.now);
            (is_first_only && world.lifecycle.serving_after > 0)
                || levels[to as usize] == 0.0
                || !world.is_readable(index, from)
                || (from..=to).any(|at| others(at) != others(from))
        })
    }

    /// Returns what a `Value` metric proposes if the pods that have come or gone since its reading are a part of the change.
    fn proposal_if_applied_once(
        &self,
        controller: &mut Controller,
        alone: &Question,
    ) -> Result<Option<i32>> {
        let (metric, world) = (alone.manifest.metrics[0], self.neap.world);
        let (Target::Value, Some(reading)) = (metric.target, &alone.scene.readings[0]) else {
            return Ok(None);
        };
        let since = if self.is_early && world.pace == Pace::AnyTime {
            world.last_poll(self.now - SYNC_PERIOD)
        } else {
            reading.at
        };
        let is_rising = reading.total() > metric.threshold;
        let mut then = alone.clone();
        let pods = &mut then.scene.pods;
        pods.retain(|pod| pod.ready);
        let (ready, Some(&any)) = (pods.len() as i32, pods.first()) else {
            return Ok(None);
        };
        if is_rising {
            pods.iter_mut()
                .for_each(|pod| pod.ready = pod.since <= since);
        } else {
            let most = (since..self.now)
                .map(|at| self.neap.census(at).ready)
                .fold(pods.len(), usize::max);
            pods.resize(most, any);
        }
        let proposal = surge::recommendation(controller, then.clone())?;
        // Only a value within the tolerance keeps the replicas although no pod is ready.
        then.scene.pods.iter_mut().for_each(|pod| pod.ready = false);
        let is_beyond = controller.probe(&then)?.recommendation == Some(0);
        Ok(proposal.filter(|_| is_beyond).map(|proposal| {
            if is_rising {
                proposal.max(ready.min(alone.replicas))
            } else {
                proposal.min(ready)
            }
        }))
    }
}

fn scaled(view: &Question, factor: f64) -> Question {
    let mut view = view.clone();
    for reading in view.scene.readings.iter_mut().flatten() {
        for value in reading.values.iter_mut().flatten() {
            *value = (*value as f64 * factor).round() as i64;
        }
    }
    view
}
