//! Keeps the EndpointSlice with the interceptors of one route current.

use std::time::Duration;

use neap_cluster::StatusError;
use neap_units::clock::BootTime;

use crate::backend::Backend;
use crate::bypass::Bypass;
use crate::limits::Usage;
use crate::names;
use crate::pass::{Pass, Written, WrittenSlice};
use crate::slice::{self, RETRY_INTERVAL, Slice};

/// Time after which an unchanged EndpointSlice is written again. The right to watch it may be missing.
const REWRITE_INTERVAL: Duration = Duration::from_secs(60);

/// Time after which the EndpointSlice of a deleted Service is deleted. The Service may be about to be created again.
const DELETE_AFTER: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(crate) struct RouteSlice {
    /// What it is known to lead to. At first, another leader may have written either.
    backend: Option<Backend>,
    /// The last one that was sent, and when.
    sent: Option<(Slice, BootTime)>,
    is_writing: bool,
    /// The write in flight counts against the budget of the namespace.
    uses_budget: bool,
    waits_for_budget: bool,
    error: Option<StatusError>,
    without_service_since: Option<BootTime>,
}

impl RouteSlice {
    pub(crate) fn usage(&self) -> Usage {
        Usage {
            slices: 0,
            writes: self.uses_budget.into(),
            waiting: self.waits_for_budget.into(),
        }
    }

    /// Whether it is known to leave no request to the pods.
    pub(crate) fn avoids_pods(&self) -> bool {
        self.backend == Some(Backend::Interceptors)
    }

    /// Whether the last write was for `backend`.
    pub(crate) fn is_sent(&self, backend: Backend) -> bool {
        self.sent
            .as_ref()
            .is_some_and(|(sent, _)| sent.backend() == backend)
    }

    /// Writes `wanted` if that is due. Fails if there is none, or the last write has failed.
    ///
    /// The namespace has `other_writes` in flight.
    pub(crate) fn update(
        &mut self,
        bypass: &Bypass,
        wanted: Result<Slice, String>,
        other_writes: usize,
        pass: &Pass<'_, '_>,
    ) -> Result<(), String> {
        self.delete_if_unused(bypass, pass);
        self.waits_for_budget = false;
        let result = wanted.and_then(|slice| {
            let slice = self.within_budget(slice, other_writes, pass);
            self.write_if_due(bypass, slice, pass);
            let error = self.error.as_ref();
            error.map_or(Ok(()), |error| Err(error.to_string()))
        });
        if result.is_err() && !self.is_writing && !bypass.may_lead_to_pods() {
            // Otherwise the last pod would stay for requests that cannot come.
            self.backend = Some(Backend::Interceptors);
        }
        result
    }

    pub(crate) fn finish(&mut self, backend: Backend, result: Result<(), StatusError>) {
        (self.is_writing, self.uses_budget) = (false, false);
        if result.is_ok() {
            self.backend = Some(backend);
        }
        self.error = result.err();
    }

    /// Returns as much of `wanted` as may be written now.
    ///
    /// Without interceptors, the slice changes as often as a tenant's pods do. So it gains pods only within the budget of the
    /// namespace. It loses them at once, because their addresses may come to belong to other pods.
    fn within_budget(&mut self, wanted: Slice, other_writes: usize, pass: &Pass<'_, '_>) -> Slice {
        let Some((sent, _)) = &self.sent else {
            return wanted;
        };
        // No tenant decides when the interceptors go or return, and requests fail until that is written.
        let is_urgent = sent.has_interceptors() || !pass.interceptors.is_empty();
        if is_urgent || self.is_writing || wanted.backend() == Backend::Interceptors {
            return wanted;
        }
        let mut remaining = sent.clone();
        let is_wanted = |address: &_| wanted.content.addresses.contains(address);
        remaining.content.addresses.retain(is_wanted);
        if remaining == wanted {
            return wanted;
        }
        self.uses_budget = pass.budget.take(1, other_writes) == 1;
        self.waits_for_budget = !self.uses_budget;
        if self.uses_budget { wanted } else { remaining }
    }

    fn write_if_due(&mut self, bypass: &Bypass, slice: Slice, pass: &Pass<'_, '_>) {
        let differs = bypass.are_slices_known && bypass.slice.as_deref() != Some(&slice.content);
        let interval = if differs || self.error.is_some() {
            RETRY_INTERVAL
        } else {
            REWRITE_INTERVAL
        };
        let is_sent = self
            .sent
            .as_ref()
            .is_some_and(|(sent, at)| *sent == slice && pass.now.since(*at) < interval);
        if is_sent || self.is_writing {
            return;
        }
        let backend = slice.backend();
        // If the write fails, its outcome is unknown. And a former leader may have written late what the watch shows.
        if self.backend != Some(backend) || (differs && bypass.may_lead_to_pods()) {
            self.backend = None;
        }
        self.is_writing = true;
        self.sent = Some((slice.clone(), pass.now));
        let (api, route) = (pass.route_slice_api, bypass.name.clone());
        pass.calls.push(Box::pin(async move {
            Some(Written {
                route,
                slice: WrittenSlice::OfRoute(backend),
                result: slice.apply(api).await,
            })
        }));
    }

    fn delete_if_unused(&mut self, bypass: &Bypass, pass: &Pass<'_, '_>) {
        let access = pass.cache.watch_access();
        let is_listed = access.borrow().knows_routes_of(&bypass.name.namespace);
        let is_unused = is_listed && bypass.service.is_none() && bypass.slice.is_some();
        let since = self.without_service_since.take().unwrap_or(pass.now);
        if is_unused && pass.now.since(since) < DELETE_AFTER {
            self.without_service_since = Some(since);
        } else if is_unused {
            let (api, name) = (pass.api, names::slice_of(&bypass.name));
            pass.calls.push(Box::pin(async move {
                if let Err(error) = slice::delete(api, &name).await {
                    tracing::warn!(%name, %error, "cannot delete the EndpointSlice of a deleted Service");
                }
                None
            }));
        }
    }
}
