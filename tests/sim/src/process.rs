//! The coordinators. Each process is a tokio runtime that runs the whole service and is advanced step by step, so that
//! it can be killed and suspended like a real process.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use neap_cluster::ClusterCache;
use neap_consensus::ports::{MemoryDisk, Ports as LogPorts, Storage};
use neap_consensus::{
    Bootstrap, Config, Consensus, LeaderId, PeerConfig, PeerTls, Status, Timings,
};
use neap_control::LeaderLease;
use neap_decider::{DeciderSettings, FORMAT};
use neap_kube::KubeSource;
use neap_kube_access::{Discovery, Scope};
use neap_membership::DELETED_POD_TIMEOUT;
use neap_metrics::Metrics;
use neap_poller::PollLimits;
use neap_service::{Ports, Service, ServiceConfig};
use neap_signals::{SignalLimits, SignalStore};
use neap_triggers::TriggerContext;
use neap_units::clock::{BootClock, BootTime};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::agent::{NODES, Report, Streams};
use crate::bug::Bug;
use crate::cpu::Cpu;
use crate::day;
use crate::load::REVERSAL_HOLD;
use crate::membership::{End, probe_api_server, run_member};
use crate::net::Host;
use crate::ports::Client;
use crate::queue::trigger_type;
use crate::scenario::Scenario;
use crate::sim::{COORDINATORS, FAULTS_START, Sim};
use crate::stateful_set::{OWN_NAMESPACE, Pod, ordinal_of, pod_name};
use crate::stream::{SimTransport, address};
use crate::time::{MachineClock, Time, micros, ms};

/// Duration of a commit on a healthy disk.
pub(crate) const COMMIT_TIME: Duration = ms(2);
/// Number of log entries between two snapshots. It is small, so that lagging followers need a snapshot.
const SNAPSHOT_EVERY: u64 = 40;
/// Timeout of a poll. As with the default settings, it is shorter than the polling interval.
const POLL_TIMEOUT: Duration = ms(3_000);
/// Time until the kubelet starts a process again that has ended.
const RESTART_DELAY: Duration = ms(500);
/// Age of the copy to which a disk is reset in a crash, with [`Bug::ForgetfulDisks`].
const DISK_COPY_AGE: Duration = ms(1_500);

/// The host of a coordinator, and its process while one runs.
pub(crate) struct Coordinator {
    pub(crate) pod: Pod,
    pub(crate) cpu: Cpu,
    pub(crate) disk: MemoryDisk,
    /// Commit count of the disk when its log was last checked.
    pub(crate) checked_commits: u64,
    /// How far the wall clock is ahead, in microseconds.
    pub(crate) wall_offset: Arc<AtomicI64>,
    pub(crate) process: Option<Process>,
    /// When to start the next process. `None` while one runs.
    pub(crate) starts_at: Option<Time>,
    /// Recent copies of the disk, the oldest first. Used only with [`Bug::ForgetfulDisks`].
    disk_copies: VecDeque<(Time, MemoryDisk)>,
}

/// A coordinator process.
pub(crate) struct Process {
    runtime: Runtime,
    clock: MachineClock,
    /// Start of the process on the clock of its runtime.
    started_instant: Instant,
    /// Start of the process in simulation time.
    pub(crate) started: Time,
    /// How long its machine was suspended in total. The clock of the runtime stood still during that time.
    machine_suspended: Duration,
    handles: Arc<OnceLock<Handles>>,
    shutdown: CancellationToken,
    /// Result of the service, once it has ended.
    result: Arc<Mutex<Option<Result<End, String>>>>,
    suspension: Option<Suspension>,
    /// Whether it got no CPU in the last step, so that the clock of its runtime is behind.
    is_paused: bool,
    /// Reports of agents that were not processed yet.
    pub(crate) inbox: Vec<Report>,
    pub(crate) streams: Streams,
    /// Id of its leadership, while it leads.
    pub(crate) leading: Option<LeaderId>,
    /// When `leading` last changed.
    leading_since: Time,
    /// When the last report of each agent was processed.
    last_reports: [Time; NODES],
}

