//! The last point of each series of pods that an agent has sent.

use std::collections::{BTreeMap, HashMap};

use neap_proto::node::agent_message::Message;
use neap_proto::node::{Directives, SeriesKind};
use neap_units::clock::{BootClock, SystemClock};

use crate::PATIENCE;
use crate::support::{AgentStream, Coordinator};

/// UID of the pod, id of the container if it is the series of one, and kind.
pub(crate) type Series = (String, String, SeriesKind);
pub(crate) type Values = BTreeMap<Series, u64>;

#[derive(Clone, Copy)]
pub(crate) struct Point {
    /// CLOCK_BOOTTIME of the reading.
    pub(crate) at_us: u64,
    pub(crate) value: u64,
}

/// The leader of one agent.
pub(crate) struct Received {
    leader: Coordinator,
    directives: Directives,
    pub(crate) stream: AgentStream,
    series: HashMap<u32, Series>,
    pub(crate) points: BTreeMap<Series, Point>,
    /// The highest `recent_peak`, by the id of its series.
    peaks: HashMap<u32, u64>,
}

impl Received {
    /// Waits for the agent, and sends it the directives.
    pub(crate) async fn new(mut leader: Coordinator, directives: Directives) -> Self {
        let stream = lead(&mut leader, &directives).await;
        Self {
            leader,
            directives,
            stream,
            series: HashMap::new(),
            points: BTreeMap::new(),
            peaks: HashMap::new(),
        }
    }

    async fn next(&mut self) -> Message {
        loop {
            let next = tokio::time::timeout(PATIENCE, self.stream.messages.recv());
            if let Some(message) = next.await.expect("no message was received") {
                return message;
            }
            // Under emulation, the agent can give up on an answer and connect again.
            self.stream = lead(&mut self.leader, &self.directives).await;
            self.series.clear();
            self.points.clear();
            self.peaks.clear();
        }
    }

    /// Applies the next message. Returns the time at which the agent created it, in nanoseconds.
    async fn receive(&mut self) -> u64 {
        let (sent_ns, gone, defined, points): (_, _, _, Vec<_>) = match self.next().await {
            Message::Samples(samples) => {
                for point in &samples.gauges {
                    let peak = self.peaks.entry(point.series).or_default();
                    *peak = point.recent_peak.max(*peak);
                }
                let counters = samples
                    .counters
                    .iter()
                    .map(|p| (p.series, p.age_us.into(), p.value));
                let gauges = samples
                    .gauges
                    .iter()
                    .map(|p| (p.series, p.age_us.into(), p.last));
                let points = counters.chain(gauges).collect();
                (samples.boottime_ns, samples.gone, samples.defined, points)
            }
            Message::Replay(replay) => {
                let series = replay.series.iter();
                let points =
                    series.filter_map(|s| Some((s.series, *s.ages_us.last()?, *s.values.last()?)));
                (
                    replay.boottime_ns,
                    Vec::new(),
                    replay.defined,
                    points.collect(),
                )
            }
            Message::Scrapes(_) => panic!("scrapes without a directive"),
            Message::Hello(_) => panic!("a second hello"),
        };
        for series in gone.iter().filter_map(|id| self.series.remove(id)) {
            self.points.remove(&series);
        }
        for new in defined.into_iter().filter(|new| !new.pod_uid.is_empty()) {
            let kind = new.kind();
            self.series
                .insert(new.id, (new.pod_uid, new.container_id, kind));
        }
        for (id, age_us, value) in points {
            if let Some(series) = self.series.get(&id) {
                let at_us = sent_ns / 1_000 - age_us;
                self.points.insert(series.clone(), Point { at_us, value });
            }
        }
        sent_ns
    }

    /// Applies all messages up to one that is created after this call.
    pub(crate) async fn catch_up(&mut self) {
        let now = SystemClock.boottime().as_nanos();
        while self.receive().await < now {}
    }

    /// Waits for a peak of at least `bytes`, and returns it.
    pub(crate) async fn peak_above(&mut self, series: &Series, bytes: u64) -> u64 {
        let began = SystemClock.boottime();
        loop {
            self.catch_up().await;
            let id = self.series.iter().find(|(_, known)| *known == series);
            let peak = id.and_then(|(id, _)| self.peaks.get(id).copied());
            if let Some(peak) = peak.filter(|peak| *peak >= bytes) {
                return peak;
            }
            assert!(
                SystemClock.boottime().since(began) < PATIENCE,
                "the highest peak is {peak:?}"
            );
        }
    }

    fn values(&self) -> Values {
        let points = self.points.iter();
        points
            .map(|(series, point)| (series.clone(), point.value))
            .collect()
    }

    /// Waits until `problems` finds none in the values, and returns them.
    pub(crate) async fn until(&mut self, problems: impl Fn(&Values) -> Vec<String>) -> Values {
        let began = SystemClock.boottime();
        loop {
            self.catch_up().await;
            let values = self.values();
            let problems = problems(&values);
            if problems.is_empty() {
                return values;
            }
            assert!(
                SystemClock.boottime().since(began) < PATIENCE,
                "{problems:#?}"
            );
        }
    }

    /// Waits until the agent has exactly the series and values that `kernel` reads, and returns them.
    pub(crate) async fn equals(&mut self, kernel: impl Fn() -> Values) -> Values {
        self.until(|reported| {
            let counted = kernel();
            let unexpected = reported
                .keys()
                .filter(|series| !counted.contains_key(*series));
            let all = counted.keys().chain(unexpected);
            all.map(|series| (series, reported.get(series), counted.get(series)))
                .filter(|(_, agent, kernel)| agent != kernel)
                .map(|(series, agent, kernel)| {
                    format!("{series:?}: agent {agent:?}, kernel {kernel:?}")
                })
                .collect()
        })
        .await
    }
}

async fn lead(leader: &mut Coordinator, directives: &Directives) -> AgentStream {
    let stream = leader.accept(PATIENCE).await;
    stream.lead(1, &[]);
    stream.direct(directives.clone());
    stream
}
