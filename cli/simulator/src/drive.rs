//! Event loop of a simulation.

use std::time::Duration;

use neap_answers::goals::{self, GoalState};
use neap_answers::wording::Account;
use neap_decision::{Circumstances, MIN_DEADLINE_WAIT, ReplicaSchedule, decide, write_interval};
use neap_engine::{
    DecisionState, GoalVerdict, LatencyEstimate, LatencyExplanation, LatencyMeter, MetricSpec,
    Observation, Pod, ScalingSpec, ValueTarget,
};
use neap_units::Timestamp;

use super::inputs::{Input, Reader, World};
use super::need;
use super::summary::{Summary, Totals};
use super::workload::{PodModel, Workload};
use crate::environment::{Environment, Fault};
use crate::latency_summary::LatencySummary;
use crate::load::Series;
use crate::pace::{Pace, SYNC_PERIOD};
use crate::queue::{RunningQueue, Service};
use crate::reference_hpa::ReferenceHpa;

/// Whoever shows the progress reads a clock, which is too slow for each event.
const EVENTS_PER_PROGRESS: u64 = 1024;

/// Input of a simulation.
#[derive(Clone, Debug)]
pub struct Scenario<'a> {
    /// The scaling spec.
    pub spec: &'a ScalingSpec,
    /// The spec whose targets define the need, if that is not `spec`. It has the same triggers.
    pub need_by: Option<&'a ScalingSpec>,
    /// The periods in which `spec` has other limits.
    pub schedule: &'a ReplicaSchedule,
    /// Inputs of the triggers of `spec`, in the same order.
    pub inputs: &'a [Input<'a>],
    /// Replicas that are set externally, as by `kubectl scale`, at the time of each point.
    pub external_replicas: Option<&'a Series>,
    /// Properties of the pods.
    pub pods: PodModel,
    /// Initial replicas.
    pub replicas: i32,
    /// Determines when the engine evaluates the target.
    pub pace: Pace,
    /// Requests, delays and faults.
    pub environment: Environment<'a>,
    /// Start time.
    pub start: Timestamp,
    /// Time from the start that does not count in the summary.
    pub warm_up: Duration,
    /// End time, exclusive.
    pub end: Timestamp,
}

/// Result of a simulation.
#[derive(Clone, Debug, PartialEq)]
pub struct Outcome {
    /// All changes of replicas.
    pub changes: Vec<Change>,
    /// Replicas, ready and needed pods over time, with an entry for each change.
    pub track: Vec<Track>,
    /// With a queue: the longest wait in seconds of the messages that arrived from each time on.
    pub waits: Vec<(Timestamp, f64)>,
    /// Totals and averages.
    pub summary: Summary,
}

/// A change of replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Time of the change.
    pub at: Timestamp,
    /// Previous replicas.
    pub from: i32,
    /// New replicas.
    pub to: i32,
    /// Reason in one line, or `None` if the replicas were set externally.
    pub why: Option<String>,
}

/// The state of the workload from a point in time until the next entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Track {
    /// Start time.
    pub at: Timestamp,
    /// Number of pods.
    pub replicas: i32,
    /// Number of ready pods.
    pub ready: i32,
    /// Number of pods that the load needs, or `None` if unknown.
    pub needed: Option<i32>,
}

/// Runs a simulation. The result is deterministic.
#[must_use]
pub fn simulate(scenario: &Scenario<'_>) -> Outcome {
    simulate_with_progress(scenario, &mut |_| {})
}

/// As [`simulate`]. Now and then, it passes the share that is done to `progress`.
pub(crate) fn simulate_with_progress(
    scenario: &Scenario<'_>,
    progress: &mut dyn FnMut(f64),
) -> Outcome {
    let mut simulator = Simulator::new(scenario);
    let mut now = scenario.start;
    let length = scenario.end.since(scenario.start);
    for event in 1_u64.. {
        if event.is_multiple_of(EVENTS_PER_PROGRESS) {
            progress(now.since(scenario.start).div_duration_f64(length));
        }
        simulator.process(now);
        let next = simulator.next_event(now).min(scenario.end);
        let current = simulator.current_track(now);
        simulator.totals.add(
            current.replicas,
            current.ready,
            current.needed,
            simulator.max_replicas,
            next.since(now.max(simulator.counts_from)),
        );
        if next <= now || next >= scenario.end {
            break;
        }
        now = next;
    }
    let mut summary = simulator.totals.summary();
    let world = simulator.world;
    if let Some(mut service) = world.service {
        service.advance(scenario.end, world.workload.ready());
        let (spread, last) = (service.spread.as_ref(), simulator.last_latency.as_deref());
        summary.latency = spread.map(|spread| LatencySummary::new(spread, last));
        summary.requests = Some(service.finish());
    }
    let finish = |queue: RunningQueue<'_>| queue.finish(scenario.end, summary.replica_seconds);
    let (queue, waits) = world.queue.map(finish).unzip();
    summary.queue = queue;
    if let Some(last) = simulator.last_goal {
        summary.judge(scenario.spec, last);
    }
    Outcome {
        changes: simulator.changes,
        track: simulator.track,
        waits: waits.unwrap_or_default(),
        summary,
    }
}

