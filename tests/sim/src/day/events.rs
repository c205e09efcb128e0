//! What users and their tools do during a day.

use serde_json::json;

use super::Day;
use super::environment::{
    API, Autoscaler, DB, Environment, Job, Kind, Storage, Workload, WorkloadId,
};
use super::history::Edit;
use super::objects::SCALED_OBJECTS;
use crate::time::{ms, wall_time};

/// Maximum number of workloads. Each is created with a Service.
const MAX_WORKLOADS: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    Request,
    Messages,
    Job,
    NewMember,
    BadImage,
    GoodImage,
    /// A member is deleted, and created again from its exported YAML.
    Recreation,
    /// A member loses its ScaledObject, or gets it back.
    ScaledObjectEdit,
    ScaleUpByHand,
    ZeroByHand,
    /// A member loses the labels of its groups, or gets them back.
    LabelEdit,
    /// A route loses `neap.dev/wake-with`, or gets it back.
    AnnotationEdit,
    SleepAllEdit,
    /// A StatefulSet without lasting volumes loses `neap.dev/disposable-data`, or gets it.
    DisposableEdit,
    OutsideFailure,
    /// The interceptors are replaced.
    Rollout,
    /// The same, while the coordinators lose their majority or are all gone.
    LeaderlessRollout,
    Fault,
}

impl Event {
    pub(super) const ALL: [Self; 18] = [
        Self::Request,
        Self::Messages,
        Self::Job,
        Self::NewMember,
        Self::BadImage,
        Self::GoodImage,
        Self::Recreation,
        Self::ScaledObjectEdit,
        Self::ScaleUpByHand,
        Self::ZeroByHand,
        Self::LabelEdit,
        Self::AnnotationEdit,
        Self::SleepAllEdit,
        Self::DisposableEdit,
        Self::OutsideFailure,
        Self::Rollout,
        Self::LeaderlessRollout,
        Self::Fault,
    ];
}

/// What a user has changed and may change back.
pub(super) enum Undo {
    Autoscaler(WorkloadId, Autoscaler),
    Labels(WorkloadId, Vec<usize>),
    Deletion(WorkloadId),
}

impl Environment {
    /// Picks one of the workloads that exist, are no front end, and are accepted by `fits`.
    fn pick_member(&mut self, fits: impl Fn(&Workload) -> bool) -> Option<WorkloadId> {
        let members = (0..self.workloads.len()).filter(|id| !self.is_front(*id));
        let fitting = members.filter(|id| self.workloads[*id].exists && fits(&self.workloads[*id]));
        let fitting: Vec<WorkloadId> = fitting.collect();
        self.random.choice(fitting)
    }

    fn log_user(&self, action: &str, id: WorkloadId) {
        let name = self.name(id);
        self.trace.log(format_args!("user {action} {name}"));
    }
}

