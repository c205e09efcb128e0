//! Starts the scrapes that are due on each tick, records their results, and sends them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use neap_proto::node::agent_message::Message;
use neap_proto::node::{AgentMessage, ScrapeDirective, ScrapedSeries, Scrapes};
use neap_units::clock::{BootClock, BootTime, Clock, SystemClock};
use tokio::task::JoinSet;

use super::child::{Supervisor, checked};
use super::fair;
use super::history::Histories;
use super::inbox::{Changes, Inbox};
use super::link::{Link, Network, Order};
use super::messages::{Answer, Problem, Reason};
use super::pace::{CPU_OF_ALL, CPU_PER_ENDPOINT, Cost, Pace};
use super::plan::{DirectiveKey, Endpoint, Plan, Wanted};
use crate::metrics::{FailureLabels, Metrics};
use crate::sampler::SampleQueue;

const TICK: Duration = Duration::from_secs(1);
/// Time from a whole second to the tick. The sampler reads accept queues at multiples of 50 ms, when a new connection
/// of the scraper should not be in them.
const TICK_OFFSET: Duration = Duration::from_millis(15);
/// Time for which a result waits for the others of its tick.
const BATCH_TIME: Duration = Duration::from_millis(30);
/// Number of messages in the stream's queue at which no results are added. The rest is for Samples, the heartbeat.
const MAX_QUEUED: usize = 8;
/// Pause before the next attempt when the queue is that full.
const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// The state of one endpoint.
#[derive(Debug)]
struct Target {
    /// Empty if the endpoint was withdrawn during a scrape.
    wanted: Arc<[Wanted]>,
    /// `None` during a scrape.
    link: Option<Link>,
    pace: Pace,
    /// The tick of the next scrape.
    due: BootTime,
}

/// A scrape that has ended.
struct Finished {
    order: Order,
    link: Link,
    tick: BootTime,
    started_at: BootTime,
    answer: Result<Answer, Problem>,
}

pub(super) struct Scraper {
    network: Arc<Network>,
    metrics: Arc<Metrics>,
    supervisor: Supervisor,
    targets: HashMap<Arc<Endpoint>, Target>,
    refused: Arc<[(DirectiveKey, Problem)]>,
    scrapes: JoinSet<Finished>,
    /// For each namespace, the CPU time per second that one of its endpoints may cost, microseconds.
    cpu_shares: HashMap<Arc<str>, u64>,
    histories: Histories,
    queue: Option<SampleQueue>,
    /// The active stream has sent directives. Before that, its leader may not know what to do with results.
    is_directed: bool,
    /// `None` while there is nothing to read or to keep.
    next_tick: Option<BootTime>,
    send_at: Option<BootTime>,
}

impl Scraper {
    pub(super) fn new(network: Network, metrics: Arc<Metrics>) -> Self {
        Self {
            network: Arc::new(network),
            metrics,
            supervisor: Supervisor::default(),
            targets: HashMap::new(),
            refused: Arc::default(),
            scrapes: JoinSet::new(),
            cpu_shares: HashMap::new(),
            histories: Histories::default(),
            queue: None,
            is_directed: false,
            next_tick: None,
            send_at: None,
        }
    }

    pub(super) async fn run(mut self, inbox: Arc<Inbox>) {
        loop {
            let wake_at = self.next_tick.into_iter().chain(self.send_at).min();
            tokio::select! {
                changes = inbox.take() => self.apply(changes),
                Some(finished) = self.scrapes.join_next() => match finished {
                    Ok(finished) => self.finish(finished),
                    // Its endpoint would never be read again.
                    Err(error) => std::panic::resume_unwind(Box::new(error.to_string())),
                },
                () = SystemClock.sleep_until(wake_at.unwrap_or_default()), if wake_at.is_some() => {}
            }
            let now = SystemClock.boottime();
            if self.next_tick.is_some_and(|at| at <= now) {
                self.tick(now);
            }
            if self.send_at.is_some_and(|at| at <= now) {
                self.send(now);
            }
        }
    }

