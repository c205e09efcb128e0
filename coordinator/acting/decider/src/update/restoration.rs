//! Continues with the decision state that the log has of a target: as a new leader, or for an object that reappears.

use neap_cluster::EventRecord;
use neap_engine::{DecisionState, StateError};

use crate::context::Context;
use crate::scale_client::MAX_WRITE_TIME;
use crate::target::Target;
use crate::write::commit::Committer;
use crate::write::recovered_state;

/// Loads a target's decision state from the committed table.
pub(super) fn restore_decision_state(
    target: &mut Target,
    committer: &Committer,
    context: &Context,
) {
    let boottime = context.parts.clock.boottime();
    let now = context.decision_clock().at(boottime);
    // A record that waits for its deletion belongs to an earlier ScaledObject of the same name.
    let record = context.parts.table.record(&target.key);
    let committed = record.filter(|_| !committer.is_removed(&target.key));
    // The former leader, or this one for an earlier ScaledObject, may have written to the target just before.
    target.restart_from(committed, boottime + MAX_WRITE_TIME);
    let Some(record) = target.term.committed.clone() else {
        return;
    };
    let record = recovered_state::continued(record, now, &context.parts);
    let may_have_woken = match DecisionState::decode(&record.state) {
        Ok(state) => {
            target.term.state = state;
            target.term.state.distrust_last_activity();
            target.exclude_unwritten_change(record.replicas, boottime);
            let has_changed = target
                .workload
                .scale
                .as_ref()
                .is_some_and(|scale| scale.replicas != record.replicas);
            // While no replica led, an HPA may have been handed back, scaled by the controller and adopted again.
            if target.needs_adoption() && has_changed && target.writes.unconfirmed.is_empty() {
                target.term.state.clear_history();
            }
            // Scaling up from zero is written and committed concurrently. The former leader may have stopped
            // after the write and before the commit.
            record.replicas == 0
        }
        // Nothing is committed without a scale, and the state is loaded again when that is known.
        Err(_) if target.workload.scale.is_none() => return,
        Err(error) => {
            tracing::error!(target = %target.key, %error, "cannot read the committed decision state; starting without it");
            let event = state_lost_event(target, &error);
            context.parts.status_reporter.record_event(event);
            true
        }
    };
    if may_have_woken && target.replicas() > 0 {
        target.term.state.mark_active(now);
    }
}

fn state_lost_event(target: &Target, error: &StateError) -> EventRecord {
    let note = format!(
        "the stored state cannot be read ({error}); stabilization windows, policies and the cooldown start again from the current replicas"
    );
    target.warning("DecisionStateLost", note)
}
