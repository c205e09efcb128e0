//! The controller of the sources of one kind.

use std::borrow::Borrow;
use std::sync::Arc;
use std::time::Duration;

use kube_core::object::HasSpec;
use neap_api::cloud_event_source::CloudEventSourceSpec;
use neap_cluster::ApiError;
use neap_control::{Change, Controller, Followed, Next, Queue, object_path};
use neap_kube_access::{Watched, WatchedKind, WatchedObjects};
use neap_units::ObjectKey;
use tokio::sync::watch;

use crate::delivery::{Delivery, DeliveryContext};

/// Interval at which a source without events checks whether this replica has to write its status.
const STATUS_INTERVAL: Duration = Duration::from_secs(10);

/// Serves the sources of one kind, until it is dropped. It does so on every replica, so that a former leader still
/// delivers what it has queued.
pub async fn run<K>(context: Arc<DeliveryContext>, sources: watch::Receiver<WatchedObjects<K>>)
where
    K: WatchedKind + HasSpec<Spec: Borrow<CloudEventSourceSpec>>,
{
    let (control, all) = (context.control.clone(), Followed::new(sources));
    control.serve(&Sources { context, all }).await;
}

struct Sources<K> {
    context: Arc<DeliveryContext>,
    all: Followed<Watched<K>>,
}

impl<K> Controller for Sources<K>
where
    K: WatchedKind + HasSpec<Spec: Borrow<CloudEventSourceSpec>>,
{
    const NAME: &'static str = "cloud_events";
    /// A slow destination must delay only its own events.
    const SLOTS: usize = usize::MAX;

    type Key = ObjectKey;
    type Memory = Option<Box<Delivery>>;

    async fn watch(&self, queue: &Queue<ObjectKey>) {
        let compare = |former: &Watched<K>, current: &Watched<K>| {
            let (former, current) = (former.object.meta(), current.object.meta());
            if former.uid == current.uid && former.generation == current.generation {
                Change::None
            } else {
                Change::Replaced
            }
        };
        self.all.watch(queue, compare).await;
    }

    async fn reconcile(
        &self,
        key: &ObjectKey,
        memory: &mut Self::Memory,
    ) -> Result<Next, ApiError> {
        let Some(source) = self.all.get(key) else {
            return Ok(Next::Done);
        };
        let delivery = memory.get_or_insert_with(|| {
            let source = watch::Receiver::borrow(&source);
            let (spec, error) = (source.object.spec().borrow(), source.error.clone());
            let status_path = object_path::<K>(key) + "/status";
            Box::new(Delivery::new(&self.context, key, status_path, spec, error))
        });
        delivery.step().await;
        Ok(Next::After(STATUS_INTERVAL))
    }

    async fn news(&self, memory: &mut Self::Memory) {
        match memory {
            Some(delivery) => delivery.receive().await,
            None => std::future::pending().await,
        }
    }
}
