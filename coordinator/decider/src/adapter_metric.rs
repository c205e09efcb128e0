//! What an adapter has answered for one metric of an HPA, and when to ask it again.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use neap_cluster::{MetricItem, MetricQuery, MetricSubject};
use neap_engine::replica_calculator::total;
use neap_units::clock::BootTime;
use neap_units::{MilliValue, PodUid};

use super::api_usage::{INTERVAL, MAX_ANSWER_AGE, Read};
use super::pods::PodView;

/// Time from an answer until the next read, for an adopted HPA. Others are read as often as by the controller.
pub const ADAPTER_INTERVAL: Duration = Duration::from_secs(5);

/// One `Pods`, `Object` or `External` metric.
#[derive(Debug)]
pub(super) struct AdapterMetric {
    pub(super) query: Arc<MetricQuery>,
    pub(super) read: Read,
    /// The result of the last read, and its time. As in the HPA, a failure replaces the former values.
    answer: Option<(Result<AdapterValue, String>, BootTime)>,
}

#[derive(Debug)]
pub(super) enum AdapterValue {
    /// By UID, because the pods of a StatefulSet have the names of their predecessors.
    PerPod(HashMap<PodUid, MilliValue>),
    Total(MilliValue),
}

impl AdapterMetric {
    pub(super) fn new(query: Arc<MetricQuery>, now: BootTime) -> Self {
        Self {
            query,
            read: Read::NotBefore(now),
            answer: None,
        }
    }

    /// Stores the result of a read. `pods` are those of the target.
    pub(super) fn receive(
        &mut self,
        result: Result<Vec<MetricItem>, String>,
        pods: &[PodView],
        is_adopted: bool,
        now: BootTime,
    ) {
        let interval = if is_adopted {
            ADAPTER_INTERVAL
        } else {
            INTERVAL
        };
        self.read = Read::NotBefore(now + interval);
        self.answer = Some((result.and_then(|items| self.value_of(&items, pods)), now));
    }

    /// Returns the current value, or why there is none. `None` before the first answer.
    pub(super) fn value(&self, now: BootTime) -> Option<Result<&AdapterValue, &str>> {
        Some(match self.answer.as_ref()? {
            (Err(error), _) => Err(error.as_str()),
            (Ok(_), at) if now >= *at + MAX_ANSWER_AGE => {
                Err("the last answer of the adapter is outdated: too many reads wait for it")
            }
            (Ok(value), _) => Ok(value),
        })
    }

    /// Returns when the next read is due, or else when the value becomes outdated.
    pub(super) fn next_change(&self, now: BootTime) -> Option<BootTime> {
        match self.read {
            Read::NotBefore(at) => Some(at),
            Read::Queued | Read::Running => {
                Some(self.answer.as_ref()?.1 + MAX_ANSWER_AGE).filter(|at| *at > now)
            }
        }
    }

    fn value_of(&self, items: &[MetricItem], pods: &[PodView]) -> Result<AdapterValue, String> {
        let group = self.query.subject.api_group();
        match (&self.query.subject, items) {
            (_, []) => Err(format!(
                "{group} returned no value: check the name and the selector of the metric"
            )),
            (MetricSubject::Pods, _) => {
                let by_name: HashMap<&str, _> = items
                    .iter()
                    .map(|item| (&*item.object, item.value))
                    .collect();
                let of_pod =
                    |pod: &PodView| Some((pod.info.uid.clone(), *by_name.get(&*pod.info.name)?));
                Ok(AdapterValue::PerPod(
                    pods.iter().filter_map(of_pod).collect(),
                ))
            }
            (MetricSubject::Object { .. }, [item]) => Ok(AdapterValue::Total(item.value)),
            (MetricSubject::Object { .. }, _) => Err(format!(
                "{group} returned {} values for one object",
                items.len()
            )),
            (MetricSubject::External, _) => {
                let values: Vec<_> = items.iter().map(|item| item.value).collect();
                Ok(AdapterValue::Total(total(&values)))
            }
        }
    }
}