struct Simulator<'a> {
    scenario: &'a Scenario<'a>,
    readers: Vec<Reader<'a>>,
    world: World<'a>,
    state: DecisionState,
    latency_meter: LatencyMeter,
    last_latency: Option<Box<LatencyExplanation>>,
    /// An idle end of the run does not replace an earlier verdict.
    last_goal: Option<GoalState>,
    reference_hpa: Option<ReferenceHpa<'a>>,
    is_in_outage: bool,
    next_fault_change: Timestamp,
    /// Index of the next point of `external_replicas`.
    external_index: usize,
    first_evaluation: Timestamp,
    last_evaluation: Timestamp,
    last_write: Timestamp,
    /// The end of the warm-up.
    counts_from: Timestamp,
    /// Time of the next evaluation that the engine, the schedule or a change of the pods requires.
    deadline: Timestamp,
    /// The maximum that applied in the last evaluation.
    max_replicas: i32,
    needed: Option<i32>,
    changes: Vec<Change>,
    track: Vec<Track>,
    totals: Totals,
}

impl<'a> Simulator<'a> {
    fn new(scenario: &'a Scenario<'a>) -> Self {
        let needs_pods = scenario
            .spec
            .triggers
            .iter()
            .any(|trigger| match &trigger.metric {
                MetricSpec::Resource { .. } | MetricSpec::Pods { .. } => true,
                MetricSpec::Object { target, .. } | MetricSpec::External { target, .. } => {
                    matches!(target, ValueTarget::Value(_))
                }
            });
        // A formula may have the metric type Value.
        let needs_pods = needs_pods
            || scenario.spec.scaling_modifiers.is_some()
            || scenario.spec.latency_goal.is_some();
        let mut inputs = scenario.inputs.iter().enumerate();
        let queue = inputs.find_map(|(trigger, input)| match input {
            Input::Queue(queue) => Some(RunningQueue::new(
                queue,
                scenario.spec,
                trigger,
                &scenario.pods,
                scenario.start..scenario.end,
                scenario.warm_up,
            )),
            _ => None,
        });
        let environment = &scenario.environment;
        let latency_goal = scenario.spec.latency_goal.as_ref();
        Self {
            scenario,
            readers: (0..scenario.inputs.len())
                .map(|index| Reader::new(scenario, index))
                .collect(),
            world: World {
                workload: Workload::new(
                    scenario.pods,
                    needs_pods,
                    scenario.replicas,
                    scenario.start,
                ),
                queue,
                service: environment.service.map(|requests| {
                    let signals = scenario.inputs.iter().filter_map(|input| match input {
                        Input::Requests(_, signal) => Some(*signal),
                        _ => None,
                    });
                    Service::new(
                        requests,
                        signals,
                        &scenario.pods,
                        scenario.replicas,
                        scenario.start..scenario.end,
                        scenario.warm_up,
                        latency_goal.map(|goal| goal.max_latency),
                    )
                }),
            },
            reference_hpa: environment
                .uses_reference_hpa
                .then(|| ReferenceHpa::new(scenario.spec)),
            is_in_outage: false,
            next_fault_change: scenario.start,
            state: DecisionState::default(),
            latency_meter: LatencyMeter::default(),
            last_latency: None,
            last_goal: None,
            external_index: 0,
            first_evaluation: scenario.start + environment.phase,
            last_evaluation: Timestamp::MIN,
            last_write: Timestamp::MIN,
            counts_from: scenario.start + scenario.warm_up,
            deadline: scenario.start,
            max_replicas: scenario.spec.max_replicas,
            needed: None,
            changes: Vec::new(),
            track: Vec::new(),
            totals: Totals::default(),
        }
    }

