//! Configuration of a member.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

/// The minor version of this release.
pub(crate) const RELEASE: u32 = 5;

/// Configuration of one member.
#[derive(Clone, Debug)]
pub struct Config {
    /// Directory for the log, the snapshots and the member's identity. Only one process may use it
    /// at a time.
    pub data_dir: PathBuf,
    /// The peer network. Without it the member forms a cluster of one that no other member can
    /// join.
    pub peer: Option<PeerConfig>,
    /// Latest version of the command format that this build's state machine can read.
    /// [`Consensus::format`](crate::Consensus::format) returns the latest one that all members can
    /// read.
    pub reads_format: u8,
    /// The release that this member announces, by its minor version. It refuses to run beside members
    /// that are more than one release older.
    pub release: u32,
    /// Intervals and time limits.
    pub timings: Timings,
    /// Number of log entries after which a snapshot is taken and the log before it is purged. At
    /// least 10.
    pub snapshot_every: u64,
    /// How long enough replicas must have answered that they are in no cluster before this one forms
    /// one. It gives the processes of an earlier cluster time to stop writing.
    pub form_after: Duration,
}

impl Config {
    /// Default for [`snapshot_every`](Config::snapshot_every).
    pub const SNAPSHOT_EVERY: u64 = 5_000;
    /// Maximum size of a command in bytes.
    pub const MAX_COMMAND: usize = 4 << 20;

    /// A cluster of one without a peer network, with the default timings.
    pub fn single(data_dir: impl Into<PathBuf>, reads_format: u8) -> Self {
        Self {
            data_dir: data_dir.into(),
            peer: None,
            reads_format,
            release: RELEASE,
            timings: Timings::default(),
            snapshot_every: Self::SNAPSHOT_EVERY,
            form_after: Duration::ZERO,
        }
    }

    /// Checks all fields that have limits.
    ///
    /// # Errors
    /// Names the first invalid field, its value and what is allowed.
    pub fn validate(&self) -> Result<(), ConfigError> {
        self.timings.validate()?;
        if self.snapshot_every < 10 {
            return Err(ConfigError::new(
                "snapshot_every",
                self.snapshot_every,
                "at least 10",
            ));
        }
        if let Some(peer) = &self.peer {
            peer.validate()?;
        }
        Ok(())
    }
}

/// How this member connects to the others.
#[derive(Clone, Debug)]
pub struct PeerConfig {
    /// Stable name of this member; on Kubernetes, the name of the pod. A member that returns with
    /// an empty disk replaces the older member with its name. The host of `advertise` must be among
    /// the names in its certificate.
    pub name: String,
    /// Address to listen on.
    pub listen: SocketAddr,
    /// `host:port` at which the others reach this member. The host should be a DNS name that stays
    /// valid when the IP address changes.
    pub advertise: String,
    /// How the cluster is formed.
    pub bootstrap: Bootstrap,
    /// Certificates in PEM. New connections use the latest value.
    pub tls: watch::Receiver<Arc<PeerTls>>,
}

impl PeerConfig {
    /// Returns the name and the address of each other replica, also of those that are about to leave.
    pub(crate) fn others(&self) -> impl Iterator<Item = &(String, String)> {
        let all = self.bootstrap.members.iter().chain(&self.bootstrap.leaving);
        all.filter(|(name, _)| *name != self.name)
    }

    fn validate(&self) -> Result<(), ConfigError> {
        if self.name.is_empty() || self.name.len() > 253 {
            return Err(ConfigError::new(
                "peer.name",
                &self.name,
                "1 to 253 characters",
            ));
        }
        validate_address("peer.advertise", &self.advertise)?;
        for (name, address) in &self.bootstrap.members {
            if name.is_empty() {
                return Err(ConfigError::new(
                    "peer.bootstrap.members",
                    address,
                    "a name for each address",
                ));
            }
            validate_address("peer.bootstrap.members", address)?;
        }
        if !self
            .bootstrap
            .members
            .iter()
            .any(|(name, _)| *name == self.name)
        {
            return Err(ConfigError::new(
                "peer.bootstrap.members",
                format!("{} members", self.bootstrap.members.len()),
                format!("a list that contains this member, {}", self.name),
            ));
        }
        Ok(())
    }
}

fn validate_address(field: &'static str, address: &str) -> Result<(), ConfigError> {
    let port = address.rsplit_once(':').and_then(|(host, port)| {
        if host.is_empty() {
            None
        } else {
            port.parse::<u16>().ok()
        }
    });
    match port {
        Some(port) if port != 0 => Ok(()),
        _ => Err(ConfigError::new(
            field,
            address,
            "host:port with a port from 1 to 65535",
        )),
    }
}

