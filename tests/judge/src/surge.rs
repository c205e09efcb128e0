//! The rules by which surge pods and canaries add no replicas, as inputs for the controller.

use anyhow::Result;

use crate::controller::{Answer, Controller, Question};
use crate::rule::Rule;
use crate::world::Reading;

/// Returns the rules that change what a metric proposes.
pub(crate) fn amend(controller: &mut Controller, question: &mut Question) -> Result<Vec<Rule>> {
    let (replicas, mut rules) = (question.replicas, Vec::new());
    let has_more_pods = replicas > 0 && question.scene.pods.len() > replicas as usize;
    for (index, metric) in question.manifest.metrics.clone().into_iter().enumerate() {
        if metric.is_memory_or_value() {
            if has_more_pods {
                let alone = question.only_metric(index);
                let answer = controller.probe(&alone)?;
                if answer.recommendation > Some(replicas) && !is_above_target(&alone, answer) {
                    question.propose(index, Some(replicas));
                    rules.push(Rule::BelowTarget);
                }
            }
        } else if metric.is_total() && question.scene.status_replicas != replicas {
            let mut alone = question.only_metric(index);
            let by_status = controller.probe(&alone)?.recommendation;
            alone.scene.status_replicas = replicas;
            if controller.probe(&alone)?.recommendation != by_status {
                rules.push(Rule::SpecReplicas);
            }
        }
    }
    question.scene.status_replicas = replicas;
    Ok(rules)
}

/// Returns the controller's recommendation under these rules.
pub(crate) fn recommendation(
    controller: &mut Controller,
    mut question: Question,
) -> Result<Option<i32>> {
    question.scene.status_replicas = question.replicas;
    amend(controller, &mut question)?;
    Ok(controller.probe(&question)?.recommendation)
}

/// For a question with one metric, and its answer.
pub(crate) fn is_above_target(question: &Question, answer: Answer) -> bool {
    let total = question.scene.readings[0].as_ref().map(Reading::total);
    answer.average.or(total) > Some(question.manifest.metrics[0].threshold)
}
