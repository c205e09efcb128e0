//! The latency of requests that go to a random pod: runs the model of a service in the ticks of a simulation.

use std::time::Duration;

use neap_engine::RequestCounts;
use neap_models::Ticks;
use neap_models::service::{Service, Serving, Tally, Traffic};

use super::service_model::ServiceModel;

/// The sample has as many slots as can start so many requests in a tick.
const REQUESTS_PER_TICK: u64 = 64;
/// The sample for very short requests.
const MIN_SLOTS: u64 = 4;

#[derive(Debug)]
pub(crate) struct Spread {
    service: Service,
    /// Seconds that a pod needs for a request.
    work: f64,
    ticks: Ticks,
    /// The last tick that does not count in `arrived`.
    warm_up: u64,
    has_pods: bool,
    arrived: Tally,
    finished: Tally,
    waiting: f64,
}

impl Spread {
    /// Returns `None` if the `model` does not judge the latency.
    pub(super) fn new(
        model: ServiceModel,
        own_goal: Option<Duration>,
        ticks: Ticks,
        warm_up: Duration,
    ) -> Option<Self> {
        let limit = model.max_latency?;
        let serving = Serving {
            concurrency: model.concurrency,
            max_slots: (REQUESTS_PER_TICK / ticks.batch).max(MIN_SLOTS) as u32,
            ..Serving::default()
        };
        let own_limit = own_goal.unwrap_or(limit).as_secs_f64();
        let mut service = Service::new(serving, own_limit, !model.seed);
        service.judged_latency = limit.as_secs_f64();
        Some(Self {
            service,
            work: model.time.as_secs_f64(),
            ticks,
            warm_up: ticks.within(warm_up),
            has_pods: false,
            arrived: Tally::default(),
            finished: Tally::default(),
            waiting: 0.0,
        })
    }

    /// Sets the ready pods. The first ones serve the `held` requests, which do not count.
    pub(super) fn set_pods(&mut self, pods: u32, held: u64) {
        self.service.set_pods(pods);
        if !self.has_pods {
            self.service.release_held(held, self.work);
        }
        self.has_pods = pods > 0;
    }

    /// Lets `rate` requests per second arrive during `tick`.
    pub(super) fn step(&mut self, tick: u64, rate: f64) {
        let traffic = Traffic {
            rate,
            work: self.work,
            ..Traffic::default()
        };
        let until = self.ticks.duration(tick).as_secs_f64();
        let step = self.service.advance(until, &traffic);
        if tick > self.warm_up {
            self.arrived.add(step.arrived, 1.0);
        }
        self.finished.add(step.ended, 1.0);
        self.waiting = step.waiting;
    }

    /// Returns the requests that wait at a pod.
    pub(super) fn waiting(&self) -> f64 {
        self.waiting
    }

    /// Returns the requests that have finished since the last call.
    pub(crate) fn take_finished(&mut self) -> RequestCounts {
        let (finished, late) = self.finished.take_whole();
        RequestCounts { finished, late }
    }

    /// Returns the seconds after which a request counts in [`Self::late_share`].
    pub(crate) fn limit(&self) -> f64 {
        self.service.judged_latency
    }

    /// Requests that still wait count with the latency that they will have.
    pub(crate) fn late_share(&self) -> Option<f64> {
        self.arrived.late_share()
    }
}
