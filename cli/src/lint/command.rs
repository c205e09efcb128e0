//! Arguments and exit code of `neap lint`.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::PathBuf;

use clap::Args;
use neap_client::{Cluster, ClusterFlags, block_on};
use neap_lint::{Coverage, Files, Kinds, Neighbours};
use neap_review::ClusterObjects;

use super::report::Report;
use crate::error::CliError;
use crate::output::{self, Structured};

/// `neap lint`.
#[derive(Debug, Args)]
#[command(
    mut_arg("namespace", |arg| arg.help("Namespace to check, or that of the objects in files that name none")),
    after_help = "Examples:
  neap lint deploy/
  helm template . | neap lint - --strict
  neap lint deploy/ --cluster -n shop
  neap lint -A -o json

The exit code is 1 if there is an error, or if the input has no object that could be checked or passed over."
)]
pub(crate) struct LintArgs {
    /// Files and folders, or - for standard input; default: the objects in the cluster
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,

    /// The same as PATH, as in kubectl
    #[arg(short = 'f', long = "filename", value_name = "PATH")]
    filenames: Vec<PathBuf>,

    /// Also look in the cluster for the objects that the files refer to or compete with
    #[arg(long = "cluster")]
    with_cluster: bool,

    /// Check the objects of all namespaces in the cluster
    #[arg(short = 'A', long, conflicts_with_all = ["paths", "filenames"])]
    all_namespaces: bool,

    /// Also fail on warnings, and on what could not be checked
    #[arg(long)]
    strict: bool,

    /// Also check VerticalPodAutoscalers
    #[arg(long)]
    vpa: bool,

    /// Output format
    #[arg(short = 'o', long, value_enum)]
    output: Option<Structured>,

    #[command(flatten)]
    cluster: ClusterFlags,
}

impl LintArgs {
    fn kinds(&self) -> Kinds {
        if self.vpa {
            Kinds::All
        } else {
            Kinds::WithoutVpas
        }
    }
}

/// Runs `neap lint`. Returns whether the exit code has to show a failure.
pub(crate) fn run(args: &LintArgs, out: &mut dyn Write) -> Result<bool, CliError> {
    let paths = [&args.paths[..], &args.filenames].concat();
    let report = if paths.is_empty() {
        check_cluster(args)?
    } else {
        check_files(&paths, args)?
    };
    let written = match args.output {
        None => report.write_text(out).map_err(CliError::from),
        Some(format) => output::write(&report, format, out),
    };
    match written {
        // `neap lint | head` must not turn a failure into a success.
        Err(error) if !error.is_closed_pipe() => Err(error),
        _ => Ok(report.has_failed(args.strict)),
    }
}

fn check_cluster(args: &LintArgs) -> Result<Report, CliError> {
    let objects = block_on(async {
        let cluster = Cluster::connect(&args.cluster).await?;
        let namespace = (!args.all_namespaces).then_some(cluster.namespace.as_str());
        ClusterObjects::list(&cluster.client, [namespace], args.kinds()).await
    })?;
    Ok(report_of(&objects, args.all_namespaces))
}

fn report_of(objects: &ClusterObjects, all_namespaces: bool) -> Report {
    let neighbours = Neighbours::new(&objects.documents, objects.coverage());
    // Objects for all namespaces are listed because those of one may refer to them.
    let selected = objects.documents.iter();
    let selected = selected.filter(|object| all_namespaces || object.head.namespace().is_some());
    let count = selected.clone().count();
    Report::new(selected, &neighbours, objects.findings.clone()).of_input(count)
}

fn check_files(paths: &[PathBuf], args: &LintArgs) -> Result<Report, CliError> {
    let mut files = Files::read(paths, args.kinds());
    let mut set_namespace = |namespace: &str| -> BTreeSet<String> {
        let heads = files
            .documents
            .iter_mut()
            .map(|document| &mut document.head);
        let namespaced = heads.filter(|head| !head.kind.starts_with("Cluster"));
        let namespaces = namespaced.filter_map(|head| {
            head.default_namespace(namespace);
            head.namespace().map(str::to_owned)
        });
        namespaces.collect()
    };
    let (of_cluster, coverage) = if args.with_cluster {
        let objects = block_on(async {
            let cluster = Cluster::connect(&args.cluster).await?;
            let namespaces = set_namespace(&cluster.namespace);
            let namespaces = namespaces.iter().map(|name| Some(name.as_str()));
            ClusterObjects::list(&cluster.client, namespaces, args.kinds()).await
        })?;
        let coverage = objects.coverage();
        (objects, coverage)
    } else {
        args.cluster.namespace.as_deref().map(set_namespace);
        (ClusterObjects::default(), Coverage::Files)
    };
    let neighbours = Neighbours::new(
        files.documents.iter().chain(&of_cluster.documents),
        coverage,
    );
    let findings = [&files.findings[..], &of_cluster.findings].concat();
    let mut report = Report::new(&files.documents, &neighbours, findings).of_input(files.objects);
    report.skipped_vpas = files.skipped_vpas;
    Ok(report)
}

#[cfg(test)]
mod tests {
    use neap_fakes::{ApiServer, status};
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn a_namespace_in_which_nothing_can_be_checked_fails() {
        let (server, client) = ApiServer::new();
        let has_failed = async || {
            let objects = ClusterObjects::list(&client, [Some("shop")], Kinds::WithoutVpas)
                .await
                .unwrap();
            report_of(&objects, false).has_failed(false)
        };
        assert!(has_failed().await);

        let item = json!({"metadata": {"name": "web", "namespace": "shop"}, "spec": {}});
        let list = json!({"metadata": {}, "items": [item]});
        server.get("/apis/apps/v1/namespaces/shop/deployments", list);
        assert!(!has_failed().await);

        let path = "/apis/autoscaling.k8s.io/v1/namespaces/shop/verticalpodautoscalers";
        server.handle(http::Method::GET, path, |_| {
            (403, Vec::new(), status(403, "Forbidden", "no right"))
        });
        assert!(!has_failed().await);
        let all = ClusterObjects::list(&client, [Some("shop")], Kinds::All).await;
        assert_eq!(all.unwrap().findings[0].code, "forbidden");

        let path = "/apis/keda.sh/v1alpha1/namespaces/shop/scaledobjects";
        let refusal = status(403, "Forbidden", "scaledobjects.keda.sh is forbidden");
        server.handle(http::Method::GET, path, move |_| {
            (403, Vec::new(), refusal.clone())
        });
        assert!(has_failed().await);
    }
}