/// The parts of a running service.
pub(crate) struct Handles {
    consensus: Consensus,
    pub(crate) store: Arc<SignalStore>,
    pub(crate) cache: Arc<ClusterCache>,
    pub(crate) metrics: Arc<Metrics>,
    /// Whether it knows enough to send routes to an interceptor.
    pub(crate) sends_routes: Arc<AtomicBool>,
}

struct Suspension {
    since: Time,
    /// Whether the whole machine is suspended. CLOCK_MONOTONIC stands still then, but not if only the process is
    /// suspended.
    machine: bool,
}

impl Coordinator {
    pub(crate) fn new(pod: Pod, starts_at: Time) -> Self {
        Self {
            pod,
            cpu: Cpu::default(),
            checked_commits: 0,
            disk: MemoryDisk::new(COMMIT_TIME),
            wall_offset: Arc::default(),
            process: None,
            starts_at: Some(starts_at),
            disk_copies: VecDeque::new(),
        }
    }

    /// Copies the disk every 100 ms, and drops copies that are too old.
    fn copy_disk(&mut self, now: Time) {
        let due = self
            .disk_copies
            .back()
            .is_none_or(|(at, _)| now - at >= micros(ms(100)));
        if due {
            self.disk_copies.push_back((now, self.disk.copy()));
            while self.disk_copies.len() > 1 && now - self.disk_copies[1].0 >= micros(DISK_COPY_AGE)
            {
                self.disk_copies.pop_front();
            }
        }
    }
}

impl Process {
    /// Returns the simulation time `now` on the clock of the runtime.
    fn instant(&self, now: Time) -> Instant {
        self.started_instant + (Duration::from_micros(now - self.started) - self.machine_suspended)
    }

    /// Lets the clock of the runtime jump to `now`. The timers in between fire late, and all at once.
    fn skip_to(&self, now: Time) {
        let until = self.instant(now);
        self.runtime
            .block_on(async { tokio::time::advance(until - Instant::now()).await });
    }

    pub(crate) fn handles(&self) -> Option<&Handles> {
        self.handles.get()
    }

    pub(crate) fn is_suspended(&self) -> bool {
        self.suspension.is_some()
    }

    pub(crate) fn boottime(&self) -> BootTime {
        let _guard = self.runtime.enter();
        BootClock::boottime(&self.clock)
    }

    /// Returns the Raft status, once the service has started.
    pub(crate) fn status(&self) -> Option<Status> {
        let _guard = self.runtime.enter();
        Some(self.handles.get()?.consensus.status())
    }
}

/// Returns the settings of the coordinator with this ordinal. `had_leader` is whether the Lease names a holder.
fn config(ordinal: usize, lease: Duration, had_leader: bool, bug: Option<Bug>) -> ServiceConfig {
    let unused = PeerTls {
        ca: String::new(),
        certificate: String::new(),
        key: String::new(),
    };
    let members = (0..COORDINATORS).map(|n| (pod_name(n), address(n).to_string()));
    let mut consensus = Config::single("", FORMAT);
    consensus.timings.lease = lease;
    consensus.snapshot_every = SNAPSHOT_EVERY;
    if had_leader && bug != Some(Bug::HastyForming) {
        consensus.form_after = DELETED_POD_TIMEOUT;
    }
    consensus.peer = Some(PeerConfig {
        name: pod_name(ordinal),
        listen: address(ordinal),
        advertise: address(ordinal).to_string(),
        bootstrap: Bootstrap {
            members: members.collect(),
            leaving: Vec::new(),
            form_without_minority_after: Duration::from_secs(60),
        },
        tls: watch::Sender::new(Arc::new(unused)).subscribe(),
    });
    let mut decide = DeciderSettings::default();
    decide.engine.reversal_hold = REVERSAL_HOLD;
    if bug == Some(Bug::CountedOutages) {
        decide.engine.sync_period = Duration::ZERO;
    }
    ServiceConfig {
        consensus,
        decide,
        signals: SignalLimits::default(),
        polls: PollLimits {
            timeout: POLL_TIMEOUT,
            ..PollLimits::default()
        },
        event_sources: neap_service::EventSourceSettings::default(),
        cluster_object_namespace: OWN_NAMESPACE.into(),
        history: None,
    }
}

