//! One container of a replica: starts its process, restarts it with backoff, probes it and stops it.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Container;
use neap_cluster::expand_references;
use neap_limits::Backoff;
use rustix::process::{Pid, Signal};
use tokio::process::Child;
use tokio_util::sync::CancellationToken;

use crate::environment::container_environment;
use crate::ids::random_container_id;
use crate::logs;
use crate::pod::{PodContext, PodEvent, PodEventSender, PodSpec};
use crate::probe::{ProbeResults, ProbeSettings, Prober};
use crate::processes::ask_to_stop;
use crate::report::{Fault, Location, ReplicaChange, Report};
use crate::spawn::Program;

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(30));
/// A process that ran this long has started successfully: its fault is resolved and the backoff starts again.
const STABLE_AFTER: Duration = Duration::from_secs(10);

/// Runs one container of a replica.
pub(crate) struct ContainerRunner {
    pub(crate) pod: Arc<PodSpec>,
    pub(crate) context: Arc<PodContext>,
    pub(crate) events: PodEventSender,
    /// Position of the container in the pod template.
    pub(crate) index: usize,
    pub(crate) container: Container,
}

/// A started process with its environment.
struct Process {
    child: Child,
    pid: u32,
    container_id: String,
    env: BTreeMap<String, String>,
}

/// Why a process ended.
enum ProcessEnd {
    /// It was stopped on request.
    Stopped,
    /// It exited by itself.
    Exited(io::Result<ExitStatus>),
}

impl ContainerRunner {
    /// Runs the container until `stop` is cancelled and its process has ended.
    pub(crate) async fn run(&self, stop: CancellationToken) {
        let clock = &self.context.clock;
        let mut backoff = BACKOFF.first;
        while !stop.is_cancelled() {
            let started_at = clock.boottime();
            match self.start().await {
                Ok(process) => match self.wait_for_end(process, &stop).await {
                    ProcessEnd::Stopped => return,
                    ProcessEnd::Exited(status) => {
                        let container = self.index;
                        self.send(PodEvent::Exited { container }).await;
                        let uptime = clock.boottime().since(started_at);
                        if uptime >= STABLE_AFTER {
                            backoff = BACKOFF.first;
                        }
                        self.report_exit(status, uptime);
                    }
                },
                Err(fault) => self.context.reports.report_fault(*fault),
            }
            let pause = clock.sleep_until(clock.boottime() + backoff);
            if stop.run_until_cancelled(pause).await.is_none() {
                return;
            }
            backoff = BACKOFF.after(backoff);
        }
    }

    /// Subject of this container's faults. The replicas of a workload share it, because they fail for the same reason.
    fn subject(&self) -> String {
        format!(
            "{} container {:?}",
            self.pod.workload.id, self.container.name
        )
    }

    fn log_path(&self) -> PathBuf {
        let name = logs::file_name(&self.pod.namespace, &self.pod.name, &self.container.name);
        self.context.log_dir.join(name)
    }

    /// Returns `workingDir`, or the folder of the manifest by default.
    fn working_dir(&self) -> PathBuf {
        let folder = &self.pod.workload.folder;
        match &self.container.working_dir {
            Some(dir) => folder.join(dir),
            None => folder.clone(),
        }
    }

    /// Removes the cgroups of a process that has ended or could not be started. Each start creates new ones.
    fn remove_cgroups(&self, container_id: &str) {
        if let Some(cgroups) = &self.context.cgroups {
            cgroups.remove_container(&self.pod.uid, container_id);
        }
    }

    async fn send(&self, event: PodEvent) {
        // Fails if the supervisor has ended.
        let _ = self.events.send((self.pod.uid.clone(), event)).await;
    }

    fn report_change(&self, change: ReplicaChange, detail: String) {
        self.context.reports.publish(Report::Replica {
            workload: self.pod.workload.id.to_string(),
            pod: format!("{}/{}", self.pod.namespace, self.pod.name),
            change,
            detail,
        });
    }

