//! The flow through a queue whose source only reports its depth.
//!
//! Under a backlog, the arrivals are the growth of the depth plus what the pods finish. Nothing counts the latter, so
//! stalled pods look like an overload until more pods are ready. In an overload, those slow the growth.

use neap_units::Timestamp;

use super::ceiling::{STEP, TRIAL_AFTER};
use super::flow::{Interval, Known};
use super::learnt::Ceiling;
use super::starts::Starts;

/// Without a backlog, a depth does not show the arrivals. Their estimate falls by this share in each of its time
/// constants, which removes pods slowly until a backlog shows them again.
const UNSEEN_DECAY: f64 = 0.1;
/// If no backlog has come after two starts and this time, the estimate is far too high. It then falls with this time
/// constant.
const FORGETTING_SECONDS: f64 = 150.0;
/// Time constant of the growth.
const GROWTH_SECONDS: f64 = 20.0;
/// A shorter time shows no growth, only noise.
const MIN_SECONDS: f64 = 5.0;
/// Time in which added pods have to show an effect. SQS's depth can be a minute late.
const TEST_SECONDS: f64 = 90.0;
/// That time and the time constant also cover this number of messages of one pod.
const MIN_MESSAGES: f64 = 3.0;
/// Pods help if they slow the growth by this share of their rate. It is low, because a stated rate may be far off.
const MIN_GAIN: f64 = 0.08;
/// A growth that rises by this share of the pods' capacity shows more arrivals.
const MIN_RISE: f64 = 0.04;
/// Pods are only tested once their rate is this multiple of the noise.
const CLEAR_EFFECT: f64 = 4.0;
/// A trial above a ceiling needs this multiple of the usual gain.
const TRIAL_MARGIN: f64 = 1.5;
/// A test has a clear result with this multiple.
const CLEAR_MARGIN: f64 = 2.0;
/// After a trial or an unclear test, the backlog may raise the pods by this factor. It has grown meanwhile and would
/// ask for far more, although its growth may have changed for another reason.
const NEXT_STEP: f64 = 1.4;

/// Changes of the depth, with weights that fall with age.
#[derive(Clone, Copy, Debug, Default)]
struct Growth {
    messages: f64,
    /// The variance of that sum, from the differences between successive intervals.
    variance: f64,
    /// The rate in the last interval.
    last: Option<f64>,
    pod_seconds: f64,
    seconds: f64,
}

impl Growth {
    fn add(&mut self, messages: f64, seconds: f64, ready: u32, pod_rate: f64) {
        let time_constant = GROWTH_SECONDS.max(MIN_MESSAGES / pod_rate);
        let kept = time_constant / (time_constant + seconds);
        self.messages = self.messages * kept + messages;
        let last = self.last.replace(messages / seconds);
        let variance = last.map_or(messages.abs(), |last| {
            (messages - last * seconds).powi(2) / 2.0
        });
        // Where polls are rare, the differences show changes of the load and not chance.
        let by_chance = messages.abs() + 2.0 * f64::from(ready) * pod_rate * seconds;
        self.variance = self.variance * kept * kept + variance.min(by_chance);
        self.pod_seconds = self.pod_seconds * kept + f64::from(ready) * seconds;
        self.seconds = self.seconds * kept + seconds;
    }

    fn per_second(self) -> f64 {
        self.messages / self.seconds.max(f64::EPSILON)
    }

    fn is_draining(self) -> bool {
        self.per_second() < -self.noise()
    }

    /// The error of the rate which chance explains.
    fn noise(self) -> f64 {
        2.0 * self.variance.sqrt() / self.seconds.max(f64::EPSILON)
    }
}

/// Compares the growth of a backlog before and after pods were added.
#[derive(Clone, Copy, Debug, Default)]
struct GainTest {
    pods_before: u32,
    before: Growth,
    after: Growth,
    /// Time for which enough pods have been added.
    seconds: f64,
}

impl GainTest {
    fn new(pods_before: u32, before: Growth) -> Self {
        Self {
            pods_before,
            before,
            ..Self::default()
        }
    }

    /// Begins the next test from where this one has ended.
    fn restart(&mut self) {
        *self = Self::new(
            (self.after.pod_seconds / self.after.seconds).round() as u32,
            self.after,
        );
    }

    /// Whether so many pods were added that their effect has to show.
    fn is_due(&self, ready: u32, pod_rate: f64) -> bool {
        let added = f64::from(ready.saturating_sub(self.pods_before));
        added >= STEP * f64::from(self.pods_before)
            && added * pod_rate > CLEAR_EFFECT * self.before.noise()
    }
}

#[derive(Clone, Copy, Debug)]
struct Backlog {
    /// It ends at this depth, however many pods are added.
    ends_at: f64,
    test: GainTest,
    /// Messages per second by which it grew when a test last failed.
    growth_at_ceiling: Option<f64>,
    /// Limit until the next test, if the last one had no clear result.
    next_step: Option<i32>,
}

