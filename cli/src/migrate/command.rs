use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::APIService;
use kube::{Api, Client, ResourceExt};
use neap_reporting::answers::{TargetList, TargetSummary};

use super::backup::Backup;
use super::release::{Release, ReleaseName};
use super::restore::{full_name, restore};
use crate::clock::CommandClock;
use crate::cluster::{
    Cluster, ClusterFlags, Coordinator, CoordinatorFlags, ReplicaChoice, block_on, from_api,
};
use crate::error::CliError;

/// `neap migrate`.
#[derive(Debug, Args)]
pub(crate) struct MigrateArgs {
    #[command(subcommand)]
    command: MigrateCommand,
}

#[derive(Debug, Subcommand)]
enum MigrateCommand {
    /// Save all objects of KEDA to a file, and check whether KEDA can be removed
    Check(CheckArgs),
    /// Recreate the objects in a file that neap migrate check saved
    Restore(RestoreArgs),
}

#[derive(Debug, Args)]
#[command(after_help = "\
This command changes nothing in the cluster. The exit code is 1 as long as removing KEDA would lose
something. The steps are described in docs/migrate-from-keda.md.")]
struct CheckArgs {
    /// File for the objects; must not exist. Default: keda-TIME.json
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,

    #[command(flatten)]
    cluster: ClusterFlags,

    #[command(flatten)]
    coordinator: CoordinatorFlags,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Objects that exist are not changed. If a definition is being deleted, this command removes KEDA's
finalizer from its objects, waits for the end of the deletion, and creates everything again.")]
struct RestoreArgs {
    /// The file
    #[arg(value_name = "FILE")]
    file: PathBuf,

    #[command(flatten)]
    cluster: ClusterFlags,
}

/// Runs `neap migrate`.
pub(crate) fn run(
    args: &MigrateArgs,
    clock: &CommandClock,
    out: &mut dyn Write,
) -> Result<(), CliError> {
    match &args.command {
        MigrateCommand::Check(args) => block_on(async {
            let client = Cluster::connect(&args.cluster).await?.client;
            let time = clock.started_at.strftime("%Y%m%d-%H%M%S");
            let file = args.save.clone();
            let file = file.unwrap_or_else(|| format!("keda-{time}.json").into());
            let coordinator = async {
                let choice = ReplicaChoice::Any;
                let found = Coordinator::find(choice, &args.coordinator, &args.cluster).await?;
                let answer: Option<TargetList> = found.get("/api/v1/targets").await?;
                answer.map(|answer| answer.targets).ok_or_else(|| {
                    CliError::client("the coordinator does not serve a list of targets")
                })
            };
            check(&client, &file, coordinator.await, out).await
        }),
        MigrateCommand::Restore(args) => block_on(async {
            let backup = Backup::load(&args.file)?;
            let client = Cluster::connect(&args.cluster).await?.client;
            restore(&client, &backup, out).await
        }),
    }
}

/// Saves all objects to `file`, and prints how to remove KEDA. `targets` is what the coordinator evaluates.
///
/// # Errors
/// An object cannot be read or saved, or something would be lost without KEDA.
pub(super) async fn check(
    client: &Client,
    file: &Path,
    targets: Result<Vec<TargetSummary>, CliError>,
    out: &mut dyn Write,
) -> Result<(), CliError> {
    let backup = Backup::read(client).await?;
    backup.save(file)?;
    writeln!(
        out,
        "Saved {} definitions and {} objects to {}.",
        backup.definitions.len(),
        backup.objects.len(),
        file.display()
    )?;
    let mut problems = deletions(&backup, file);
    let unsaved = backup.unsaved.iter();
    problems.extend(unsaved.map(|object| format!("not saved: {object}")));
    problems.extend(unscaled_objects(&backup, targets));
    let releases = releases(client, &backup).await?;
    for name in &releases {
        let release = match Release::read(client, name).await {
            Ok(release) => release,
            // helm uninstall removes the release before the definitions are gone. What else was found has to be printed.
            Err(error) => {
                let error = error.to_string();
                problems.push(error.strip_prefix("error: ").unwrap_or(&error).to_owned());
                continue;
            }
        };
        let deleted = release.deleted_definitions()?;
        if deleted.is_empty() {
            continue;
        }
        problems.push(format!(
            "helm uninstall {} -n {} would delete these definitions with all of their objects: {}",
            name.name,
            name.namespace,
            deleted.join(", ")
        ));
        write_upgrade(name, &release, out)?;
    }
    if problems.is_empty() {
        return write_removal(&releases, out);
    }
    problems.push("not ready: KEDA must not be removed yet".to_owned());
    Err(CliError::Several(problems))
}

/// Returns a problem for each definition that is being deleted.
fn deletions(backup: &Backup, file: &Path) -> Vec<String> {
    let definitions = backup.definitions.iter();
    let deleted = definitions.filter(|definition| definition.metadata.deletion_timestamp.is_some());
    deleted
        .map(|definition| {
            format!(
                "{} is being deleted, and all of its objects with it; run neap migrate restore {}",
                definition.name_any(),
                file.display()
            )
        })
        .collect()
}

/// Returns a problem for each object that nobody would scale without KEDA.
fn unscaled_objects(backup: &Backup, targets: Result<Vec<TargetSummary>, CliError>) -> Vec<String> {
    let of_kind = |kind: &'static str| {
        let objects = backup.objects.iter();
        objects.filter(move |object| {
            object
                .types
                .as_ref()
                .is_some_and(|types| types.kind == kind)
        })
    };
    let mut problems = Vec::new();
    // The coordinator does not evaluate ScaledJobs beside KEDA, so only the types are checked.
    for object in of_kind("ScaledJob") {
        let triggers = object.data["spec"]["triggers"]
            .as_array()
            .into_iter()
            .flatten();
        let mut types = triggers.filter_map(|trigger| trigger["type"].as_str());
        if let Some(missing) = types.find(|name| !neap_triggers::KEDA_TYPES.contains(name)) {
            problems.push(format!(
                "{}: Neap does not support the trigger type {missing:?}",
                full_name(object)
            ));
        }
    }
    let targets = match targets {
        Ok(targets) => targets,
        Err(error) => {
            let error = error.to_string();
            let error = error.strip_prefix("error: ").unwrap_or(&error);
            problems.push(format!("Neap has to be installed first: {error}"));
            return problems;
        }
    };
    let faults: BTreeMap<_, _> = targets
        .into_iter()
        .map(|target| ((target.namespace, target.name), target.fault))
        .collect();
    for object in of_kind("ScaledObject") {
        let key = (object.namespace().unwrap_or_default(), object.name_any());
        let reason = match faults.get(&key) {
            Some(None) => continue,
            Some(Some(fault)) => fault.as_str(),
            None => "it is not in a namespace that Neap watches",
        };
        problems.push(format!(
            "{}: Neap cannot scale it: {reason}",
            full_name(object)
        ));
    }
    problems
}

