//! Finds the autoscalers of a workload.

use neap_answers::TargetList;
use neap_client::{Coordinator, Scope, kind, scaled_jobs};
use neap_units::AutoscalerKind;

use crate::error::CliError;
use crate::size::Workload;

/// Returns the workload if the only argument is one, such as `deployment/web`.
pub(super) fn named(words: &[String]) -> Option<Workload> {
    let [word] = words else { return None };
    let (prefix, _) = word.split_once('/')?;
    let is_workload = kind::named(prefix).is_none() && !scaled_jobs::is_kind(prefix);
    Workload::parse(word).ok().filter(|_| is_workload)
}

/// Narrows `scope` to the ScaledObjects that target `workload`, or else to such HPAs, or else to the ScaledObjects with
/// which it wakes.
///
/// # Errors
/// There are none, or the coordinator does not answer.
pub(super) async fn select_autoscalers(
    Workload { kind, name }: &Workload,
    scope: &mut Scope,
    coordinator: &Coordinator,
) -> Result<(), CliError> {
    let both = vec![AutoscalerKind::ScaledObject, AutoscalerKind::Hpa];
    let (as_member, mut wakes_with) = (format!("{kind}/{name}"), Vec::new());
    for autoscaler in scope.named_kind.map_or(both, |named| vec![named]) {
        let list: Option<TargetList> = coordinator.get(&scope.list_path(autoscaler)?).await?;
        let mut found = list.map(|list| list.targets).unwrap_or_default();
        for one in &found {
            if one
                .group_members
                .iter()
                .any(|member| member.eq_ignore_ascii_case(&as_member))
            {
                wakes_with.push(one.name.clone());
            }
        }
        found.retain(|one| {
            let target_kind = one.target_kind.as_deref().unwrap_or_default();
            target_kind.eq_ignore_ascii_case(kind) && one.target_name.as_ref() == Some(name)
        });
        if !found.is_empty() {
            scope.named_kind = Some(autoscaler);
            scope.names = found.into_iter().map(|one| one.name).collect();
            return Ok(());
        }
    }
    if !wakes_with.is_empty() {
        scope.names = wakes_with;
        return Ok(());
    }
    let noun = scope
        .named_kind
        .map_or("ScaledObject or HPA", AutoscalerKind::noun);
    Err(CliError::client(format!(
        "no {noun} in this namespace scales {kind} {name:?}; neap get and neap get --hpas list them"
    )))
}
