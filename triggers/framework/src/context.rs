//! Trigger types and clients that all triggers of a process share.

use std::fmt;
use std::sync::Arc;
use std::sync::mpsc::Sender;

use neap_connect::{Network, NetworkConfig, PollError};

use crate::cluster_objects::ClusterObjects;
use crate::field_description::FieldDescription;
use crate::registry::{Registry, TriggerType};

/// The available trigger types and the clients shared by all triggers. Cheap to clone.
///
/// Clients are closed when the last trigger that uses them is dropped.
#[derive(Clone)]
pub struct TriggerContext {
    pub(crate) network: Network,
    pub(crate) registry: Arc<Registry>,
    objects: Option<Arc<dyn ClusterObjects>>,
    /// Receives each field that a trigger reads. See [`fields`](crate::fields).
    pub(crate) field_log: Option<Sender<FieldDescription>>,
}

impl TriggerContext {
    /// Creates a context with these trigger types.
    pub(crate) fn with_types(types: impl IntoIterator<Item = TriggerType>) -> Self {
        Self {
            network: Network::default(),
            registry: Arc::new(Registry::new(types)),
            objects: None,
            field_log: None,
        }
    }

    /// Sets the network through which triggers reach their event sources.
    #[must_use]
    pub fn with_network(self, network: Network) -> Self {
        Self { network, ..self }
    }

    /// Sets the cluster whose objects triggers read. Without one, the polls of such triggers fail.
    #[must_use]
    pub fn with_objects(self, objects: Arc<dyn ClusterObjects>) -> Self {
        Self {
            objects: Some(objects),
            ..self
        }
    }

    pub(crate) fn objects(&self) -> Result<&dyn ClusterObjects, PollError> {
        self.objects
            .as_deref()
            .ok_or_else(|| PollError::Unreachable {
                source_name: "the API server",
                reason: "this program has no cluster".to_owned(),
            })
    }

    /// Replaces the network with a default one, in which event sources may have local addresses or not.
    #[must_use]
    pub fn with_local_addresses(self, allowed: bool) -> Self {
        let config = allowed.then(NetworkConfig::local);
        self.with_network(Network::new(config.unwrap_or_default()))
    }

    /// Names of the available trigger types, in alphabetical order.
    #[must_use]
    pub fn trigger_types(&self) -> Vec<&'static str> {
        self.registry.names()
    }
}

impl fmt::Debug for TriggerContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TriggerContext").finish_non_exhaustive()
    }
}
