//! What the removal of KEDA would take along, and the commands for it.

use std::collections::BTreeSet;
use std::io::Write;

use kube::{Client, ResourceExt};
use neap_client::from_api;
use neap_client::inventory::{EXTERNAL_METRICS, KEDA_OPERATOR, Keda, dynamic_api, resource};
use neap_console::error::CliError;

use super::backup::Backup;
use super::dependencies::{DEFINITION, Dependency};
use super::installer::{Installer, Parent};
use super::release::{Release, ReleaseName};

/// How KEDA was installed.
#[derive(Debug)]
pub(super) struct Removal {
    /// The Deployment of its operator.
    operator: Option<Parent>,
    /// The tools that remove KEDA.
    installers: BTreeSet<Installer>,
    /// Further tools that manage definitions. They may be those that have installed Neap.
    of_definitions: BTreeSet<Installer>,
}

impl Removal {
    /// Finds the tools that have installed KEDA and its definitions.
    pub(super) fn new(keda: &Keda, backup: &Backup) -> Self {
        let operators = keda.operators.iter().map(|operator| &operator.metadata);
        let parts = operators.chain(keda.api_service.iter().map(|found| &found.metadata));
        let mut installers: BTreeSet<_> = parts.flat_map(Installer::of).collect();
        let definitions = backup.definitions.iter();
        let of_definitions = definitions.flat_map(|definition| Installer::of(&definition.metadata));
        let (releases, mut of_definitions): (BTreeSet<_>, _) =
            of_definitions.partition(Installer::has_release);
        installers.extend(releases);
        // Restored definitions still have the marks of the tool that has deleted them.
        let is_installed = !keda.operators.is_empty() || keda.api_service.is_some();
        of_definitions.retain(|installer| is_installed && !installers.contains(installer));
        let operator = keda.operators.first().map(|operator| Parent {
            namespace: operator.namespace().unwrap_or_default(),
            name: operator.name_any(),
        });
        Self {
            operator,
            installers,
            of_definitions,
        }
    }

    /// Returns a problem for each of `needed` that would be deleted. Prints the command that keeps them, if there is one.
    ///
    /// # Errors
    /// The output cannot be written.
    pub(super) async fn losses(
        &mut self,
        client: &Client,
        needed: &[Dependency],
        out: &mut dyn Write,
    ) -> Result<Vec<String>, CliError> {
        let mut problems = Vec::new();
        let mut others: BTreeSet<_> = self.installers.clone();
        others.retain(|installer| !installer.has_release());
        for installer in self.installers.clone() {
            let (name, release) = match &installer {
                Installer::Helm(name) => (name, Release::read(client, name, &name.namespace).await),
                Installer::FluxHelmRelease(parent, name) => {
                    (name, read_of_flux(client, parent, name, &mut others).await)
                }
                _ => continue,
            };
            match release {
                Ok(Some(release)) => {
                    let is_lost = |object: &&Dependency| release.deletes(&object.kind, &object.metadata);
                    let lost: Vec<_> = needed.iter().filter(is_lost).collect();
                    problems.extend(describe(&installer, &lost));
                    write_upgrade(&installer, name, &release, &lost, out)?;
                }
                // Another tool has taken the objects over, and they have kept the annotations of Helm.
                Ok(None) if self.installers.iter().any(|other| !other.has_release()) => {
                    self.installers.remove(&installer);
                }
                // helm uninstall removes the release before the definitions are gone.
                Ok(None) => problems.push(format!(
                    "the Helm release {}/{}: no Secret of type helm.sh/release.v1 found; it is uninstalled already, or Helm stores releases elsewhere (HELM_DRIVER)",
                    name.namespace, name.name
                )),
                Err(error) => problems.push(error.message()),
            }
        }
        let namespace = self.operator.as_ref().map(|one| one.namespace.as_str());
        for installer in others.union(&self.of_definitions) {
            let removes_keda = others.contains(installer);
            let affected = needed.iter();
            let affected = affected.filter(|object| removes_keda || object.kind == DEFINITION);
            let lost: Vec<_> = affected
                .filter(|object| installer.may_delete(object, namespace))
                .collect();
            problems.extend(describe(installer, &lost));
        }
        Ok(problems)
    }

