//! Access to the API server for `neap handback` and `neap takeback`.

use std::collections::HashMap;

use k8s_openapi::api::autoscaling::v1::Scale;
use kube::api::{DeleteParams, Patch, PostParams, Preconditions};
use kube::core::{ApiResource, GroupVersionKind};
use kube::{Client, ResourceExt, discovery};
use neap_api::keys::HANDED_BACK;
use neap_api::validate::is_object_name;
use neap_api::{ScaledObject, TargetKind};
use neap_client::hpa::{Hpa, companion_of};
use neap_client::inventory::{dynamic_api, is_not_served, list, list_decodable, typed_api};
use neap_client::{Scope, from_api, if_found};
use neap_console::error::CliError;
use neap_kube_access::UndecodableObject;
use serde_json::json;

use crate::field_ownership::{MAX_ATTEMPTS, release_replicas};
use crate::hpa_edit::Mode;

/// Field manager of all writes of Neap.
const FIELD_MANAGER: &str = "neap";

/// A client for the required resources of the API server.
pub(super) struct ApiClient {
    client: Client,
    /// Resources by kind, for kinds that were already looked up.
    resources: HashMap<GroupVersionKind, ApiResource>,
}

/// Returns whether `neap handback` created the HPA.
pub(super) fn is_handed_back(hpa: &Hpa) -> bool {
    hpa.labels().contains_key(HANDED_BACK)
}

impl ApiClient {
    pub(super) fn new(client: Client) -> Self {
        Self {
            client,
            resources: HashMap::new(),
        }
    }

    /// Returns the ScaledObjects in `scope`, and those that cannot be decoded. A name that does not exist is an error, as
    /// in kubectl.
    pub(super) async fn scaled_objects(
        &self,
        scope: &Scope,
    ) -> Result<(Vec<ScaledObject>, Vec<UndecodableObject>), CliError> {
        let api = typed_api::<ScaledObject>(&self.client, scope.namespace.as_deref());
        if scope.names.is_empty() {
            return match list_decodable(&api, scope.selector.as_deref()).await {
                Err(error) if is_not_served(&error) => Ok(Default::default()),
                listed => listed,
            };
        }
        let mut found = Vec::new();
        for name in &scope.names {
            found.push(api.get(name).await.map_err(from_api)?);
        }
        Ok((found, Vec::new()))
    }

    /// Returns the HPAs in `scope` that `neap handback` created. The names in `scope` are those of ScaledObjects.
    pub(super) async fn handed_back(&self, scope: &Scope) -> Result<Vec<Hpa>, CliError> {
        let api = typed_api::<Hpa>(&self.client, scope.namespace.as_deref());
        let selector = match &scope.selector {
            Some(selector) => format!("{HANDED_BACK},{selector}"),
            None => HANDED_BACK.to_owned(),
        };
        let all = list(&api, Some(&selector)).await?;
        let scaled_object = |hpa: &Hpa| {
            hpa.labels()
                .get(neap_api::keys::SCALED_OBJECT_NAME)
                .cloned()
        };
        let wanted = all.into_iter().filter(|hpa| {
            scope.names.is_empty()
                || scaled_object(hpa).is_some_and(|name| scope.names.contains(&name))
        });
        Ok(wanted.collect())
    }

    /// Returns `spec.replicas` of the target of `object`.
    pub(super) async fn replicas(&mut self, object: &ScaledObject) -> Result<i32, CliError> {
        let kind = object.spec.scale_target_ref.group_version_kind();
        let resource = self.resource(&kind, Some(object)).await?;
        let namespace = object.namespace().unwrap_or_default();
        let api = dynamic_api(&self.client, &resource, Some(&namespace));
        let name = &object.spec.scale_target_ref.name;
        let path = format!("{}/{name}/scale", api.resource_url());
        let request = http::Request::get(path)
            .body(Vec::new())
            .map_err(|error| CliError::client(format!("scaleTargetRef.name {name:?}: {error}")))?;
        let scale: Scale = self.client.request(request).await.map_err(from_api)?;
        Ok(scale.spec.and_then(|spec| spec.replicas).unwrap_or(0))
    }

