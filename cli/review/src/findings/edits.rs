//! Edits as old and new values, and as patches for kubectl or Kustomize.

use neap_console::output::{self, Structured};
use neap_size::Resource;
use serde_json::{Value, json};

use super::subject::{Subject, quantity};
use crate::history::{Autoscaler, ObjectRef};
use crate::report::{Change, Finding, Patch};

pub(super) const FILE: &str = "edit.yaml";

/// A number in the spec of an autoscaler, whose path depends on the kind.
#[derive(Clone, Copy)]
pub(super) enum Field {
    Minimum,
    Maximum,
    /// Of `scaleUp` or `scaleDown`.
    Window(&'static str),
}

impl Field {
    fn path(self, autoscaler: &Autoscaler) -> String {
        let is_hpa = autoscaler.scaled_object.is_none();
        match self {
            Self::Minimum if is_hpa => "minReplicas".to_owned(),
            Self::Maximum if is_hpa => "maxReplicas".to_owned(),
            Self::Minimum => "minReplicaCount".to_owned(),
            Self::Maximum => "maxReplicaCount".to_owned(),
            Self::Window(direction) => {
                let prefix = if is_hpa {
                    ""
                } else {
                    "advanced.horizontalPodAutoscalerConfig."
                };
                format!("{prefix}behavior.{direction}.stabilizationWindowSeconds")
            }
        }
    }

    pub(super) fn value(self, autoscaler: &Autoscaler) -> Option<i64> {
        let object = autoscaler
            .scaled_object
            .clone()
            .unwrap_or_else(|| json!(autoscaler.hpa));
        self.path(autoscaler)
            .split('.')
            .fold(&object["spec"], |parent, key| &parent[key])
            .as_i64()
    }
}

/// A new request or limit of a container, in cores or bytes. `None` removes it.
pub(super) type Amounts<'a> = &'a [(&'static str, Resource, Option<f64>)];

impl Finding {
    /// Adds the patch that changes a field of an autoscaler.
    pub(super) fn with_field_patch(
        self,
        subject: &Subject,
        autoscaler: &Autoscaler,
        field: Field,
        old: i64,
        new: i64,
    ) -> Self {
        let path = field.path(autoscaler);
        let spec = path
            .rsplit('.')
            .fold(json!(new), |value, key| json!({key: value}));
        let name = path
            .rsplit("behavior.")
            .next()
            .unwrap_or_default()
            .to_owned();
        let change = Change {
            field: name,
            old: Some(old.to_string()),
            new: Some(new.to_string()),
        };
        self.with_patch(
            subject,
            &autoscaler.object,
            vec![change],
            "merge",
            &manifest(&autoscaler.object, spec),
        )
    }

    /// Adds the patch that changes the resources of a container, if the template has it.
    pub(super) fn with_resources_patch(
        mut self,
        subject: &Subject,
        name: &str,
        amounts: Amounts<'_>,
    ) -> Self {
        let (object, mut containers) = (
            &subject.workload.template,
            subject.workload.containers.iter(),
        );
        let Some(container) = containers.find(|container| container.name == name) else {
            return self;
        };
        if subject.workload.has_limit_range {
            self.edit += " Check that the namespace's LimitRange allows that.";
        }
        let (list, index) = container.place;
        let (mut changes, mut resources, mut operations) = (Vec::new(), json!({}), Vec::new());
        for &(field, resource, amount) in amounts {
            let current = if field == "limits" {
                container.limits
            } else {
                container.requests
            };
            let [old, new] = [current[resource], amount]
                .map(|amount| amount.map(|amount| quantity(resource, amount)));
            resources[field][resource.name()] = json!(new);
            let path = format!(
                "/spec/template/spec/{list}/{index}/resources/{field}/{}",
                resource.name()
            );
            operations.push(match &new {
                Some(value) => json!({"op": "add", "path": path, "value": value}),
                None => json!({"op": "remove", "path": path}),
            });
            changes.extend((old != new).then(|| Change {
                field: format!("{name} {field}.{}", resource.name()),
                old,
                new,
            }));
        }
        if object.kind == "Rollout" {
            // A merge patch would replace all containers of a custom resource.
            let test = json!({"op": "test", "path": format!("/spec/template/spec/{list}/{index}/name"), "value": name});
            let parent = format!("/spec/template/spec/{list}/{index}/resources/requests");
            let parent = container
                .lacks_requests
                .then(|| json!({"op": "add", "path": parent, "value": {}}));
            operations.splice(..0, [test].into_iter().chain(parent));
            return self.with_patch(subject, object, changes, "json", &json!(operations));
        }
        let spec = json!({"template": {"spec": {list: [{"name": name, "resources": resources}]}}});
        self.with_patch(
            subject,
            object,
            changes,
            "strategic",
            &manifest(object, spec),
        )
    }

    fn with_patch(
        mut self,
        subject: &Subject,
        object: &ObjectRef,
        changes: Vec<Change>,
        kind_of_patch: &str,
        patch: &Value,
    ) -> Self {
        let ObjectRef {
            kind, name, owner, ..
        } = object;
        let mut edit = Patch {
            changes,
            ..Patch::default()
        };
        if let Some(owner) = owner {
            self.edit +=
                &format!(" Make this edit in {owner}, which owns {kind} {name} and would undo it.");
        } else {
            let kind = kind.to_lowercase();
            edit.yaml = Some(yaml(patch));
            edit.command = Some(format!(
                "{} patch {kind}/{name} --type {kind_of_patch} --patch-file {FILE}",
                subject.workload.kubectl
            ));
        }
        Self {
            patch: Some(edit),
            ..self
        }
    }
}

fn manifest(object: &ObjectRef, spec: Value) -> Value {
    let mut manifest = json!({"apiVersion": object.api_version, "kind": object.kind, "metadata": {"name": object.name, "namespace": object.namespace}});
    manifest["spec"] = spec;
    manifest
}

pub(super) fn yaml(value: &Value) -> String {
    let mut bytes = Vec::new();
    // JSON is YAML too.
    match output::write(value, Structured::Yaml, &mut bytes) {
        Ok(()) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(_) => format!("{value}\n"),
    }
}