    /// Prints the commands that remove KEDA.
    ///
    /// # Errors
    /// The output cannot be written.
    pub(super) fn write_steps(&self, out: &mut dyn Write) -> Result<(), CliError> {
        let stop = |release_namespace: &str| {
            let (namespace, name) = match &self.operator {
                Some(Parent { namespace, name }) => (namespace.as_str(), name.as_str()),
                None => (release_namespace, KEDA_OPERATOR),
            };
            format!(
                "  kubectl -n {namespace} scale deployment {name} --replicas=0\n  neap get -A -o wide    # within a minute, Neap is the owner"
            )
        };
        for installer in &self.installers {
            let namespace = match installer {
                Installer::Helm(release) | Installer::FluxHelmRelease(_, release) => {
                    &release.namespace
                }
                _ => "keda",
            };
            writeln!(out, "\n{}", installer.steps(&stop(namespace)))?;
        }
        if !self.installers.is_empty() {
            return Ok(());
        }
        let Some(Parent { namespace, name }) = &self.operator else {
            writeln!(
                out,
                "No operator of KEDA was found. Do not delete its manifests as a whole: they contain the CRDs."
            )?;
            return Ok(());
        };
        writeln!(
            out,
            "No known tool has installed it. Do not delete its manifests as a whole: they contain the CRDs and its namespace.

{}
  kubectl delete apiservice {EXTERNAL_METRICS}    # only if it refers to a Service of KEDA
  kubectl delete validatingwebhookconfiguration keda-admission
  kubectl -n {namespace} delete deployment {name} keda-metrics-apiserver keda-admission",
            stop(namespace)
        )?;
        Ok(())
    }
}

/// Reads the release of a HelmRelease. Adds the Kustomization that has applied the HelmRelease to `others`, because it
/// usually has KEDA's namespace too.
async fn read_of_flux(
    client: &Client,
    parent: &Parent,
    name: &ReleaseName,
    others: &mut BTreeSet<Installer>,
) -> Result<Option<Release>, CliError> {
    let resource = resource("helm.toolkit.fluxcd.io/v2", "HelmRelease");
    let api = dynamic_api(client, &resource, Some(&parent.namespace));
    let object = api.get_opt(&parent.name).await.map_err(from_api)?;
    let of_object = object
        .iter()
        .flat_map(|object| Installer::of(&object.metadata));
    others.extend(of_object.filter(|one| matches!(one, Installer::FluxKustomization(_))));
    let spec = object.as_ref().map(|object| &object.data["spec"]);
    let storage = spec.and_then(|spec| spec["storageNamespace"].as_str());
    Release::read(client, name, storage.unwrap_or(&parent.namespace)).await
}

/// Returns one problem for all lost definitions, and one for each other object.
fn describe(installer: &Installer, lost: &[&Dependency]) -> Vec<String> {
    let deletion = installer.deletion();
    let (definitions, others): (Vec<&Dependency>, Vec<&Dependency>) =
        lost.iter().partition(|object| object.kind == DEFINITION);
    let names: Vec<_> = definitions.iter().map(|object| object.name()).collect();
    let of_definitions = (!names.is_empty()).then(|| {
        format!(
            "{deletion} these CRDs with all of their objects: {}; {}",
            names.join(", "),
            installer.remedy(DEFINITION)
        )
    });
    let of_others = others.iter().map(|object| {
        let remedy = match object.kind.as_str() {
            "StatefulSet" => "install Neap separately".to_owned(),
            kind => installer.remedy(kind),
        };
        format!("{deletion} the {object}; {remedy}")
    });
    of_definitions.into_iter().chain(of_others).collect()
}

/// Prints how to keep the definitions and the operator's ServiceAccount in the stored manifest of a release.
fn write_upgrade(
    installer: &Installer,
    ReleaseName { name, namespace }: &ReleaseName,
    release: &Release,
    lost: &[&Dependency],
    out: &mut dyn Write,
) -> Result<(), CliError> {
    let mut values = Vec::new();
    if lost.iter().any(|object| object.kind == DEFINITION) {
        values.push("crds.additionalAnnotations");
    }
    let (account, annotations) = release.operator_account();
    let is_account =
        |object: &&Dependency| object.kind == "ServiceAccount" && object.name() == account;
    if lost.iter().any(is_account) {
        values.push(annotations);
    }
    if values.is_empty() {
        return Ok(());
    }
    let chart = &release.chart.metadata;
    if chart.name != "keda" || !matches!(installer, Installer::Helm(_)) {
        writeln!(
            out,
            "
Change the release {name} in {namespace}, so that it keeps what is needed: upgrade it with
{{helm.sh/resource-policy: keep}} in these values of the KEDA chart: {}.
",
            values.join(", ")
        )?;
        return Ok(());
    }
    write!(
        out,
        "
Change the release, so that it keeps what is needed. An annotation of the objects in the cluster has no effect.

  helm repo add kedacore https://kedacore.github.io/charts
  helm upgrade {name} kedacore/keda -n {namespace} --version {} --reuse-values",
        chart.version
    )?;
    for value in values {
        write!(
            out,
            " \\\n    --set-string '{value}.helm\\.sh/resource-policy=keep'"
        )?;
    }
    writeln!(out, "\n")?;
    Ok(())
}