/// The seed determines which branch `select!` polls first.
#[cfg(tokio_unstable)]
fn seeded_runtime(seed: u64) -> Builder {
    let mut builder = Builder::new_current_thread();
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
    builder
}

/// `RUSTFLAGS` replaces the flags of .cargo/config.toml. The workspace should compile even so.
#[cfg(not(tokio_unstable))]
fn seeded_runtime(_seed: u64) -> Builder {
    panic!("the simulation cannot seed tokio: unset RUSTFLAGS, or add --cfg tokio_unstable to it")
}

impl Sim {
    /// Picks the length of the lease for a new process. The extremes are the most likely to break a rule.
    fn pick_lease(&mut self) -> Duration {
        let default = Timings::default().lease;
        if self.day.is_some() {
            day::coordinator::LEASE
        } else if self.bug == Some(Bug::ShortLeases) {
            Timings::SHORTEST_LEASE
        } else if self.has_mixed_leases {
            let leases = [Timings::SHORTEST_LEASE, default, Timings::LONGEST_LEASE];
            leases[self.random.usize(..leases.len())]
        } else {
            default
        }
    }

    /// Returns the longest election timeout that a process of this run may have.
    pub(crate) fn election_timeout(&self) -> Duration {
        let mut timings = Timings::default();
        if self.has_mixed_leases {
            timings.lease = Timings::LONGEST_LEASE;
        }
        timings.election_timeout()
    }

