//! The pods of one workload: the work of the Deployment controller and of the kubelets.

use neap_engine::PodPhase;
use serde::Serialize;

use super::{Event, Rollout, Seconds, Stall, World};

const LONG_AGO: Seconds = -3600;
const FINISHED_JOBS_STAY: Seconds = 120;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    Revision(usize),
    Canary { until: Seconds },
    Job { until: Seconds },
}

/// Only what the API server would show is serialized.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Pod {
    pub(crate) template: usize,
    pub(crate) phase: PodPhase,
    pub(crate) deleting: bool,
    /// `None` while it has no node.
    pub(crate) started: Option<Seconds>,
    pub(crate) ready: bool,
    /// When `ready` last changed.
    pub(crate) since: Seconds,
    #[serde(skip)]
    pub(crate) id: usize,
    #[serde(skip)]
    pub(super) owner: Owner,
    #[serde(skip)]
    pub(super) sampled_from: Seconds,
    #[serde(skip)]
    ready_from: Seconds,
    #[serde(skip)]
    crashing_until: Seconds,
    #[serde(skip)]
    gone_at: Seconds,
}

impl Pod {
    pub(crate) fn is_foreign(&self) -> bool {
        !matches!(self.owner, Owner::Revision(_))
    }

    /// Whether it counts for `status.replicas`.
    pub(super) fn is_replica(&self) -> bool {
        !self.is_foreign() && !self.deleting && self.phase != PodPhase::Failed
    }

    pub(crate) fn serving_from(&self, world: &World) -> Option<Seconds> {
        let takes_load = self.ready && !self.deleting && !matches!(self.owner, Owner::Job { .. });
        takes_load.then_some(self.since + world.lifecycle.serving_after)
    }

    fn set_ready(&mut self, ready: bool, now: Seconds) {
        if self.ready != ready {
            (self.ready, self.since) = (ready, now);
        }
    }

    fn end(&mut self, phase: PodPhase, now: Seconds, gone_at: Seconds) {
        (self.phase, self.gone_at) = (phase, gone_at);
        self.set_ready(false, now);
    }

    fn delete(&mut self, world: &World, now: Seconds) {
        (self.deleting, self.gone_at) = (true, now + world.lifecycle.terminating_for);
        self.set_ready(
            self.ready && world.lifecycle.is_ready_while_terminating,
            now,
        );
    }
}

/// The numbers of pods at one step of the world.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Census {
    pub(crate) ready: usize,
    pub(crate) serving: usize,
}

#[derive(Clone, Debug)]
pub(crate) struct Cluster<'a> {
    pub(crate) world: &'a World,
    /// `spec.replicas`. The pods follow at the next step.
    pub(crate) replicas: i32,
    pub(super) now: Seconds,
    /// The oldest first.
    pub(super) pods: Vec<Pod>,
    created: usize,
    /// The replicas at the last step.
    reconciled: usize,
    revision: usize,
    rollout: Rollout,
    stalled_until: Seconds,
    past: Vec<Census>,
}

impl<'a> Cluster<'a> {
    pub(crate) fn new(world: &'a World) -> Self {
        let mut cluster = Self {
            world,
            replicas: world.initial_replicas,
            now: LONG_AGO,
            pods: Vec::new(),
            created: 0,
            reconciled: 0,
            revision: 0,
            rollout: Rollout::default(),
            stalled_until: LONG_AGO,
            past: Vec::new(),
        };
        cluster.reconcile();
        for now in [LONG_AGO, LONG_AGO / 2, LONG_AGO / 4] {
            cluster.now = now;
            cluster.run_pods();
        }
        cluster
    }

    /// Takes the next step of the world.
    pub(crate) fn advance(&mut self, now: Seconds) {
        self.now = now;
        for (event, until) in self.world.events_from(now) {
            self.begin(event, until);
        }
        self.reconcile();
        self.run_pods();
        self.past.push(Census {
            ready: self.count(|pod| pod.ready),
            serving: self.count(|pod| pod.serving_from(self.world).is_some_and(|from| from <= now)),
        });
    }

    pub(crate) fn census(&self, at: Seconds) -> Census {
        self.past[(at.max(0) / self.world.pace.step()) as usize]
    }

    /// Returns the cluster as if its newest replicas had never been added.
    pub(crate) fn with_only(&self, replicas: i32) -> Self {
        let mut cluster = Self {
            replicas,
            ..self.clone()
        };
        // A surge grows with the replicas.
        let existing = self.count(Pod::is_replica) as i32;
        let surplus = (self.replicas - replicas) * existing.max(self.replicas) / self.replicas;
        for _ in 0..surplus.min(existing - replicas) {
            if let Some(newest) = cluster.pods.iter().rposition(Pod::is_replica)
                && let Some(from) = cluster.pods.remove(newest).serving_from(self.world)
            {
                let steps = (from.max(0) / self.world.pace.step()) as usize;
                for census in cluster.past.iter_mut().skip(steps) {
                    census.ready -= 1;
                    census.serving -= 1;
                }
            }
        }
        cluster
    }

    /// Returns the cluster with the load that each pod has in the other one.
    pub(crate) fn with_load_of(self, other: &Self) -> Self {
        Self {
            past: other.past.clone(),
            ..self
        }
    }

    /// Returns the number of the latest rollout.
    pub(crate) fn revision(&self) -> u32 {
        self.revision as u32
    }

