//! `neap diff`: compares the replicas that Neap would set with those that KEDA or an HPA sets, for objects that Neap
//! only observes. An object with a trigger that has no value is a difference, whoever scales it.

use std::collections::{BTreeMap, HashSet};
use std::io::Write;

use clap::Args;
use kube::ResourceExt;
use neap_answers::wording::{Account, released_reason, surplus_pods};
use neap_answers::{Lead, TargetDetails, TargetList, TargetSummary};
use neap_client::inventory::{list_if_served, metadata_api, resource};
use neap_client::trigger_values::{NOT_REPORTED, TriggerValues};
use neap_client::{
    Cluster, ClusterFlags, Coordinator, CoordinatorFlags, ReplicaChoice, Scope, ScopeFlags, as_of,
    block_on, hpa, kind, namespace,
};
use neap_units::AutoscalerKind;
use serde::Serialize;
use serde_json::json;

use crate::error::CliError;
use crate::output::{self, Structured};
use crate::table::{Table, or_unknown};

/// `neap diff`.
#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes are those of kubectl diff: 0 if there are no differences, 1 if there are some, 2 if an error occurred."
)]
pub(crate) struct DiffArgs {
    /// Names of ScaledObjects, or hpa/NAME; all if absent
    #[arg(value_name = "NAME")]
    names: Vec<String>,

    /// Compare HPAs instead
    #[arg(long)]
    hpas: bool,

    #[command(flatten)]
    scope: ScopeFlags,

    /// Output format
    #[arg(short = 'o', long, value_enum)]
    output: Option<Structured>,

    /// Do not print the column headers
    #[arg(long)]
    no_headers: bool,

    #[command(flatten)]
    cluster: ClusterFlags,

    #[command(flatten)]
    coordinator: CoordinatorFlags,
}

/// An object for which Neap would set other replicas than its owner, or cannot decide.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Difference {
    namespace: String,
    name: String,
    owner: String,
    /// `spec.replicas` at Neap's last decision.
    now: Option<i32>,
    /// Replicas that Neap would set. Absent if Neap cannot decide.
    neap: Option<i32>,
    why: String,
    /// Takes the place of `why` in the table.
    #[serde(skip)]
    reason: Option<String>,
}

/// Result of the comparison.
#[derive(Debug, Default)]
struct Comparison {
    kind: AutoscalerKind,
    differences: Vec<Difference>,
    /// Number of objects that KEDA or an HPA scales.
    observed: usize,
    /// Number of objects that Neap scales.
    scaled: usize,
    /// What could not be checked, and is no difference.
    unchecked: Vec<String>,
    /// The last change of each observed HPA, by `NAMESPACE/NAME`.
    leads: BTreeMap<String, Lead>,
}

/// Runs `neap diff`. Returns whether there are differences.
pub(crate) fn run(args: &DiffArgs, out: &mut dyn Write) -> Result<bool, CliError> {
    let comparison = block_on(compare(args))?;
    let differs = !comparison.differences.is_empty();
    match args.output {
        Some(form) => {
            let mut answer = json!({"differences": comparison.differences, "observed": comparison.observed, "unchecked": comparison.unchecked});
            if comparison.kind == AutoscalerKind::Hpa {
                answer["leads"] = json!(comparison.leads);
            }
            output::write(&answer, form, out)?;
        }
        None if differs => table(&comparison, args, out)?,
        None => writeln!(out, "{}", no_difference_message(&comparison))?,
    }
    if args.output.is_none() && !args.no_headers && !comparison.leads.is_empty() {
        writeln!(out, "\nLast changes:")?;
        for (name, lead) in &comparison.leads {
            writeln!(
                out,
                "  {name}: {} -> {}; {}",
                lead.from,
                lead.to,
                lead.verdict()
            )?;
        }
    }
    if args.output.is_none() {
        for unchecked in &comparison.unchecked {
            eprintln!("warning: not checked: {unchecked}");
        }
    }
    Ok(differs)
}

