//! How to reach a Kafka cluster, and the connections that its triggers share.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use neap_connect::{
    AllowedHosts, Connector, Digest, FieldError, IdleQueues, NetworkSettings, PollError,
    ServerStream, SharedTable, Step, TlsOptions, split_host_port, within,
};
use neap_triggers::TriggerConfig;
use neap_triggers::metadata::Settings;

use crate::broker::{Address, Broker, Response};
use crate::idle::IdleGroup;
use crate::pools::{MAX_POOLS, Pool, Pools};
use crate::sasl::Sasl;
use crate::versions::Api;
use crate::wire::{Request, SOURCE_NAME};

const MAX_CLUSTERS: usize = 500;
const MAX_BOOTSTRAP_SERVERS: usize = 100;
const DEFAULT_PORT: u16 = 9092;
/// Leaves a poll time for other bootstrap servers.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Prefixes of the keys of the metadata that affect connections.
const CONNECTION_KEYS: &[&str] = &[
    "aws",
    "bootstrapServers",
    "identityOwner",
    "sasl",
    "tls",
    "unsafeSsl",
];

/// The clusters in use. Each namespace has its own, one per list of servers and login.
pub(crate) struct Clusters {
    clusters: SharedTable<Cluster>,
    pools: Arc<SharedTable<Pool>>,
}

impl Default for Clusters {
    fn default() -> Self {
        Self {
            clusters: SharedTable::new(MAX_CLUSTERS, "Kafka connection"),
            pools: Arc::new(SharedTable::new(MAX_POOLS, "Kafka broker")),
        }
    }
}

impl Clusters {
    pub(crate) fn get(
        &self,
        config: &TriggerConfig,
        settings: &Settings,
    ) -> Result<Arc<Cluster>, FieldError> {
        let namespace = &config.object.namespace;
        let login =
            config.digest(|key| CONNECTION_KEYS.iter().any(|prefix| key.starts_with(prefix)));
        let key = Digest::of([namespace, &login.0.to_string()]);
        self.clusters.get_or_create(namespace, key, || {
            let pools = Pools::new(self.pools.clone(), namespace, key);
            Cluster::new(config, settings, pools)
        })
    }
}

pub(crate) struct Cluster {
    pools: Pools,
    pub(crate) idle_groups: Arc<IdleQueues<IdleGroup>>,
    bootstrap_servers: Vec<Address>,
    /// The bootstrap server that is asked first. It stays so while it responds.
    first_server: AtomicUsize,
    network: NetworkSettings,
    allowed_hosts: Option<AllowedHosts>,
    tls: Option<TlsOptions>,
    sasl: Sasl,
}

impl Cluster {
    fn new(config: &TriggerConfig, settings: &Settings, pools: Pools) -> Result<Self, FieldError> {
        let servers = settings
            .list("bootstrapServers")
            .iter()
            .filter(|server| !server.is_empty());
        let servers: Option<Vec<_>> = servers
            .map(|server| split_host_port(server, DEFAULT_PORT))
            .collect();
        let servers =
            servers.filter(|servers| (1..=MAX_BOOTSTRAP_SERVERS).contains(&servers.len()));
        let allowed = format!("it must be a list of at most {MAX_BOOTSTRAP_SERVERS} host:port");
        Ok(Self {
            pools,
            idle_groups: Arc::default(),
            bootstrap_servers: servers
                .ok_or_else(|| settings.invalid("bootstrapServers", &allowed))?,
            first_server: AtomicUsize::new(0),
            network: config.network().settings(),
            allowed_hosts: config.allowed_hosts.clone(),
            tls: (settings.text("tls") == "enable").then(|| settings.tls_options()),
            sasl: Sasl::new(config, settings)?,
        })
    }

    /// Sends a request to a broker.
    pub(crate) async fn call(
        &self,
        address: &Address,
        api: Api,
        write: Write<'_>,
    ) -> Result<Response, PollError> {
        let call = Call {
            cluster: self,
            address,
            api,
            write,
        };
        self.pools.of(address).run_query(&call).await
    }

    /// Sends a request to any bootstrap server. If none responds, returns the last error.
    pub(crate) async fn call_any(&self, api: Api, write: Write<'_>) -> Result<Response, PollError> {
        let first = self.first_server.load(Ordering::Relaxed);
        let mut server = first;
        loop {
            let next = (server + 1) % self.bootstrap_servers.len();
            let mut turn = Turn {
                first_server: &self.first_server,
                server,
                next,
            };
            let result = self.call(&self.bootstrap_servers[server], api, write).await;
            if result.is_ok() {
                turn.keep();
            }
            // More logins could lock the account, and all servers have the same metadata.
            if next == first
                || matches!(
                    result,
                    Ok(_) | Err(PollError::Login { .. } | PollError::TooLarge { .. })
                )
            {
                return result;
            }
            server = next;
        }
    }

    /// Connects to a broker and logs in. Brokers that the cluster names are checked like those of the trigger.
    async fn connect(&self, address @ (host, port): &Address) -> Result<Broker, PollError> {
        if let Some(allowed) = &self.allowed_hosts {
            allowed.check("broker", host, *port)?;
        }
        // The step of the task may be that of another broker.
        let mut own_step = Step::Connect;
        let connecting = async {
            let mut stream = ServerStream::connect(SOURCE_NAME, self.network, host, *port).await?;
            if let Some(tls) = &self.tls {
                own_step = Step::Tls;
                stream = stream.start_tls(host, tls, true).await?;
            }
            own_step = Step::Login;
            let mut broker = Broker::open(address.clone(), stream).await?;
            let is_verified = self
                .tls
                .as_ref()
                .is_some_and(TlsOptions::trusts_only_system);
            self.sasl.log_in(&mut broker, is_verified).await?;
            Ok(broker)
        };
        let mut result = within(SOURCE_NAME, CONNECT_TIMEOUT, connecting).await;
        if let Err(PollError::Timeout {
            source_name: SOURCE_NAME,
            step,
            ..
        }) = &mut result
            && (*step, own_step) != (Step::Dns, Step::Connect)
        {
            *step = own_step;
        }
        Step::Query.begin();
        result
    }
}

/// Makes `next` the first bootstrap server when it is dropped, which a timeout does too. So servers that hang cannot use up
/// every poll.
struct Turn<'a> {
    first_server: &'a AtomicUsize,
    server: usize,
    next: usize,
}

impl Turn<'_> {
    fn keep(&mut self) {
        self.next = self.server;
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        // Fails if another poll has moved on already.
        let _ = self.first_server.compare_exchange(
            self.server,
            self.next,
            Ordering::Relaxed,
            Ordering::Relaxed,
        );
    }
}

/// Adds to a request what follows its header. A new connection may need another version, so it can be called twice.
type Write<'a> = &'a (dyn Fn(Request) -> Request + Sync);

/// One request to one broker.
struct Call<'a> {
    cluster: &'a Cluster,
    address: &'a Address,
    api: Api,
    write: Write<'a>,
}

impl Connector for Call<'_> {
    type Connection = Broker;
    type Value = Response;

    async fn connect(&self) -> Result<Broker, PollError> {
        self.cluster.connect(self.address).await
    }

    async fn query(&self, broker: &mut Broker) -> Result<Response, PollError> {
        broker.call(self.api, |request| (self.write)(request)).await
    }

    fn is_reusable(broker: &Broker) -> bool {
        broker.is_reusable()
    }
}