    fn apply(&mut self, changes: Changes) {
        let now = SystemClock.boottime();
        if let Some(queue) = changes.queue {
            self.queue = queue;
            self.is_directed = false;
            self.histories.rewind(|_| false);
        }
        if let Some(never_withdrawn) = changes.never_withdrawn {
            self.histories.rewind(|key| never_withdrawn.contains(key));
        }
        if let Some(directives) = changes.directives {
            self.is_directed = changes.is_from_active_stream;
            self.set_directives(&directives, now);
            self.send_by(now);
        }
    }

    fn set_directives(&mut self, directives: &[ScrapeDirective], now: BootTime) {
        let mut plan = Plan::from_wire(directives, self.network.is_local);
        let followed: usize = plan.endpoints.values().map(Vec::len).sum();
        let refused = directives.len() - followed;
        self.metrics.directives_refused.inc_by(refused as u64);
        self.metrics
            .scrapes
            .endpoints
            .set(plan.endpoints.len() as i64);
        self.targets.retain(|endpoint, target| {
            target.wanted = plan
                .endpoints
                .remove(&**endpoint)
                .unwrap_or_default()
                .into();
            !target.wanted.is_empty() || target.link.is_none()
        });
        for (endpoint, wanted) in plan.endpoints {
            let target = Target {
                wanted: wanted.into(),
                link: Some(Link::default()),
                pace: Pace::default(),
                due: BootTime::default(),
            };
            self.targets.insert(Arc::new(endpoint), target);
        }
        self.refused = plan.refused.into();
        self.histories.set_directives(plan.retentions, now);
        if !self.histories.is_empty() {
            self.next_tick.get_or_insert(tick_after(now));
        }
    }

    fn tick(&mut self, now: BootTime) {
        self.histories.expire(now);
        self.metrics
            .scrapes
            .history_bytes
            .set(self.histories.bytes() as i64);
        if self.histories.is_empty() && self.targets.is_empty() {
            self.supervisor.stop();
            self.next_tick = None;
            return;
        }
        self.next_tick = Some(tick_after(now));
        let tick = tick_after(now) - TICK;
        let demands = self.targets.iter().map(|(endpoint, target)| {
            (
                &endpoint.namespace,
                target.pace.cpu_us().min(CPU_PER_ENDPOINT),
            )
        });
        self.cpu_shares = fair::limits(demands, CPU_OF_ALL);
        let slowed = self.targets.values().filter(|target| target.due > tick);
        self.metrics.scrapes.slowed.set(slowed.count() as i64);

        let mut failed = self.refused.to_vec();
        for (endpoint, target) in &mut self.targets {
            let Some(mut link) = target.link.take_if(|_| target.due <= tick) else {
                continue;
            };
            // The address of a pod that has ended may belong to another one.
            let port = self.network.pods.actual_port(&endpoint.pod, endpoint.port);
            let order = port
                .ok_or_else(|| {
                    Reason::Connection.because("the pod has no running container on this node")
                })
                .and_then(|port| {
                    Ok(Order {
                        endpoint: endpoint.clone(),
                        port,
                        wanted: target.wanted.clone(),
                        parser: self.supervisor.parser(tick, &self.metrics)?,
                    })
                });
            match order {
                Ok(order) => {
                    let network = self.network.clone();
                    self.scrapes
                        .spawn(neap_tasks::counted("scrape", async move {
                            let started_at = SystemClock.boottime();
                            let answer = link.scrape(&network, &order).await;
                            Finished {
                                order,
                                link,
                                tick,
                                started_at,
                                answer,
                            }
                        }));
                }
                Err(problem) => {
                    link.close();
                    target.link = Some(link);
                    let keys = target.wanted.iter().map(|wanted| wanted.key.clone());
                    failed.extend(keys.map(|key| (key, problem.clone())));
                }
            }
        }
        for (key, problem) in failed {
            self.record(&key, now, TICK, Err(problem));
            self.send_by(now + BATCH_TIME);
        }
    }