    pub(super) fn count(&self, matches: impl Fn(&Pod) -> bool) -> usize {
        self.pods.iter().filter(|pod| matches(pod)).count()
    }

    fn begin(&mut self, event: Event, until: Seconds) {
        let oldest = self.pods.iter_mut().filter(|pod| pod.is_replica());
        match event {
            Event::Rollout(rollout) => {
                self.revision += 1;
                (self.rollout, self.stalled_until) = (rollout, until);
            }
            Event::Canaries(pods) => self.create(pods, Owner::Canary { until }, 0),
            Event::Job { pods, template } => self.create(pods, Owner::Job { until }, template),
            Event::Crash { pods, has_samples } => {
                for pod in oldest.take(pods) {
                    pod.crashing_until = until;
                    if !has_samples {
                        pod.sampled_from = until;
                    }
                }
            }
            Event::Eviction(pods) => oldest
                .take(pods)
                .for_each(|pod| pod.end(PodPhase::Failed, self.now, until)),
            _ => {}
        }
    }

    fn stall(&self) -> Option<Stall> {
        self.rollout.stall.filter(|_| self.now < self.stalled_until)
    }

    fn reconcile(&mut self) {
        let (wanted, current) = (self.replicas as usize, Owner::Revision(self.revision));
        let is_new = |pod: &Pod| pod.is_replica() && pod.owner == current;
        let is_old = |pod: &Pod| pod.is_replica() && pod.owner != current;
        let surge = (wanted * self.rollout.surge_percent).div_ceil(100);
        let unavailable =
            (wanted * self.rollout.unavailable_percent / 100).max(usize::from(surge == 0));
        let before = std::mem::replace(&mut self.reconciled, wanted);
        if let Some(old) = self.pods.iter().copied().find(is_old) {
            // A change of the replicas scales all revisions in proportion. Otherwise the old ones only shrink.
            let scaled = (self.count(is_old) * wanted).div_ceil(before.max(1));
            let replaced = unavailable + self.count(|pod| is_new(pod) && pod.ready);
            let staying = match self.stall() {
                Some(Stall::NotPromoted) => wanted,
                _ => scaled.min(wanted.saturating_sub(replaced)),
            };
            self.create(
                staying.saturating_sub(self.count(is_old)),
                old.owner,
                old.template,
            );
            self.delete_beyond(staying, is_old);
        }
        let new = wanted.min(wanted + surge - self.count(is_old));
        self.create(
            new.saturating_sub(self.count(is_new)),
            current,
            self.rollout.template,
        );
        self.delete_beyond(new, is_new);
    }

    fn create(&mut self, pods: usize, owner: Owner, template: usize) {
        for _ in 0..pods {
            let mut events = self.world.events_during(self.now);
            if events.any(
                |event| matches!(event, Event::Quota(most) if self.count(Pod::is_replica) >= most),
            ) {
                return;
            }
            self.created += 1;
            self.pods.push(Pod {
                template,
                phase: PodPhase::Pending,
                deleting: false,
                started: None,
                ready: false,
                since: self.now,
                id: self.created,
                owner,
                sampled_from: Seconds::MAX,
                ready_from: Seconds::MAX,
                crashing_until: LONG_AGO,
                gone_at: Seconds::MAX,
            });
        }
    }

    /// Like a ReplicaSet, it deletes pending pods first, then those that are not ready, and then the newest.
    fn delete_beyond(&mut self, staying: usize, matches: impl Fn(&Pod) -> bool) {
        for _ in staying..self.count(&matches) {
            let pods = self.pods.iter_mut().filter(|pod| matches(pod));
            if let Some(pod) =
                pods.max_by_key(|pod| (pod.phase == PodPhase::Pending, !pod.ready, pod.id))
            {
                pod.delete(self.world, self.now);
            }
        }
    }

    fn run_pods(&mut self) {
        let (now, lifecycle, stall) = (self.now, &self.world.lifecycle, self.stall());
        let has_nodes = self
            .world
            .events_during(now)
            .all(|event| event != Event::NoNodes);
        for pod in self
            .pods
            .iter_mut()
            .filter(|pod| pod.gone_at == Seconds::MAX)
        {
            let stall = stall.filter(|_| pod.owner == Owner::Revision(self.revision));
            pod.started = pod.started.or(has_nodes.then_some(now));
            let has_image = stall != Some(Stall::ImageMissing)
                && pod
                    .started
                    .is_some_and(|started| now >= started + lifecycle.pending_for);
            if pod.phase == PodPhase::Pending && has_image {
                pod.phase = PodPhase::Running;
                pod.sampled_from = now + lifecycle.sampled_after;
                pod.ready_from =
                    now + lifecycle.ready_after + lifecycle.jitter * (pod.id % 2) as Seconds;
            }
            pod.set_ready(
                now >= pod.ready_from.max(pod.crashing_until) && stall != Some(Stall::NeverReady),
                now,
            );
            match pod.owner {
                Owner::Canary { until } if now >= until => pod.delete(self.world, now),
                Owner::Job { until } if now >= until => {
                    pod.end(PodPhase::Succeeded, now, now + FINISHED_JOBS_STAY)
                }
                _ => {}
            }
        }
        self.pods.retain(|pod| now < pod.gone_at);
    }
}
