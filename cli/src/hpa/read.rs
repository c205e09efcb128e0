//! Finds HPAs, and reads their adoption.

use std::collections::BTreeMap;

use k8s_openapi::api::autoscaling::v2::{
    CrossVersionObjectReference, HPAScalingRules, HorizontalPodAutoscalerCondition,
};
use kube::{Api, Client, ResourceExt};
use neap_api::TargetKind;
use neap_api::keys::{ADOPT, HANDED_BACK};
use neap_cluster::flagger;
use neap_cluster::partial::PartialHpa;
use neap_engine::SelectPolicy;
use neap_engine::hpa_spec::SelectPolicies;

use super::Hpa;
use crate::cluster::{Scope, from_api};
use crate::error::CliError;
use crate::inventory::list;

/// Why the coordinator does not list an HPA that exists.
pub(crate) const NOT_REPORTED: &str = "the coordinator does not report it; its namespace may be missing in watchNamespaces, or hpas.observe may be false";

/// Namespace, group, kind and name of a target. All versions of a group refer to the same target.
type TargetKey = [String; 4];
/// HPAs by the result of [`target_key`].
pub(crate) type HpasByTarget = BTreeMap<TargetKey, Vec<Hpa>>;

/// Returns the identity of the target of `object`.
pub(crate) fn target_key(
    object: &impl ResourceExt,
    target: &CrossVersionObjectReference,
) -> TargetKey {
    let api_version = target.api_version.as_deref().unwrap_or_default();
    let TargetKind { group, kind, .. } = TargetKind::parse(api_version, &target.kind);
    let namespace = object.namespace().unwrap_or_default();
    [namespace, group, kind, target.name.clone()]
}

pub(super) fn api(client: &Client, namespace: Option<&str>) -> Api<Hpa> {
    match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    }
}

/// Returns the HPAs in `scope`. A name that does not exist is an error, as in kubectl.
pub(crate) async fn in_scope(client: &Client, scope: &Scope) -> Result<Vec<Hpa>, CliError> {
    let api = api(client, scope.namespace.as_deref());
    if scope.names.is_empty() {
        return list(&api, scope.selector.as_deref()).await;
    }
    let mut found = Vec::new();
    for (index, name) in scope.names.iter().enumerate() {
        if !scope.names[..index].contains(name) {
            found.push(api.get(name).await.map_err(from_api)?);
        }
    }
    Ok(found)
}

/// Returns all HPAs of the namespace, or of all namespaces.
pub(crate) async fn by_target(
    client: &Client,
    namespace: Option<&str>,
) -> Result<HpasByTarget, CliError> {
    let mut by_target = HpasByTarget::new();
    for hpa in list(&api(client, namespace), None).await? {
        let key = target_key(&hpa, &hpa.spec.scale_target_ref);
        by_target.entry(key).or_default().push(hpa);
    }
    Ok(by_target)
}

/// Returns a field that Neap does not know, for the [`full_name`] of each HPA that has one. [`Hpa`] drops such fields.
pub(crate) async fn unknown_fields(
    client: &Client,
    namespace: Option<&str>,
) -> Result<BTreeMap<String, String>, CliError> {
    let api: Api<PartialHpa> = match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    };
    let hpas = list(&api, None).await?.into_iter();
    Ok(hpas
        .filter_map(|hpa| Some((full_name(&hpa), hpa.unknown_field()?)))
        .collect())
}

/// Returns `NAMESPACE/NAME`.
pub(crate) fn full_name(object: &impl ResourceExt) -> String {
    let namespace = object.namespace().unwrap_or_default();
    format!("{namespace}/{}", object.name_any())
}

/// Returns who has created the HPA for a ScaledObject. `None` for a plain HPA.
pub(crate) fn creator(hpa: &impl ResourceExt) -> Option<&'static str> {
    let mut owners = hpa.owner_references().iter();
    if owners.any(|owner| owner.kind == "ScaledObject") {
        return Some("KEDA");
    }
    hpa.labels().get(HANDED_BACK).map(|_| "neap handback")
}

/// If Flagger has copied the object, returns the [`full_name`] of its original.
pub(crate) fn original(copy: &impl ResourceExt) -> Option<String> {
    let name = flagger::original_name(copy.meta())?;
    Some(format!("{}/{name}", copy.namespace()?))
}

/// Returns whether the controller is stopped for a plain HPA that lacks the annotation.
pub(crate) fn is_only_disabled(hpa: &Hpa) -> bool {
    policies(hpa) == SelectPolicies::DISABLED && !has_annotation(hpa) && creator(hpa).is_none()
}

pub(crate) fn has_annotation(hpa: &impl ResourceExt) -> bool {
    hpa.annotations().contains_key(ADOPT)
}

/// Returns the policies in the spec, which the controller uses.
pub(crate) fn policies(hpa: &Hpa) -> SelectPolicies {
    let policy = |rules: Option<&HPAScalingRules>| match rules
        .and_then(|rules| rules.select_policy.as_deref())
    {
        Some("Disabled") => SelectPolicy::Disabled,
        Some("Min") => SelectPolicy::Min,
        _ => SelectPolicy::Max,
    };
    let behavior = hpa.spec.behavior.as_ref();
    SelectPolicies {
        up: policy(behavior.and_then(|behavior| behavior.scale_up.as_ref())),
        down: policy(behavior.and_then(|behavior| behavior.scale_down.as_ref())),
    }
}

/// Returns the policies in the annotation, if there is one.
pub(crate) fn annotated_policies(hpa: &Hpa) -> Result<Option<SelectPolicies>, String> {
    let parsed = hpa.annotations().get(ADOPT).map(|text| text.parse());
    parsed
        .transpose()
        .map_err(|error: String| format!("{error}; {}", state_the_policies(hpa)))
}

/// Returns the error for a half-made adoption that does not show which policies are meant.
pub(crate) fn disagreement(hpa: &Hpa, annotated: SelectPolicies) -> String {
    format!(
        "its adoption is half made: {ADOPT} has {annotated}, but selectPolicy in spec.behavior has {}; make them equal, and run this again",
        policies(hpa)
    )
}

fn state_the_policies(hpa: &Hpa) -> String {
    let (which, value) = match policies(hpa) {
        SelectPolicies::DISABLED => (
            "the default policies",
            "scaleUp=Max,scaleDown=Max".to_owned(),
        ),
        in_spec => ("the policies of its spec", in_spec.to_string()),
    };
    format!(
        "for {which}, run `kubectl annotate hpa {} -n {} --overwrite {ADOPT}={value}`, and then this again",
        hpa.name_any(),
        hpa.namespace().unwrap_or_default()
    )
}

/// Returns the controller's condition of this type, if it has this status.
pub(crate) fn condition<'a>(
    hpa: &'a Hpa,
    kind: &str,
    status: &str,
) -> Option<&'a HorizontalPodAutoscalerCondition> {
    let mut conditions = hpa.status.as_ref()?.conditions.iter().flatten();
    conditions.find(|condition| condition.type_ == kind && condition.status == status)
}
