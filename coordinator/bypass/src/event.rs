//! Shows in Events why the interceptors stay in the path of a route.

use neap_cluster::{EventRecord, EventSeverity};

use crate::bypass::Bypass;
use crate::pass::Pass;

#[derive(Debug, Default)]
pub(crate) struct Reporter {
    last_problem: Option<String>,
}

impl Reporter {
    /// Creates an Event, unless the last one had the same problem.
    pub(crate) fn report(&mut self, bypass: &Bypass, problem: String, pass: &Pass<'_, '_>) {
        let is_new = self.last_problem.as_ref() != Some(&problem);
        let Some(entry) = bypass.entry.as_ref().filter(|_| is_new) else {
            return;
        };
        self.last_problem = Some(problem.clone());
        tracing::warn!(route = %bypass.name, problem, "cannot bypass the interceptors");
        let owner = entry.object.owner_reference().unwrap_or_default();
        let event = EventRecord {
            regarding: bypass.name.clone(),
            uid: owner.uid,
            severity: EventSeverity::Warning,
            reason: "BypassFailed".into(),
            note: problem,
        };
        let (api, api_version, kind) = (pass.api, owner.api_version, owner.kind);
        pass.calls.push(Box::pin(async move {
            if let Err(error) = api.create_event_about(&api_version, &kind, &event).await {
                tracing::debug!(route = %event.regarding, %error, "cannot create an event");
            }
            None
        }));
    }
}
