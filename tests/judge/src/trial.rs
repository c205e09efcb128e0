//! Runs Neap and the controller through one world, each with a cluster of its own, and compares them every second.

use anyhow::Result;

use crate::controller::{Amendment, Controller, Question};
use crate::head_start::HeadStarts;
use crate::leeway::{Leeway, Sides};
use crate::neap::{Neap, Turn};
use crate::record::Record;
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
        equal_at: 0,
    };
    (0..DURATION).try_for_each(|now| trial.pass_second(now))
}

struct Trial<'a> {
    world: &'a World,
    controller: &'a mut Controller,
    record: &'a mut Record,
    neap: Neap<'a>,
    hpa: Cluster<'a>,
    schedule: Schedule,
    head_starts: HeadStarts,
    /// When Neap has added pods, and how many.
    writes: Vec<(Seconds, i32)>,
    /// Whether there has been a head start. Until then, the clusters are the same.
    has_led: bool,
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
            self.compare(turn, now)?;
        }
        if self.neap.cluster.replicas == self.hpa.replicas {
            self.equal_at = now;
        }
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
        let before = question.replicas;
        for rule in surge::amend(self.controller, &mut question)? {
            self.record.apply(rule);
        }
        if let Some(turn) = turn {
            self.grant_leeway(&mut question, turn)?;
        }
        if self.schedule.is_waiting()
            && question.manifest.behavior.is_null()
            && question.is_within_bounds()
        {
            // A prompt sync must not double the replicas twice within one period.
            let recent = self.writes.iter().filter(|(at, _)| *at > now - SYNC_PERIOD);
            let earlier = turn.map_or(before, |turn| turn.before)
                - recent.map(|(_, pods)| pods.max(&0)).sum::<i32>();
            question.manifest.max = question
                .manifest
                .max
                .min((2 * earlier).max(4).max(before).max(question.manifest.min));
        }
        let answer = self
            .controller
            .sync(&question, self.schedule.amendment(&question))?;
        if answer.limited {
            self.record.apply(Rule::OldPeak);
        }
        trace::sync(self.record, &self.hpa, answer);
        self.hpa.replicas = answer.replicas;
        self.record.syncs += 1;
        if self.schedule.is_in_gap(now) {
            self.head_starts.write_off();
        }
        self.schedule
            .note_sync(answer.recommendation.is_some(), self.record);
        if answer.recommendation.is_some() {
            self.head_starts.settle(before.max(answer.replicas));
            self.check_stay(now)?;
        }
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
        if !may_differ
            || self.record.difference.is_some()
            || self.controller.probe(question)?.recommendation == turn.recommendation
        {
            return Ok(());
        }
        let mut neap = self.neap.cluster.clone();
        neap.replicas = turn.before;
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
                self.record.apply(rule);
                question.recommend(turn.recommendation);
                return Ok(());
            }
            refusal += &format!("; {} allows {:?}", rule.name(), leeway.range);
        }
        self.record.differ(refusal);
        Ok(())
    }

    fn check_stay(&mut self, now: Seconds) -> Result<()> {
        if self.neap.cluster.replicas <= self.hpa.replicas {
            return Ok(());
        }
        let sides = Sides {
            hpa: &self.hpa,
            neap: &self.neap.cluster,
            now,
            is_early: false,
            equal_at: self.equal_at,
        };
        let leeway = Leeway::of(Rule::UnclearFall, self.controller, &sides)?;
        let has_unread = self.neap.scene.has_unread();
        if has_unread
            || leeway.may_fail
            || leeway
                .range
                .is_none_or(|range| *range.end() > self.hpa.replicas)
        {
            self.head_starts.renew_stay();
        } else {
            self.head_starts
                .check_stay(self.world.manifest(now), &self.neap.scene, self.record);
        }
        Ok(())
    }

    fn compare(&mut self, turn: Option<Turn>, now: Seconds) -> Result<()> {
        let (neap, hpa) = (self.neap.cluster.replicas, self.hpa.replicas);
        if let Some(turn) = turn {
            trace::turn(self.record, &self.neap.cluster, turn);
        }
        if neap < hpa || (neap > hpa && self.world.pace == Pace::AtSyncs) {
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
            let seen = Question {
                replicas: turn.before,
                ..Question::about(&self.neap.cluster, now)
            };
            self.head_starts
                .check_rise(self.controller, self.world, &seen, neap, self.record)?;
        }
        Ok(())
    }
}