    /// Returns a fault of this container. `field` is relative to the container.
    fn fault(&self, field: Option<&str>, message: String, advice: String) -> Fault {
        Fault {
            subject: self.subject(),
            location: self.pod.workload.command_location.clone(),
            field: field
                .map(|field| format!("spec.template.spec.containers[{}].{field}", self.index)),
            message,
            advice,
        }
    }

    /// Starts the process in new cgroups. Records it in the journal and announces it.
    async fn start(&self) -> Result<Process, Box<Fault>> {
        let (pod, container) = (&self.pod, &self.container);
        let env = container_environment(
            pod,
            self.index,
            container,
            &self.context.store,
            &self.context.inherited_env,
        )
        .map_err(|invalid| {
            let location = Location {
                // It would be the line of the manifest, not of the invalid field.
                line: None,
                ..pod.workload.location.clone()
            };
            invalid.into_fault(self.subject(), location)
        })?;
        let argv: Vec<String> = container
            .command
            .iter()
            .chain(&container.args)
            .flatten()
            .map(|argument| expand_references(argument, |name| env.get(name).map(String::as_str)))
            .collect();
        let working_dir = self.working_dir();
        let log = logs::open(&self.log_path()).map_err(|error| {
            let message = format!("cannot open its log {}: {error}", self.log_path().display());
            self.fault(
                None,
                message,
                "free disk space, or correct the permissions".to_owned(),
            )
        })?;
        let container_id = random_container_id();
        let cgroup_procs = match &self.context.cgroups {
            None => Vec::new(),
            Some(cgroups) => {
                cgroups
                    .create_container(&pod.uid, &container_id)
                    .map_err(|error| {
                        let message = format!("cannot create its cgroup: {error}");
                        let advice = "run neap up without root: it then uses no cgroups".to_owned();
                        self.fault(None, message, advice)
                    })?
            }
        };
        let program = Program {
            argv: argv.clone(),
            env: env.clone().into_iter().collect(),
            working_dir: working_dir.clone(),
            log,
            cgroup_procs,
        };
        let child = match self.context.spawner.spawn(program).await {
            Ok(child) => child,
            Err(error) => {
                self.remove_cgroups(&container_id);
                return Err(self.start_fault(&error, &argv, &working_dir).into());
            }
        };
        let pid = child.id().unwrap_or_default();
        self.context.journal.add(pid, &pod.name);
        self.report_change(ReplicaChange::Started, format!("pid {pid}"));
        self.send(PodEvent::Started {
            container: self.index,
            container_id: container_id.clone(),
            pid,
        })
        .await;
        Ok(Process {
            child,
            pid,
            container_id,
            env,
        })
    }

    /// Returns the fault for a process that could not be started.
    fn start_fault(&self, error: &io::Error, argv: &[String], working_dir: &Path) -> Fault {
        let program = argv.first().map(String::as_str).unwrap_or_default();
        let dir = working_dir.display();
        let (field, message, advice) = match error.kind() {
            io::ErrorKind::NotFound if !working_dir.is_dir() => (
                "workingDir",
                format!("there is no folder {dir}"),
                "create it, or write the path of another folder",
            ),
            io::ErrorKind::NotFound => (
                "command",
                format!("there is no program {program:?} on PATH or in {dir}"),
                "install it, or write its path; the other workloads keep running",
            ),
            io::ErrorKind::PermissionDenied => (
                "command",
                format!("{program:?} is not executable"),
                "make it executable with chmod +x, or put its interpreter first",
            ),
            _ => (
                "command",
                format!("cannot start {program:?}: {error}"),
                "neap up tries again",
            ),
        };
        self.fault(Some(field), message, advice.to_owned())
    }

    /// Probes a process until it ends, and ends it when `stop` is cancelled.
    async fn wait_for_end(&self, mut process: Process, stop: &CancellationToken) -> ProcessEnd {
        let end = tokio::select! {
            status = process.child.wait() => ProcessEnd::Exited(status),
            never = self.probe(&process.env) => match never {},
            never = self.resolve_fault_when_stable() => match never {},
            () = stop.cancelled() => {
                self.terminate(&mut process.child, process.pid).await;
                ProcessEnd::Stopped
            }
        };
        // Descendants may have outlived the process.
        signal_process_group(process.pid, Signal::KILL);
        self.context.journal.remove(process.pid);
        self.remove_cgroups(&process.container_id);
        end
    }

