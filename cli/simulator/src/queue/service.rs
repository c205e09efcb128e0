//! Requests during a simulation. Those for which no ready pod has room wait in one shared queue.

use std::ops::Range;
use std::time::Duration;

use neap_models::{Shared, Ticks, Waits};
use neap_units::{MilliValue, Timestamp};
use serde::Serialize;

use super::arrivals::Arrivals;
use super::model::QueueModel;
use super::service_model::{ServiceModel, Signal};
use super::spread::Spread;
use crate::average::MovingAverage;
use crate::load::Series;
use crate::need;
use crate::pace::CONCURRENCY_INTERVAL;
use crate::workload::PodModel;

/// A request is late if it waits longer for a pod.
const LATE_AFTER: Duration = Duration::from_secs(1);

/// What happened to the requests.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RequestSummary {
    /// All that arrived.
    pub total: u64,
    /// Those that waited over a second for a pod.
    pub late: u64,
    /// The 99th percentile of that wait, in seconds.
    pub wait_p99: Option<f64>,
}

#[derive(Debug)]
pub(crate) struct Service<'a> {
    model: ServiceModel,
    /// Requests per second that keep one pod busy.
    pod_rate: f64,
    /// The CPU usage of such a pod.
    cores: f64,
    has_cpu_limit: bool,
    start: Timestamp,
    ticks: Ticks,
    /// The last tick that has ended.
    tick: u64,
    arrivals: Arrivals<'a>,
    queue: Shared,
    waits: Waits,
    /// Only if the latency is judged.
    pub(crate) spread: Option<Spread>,
    /// One for each signal with a window that a trigger reads.
    averages: Vec<(Signal, MovingAverage)>,
}

