//! Chooses the settings to try, from coarse to fine, and the best of them.

use std::ops::RangeInclusive;
use std::time::Duration;

use neap_units::AutoscalerKind;

use super::subject::{Setting, Subject, Trial};
use crate::load::Series;
use crate::period::Period;
use crate::queue::Measure;

const DAY: Duration = Duration::from_secs(86_400);
/// The share of the load that is searched. The rest checks the result.
pub(super) const SEARCHED_TENTHS: u32 = 7;
/// Windows for scaling down that are tried besides today's, in seconds.
const DOWN_WINDOWS: [u64; 3] = [30, 120, 600];
/// Number of settings that are tried on all days, after they did well on one.
const FINALISTS: usize = 8;
/// A setting that only just meets the limit would often miss it on other days. So it has to stay within this share.
pub(super) const RESERVE: f64 = 0.9;
/// Today's setting stays if it meets the limit, unless another costs less than this share of it.
const WORTH_A_CHANGE: f64 = 0.98;

/// Thresholds that differ by a constant factor.
struct Ladder {
    anchor: f64,
    factor: f64,
    steps: RangeInclusive<i32>,
    is_whole: bool,
}

impl Ladder {
    fn new(subject: &Subject<'_>, capacity: f64, limit: Option<f64>) -> Self {
        let below = |anchor| Self {
            anchor,
            factor: 1.15,
            steps: -5..=1,
            is_whole: false,
        };
        if subject.service.is_some() {
            // Late requests show what a pod can handle, which may be far more than today's threshold.
            return Self {
                steps: -5..=5,
                ..below(capacity)
            };
        }
        let Some((replay, source)) = subject.queue else {
            return below(capacity);
        };
        let pod_rate = replay.time_per_message.as_secs_f64().recip();
        match source.measure {
            Measure::ArrivalRate => below(pod_rate),
            // Messages wait for about as long as a pod needs for one threshold of them.
            _ => Self {
                anchor: limit.unwrap_or(60.0).max(10.0) * pod_rate,
                factor: 2.0,
                steps: -7..=2,
                is_whole: true,
            },
        }
    }

    /// Returns the threshold that lies `steps` from `from`, with two digits.
    fn step(&self, from: f64, steps: f64) -> f64 {
        let exact = from * self.factor.powf(steps);
        let short = format!("{exact:.1e}").parse().unwrap_or(exact);
        if self.is_whole {
            short.round().max(1.0)
        } else {
            short
        }
    }
}

pub(super) struct Search<'a> {
    pub(super) subject: &'a Subject<'a>,
    /// The part of the load that is searched.
    pub(super) part: Period,
    /// What the tuned trigger reads.
    pub(super) series: &'a Series,
    /// What a pod can handle, if there is no queue.
    pub(super) capacity: f64,
    /// The highest allowed shortfall. By default, that of today's setting.
    pub(super) limit: Option<f64>,
}