    /// Resolves the container's fault once its process has run for [`STABLE_AFTER`]. Never returns.
    async fn resolve_fault_when_stable(&self) -> Infallible {
        let clock = &self.context.clock;
        clock.sleep_until(clock.boottime() + STABLE_AFTER).await;
        self.context.reports.resolve_fault(&self.subject());
        std::future::pending().await
    }

    /// Runs the readiness probe, and sends an event whenever the readiness changes. A container without a probe is
    /// ready. Never returns.
    async fn probe(&self, env: &BTreeMap<String, String>) -> Infallible {
        let readiness_changed = |ready| PodEvent::ReadinessChanged {
            container: self.index,
            ready,
        };
        let Some(probe) = &self.container.readiness_probe else {
            self.send(readiness_changed(true)).await;
            loop {
                std::future::pending::<()>().await;
            }
        };
        let settings = ProbeSettings::new(probe);
        let mut results = ProbeResults::default();
        let working_dir = self.working_dir();
        let prober = Prober {
            probe,
            container: &self.container,
            ports: &self.pod.ports,
            env,
            working_dir: &working_dir,
            http: &self.context.http,
        };
        let clock = &self.context.clock;
        clock
            .sleep_until(clock.boottime() + settings.initial_delay)
            .await;
        loop {
            let success = prober.check(&settings).await;
            let changed = results.add(success, &settings);
            if changed {
                self.send(readiness_changed(results.ready)).await;
            }
            let interval = settings.interval(results.ready);
            clock.sleep_until(clock.boottime() + interval).await;
        }
    }

    /// Asks the process to stop, and kills its process group after the grace period.
    async fn terminate(&self, child: &mut Child, pid: u32) {
        let grace_period = self.pod.workload.termination_grace_period();
        let deadline = self.context.clock.boottime() + grace_period;
        let stopped = async {
            ask_to_stop(pid).await;
            let _ = child.wait().await;
        };
        tokio::select! {
            biased;
            () = stopped => {}
            () = self.context.clock.sleep_until(deadline) => {
                self.context.reports.note(format!(
                    "killing pod {}/{}: it is still running after its terminationGracePeriodSeconds ({} s)",
                    self.pod.namespace, self.pod.name, grace_period.as_secs()
                ));
                signal_process_group(pid, Signal::KILL);
                let _ = child.wait().await;
            }
        }
    }

    /// Reports that the process exited by itself after `uptime`. It is a fault if the process was not stable yet.
    fn report_exit(&self, status: io::Result<ExitStatus>, uptime: Duration) {
        let status = match status {
            Ok(status) => status.to_string(),
            Err(error) => error.to_string(),
        };
        self.report_change(ReplicaChange::Exited, status.clone());
        if uptime >= STABLE_AFTER {
            return;
        }
        let log = self.log_path();
        let last_line = logs::last_line(&log);
        let port_in_use = last_line
            .as_deref()
            .is_some_and(|line| line.to_lowercase().contains("in use"));
        let message = match &last_line {
            Some(line) => {
                format!(
                    "it exited soon after its start ({status}); last line of its output: {line}"
                )
            }
            None => format!("it exited soon after its start ({status}) without output"),
        };
        let advice = if port_in_use && !self.pod.ports.is_empty() {
            "each replica has its own port: listen on $PORT, or write $(PORT) in the command"
                .to_owned()
        } else {
            format!(
                "its output is in {}; it is restarted after a pause that grows up to {} s",
                log.display(),
                BACKOFF.max.as_secs(),
            )
        };
        self.context
            .reports
            .report_fault(self.fault(Some("command"), message, advice));
    }
}

fn signal_process_group(pid: u32, signal: Signal) {
    if let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) {
        // Fails if the group has no processes any more.
        let _ = rustix::process::kill_process_group(pid, signal);
    }
}