impl<'a> Service<'a> {
    /// Starts with `replicas` ready pods. `signals` are those that triggers read, and `own_goal` is the latency by
    /// which the object is steered.
    pub(crate) fn new(
        (rates, model): (&'a Series, ServiceModel),
        signals: impl Iterator<Item = Signal>,
        pods: &PodModel,
        replicas: i32,
        period: Range<Timestamp>,
        warm_up: Duration,
        own_goal: Option<Duration>,
    ) -> Self {
        let (ticks, start) = (
            Ticks::at_most(CONCURRENCY_INTERVAL, model.time),
            period.start,
        );
        let randomness = QueueModel {
            spacing: model.spacing,
            seed: model.seed,
            ..QueueModel::default()
        };
        let averages = signals
            .filter_map(|signal| Some((signal, MovingAverage::for_window(signal.window()?))));
        let cores = pods.cpu_limit.or(pods.requests.cpu);
        let mut service = Self {
            model,
            pod_rate: f64::from(model.concurrency) / model.time.as_secs_f64(),
            cores: cores.map_or(1.0, MilliValue::as_f64),
            has_cpu_limit: pods.cpu_limit.is_some(),
            start,
            ticks,
            tick: 0,
            arrivals: Arrivals::new(rates, &randomness, ticks, start),
            queue: Shared::new(ticks),
            waits: Waits::new(ticks, period.end.since(start), warm_up, Some(LATE_AFTER)),
            spread: Spread::new(model, own_goal, ticks, warm_up),
            averages: averages.collect(),
        };
        // The windows begin as if the first rate had always applied.
        let rate = service.arrivals.rate().as_f64();
        service.record(start, rate, rate * model.time.as_secs_f64(), replicas);
        service
    }

    /// Lets requests arrive and `ready` pods work until `now`.
    pub(crate) fn advance(&mut self, now: Timestamp, ready: i32) {
        let last = self.ticks.within(now.since(self.start));
        let room = u64::from(ready.unsigned_abs()) * u64::from(self.model.concurrency);
        let tick_seconds = self.ticks.duration(1).as_secs_f64();
        if let Some(spread) = &mut self.spread {
            spread.set_pods(ready.unsigned_abs(), self.queue.backlog.waiting());
        }
        while self.tick < last {
            self.tick += 1;
            let arrived = self.arrivals.during(self.tick);
            self.queue.step(self.tick, arrived, room, &mut self.waits);
            if let Some(spread) = &mut self.spread {
                spread.step(self.tick, self.arrivals.per_second());
            }
            if !self.averages.is_empty() {
                let from = self.start + self.ticks.duration(self.tick - 1);
                self.record(
                    from,
                    arrived as f64 / tick_seconds,
                    self.queue.mean_in_flight(),
                    ready,
                );
            }
        }
    }

    fn record(&mut self, from: Timestamp, rate: f64, in_service: f64, ready: i32) {
        let pods = f64::from(ready.max(1));
        let demand = rate / self.pod_rate / pods;
        let busy = (in_service / f64::from(self.model.concurrency) / pods).min(1.0);
        for (signal, average) in &mut self.averages {
            let value = match signal {
                Signal::Cpu(_) if self.has_cpu_limit => busy * self.cores,
                Signal::Cpu(_) => demand * self.cores,
                Signal::Utilization(_) => demand * 100.0,
                Signal::Rate(_) => rate,
                Signal::InFlight | Signal::ResponseTime => continue,
            };
            average.set(from, value);
        }
    }

    pub(crate) fn average(&self, signal: Signal) -> Option<&MovingAverage> {
        let found = self.averages.iter().find(|(other, _)| *other == signal);
        found.map(|(_, average)| average)
    }

    /// Returns the pods that the current rate keeps busy.
    pub(crate) fn busy_pods(&self) -> i32 {
        need::pods_for_arrivals(
            self.arrivals.rate(),
            self.model.time / self.model.concurrency,
        )
    }

    pub(crate) fn has_waiting(&self) -> bool {
        self.queue.backlog.waiting() > 0
    }

    pub(crate) fn value(&self, signal: Signal, now: Timestamp) -> Option<MilliValue> {
        let backlog = &self.queue.backlog;
        let value = match signal {
            // The requests from before the start are not simulated.
            Signal::InFlight if self.tick < self.ticks.per_batch => {
                return self.total_without_waits(signal, self.arrivals.rate());
            }
            Signal::InFlight => {
                let at_pods = self.spread.as_ref().map_or(0.0, Spread::waiting);
                at_pods.max(backlog.waiting() as f64) + self.queue.mean_in_flight()
            }
            Signal::ResponseTime => {
                let waited = backlog.oldest_tick().map_or(0, |oldest| self.tick - oldest);
                (self.ticks.duration(waited) + self.model.time).as_secs_f64()
            }
            Signal::Cpu(window) | Signal::Rate(window) | Signal::Utilization(window) => {
                self.average(signal)?.mean(now, window)
            }
        };
        Some(rounded(value))
    }

    /// Returns the sum of `signal` over all pods, if they keep up with `rate`. `None` if the signal is no sum.
    pub(crate) fn total_without_waits(
        &self,
        signal: Signal,
        rate: MilliValue,
    ) -> Option<MilliValue> {
        let per_request = match signal {
            Signal::Cpu(_) => self.cores / self.pod_rate,
            Signal::InFlight => self.model.time.as_secs_f64(),
            Signal::Rate(_) => 1.0,
            Signal::Utilization(_) | Signal::ResponseTime => return None,
        };
        Some(rounded(rate.as_f64() * per_request))
    }

    /// Requests that still wait count with their wait so far.
    pub(crate) fn finish(mut self) -> RequestSummary {
        let left = self
            .queue
            .backlog
            .take(u64::MAX, self.tick, &mut self.waits);
        let waits = self.waits.summary(left, self.model.time, 0.0);
        let late_share = 1.0 - waits.within_goal.unwrap_or(1.0);
        RequestSummary {
            total: waits.messages,
            late: (waits.messages as f64 * late_share).round() as u64,
            wait_p99: waits.wait_p99,
        }
    }
}

fn rounded(value: f64) -> MilliValue {
    MilliValue::new((value * 1e3).round() as i64)
}