    /// Starts a coordinator process on `host`.
    fn start(&mut self, host: Host) {
        let lease = self.pick_lease();
        self.trace.log(format_args!(
            "coordinator {host} starts, with a lease of {lease:?}"
        ));
        let is_in_day = self.day.is_some();
        let is_alone = self.day.as_ref().is_some_and(|day| day.is_alone);
        let seed = self.random.u64(..);
        let runtime = seeded_runtime(seed)
            .enable_time()
            .start_paused(true)
            .build()
            .unwrap();
        let coordinator = &mut self.coordinators[host];
        let (clock, started_instant) = {
            let _guard = runtime.enter();
            let boottime = 1_000_000_000 + 77_000_000_000 * i64::try_from(host).unwrap();
            let clock = MachineClock::new(self.now, boottime, coordinator.wall_offset.clone());
            (clock, Instant::now())
        };
        let handles = Arc::new(OnceLock::<Handles>::new());
        let started = Arc::downgrade(&handles);
        let client = Arc::new(Client {
            net: self.net.clone(),
            host,
            clock: clock.clone(),
            bug: self.bug,
            lease: Arc::new(move || Some(started.upgrade()?.get()?.consensus.lease()?.leader())),
            disk: coordinator.disk.clone(),
            paused_since: Arc::default(),
            is_in_day,
        });
        let guard = runtime.enter();
        let kube = client.kube_client();
        let discovery = Arc::new(Discovery::new(kube.clone(), Arc::new(clock.clone())));
        let mut ports = Ports {
            source: Arc::new(KubeSource {
                client: kube,
                scope: Scope::Cluster,
                keda_namespace: None,
                takes_over_unwatched: false,
                own_namespace: OWN_NAMESPACE.into(),
                has_routes: is_in_day,
                watches_secrets: false,
                resizes: false,
                discovery: discovery.clone(),
                clock: Arc::new(clock.clone()),
            }),
            scaler: client.clone(),
            deletion_costs: None,
            status_writer: client.clone(),
            secrets: client.clone(),
            usage: Some(client.clone()),
            clock: Arc::new(clock.clone()),
        };
        let leader_lease = LeaderLease::default();
        let triggers = if is_in_day {
            day::coordinator::connect(&mut ports, &client, discovery, &leader_lease)
        } else {
            TriggerContext::new([trigger_type(self.net.clone(), host, self.bug)])
        };
        drop(guard);
        let log = LogPorts {
            transport: Arc::new(SimTransport {
                net: self.net.clone(),
                host,
            }),
            tls: false,
            storage: Storage::Memory(coordinator.disk.clone()),
            before_commit: None,
            cluster_seed: Some(self.random.u64(..)),
            runtime: None,
        };
        let shutdown = CancellationToken::new();
        let result = Arc::new(Mutex::new(None));
        let service = {
            let (handles, shutdown) = (handles.clone(), shutdown.clone());
            let log_clock = Arc::new(clock.clone());
            let ordinal = coordinator.pod.ordinal;
            let mut config = config(
                ordinal,
                lease,
                self.stateful_set.has_lease_holder(),
                self.bug,
            );
            if is_in_day {
                day::coordinator::configure(&mut config, is_alone);
            }
            // In `UnfencedRevival`, a process whose pod is gone may be elected. Only the probe makes it hand over.
            let probes_api_server = is_in_day || self.scenario == Scenario::UnfencedRevival;
            async move {
                let cache = Arc::new(ClusterCache::new());
                let service = Service::start_on(config, ports, triggers, cache, log, log_clock);
                let mut service = service.await.map_err(|error| error.to_string())?;
                let sends_routes = Arc::<AtomicBool>::default();
                let _ = handles.set(Handles {
                    consensus: service.consensus.clone(),
                    store: service.store.clone(),
                    cache: service.cache.clone(),
                    metrics: service.metrics.clone(),
                    sends_routes: sends_routes.clone(),
                });
                if probes_api_server {
                    probe_api_server(&mut service, &client);
                }
                if is_in_day {
                    leader_lease.attach(&service.consensus);
                    day::coordinator::start_tasks(&mut service, &client, sends_routes);
                }
                if is_alone {
                    let result = Box::pin(service.run_until(shutdown)).await;
                    return result
                        .map(|()| End::Shutdown)
                        .map_err(|error| error.to_string());
                }
                Box::pin(run_member(service, &client, ordinal, shutdown)).await
            }
        };
        let service_result = result.clone();
        runtime.spawn(async move {
            let result = service.await;
            *service_result.lock().unwrap() = Some(result);
        });
        coordinator.starts_at = None;
        coordinator.process = Some(Process {
            runtime,
            clock,
            started_instant,
            started: self.now,
            machine_suspended: Duration::ZERO,
            handles,
            shutdown,
            result,
            suspension: None,
            is_paused: false,
            inbox: Vec::new(),
            streams: Streams::default(),
            leading: None,
            leading_since: 0,
            last_reports: [0; NODES],
        });
    }

    /// Kills a process, and schedules the start of the next one at `restart_at`.
    pub(crate) fn kill(&mut self, host: Host, restart_at: Time) {
        let coordinator = &mut self.coordinators[host];
        coordinator.starts_at = Some(restart_at);
        self.net.inner().close_all(host);
        if coordinator.process.take().is_some()
            && self.bug == Some(Bug::ForgetfulDisks)
            && let Some((_, disk)) = coordinator.disk_copies.pop_front()
        {
            coordinator.disk = disk;
            coordinator.disk_copies.clear();
            for other in 0..self.coordinators.len() {
                if self.coordinators[other].process.is_some() {
                    self.kill(other, restart_at);
                }
            }
        }
    }

    /// Starts the graceful shutdown of a process.
    pub(crate) fn terminate(&mut self, host: Host) {
        if let Some(process) = &self.coordinators[host].process {
            process.shutdown.cancel();
        }
    }

