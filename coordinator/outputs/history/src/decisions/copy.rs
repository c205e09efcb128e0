//! Copies the changes from other replicas. It reads all of them, because each may have missed other changes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use neap_answers::{Decision, TargetDetails};
use neap_durability::{BoxError, Merge, Next, Peer, copy, unexpected};
use neap_units::clock::Clock;
use neap_units::{AutoscalerKind, ObjectKey};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::decision::DecisionRow;
use super::gaps::Gaps;
use super::memory::History;
use super::page::{NAMES, Page, name_of};

/// A closed port must not stop a rolling update for ever.
const PATIENCE: Duration = Duration::from_secs(60);

/// Adds the changes that `peers` have to `history`. Its wait for them ends after the ScaledObjects, so that HPAs do not
/// delay readiness. A kind that is not among `targets` is not asked for.
pub async fn copy_decisions(
    history: &Arc<History>,
    targets: &[ObjectKey],
    peers: impl Fn() -> Vec<Peer>,
    clock: &dyn Clock,
) {
    for name in NAMES {
        let changes = Arc::new(Changes::new(history, name, targets));
        if !changes.targets.is_empty() {
            copy(changes.clone(), peers(), clock).await;
        }
        history.finish_copy(changes.gaps());
    }
    history.stop_taking_gaps();
}

/// Receives the changes of one kind of target.
struct Changes {
    history: Arc<History>,
    name: &'static str,
    /// By their paths in the HTTP API.
    targets: BTreeMap<String, ObjectKey>,
    /// The number of changes that each replica has sent, and its gaps.
    received: Mutex<BTreeMap<usize, (usize, Gaps)>>,
}

impl Changes {
    fn new(history: &Arc<History>, name: &'static str, targets: &[ObjectKey]) -> Self {
        let targets = targets.iter().filter(|key| name_of(key) == name);
        Self {
            history: history.clone(),
            name,
            targets: targets.map(|key| (http_path(key), key.clone())).collect(),
            received: Mutex::default(),
        }
    }

    fn add(&self, peer: usize, page: Page) -> Next {
        let mut received = self.received.lock();
        let (changes, gaps) = received.entry(peer).or_default();
        *changes += page.changes.len();
        for gap in page.gaps {
            gaps.add(gap.from, gap.to);
        }
        for change in page.changes {
            self.history.record_received(change);
        }
        page.next_after.map_or(Next::End, Next::After)
    }

    /// Each replica has its own times for the same gaps, so those of the most complete one are taken.
    fn gaps(&self) -> Gaps {
        let received = self.received.lock();
        let most_complete = received.values().max_by_key(|(changes, _)| *changes);
        most_complete
            .map(|(_, gaps)| gaps.clone())
            .unwrap_or_default()
    }
}

impl Merge for Changes {
    fn name(&self) -> &'static str {
        self.name
    }

    fn patience(&self) -> Duration {
        PATIENCE
    }

    fn merge(&self, peer: usize, page: &[u8]) -> Result<Next, BoxError> {
        Ok(self.add(peer, postcard::from_bytes(page)?))
    }

    fn http_paths(&self) -> Vec<String> {
        self.targets.keys().cloned().collect()
    }

    fn merge_http(
        &self,
        peer: usize,
        path: &str,
        status: StatusCode,
        body: &[u8],
    ) -> Result<Next, BoxError> {
        let key = &self.targets[path];
        // A release without the route sends no error text. Waiting brings neither the route nor the right.
        let is_withheld = match key.kind {
            AutoscalerKind::ScaledObject => false,
            AutoscalerKind::Hpa => {
                status == StatusCode::FORBIDDEN
                    || (status == StatusCode::NOT_FOUND && body.is_empty())
            }
        };
        match status {
            _ if is_withheld => Ok(Next::End),
            StatusCode::OK => Ok(self.add(peer, page_from_http(key, body)?)),
            // The target is shown once a new leader has evaluated it.
            StatusCode::NOT_FOUND | StatusCode::UNPROCESSABLE_ENTITY => Ok(Next::Later),
            _ => Err(unexpected(status, body)),
        }
    }
}

fn http_path(key: &ObjectKey) -> String {
    match key.kind {
        AutoscalerKind::ScaledObject => format!("/api/v1/targets/{key}"),
        AutoscalerKind::Hpa => format!("/api/v1/hpas/{}/{}", key.namespace, key.name),
    }
}

/// The part of an evaluation that the history reads.
#[derive(Deserialize)]
struct Desired {
    desired: i32,
}

/// Decisions are kept as they are, because another version has made them.
fn page_from_http(key: &ObjectKey, body: &[u8]) -> serde_json::Result<Page> {
    let details: TargetDetails<Box<RawValue>> = serde_json::from_slice(body)?;
    let mut page = Page {
        gaps: details.gaps,
        ..Page::default()
    };
    for change in details.changes {
        let decision: Decision<Desired> = serde_json::from_str(change.get())?;
        page.changes.push(DecisionRow {
            key: key.clone(),
            at_micros: decision.at.as_microsecond(),
            desired: decision.evaluation.desired,
            decision: change.get().to_owned(),
        });
    }
    Ok(page)
}

#[cfg(test)]
#[path = "copy_test.rs"]
mod tests;
