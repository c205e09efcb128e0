//! Answers one AdmissionReview.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::PodSpec;
use kube_core::object::HasSpec;
use kube_core::{Resource, ResourceExt};
use neap_api::cloud_event_source::{CloudEventSource, ClusterCloudEventSource};
use neap_api::http::RouteKind;
use neap_api::permissions::{self, Need};
use neap_api::validate::{
    self, NamespaceDefaults, Reason, Refusal, WorkloadResources, is_object_name,
};
use neap_api::{
    ClusterTriggerAuthentication, ScaleTrigger, ScaledJob, ScaledObject, TriggerAuthentication,
    TriggerAuthenticationSpec,
};
use neap_cluster::{ClusterCache, ConfigReader, TargetProblem};
use neap_control::{AnyReplica, ApiClient};
use neap_decision::CompiledSpec;
use neap_kube_access::{Discovery, ScaledJobs};
use neap_triggers::cron::times_of;
use neap_triggers::lint::{self, Known, Warning};
use neap_units::{ObjectKey, TargetRef};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::AdmissionMetrics;
use crate::access;
use crate::adoption;
use crate::findings::Findings;
use crate::job_triggers::{job_refusals, job_warnings};
use crate::missing_fields::missing_fields;
use crate::object_budget::{Limit, ObjectBudget};
use crate::object_memory;
use crate::old_faults::{Change, excuse};
use crate::routes;
use crate::target_values;
use crate::warnings::{
    missing_authentications, needs_depend_on_workload, refused_hosts, unmet_needs, within_limits,
};

/// Maximum number of violations in one answer.
const MAX_SHOWN: usize = 10;

/// How long an admission waits for something that only a warning needs.
const WARNING_TIMEOUT: Duration = Duration::from_millis(500);

/// What one review has read of workloads, by path. So both versions of an object are judged by the same answer.
type Workloads = HashMap<String, (WorkloadResources, NamespaceDefaults)>;

#[derive(Debug, Deserialize)]
pub(crate) struct Review {
    request: Request,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Request {
    uid: String,
    kind: Kind,
    #[serde(default)]
    namespace: String,
    #[serde(default)]
    name: String,
    #[serde(default)]
    dry_run: bool,
    #[serde(default)]
    options: Value,
    object: Box<RawValue>,
    old_object: Option<Box<RawValue>>,
}

#[derive(Debug, Deserialize)]
struct Kind {
    kind: String,
}

impl Request {
    fn key(&self) -> ObjectKey {
        ObjectKey::new(self.namespace.as_str(), self.name.as_str())
    }

    /// Returns the change if the rules of its kind have to be applied. An object that Neap cannot decode is admitted, and
    /// gets the error in its status.
    fn change_to_check<K>(&self, findings: &mut Findings) -> Option<Change<K>>
    where
        K: Resource + HasSpec<Spec: PartialEq> + Serialize + DeserializeOwned,
    {
        if !findings.refusals.is_empty() {
            return None;
        }
        let object: K = decode(&self.object)?;
        let too_large = validate::size(&object);
        let mut stored = None;
        if let Some(old) = self.old_object.as_deref().and_then(decode::<K>) {
            let was_too_large = validate::size(&old).is_some();
            let stays_too_large =
                too_large.is_some() && was_too_large && old.spec() == object.spec();
            if stays_too_large || validate::only_removes_finalizers(&old, &object) {
                return None;
            }
            stored = (!was_too_large).then(|| Box::new(old));
        }
        findings.refuse(too_large.as_slice());
        too_large.is_none().then(|| Change {
            object: Box::new(object),
            stored,
        })
    }