    /// Processes all events at `now`.
    fn process(&mut self, now: Timestamp) {
        let mut new_row = false;
        for reader in &mut self.readers {
            new_row |= reader.advance(now);
        }
        if let Some(queue) = &mut self.world.queue {
            queue.advance(now);
        }
        if let Some(service) = &mut self.world.service {
            service.advance(now, self.world.workload.ready());
        }
        if self.next_fault_change <= now {
            self.apply_faults(now);
        }
        let pods_became_ready = self.world.workload.advance(now);
        self.observe_workers(now);
        let scaled_externally = self.apply_external_replicas(now);
        if pods_became_ready || scaled_externally {
            self.deadline = now;
        }
        let due = match self.scenario.pace {
            Pace::Rows => new_row && !self.is_in_outage,
            _ => self.next_evaluation() <= now,
        };
        if due {
            self.evaluate(now);
        }
        if new_row || due {
            self.update_needed();
        }
        let current = self.current_track(now);
        let is_unchanged = self
            .track
            .last()
            .is_some_and(|last| Track { at: now, ..*last } == current);
        if !is_unchanged {
            self.track.push(current);
        }
    }

    fn apply_faults(&mut self, now: Timestamp) {
        let environment = &self.scenario.environment;
        let is_in_outage = environment.has(Fault::Outage, now);
        if self.is_in_outage && !is_in_outage {
            self.state = DecisionState::decode(&self.state.encode()).unwrap_or_default();
            self.readers.iter_mut().for_each(Reader::restart);
            self.latency_meter = LatencyMeter::default();
            if let Some(queue) = &mut self.world.queue {
                queue.restart(self.scenario.spec, &self.state);
            }
        }
        if let Some(queue) = &mut self.world.queue {
            queue.set_slowdown(environment.slowdown(now));
        }
        self.is_in_outage = is_in_outage;
        self.next_fault_change = environment.next_fault_change(now);
        self.deadline = now;
    }

    fn observe_workers(&mut self, now: Timestamp) {
        for reader in &mut self.readers {
            reader.observe_pods(&self.world.workload, now);
        }
        if let Some(queue) = &mut self.world.queue {
            queue.observe_workers(&self.world.workload, now);
        }
    }

    fn is_at_zero(&self) -> bool {
        let replicas = self.world.workload.replicas();
        self.scenario.spec.is_idle_at(replicas)
    }

    /// Returns the maximum time if time alone causes no evaluation.
    fn next_evaluation(&self) -> Timestamp {
        let is_at_zero = self.is_at_zero();
        let next = match self.scenario.pace {
            _ if self.is_in_outage => Timestamp::MAX,
            Pace::Rows => Timestamp::MAX,
            Pace::Every(interval) => self.last_evaluation + interval,
            Pace::Keda { at_zero } if is_at_zero => self.last_evaluation + at_zero,
            Pace::Keda { .. } => self.last_evaluation + SYNC_PERIOD,
            Pace::Events(_) => self.readers.iter().fold(self.deadline, |next, reader| {
                next.min(reader.next_reading(is_at_zero))
            }),
        };
        next.max(self.first_evaluation)
    }

    fn apply_external_replicas(&mut self, now: Timestamp) -> bool {
        let Some(series) = self.scenario.external_replicas else {
            return false;
        };
        let mut scaled = false;
        while let Some(point) = series
            .points()
            .get(self.external_index)
            .filter(|point| point.at <= now)
        {
            self.external_index += 1;
            let Some(value) = point.value else { continue };
            let replicas = i32::try_from(value.get() / 1000).unwrap_or(i32::MAX);
            scaled |= self.scale(replicas, now, None);
        }
        scaled
    }

    fn measure_latency(&mut self, now: Timestamp) -> Option<LatencyEstimate> {
        self.scenario.spec.latency_goal.as_ref()?;
        let counts = self.world.spread()?.take_finished();
        let meter = &mut self.latency_meter;
        meter.observe_workers(&self.world.workload.workers(), now);
        meter.observe_requests(Ok(counts), now);
        Some(meter.estimate(now))
    }