impl Backlog {
    /// Takes the change of the depth in one interval. Sets, renews or raises the `ceiling` when a test ends.
    fn add(
        &mut self,
        (growth, seconds): (f64, f64),
        (starts, pod_rate): (&Starts, f64),
        ceiling: &mut Option<Ceiling>,
        now: Timestamp,
    ) {
        let (test, ready) = (&mut self.test, starts.ready());
        // Rising arrivals can hide the effect of pods, so they call for another test.
        let clear_rise = MIN_RISE * f64::from(ready) * pod_rate;
        if ready <= test.pods_before {
            *test = GainTest::new(ready, test.before);
            test.before.add(growth, seconds, ready, pod_rate);
            let has_risen = |then: &mut f64| {
                test.before.per_second() - *then > clear_rise + test.before.noise()
            };
            if let (Some(_), Some(known)) = (self.growth_at_ceiling.take_if(has_risen), ceiling) {
                known.at = now - TRIAL_AFTER;
            }
            return;
        }
        if !test.is_due(ready, pod_rate) {
            return;
        }
        test.after.add(growth, seconds, ready, pod_rate);
        test.seconds += seconds;
        if test.seconds < MIN_SECONDS {
            return;
        }
        let gain = test.before.per_second() - test.after.per_second();
        let expected = f64::from(ready - test.pods_before) * pod_rate;
        let noise = test.before.noise().hypot(test.after.noise());
        let next_step = (f64::from(ready) * NEXT_STEP).ceil() as i32;
        // While pods keep joining, they may just make up for rising arrivals.
        let duration = TEST_SECONDS.max(MIN_MESSAGES / pod_rate);
        let has_settled = now.since(starts.last_change()).as_secs_f64() >= duration / 2.0;
        let is_over = test.seconds >= duration * if has_settled { 1.0 } else { 3.0 };
        // Trials repeat, so chance would let one of them pass sooner or later.
        let min_gain = noise.max(MIN_GAIN * expected) * ceiling.map_or(1.0, |_| TRIAL_MARGIN);
        if growth != 0.0 && gain > min_gain {
            if let Some(known) = ceiling {
                known.pods = known.pods.max(next_step);
                known.throughput += gain;
            }
            self.next_step = (gain < CLEAR_MARGIN * min_gain).then_some(next_step);
            test.restart();
        } else if ceiling.is_none() && (-gain > clear_rise + noise || test.after.is_draining()) {
            self.next_step = Some(next_step);
            test.restart();
        } else if is_over {
            self.next_step = None;
            let assumed = f64::from(test.pods_before.max(1)) * pod_rate;
            let pods = i32::try_from(ready).unwrap_or(i32::MAX);
            *ceiling = Some(Ceiling {
                pods: ceiling.map_or(pods, |known| known.pods.min(pods)),
                throughput: ceiling.map_or(assumed, |known| known.throughput),
                at: now,
            });
            self.growth_at_ceiling = Some(test.after.per_second());
            *test = GainTest::new(ready, test.after);
        }
    }

    /// Returns the messages per second that the pods are taken to finish. Those without an effect do not count.
    fn throughput(&self, ready: u32, pod_rate: f64, ceiling: Option<Ceiling>) -> f64 {
        let GainTest {
            pods_before,
            before,
            ..
        } = self.test;
        let pods = if self.test.is_due(ready, pod_rate) {
            pods_before
        } else {
            ready
        };
        let limit = ceiling
            .filter(|_| !before.is_draining())
            .map_or(f64::INFINITY, |known| known.throughput);
        limit.min(f64::from(pods) * pod_rate)
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Depth {
    backlog: Option<Backlog>,
    /// Time since the last backlog.
    calm_seconds: f64,
}

impl Depth {
    /// Returns what happened in the `seconds` before `at`, in which the depth went from `waited` to `waiting`.
    pub(super) fn advance(
        &mut self,
        (waited, waiting): (f64, f64),
        (seconds, at): (f64, Timestamp),
        known: &Known<'_>,
        ceiling: &mut Option<Ceiling>,
    ) -> Option<Interval> {
        let (ready, pod_rate) = (known.starts.ready(), known.pod_rate?);
        let (capacity, growth) = (pod_rate * f64::from(ready), waiting - waited);
        if !known.is_plausible(-growth, ready, seconds) {
            return None;
        }
        // Some sources count the messages in flight too.
        let usual =
            ceiling.map_or(capacity, |known| known.throughput.min(capacity)) + f64::from(ready);
        let ends_at = self.backlog.map_or(usual, |backlog| {
            backlog.ends_at.max(f64::from(ready)).min(usual)
        });
        let unseen = self.unseen_share(known) * known.arrival_rate.unwrap_or(capacity);
        let mut arrived = unseen.min(capacity) * seconds;
        if waiting <= ends_at {
            (self.backlog, *ceiling) = (None, None);
            self.calm_seconds += seconds;
        } else {
            self.calm_seconds = 0.0;
            let backlog = self.backlog.get_or_insert(Backlog {
                ends_at,
                test: GainTest::new(ready, Growth::default()),
                growth_at_ceiling: None,
                next_step: None,
            });
            if waited > ends_at {
                backlog.add((growth, seconds), (known.starts, pod_rate), ceiling, at);
                arrived = backlog.throughput(ready, pod_rate, *ceiling) * seconds + growth;
            } else if known.arrival_rate.is_some() {
                arrived += growth;
            }
        }
        Some(Interval {
            seconds,
            arrived: arrived.max(0.0),
            is_standstill: self.backlog.is_some() && (growth == 0.0 || ready == 0),
            ..Interval::default()
        })
    }

    /// Returns up to how many pods the backlog may add any. It is 0 while added pods have not shown an effect.
    pub(super) fn backlog_limit(&self, ready: u32, pod_rate: f64) -> Option<i32> {
        let backlog = self.backlog?;
        backlog
            .test
            .is_due(ready, pod_rate)
            .then_some(0)
            .or(backlog.next_step)
    }

    /// Returns the share of the estimated arrivals that is assumed while there is no backlog.
    fn unseen_share(&self, known: &Known<'_>) -> f64 {
        let start = known.start_time.as_secs_f64();
        let decay = if self.calm_seconds > 2.0 * start + FORGETTING_SECONDS {
            (known.mean_seconds / FORGETTING_SECONDS).min(1.0)
        } else {
            UNSEEN_DECAY
        };
        1.0 - decay
    }
}
