//! Runs Neap and the controller through one world, each with a cluster of its own, and compares them every second.

use anyhow::Result;

use crate::controller::{Amendment, Controller, Question};
use crate::head_start::HeadStarts;
use crate::leeway::{Leeway, Sides};
use crate::neap::{Neap, Turn};
use crate::record::{Outcome, Record};
use crate::rule::Rule;
use crate::schedule::Schedule;
use crate::world::{Cluster, DURATION, Event, Pace, SYNC_PERIOD, Seconds, Target, World};
use crate::{surge, trace};

pub(crate) fn run(world: &World, controller: &mut Controller, record: &mut Record) -> Result<()> {
    controller.begin(world)?;
    let mut trial = Trial {
        world,
        controller,
        record,
        neap: Neap::new(world)?,
        hpa: Cluster::new(world),
        schedule: Schedule::default(),
        head_starts: HeadStarts::default(),
        writes: Vec::new(),
        has_led: false,
        held: None,
        equal_at: 0,
    };
    (0..DURATION).try_for_each(|now| trial.pass_second(now))
}

/// Returns the outcome beside a controller that runs free. If `judged` does not show that, the world runs again.
pub(crate) fn free_outcome(
    world: &World,
    controller: &mut Controller,
    judged: &Record,
) -> Result<Outcome> {
    if !judged.has_followed_neap {
        return Ok(judged.outcome);
    }
    let mut free = Record {
        is_free: true,
        ..Record::default()
    };
    run(world, controller, &mut free)?;
    Ok(free.outcome)
}

struct Trial<'a> {
    world: &'a World,
    controller: &'a mut Controller,
    record: &'a mut Record,
    neap: Neap<'a>,
    hpa: Cluster<'a>,
    schedule: Schedule,
    head_starts: HeadStarts,
    /// When Neap has changed the replicas, and by how many.
    writes: Vec<(Seconds, i32)>,
    /// Whether there has been a head start. Until then, the clusters are the same.
    has_led: bool,
    /// The result of the last sync, if the reversal hold delays it.
    held: Option<i32>,
    /// When both last had the same replicas.
    equal_at: Seconds,
}