/// Returns the Helm releases to which KEDA's definitions and its APIService belong.
async fn releases(client: &Client, backup: &Backup) -> Result<BTreeSet<ReleaseName>, CliError> {
    let api_services: Api<APIService> = Api::all(client.clone());
    let api_service = api_services
        .get_opt("v1beta1.external.metrics.k8s.io")
        .await
        .map_err(from_api)?;
    let of_definitions = backup.definitions.iter().filter_map(ReleaseName::of);
    // Another adapter may serve the API. Its release must not be removed.
    let of_keda = api_service.as_ref().filter(|found| is_of_keda(found));
    let of_api_service = of_keda.and_then(ReleaseName::of);
    Ok(of_definitions.chain(of_api_service).collect())
}

/// Returns whether an APIService refers to KEDA's metrics server. The coordinator identifies it in the same way.
fn is_of_keda(api_service: &APIService) -> bool {
    let spec = api_service.spec.as_ref();
    let service = spec.and_then(|spec| spec.service.as_ref());
    let name = service.and_then(|service| service.name.as_deref());
    name.is_some_and(|name| name.ends_with("-metrics-apiserver"))
}

/// Prints how to keep the definitions in the stored manifest of the release.
fn write_upgrade(
    name: &ReleaseName,
    release: &Release,
    out: &mut dyn Write,
) -> Result<(), CliError> {
    let ReleaseName { name, namespace } = name;
    let chart = &release.chart.metadata;
    if chart.name == "keda" {
        writeln!(
            out,
            "
Change the release, so that it keeps the definitions. An annotation of the definitions in the cluster has no effect.

  helm repo add kedacore https://kedacore.github.io/charts
  helm upgrade {name} kedacore/keda -n {namespace} --version {} --reuse-values \\
    --set-string 'crds.additionalAnnotations.helm\\.sh/resource-policy=keep'
",
            chart.version
        )?;
    } else {
        writeln!(
            out,
            "
Change the release {name} in {namespace}, so that it keeps the definitions: upgrade it with the value
crds.additionalAnnotations of the KEDA chart set to {{helm.sh/resource-policy: keep}}.
"
        )?;
    }
    Ok(())
}

/// Prints how to remove KEDA.
fn write_removal(releases: &BTreeSet<ReleaseName>, out: &mut dyn Write) -> Result<(), CliError> {
    writeln!(out, "Ready: KEDA can be removed without losing an object.")?;
    for ReleaseName { name, namespace } in releases {
        writeln!(
            out,
            "
  kubectl -n {namespace} scale deployment keda-operator --replicas=0
  neap get -A -o wide    # within a minute, Neap is the owner
  helm uninstall {name} -n {namespace}"
        )?;
    }
    if releases.is_empty() {
        writeln!(
            out,
            "It was not installed with Helm. Do not delete its manifests as a whole: they contain the definitions."
        )?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_scaled_job_needs_all_of_its_trigger_types() {
        let problems = |second: &str| {
            let job = json!({"apiVersion": "keda.sh/v1alpha1", "kind": "ScaledJob", "metadata": {"namespace": "shop", "name": "import"},
                "spec": {"triggers": [{"type": "cron"}, {"type": second}]}});
            let objects = vec![serde_json::from_value(job).unwrap()];
            unscaled_objects(
                &Backup {
                    objects,
                    ..Backup::default()
                },
                Ok(Vec::new()),
            )
        };
        assert_eq!(problems("kafka"), [""; 0]);
        assert_eq!(
            problems("stan"),
            [r#"ScaledJob shop/import: Neap does not support the trigger type "stan""#]
        );
    }
}