    fn finish(&mut self, finished: Finished) {
        let Finished {
            order,
            mut link,
            tick,
            started_at,
            answer,
        } = finished;
        let now = SystemClock.boottime();
        let Some(target) = self.targets.get_mut(&order.endpoint) else {
            return;
        };
        if target.wanted.is_empty() {
            self.targets.remove(&order.endpoint);
            return;
        }
        // Without an answer, the pod has had no work.
        let was_asked = answer.is_ok();
        let answer = answer.unwrap_or_else(|problem| Answer {
            problem: Some(problem),
            ..Answer::default()
        });
        let began_at = match answer.began_ns {
            0 => now,
            nanos => BootTime::from_nanos(nanos).clamp(started_at, now),
        };
        let answer_time = began_at.since(if was_asked { started_at } else { now });
        target.pace.record(Cost {
            bytes: answer.bytes,
            cpu_us: answer.cpu_us,
            answer_us: u64::try_from(answer_time.as_micros()).unwrap_or(u64::MAX),
        });
        let share = self.cpu_shares.get(&order.endpoint.namespace);
        let interval = target.pace.interval(share.copied().unwrap_or(u64::MAX));
        target.due = tick + interval;
        if interval > TICK {
            // An open socket would keep the network namespace of an ended pod alive until then.
            link.close();
        }
        target.link = Some(link);
        self.metrics.scrapes.requests.inc();
        self.metrics.scrapes.received_bytes.inc_by(answer.bytes);

        for (index, wanted) in order.wanted.iter().enumerate() {
            let (at, outcome) = match &answer.problem {
                Some(problem) => (now, Err(problem.clone())),
                None => (
                    began_at,
                    checked(answer.results.get(index).map(Vec::as_slice), wanted),
                ),
            };
            self.record(&wanted.key, at, interval, outcome);
        }
        self.send_by(if self.scrapes.is_empty() {
            now
        } else {
            now + BATCH_TIME
        });
    }

    fn record(
        &mut self,
        key: &DirectiveKey,
        at: BootTime,
        interval: Duration,
        outcome: Result<(Vec<ScrapedSeries>, Vec<f64>), Problem>,
    ) {
        let metrics = &self.metrics.scrapes;
        let outcome = outcome.map_err(|problem| {
            let reason = problem.reason().label();
            metrics
                .failures
                .get_or_create(&FailureLabels { reason })
                .inc();
            problem.text
        });
        metrics
            .evicted
            .inc_by(self.histories.push(key, at, interval, outcome));
    }

    fn send_by(&mut self, at: BootTime) {
        self.send_at = Some(self.send_at.map_or(at, |earlier| earlier.min(at)));
    }

    fn send(&mut self, now: BootTime) {
        self.send_at = None;
        let Some(SampleQueue { messages, .. }) = self.queue.as_ref().filter(|_| self.is_directed)
        else {
            return;
        };
        while self.histories.has_unsent() && !messages.is_closed() {
            let has_room = messages.max_capacity() - messages.capacity() < MAX_QUEUED;
            // Reserves room before taking results, which would otherwise be lost.
            let Some(permit) = has_room.then(|| messages.try_reserve().ok()).flatten() else {
                self.send_at = Some(now + RETRY_PAUSE);
                return;
            };
            let scrapes = Scrapes {
                boottime_ns: now.as_nanos(),
                scrapes: self.histories.take_message(now),
            };
            permit.send(AgentMessage {
                message: Some(Message::Scrapes(scrapes)),
            });
        }
    }
}

fn tick_after(now: BootTime) -> BootTime {
    (now - TICK_OFFSET).next_multiple(TICK) + TICK_OFFSET
}
