//! `neap cleanup --before-uninstall`: lets workloads run without Neap, while the interceptors still serve requests.
//!
//! It either succeeds, with the coordinators stopped, or fails with the coordinators running. What a tenant can cause is
//! never a failure: it is skipped and named.
//!
//! The chart's hook runs it, with the permissions in `charts/neap/templates/uninstall`. So it reads only what the settings
//! of the release have let the coordinators touch.

use std::collections::BTreeSet;
use std::io::Write;
use std::time::Duration;

use futures::future::OptionFuture;
use kube::{Client, ResourceExt};
use neap_client::inventory::dynamic_api;
use neap_client::{if_found, is_forbidden};
use neap_console::error::CliError;
use tokio::time::{Instant, sleep, sleep_until};

use super::hook;
use super::leftovers::{Action, Leftover, Leftovers};
use super::release::{COORDINATOR, Release};
use super::removal::{CHECK_INTERVAL, Writes, await_no_coordinator};

/// The age of the hook's Job at which it gives up. Helm stops waiting after 300 s, and then removes nothing.
const LATEST_END: Duration = Duration::from_secs(290);
/// So many pods of the hook try the cleanup. The Job allows one more, which only starts the coordinators again.
const MAX_ATTEMPTS: i32 = 2;
/// Maximum time for the writes of one step in the hook. With the times below, the work ends before [`LATEST_END`].
const STEP_OF_HOOK: Duration = Duration::from_secs(30);
/// Maximum time for the coordinators to end. Their grace period is 30 s.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum time for woken workloads to become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(90);
/// The age of the hook's Job at which that wait ends in any case, to leave time for the last two steps.
const LATEST_READY: Duration = Duration::from_secs(200);
/// Time for kube-proxy and ingress controllers to follow a change of endpoints.
const PROPAGATION: Duration = Duration::from_secs(5);

/// The flags of the command.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Options<'a> {
    /// The name of the Job that runs this.
    pub(super) hook: Option<&'a str>,
    pub(super) dry_run: bool,
    pub(super) force: bool,
}

/// The parts of the cleanup, in their order.
#[derive(Debug, Clone, Copy)]
enum Step {
    /// Adopted HPAs, and workloads at zero.
    Workloads,
    /// The selectors of the routes' Services.
    Services,
    /// The EndpointSlices of the interceptors, the Services that still lack a selector, and all else.
    Rest,
}

struct Cleanup<'a> {
    client: &'a Client,
    release: Release,
    options: Options<'a>,
    writes: Writes,
    /// The latest end of the wait for woken workloads, in the hook.
    ready_by: Option<Instant>,
    /// The namespaces that have refused a dry run.
    skipped: BTreeSet<String>,
    /// What stays until the user has done something.
    problems: BTreeSet<String>,
    /// What stays and does no harm.
    notes: BTreeSet<String>,
}

/// Cleans up, unless `interrupted` ends first.
pub(super) async fn run(
    client: &Client,
    namespace: &str,
    options: Options<'_>,
    interrupted: impl Future<Output = ()>,
    out: &mut dyn Write,
) -> Result<(), CliError> {
    let job = match options.hook {
        Some(name) => hook::progress_of_uninstall(client, namespace, name).await?,
        None => None,
    };
    if options.hook.is_some() && job.is_none() {
        let note = "Nothing was changed, because Argo CD runs this hook also for a deletion that keeps Neap. Run neap cleanup --before-uninstall yourself.";
        return Ok(writeln!(out, "{note}")?);
    }
    let mut writes = Writes::new(options.dry_run);
    if job.is_some() {
        writes.time_limit = STEP_OF_HOOK;
    }
    let Some(release) = Release::read(client, namespace).await? else {
        let missing = format!(
            "the namespace {namespace} has no StatefulSet {COORDINATOR}; if Neap has run there, uninstall it, and then run neap cleanup -n {namespace}"
        );
        // An install may have failed before it got that far.
        return match options.hook {
            Some(_) => Ok(writeln!(out, "Nothing was changed, because {missing}.")?),
            None => Err(CliError::client(missing)),
        };
    };
    let mut cleanup = Cleanup {
        client,
        release,
        options,
        writes,
        ready_by: job.map(|job| job.at_age(LATEST_READY)),
        skipped: BTreeSet::new(),
        problems: BTreeSet::new(),
        notes: BTreeSet::new(),
    };
    if job.is_some_and(|job| job.failed_pods >= MAX_ATTEMPTS) {
        let error =
            CliError::client("the earlier pods of the hook have failed; their logs say why");
        return Err(cleanup.give_up(&error).await);
    }
    let out_of_time = job.map(|job| sleep_until(job.at_age(LATEST_END)));
    let result = tokio::select! {
        biased;
        () = interrupted => Err(CliError::client("the cleanup was interrupted")),
        Some(()) = OptionFuture::from(out_of_time) => {
            Err(CliError::client("the cleanup has not ended in the time that Helm waits"))
        }
        result = Box::pin(cleanup.check_and_clean(out)) => result,
    };
    match result {
        Ok(()) => cleanup.report(out),
        Err(error) => Err(cleanup.give_up(&error).await),
    }
}

