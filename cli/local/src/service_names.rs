//! The names of Services in triggers. This takes the place of the cluster's DNS.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use neap_units::{ObjectKey, split_service_host};
use parking_lot::Mutex;

use crate::store::LocalStore;

/// Whether a port of a Service has been bound. Until then, another program may be listening on that port.
pub(crate) type IsListening = Arc<AtomicBool>;

/// The forwarded ports of each Service.
#[derive(Debug, Clone, Default)]
pub(crate) struct ServiceNames(Arc<Mutex<BTreeMap<ObjectKey, Vec<IsListening>>>>);

impl ServiceNames {
    /// Lets triggers resolve the name of each Service in `store` that has a selector. This applies to the whole process.
    pub(crate) fn serve_triggers(&self, store: &Arc<LocalStore>) {
        let (names, store) = (self.clone(), Arc::downgrade(store));
        neap_connect::set_own_names(move |host| {
            let key = service_named(host)?;
            let service = store.upgrade()?.service(&key)?;
            let selector = service.spec.as_ref()?.selector.as_ref()?;
            (!selector.is_empty()).then(|| Vec::from_iter(names.address_of(&key)))
        });
    }

    pub(crate) fn replace(&self, ports: impl Iterator<Item = (ObjectKey, IsListening)>) {
        let mut by_service = BTreeMap::<_, Vec<_>>::new();
        for (service, is_listening) in ports {
            by_service.entry(service).or_default().push(is_listening);
        }
        *self.0.lock() = by_service;
    }

    /// A Service has no address until all its ports listen, so that a trigger never reads another server in its place.
    pub(crate) fn address_of(&self, service: &ObjectKey) -> Option<IpAddr> {
        let services = self.0.lock();
        let mut ports = services.get(service)?.iter();
        let all_listen = ports.all(|is_listening| is_listening.load(Ordering::Relaxed));
        all_listen.then_some(Ipv4Addr::LOCALHOST.into())
    }
}

/// Parses the DNS name of a Service. The namespace is required, as it is for triggers in a cluster.
fn service_named(host: &str) -> Option<ObjectKey> {
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    let (name, namespace, domain) = split_service_host(&host)?;
    matches!(domain, None | Some("cluster.local")).then(|| ObjectKey::new(namespace, name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_has_the_names_that_it_has_in_a_cluster() {
        for host in [
            "redis.shop",
            "Redis.Shop.svc",
            "redis.shop.svc.cluster.local.",
        ] {
            let expected = ObjectKey::new("shop", "redis");
            assert_eq!(service_named(host), Some(expected), "{host}");
        }
        for host in ["redis", "redis.shop.example.com", "redis.shop.svc.example"] {
            assert_eq!(service_named(host), None, "{host}");
        }
    }
}
