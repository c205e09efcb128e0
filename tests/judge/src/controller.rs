//! Talks to the program in `real-hpa`. Its `protocol.go` describes the messages.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::world::{
    Cluster, Manifest, Metric, Pod, Reading, Scene, Seconds, Source, Target, World,
};

/// The input of one sync.
#[derive(Clone, Debug)]
pub(crate) struct Question {
    pub(crate) at: Seconds,
    pub(crate) manifest: Manifest,
    pub(crate) replicas: i32,
    pub(crate) scene: Scene,
    /// Whether a write of the replicas fails.
    pub(crate) is_refused: bool,
}

impl Question {
    pub(crate) fn about(cluster: &Cluster<'_>, at: Seconds) -> Self {
        Self {
            at,
            manifest: cluster.world.manifest(at).clone(),
            replicas: cluster.replicas,
            scene: cluster.scene(),
            is_refused: false,
        }
    }

    pub(crate) fn only_metric(&self, index: usize) -> Self {
        let mut question = self.clone();
        question.manifest.metrics = vec![self.manifest.metrics[index]];
        question.scene.readings = vec![question.scene.readings.swap_remove(index)];
        question
    }

    /// Replaces the metrics by one that recommends these replicas, or fails.
    pub(crate) fn recommend(&mut self, replicas: Option<i32>) {
        *self = self.only_metric(0);
        self.propose(0, replicas);
        // No value is within the tolerance of no pods.
        self.scene.status_replicas = 0;
    }

    /// Replaces one metric by a queue that needs these replicas, or fails.
    pub(crate) fn propose(&mut self, index: usize, replicas: Option<i32>) {
        self.manifest.metrics[index] = Metric {
            source: Source::External,
            target: Target::AverageValue,
            threshold: 1,
        };
        self.scene.readings[index] = replicas.map(|replicas| Reading {
            values: vec![Some(replicas.into())],
            ..Reading::default()
        });
    }
}

/// A change of the recommendations that the controller remembers.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Amendment {
    pub(crate) forget: bool,
    pub(crate) postpone_by: Seconds,
    pub(crate) limit_before: Seconds,
}

#[derive(Clone, Copy, Debug, Deserialize)]
pub(crate) struct Answer {
    pub(crate) replicas: i32,
    pub(crate) recommendation: Option<i32>,
    /// What it compares with the threshold of the first metric, if that is read per pod.
    pub(crate) average: Option<i64>,
    /// Whether at least one metric has failed.
    pub(crate) failed: bool,
    /// Whether the amendment has lowered a recommendation.
    pub(crate) limited: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Request<'a> {
    is_probe: bool,
    is_refused: bool,
    history: Amendment,
    at: Seconds,
    replicas: i32,
    status_replicas: i32,
    spec: Option<Value>,
    pods: Option<&'a [Pod]>,
    readings: &'a [Option<Reading>],
}

pub(crate) struct Controller {
    process: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    /// The last sync, and the last probe.
    last: [Option<Question>; 2],
}

impl Controller {
    pub(crate) fn start(program: &Path) -> Result<Self> {
        let mut process = Command::new(program)
            // It does one thing at a time, and has little live data.
            .envs([("GOMAXPROCS", "1"), ("GOGC", "400")])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .with_context(|| format!("cannot start {}", program.display()))?;
        Ok(Self {
            input: process.stdin.take().context("no pipe to the controller")?,
            output: BufReader::new(
                process
                    .stdout
                    .take()
                    .context("no pipe from the controller")?,
            ),
            process,
            last: [None, None],
        })
    }

    pub(crate) fn stop(mut self) -> Result<()> {
        drop(self.input);
        let status = self.process.wait()?;
        anyhow::ensure!(status.success(), "the controller ended with {status}");
        Ok(())
    }

    /// Replaces the controller by one that has never synced.
    pub(crate) fn begin(&mut self, world: &World) -> Result<()> {
        let templates: Value = world
            .templates
            .iter()
            .map(|template| template.pod_spec())
            .collect();
        self.last = [None, None];
        self.send(&json!({"templates": templates}))
    }

    pub(crate) fn sync(&mut self, question: &Question, history: Amendment) -> Result<Answer> {
        self.ask(question, history, false)
    }

    /// Makes the controller write these replicas, by its bounds. So they count for its policies, and not for its windows.
    pub(crate) fn force(
        &mut self,
        cluster: &mut Cluster<'_>,
        replicas: i32,
        now: Seconds,
    ) -> Result<()> {
        let mut question = Question::about(cluster, now);
        question.recommend(None);
        (question.manifest.min, question.manifest.max) = (replicas, replicas);
        cluster.replicas = self.sync(&question, Amendment::default())?.replicas;
        Ok(())
    }

    /// Asks a controller without a history, so that later syncs are not affected.
    pub(crate) fn probe(&mut self, question: &Question) -> Result<Answer> {
        self.ask(
            question,
            Amendment {
                forget: true,
                ..Amendment::default()
            },
            true,
        )
    }

    fn ask(&mut self, question: &Question, history: Amendment, is_probe: bool) -> Result<Answer> {
        let Question {
            manifest, scene, ..
        } = question;
        let last = self.last[usize::from(is_probe)].replace(question.clone());
        let is_new_spec = last.as_ref().is_none_or(|last| last.manifest != *manifest);
        let are_new_pods = last.is_none_or(|last| last.scene.pods != scene.pods);
        self.send(&Request {
            is_probe,
            is_refused: question.is_refused,
            history,
            at: question.at,
            replicas: question.replicas,
            status_replicas: scene.status_replicas,
            spec: is_new_spec.then(|| manifest.hpa_spec()),
            pods: are_new_pods.then_some(&scene.pods),
            readings: &scene.readings,
        })?;
        let mut line = String::new();
        self.output.read_line(&mut line)?;
        serde_json::from_str(&line).with_context(|| {
            let rest = String::from_utf8_lossy(self.output.buffer());
            format!("the controller has not answered: {line}{rest}")
        })
    }

    fn send(&mut self, message: &impl Serialize) -> Result<()> {
        let mut line = serde_json::to_vec(message)?;
        line.push(b'\n');
        self.input
            .write_all(&line)
            .context("the controller has ended")
    }
}
