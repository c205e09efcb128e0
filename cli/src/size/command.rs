//! Arguments and requests of `neap size`.

use std::io::Write;

use clap::Args;
use neap_api::validate::is_object_name;
use neap_client::{
    Cluster, ClusterFlags, Coordinator, CoordinatorFlags, ReplicaChoice, block_on, namespace,
};
use neap_console::size;
use neap_size::answers::{SizeDetail, SizeStatus, Sizes};

use super::patch::Patch;
use super::template::Template;
use super::{Workload, text};
use crate::error::CliError;
use crate::output::{self, Structured};

/// The largest page that the coordinator sends.
const PAGE_SIZE: usize = 500;

/// `neap size`.
#[derive(Debug, Args)]
#[command(after_help = "\
CPU and MEMORY show the request of the newest pod, and the request that Neap recommends. ALL PODS is what the
recommendation would save or what is missing, in all pods together. DATA is the time that the samples cover.

Examples:
  neap size -A
  neap size deployment/web
  neap size deployment/web --patch >size.yaml
  kubectl patch deployment/web --patch-file size.yaml")]
pub(crate) struct SizeArgs {
    /// A workload, or the name of a Deployment; all workloads of the namespace if absent
    #[arg(value_name = "KIND/NAME", value_parser = Workload::parse)]
    workload: Option<Workload>,

    /// Show the workloads of all namespaces
    #[arg(short = 'A', long, conflicts_with_all = ["workload", "patch"])]
    all_namespaces: bool,

    /// Print a patch for the workload's template; it applies to new pods, and usually starts a rollout
    #[arg(long, requires = "workload")]
    patch: bool,

    /// Output format; without --patch, CPU is in millicores and memory in bytes
    #[arg(short = 'o', long, value_enum)]
    output: Option<Structured>,

    #[command(flatten)]
    cluster: ClusterFlags,

    #[command(flatten)]
    coordinator: CoordinatorFlags,
}

/// Runs `neap size`.
pub(crate) fn run(args: &SizeArgs, out: &mut dyn Write) -> Result<(), CliError> {
    block_on(async {
        let namespace = namespace(&args.cluster, &args.coordinator).await?;
        if !is_object_name(&namespace) {
            return Err(CliError::client(format!(
                "--namespace: {namespace:?}; allowed: lower-case letters, digits and hyphens"
            )));
        }
        let coordinator =
            Coordinator::find(ReplicaChoice::Any, &args.coordinator, &args.cluster).await?;
        let Some(workload) = &args.workload else {
            let namespace = (!args.all_namespaces).then_some(namespace.as_str());
            let sizes = list(namespace, &coordinator).await?;
            warn(&sizes.status);
            return match args.output {
                Some(format) => output::write(&sizes, format, out),
                None => text::list(&sizes, namespace, out),
            };
        };
        let detail = detail(workload, &namespace, &coordinator).await?;
        warn(&detail.status);
        match args.output {
            _ if args.patch => Box::pin(write_patch(&detail, args, out)).await,
            Some(format) => output::write(&detail, format, out),
            None => text::detail(&detail, out),
        }
    })
}

fn warn(status: &SizeStatus) {
    for warning in size::warnings(status) {
        eprintln!("Warning: {warning}");
    }
}

async fn list(namespace: Option<&str>, coordinator: &Coordinator) -> Result<Sizes, CliError> {
    let mut sizes = page(namespace, 0, coordinator).await?;
    while sizes.workloads.len() < sizes.matching {
        let next = page(namespace, sizes.workloads.len(), coordinator).await?;
        if next.workloads.is_empty() {
            break;
        }
        sizes.workloads.extend(next.workloads);
    }
    Ok(sizes)
}

async fn page(
    namespace: Option<&str>,
    offset: usize,
    coordinator: &Coordinator,
) -> Result<Sizes, CliError> {
    let filter = namespace
        .map(|name| format!("&namespace={name}"))
        .unwrap_or_default();
    let path = format!("/api/v1/sizes?offset={offset}&limit={PAGE_SIZE}{filter}");
    coordinator
        .get(&path)
        .await?
        .ok_or_else(|| CliError::client(size::NOT_SERVED))
}

async fn detail(
    workload: &Workload,
    namespace: &str,
    coordinator: &Coordinator,
) -> Result<SizeDetail, CliError> {
    if let Some(detail) = workload.size(namespace, coordinator).await? {
        return Ok(detail);
    }
    // Only the list shows whether the coordinator has recommendations at all.
    page(Some(namespace), 0, coordinator).await?;
    let Workload { kind, name } = workload;
    Err(CliError::Server {
        reason: "NotFound".to_owned(),
        message: format!(
            "Neap has seen no pod of {kind} {name:?} in namespace {namespace:?}; neap size lists the workloads"
        ),
    })
}

async fn write_patch(
    SizeDetail { status, workload }: &SizeDetail,
    args: &SizeArgs,
    out: &mut dyn Write,
) -> Result<(), CliError> {
    let template = match args.coordinator.running(&args.cluster)? {
        Some(running) => Template::from_folder(workload, &running.folder)?,
        None => {
            Template::from_cluster(workload, &Cluster::connect(&args.cluster).await?.client).await?
        }
    };
    let patch = Patch::new(&template, workload);
    let caution = size::caution(status, std::slice::from_ref(workload));
    for note in patch.notes.iter().chain(&caution) {
        eprintln!("Warning: {note}");
    }
    output::write(&patch.object, args.output.unwrap_or(Structured::Yaml), out)
}
