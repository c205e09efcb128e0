//! Warns of the permissions that the chart grants by name: for Secrets, ServiceAccounts and kinds of workloads.
//!
//! It asks the API server, so roles that an administrator wrote by hand count too. Only a clear "no" is a warning.

use std::collections::BTreeSet;

use neap_api::{ScaledObject, TriggerAuthenticationSpec};
use neap_control::{AnyReplica, ApiClient};
use neap_kube_access::Discovery;
use neap_units::TargetRef;
use serde_json::{Value, json};

pub(crate) const ACCESS_REVIEWS: &str = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";

/// Limits the requests that one object causes. Further Secrets and ServiceAccounts are not checked.
const MAX_NAMES: usize = 3;

/// Returns a warning if Neap may not scale the target of `object`.
pub(crate) async fn of_target(
    api: &ApiClient<AnyReplica>,
    discovery: &Discovery,
    object: &ScaledObject,
) -> Option<String> {
    let namespace = object.metadata.namespace.as_deref()?;
    let reference = &object.spec.scale_target_ref;
    let kind = reference.group_version_kind();
    let target = TargetRef::new(namespace, &kind.api_version(), &kind.kind, &reference.name);
    let resource = discovery.resolve(&target).await.ok()?;
    let (group, plural) = (&*resource.group, &*resource.plural);
    let access = json!({"verb": "patch", "group": group, "resource": plural, "subresource": "scale",
        "namespace": namespace, "name": reference.name});
    is_denied(api, access).await.then(|| {
        format!("scaleTargetRef needs {{apiGroup: {group:?}, resource: {plural:?}}} in rbac.scaleKinds in Neap's chart")
    })
}

/// Returns warnings for the Secrets and tokens that Neap may not get for a TriggerAuthentication, or one of the cluster.
pub(crate) async fn of_authentication(
    api: &ApiClient<AnyReplica>,
    namespace: &str,
    spec: &TriggerAuthenticationSpec,
) -> Vec<String> {
    let (secrets, accounts) = secrets_and_accounts(spec);
    let mut warnings = Vec::new();
    for name in secrets.iter().take(MAX_NAMES) {
        let access =
            json!({"verb": "get", "resource": "secrets", "namespace": namespace, "name": name});
        if is_denied(api, access).await {
            warnings.push(format!(
                "Secret {name} needs rbac.secrets=cluster, or rbac.secrets=namespaces with {namespace} in rbac.secretNamespaces in Neap's chart"
            ));
        }
    }
    for name in accounts.iter().take(MAX_NAMES) {
        let access = json!({"verb": "create", "resource": "serviceaccounts", "subresource": "token",
            "namespace": namespace, "name": name});
        if is_denied(api, access).await {
            warnings.push(format!(
                "ServiceAccount {name} needs an entry in authentication.boundTokens in Neap's chart"
            ));
        }
    }
    warnings
}

/// Returns the names that `spec` refers to. The secret stores use the same two fields for that, each at another depth.
fn secrets_and_accounts(spec: &TriggerAuthenticationSpec) -> (BTreeSet<String>, BTreeSet<String>) {
    let name = |value: &Value| {
        value
            .as_str()
            .filter(|text| !text.is_empty())
            .map(str::to_owned)
    };
    let mut secrets: BTreeSet<_> = spec
        .secret_target_ref
        .iter()
        .map(|one| one.name.clone())
        .collect();
    let mut accounts = BTreeSet::new();
    let mut pending = vec![serde_json::to_value(spec).unwrap_or_default()];
    while let Some(value) = pending.pop() {
        secrets.extend(name(&value["secretKeyRef"]["name"]));
        accounts.extend(name(&value["serviceAccountName"]));
        match value {
            Value::Array(items) => pending.extend(items),
            Value::Object(fields) => pending.extend(fields.into_iter().map(|(_, field)| field)),
            _ => {}
        }
    }
    (secrets, accounts)
}

async fn is_denied(api: &ApiClient<AnyReplica>, access: Value) -> bool {
    let review = json!({"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview",
        "spec": {"resourceAttributes": access}});
    let answer = api.create(ACCESS_REVIEWS, review).await;
    answer.is_ok_and(|answer| answer["status"]["allowed"] == false)
}
