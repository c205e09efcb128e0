//! Connects the controller of CapacityPolicies to the API server.

use std::sync::Arc;

use neap_capacity_controller::{CapacityController, CapacityParts, ServiceParts};
use neap_cluster::{ClusterCache, Scaler};
use neap_kube::{CapacityWatches, KubeAnnotator, KubeAutoscalerReader, KubeBufferWriter};
use neap_kube_access::Scope;
use neap_reporting::metrics::CapacityCollector;
use neap_service::Service;

use crate::controllers::Controllers;

/// The controller and its watches, before they run.
pub(crate) struct Capacity {
    watches: CapacityWatches,
    controller: CapacityController,
}

impl Capacity {
    pub(crate) fn new(controllers: &Controllers<'_>, cache: &Arc<ClusterCache>) -> Self {
        let Controllers {
            config,
            client,
            clock,
            ..
        } = *controllers;
        let scope = Scope::new(&config.watched_namespaces());
        let watches = CapacityWatches::new(client.clone(), scope, cache.clone(), clock.clone());
        let api = || controllers.api();
        let namespace = &config.capacity_namespace;
        let buffer_writer = Arc::new(
            KubeBufferWriter::new(api(), namespace, &config.capacity_image)
                .with_assigned_users(config.capacity_assigned_users),
        );
        let annotator = Arc::new(KubeAnnotator(api()));
        let controller = CapacityController::new(CapacityParts {
            cache: cache.clone(),
            objects: watches.objects(),
            buffer_writer: (!namespace.is_empty()).then_some(buffer_writer),
            buffer_namespace: namespace.clone(),
            autoscaler: Arc::new(KubeAutoscalerReader::new(
                api(),
                &config.capacity_autoscaler_namespace,
            )),
            deletion_cost_writer: config.capacity_deletion_cost.then_some(annotator.clone()),
            node_protector: config.capacity_protect_nodes.then_some(annotator),
            status_writer: Arc::new(KubeAnnotator(api())),
            clock: clock.clone(),
        });
        Self {
            watches,
            controller,
        }
    }

    /// Returns the watched CapacityPolicies and nodes.
    pub(crate) fn objects(&self) -> Arc<neap_cluster::CapacityObjects> {
        self.watches.objects()
    }

    /// See [`CapacityController::scaler`].
    pub(crate) fn scaler(&self, scaler: Arc<dyn Scaler>) -> Arc<dyn Scaler> {
        self.controller.scaler(scaler)
    }

    /// Starts the controller and its watches as tasks of `service`.
    pub(crate) fn start(self, service: &mut Service) {
        service.http.catalog.add_capacity(self.objects());
        let statuses = self.controller.statuses();
        let collector = CapacityCollector { statuses };
        service.metrics.add_workload_collector(Box::new(collector));
        service.spawn("capacity watches", self.watches.run(service.stop.clone()));
        let parts = ServiceParts {
            signals: service.store.clone(),
            control: service.control.clone(),
        };
        let running = self.controller.run(parts, service.stop.clone());
        service.spawn("capacity controller", running);
    }
}