    /// Scales the target of `hpa` to 1 if it has no replicas. Returns whether it had none.
    pub(super) async fn wake(&mut self, hpa: &Hpa, mode: Mode) -> Result<bool, CliError> {
        let (target, namespace) = (
            &hpa.spec.scale_target_ref,
            hpa.namespace().unwrap_or_default(),
        );
        // Without a group, it is the core group, not `apps` as in a ScaledObject.
        let with_group = target
            .api_version
            .as_deref()
            .filter(|text| text.contains('/'));
        let kind = TargetKind::parse(with_group.unwrap_or("v1"), &target.kind);
        // A tenant has written these, and they go into the path of a write with the rights of the user.
        let parts = [&kind.group, &kind.version, &kind.kind, &target.name];
        if let Some(part) = parts
            .iter()
            .find(|part| !part.is_empty() && !is_object_name(part))
        {
            return Err(CliError::client(format!(
                "spec.scaleTargetRef: {part:?} is not a valid name"
            )));
        }
        let resource = self.resource_in_any_version(kind).await?;
        let api = dynamic_api(&self.client, &resource, Some(&namespace));
        let scale = api.get_scale(&target.name).await.map_err(from_api)?;
        if scale.spec.and_then(|spec| spec.replicas).unwrap_or(0) > 0 {
            return Ok(false);
        }
        let version = scale.metadata.resource_version;
        let patch = json!({"metadata": {"resourceVersion": version}, "spec": {"replicas": 1}});
        api.patch_scale(&target.name, &mode.patch_params(), &Patch::Merge(&patch))
            .await
            .map_err(from_api)?;
        if !mode.dry_run {
            Box::pin(release_replicas(&api, &namespace, &target.name)).await;
        }
        Ok(true)
    }

    /// The controller ignores the version of an HPA's target, so it may be one that has been removed.
    async fn resource_in_any_version(
        &mut self,
        mut kind: TargetKind,
    ) -> Result<ApiResource, CliError> {
        if kind.group == "apps" {
            kind.version = "v1".to_owned();
        }
        let error = match self.resource(&kind, None).await {
            Ok(resource) => return Ok(resource),
            Err(error) => error,
        };
        let group = discovery::group(&self.client, &kind.group).await;
        let served = group.map_err(from_api)?.resources_by_stability();
        let mut served = served.into_iter().map(|(resource, _)| resource);
        served.find(|one| one.kind == kind.kind).ok_or(error)
    }

    /// Returns the resource of a target. It is taken from the status of the ScaledObject if possible, and otherwise
    /// from API discovery.
    async fn resource(
        &mut self,
        kind: &TargetKind,
        object: Option<&ScaledObject>,
    ) -> Result<ApiResource, CliError> {
        let kind = GroupVersionKind::gvk(&kind.group, &kind.version, &kind.kind);
        if let Some(known) = self.resources.get(&kind) {
            return Ok(known.clone());
        }
        let from_status = object
            .and_then(|object| object.status.as_ref())
            .and_then(|status| status.scale_target_gvkr.as_ref());
        let resource = match (kind.group.as_str(), from_status) {
            ("apps", _) => ApiResource::from_gvk(&kind),
            (_, Some(known))
                if known.kind == kind.kind
                    && known.group == kind.group
                    && !known.resource.is_empty() =>
            {
                ApiResource::from_gvk_with_plural(&kind, &known.resource)
            }
            _ => {
                discovery::pinned_kind(&self.client, &kind)
                    .await
                    .map_err(from_api)?
                    .0
            }
        };
        self.resources.insert(kind, resource.clone());
        Ok(resource)
    }

    /// Creates `hpa`. Fails if an HPA with this name exists.
    pub(super) async fn create(&self, hpa: &Hpa, dry_run: bool) -> Result<(), CliError> {
        let parameters = PostParams {
            dry_run,
            field_manager: Some(FIELD_MANAGER.to_owned()),
        };
        let api = typed_api::<Hpa>(&self.client, hpa.namespace().as_deref());
        api.create(&parameters, hpa).await.map_err(from_api)?;
        Ok(())
    }

    /// Turns the companion with the name of `hpa` into it. Without its label and owner, coordinators leave it alone.
    pub(super) async fn replace_companion(&self, hpa: &Hpa, dry_run: bool) -> Result<(), CliError> {
        let parameters = PostParams {
            dry_run,
            field_manager: Some(FIELD_MANAGER.to_owned()),
        };
        let api = typed_api::<Hpa>(&self.client, hpa.namespace().as_deref());
        let (name, mut hpa) = (hpa.name_any(), hpa.clone());
        for _ in 0..MAX_ATTEMPTS {
            let current = api.get(&name).await.map_err(from_api)?;
            if companion_of(&current).is_none() {
                break;
            }
            hpa.metadata.uid = current.metadata.uid;
            hpa.metadata.resource_version = current.metadata.resource_version;
            hpa.metadata.finalizers = current.metadata.finalizers;
            match api.replace(&name, &parameters, &hpa).await {
                Err(kube::Error::Api(status)) if status.code == 409 => {}
                result => return result.map(drop).map_err(from_api),
            }
        }
        Err(CliError::client(format!(
            "the HPA {name:?} was edited at the same time; run this again"
        )))
    }

    /// Deletes `hpa`, unless it was replaced by another one of the same name. Succeeds if it no longer exists.
    pub(super) async fn delete(&self, hpa: &Hpa, dry_run: bool) -> Result<(), CliError> {
        let parameters = DeleteParams {
            dry_run,
            preconditions: Some(Preconditions {
                uid: hpa.uid(),
                resource_version: None,
            }),
            ..DeleteParams::default()
        };
        let api = typed_api::<Hpa>(&self.client, hpa.namespace().as_deref());
        if_found(api.delete(&hpa.name_any(), &parameters).await).map(drop)
    }
}