    /// Suspends a process until [`Self::resume`], or its whole machine if `machine` is true.
    pub(crate) fn suspend(&mut self, host: Host, machine: bool) {
        let since = self.now;
        if let Some(process) = &mut self.coordinators[host].process {
            process
                .suspension
                .get_or_insert(Suspension { since, machine });
        }
    }

    /// Resumes a suspended process or machine, and advances its clocks by the duration of the suspension.
    pub(crate) fn resume(&mut self, host: Host) {
        let Some(process) = &mut self.coordinators[host].process else {
            return;
        };
        let Some(suspension) = process.suspension.take() else {
            return;
        };
        let span = Duration::from_micros(self.now - suspension.since);
        if suspension.machine {
            process.machine_suspended += span;
            if self.bug != Some(Bug::StandingClocks) {
                process.clock.add_suspension(span);
            }
            // The process may write before it reads the messages that have waited for it.
            self.check_leases();
        } else {
            process.skip_to(self.now);
        }
        self.checks.suspensions.push((host, self.now));
    }

    /// Starts the processes that are due, advances all others to the current time, and checks leases and logs.
    pub(crate) fn step_coordinators(&mut self) {
        for host in 0..self.coordinators.len() {
            if self.bug == Some(Bug::ForgetfulDisks) {
                self.coordinators[host].copy_disk(self.now);
            }
            if self.coordinators[host].process.is_none() {
                self.start_if_due(host);
                continue;
            }
            self.step_coordinator(host);
            // A day is about groups, and has no CPU time to spare for consensus.
            if self.day.is_none() {
                self.check_log(host);
            }
        }
        if self.day.is_none() {
            self.check_leases();
        }
    }

    fn start_if_due(&mut self, host: Host) {
        let coordinator = &mut self.coordinators[host];
        if coordinator.starts_at.is_none_or(|due| self.now < due) {
            return;
        }
        if coordinator.pod.is_deleted() && !coordinator.pod.is_on_silent_node {
            coordinator.starts_at = None;
        } else if self.net.inner().has_power(host) && self.accepts_token(host) {
            // Without its token, a real process would wait for its certificates.
            self.start(host);
        }
    }

    /// Delivers reports to a process, runs it up to the current time, and handles what has changed.
    fn step_coordinator(&mut self, host: Host) {
        let (now, ordinal) = (self.now, self.coordinators[host].pod.ordinal);
        let Coordinator { cpu, process, .. } = &mut self.coordinators[host];
        let Some(process) = process else {
            return;
        };
        if process.suspension.is_some() {
            return;
        }
        cpu.step(now, &mut self.random);
        if cpu.is_paused(now) {
            process.is_paused = true;
            return;
        }
        if std::mem::take(&mut process.is_paused) {
            process.skip_to(now);
        }
        let reports = std::mem::take(&mut process.inbox);
        let mut replies = Vec::new();
        if !reports.is_empty()
            && let Some(handles) = process.handles.get()
        {
            let _guard = process.runtime.enter();
            let boottime = BootClock::boottime(&process.clock);
            let leader = handles.consensus.leadership().borrow().leader.clone();
            let leader = leader.and_then(|leader| ordinal_of(&leader.name));
            // A leader closes its streams when its tenure ends.
            let leader = if leader == Some(ordinal) && handles.consensus.tenure().is_none() {
                None
            } else {
                Some(leader)
            };
            for report in reports {
                let session = process.streams.receive(&report, &handles.store, boottime);
                if let Some(session) = session {
                    process.last_reports[report.agent] = now;
                    replies.push((report.agent, session, leader));
                }
            }
        }
        let until = process.instant(now);
        // The sleep is created inside the runtime, because it reads the runtime's clock.
        let step = async move { tokio::time::sleep_until(until).await };
        process.runtime.block_on(step);

        let leading = process.handles.get().and_then(|handles| {
            let leadership = handles.consensus.leadership();
            let leadership = leadership.borrow();
            let leader = leadership.leader.as_ref().filter(|_| leadership.is_self);
            leader.map(|leader| leader.id)
        });
        let previous = std::mem::replace(&mut process.leading, leading);
        if previous != leading {
            process.leading_since = now;
        }
        let result = process.result.lock().unwrap().take();
        let shutdown_requested = process.shutdown.is_cancelled();
        for (agent, session, leader) in replies {
            self.reply_to_agent(host, agent, session, leader);
        }
        if previous != leading {
            self.check_leadership(host, leading);
        }
        if let Some(result) = result {
            self.trace
                .log(format_args!("coordinator {host} ended: {result:?}"));
            self.net.inner().close_all(host);
            let coordinator = &mut self.coordinators[host];
            let (is_expected, delay) = match result {
                Ok(End::Recovered) => (true, Duration::ZERO),
                Ok(End::Shutdown) => (shutdown_requested, RESTART_DELAY),
                // The cluster has gone on without this member.
                Err(_) => (coordinator.disk.is_discarded(), RESTART_DELAY),
            };
            coordinator.process = None;
            coordinator.starts_at = Some(now + micros(delay));
            if result == Ok(End::Recovered) {
                self.note_recovery(host);
            }
            if !is_expected {
                self.report_violation(format!("coordinator {host} ended unexpectedly: {result:?}"));
            }
        }
    }