impl Cleanup<'_> {
    async fn check_and_clean(&mut self, out: &mut dyn Write) -> Result<(), CliError> {
        let stopped = format!(
            "StatefulSet {}/{COORDINATOR}: scaled to 0",
            self.release.namespace
        );
        if self.options.hook.is_some() {
            hook::await_no_predecessor(self.client, &self.release.namespace).await?;
        }
        self.release.stop(true).await?;
        if self.options.dry_run {
            writeln!(out, "{stopped} (dry run)")?;
            return self.check(out).await;
        }
        self.check(&mut std::io::sink()).await?;
        self.release.stop(false).await?;
        writeln!(out, "{stopped}")?;
        await_no_coordinator(self.client, Some(&self.release.namespace), STOP_TIMEOUT).await?;
        Box::pin(self.clean(out)).await
    }

    /// Sends each write as a dry run, and decides which namespaces are skipped.
    async fn check(&mut self, out: &mut dyn Write) -> Result<(), CliError> {
        // Its writes are among those of the rest, but only this search calls a Service that cannot be led a problem.
        self.search(Step::Services).await?;
        let mut found = self.search(Step::Workloads).await?;
        found.extend(self.search(Step::Rest).await?);
        let dry_run = Writes {
            dry_run: true,
            ..self.writes
        };
        for failure in dry_run.send(self.client, &found, out).await? {
            let namespace = failure.leftover.object.namespace();
            // Policies often refuse any edit of an old object. A finalizer is not worth a namespace at zero.
            let skips =
                failure.is_refusal() && !self.options.force && !failure.leftover.is_finalizer();
            match namespace.filter(|_| skips) {
                Some(namespace) => {
                    let problem = format!("the namespace {namespace} is skipped: {failure}");
                    self.problems.insert(problem);
                    self.skipped.insert(namespace);
                }
                None if self.options.dry_run => drop(self.problems.insert(failure.to_string())),
                None => {}
            }
        }
        Ok(())
    }

    async fn clean(&mut self, out: &mut dyn Write) -> Result<(), CliError> {
        let workloads = self.search(Step::Workloads).await?;
        self.send(&workloads, out).await?;
        let moves_requests = !self.search(Step::Services).await?.is_empty();
        if moves_requests {
            let deadline = Instant::now() + READY_TIMEOUT;
            let deadline = self.ready_by.map_or(deadline, |end| end.min(deadline));
            await_ready(self.client, &workloads, deadline, out).await?;
            // The failures are dropped, because the last step finds these Services again.
            let services = self.search(Step::Services).await?;
            self.writes.send(self.client, &services, out).await?;
            // The interceptors stay in the Services until the pods get requests too.
            sleep(PROPAGATION).await;
        }
        let rest = self.search(Step::Rest).await?;
        self.send(&rest, out).await?;
        if moves_requests {
            sleep(PROPAGATION).await;
        }
        Ok(())
    }

    async fn send(&mut self, leftovers: &[Leftover], out: &mut dyn Write) -> Result<(), CliError> {
        let failures = self.writes.send(self.client, leftovers, out).await?;
        self.problems
            .extend(failures.iter().map(ToString::to_string));
        Ok(())
    }

    /// Returns the writes of a step, outside the skipped namespaces.
    ///
    /// # Errors
    /// A search has failed on which running workloads depend.
    async fn search(&mut self, step: Step) -> Result<Vec<Leftover>, CliError> {
        let mut found = Leftovers::default();
        for namespace in self.release.served.iter().map(Option::as_deref) {
            for error in Box::pin(self.search_in(namespace, step, &mut found)).await {
                match namespace {
                    // Its tenant may have deleted the hook's RoleBinding, or the namespace may be gone.
                    Some(name) if is_forbidden(&error) => found.problems.push(format!(
                        "the namespace {name} is skipped, because Neap may not search it"
                    )),
                    _ if self.options.force => found.problems.push(error.message()),
                    _ => return Err(error),
                }
            }
        }
        self.problems.extend(found.problems);
        self.notes.extend(found.notes);
        let is_skipped = |one: &Leftover| {
            let namespace = one.object.metadata.namespace.as_ref();
            namespace.is_some_and(|name| self.skipped.contains(name))
        };
        found.removable.retain(|one| !is_skipped(one));
        Ok(found.removable)
    }

    /// Returns the errors of the searches on which running workloads depend.
    async fn search_in(
        &self,
        namespace: Option<&str>,
        step: Step,
        found: &mut Leftovers,
    ) -> Vec<CliError> {
        let (client, release) = (self.client, &self.release);
        let mut results = Vec::new();
        match step {
            Step::Workloads => {
                results.push(found.find_adopted(client, namespace).await);
                results.push(found.find_sleepers(client, namespace).await);
                results.push(found.find_idle_targets(client, namespace).await);
            }
            Step::Services | Step::Rest if release.has_routes => {
                let with_slices = matches!(step, Step::Rest);
                results.push(found.find_bypasses(client, namespace, with_slices).await);
            }
            Step::Services | Step::Rest => {}
        }
        if matches!(step, Step::Rest) {
            Box::pin(self.search_rest(namespace, found)).await;
        }
        results.into_iter().filter_map(Result::err).collect()
    }

    /// What these searches miss can wait for `neap cleanup`.
    async fn search_rest(&self, namespace: Option<&str>, found: &mut Leftovers) {
        let client = self.client;
        if self.release.runs_jobs {
            let searched = found.find_waiting_jobs(client, namespace).await;
            found.add_failure(searched);
        }
        if self.release.holds_pods {
            let searched = found.find_held_pods(client, namespace).await;
            found.add_failure(searched);
        }
        let searched = found.find_companions(client, namespace).await;
        found.add_failure(searched);
        if namespace.is_none() {
            let searched = found.find_finalizers(client).await;
            found.add_failure(searched);
        } else {
            // Only a search of all namespaces shows whether KEDA needs them.
            let note = "With watchNamespaces, the finalizers stay until you run neap cleanup.";
            found.notes.push(note.to_owned());
        }
    }

    /// Prints what is left. That fails only a dry run, so that no script ends between the stop and the uninstall.
    fn report(self, out: &mut dyn Write) -> Result<(), CliError> {
        for note in self.notes.difference(&self.problems) {
            writeln!(out, "{note}")?;
        }
        if self.options.dry_run {
            return CliError::unless_empty(self.problems.into_iter().collect());
        }
        for problem in &self.problems {
            writeln!(out, "Warning: {problem}")?;
        }
        if !self.problems.is_empty() {
            let namespace = &self.release.namespace;
            writeln!(
                out,
                "All else is done. After the uninstall, neap cleanup -n {namespace} tries again what is left."
            )?;
        }
        Ok(())
    }

    /// Starts the coordinators again, and returns the error of the command.
    async fn give_up(self, error: &CliError) -> CliError {
        let state = match self.release.is_stopped && !self.options.dry_run {
            true => self.release.restart().await,
            false => "nothing was changed".to_owned(),
        };
        let (name, namespace) = (&self.release.name, &self.release.namespace);
        let advice = format!(
            "Neap is not ready to be uninstalled, and {state}. Mend this and try again, or run helm uninstall {name} -n {namespace} --no-hooks, and then neap cleanup -n {namespace}"
        );
        CliError::Several(vec![error.message(), advice])
    }
}

