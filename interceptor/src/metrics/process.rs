//! The registry, and the metrics that belong to no route.

use std::sync::Arc;

use neap_tasks::PanicCollector;
use neap_units::build_info;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::routes::RouteCollector;

/// All metrics. Any thread may update them.
#[derive(Debug, Default)]
pub(crate) struct Metrics {
    registry: Registry,
    pub(crate) routes: Arc<RouteCollector>,
    pub(crate) held: Gauge,
    pub(crate) connections: Gauge,
    pub(crate) connected: Gauge,
    pub(crate) through_services: Gauge,
    pub(crate) connections_refused: Counter,
    pub(crate) retries: Counter,
    streams_ended: Family<[(&'static str, &'static str); 1], Counter>,
}

impl Metrics {
    /// Registers all metrics.
    pub(crate) fn new() -> Self {
        let mut all = Self::default();
        all.registry
            .register_collector(Box::new(all.routes.clone()));
        all.registry.register_collector(Box::new(PanicCollector {
            name: "neap_interceptor_panics",
        }));
        let registry = all.registry.sub_registry_with_prefix("neap_interceptor");
        let build = Family::<build_info::Labels, Gauge>::default();
        build.get_or_create(&build_info::labels()).set(1);
        registry.register("build_info", "Version and commit of the interceptor", build);
        registry.register(
            "held",
            "Requests that wait for an endpoint",
            all.held.clone(),
        );
        registry.register(
            "connections",
            "Connections of clients",
            all.connections.clone(),
        );
        registry.register(
            "connected",
            "1 while load is reported to the leader",
            all.connected.clone(),
        );
        registry.register(
            "through_services",
            "1 while the requests of all routes go through Services, otherwise 0",
            all.through_services.clone(),
        );
        registry.register(
            "connections_refused",
            "Connections closed because their address has too many",
            all.connections_refused.clone(),
        );
        registry.register(
            "retries",
            "Requests sent again because an endpoint failed",
            all.retries.clone(),
        );
        registry.register(
            "streams_ended",
            "Streams to coordinators that ended, by reason",
            all.streams_ended.clone(),
        );
        all
    }

    /// Counts a stream that ended.
    pub(crate) fn count_ended_stream(&self, reason: &'static str) {
        self.streams_ended
            .get_or_create(&[("reason", reason)])
            .inc();
    }

    /// Returns the metrics as OpenMetrics text.
    ///
    /// # Errors
    /// Never in practice: writing to a string does not fail.
    pub(crate) fn encode(&self) -> Result<String, std::fmt::Error> {
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &self.registry)?;
        Ok(text)
    }
}
