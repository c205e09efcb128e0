//! The interface through which triggers read Kubernetes objects.

use std::net::IpAddr;

use futures::future::BoxFuture;
use neap_connect::PollError;
use neap_units::ObjectKey;

/// Reads objects at each poll.
pub trait ClusterObjects: Send + Sync {
    /// Reads one key of a ConfigMap or Secret. Returns `None` if the object or the key does not exist.
    fn value<'a>(&'a self, key: &'a DataKey) -> BoxFuture<'a, Result<Option<Vec<u8>>, PollError>>;

    /// Returns one address for each ready endpoint of a Service.
    fn endpoints<'a>(
        &'a self,
        service: &'a ObjectKey,
    ) -> BoxFuture<'a, Result<Vec<IpAddr>, PollError>>;
}

/// Names one value of a ConfigMap or Secret.
#[derive(Debug)]
pub struct DataKey {
    /// Whether the object is a Secret.
    pub is_secret: bool,
    /// The object.
    pub object: ObjectKey,
    /// The key in its data.
    pub key: String,
}