/// Waits until each woken Deployment and StatefulSet has a ready pod. One that is late must not keep Neap installed.
async fn await_ready(
    client: &Client,
    woken: &[Leftover],
    deadline: Instant,
    out: &mut dyn Write,
) -> Result<(), CliError> {
    let is_known = |one: &&Leftover| {
        matches!(one.action, Action::Wake(_))
            && matches!(&*one.resource.kind, "Deployment" | "StatefulSet")
            && one.resource.group == "apps"
    };
    for one in woken.iter().filter(is_known) {
        let api = dynamic_api(client, &one.resource, one.object.namespace().as_deref());
        loop {
            match if_found(api.get(&one.object.name_any()).await) {
                Ok(None) => break,
                // Its wake has failed, which is reported.
                Ok(Some(found)) if found.data["spec"]["replicas"] == 0 => break,
                Ok(Some(found)) if found.data["status"]["readyReplicas"].as_u64() > Some(0) => {
                    break;
                }
                Ok(Some(_)) | Err(_) => {}
            }
            if Instant::now() >= deadline {
                let rest = "the workloads after it were not waited for";
                return Ok(writeln!(out, "{one}: has no ready pod yet, and {rest}")?);
            }
            sleep(CHECK_INTERVAL).await;
        }
    }
    Ok(())
}
