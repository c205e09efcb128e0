//! A fake of Velero: saves the objects of Neap's namespace, and creates them again without UIDs, owners and status.

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::PersistentVolume;
use kube::api::{DynamicObject, ListParams, ObjectMeta, PostParams};
use kube::{Api, ResourceExt};
use neap_e2e::{Bed, COORDINATOR, Coordinator, NEAP};
use serde_json::{Value, json};

use crate::release::{bed_command, kubectl, run};

/// In Velero's order: pods come before their Services and controllers.
const KINDS: [(&str, &str); 13] = [
    ("v1", "PersistentVolumeClaim"),
    ("rbac.authorization.k8s.io/v1", "Role"),
    ("v1", "ServiceAccount"),
    ("rbac.authorization.k8s.io/v1", "RoleBinding"),
    ("v1", "Secret"),
    ("v1", "ConfigMap"),
    ("v1", "Pod"),
    ("v1", "Service"),
    ("apps/v1", "ControllerRevision"),
    ("apps/v1", "DaemonSet"),
    ("coordination.k8s.io/v1", "Lease"),
    ("policy/v1", "PodDisruptionBudget"),
    ("apps/v1", "StatefulSet"),
];

pub(crate) struct Backup {
    bed: Bed,
    objects: Vec<(Api<DynamicObject>, DynamicObject)>,
    spare_volumes: Vec<PersistentVolume>,
}

impl Backup {
    /// Saves the objects. Restored claims get empty volumes, except after [`Self::add_volume`].
    pub(crate) async fn take(bed: &Bed) -> Result<Self> {
        let mut objects = Vec::new();
        for (api_version, kind) in KINDS {
            let api = bed.objects(api_version, kind, NEAP)?;
            for object in api.list(&ListParams::default()).await? {
                objects.push((api.clone(), without_assigned_fields(kind, object)));
            }
        }
        let volumes: Api<PersistentVolume> = Api::all(bed.client.clone());
        let mut spare_volumes = volumes.list(&ListParams::default()).await?.items;
        spare_volumes.retain(|volume| json!(volume.status)["phase"] == "Available");
        Ok(Self {
            bed: bed.clone(),
            objects,
            spare_volumes,
        })
    }

    /// Copies the volume of a coordinator at one instant, as a volume snapshot does.
    pub(crate) async fn add_volume(&mut self, coordinator: &Coordinator) -> Result<()> {
        let name = format!("data-{}", coordinator.name());
        let mut objects = self.objects.iter_mut();
        let (claims, saved) = objects
            .find(|(_, object)| object.name_any() == name)
            .context("no claim")?;
        let claim = claims.get(&name).await?;
        let volume = claim.data["spec"]["volumeName"]
            .as_str()
            .context("no volume")?;
        let volumes: Api<PersistentVolume> = Api::all(self.bed.client.clone());
        let from = path_of(volumes.get(volume).await?)?;
        let copy = self.spare_volumes.pop().context("no spare volume")?;
        saved.data["spec"]["volumeName"] = json!(copy.name_any());

        self.bed.suspend(&coordinator.pod, COORDINATOR).await?;
        run(bed_command("NEAP_BED_NODE")?.args(["cp", "-aT", &from, &path_of(copy)?]))?;
        self.bed.signal(&coordinator.pod, COORDINATOR, "CONT")
    }

    /// Deletes the namespace, and creates it again from the backup.
    pub(crate) async fn restore(self) -> Result<()> {
        kubectl(&format!("delete namespace {NEAP} --timeout=3m"))?;
        // `Bed::namespace` would delete it at the end of the test.
        kubectl(&format!("create namespace {NEAP}"))?;
        for (api, object) in self.objects {
            match api.create(&PostParams::default(), &object).await {
                // What exists already is left as it is, such as the default ServiceAccount.
                Err(kube::Error::Api(status)) if status.code == 409 => {}
                result => drop(result.with_context(|| object.name_any())?),
            }
        }
        Ok(())
    }
}

fn path_of(volume: PersistentVolume) -> Result<String> {
    let source = volume.spec.and_then(|spec| spec.host_path);
    Ok(source.context("no hostPath")?.path)
}

fn without_assigned_fields(kind: &str, mut object: DynamicObject) -> DynamicObject {
    object.metadata = ObjectMeta {
        name: object.metadata.name,
        labels: object.metadata.labels,
        annotations: object.metadata.annotations,
        ..ObjectMeta::default()
    };
    object
        .annotations_mut()
        .retain(|key, _| !key.starts_with("pv.kubernetes.io/"));
    object.data["status"] = Value::Null;
    let assigned: &[&str] = match kind {
        "Pod" => &["nodeName", "priority"],
        "PersistentVolumeClaim" => &["volumeName"],
        "Service" if object.data["spec"]["clusterIP"] != "None" => &["clusterIP", "clusterIPs"],
        _ => &[],
    };
    for field in assigned {
        object.data["spec"][field] = Value::Null;
    }
    object
}
