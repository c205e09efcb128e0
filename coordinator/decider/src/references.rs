//! Data from other objects that a ScaledObject refers to.

use std::collections::BTreeMap;

use neap_api::ScaledObject;
use neap_api::validate::NamespaceDefaults;
use neap_cluster::{PodTemplate, TargetInfo};

use neap_poller::{
    AuthContext, AuthError, ReferencedBytes, Resolved, TriggerId, has_references, resolve,
    uses_template,
};

/// The data needed to compile a ScaledObject.
#[derive(Debug, Clone, Default)]
pub struct References {
    /// For each trigger, its credentials and environment variables.
    pub triggers: Vec<Resolved>,
    /// Why those of a trigger cannot be used, by its index.
    pub errors: BTreeMap<usize, String>,
    /// What to append if a trigger fails, by its index.
    pub hints: BTreeMap<usize, String>,
    /// Resource requests that the namespace's LimitRanges set for containers without any.
    pub defaults: NamespaceDefaults,
}

impl References {
    /// Returns empty references if there is nothing to read for `object`, else `None`.
    pub(super) fn without_lookup(
        object: &ScaledObject,
        template: Option<&PodTemplate>,
    ) -> Option<Self> {
        let triggers = &object.spec.triggers;
        if triggers.iter().any(has_references) || needs_defaults(object, template) {
            return None;
        }
        Some(Self {
            triggers: vec![Resolved::default(); triggers.len()],
            ..Self::default()
        })
    }

    /// Returns references that make every trigger of `object` invalid, with `error` as the reason.
    pub(super) fn unreadable(object: &ScaledObject, error: &str) -> Self {
        let count = object.spec.triggers.len();
        Self {
            triggers: vec![Resolved::default(); count],
            errors: (0..count).map(|index| (index, error.to_owned())).collect(),
            ..Self::default()
        }
    }

    /// Reads the references of an object in `namespace`.
    ///
    /// # Errors
    /// Returns the first [`AuthError`] that is temporary, or that concerns all triggers.
    pub(super) async fn read(
        context: &AuthContext,
        namespace: &str,
        object: &ScaledObject,
        target: Option<&TargetInfo>,
    ) -> Result<Self, AuthError> {
        let template = target.and_then(|target| target.template.as_deref());
        let template_error = target.and_then(|target| target.template_error.as_deref());
        let container = object.spec.scale_target_ref.env_source_container_name();
        let name = object.metadata.name.as_deref().unwrap_or_default();
        let mut triggers = Vec::with_capacity(object.spec.triggers.len());
        let (mut errors, mut hints) = (BTreeMap::new(), BTreeMap::new());
        let mut size = ReferencedBytes::default();
        for (index, trigger) in object.spec.triggers.iter().enumerate() {
            // The trigger may work without the template, for example if the variable is optional.
            if let Some(error) = template_error
                && uses_template(&context.cache, namespace, trigger)
            {
                let hint = format!("; it may need the pod template of the target, but {error}");
                hints.insert(index, hint);
            }
            let id = TriggerId::new("ScaledObject", namespace, name, index);
            let resolved = resolve(context, id, trigger, template, container).await;
            triggers.push(
                match resolved.and_then(|resolved| size.add(resolved.size).map(|()| resolved)) {
                    Err(error)
                        if !error.is_temporary() && !matches!(error, AuthError::Panic(_)) =>
                    {
                        errors.insert(index, error.to_string());
                        Resolved::default()
                    }
                    resolved => resolved?,
                },
            );
        }
        let defaults = if needs_defaults(object, template) {
            context.secrets.container_defaults(namespace).await?
        } else {
            NamespaceDefaults::default()
        };
        Ok(Self {
            triggers,
            errors,
            hints,
            defaults,
        })
    }
}

/// Whether a resource trigger measures a container that has neither a request nor a limit in the
/// template. A LimitRange may set them.
fn needs_defaults(object: &ScaledObject, template: Option<&PodTemplate>) -> bool {
    let containers = template.map_or(&[][..], |template| &template.containers);
    object.spec.triggers.iter().any(|trigger| {
        containers.iter().any(|container| {
            let (requests, limits) = (&container.requests, &container.limits);
            match trigger.type_.as_str() {
                "cpu" => requests.cpu.or(limits.cpu).is_none(),
                "memory" => requests.memory.or(limits.memory).is_none(),
                _ => false,
            }
        })
    })
}
