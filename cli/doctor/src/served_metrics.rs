//! `custom.metrics.k8s.io` and `external.metrics.k8s.io`, which Neap serves on request unless another adapter does.

use neap_client::inventory::OPTIONAL_API_SERVICES;

use crate::api::{Api, text};
use crate::installation::COORDINATOR;
use crate::outcome::{Checked, Outcome};
use crate::values::{COMPANIONS, Values};

/// `kind` is `custom` or `external`. `installed_in` is the namespace of Neap, after an install.
pub(crate) async fn check(
    api: &Api,
    kind: &str,
    values: &Values,
    installed_in: Option<&str>,
) -> Checked {
    let (group, flag) = (
        format!("{kind}.metrics.k8s.io"),
        format!("{kind}Metrics.enabled"),
    );
    let has_companions = kind == "external" && values.flag(COMPANIONS);
    let is_enabled = has_companions || values.flag(&flag);
    let names = || {
        OPTIONAL_API_SERVICES
            .into_iter()
            .filter(|name| name.ends_with(&group))
    };
    for name in names() {
        let path = format!("/apis/apiregistration.k8s.io/v1/apiservices/{name}");
        let Some(found) = api.get(&path).await? else {
            continue;
        };
        let namespace = text(&found, "/spec/service/namespace");
        let service = text(&found, "/spec/service/name");
        if service != COORDINATOR {
            let message = format!("{group} belongs to {namespace}/{service}");
            return Ok(match is_enabled {
                false => Outcome::ok(message),
                true if has_companions => Outcome::warning(
                    format!(
                        "{message}, so the HPAs that Neap keeps for ScaledObjects show targets other than CPU and memory as <unknown>"
                    ),
                    "Neap scales them all the same, and neap get shows the values. It serves the API once that adapter is uninstalled, with its APIService.",
                ),
                true => Outcome::warning(
                    format!("{flag} is true, but {message}"),
                    "Neap serves it once that adapter is uninstalled, with its APIService.",
                ),
            });
        }
        if !is_enabled || installed_in != Some(namespace) {
            return Ok(Outcome::warning(
                format!(
                    "the APIService {name} leads to {namespace}/{service}, but is not part of this release"
                ),
                format!(
                    "If nothing answers there, it blocks the deletion of namespaces: kubectl delete apiservice {name}"
                ),
            ));
        }
    }
    if !is_enabled {
        return Ok(Outcome::ok(format!(
            "{group} is not served, and {flag} is false"
        )));
    }
    if installed_in.is_none() {
        return Ok(Outcome::ok(format!("no other adapter has {group}")));
    }
    for name in names() {
        let version = name.split('.').next().unwrap_or_default();
        let error = match api.get_once(&format!("/apis/{group}/{version}")).await {
            Ok(Some(_)) => continue,
            Ok(None) => "the API does not exist".to_owned(),
            Err(error) if error.code == Some(403) => return Err(error.into()),
            Err(error) => error.message,
        };
        return Ok(Outcome::failed(
            format!(
                "Neap does not serve {group}, so HPAs on these metrics stand still or show <unknown>: {error}"
            ),
            format!(
                "Neap takes the API up to 3 minutes after another adapter is gone. Otherwise see the checks ports and leader, and: kubectl describe apiservice {name}"
            ),
        ));
    }
    Ok(Outcome::ok(format!("Neap serves {group}")))
}