impl Day {
    /// Carries out an event other than a fault. Returns `None` if the environment has nothing to which it applies.
    pub(super) fn carry_out(&mut self, event: Event) -> Option<()> {
        let environment = &mut self.environment;
        let group = environment.random.usize(..environment.groups.len());
        let has_own_count =
            |one: &Workload| matches!(one.autoscaler, Autoscaler::None | Autoscaler::Hpa);
        match event {
            Event::Request => {
                let routes: Vec<WorkloadId> = self.interceptor.routes.keys().copied().collect();
                let route = environment.random.choice(routes)?;
                self.send_request(route);
            }
            Event::Messages => {
                let id = environment
                    .pick_member(|one| matches!(one.autoscaler, Autoscaler::Queue { .. }))?;
                let until = environment.now + environment.random_time(2_000..20_000);
                environment.log_user("sends messages to", id);
                environment.workloads[id].messages_until = until;
            }
            Event::Job => self.start_job(group),
            Event::NewMember if environment.workloads.len() < MAX_WORKLOADS => {
                let id = environment.workloads.len();
                let replicas = environment.random.i32(1..=2);
                let mut member =
                    Workload::new(&format!("new{id}"), Kind::Deployment, &[group], replicas);
                member.needs = Some(DB);
                environment.workloads.push(member);
                environment.log_user("creates", id);
                self.deploy(id);
            }
            Event::BadImage | Event::GoodImage => {
                let is_bad = event == Event::BadImage;
                let has_bad = environment.workloads.iter().any(|one| one.has_bad_image);
                // Requests to a route without a working pod wait for good, whatever its group does.
                let id = environment.pick_member(|one| {
                    let fits = one.has_bad_image == (has_bad && !is_bad);
                    fits && !one.is_database() && one.autoscaler != Autoscaler::Route
                })?;
                let image = if is_bad { "bad" } else { "good" };
                environment.log_user(&format!("gives a {image} image to"), id);
                environment.workloads[id].has_bad_image = is_bad;
                environment.workloads[id].revision += 1;
                environment.change_spec(id);
                self.judge.note_edit(environment, id, Edit::Template);
            }
            Event::Recreation => {
                let id = environment.pick_member(|_| true)?;
                environment.log_user("exports and deletes", id);
                environment.delete_workload(id);
                self.judge.note_edit(environment, id, Edit::Deletion);
                self.undo_within(0..3_000, Undo::Deletion(id));
            }
            Event::ScaledObjectEdit => {
                let id = environment.pick_member(|one| {
                    matches!(one.autoscaler, Autoscaler::Queue { .. } | Autoscaler::Cpu)
                })?;
                environment.log_user("deletes the ScaledObject of", id);
                let workload = &mut environment.workloads[id];
                let former = std::mem::replace(&mut workload.autoscaler, Autoscaler::None);
                let deletion =
                    json!({"metadata": {"deletionTimestamp": wall_time(environment.now)}});
                let objects = &mut environment.objects;
                objects.patch(SCALED_OBJECTS, &workload.name, &deletion);
                self.judge.note_edit(environment, id, Edit::Autoscaler);
                self.undo_within(5_000..200_000, Undo::Autoscaler(id, former));
            }
            Event::ScaleUpByHand => {
                let id = environment.pick_member(|one| has_own_count(one) && one.replicas < 4)?;
                let from = environment.workloads[id].replicas;
                environment.log_user("scales up", id);
                environment.set_replicas(id, from + 1, "kubectl");
                let edit = if from == 0 { Edit::Start } else { Edit::Count };
                self.judge.note_edit(environment, id, edit);
            }
            Event::ZeroByHand => {
                // Without the database, nothing else would become ready.
                let id = environment.pick_member(|one| {
                    has_own_count(one) && one.replicas > 0 && one.name != "db"
                })?;
                environment.log_user("scales to zero", id);
                environment.set_replicas(id, 0, "kubectl");
                self.judge.note_edit(environment, id, Edit::Stop);
            }
            Event::LabelEdit => {
                let id =
                    environment.pick_member(|one| !one.labels.is_empty() && one.name != "db")?;
                environment.log_user("removes the labels of", id);
                let former = std::mem::take(&mut environment.workloads[id].labels);
                environment.store_workload(id);
                self.judge.note_edit(environment, id, Edit::Labels);
                self.undo_within(1_000..60_000, Undo::Labels(id, former));
            }
            Event::AnnotationEdit => self.edit_annotation(group),
            Event::SleepAllEdit => self.edit_sleep_all(group),
            Event::DisposableEdit => {
                let id = environment.pick_member(|one| one.storage != Storage::Claims)?;
                self.edit_disposable(id);
            }
            Event::OutsideFailure => {
                environment.pick_member(Workload::polls_outside)?;
                let span = environment.random_time(5_000..35_000);
                environment.outside_fails_until = environment.now + span;
                let line = format_args!("the outside source fails for {} ms", span / 1_000);
                environment.trace.log(line);
            }
            Event::Rollout => self.interceptors.start_rollout(environment),
            Event::NewMember | Event::LeaderlessRollout | Event::Fault => return None,
        }
        Some(())
    }

    /// Creates a workload with its Service and its autoscaler.
    pub(super) fn deploy(&mut self, id: WorkloadId) {
        let environment = &mut self.environment;
        environment.create_workload(id);
        environment.store_service(id);
        environment.store_autoscaler(id);
        if environment.workloads[id].autoscaler == Autoscaler::Route {
            environment.store_route_service(id);
            self.interceptor.routes.entry(id).or_default();
        }
        self.judge.note_edit(environment, id, Edit::Start);
    }

    pub(super) fn send_request(&mut self, route: WorkloadId) {
        let environment = &mut self.environment;
        environment.log_user("sends a request to", route);
        self.interceptors.receive_request(environment, route);
        self.interceptor.receive_request(route);
        // The HPA controller follows the load, but leaves a workload at zero alone.
        let api = &environment.workloads[API];
        if api.autoscaler == Autoscaler::Hpa && api.runs() && api.is_ready() {
            let replicas = environment.random.i32(1..=3);
            if replicas != api.replicas {
                let line = format_args!("the HPA controller scales api to {replicas}");
                environment.trace.log(line);
                environment.set_replicas(API, replicas, "kube-controller-manager");
                self.judge.note_edit(environment, API, Edit::Count);
            }
        }
    }

    fn start_job(&mut self, group: usize) {
        let environment = &mut self.environment;
        let job = Job {
            name: format!("migration-{}", environment.jobs.len()),
            group,
            labels_template: environment.random.bool(),
            is_suspended: environment.random.u32(..6) == 0,
            work_left: environment.random_time(500..20_000),
            deadline: environment.now + crate::time::micros(ms(30_000)),
            result: None,
        };
        let state = if job.is_suspended { "suspended " } else { "" };
        let front = &environment.front(group).name;
        let line = format_args!("user creates the {state}Job {} beside {front}", job.name);
        environment.trace.log(line);
        environment.jobs.push(job);
        environment.store_job(environment.jobs.len() - 1);
    }

