//! Chooses which workload's past the leader imports from Prometheus, and when.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use neap_size::RETENTION;
use neap_units::Timestamp;

use crate::record::ImportProblem;
use crate::{Prometheus, Recommender, WorkloadKey};

/// The time between two workloads. Queries over days are expensive.
const PAUSE: Duration = Duration::from_secs(1);
/// The time until a workload is tried again doubles up to this.
const MAX_RETRY: Duration = Duration::from_hours(1);
/// Maximum length of an error. Each workload keeps its own.
const MAX_MESSAGE: usize = 300;
const NO_SERIES: &str = "Prometheus has no series of its pods from before the first sample; if they ran then, check size.prometheus.matchers";

impl Recommender {
    /// Imports each workload once.
    pub(crate) async fn import(&self) {
        let Some(prometheus) = &self.settings().prometheus else {
            return;
        };
        let (interval, mut pause) = (self.settings().interval, PAUSE);
        loop {
            for (key, before) in self.due_imports() {
                let has_answered = self.import_one(prometheus, &key, before).await;
                pause = if has_answered {
                    PAUSE
                } else {
                    (2 * pause).min(interval)
                };
                self.sleep(pause).await;
            }
            self.sleep(interval).await;
        }
    }

    /// Returns workloads with the times of their first samples. Namespaces take turns.
    fn due_imports(&self) -> Vec<(WorkloadKey, Timestamp)> {
        let (now, wall) = (self.state.clock.boottime(), self.wall());
        let may_retry = |problem: &ImportProblem| {
            problem
                .retry_after
                .is_some_and(|pause| now.since(problem.at) >= pause)
        };
        let (mut due, mut turns) = (Vec::new(), HashMap::<_, usize>::new());
        for (key, record) in self.table.lock().iter() {
            if !record.is_imported
                && !key.is_one_off()
                && record.import_problem.as_deref().is_none_or(may_retry)
                && let Some(first) = record.first_sample()
                && (wall.since(first) < RETENTION || record.import_problem.is_some())
            {
                let turn = turns.entry(key.namespace.clone()).or_default();
                *turn += 1;
                due.push((*turn, (key.clone(), first)));
            }
        }
        due.sort_by_key(|(turn, _)| *turn);
        due.into_iter().map(|(_, import)| import).collect()
    }

    /// Returns whether Prometheus has answered.
    async fn import_one(
        &self,
        prometheus: &Prometheus,
        key: &WorkloadKey,
        before: Timestamp,
    ) -> bool {
        let past = prometheus
            .history(&key.namespace, &key.kind, &key.name, before)
            .await;
        if let Err(error) = &past {
            self.counters.failed_imports.inc();
            tracing::warn!(workload = %key, %error, "cannot import from Prometheus");
        }
        let at = self.state.clock.boottime();
        let problem = |message, retry_after| {
            Some(Box::new(ImportProblem {
                message,
                at,
                retry_after,
            }))
        };
        self.table.lock().update(key, |record| match &past {
            // A copy has brought earlier samples meanwhile, which would count twice.
            _ if record.first_sample() != Some(before) => {}
            Ok(past) if past.is_empty() => {
                record.import_problem = problem(NO_SERIES.to_owned(), None)
            }
            Ok(past) => {
                for (name, past) in past {
                    if let Some(container) = record.container_mut(&name.as_str().into()) {
                        Arc::make_mut(&mut container.history).import(past);
                    }
                }
                (record.is_imported, record.import_problem) = (true, None);
            }
            Err(error) => {
                let last = record
                    .import_problem
                    .as_ref()
                    .and_then(|last| last.retry_after);
                let pause = last.map_or(self.settings().interval, |last| (2 * last).min(MAX_RETRY));
                let message = error.to_string().chars().take(MAX_MESSAGE).collect();
                record.import_problem = problem(message, Some(pause));
            }
        });
        past.is_ok()
    }
}
