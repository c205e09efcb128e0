//! The version of Kubernetes, and whether and where Neap is installed.

use neap_client::COORDINATOR_SELECTOR;
use neap_console::error::CliError;

use crate::api::{Api, ApiError, all, label, name, namespace_of, text};
use crate::outcome::{Checked, Outcome, some_of};

/// The oldest version, as in `kubeVersion` of the chart.
const OLDEST: (u32, u32) = (1, 30);
const DEFAULT_NAMESPACE: &str = "neap";
/// Name of the coordinators' Service and StatefulSet.
pub(crate) const COORDINATOR: &str = "neap-coordinator";

pub(crate) struct Installation {
    pub(crate) namespace: String,
    /// Name of the release in `namespace`, if there is one.
    pub(crate) release: Option<String>,
    /// Other namespaces with a release.
    elsewhere: Vec<String>,
}

/// # Errors
/// The API server does not answer.
pub(crate) async fn kubernetes_version(api: &Api) -> Result<Outcome, CliError> {
    let answer = api.get("/version").await;
    let answer = answer
        .map_err(|error| CliError::client(format!("nothing can be checked: {}", error.message)))?;
    let answer = answer.unwrap_or_default();
    let version = text(&answer, "/gitVersion");
    let mut numbers = version.trim_start_matches('v').split('.').map(str::parse);
    let (Some(Ok(major)), Some(Ok(minor))) = (numbers.next(), numbers.next()) else {
        return Err(CliError::client(
            "the server has no Kubernetes version at /version; check the address in the kubeconfig",
        ));
    };
    let oldest = format!("{}.{}", OLDEST.0, OLDEST.1);
    Ok(if (major, minor) >= OLDEST {
        Outcome::ok(format!(
            "Kubernetes {version}; Neap needs {oldest} or later"
        ))
    } else {
        Outcome::failed(
            format!("Kubernetes {version} is too old"),
            format!("Upgrade the cluster to {oldest} or later."),
        )
    })
}

impl Installation {
    /// Finds Neap by its Service. Helm creates that before the workloads, so it also shows an install that has failed.
    ///
    /// # Errors
    /// Services cannot be listed, or the namespace is invalid or ambiguous.
    pub(crate) async fn find(api: &Api, wanted: Option<&str>) -> Result<Self, CliError> {
        if let Some(wanted) = wanted.filter(|wanted| !is_namespace(wanted)) {
            return Err(CliError::client(format!(
                "--namespace: {wanted:?}; allowed: 1 to 63 lower-case letters, digits and hyphens"
            )));
        }
        let selector = || all().labels(COORDINATOR_SELECTOR);
        let mut services = api.list_metadata("/api/v1/services", selector()).await;
        if let (
            Err(ApiError {
                code: Some(403), ..
            }),
            Some(namespace),
        ) = (&services, wanted)
        {
            let path = format!("/api/v1/namespaces/{namespace}/services");
            services = api.list_metadata(&path, selector()).await;
        }
        let mut services = services.map_err(|error| {
            CliError::client(format!(
                "cannot find out whether Neap is installed: {}; set -n to a namespace whose Services you may list",
                error.message
            ))
        })?;
        services.retain(|service| name(service) == COORDINATOR);
        let namespaces: Vec<&str> = services.iter().map(namespace_of).collect();
        let namespace = match (wanted, namespaces.as_slice()) {
            (Some(namespace), _) | (None, &[namespace]) => namespace,
            (None, []) => DEFAULT_NAMESPACE,
            (None, several) => {
                return Err(CliError::client(format!(
                    "there are Neap coordinators in the namespaces {}; set -n",
                    some_of(several, ", ")
                )));
            }
        };
        let own = services.iter().find(|own| namespace_of(own) == namespace);
        let others = namespaces.iter().filter(|other| **other != namespace);
        Ok(Self {
            namespace: namespace.to_owned(),
            release: own.map(|own| label(own, "app.kubernetes.io/instance").to_owned()),
            elsewhere: others.map(|other| (*other).to_owned()).collect(),
        })
    }

    /// Returns the command that applies the chart again. Without a version, Helm would also upgrade Neap, but not its CRDs.
    pub(crate) fn helm_upgrade(&self) -> String {
        // The name comes from a label, which the Service may lack.
        let release = self.release.as_deref().filter(|name| !name.is_empty());
        format!(
            "helm upgrade {} CHART --version INSTALLED_VERSION -n {} --reset-then-reuse-values",
            release.unwrap_or("RELEASE"),
            self.namespace
        )
    }

    pub(crate) async fn check(&self, api: &Api) -> Checked {
        let namespace = &self.namespace;
        let Some(release) = &self.release else {
            return Ok(match self.elsewhere.first() {
                None => Outcome::ok(format!(
                    "Neap is not installed in namespace {namespace}, so an install is checked"
                )),
                Some(other) => Outcome::failed(
                    format!(
                        "Neap is installed in namespace {other}, and the ClusterRoles of a second release would have the same names"
                    ),
                    format!("To check that release: neap doctor -n {other}"),
                ),
            });
        };
        // Helm has a Secret for each revision, with its state in the labels.
        let path = format!("/api/v1/namespaces/{namespace}/secrets");
        let selector = all().labels(&format!("owner=helm,name={release}"));
        let revisions = api.list_metadata(&path, selector).await?;
        let revisions = revisions.iter();
        let last = revisions.max_by_key(|revision| label(revision, "version").parse::<u64>().ok());
        let history = format!("helm history {release} -n {namespace}");
        Ok(match last.map(|last| label(last, "status")) {
            None | Some("deployed") => Outcome::ok(format!(
                "Neap is installed as {release} in namespace {namespace}"
            )),
            Some("failed") => Outcome::failed(
                format!(
                    "the last revision of the Helm release {release} has failed, so objects may be missing"
                ),
                format!(
                    "Find the cause with {history}, and remove it. Then run helm upgrade with the --version and the values of the attempt that failed."
                ),
            ),
            Some(status) => Outcome::warning(
                format!("the Helm release {release} is {status}"),
                format!(
                    "Wait for Helm. If it was interrupted, roll back to a revision in: {history}"
                ),
            ),
        })
    }
}

fn is_namespace(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=63).contains(&text.len()) && text.bytes().all(is_allowed)
}
