//! Limits the look-ups of host names.
//!
//! The resolver of the system blocks a thread, and cannot be cancelled. Tenants choose the names, and so the time that
//! it takes. The threads are those of Tokio's blocking pool, which Raft needs for its snapshots.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};

use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, watch};

use crate::digest::Digest;

/// Maximum number of concurrent look-ups: a quarter of the blocking pool.
const SLOTS: usize = 128;

/// The look-ups of this process, which has one pool.
pub(crate) static LOOKUPS: Lookups = Lookups::new(|host| {
    if let Some(addresses) = own_addresses(host) {
        return addresses.into_iter().map(|ip| (ip, 0).into()).collect();
    }
    let found = (host, 0).to_socket_addrs();
    found.into_iter().flatten().collect()
});

type OwnNames = Box<dyn Fn(&str) -> Option<Vec<IpAddr>> + Send + Sync>;
static OWN_NAMES: RwLock<Option<OwnNames>> = RwLock::new(None);

/// Lets `resolve` answer the DNS look-ups of this process. If it returns `None`, the system's resolver is used.
pub fn set_own_names(resolve: impl Fn(&str) -> Option<Vec<IpAddr>> + Send + Sync + 'static) {
    *OWN_NAMES.write() = Some(Box::new(resolve));
}

pub(crate) fn own_addresses(host: &str) -> Option<Vec<IpAddr>> {
    OWN_NAMES.read().as_ref()?(host)
}

tokio::task_local! {
    /// The sender of an HTTP request. Its client cannot know that, because namespaces share it.
    pub(crate) static SENDER: NamespaceId;
}

/// The namespace for whose share work counts. By default, that is the coordinator itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct NamespaceId(u64);

impl NamespaceId {
    pub(crate) fn of(namespace: &str) -> Self {
        Self(Digest::of([namespace]).0 as u64)
    }
}

/// Look-ups in progress. One serves all who ask for its name, so a slow name takes one slot.
///
/// A namespace can start another one only while it has fewer than are free. So it has at most half of the slots.
pub(crate) struct Lookups {
    look_up: fn(&str) -> Vec<SocketAddr>,
    running: Mutex<BTreeMap<String, (NamespaceId, Answer)>>,
    has_ended: Notify,
}

/// Empty until the look-up has ended.
type Answer = watch::Receiver<Vec<SocketAddr>>;

/// Belongs to the thread and not to the caller, who may give up long before.
struct Slot {
    lookups: &'static Lookups,
    host: String,
}

impl Lookups {
    const fn new(look_up: fn(&str) -> Vec<SocketAddr>) -> Self {
        Self {
            look_up,
            running: Mutex::new(BTreeMap::new()),
            has_ended: Notify::const_new(),
        }
    }

    /// Returns the addresses of a name, with port 0. Waits while the namespace has used its share.
    pub(crate) async fn find(&'static self, namespace: NamespaceId, host: &str) -> Vec<SocketAddr> {
        loop {
            let has_ended = self.has_ended.notified();
            if let Some(mut answer) = self.join_or_start(namespace, host) {
                // Fails after a panic, which leaves the answer empty.
                let _ = answer.changed().await;
                return answer.borrow().clone();
            }
            has_ended.await;
        }
    }

    /// Replaces the name server for `host`. Look-ups get `addresses` once the result is dropped.
    #[cfg(test)]
    pub(crate) fn fake(
        &self,
        host: &str,
        addresses: &[SocketAddr],
    ) -> watch::Sender<Vec<SocketAddr>> {
        let (sender, answer) = watch::channel(addresses.to_vec());
        self.running
            .lock()
            .insert(host.to_owned(), (NamespaceId::default(), answer));
        sender
    }

    fn join_or_start(&'static self, namespace: NamespaceId, host: &str) -> Option<Answer> {
        let mut running = self.running.lock();
        if let Some((_, answer)) = running.get(host) {
            return Some(answer.clone());
        }
        let own = running.values().filter(|(other, _)| *other == namespace);
        if own.count() >= SLOTS - running.len() {
            return None;
        }
        let (sender, answer) = watch::channel(Vec::new());
        running.insert(host.to_owned(), (namespace, answer.clone()));
        // A runtime that is stopping drops the slot at once, which needs the lock.
        drop(running);
        let slot = Slot {
            lookups: self,
            host: host.to_owned(),
        };
        tokio::task::spawn_blocking(move || {
            let found = neap_tasks::isolate("DNS look-up", || (self.look_up)(&slot.host));
            drop(slot);
            sender.send_replace(found.unwrap_or_default());
        });
        Some(answer)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.lookups.running.lock().remove(&self.host);
        self.lookups.has_ended.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt;

    use super::*;
    use crate::{Network, PollError, ServerStream, Step, TlsOptions, within};

    /// Names that begin with `slow` are not resolved while this is locked.
    static SLOW_SERVER: RwLock<()> = RwLock::new(());
    static FAKE: Lookups = Lookups::new(|host| {
        if host.starts_with("slow") {
            drop(SLOW_SERVER.read());
        }
        vec![([127, 0, 0, 1], 0).into()]
    });

    #[test]
    fn abandoned_look_ups_keep_their_slots_and_delay_no_other_namespace() {
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        let runtime = runtime.unwrap();
        let _entered = runtime.enter();
        let [shop, bank] = ["shop", "bank"].map(NamespaceId::of);
        let silence = SLOW_SERVER.write();
        let abandon = |names: usize| {
            for number in 0..1_000 {
                let host = format!("slow-{}", number % names);
                assert_eq!(FAKE.find(shop, &host).now_or_never(), None);
            }
            FAKE.running.lock().len()
        };
        assert_eq!(abandon(1), 1);
        assert_eq!(abandon(1_000), SLOTS / 2);

        let mut waiting = Box::pin(FAKE.find(shop, "fast"));
        assert_eq!(waiting.as_mut().now_or_never(), None);
        assert_eq!(runtime.block_on(FAKE.find(bank, "other")).len(), 1);
        assert_eq!(waiting.as_mut().now_or_never(), None);
        drop(silence);
        assert_eq!(runtime.block_on(waiting).len(), 1);
    }

    #[tokio::test]
    async fn connections_and_shared_http_clients_use_the_share_of_their_namespace() {
        let _taken: Vec<_> = (0..SLOTS / 2)
            .map(|number| {
                let (lookups, host) = (&LOOKUPS, format!("slow-{number}"));
                let lookup = (NamespaceId::of("shop"), watch::channel(Vec::new()).1);
                lookups.running.lock().insert(host.clone(), lookup);
                Slot { lookups, host }
            })
            .collect();
        let network = Network::default();
        let [shop, bank] = ["shop", "bank"].map(|name| {
            let network = network.for_namespace(name);
            let http = network.http("server", &TlsOptions::default()).unwrap();
            (network.settings(), http)
        });
        // Local addresses are refused, so nothing connects.
        for ((settings, http), host, millis, waits) in [
            (shop, "shop.localhost", 50, true),
            (bank, "localhost", 30_000, false),
        ] {
            let connecting = ServerStream::connect("server", settings, host, 1);
            let url = format!("http://{host}:1");
            let timeout = Duration::from_millis(millis);
            let errors = [
                within("server", timeout, connecting).await.err(),
                within("server", timeout, http.fetch(&url)).await.err(),
            ];
            for error in errors.map(Option::unwrap) {
                let has_waited = matches!(
                    error,
                    PollError::Timeout {
                        step: Step::Dns,
                        ..
                    }
                );
                assert_eq!(has_waited, waits, "{error}");
            }
        }
    }
}