/// The members that a new cluster is formed from.
#[derive(Clone, Debug)]
pub struct Bootstrap {
    /// Name and `host:port` of each expected member, including this one. The list must be the same
    /// on all members. The first member forms the cluster once the others have answered that they
    /// are in none, and the others join it.
    pub members: Vec<(String, String)>,
    /// Members that still run but are about to leave. They need not answer. But no new cluster is
    /// formed while one of them is in a cluster, because that cluster has the state.
    pub leaving: Vec<(String, String)>,
    /// How long the first member waits for the answers of all expected members. After that, the
    /// answers of a majority are enough. The time starts again whenever a member answers that it is
    /// in a cluster. A pause of this process counts as one round of requests.
    pub form_without_minority_after: Duration,
}

/// Certificates of the peer network in PEM.
#[derive(Clone, PartialEq, Eq)]
pub struct PeerTls {
    /// Bundle of the certificate authorities that are trusted.
    pub ca: String,
    /// This member's certificate chain, leaf first. Used as server and as client.
    pub certificate: String,
    /// Private key of the leaf (PKCS #8, SEC 1 or PKCS #1).
    pub key: String,
}

/// Omits the private key.
impl std::fmt::Debug for PeerTls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PeerTls").finish_non_exhaustive()
    }
}

/// Intervals and time limits of a member. They may differ between the members of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timings {
    /// Interval of the leader's heartbeats.
    pub heartbeat: Duration,
    /// How long this member votes for nobody else after a message of its leader. A leader whose process has ended is
    /// replaced after this time. It writes without a break while messages are acknowledged within about half of it.
    pub lease: Duration,
    /// Time limit of `propose`.
    pub propose: Duration,
    /// Time limit of `hand_over`.
    pub hand_over: Duration,
    /// Time limit for sending a snapshot to a member.
    pub snapshot: Duration,
}

impl Default for Timings {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(100),
            lease: Duration::from_millis(1_200),
            propose: Duration::from_secs(5),
            hand_over: Duration::from_secs(2),
            snapshot: Duration::from_secs(30),
        }
    }
}

impl Timings {
    /// The shortest lease that a member may have.
    pub const SHORTEST_LEASE: Duration = Duration::from_millis(600);
    /// A restarted member has forgotten its earlier timings, so it assumes that it has granted this lease.
    pub const LONGEST_LEASE: Duration = Duration::from_secs(3);
    pub(crate) const LEASES_PER_ELECTION_TIMEOUT: u32 = 3;

    /// How long a leader may be silent before it is replaced. It may only be slow, and its successor would be slower at first.
    pub fn election_timeout(&self) -> Duration {
        self.lease * Self::LEASES_PER_ELECTION_TIMEOUT
    }

    /// A member that has had no message from a leader for this long reports none. That leaves time for an election.
    pub fn leader_timeout(&self) -> Duration {
        (self.election_timeout() + self.lease).max(Duration::from_secs(5))
    }

    fn validate(&self) -> Result<(), ConfigError> {
        let invalid = |field, value: Duration, allowed: String| {
            Err(ConfigError::new(field, format!("{value:?}"), allowed))
        };
        if self.heartbeat < Duration::from_millis(10) {
            return invalid("timings.heartbeat", self.heartbeat, "at least 10ms".into());
        }
        if !(Self::SHORTEST_LEASE..=Self::LONGEST_LEASE).contains(&self.lease) {
            let allowed = format!("{:?} to {:?}", Self::SHORTEST_LEASE, Self::LONGEST_LEASE);
            return invalid("timings.lease", self.lease, allowed);
        }
        if self.heartbeat > self.lease / 4 {
            let allowed = format!("at most a quarter of timings.lease ({:?})", self.lease);
            return invalid("timings.heartbeat", self.heartbeat, allowed);
        }
        for (field, value) in [
            ("timings.propose", self.propose),
            ("timings.hand_over", self.hand_over),
            ("timings.snapshot", self.snapshot),
        ] {
            if value < self.heartbeat {
                let allowed = format!("at least timings.heartbeat ({:?})", self.heartbeat);
                return invalid(field, value, allowed);
            }
        }
        Ok(())
    }
}

/// A field of the configuration has an invalid value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field} is {value:?}: allowed is {allowed}")]
pub struct ConfigError {
    /// Path of the field.
    pub field: &'static str,
    /// The invalid value.
    pub value: String,
    /// What is allowed.
    pub allowed: String,
}

impl ConfigError {
    /// An error for certificates that cannot be used.
    pub(crate) fn certificates(reason: &dyn std::fmt::Display) -> Self {
        let allowed =
            "a PEM bundle of CAs, a certificate chain signed by one of them, and its private key";
        Self::new("peer.tls", reason, allowed)
    }

    fn new(field: &'static str, value: impl ToString, allowed: impl Into<String>) -> Self {
        Self {
            field,
            value: value.to_string(),
            allowed: allowed.into(),
        }
    }
}
