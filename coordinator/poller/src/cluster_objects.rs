//! Lets triggers read Kubernetes objects.

use std::net::IpAddr;
use std::sync::Arc;

use futures::TryFutureExt;
use futures::future::BoxFuture;
use neap_cluster::{ConfigReader, ReadError};
use neap_triggers::{ClusterObjects, DataKey, PollError};
use neap_units::ObjectKey;

/// Implements the interface of `neap-triggers` with that of `neap-cluster`.
pub struct ObjectsForTriggers(pub Arc<dyn ConfigReader>);

impl ClusterObjects for ObjectsForTriggers {
    fn value<'a>(&'a self, key: &'a DataKey) -> BoxFuture<'a, Result<Option<Vec<u8>>, PollError>> {
        let ObjectKey { namespace, name } = &key.object;
        let data = if key.is_secret {
            self.0.secret(namespace, name)
        } else {
            self.0.config_map(namespace, name)
        };
        Box::pin(
            data.map_ok(|data| data?.remove(&key.key))
                .map_err(poll_error),
        )
    }

    fn endpoints<'a>(
        &'a self,
        service: &'a ObjectKey,
    ) -> BoxFuture<'a, Result<Vec<IpAddr>, PollError>> {
        Box::pin(
            self.0
                .endpoints(&service.namespace, &service.name)
                .map_err(poll_error),
        )
    }
}

fn poll_error(error: ReadError) -> PollError {
    let (source_name, reason) = ("the API server", error.to_string());
    match error {
        ReadError::Forbidden { .. } => PollError::refused(source_name, reason),
        ReadError::Unreachable { .. } => PollError::Unreachable {
            source_name,
            reason,
        },
    }
}