async fn compare(args: &DiffArgs) -> Result<Comparison, CliError> {
    let namespace = namespace(&args.cluster, &args.coordinator).await?;
    let scope = Scope::new(&args.names, args.hpas, Some(namespace), &args.scope)?;
    let labels = scope.labels()?;
    let coordinator =
        Coordinator::find(ReplicaChoice::Any, &args.coordinator, &args.cluster).await?;
    let mut answer: TargetList = scope.list(&coordinator).await?;
    as_of::warn(answer.as_of.as_ref());
    let kind = scope.kind();
    let mut comparison = Comparison {
        kind,
        ..Comparison::default()
    };
    // A coordinator at an address need not belong to the cluster of the kubeconfig.
    if args.coordinator.address(&args.cluster)?.is_none() {
        let client = Cluster::connect(&args.cluster).await?.client;
        match unreported(&client, &scope, &answer.targets).await {
            Ok(unreported) => answer.targets.extend(unreported),
            Err(CliError::Server { reason, message }) if reason == "Forbidden" => {
                let what = format!("whether the coordinator reports all {}s", kind.noun());
                comparison.unchecked.push(format!("{what}: {message}"));
            }
            Err(error) => return Err(error),
        }
    }
    let targets: Vec<&TargetSummary> = answer
        .targets
        .iter()
        .filter(|target| scope.includes(target, labels.as_ref()))
        .collect();
    scope.require_names(targets.iter().copied())?;
    for target in targets {
        let observed_owner = owner(target);
        comparison.observed += usize::from(observed_owner.is_some());
        comparison.scaled += usize::from(target.owner_kind.as_deref() == Some("neap"));
        let differs = observed_owner.is_some()
            && (target.desired != target.current || target.with_surplus_pods.is_some());
        let owner = observed_owner.or_else(|| target.owner.clone());
        let owner = or_unknown(owner);
        let values = TriggerValues::of(target, answer.as_of.as_ref());
        let why = values.reason().unwrap_or_default();
        let (namespace, name) = (target.namespace.clone(), target.name.clone());
        if let Some(lead) = target.lead.filter(|_| !target.adopted) {
            comparison.leads.insert(format!("{namespace}/{name}"), lead);
        }
        match values {
            TriggerValues::Complete => {}
            TriggerValues::NoPods(_) => {
                let unchecked = format!("{} {namespace}/{name}: {why}", kind.noun());
                comparison.unchecked.push(unchecked);
            }
            // The reason of the other replicas says more.
            TriggerValues::NotComputed(_) if differs => {}
            TriggerValues::NotComputed(_) | TriggerValues::Missing(_) => {
                comparison.differences.push(Difference {
                    namespace,
                    name,
                    owner,
                    now: target.current.or(target.spec_replicas),
                    neap: None,
                    why,
                    reason: None,
                });
                continue;
            }
        }
        if !differs {
            continue;
        }
        // The reasons are only in the details. The replicas are also taken from there, so that they match the
        // reasons.
        let path = format!("{}/{}/{}", kind::route(kind), target.namespace, target.name);
        let details: Option<TargetDetails> = coordinator.get(&path).await?;
        comparison
            .differences
            .extend(difference(target, owner, details));
    }
    Ok(comparison)
}

/// Returns a target with a fault for each object in the cluster that is not among `reported`.
async fn unreported(
    client: &kube::Client,
    scope: &Scope,
    reported: &[TargetSummary],
) -> Result<Vec<TargetSummary>, CliError> {
    let reported = reported.iter();
    let reported: HashSet<_> = reported.map(|one| (&one.namespace, &one.name)).collect();
    let (resource, fault) = match scope.kind() {
        AutoscalerKind::ScaledObject => {
            (resource("keda.sh/v1alpha1", "ScaledObject"), NOT_REPORTED)
        }
        AutoscalerKind::Hpa => (
            resource("autoscaling/v2", "HorizontalPodAutoscaler"),
            hpa::NOT_REPORTED,
        ),
    };
    let api = metadata_api(client, &resource, scope.namespace.as_deref());
    let mut objects = list_if_served(&api, None).await?;
    objects.retain(|object| match scope.kind() {
        AutoscalerKind::ScaledObject => true,
        AutoscalerKind::Hpa => hpa::creator(object).is_none(),
    });
    let targets = objects.iter().map(|object| TargetSummary {
        namespace: object.namespace().unwrap_or_default(),
        name: object.name_any(),
        labels: object.labels().clone(),
        fault: Some(fault.to_owned()),
        ..TargetSummary::default()
    });
    let unreported = targets.filter(|one| !reported.contains(&(&one.namespace, &one.name)));
    Ok(unreported.collect())
}

/// Returns the owner of an object that Neap only observes. Returns `None` if Neap or another ScaledObject scales it.
fn owner(target: &TargetSummary) -> Option<String> {
    match (target.owner_kind.as_deref(), &target.owner_name) {
        (Some("keda"), _) => Some("KEDA".to_owned()),
        (Some("hpa" | "leftoverHpa"), Some(name)) => Some(format!("HPA/{name}")),
        _ => None,
    }
}

