//! Determines whether the real VPA runs.
//!
//! Its updater evicts pods by any status, whoever wrote it. So Neap writes nothing until it has ruled the VPA out.
//!
//! The admission controller always renews a Lease, and the updater acts only while it does. A lone recommender may hold
//! none, but writes checkpoints and statuses. Each of these signs expires, so what a removed VPA leaves behind does not count.
//!
//! Whoever may edit a namespace can forge a sign in it. So a sign counts for the whole cluster only in `kube-system`, where
//! managed VPAs run, and in the namespace of the VPA's webhook, which only administrators can register.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use kube_core::{DynamicObject, ResourceExt};
use neap_cluster::FIELD_MANAGER;
use neap_kube_access::{DynamicWatch, Observed};
use neap_units::ObjectKey;
use neap_units::clock::{BootTime, Clock};

use crate::fields::{age, items};

/// GKE's component of this name also serves HPAs. So its Lease does not count while the definition is Neap's own.
const GKE_LEASE: &str = "vpa-recommender";
pub(crate) const LEASES: [&str; 5] = [
    "vpa-admission-controller",
    GKE_LEASE,
    "vpa-recommender-lease",
    "vpa-updater",
    "vpa-updater-lease",
];

/// The updater trusts the admission controller's Lease for this long.
const LEASE_VALIDITY: Duration = Duration::from_mins(1);
/// Ten rounds of the recommender. It also covers differences between wall clocks.
const MAX_SIGN_AGE: Duration = Duration::from_mins(10);

/// What the real VPA writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Sign {
    Lease,
    Checkpoint,
    Status,
}

impl Sign {
    /// Returns when the real VPA last wrote `object`.
    fn written(self, object: &DynamicObject) -> Option<Timestamp> {
        let spec = &object.data["spec"];
        match self {
            Self::Lease if spec["holderIdentity"].as_str()?.is_empty() => None,
            Self::Lease => spec["renewTime"].as_str()?.parse().ok(),
            Self::Checkpoint => object.data["status"]["lastUpdateTime"]
                .as_str()?
                .parse()
                .ok(),
            Self::Status => status_written(object, false),
        }
    }

    fn validity(self) -> Duration {
        match self {
            Self::Lease => LEASE_VALIDITY,
            Self::Checkpoint | Self::Status => MAX_SIGN_AGE,
        }
    }

    fn describe(self, key: &ObjectKey) -> String {
        let evidence = match self {
            Self::Lease => "renews the Lease",
            Self::Checkpoint => "updates the checkpoint",
            Self::Status => "writes the status of",
        };
        format!("another Vertical Pod Autoscaler runs: it {evidence} {key}")
    }
}

/// Returns the time of the last status write: by Neap if `by_neap` is true, and otherwise by any other field manager.
pub(crate) fn status_written(object: &DynamicObject, by_neap: bool) -> Option<Timestamp> {
    let writers = object.managed_fields().iter().filter(|entry| {
        let fields = entry.fields_v1.as_ref();
        (entry.manager.as_deref() == Some(FIELD_MANAGER)) == by_neap
            && fields.is_some_and(|fields| fields.0.get("f:status").is_some())
    });
    writers
        .filter_map(|entry| Some(entry.time.as_ref()?.0))
        .max()
}

/// Where Neap writes nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    Cluster,
    Namespaces,
    /// Wherever a watch does not work.
    Unknown,
}

#[derive(Debug)]
struct Seen {
    written: Timestamp,
    valid_until: BootTime,
}

#[derive(Debug)]
struct Failure {
    since: BootTime,
    error: String,
}