    /// Returns whether the leader at `host` has processed a report of every agent since it leads. Until then it may
    /// lack the signals of some nodes.
    pub(crate) fn has_reports_of_all_agents(&self, host: Host) -> bool {
        let process = self.coordinators[host].process.as_ref();
        process.is_some_and(|process| {
            let mut last_reports = process.last_reports.iter();
            last_reports.all(|time| *time > process.leading_since)
        })
    }

    /// Returns whether a node is silent, and a fault has ended the process of another coordinator or is ending it.
    pub(crate) fn has_restart_beside_silent_node(&self) -> bool {
        let restarts = |host: Host| {
            let process = self.coordinators[host].process.as_ref();
            process.is_none_or(|process| {
                process.started > FAULTS_START || process.shutdown.is_cancelled()
            })
        };
        let hosts = || self.stateful_set.hosts();
        hosts().any(|host| self.is_cut_off(host))
            && hosts().any(|host| !self.is_cut_off(host) && restarts(host))
    }

    /// Returns the Raft status at `host`, if a member of the latest cluster runs there.
    fn member_status(&self, host: Host) -> Option<Status> {
        let status = self.coordinators[host].process.as_ref()?.status()?;
        (status.cluster == self.checks.clusters.latest).then_some(status)
    }

    /// Returns the number of voters according to the leader, or 0 without a leader.
    pub(crate) fn voter_count(&self) -> usize {
        let mut leases = self.leases().into_iter();
        let status = leases.find_map(|(host, _)| self.member_status(host));
        let members = status.into_iter().flat_map(|status| status.members);
        members.filter(|member| member.voter).count()
    }

    /// Returns the hosts of the running voters, without deleted pods and silent nodes.
    pub(crate) fn working_voters(&self) -> Vec<Host> {
        let works = |host: &Host| {
            let pod = &self.coordinators[*host].pod;
            let is_voter = self
                .member_status(*host)
                .is_some_and(|status| status.is_voter);
            is_voter && !pod.is_deleted() && !self.is_cut_off(*host)
        };
        self.stateful_set.hosts().filter(works).collect()
    }

    /// Returns all current leases with their hosts.
    pub(crate) fn leases(&self) -> Vec<(Host, LeaderId)> {
        let mut held = Vec::new();
        for (host, coordinator) in self.coordinators.iter().enumerate() {
            let Some(process) = &coordinator.process else {
                continue;
            };
            if process.suspension.is_some() || process.is_paused {
                // A process that does not run cannot act on its lease.
                continue;
            }
            let _guard = process.runtime.enter();
            let lease = process
                .handles
                .get()
                .and_then(|handles| handles.consensus.lease());
            held.extend(lease.map(|lease| (host, lease.leader())));
        }
        held
    }
}