fn difference(
    target: &TargetSummary,
    owner: String,
    details: Option<TargetDetails>,
) -> Option<Difference> {
    let (latest, fault) = match details {
        Some(details) => (details.latest, details.fault),
        None => (None, None),
    };
    let mut reason = None;
    let (now, neap, why) = match (latest, fault) {
        // An object that Neap cannot decide on counts as a difference.
        (latest, Some(fault)) => (
            latest.map(|latest| latest.evaluation.why.current),
            None,
            fault,
        ),
        (None, None) => (None, None, "no decision yet".to_owned()),
        (Some(latest), None) => {
            let why = &latest.evaluation.why;
            let text = if why.current == why.desired {
                // The owner's next step is the difference.
                surplus_pods(why.with_surplus_pods?)
            } else {
                reason = Some(Account::of(why).reason());
                released_reason(&latest.evaluation.events, why)
            };
            (Some(why.current), Some(why.desired), text)
        }
    };
    Some(Difference {
        namespace: target.namespace.clone(),
        name: target.name.clone(),
        owner,
        now: now.or(target.spec_replicas),
        neap,
        why,
        reason,
    })
}

fn table(comparison: &Comparison, args: &DiffArgs, out: &mut dyn Write) -> Result<(), CliError> {
    let mut table = Table::new();
    if !args.no_headers {
        table.row(["NAMESPACE", "NAME", "OWNER", "NOW", "NEAP", "WHY"]);
    }
    for difference in &comparison.differences {
        let why = difference.reason.as_ref().unwrap_or(&difference.why);
        table.row([
            difference.namespace.clone(),
            difference.name.clone(),
            difference.owner.clone(),
            or_unknown(difference.now),
            or_unknown(difference.neap),
            why.replace('\n', " "),
        ]);
    }
    table.write(out)?;
    Ok(())
}

/// Returns the message for a comparison without differences.
fn no_difference_message(comparison: &Comparison) -> String {
    let noun = comparison.kind.noun();
    let (any_owner, all_owners) = match comparison.kind {
        AutoscalerKind::ScaledObject => ("KEDA or an HPA", "KEDA and HPAs"),
        AutoscalerKind::Hpa => ("the HPA controller", "the HPA controller"),
    };
    match (comparison.observed, comparison.scaled) {
        (0, 0) => format!("Nothing to compare: no {noun} is scaled by {any_owner}."),
        (0, scaled) => format!("Nothing to compare: Neap scales all {scaled} {noun}s itself."),
        (observed, _) => format!(
            "No differences: Neap would set the same replicas as {all_owners} for all {observed} observed {noun}s."
        ),
    }
}

#[cfg(test)]
mod tests {
    use neap_fakes::ApiServer;

    use super::*;

    #[test]
    fn an_hpa_that_counts_surge_pods_is_a_difference() {
        let why = |with_surplus_pods: Option<i32>| {
            let why = json!({"at": 0, "current": 3, "desired": 3, "triggers": [], "steps": [], "with_surplus_pods": with_surplus_pods});
            let latest = json!({"at": "2027-01-01T00:00:00Z", "evaluation": {"why": why}});
            let details = json!({"namespace": "shop", "name": "web", "latest": latest});
            let details = serde_json::from_value(details).unwrap();
            Some(difference(&TargetSummary::default(), "KEDA".to_owned(), details)?.why)
        };
        assert_eq!(why(None), None);
        assert_eq!(why(Some(6)), Some(surplus_pods(6)));
    }

    #[tokio::test]
    async fn an_object_that_the_coordinator_does_not_report_has_a_fault() {
        let (server, client) = ApiServer::new();
        let items = ["shop", "other"]
            .map(|namespace| json!({"metadata": {"namespace": namespace, "name": "web"}}));
        server.get(
            "/apis/keda.sh/v1alpha1/scaledobjects",
            json!({"metadata": {}, "items": items}),
        );
        let reported = serde_json::from_value(json!({"namespace": "shop", "name": "web"})).unwrap();
        let scope = Scope::new(&[], false, None, &ScopeFlags::default()).unwrap();
        let found = unreported(&client, &scope, &[reported]).await.unwrap();
        let found: Vec<_> = found
            .iter()
            .map(|target| (target.namespace.as_str(), target.fault.as_deref()))
            .collect();
        assert_eq!(found, [("other", Some(NOT_REPORTED))]);
    }
}
