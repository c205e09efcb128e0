//! Starts the parts that exist only in a cluster: ScaledJobs, the bypass of interceptors, and the admission webhook.

use std::sync::Arc;

use neap_admission::{AdmissionMetrics, Reviewer, publish_ca_bundle};
use neap_bypass::BypassController;
use neap_cluster::CapacityObjects;
use neap_identity::Identity;
use neap_jobs::JobContext;
use neap_kube::{
    AuthenticationController, Client, KubeStatusWriter, ScaledJobs, Scope, watch_scaled_jobs,
};
use neap_units::clock::Clock;
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::agent_server::INTERCEPTORS;
use crate::config::Config;
use crate::service::Service;

pub(crate) struct Controllers<'a> {
    pub(crate) config: &'a Config,
    pub(crate) client: &'a Client,
    pub(crate) clock: &'a Arc<dyn Clock>,
}

impl Controllers<'_> {
    fn api(&self) -> KubeStatusWriter {
        KubeStatusWriter::new(
            self.client.clone(),
            self.clock.clone(),
            &self.config.pod_name,
        )
    }

    /// Starts to run ScaledJobs, if that is enabled. Returns them.
    pub(crate) fn start_scaled_jobs(
        &self,
        service: &mut Service,
        capacity: Arc<CapacityObjects>,
    ) -> watch::Receiver<ScaledJobs> {
        let (sender, objects) = watch::channel(ScaledJobs::new());
        if !self.config.scaled_jobs {
            return objects;
        }
        let scope = Scope::new(&self.config.watched_namespaces());
        let watching = watch_scaled_jobs(
            self.client.clone(),
            scope,
            service.cache.clone(),
            sender,
            self.clock.clone(),
            service.stop.clone(),
        );
        service.spawn("ScaledJob watches", watching);
        let context = JobContext {
            api: self.api(),
            auth: service.auth.clone(),
            triggers: service.triggers.clone(),
            capacity,
            polling_interval: self.config.polling().at_zero,
            metrics: service.metrics.clone(),
            clock: self.clock.clone(),
        };
        let running = neap_jobs::run(context, service.consensus.clone(), objects.clone());
        service.spawn_until_stopped("ScaledJobs", running);
        objects
    }

    pub(crate) fn start_authentications(
        &self,
        service: &mut Service,
        scaled_jobs: watch::Receiver<ScaledJobs>,
    ) {
        let controller = AuthenticationController {
            api: self.api(),
            cache: service.cache.clone(),
            scaled_jobs,
            consensus: service.consensus.clone(),
            clock: self.clock.clone(),
        };
        service.spawn_until_stopped("authentication controller", controller.run());
    }

    pub(crate) fn start_bypass(&self, service: &mut Service) {
        let controller = BypassController {
            api: self.api(),
            cache: service.cache.clone(),
            store: service.store.clone(),
            sampling_plan: service.wanted.clone(),
            consensus: service.consensus.clone(),
            interceptors: (
                self.config.namespace.clone(),
                INTERCEPTORS.parse().unwrap_or_default(),
            ),
            clock: self.clock.clone(),
        };
        service.spawn_until_stopped("bypass controller", controller.run());
    }

    pub(crate) fn start_webhook(
        &self,
        service: &mut Service,
        listener: TcpListener,
        identity: Arc<Identity>,
    ) {
        let metrics = Arc::<AdmissionMetrics>::default();
        service
            .metrics
            .add_workload_collector(Box::new(metrics.clone()));
        let reviewer = Reviewer {
            api: self.api(),
            cache: service.cache.clone(),
            config: service.auth.secrets.clone(),
            metrics,
        };
        let (api, stop) = (self.api(), service.stop.clone());
        service.try_spawn("admission webhook", async move {
            tokio::select! {
                result = neap_admission::serve(listener, &identity, reviewer) => result,
                _ = stop.run_until_cancelled(publish_ca_bundle(api, &identity)) => Ok(()),
            }
        });
    }
}
