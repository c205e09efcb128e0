//! Holds the simulator's own HPA against the controller. No rule applies: they must agree at every sync.

use anyhow::Result;
use neap_simulator::ReferenceHpa;

use crate::controller::{Amendment, Controller, Question};
use crate::inputs::{observe, specs, timestamp};
use crate::record::Record;
use crate::trace;
use crate::world::{Cluster, DURATION, Event, SYNC_PERIOD, World};

pub(crate) fn run(world: &World, controller: &mut Controller, record: &mut Record) -> Result<()> {
    controller.begin(world)?;
    let specs = specs(world)?;
    let (mut cluster, mut reference) = (Cluster::new(world), ReferenceHpa::new(&specs[0]));
    for now in (0..DURATION).step_by(world.pace.step() as usize) {
        record.now = now;
        for (event, until) in world.events_from(now) {
            trace::event(record, world, event, until);
            match event {
                Event::ManualScale(to) => cluster.replicas = to,
                Event::Edit => reference.edit(&specs[world.version(now)]),
                _ => {}
            }
        }
        cluster.advance(now);
        if now % SYNC_PERIOD != 0 {
            continue;
        }
        let mut question = Question::about(&cluster, now);
        // The simulator does not have the feature gate HPAScaleToZero.
        question.manifest.min = question.manifest.min.max(1);
        let answer = controller.sync(&question, Amendment::default())?;
        trace::sync(record, &cluster, answer);
        let replicas = observe(world, &question.scene, cluster.replicas, now, |seen| {
            reference.sync(&seen, timestamp(now))
        });
        if replicas != answer.replicas {
            record.differ(format!(
                "the simulator's HPA sets {replicas} replicas, and the controller {}",
                answer.replicas
            ));
        }
        cluster.replicas = answer.replicas;
        record.syncs += 1;
    }
    Ok(())
}
