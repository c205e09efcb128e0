//! Requests that go to one of the ready pods and wait there, even if another pod is idle.
//!
//! A pod that serves N requests at once gives every Nth to the same *slot*, which works them off in order. For requests of
//! equal length, that is exact. With random balancing, one slot stands for its pod, and a sample of the pods can stand for
//! all of them. That bounds the cost of a step at any rate.

mod slot;
#[cfg(test)]
mod tests;
mod traffic;

use std::f64::consts::TAU;

use fastrand::Rng;

use slot::Slot;
pub use traffic::{Tally, Traffic, Work};

/// Beyond this multiple of what a slot can start in a step, requests arrive in groups.
const MAX_OVERLOAD: f64 = 4.0;

/// Which ready pod gets a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Balancing {
    /// As behind a Service.
    Random,
    /// The one with the shortest queue, much as behind an interceptor.
    LeastBusy,
}

/// How the pods serve. Times are in seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Serving {
    /// Requests that a pod serves at once.
    pub concurrency: u32,
    /// Which pod gets a request.
    pub balancing: Balancing,
    /// A request that would have to wait longer is refused at once.
    pub max_wait: f64,
    /// Further streams are refused.
    pub streams_per_pod: f64,
    /// The size of the sample. With more pods, a slot stands for several.
    pub max_slots: u32,
}

impl Default for Serving {
    fn default() -> Self {
        Self {
            concurrency: 1,
            balancing: Balancing::Random,
            max_wait: f64::INFINITY,
            streams_per_pod: f64::INFINITY,
            max_slots: u32::MAX,
        }
    }
}

/// What has happened in one step.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Step {
    /// The new requests, with the outcome that they will have by [`Service::judged_latency`].
    pub arrived: Tally,
    /// Those of them that were refused.
    pub refused: f64,
    /// The requests that have ended, by [`Service::max_latency`].
    pub ended: Tally,
    /// The requests that have not ended yet, without streams.
    pub in_flight: f64,
    /// Those of them that are behind another one.
    pub waiting: f64,
    /// The open streams.
    pub streams: f64,
}

/// The ready pods of a service, and their requests. Its time is in seconds, and begins at 0.
#[derive(Clone, Debug)]
pub struct Service {
    /// A change applies from the next call of [`Self::set_pods`].
    pub serving: Serving,
    /// A request that takes longer is reported as late.
    pub max_latency: f64,
    /// The same for an observer, who may have another goal than the autoscaler.
    pub judged_latency: f64,
    now: f64,
    pods: u32,
    /// Those of the oldest pods come first.
    slots: Vec<Slot>,
    random: Rng,
}

impl Service {
    /// Starts without pods.
    #[must_use]
    pub fn new(serving: Serving, max_latency: f64, seed: u64) -> Self {
        Self {
            serving,
            max_latency,
            judged_latency: max_latency,
            now: 0.0,
            pods: 0,
            slots: Vec::new(),
            random: Rng::with_seed(seed),
        }
    }

    /// Sets the ready pods. The newest go first, and the ends of their requests are not reported.
    pub fn set_pods(&mut self, pods: u32) {
        let slots = match self.serving.balancing {
            Balancing::Random => pods,
            Balancing::LeastBusy => pods.saturating_mul(self.serving.concurrency),
        };
        let count = slots.min(self.serving.max_slots);
        if pods == self.pods && count as usize == self.slots.len() {
            return;
        }
        let old = std::mem::take(&mut self.slots);
        for index in 0..count {
            // The middle of the pods for which the slot stands.
            let pod = (f64::from(index) + 0.5) * f64::from(pods) / f64::from(count);
            let position = pod * old.len() as f64 / f64::from(self.pods.max(1));
            let slot = old.get(position as usize).cloned();
            self.slots.push(slot.unwrap_or_default());
        }
        self.pods = pods;
    }

    /// Gives idle pods the `requests` that were held for them. They take `work` seconds each, and do not count.
    pub fn release_held(&mut self, requests: u64, work: f64) {
        let each = (requests as f64 / self.places()).floor();
        for slot in &mut self.slots {
            slot.free_at = self.now + each * work;
            slot.accepted_work = each * work;
            slot.push(each, Tally::default(), slot.free_at, each * work);
        }
    }