impl Trial<'_> {
    fn pass_second(&mut self, now: Seconds) -> Result<()> {
        self.record.now = now;
        let is_step = now % self.world.pace.step() == 0;
        if is_step {
            self.begin_events(now)?;
            self.hpa.advance(now);
            self.neap.advance(now);
        }
        if self.world.pace == Pace::AtSyncs && (is_step || now % 11 == 0) {
            // Also between the syncs, where an evaluation must change nothing.
            self.neap.wake();
        }
        if self.world.has_leader(now) {
            let mut turn = self.neap.take_turn(now);
            self.move_to_bounds(turn.as_mut(), now)?;
            if self.schedule.is_due(now)
                || (is_step && turn.is_some() && self.schedule.is_waiting())
            {
                self.sync(turn, now)?;
            }
            self.end_hold(now)?;
            if let Some(turn) = turn {
                trace::turn(self.record, &self.neap.cluster, turn);
            }
            if !self.record.is_free {
                self.compare(turn, now)?;
            }
        }
        if self.neap.cluster.replicas == self.hpa.replicas {
            self.equal_at = now;
        }
        self.record
            .outcome
            .add_second(self.neap.cluster.replicas, self.hpa.replicas);
        self.head_starts.pass_second(self.neap.cluster.replicas);
        Ok(())
    }

    fn begin_events(&mut self, now: Seconds) -> Result<()> {
        for (event, until) in self.world.events_from(now) {
            trace::event(self.record, self.world, event, until);
            self.neap.wake();
            match event {
                // Otherwise only one side would notice it.
                Event::ManualScale(to)
                    if to != self.hpa.replicas && to != self.neap.cluster.replicas =>
                {
                    if self.neap.cluster.replicas > self.hpa.replicas && !self.record.is_free {
                        self.controller
                            .force(&mut self.hpa, self.neap.cluster.replicas, now)?;
                        self.record.apply(Rule::UsedPolicy);
                        self.record.has_followed_neap = true;
                    }
                    (self.hpa.replicas, self.neap.cluster.replicas) = (to, to);
                    self.overrule();
                }
                Event::Failover => {
                    self.neap.fail_over()?;
                    self.record.apply(Rule::KeptHistory);
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn overrule(&mut self) {
        self.schedule.overrule();
        self.head_starts.write_off();
    }

    /// Gives the controller a sync of its own for replicas outside min and max. `turn` then begins at the bound.
    fn move_to_bounds(&mut self, turn: Option<&mut Turn>, now: Seconds) -> Result<()> {
        let Some(turn) = turn.filter(|turn| turn.before > 0) else {
            return Ok(());
        };
        let manifest = self.world.manifest(now);
        if !(manifest.min..=manifest.max).contains(&self.hpa.replicas) {
            let question = Question::about(&self.hpa, now);
            self.hpa.replicas = self
                .controller
                .sync(&question, Amendment::default())?
                .replicas;
        }
        let bound = turn.before.clamp(manifest.min, manifest.max);
        if bound != turn.before {
            self.record.apply(Rule::PromptSync);
            self.writes.push((now, bound - turn.before));
            turn.before = bound;
            self.overrule();
        }
        Ok(())
    }

    fn sync(&mut self, turn: Option<Turn>, now: Seconds) -> Result<()> {
        let mut question = Question::about(&self.hpa, now);
        for rule in surge::amend(self.controller, &mut question)? {
            self.record.apply(rule);
        }
        if let Some(turn) =
            turn.filter(|_| !self.record.is_free && self.record.difference.is_none())
        {
            self.grant_leeway(&mut question, turn)?;
            self.restrain_prompt_sync(&mut question, turn)?;
        }
        let answer = self
            .controller
            .sync(&question, self.schedule.amendment(&question))?;
        trace::sync(self.record, &self.hpa, answer);
        self.record.syncs += 1;
        if answer.limited {
            self.record.apply(Rule::OldPeak);
        }
        self.held =
            Some(answer.replicas).filter(|to| question.is_refused && *to < question.replicas);
        match self.held {
            Some(_) => self.record.apply(Rule::ReversalHold),
            None => self.hpa.replicas = answer.replicas,
        }
        if self.schedule.is_in_gap(now) {
            self.head_starts.write_off();
        }
        self.schedule
            .note_sync(answer.recommendation.is_some(), self.record);
        if answer.recommendation.is_some() {
            if self.neap.cluster.replicas > self.hpa.replicas && !self.record.is_free {
                let sides = Sides {
                    hpa: &self.hpa,
                    neap: &self.neap.cluster,
                    now,
                    is_early: false,
                    equal_at: self.equal_at,
                };
                self.head_starts
                    .check_stay(self.controller, &sides, self.record)?;
            }
            self.head_starts
                .settle(question.replicas.max(answer.replicas));
        }
        Ok(())
    }

    /// Within one period of a rise, a prompt sync neither doubles the replicas again nor lowers them.
    fn restrain_prompt_sync(&mut self, question: &mut Question, turn: Turn) -> Result<()> {
        let (added, replicas) = (self.recently_added(question.at), question.replicas);
        if added == 0 || turn.before != replicas {
            return Ok(());
        }
        self.record.has_followed_neap = true;
        let manifest = &mut question.manifest;
        if manifest.behavior.is_null() {
            manifest.max = manifest
                .max
                .min((2 * (replicas - added)).max(4).max(replicas));
        }
        let has_risen_last = self.writes.last().is_some_and(|(_, pods)| *pods > 0);
        question.is_refused =
            has_risen_last && self.controller.probe(question)?.recommendation < Some(replicas);
        Ok(())
    }

    /// If Neap recommends something else, and a rule allows that, the controller goes on with Neap's recommendation.
    fn grant_leeway(&mut self, question: &mut Question, turn: Turn) -> Result<()> {
        let (now, is_early) = (question.at, !self.schedule.is_due(question.at));
        let has_value = self
            .world
            .manifest(now)
            .metrics
            .iter()
            .any(|metric| metric.target == Target::Value);
        let may_differ =
            self.has_led || (has_value && (is_early || self.world.last_poll(now) < now));
        if !may_differ {
            return Ok(());
        }
        let own = self.controller.probe(question)?.recommendation;
        if own == turn.recommendation {
            return Ok(());
        }
        let neap = self.neap.before(turn);
        let sides = Sides {
            hpa: &self.hpa,
            neap: &neap,
            now,
            is_early,
            equal_at: self.equal_at,
        };
        let mut refusal = format!("Neap recommends {:?}", turn.recommendation);
        for &rule in sides.rules() {
            let leeway = Leeway::of(rule, self.controller, &sides)?;
            if leeway.allows(turn.recommendation) {
                self.record.grant(rule, turn.recommendation < own);
                question.recommend(turn.recommendation);
                return Ok(());
            }
            refusal += &format!("; {} allows {:?}", rule.name(), leeway.range);
        }
        self.record.differ(refusal);
        Ok(())
    }

    /// Lets the controller follow a scale-down that the reversal hold has delayed, at most to the result of its own sync.
    fn end_hold(&mut self, now: Seconds) -> Result<()> {
        let replicas = self.neap.cluster.replicas;
        match self.held {
            Some(held) if (held..self.hpa.replicas).contains(&replicas) => {
                self.head_starts.write_off();
                self.controller.force(&mut self.hpa, replicas, now)
            }
            _ => Ok(()),
        }
    }

    /// Returns how many pods Neap has added within the last sync period.
    fn recently_added(&self, now: Seconds) -> i32 {
        let recent = self.writes.iter().filter(|(at, _)| *at > now - SYNC_PERIOD);
        recent.map(|(_, pods)| pods.max(&0)).sum()
    }

    fn compare(&mut self, turn: Option<Turn>, now: Seconds) -> Result<()> {
        let (neap, hpa) = (self.neap.cluster.replicas, self.hpa.replicas);
        let has_head_start = self.equal_at < now - 1 || turn.is_some_and(|turn| neap > turn.before);
        if neap < hpa || (neap > hpa && !(has_head_start && self.world.pace == Pace::AnyTime)) {
            self.record.differ(format!(
                "Neap has {neap} replicas, and the controller {hpa}"
            ));
        }
        let Some(turn) = turn else { return Ok(()) };
        if let Some(to) = turn.repeated_write {
            self.record
                .differ(format!("a repeated evaluation goes from {neap} to {to}"));
        }
        if neap != turn.before {
            self.writes.push((now, neap - turn.before));
            self.head_starts.renew_stay();
        }
        if neap > hpa.max(turn.before) && self.record.difference.is_none() {
            self.has_led = true;
            let before = self.neap.before(turn);
            let sides = Sides {
                hpa: &self.hpa,
                neap: &before,
                now,
                is_early: false,
                equal_at: self.equal_at,
            };
            self.head_starts.check_rise(
                self.controller,
                &sides,
                neap,
                self.schedule.next_sync(),
                self.record,
            )?;
        }
        Ok(())
    }
}