    /// Reviews an object of a kind that has only `rules`.
    fn review<K>(&self, rules: impl Fn(&K) -> Vec<Refusal>) -> Findings
    where
        K: Resource + HasSpec<Spec: PartialEq> + Serialize + DeserializeOwned,
    {
        let mut findings = Findings::default();
        if let Some(change) = self.change_to_check::<K>(&mut findings) {
            let refusals = change.new_violations(&mut findings.warnings, rules);
            findings.refuse(&refusals);
        }
        findings
    }
}

fn decode<K: Resource + DeserializeOwned>(json: &RawValue) -> Option<K> {
    let mut object: K = serde_json::from_str(json.get()).ok()?;
    object.meta_mut().managed_fields = None;
    Some(object)
}

/// Returns what the engine would refuse. It repeats some violations of KEDA's rules in other words, so apply those first.
#[must_use]
pub fn engine_refusals(object: &ScaledObject) -> Vec<Refusal> {
    let errors = CompiledSpec::engine_errors(object).into_iter();
    let refusals = errors.map(|error| {
        let message = "Neap cannot scale this object";
        Refusal::new(
            Reason::Unlabelled,
            message,
            error.field,
            error.value,
            error.allowed,
        )
    });
    refusals.chain(target_values::refusals(object)).collect()
}

/// Applies the rules.
pub struct Reviewer {
    /// Reads targets, which are cached only once a ScaledObject refers to them.
    pub api: ApiClient<AnyReplica>,
    /// Finds the kinds of targets.
    pub discovery: Discovery,
    /// HPAs and ScaledObjects.
    pub cache: Arc<ClusterCache>,
    /// ScaledJobs.
    pub scaled_jobs: watch::Receiver<ScaledJobs>,
    /// The number of objects that a namespace may have.
    pub budget: ObjectBudget,
    /// Whether the installation has interceptors. Otherwise Neap may not read routes, or write their status.
    pub has_interceptors: bool,
    /// Namespace of the Secrets of ClusterTriggerAuthentications.
    pub cluster_object_namespace: Arc<str>,
    /// Reads LimitRanges.
    pub config: Arc<dyn ConfigReader>,
    /// The counters.
    pub metrics: Arc<AdmissionMetrics>,
}

impl Reviewer {
    pub(crate) async fn review(&self, Review { request }: Review) -> Value {
        let old = request.old_object.as_deref();
        let route =
            |kind| routes::review(&self.cache, kind, &request.object, old).unwrap_or_default();
        let kind = request.kind.kind.as_str();
        let is_ignored =
            !self.has_interceptors && matches!(kind, "HTTPScaledObject" | "InterceptorRoute");
        let Findings {
            mut refusals,
            warnings,
            is_invalid,
        } = match kind {
            _ if is_ignored => routes::unserved(),
            "HTTPScaledObject" => route(RouteKind::HttpScaledObject),
            "InterceptorRoute" => route(RouteKind::InterceptorRoute),
            "HorizontalPodAutoscaler" => {
                adoption::review(&request.object, old, &request.options).unwrap_or_default()
            }
            "ScaledObject" => self.review_scaled_object(&request).await,
            "ScaledJob" => self.review_scaled_job(&request),
            "TriggerAuthentication" => {
                let namespace = &request.namespace;
                let review = self.review_authentication(
                    &request,
                    namespace,
                    |one: &TriggerAuthentication| &one.spec,
                );
                Box::pin(review).await
            }
            "ClusterTriggerAuthentication" => {
                let namespace = &self.cluster_object_namespace;
                let review = self.review_authentication(
                    &request,
                    namespace,
                    |one: &ClusterTriggerAuthentication| &one.spec.0,
                );
                Box::pin(review).await
            }
            "CloudEventSource" => {
                request.review(|one: &CloudEventSource| validate::cloud_event_source(&one.spec))
            }
            "ClusterCloudEventSource" => request
                .review(|one: &ClusterCloudEventSource| validate::cloud_event_source(&one.spec.0)),
            _ => Findings::default(),
        };
        if refusals.is_empty() && !is_ignored && object_memory::KINDS.contains(&kind) {
            refusals.extend(object_memory::refusal(
                self.cache.memory(),
                &request.namespace,
                &request.object,
                old,
            ));
        }
        let warnings = within_limits(&warnings);
        let mut response =
            json!({"uid": request.uid, "allowed": refusals.is_empty(), "warnings": warnings});
        if !refusals.is_empty() {
            refusals.truncate(MAX_SHOWN);
            let (code, reason) = if is_invalid {
                (422, "Invalid")
            } else {
                (403, "Forbidden")
            };
            response["status"] =
                json!({"code": code, "reason": reason, "message": refusals.join("; ")});
        }
        json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response})
    }

    async fn review_scaled_object(&self, request: &Request) -> Findings {
        let limit = Limit {
            objects: self.budget.scaled_objects,
            kind: "ScaledObject",
            chart_value: "scaledObjects",
        };
        // Objects that cannot be decoded or are being deleted take memory too.
        let mut all = self.cache.scaled_object_keys();
        all.extend(self.cache.decode_errors().into_iter().map(|(key, _)| key));
        let mut findings = limit.review(&request.key(), request.old_object.is_some(), all.iter());
        drop(all);
        if let Some(change) = request.change_to_check::<ScaledObject>(&mut findings) {
            let (denied, found, refusals) = tokio::join!(
                Box::pin(self.warn_of_target(&change)),
                self.warn_of_scaled_object(&change.object),
                self.check_scaled_object(&change, request, &mut findings.warnings)
            );
            findings.warnings.extend(denied);
            findings
                .warnings
                .extend(target_values::warnings(&change.object));
            findings.warnings.extend(found);
            findings.refuse(&refusals.unwrap_or_default());
        }
        findings
    }

    fn review_scaled_job(&self, request: &Request) -> Findings {
        let limit = Limit {
            objects: self.budget.scaled_jobs,
            kind: "ScaledJob",
            chart_value: "scaledJobs",
        };
        let is_update = request.old_object.is_some();
        let mut findings =
            limit.review(&request.key(), is_update, self.scaled_jobs.borrow().keys());
        if let Some(change) = request.change_to_check::<ScaledJob>(&mut findings) {
            findings.warnings.extend(job_warnings(&change.object));
            findings
                .warnings
                .extend(self.warn_of_scaled_job(&change.object));
            let rules = |job: &ScaledJob| [validate::scaled_job(job), job_refusals(job)].concat();
            let refusals = change.new_violations(&mut findings.warnings, rules);
            findings.refuse(&refusals);
        }
        findings
    }

    /// `namespace` is that of its Secrets and ServiceAccounts.
    async fn review_authentication<K>(
        &self,
        request: &Request,
        namespace: &str,
        spec: fn(&K) -> &TriggerAuthenticationSpec,
    ) -> Findings
    where
        K: Resource + HasSpec<Spec: PartialEq> + Serialize + DeserializeOwned,
    {
        let mut findings = Findings::default();
        let Some(change) = request.change_to_check::<K>(&mut findings) else {
            return findings;
        };
        let rules = |one: &K| self.check_authentication(one, spec(one));
        let refusals = change.new_violations(&mut findings.warnings, rules);
        findings.refuse(&refusals);
        if refusals.is_empty() {
            let denied = Box::pin(access::of_authentication(
                &self.api,
                namespace,
                spec(&change.object),
            ));
            let denied = tokio::time::timeout(WARNING_TIMEOUT, denied).await;
            findings.warnings.extend(denied.unwrap_or_default());
        }
        findings
    }

    /// Checks only a new target, so that other updates cause no request.
    async fn warn_of_target(&self, change: &Change<ScaledObject>) -> Option<String> {
        let object = change.object.as_ref();
        let target = &object.spec.scale_target_ref;
        if change
            .stored
            .as_ref()
            .is_some_and(|old| old.spec.scale_target_ref == *target)
        {
            return None;
        }
        let denied = Box::pin(access::of_target(&self.api, &self.discovery, object));
        tokio::time::timeout(WARNING_TIMEOUT, denied).await.ok()?
    }

    async fn warn_of_scaled_object(&self, object: &ScaledObject) -> Vec<String> {
        let (namespace, triggers) = (
            object.namespace().unwrap_or_default(),
            &object.spec.triggers,
        );
        let workload = self.workload_for_warnings(&namespace, object).await;
        let workload = workload.unwrap_or_default();
        let pod = pod_of(&workload).filter(|_| lint::has_goal_at_zero(object));
        let known = Known {
            probe_delay: pod.as_ref().map(validate::probe_delay),
            missing_authentications: &missing_authentications(&self.cache, &namespace, triggers),
        };
        let has_formula = object.spec.scaling_modifiers().is_some();
        let key = ObjectKey::new(namespace.as_str(), object.name_any().as_str());
        let mut warnings = unmet_needs(&self.cache, &key, object, &workload);
        warnings.extend(refused_hosts(&self.cache, &namespace, triggers));
        warnings.extend(texts(
            lint::scaled_object(object, known),
            triggers,
            has_formula,
        ));
        warnings
    }

    fn warn_of_scaled_job(&self, object: &ScaledJob) -> Vec<String> {
        let (namespace, triggers) = (
            object.namespace().unwrap_or_default(),
            &object.spec.triggers,
        );
        let known = Known {
            probe_delay: None,
            missing_authentications: &missing_authentications(&self.cache, &namespace, triggers),
        };
        let needs = Need::of_scaled_job(object);
        let mut warnings = permissions::warnings(&needs, self.cache.missing_permissions());
        warnings.extend(refused_hosts(&self.cache, &namespace, triggers));
        warnings.extend(texts(lint::scaled_job(object, known), triggers, false));
        warnings
    }

    /// Reads the target only if a warning depends on it.
    async fn workload_for_warnings(&self, namespace: &str, object: &ScaledObject) -> Option<Value> {
        let is_needed =
            lint::has_goal_at_zero(object) || needs_depend_on_workload(&self.cache, object);
        let path = workload_path(namespace, object).filter(|_| is_needed)?;
        let answer = tokio::time::timeout(WARNING_TIMEOUT, self.api.get(&path)).await;
        answer.ok()?.ok()?
    }

    fn check_authentication(
        &self,
        object: &impl Resource,
        spec: &TriggerAuthenticationSpec,
    ) -> Vec<Refusal> {
        let mut refusals = validate::trigger_authentication(spec);
        // A KEDA that runs beside Neap may know the fields.
        if self
            .cache
            .keda_presence_in(&object.namespace().unwrap_or_default())
            .is_gone()
        {
            refusals.extend(validate::unknown_fields(spec));
        }
        refusals
    }

    /// Returns `None` for a review that cannot come from an API server.
    async fn check_scaled_object(
        &self,
        change: &Change<ScaledObject>,
        request: &Request,
        warnings: &mut Vec<String>,
    ) -> Option<Vec<Refusal>> {
        let (object, dry_run) = (change.object.as_ref(), request.dry_run);
        let namespace = object.namespace().filter(|name| is_object_name(name))?;
        let mut workloads = Workloads::new();
        let mut refusals = self
            .violations(&namespace, object, dry_run, &mut workloads)
            .await;
        if !refusals.is_empty()
            && let Some(old) = &change.stored
        {
            let known = self
                .violations(&namespace, old, dry_run, &mut workloads)
                .await;
            excuse(&mut refusals, known, warnings);
        }
        if refusals.is_empty() {
            refusals = change.new_violations(warnings, engine_refusals);
        }
        self.metrics
            .record(&namespace, request.old_object.is_some(), refusals.first());
        Some(refusals)
    }

    /// Applies all rules but those of the engine.
    async fn violations(
        &self,
        namespace: &str,
        object: &ScaledObject,
        dry_run: bool,
        workloads: &mut Workloads,
    ) -> Vec<Refusal> {
        let mut surroundings = self.cache.surroundings(object);
        if !dry_run
            && object
                .spec
                .triggers
                .iter()
                .any(|trigger| trigger.is_cpu_or_memory())
            && let Some(path) = workload_path(namespace, object)
        {
            let read = match workloads.remove(&path) {
                Some(read) => read,
                None => self.read_workload(namespace, &path).await,
            };
            workloads.insert(path, read.clone());
            (surroundings.workload, surroundings.defaults) = read;
        }
        let mut refusals =
            validate::scaled_object(object, &surroundings, validate::Request { dry_run });
        refusals.extend(self.check_kind(namespace, object).await);
        let periods = object.replica_schedule();
        refusals.extend(
            periods
                .iter()
                .enumerate()
                .filter_map(|(index, period)| times_of(period, index).err()),
        );
        refusals
    }

    /// Refuses a kind of target that the cluster does not have. It is not checked if the request fails.
    async fn check_kind(&self, namespace: &str, object: &ScaledObject) -> Option<Refusal> {
        let target = &object.spec.scale_target_ref;
        let kind = target.group_version_kind();
        if kind.api_version() == "apps/v1" && matches!(&*kind.kind, "Deployment" | "StatefulSet") {
            return None;
        }
        let target = TargetRef::new(namespace, &kind.api_version(), &kind.kind, &target.name);
        let (field, value, allowed) = match self.discovery.resolve(&target).await.err()? {
            TargetProblem::UnknownApiVersion { api_version } => (
                "apiVersion",
                api_version,
                "one that kubectl api-versions lists".into(),
            ),
            TargetProblem::UnknownKind { kind, allowed, .. } => ("kind", kind, allowed),
            _ => return None,
        };
        let field = format!("spec.scaleTargetRef.{field}");
        let message = "the cluster has no such kind";
        Some(Refusal::new(
            Reason::Unlabelled,
            message,
            field,
            value,
            allowed,
        ))
    }

    /// Returns the containers of the workload at `path`, and their defaults. They are not checked if a request fails.
    async fn read_workload(
        &self,
        namespace: &str,
        path: &str,
    ) -> (WorkloadResources, NamespaceDefaults) {
        let (Ok(workload), Ok(defaults)) = tokio::join!(
            self.api.get(path),
            self.config.container_defaults(namespace)
        ) else {
            return (WorkloadResources::Unchecked, NamespaceDefaults::default());
        };
        let resources = match workload.as_ref().map(pod_of) {
            Some(Some(pod)) => WorkloadResources::from(&pod),
            Some(None) => WorkloadResources::Unchecked,
            None => WorkloadResources::Missing,
        };
        (resources, defaults)
    }
}

/// Returns the path of the target in the API, if it is a Deployment or a StatefulSet.
fn workload_path(namespace: &str, object: &ScaledObject) -> Option<String> {
    let target = &object.spec.scale_target_ref;
    let (kind, name) = (target.group_version_kind(), &target.name);
    let resource = match (&*kind.group, &*kind.kind) {
        ("apps", "Deployment") => "deployments",
        ("apps", "StatefulSet") => "statefulsets",
        _ => return None,
    };
    (is_object_name(namespace) && is_object_name(name))
        .then(|| format!("/apis/apps/v1/namespaces/{namespace}/{resource}/{name}"))
}

fn pod_of(workload: &Value) -> Option<PodSpec> {
    PodSpec::deserialize(&workload["spec"]["template"]["spec"]).ok()
}

/// Adds the fields that `triggers` lack. Like KEDA's, the webhook does not build triggers, and admits them.
fn texts(mut warnings: Vec<Warning>, triggers: &[ScaleTrigger], has_formula: bool) -> Vec<String> {
    warnings.extend(missing_fields(triggers, has_formula));
    warnings.iter().map(ToString::to_string).collect()
}

#[cfg(test)]
#[path = "review_test.rs"]
mod tests;