    pub(super) fn edit_annotation(&mut self, group: usize) {
        let environment = &mut self.environment;
        let edited = &mut environment.groups[group];
        edited.is_annotated = !edited.is_annotated;
        let (is_set, front) = (edited.is_annotated, edited.front);
        environment.log_user(
            if is_set {
                "sets wake-with on"
            } else {
                "removes wake-with from"
            },
            front,
        );
        environment.store_annotations(group);
        self.judge.note_route_edit(environment, group, true);
    }

    fn edit_sleep_all(&mut self, group: usize) {
        let environment = &mut self.environment;
        let edited = &mut environment.groups[group];
        edited.sleeps_all = !edited.sleeps_all;
        let (action, front) = (
            format!("sets sleep-all={} on", edited.sleeps_all),
            edited.front,
        );
        environment.log_user(&action, front);
        environment.store_annotations(group);
        self.judge.note_route_edit(environment, group, false);
    }

    fn edit_disposable(&mut self, id: WorkloadId) {
        let environment = &mut self.environment;
        let is_disposable = !environment.workloads[id].is_disposable;
        environment.workloads[id].is_disposable = is_disposable;
        environment.log_user(&format!("sets disposable-data={is_disposable} on"), id);
        environment.store_workload(id);
        self.judge.note_edit(environment, id, Edit::Annotation);
    }

    /// Follows the advice for each member that would keep its groups awake.
    pub(super) fn let_members_stop(&mut self) {
        for id in 0..self.environment.workloads.len() {
            let workload = &self.environment.workloads[id];
            if workload.has_data_to_lose() {
                self.edit_disposable(id);
            } else if workload.autoscaler.keeps_replicas()
                && let Some(&group) = workload.labels.first()
                && !self.environment.groups[group].sleeps_all
            {
                self.edit_sleep_all(group);
            }
        }
    }

    fn undo_within(&mut self, millis: std::ops::Range<u64>, undo: Undo) {
        let at = self.environment.now + self.environment.random_time(millis);
        self.undos.push((at, undo));
    }

    /// Changes back what is due.
    pub(super) fn undo_edits(&mut self) {
        let environment = &mut self.environment;
        let now = environment.now;
        let mut postponed = Vec::new();
        for (_, undo) in self.undos.extract_if(.., |(at, _)| *at <= now) {
            match undo {
                Undo::Deletion(id) => {
                    environment.log_user("creates again", id);
                    environment.create_workload(id);
                    self.judge.note_edit(environment, id, Edit::Recreation);
                }
                Undo::Labels(id, labels) if environment.workloads[id].exists => {
                    environment.log_user("restores the labels of", id);
                    environment.workloads[id].labels = labels;
                    environment.store_workload(id);
                    self.judge.note_edit(environment, id, Edit::Labels);
                }
                // Its finalizer keeps the former one until there is a leader.
                Undo::Autoscaler(id, autoscaler)
                    if (environment
                        .objects
                        .get(SCALED_OBJECTS, environment.name(id)))
                    .is_none() =>
                {
                    environment.log_user("restores the ScaledObject of", id);
                    environment.workloads[id].autoscaler = autoscaler;
                    environment.store_autoscaler(id);
                    self.judge.note_edit(environment, id, Edit::Autoscaler);
                }
                undo => postponed.push((now, undo)),
            }
        }
        self.undos.extend(postponed);
    }

    /// Gives up changing back what the groups can live with, and changes back the rest at once.
    pub(super) fn keep_edits(&mut self) {
        self.undos
            .retain(|(_, undo)| !matches!(undo, Undo::Autoscaler(..)));
        for (at, _) in &mut self.undos {
            *at = self.environment.now;
        }
        self.undo_edits();
        // The labels of a deleted member have waited for its return.
        self.undo_edits();
    }

    /// Lets the Redis of a worker run again. While its trigger fails, its group may stay awake.
    pub(super) fn repair_sources(&mut self) {
        let environment = &mut self.environment;
        let Some(id) = environment.find("redis") else {
            return;
        };
        if std::mem::take(&mut environment.workloads[id].has_bad_image) {
            environment.log_user("gives a good image to", id);
            environment.workloads[id].revision += 1;
            environment.change_spec(id);
            self.judge.note_edit(environment, id, Edit::Template);
        }
        let history = &self.judge.workloads[id];
        if environment.workloads[id].replicas == 0
            && (history.is_off_by_hand || history.is_in_doubt)
        {
            environment.log_user("scales up", id);
            environment.set_replicas(id, 1, "kubectl");
            self.judge.note_edit(environment, id, Edit::Start);
        }
    }
}
