//! The part of the decision state that keeps the HPA's pace, and how it is stored.

use std::time::Duration;

use neap_units::{MilliValue, Timestamp};

use crate::leads::Leads;
use crate::state::Rate;

/// Its key among the encoded rates. Earlier releases drop or ignore the entry, so it needs no new version of the state.
pub(crate) const KEY: &str = "#pacing";

/// What Neap has to remember because it evaluates a target more often than the HPA.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pacing {
    /// `None` before the first evaluation by this release.
    pub(crate) counts: Option<Counts>,
    pub(crate) head_start: HeadStart,
    pub(crate) leads: Leads,
    pub(crate) ratio_base: Option<RatioBase>,
    pub(crate) cooldown: Option<CooldownWatch>,
}

/// The replicas, and how many of them the HPA would have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Counts {
    /// Others than these are the work of another client.
    pub(crate) replicas: i32,
    /// At most `replicas`.
    pub(crate) hpa: i32,
    /// The result of the last sync. It differs from `hpa` until it has been written. `None` if a sync is due at once.
    pub(crate) decided: Option<i32>,
}

impl Counts {
    /// Returns the counts after something other than the HPA's rule has set the replicas.
    pub(crate) const fn at(replicas: i32) -> Self {
        Self {
            replicas,
            hpa: replicas,
            decided: None,
        }
    }

    pub(crate) const fn is_ahead(self) -> bool {
        self.replicas > self.hpa
    }
}

/// What head starts depend on besides the readings. Loads are in pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct HeadStart {
    /// When the replicas last went ahead of the HPA's count.
    pub(crate) since: Option<Timestamp>,
    /// When the load last needed the pods that are ahead.
    pub(crate) needed_at: Option<Timestamp>,
    /// When the budget is full again.
    pub(crate) repaid_at: Option<Timestamp>,
    /// Since when the latest load has been high enough for a head start.
    pub(crate) high_since: Option<Timestamp>,
    /// Moving average of `fall`. A load that is steady or only rises has none.
    pub(crate) noise: MilliValue,
    /// Highest load since the last sync.
    pub(crate) peak: MilliValue,
    /// Largest fall from a peak since the last sync.
    pub(crate) fall: MilliValue,
}

/// The pods that the ratio of a `Value` metric multiplies during one sync period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RatioBase {
    pub(crate) pods: i64,
    /// When they were counted.
    pub(crate) at: Timestamp,
}

/// How much of the time since the last activity has been observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CooldownWatch {
    /// When the triggers were last seen to be inactive.
    pub(crate) at: Timestamp,
    /// The time without a leader or without readings.
    pub(crate) extension: Duration,
}

impl Pacing {
    /// Returns a number and a time for each slot: -1 and the earliest time if there is none. The leads come last.
    pub(crate) fn slots(&self, last_sync: Option<Timestamp>) -> Vec<Rate> {
        let (counts, head, base) = (self.counts, self.head_start, self.ratio_base);
        let extension = |watch: CooldownWatch| i64::try_from(watch.extension.as_millis()).ok();
        let slots = [
            (counts.map(|counts| counts.replicas.into()), last_sync),
            (counts.map(|counts| counts.hpa.into()), head.since),
            (
                counts.and_then(|counts| counts.decided).map(i64::from),
                head.needed_at,
            ),
            (Some(head.noise.get()), head.repaid_at),
            (Some(head.peak.get()), head.high_since),
            (Some(head.fall.get()), None),
            (base.map(|base| base.pods), base.map(|base| base.at)),
            (
                self.cooldown.and_then(extension),
                self.cooldown.map(|watch| watch.at),
            ),
        ];
        let slot = |(number, at): (Option<i64>, Option<Timestamp>)| Rate {
            per_pod: MilliValue::new(number.unwrap_or(-1)),
            at: at.unwrap_or(Timestamp::MIN),
        };
        let leads = self
            .leads
            .0
            .iter()
            .map(|&(lead, at)| (Some(lead.into()), Some(at)));
        slots.into_iter().chain(leads).map(slot).collect()
    }

    /// Reads [`Self::slots`]. `None` if they are too few, or belong to another sync than the last: an earlier release has
    /// then decided in the meantime.
    pub(crate) fn from_slots(slots: &[Rate], last_sync: Option<Timestamp>) -> Option<Self> {
        let ([replicas, hpa, decided, noise, peak, fall, base, cooldown], leads) =
            slots.split_first_chunk()?;
        let time = |slot: &Rate| Some(slot.at).filter(|at| *at != Timestamp::MIN);
        let number = |slot: &Rate| Some(slot.per_pod.get()).filter(|number| *number >= 0);
        let count = |slot| i32::try_from(number(slot)?).ok();
        let leads = leads
            .iter()
            .filter_map(|slot| Some((count(slot)?, slot.at)));
        (time(replicas) == last_sync).then(|| Self {
            counts: count(replicas)
                .zip(count(hpa))
                .map(|(replicas, hpa)| Counts {
                    replicas,
                    hpa: hpa.min(replicas),
                    decided: count(decided),
                }),
            head_start: HeadStart {
                since: time(hpa),
                needed_at: time(decided),
                repaid_at: time(noise),
                high_since: time(peak),
                noise: noise.per_pod,
                peak: peak.per_pod,
                fall: fall.per_pod,
            },
            leads: Leads(leads.collect()),
            ratio_base: number(base).map(|pods| RatioBase { pods, at: base.at }),
            cooldown: number(cooldown).map(|millis| CooldownWatch {
                at: cooldown.at,
                extension: Duration::from_millis(millis.unsigned_abs()),
            }),
        })
    }
}