    fn evaluate(&mut self, now: Timestamp) {
        self.totals.decisions += 1;
        self.last_evaluation = now;
        let is_at_zero = self.is_at_zero();
        let latency = self.measure_latency(now);
        let mut readings = Vec::with_capacity(self.readers.len());
        for reader in &mut self.readers {
            reader.read(&mut self.world, is_at_zero, now);
            readings.push(reader.reading(is_at_zero, now));
        }
        let pods: Vec<&Pod> = self.world.workload.pods().iter().collect();
        let estimate = self
            .world
            .queue
            .as_ref()
            .and_then(|queue| queue.estimate(now));
        let replicas = self.world.workload.replicas();
        let observation = Observation {
            spec_replicas: replicas,
            status_replicas: replicas,
            ready_replicas: Some(self.world.workload.ready()),
            pods: &pods,
            selector_error: None,
            readings: &readings,
            queues: estimate.as_slice(),
            latency: latency.as_ref(),
        };
        if let Some(hpa) = &mut self.reference_hpa {
            let to = hpa.sync(&observation, now);
            self.scale(to, now, Some("a sync of the HPA".to_owned()));
            return;
        }
        let wall = jiff::Timestamp::from_millisecond(now.as_millis()).unwrap_or_default();
        let circumstances = Circumstances {
            schedule: Some((self.scenario.schedule, wall)),
            ..Circumstances::default()
        };
        let spec = self.scenario.spec;
        let decision = decide(spec, &circumstances, &self.state, &observation, now);
        let evaluation = decision.draft.finish();
        if let Some(queue) = self
            .world
            .queue
            .as_mut()
            .filter(|_| !evaluation.scales_down())
        {
            queue.expire_reading();
        }
        self.last_latency
            .clone_from(&evaluation.explanation.latency);
        let is_pending = |state: GoalState| state.verdict == GoalVerdict::Pending;
        if let Some(goal) = goals::of_decision(&evaluation.explanation, true).last()
            && (!is_pending(goal.state) || self.last_goal.is_none_or(is_pending))
        {
            self.last_goal = Some(goal.state);
        }
        let period_change = decision
            .next_period_change
            .map(|change| Timestamp::from_millis(change.as_millisecond()));
        let deadline = evaluation
            .deadline
            .map_or(Timestamp::MAX, |at| at.max(now + MIN_DEADLINE_WAIT));
        self.deadline = deadline.min(period_change.unwrap_or(Timestamp::MAX));
        self.max_replicas = decision.max_replicas;
        if let Some(needed) = need::pods_for_formula(self.need_by(), &evaluation) {
            self.needed = Some(need::at_least_busy(needed, &self.world));
        }
        if let Some(mut to) = evaluation.write {
            let allowed_at = self.last_write + self.write_interval(to <= replicas);
            if now < allowed_at {
                self.deadline = self.deadline.min(allowed_at);
                self.state = evaluation.state_without_write().clone();
                return;
            }
            if matches!(self.scenario.pace, Pace::Keda { .. }) && is_at_zero {
                to = to.min(spec.hpa_min());
            }
            let why = Account::of(&evaluation.explanation).reason();
            self.scale(to, now, Some(why));
            self.last_write = now;
            // The changed target is evaluated again.
            self.deadline = self.deadline.min(now + self.write_interval(false));
        }
        self.state = evaluation.state;
    }

    fn write_interval(&self, scales_down: bool) -> Duration {
        let has_held_requests = self.readers.iter().any(|reader| reader.has_held_requests);
        match self.scenario.pace {
            Pace::Events(_) => write_interval(has_held_requests, scales_down),
            Pace::Keda { .. } | Pace::Every(_) | Pace::Rows => Duration::ZERO,
        }
    }

    fn scale(&mut self, to: i32, now: Timestamp, why: Option<String>) -> bool {
        let from = self.world.workload.replicas();
        if from == to {
            return false;
        }
        self.world.workload.scale(to, now);
        self.world.workload.advance(now);
        self.observe_workers(now);
        if now >= self.counts_from {
            self.totals.up += u64::from(to > from);
            self.totals.down += u64::from(to < from);
        }
        self.changes.push(Change {
            at: now,
            from,
            to,
            why,
        });
        true
    }

    fn need_by(&self) -> &'a ScalingSpec {
        self.scenario.need_by.unwrap_or(self.scenario.spec)
    }

    fn update_needed(&mut self) {
        if self.scenario.spec.scaling_modifiers.is_none() {
            self.needed = need::pods_for_load(self.need_by(), &self.readers, &self.world);
        }
    }

    fn current_track(&self, now: Timestamp) -> Track {
        Track {
            at: now,
            replicas: self.world.workload.replicas(),
            ready: self.world.workload.ready(),
            needed: self.needed,
        }
    }

    /// Returns the time of the next event, or the maximum time if there is none.
    fn next_event(&self, now: Timestamp) -> Timestamp {
        let external = self
            .scenario
            .external_replicas
            .and_then(|series| series.points().get(self.external_index));
        // A poll is overdue when its interval has just become shorter. A time that is not in the future would stop the
        // simulation.
        let evaluation = self.next_evaluation().max(now + Duration::from_millis(1));
        let next = evaluation
            .min(self.next_fault_change)
            .min(self.world.workload.next_ready().unwrap_or(Timestamp::MAX))
            .min(external.map_or(Timestamp::MAX, |point| point.at));
        self.readers
            .iter()
            .fold(next, |next, reader| next.min(reader.next_point))
    }
}
