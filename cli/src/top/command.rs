//! Queries the leader and prints the result, repeatedly with `-w`.

use std::io::{IsTerminal, Write};
use std::time::Duration;

use clap::{Args, ValueEnum};
use neap_answers::{NodeUsage, PodUsage, Top};
use neap_client::{
    ClusterFlags, Coordinator, CoordinatorFlags, ReplicaChoice, block_on, decode, namespace,
    no_resources, path_with_query,
};
use neap_triggers::LabelSelector;
use serde_json::Value;

use super::text::{self, Columns};
use crate::error::CliError;
use crate::output::{self, Structured};
use crate::table::Table;

/// Polling interval of `-w`.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);
/// Moves the cursor home and clears the terminal.
const CLEAR: &str = "\x1b[H\x1b[2J";

/// `neap top`.
#[derive(Debug, Args)]
#[command(
    after_help = "The column PRESSURE shows PSI. It and CPU are averages over 15 s. Memory is the working set. Queue is the number of connections waiting to be accepted.\nValues that the agents do not read are <unknown>. Pods without a ScaledObject are read every 10 s. Queues are read only if a trigger needs them."
)]
pub(crate) struct TopArgs {
    /// Kind of object to list
    #[arg(value_enum, default_value = "pods", hide_default_value = true)]
    kind: ObjectKind,

    /// Names of pods or nodes; all if absent
    #[arg(value_name = "NAME")]
    names: Vec<String>,

    /// Column to sort by, in descending order
    #[arg(long, value_enum, default_value = "cpu")]
    sort_by: SortBy,

    /// List pods in all namespaces
    #[arg(short = 'A', long)]
    all_namespaces: bool,

    /// Label selector for pods, such as app=web,tier!=cache
    #[arg(short = 'l', long, value_name = "SELECTOR")]
    selector: Option<String>,

    /// Maximum number of rows
    #[arg(long, value_name = "N", default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    limit: u32,

    /// Output format
    #[arg(short = 'o', long, value_enum)]
    output: Option<TopOutput>,

    /// Repeat the query every second
    #[arg(short = 'w', long)]
    watch: bool,

    /// Do not print the column headers
    #[arg(long)]
    no_headers: bool,

    #[command(flatten)]
    cluster: ClusterFlags,

    #[command(flatten)]
    coordinator: CoordinatorFlags,
}

/// The kinds of objects that can be listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ObjectKind {
    /// Pods
    #[value(aliases = ["pod", "po"])]
    Pods,
    /// Nodes with an agent
    #[value(aliases = ["node", "no"])]
    Nodes,
}

impl ObjectKind {
    /// Returns the plural name, as used in paths and messages.
    fn plural(self) -> &'static str {
        match self {
            Self::Pods => "pods",
            Self::Nodes => "nodes",
        }
    }
}

/// `--sort-by`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum SortBy {
    /// CPU time
    Cpu,
    /// Working set
    Memory,
    /// Connections waiting to be accepted
    Queue,
    /// The largest PSI of CPU, memory and I/O
    Pressure,
}

/// `-o` of `neap top`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum TopOutput {
    /// More columns
    Wide,
    /// JSON
    Json,
    /// YAML
    Yaml,
}

/// Runs `neap top`.
pub(crate) fn run(args: &TopArgs, out: &mut dyn Write) -> Result<(), CliError> {
    block_on(top(args, out))
}