    /// Returns the share of the last step for which a pod was busy. The oldest pod is number 0.
    #[must_use]
    pub fn utilization(&self, pod: usize) -> f64 {
        let position = |pod| pod * self.slots.len() / self.pods.max(1) as usize;
        let own = position(pod)..position(pod + 1).max(position(pod) + 1);
        self.slots.get(own).map_or(0.0, |slots| {
            slots.iter().map(|slot| slot.utilization).sum::<f64>() / slots.len() as f64
        })
    }

    /// Lets `traffic` arrive until a later time. Without pods, none does.
    pub fn advance(&mut self, until: f64, traffic: &Traffic) -> Step {
        let from = std::mem::replace(&mut self.now, until);
        let (seconds, mut step) = (until - from, Step::default());
        if self.slots.is_empty() {
            return step;
        }
        let weight = self.places() / self.slots.len() as f64;
        let per_slot = traffic.rate * seconds / self.places();
        let most = MAX_OVERLOAD * (seconds / traffic.work).max(1.0);
        let group = (per_slot / most).ceil().max(1.0);
        let (max_wait, limits) = (
            self.serving.max_wait,
            (self.max_latency, self.judged_latency),
        );
        self.for_each_arrival(per_slot / group, |slot, part, random| {
            let (at, (work, fails)) = (from + seconds * part, traffic.draw(random));
            let (wait, work) = ((slot.free_at - at).max(0.0), work * group);
            if wait > max_wait {
                step.refused += group * weight;
                return;
            }
            let latency = wait + work + traffic.dependency;
            let by = |limit| Tally::of(group, fails || latency > limit);
            slot.free_at = at + wait + work;
            slot.accepted_work += work;
            slot.push(group, by(limits.0), at + latency, work);
            step.arrived.add(by(limits.1), weight);
        });
        for slot in &mut self.slots {
            step.ended.add(slot.end_step(until, seconds), weight);
            step.in_flight += slot.unfinished * weight;
            step.waiting += (slot.unfinished - 1.0).max(0.0) * weight;
        }
        for tally in [&mut step.arrived, &mut step.ended] {
            tally.add(Tally::of(step.refused, true), 1.0);
        }
        let room = self.serving.streams_per_pod * f64::from(self.pods);
        step.streams = traffic.streams.min(room);
        step
    }

    /// Returns how many requests all pods serve at once.
    fn places(&self) -> f64 {
        f64::from(self.pods) * f64::from(self.serving.concurrency)
    }

    /// Draws `per_slot` arrivals for each slot in the mean. `serve` gets the part of the step that has passed.
    fn for_each_arrival(&mut self, per_slot: f64, mut serve: impl FnMut(&mut Slot, f64, &mut Rng)) {
        let (slots, concurrency) = (&mut self.slots, self.serving.concurrency);
        // With numbers of its own, a step does not change the requests of later ones.
        let random = &mut self.random.fork();
        if self.serving.balancing == Balancing::Random && concurrency > 1 {
            let per_pod = per_slot * f64::from(concurrency);
            for slot in slots {
                let first = || gap(random.u32(1..=concurrency), random);
                let mut next = slot.gap.unwrap_or_else(first);
                while next < per_pod {
                    serve(slot, next / per_pod, random);
                    next += gap(concurrency, random);
                }
                slot.gap = Some(next - per_pod);
            }
            return;
        }
        // These requests do not depend on the pods, so two autoscalers can be compared on the same ones.
        let (all, mut next) = (per_slot * slots.len() as f64, gap(1, random));
        while next < all {
            let index = match self.serving.balancing {
                Balancing::Random => (random.f64() * slots.len() as f64) as usize,
                Balancing::LeastBusy => (0..slots.len())
                    .min_by(|a, b| slots[*a].free_at.total_cmp(&slots[*b].free_at))
                    .unwrap_or(0),
            };
            serve(&mut slots[index], next / all, random);
            next += gap(1, random);
        }
    }
}

/// Returns the time until so many `requests` of a Poisson process with the rate 1 have arrived.
fn gap(requests: u32, random: &mut Rng) -> f64 {
    let exponential = -(1.0 - random.f64()).ln();
    if requests == 1 {
        return exponential;
    }
    // The cube root of a sum of such times is nearly normal (Wilson and Hilferty).
    let normal = (2.0 * exponential).sqrt() * (TAU * random.f64()).cos();
    let variance = 1.0 / (9.0 * f64::from(requests));
    f64::from(requests) * (1.0 - variance + normal * variance.sqrt()).max(0.0).powi(3)
}