impl Search<'_> {
    /// Returns the settings that were tried on the whole part, today's among them.
    pub(super) fn run(&self) -> Vec<Trial> {
        let subject = self.subject;
        let ladder = Ladder::new(subject, self.capacity, self.limit);
        let mut thresholds = self.grid(&ladder);
        if self.part.length() > DAY * 3 / 2 {
            let sample =
                subject.try_all("Searching the busiest day", &thresholds, self.busiest_day());
            thresholds = self.finalists(&sample);
        }
        // Goals are polled most often. They come first, so that the cores finish together.
        let settings = distinct(self.goals().into_iter().chain(thresholds), &[]);
        let mut trials = subject.try_all("Searching", &settings, self.part);
        let without_goal = trials.iter().filter(|trial| trial.setting.goal.is_none());
        let centre = cheapest_within(without_goal, self.wanted(&trials)).map(|trial| trial.setting);
        let near = centre.into_iter().flat_map(|centre| {
            [-0.67, -0.33, 0.33, 0.67].map(|steps| Setting {
                threshold: centre.threshold.map(|from| ladder.step(from, steps)),
                ..centre
            })
        });
        // Today's threshold may be further from a good one than the goal can move it.
        let steered = centre.filter(|_| subject.keeps_goal()).and_then(|centre| {
            self.plain_goal(None).map(|goal| Setting {
                threshold: centre.threshold,
                ..goal
            })
        });
        let refined = distinct(near.chain(steered), &settings);
        trials.extend(subject.try_all("Refining", &refined, self.part));
        trials
    }

    fn grid(&self, ladder: &Ladder) -> Vec<Setting> {
        let today = self.subject.today;
        let steps = ladder.steps.clone();
        let thresholds = steps.map(|steps| {
            today
                .threshold
                .map(|_| ladder.step(ladder.anchor, steps.into()))
        });
        let windows = DOWN_WINDOWS.map(|seconds| Some(Duration::from_secs(seconds)));
        let others = thresholds.chain([today.threshold]).flat_map(|threshold| {
            let windows = [today.down_window].into_iter().chain(windows);
            windows.map(move |down_window| Setting {
                threshold,
                down_window,
                goal: None,
            })
        });
        distinct([today].into_iter().chain(others), &[])
    }

    /// Returns the setting that states the wanted latency or wait as a goal, if the object can have one.
    pub(super) fn plain_goal(&self, seconds: Option<f64>) -> Option<Setting> {
        if let Some(service) = self.subject.service {
            return Some(Setting {
                goal: service.max_latency,
                down_window: None,
                ..self.subject.today
            });
        }
        let (_, source) = self.subject.queue?;
        let is_possible = match self.subject.manifest.kind {
            AutoscalerKind::ScaledObject => source.measure != Measure::ArrivalRate,
            AutoscalerKind::Hpa => false,
        };
        let goal = Duration::try_from_secs_f64(seconds?.floor().max(1.0)).ok()?;
        is_possible.then_some(Setting {
            goal: Some(goal),
            down_window: None,
            ..self.subject.today
        })
    }

    fn goals(&self) -> Vec<Setting> {
        let seconds = self.limit.unwrap_or(30.0);
        // The wanted one comes first, so that it wins a tie.
        let goals = [1.0, 0.5].map(|factor| self.plain_goal(Some(seconds * factor)));
        // For bursts that follow each other more slowly than the goal's own window expects.
        let patient = goals[0].map(|goal| Setting {
            down_window: Some(Duration::from_secs(600)),
            ..goal
        });
        let all = goals.into_iter().chain([patient]).flatten();
        all.filter(|_| !self.subject.args.keda).collect()
    }

    fn busiest_day(&self) -> Period {
        let points = self.series.points();
        let index = |time| points.partition_point(|point| point.at < time);
        let total = |day: &Period| -> i128 {
            let values = points[index(day.start)..index(day.end)].iter();
            values
                .filter_map(|point| point.value)
                .map(|value| i128::from(value.get()))
                .sum()
        };
        let starts = std::iter::successors(Some(self.part.start), |start| Some(*start + DAY / 4));
        let days = starts.map(|start| Period {
            start,
            end: start + DAY,
            ..self.part
        });
        let days = days.take_while(|day| day.end <= self.part.end);
        days.max_by_key(total).unwrap_or(self.part)
    }

    /// Returns today's setting, and those of the front that are nearest to the limit.
    fn finalists(&self, sample: &[Trial]) -> Vec<Setting> {
        let (front, wanted) = (front(sample), self.wanted(sample));
        let too_cheap = front
            .iter()
            .filter(|trial| shortfall(trial) > wanted)
            .count();
        let last = (too_cheap + FINALISTS / 2).max(FINALISTS).min(front.len());
        let nearest = &front[last.saturating_sub(FINALISTS)..last];
        let nearest = nearest.iter().map(|trial| trial.setting);
        [self.subject.today].into_iter().chain(nearest).collect()
    }

    fn today<'t>(&self, trials: &'t [Trial]) -> Option<&'t Trial> {
        trials
            .iter()
            .find(|trial| trial.setting == self.subject.today)
    }

    /// Returns the shortfall that a new setting should stay within.
    fn wanted(&self, trials: &[Trial]) -> f64 {
        let today = || self.today(trials).map_or(0.0, shortfall);
        self.limit.map_or_else(today, |limit| limit * RESERVE)
    }

    pub(super) fn best<'t>(&self, trials: &'t [Trial]) -> Option<&'t Trial> {
        let may_win = |trial: &&Trial| trial.setting.goal.is_some() || !self.subject.keeps_goal();
        let best = cheapest_within(trials.iter().filter(may_win), self.wanted(trials))?;
        let stays = |today: &&Trial| {
            let is_good = self.limit.is_none_or(|limit| shortfall(today) <= limit);
            is_good && best.cost() >= today.cost() * WORTH_A_CHANGE
        };
        Some(self.today(trials).filter(stays).unwrap_or(best))
    }
}

fn shortfall(trial: &Trial) -> f64 {
    trial.shortfall().unwrap_or(f64::INFINITY)
}

/// Returns the cheapest trial that stays within `wanted`, or else the one that comes nearest.
fn cheapest_within<'t>(trials: impl Iterator<Item = &'t Trial>, wanted: f64) -> Option<&'t Trial> {
    let excess = |trial: &Trial| (shortfall(trial) - wanted).max(0.0);
    trials.min_by(|a, b| {
        excess(a)
            .total_cmp(&excess(b))
            .then(a.cost().total_cmp(&b.cost()))
    })
}

/// Returns the trials that no other beats in both cost and shortfall. The cheapest comes first.
pub(super) fn front(trials: &[Trial]) -> Vec<&Trial> {
    let mut sorted: Vec<&Trial> = trials.iter().collect();
    sorted.sort_by(|a, b| {
        a.cost()
            .total_cmp(&b.cost())
            .then(shortfall(a).total_cmp(&shortfall(b)))
    });
    sorted.dedup_by(|dearer, kept| shortfall(dearer) >= shortfall(kept));
    sorted
}

/// Returns each of `settings` once, without those that are `known`.
fn distinct(settings: impl Iterator<Item = Setting>, known: &[Setting]) -> Vec<Setting> {
    let mut found = Vec::new();
    for setting in settings {
        if !known.contains(&setting) && !found.contains(&setting) {
            found.push(setting);
        }
    }
    found
}
