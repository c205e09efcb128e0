//! What all triggers share. Building a trigger connects to nothing.

use std::sync::LazyLock;

use neap_connect::{Http, Network, NetworkConfig, TlsOptions};
use neap_triggers::TriggerContext;

/// The context, and the usual HTTP clients. A client reads the system's certificates, which takes milliseconds, and is
/// shared only as long as somebody holds it.
static SHARED: LazyLock<(TriggerContext, [Option<Http>; 2])> = LazyLock::new(|| {
    // The chart's values decide about local addresses and workload identities. Assume that they allow both.
    let id = "00000000-0000-0000-0000-000000000000";
    let network = Network::new(NetworkConfig {
        environment: [("AZURE_TENANT_ID", id), ("AZURE_CLIENT_ID", id)]
            .into_iter()
            .collect(),
        ..NetworkConfig::local()
    });
    let client = |insecure| {
        network
            .http("no server", &TlsOptions::insecure_if(insecure))
            .ok()
    };
    let clients = [false, true].map(client);
    let context = TriggerContext::new(neap_drivers::all());
    (context.with_network(network), clients)
});

pub(super) fn context() -> &'static TriggerContext {
    &SHARED.0
}