/// The namespace, resource and object name of a watch.
type WatchId = (Option<Arc<str>>, String, Option<&'static str>);

#[derive(Debug, Default)]
pub(crate) struct RealVpa {
    signs: BTreeMap<(ObjectKey, Sign), Seen>,
    /// The namespace of the VPA's webhook, by its configuration.
    webhooks: BTreeMap<ObjectKey, Arc<str>>,
    failures: BTreeMap<WatchId, Failure>,
    has_neaps_definition: bool,
    /// Whether the API server serves checkpoints, whose definition only the real VPA brings.
    pub(crate) was_installed: bool,
}

impl RealVpa {
    pub(crate) fn observe_sign(&mut self, sign: Sign, observed: &Observed<'_>, clock: &dyn Clock) {
        match observed {
            Observed::Applied(key, object) => {
                self.record((key.clone(), sign), sign.written(object), clock)
            }
            Observed::Deleted(key) => self.record((key.clone(), sign), None, clock),
            Observed::Listed(is_kept) => self
                .signs
                .retain(|(key, of), _| *of != sign || is_kept(key)),
            Observed::Working if sign == Sign::Checkpoint => self.was_installed = true,
            Observed::NotServed if sign == Sign::Checkpoint => self.was_installed = false,
            _ => {}
        }
    }

    fn record(&mut self, id: (ObjectKey, Sign), written: Option<Timestamp>, clock: &dyn Clock) {
        let (known, Some(written)) = (self.signs.remove(&id), written) else {
            return;
        };
        let (now, validity) = (clock.boottime(), id.1.validity());
        let valid_until = match known {
            Some(known) if known.written == written => known.valid_until,
            // A renewal counts whatever the writer's clock shows.
            Some(known) if known.written < written => now + validity,
            _ => now + validity.min(MAX_SIGN_AGE.saturating_sub(age(written, clock.wall()))),
        };
        self.signs.insert(
            id,
            Seen {
                written,
                valid_until,
            },
        );
    }

    pub(crate) fn observe_webhooks(&mut self, observed: &Observed<'_>) {
        match observed {
            Observed::Applied(key, object) => {
                let hook =
                    items(&object.data["webhooks"]).find(|hook| hook["name"] == "vpa.k8s.io");
                match hook.and_then(|hook| hook["clientConfig"]["service"]["namespace"].as_str()) {
                    Some(namespace) => self.webhooks.insert(key.clone(), namespace.into()),
                    None => self.webhooks.remove(key),
                };
            }
            Observed::Deleted(key) => drop(self.webhooks.remove(key)),
            Observed::Listed(is_kept) => self.webhooks.retain(|key, _| is_kept(key)),
            _ => {}
        }
    }

    pub(crate) fn observe_definition(&mut self, observed: &Observed<'_>) {
        if let Observed::Applied(_, definition) = observed {
            let labels = definition.labels();
            // The manager of add-ons keeps the labels of a definition that it takes over.
            self.has_neaps_definition = labels
                .get("app.kubernetes.io/name")
                .is_some_and(|name| name == "neap")
                && !labels.contains_key("addonmanager.kubernetes.io/mode");
        }
    }

    /// Records whether a watch works.
    pub(crate) fn observe_watch(
        &mut self,
        watch: &DynamicWatch,
        observed: &Observed<'_>,
        now: BootTime,
    ) {
        let id = || {
            (
                watch.namespace.clone(),
                watch.resource.plural.clone(),
                watch.name,
            )
        };
        match observed {
            Observed::Failed(error) => {
                let since = self
                    .failures
                    .get(&id())
                    .map_or(now, |failure| failure.since);
                self.failures.insert(
                    id(),
                    Failure {
                        since,
                        error: error.clone(),
                    },
                );
            }
            Observed::Working | Observed::NotServed => {
                let Some(failure) = self.failures.remove(&id()) else {
                    return;
                };
                // The VPA may have been without the API server too. So the outage does not count against its signs.
                let outage = now.since(failure.since);
                for ((_, sign), seen) in &mut self.signs {
                    if seen.valid_until > failure.since {
                        seen.valid_until = (seen.valid_until + outage).min(now + sign.validity());
                    }
                }
            }
            _ => {}
        }
    }

    /// A removed VPA leaves thousands of signs, and each search would pass them.
    pub(crate) fn forget_expired(&mut self, now: BootTime) {
        if self.failure_in(None).is_none() {
            self.signs
                .retain(|(_, sign), seen| *sign == Sign::Lease || seen.valid_until > now);
        }
    }

    /// Returns why nothing may be written in a namespace.
    pub(crate) fn objection(&self, namespace: &Arc<str>, now: BootTime) -> Option<String> {
        self.sign_for_cluster(now)
            .or_else(|| self.sign_in(namespace, now))
            .or_else(|| self.failure_in(None))
            .or_else(|| self.failure_in(Some(namespace)))
    }

    /// Describes the whole cluster. Every tenant may read that, so it names no tenant's namespace.
    pub(crate) fn presence(&self, now: BootTime) -> Option<(Presence, String)> {
        if let Some(sign) = self.sign_for_cluster(now) {
            return Some((Presence::Cluster, sign));
        }
        if !self.failures.is_empty() {
            let partly = || {
                "another Vertical Pod Autoscaler cannot be ruled out in namespaces that Neap cannot read".to_owned()
            };
            return Some((
                Presence::Unknown,
                self.failure_in(None).unwrap_or_else(partly),
            ));
        }
        let valid = self
            .signs
            .iter()
            .filter(|(id, seen)| self.counts(id, seen, now));
        let namespaces: BTreeSet<_> = valid.map(|((key, _), _)| &key.namespace).collect();
        let count = namespaces.len();
        (count > 0).then(|| {
            (
                Presence::Namespaces,
                format!("another Vertical Pod Autoscaler runs in {count} of the namespaces"),
            )
        })
    }

    fn counts(&self, (key, sign): &(ObjectKey, Sign), seen: &Seen, now: BootTime) -> bool {
        seen.valid_until > now
            && !(self.has_neaps_definition && *sign == Sign::Lease && &*key.name == GKE_LEASE)
    }

    fn sign_for_cluster(&self, now: BootTime) -> Option<String> {
        let mut trusted = self
            .webhooks
            .values()
            .cloned()
            .chain(["kube-system".into()]);
        trusted.find_map(|namespace| self.sign_in(&namespace, now))
    }

    fn sign_in(&self, namespace: &Arc<str>, now: BootTime) -> Option<String> {
        let from = self
            .signs
            .range((ObjectKey::new(namespace.clone(), ""), Sign::Lease)..);
        let mut own = from.take_while(|((key, _), _)| key.namespace == *namespace);
        let ((key, sign), _) = own.find(|(id, seen)| self.counts(id, seen, now))?;
        Some(sign.describe(key))
    }

    fn failure_in(&self, namespace: Option<&Arc<str>>) -> Option<String> {
        let mut failures = self.failures.iter();
        let ((_, resource, _), failure) = failures.find(|(id, _)| id.0.as_ref() == namespace)?;
        Some(format!(
            "another Vertical Pod Autoscaler cannot be ruled out without the {resource}: {}",
            failure.error
        ))
    }
}
