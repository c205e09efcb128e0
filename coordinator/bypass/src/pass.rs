//! What the routes share during one pass of the controller.

use std::sync::Arc;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use neap_cluster::{PodInfo, Readiness, StatusError};
use neap_units::ObjectKey;
use neap_units::clock::BootTime;

use crate::BypassController;
use crate::backend::Backend;
use crate::pod_slices::WriteBudget;

/// Requests to the API server in flight. A slow one delays no other route.
pub(crate) type Calls<'a> = FuturesUnordered<BoxFuture<'a, Option<Written>>>;

/// The outcome of writing or deleting an EndpointSlice.
pub(crate) struct Written {
    pub(crate) route: ObjectKey,
    pub(crate) slice: WrittenSlice,
    pub(crate) result: Result<(), StatusError>,
}

pub(crate) enum WrittenSlice {
    /// With what it was to lead to.
    OfRoute(Backend),
    /// With its name.
    OfPod(ObjectKey),
}

pub(crate) struct Pass<'a, 'b> {
    pub(crate) controller: &'a BypassController,
    pub(crate) now: BootTime,
    /// The ready ones.
    pub(crate) interceptors: Vec<Arc<PodInfo>>,
    /// This replica stops, and there may be no other.
    pub(crate) is_leaving: bool,
    pub(crate) pod_writes: WriteBudget,
    pub(crate) calls: &'b Calls<'a>,
}

impl<'a, 'b> Pass<'a, 'b> {
    pub(crate) fn new(
        controller: &'a BypassController,
        is_leaving: bool,
        pod_writes: WriteBudget,
        calls: &'b Calls<'a>,
    ) -> Self {
        let (namespace, selector) = &controller.interceptors;
        let mut interceptors = controller.cache.pods_matching(namespace, selector);
        interceptors.retain(|pod| pod.is_active() && pod.ready == Readiness::True);
        Self {
            controller,
            now: controller.clock.boottime(),
            interceptors,
            is_leaving,
            pod_writes,
            calls,
        }
    }
}