async fn top(args: &TopArgs, out: &mut dyn Write) -> Result<(), CliError> {
    if !args.names.is_empty() && args.all_namespaces && args.kind == ObjectKind::Pods {
        return Err(CliError::client(
            "a resource cannot be retrieved by name across all namespaces",
        ));
    }
    if let Some(selector) = &args.selector {
        LabelSelector::parse(selector)
            .map_err(|error| CliError::client(format!("--selector: {error}")))?;
        if args.kind == ObjectKind::Nodes {
            return Err(CliError::client(
                "--selector: only pods can be selected by label; give the names of the nodes instead",
            ));
        }
    }
    let namespace = match (args.kind, args.all_namespaces) {
        (ObjectKind::Nodes, _) | (_, true) => None,
        (ObjectKind::Pods, false) => Some(namespace(&args.cluster, &args.coordinator).await?),
    };
    let coordinator =
        Coordinator::find(ReplicaChoice::Leader, &args.coordinator, &args.cluster).await?;
    let path = request_path(args, namespace.as_deref())?;
    let clears_screen = args.watch && args.output.is_none() && std::io::stdout().is_terminal();
    loop {
        let answer: Value = coordinator.require(&path, "resource usage").await?;
        if clears_screen {
            // `out` would escape it. It is empty here, so the order stays.
            write!(std::io::stdout(), "{CLEAR}")?;
        }
        show(args, namespace.as_deref(), answer, out)?;
        if !args.watch {
            return Ok(());
        }
        if !clears_screen && args.output != Some(TopOutput::Json) {
            let separator = if args.output == Some(TopOutput::Yaml) {
                "---"
            } else {
                ""
            };
            writeln!(out, "{separator}")?;
        }
        out.flush()?;
        tokio::time::sleep(WATCH_INTERVAL).await;
    }
}

/// Returns the path and query of the request.
fn request_path(args: &TopArgs, namespace: Option<&str>) -> Result<String, CliError> {
    let sort = args.sort_by.to_possible_value();
    let sort = sort
        .as_ref()
        .map_or("cpu", clap::builder::PossibleValue::get_name);
    let limit = args.limit.to_string();
    let names = (!args.names.is_empty()).then(|| args.names.join(","));
    let query = [
        ("sort", Some(sort)),
        ("limit", Some(limit.as_str())),
        ("namespace", namespace),
        ("names", names.as_deref()),
        ("selector", args.selector.as_deref()),
    ];
    path_with_query(&format!("/api/v1/top/{}", args.kind.plural()), &query)
}

fn show(
    args: &TopArgs,
    namespace: Option<&str>,
    answer: Value,
    out: &mut dyn Write,
) -> Result<(), CliError> {
    let columns = Columns {
        header: !args.no_headers,
        namespace: args.all_namespaces,
        wide: args.output == Some(TopOutput::Wide),
    };
    let (table, names, omitted) = match args.kind {
        ObjectKind::Pods => {
            let top: Top<PodUsage> = decode(answer.clone())?;
            let names: Vec<String> = top.items.iter().map(|row| row.name.clone()).collect();
            (text::pods(&top.items, columns), names, top.omitted)
        }
        ObjectKind::Nodes => {
            let top: Top<NodeUsage> = decode(answer.clone())?;
            let names = top.items.iter().map(|row| row.name.clone()).collect();
            (text::nodes(&top.items, columns), names, top.omitted)
        }
    };
    match args.output {
        Some(TopOutput::Json) => output::write(&answer, Structured::Json, out)?,
        Some(TopOutput::Yaml) => output::write(&answer, Structured::Yaml, out)?,
        None | Some(TopOutput::Wide) => {
            print(args, namespace, (&table, names.len(), omitted), out)?
        }
    }
    match args.names.iter().find(|name| !names.contains(name)) {
        Some(missing) if omitted == 0 => Err(CliError::Server {
            reason: "NotFound".to_owned(),
            message: format!(
                "{} \"{missing}\" not found, or not on a node",
                args.kind.plural()
            ),
        }),
        _ => Ok(()),
    }
}

fn print(
    args: &TopArgs,
    namespace: Option<&str>,
    (table, rows, omitted): (&Table, usize, usize),
    out: &mut dyn Write,
) -> Result<(), CliError> {
    if rows == 0 {
        if args.names.is_empty() {
            no_resources(namespace);
        }
        return Ok(());
    }
    table.write(out)?;
    if omitted > 0 {
        out.flush()?;
        eprintln!("{omitted} more rows are not shown; increase --limit (at most 10000)");
    }
    Ok(())
}
