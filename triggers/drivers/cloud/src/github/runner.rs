//! The `github-runner` trigger: the queued and running jobs that a self-hosted runner can take.

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use neap_connect::encoding::escape;
use neap_connect::identity::{JwtSigner, Tokens};
use neap_connect::{FieldError, Http, PollError, TlsOptions, secret_header};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin, Settings};
use reqwest::header::{ACCEPT, AUTHORIZATION, HeaderValue};
use serde::Deserialize;

use super::app::Installation;
use super::lists::{Lists, Page, rate_limit};

pub(crate) const NAME: &str = "github-runner";

const PUBLIC_API: &str = "https://api.github.com";
const DEFAULT_LABELS: [&str; 3] = ["self-hosted", "linux", "x64"];
const UNFINISHED: [&str; 2] = ["queued", "in_progress"];
/// Maximum number of unfinished runs. Each costs a request in every poll.
const MAX_RUNS: usize = 5_000;
/// GitHub ends a list of runs after this many.
const MAX_LISTED_RUNS: usize = 1_000;

const OR_ENV: &[Origin] = &[Origin::Metadata, Origin::Env];
const FIELDS: &[Field] = &[
    Field::text("githubApiURL")
        .from(OR_ENV)
        .or_default(PUBLIC_API),
    Field::text("owner").from(OR_ENV).required(),
    Field::text("runnerScope")
        .from(OR_ENV)
        .one_of(&["org", "ent", "repo"])
        .required(),
    Field::list("repos").from(OR_ENV),
    Field::list("labels").from(OR_ENV),
    Field::boolean("noDefaultLabels").from(OR_ENV),
    Field::boolean("matchUnlabeledJobsWithUnlabeledRunners").from(OR_ENV),
    Field::boolean("enableEtags").from(OR_ENV),
    Field::integer("targetWorkflowQueueLength")
        .from(OR_ENV)
        .or_default("1"),
    Field::text("personalAccessToken").from(&[Origin::Auth]),
    Field::integer("applicationID").from(OR_ENV),
    Field::integer("installationID").from(OR_ENV),
    Field::text("appKey").from(&[Origin::Auth]),
];

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    let app_fields = ["applicationID", "installationID", "appKey"];
    if app_fields.iter().any(|field| trigger.has(field)) {
        trigger.require(&app_fields, "a GitHub App requires it");
    } else {
        trigger.require(
            &["personalAccessToken"],
            "give it or appKey in the TriggerAuthentication",
        );
    }
    let metric = Metric {
        name: config.metric_name(&format!("{NAME}-{}", trigger.settings.text("owner"))),
        target: "targetWorkflowQueueLength",
        activation: None,
    };
    trigger.polled(metric, |settings| JobQueue::new(config, settings))
}

fn client(config: &TriggerConfig, settings: &Settings, api: &str) -> Result<Http, FieldError> {
    let anonymous = || {
        config
            .http_for_slow_queries(NAME, &TlsOptions::default())
            .map(|http| http.with_rate_limit(rate_limit))
    };
    let http = anonymous()?
        .with_header(
            ACCEPT,
            HeaderValue::from_static("application/vnd.github+json"),
        )
        .with_header(
            "x-github-api-version",
            HeaderValue::from_static("2022-11-28"),
        );
    if !settings.has("appKey") {
        let token = format!("Bearer {}", settings.text("personalAccessToken"));
        return Ok(http.with_header(AUTHORIZATION, secret_header("personalAccessToken", &token)?));
    }
    Ok(http.with_authorizer(Tokens::new(Installation {
        http: anonymous()?.with_max_body(128 << 10),
        url: format!(
            "{api}/app/installations/{}",
            settings.integer("installationID")
        ),
        app_id: settings.integer("applicationID"),
        signer: JwtSigner {
            field: "appKey",
            key: settings.text("appKey").to_owned(),
        },
    })))
}

struct JobQueue {
    lists: Lists,
    /// Number of requests at the same time. GitHub prefers one, but a poll of a large organisation would then time out.
    concurrency: usize,
    /// URL of the list of the owner's repositories.
    list_url: String,
    /// URL of a repository without its name.
    repository_url: String,
    /// Empty for all repositories.
    repositories: Vec<String>,
    /// The labels of the runner, in lower case.
    labels: BTreeSet<String>,
    takes_unlabeled: bool,
    target: f64,
}

#[derive(Deserialize)]
struct Repository {
    name: String,
}

#[derive(Deserialize)]
struct Runs {
    workflow_runs: Vec<Run>,
}

#[derive(Deserialize)]
struct Run {
    id: u64,
}

#[derive(Deserialize)]
struct Jobs {
    jobs: Vec<Job>,
}

#[derive(Deserialize)]
struct Job {
    #[serde(default)]
    id: u64,
    status: String,
    labels: Vec<String>,
}

impl JobQueue {
    fn new(config: &TriggerConfig, settings: &Settings) -> Result<Self, FieldError> {
        let api = settings.text("githubApiURL").trim_end_matches('/');
        let owner = escape(settings.text("owner"));
        let owners = match settings.text("runnerScope") {
            "repo" => "users",
            _ => "orgs",
        };
        let mut labels: BTreeSet<_> = settings
            .list("labels")
            .iter()
            .map(|label| label.to_lowercase())
            .collect();
        let takes_unlabeled =
            labels.is_empty() || !settings.boolean("matchUnlabeledJobsWithUnlabeledRunners");
        if !settings.boolean("noDefaultLabels") {
            labels.extend(DEFAULT_LABELS.map(str::to_owned));
        }
        Ok(Self {
            lists: Lists::new(
                client(config, settings, api)?,
                settings.boolean("enableEtags"),
            ),
            // Another server could hold a response of the maximum size in memory with each request.
            concurrency: if api == PUBLIC_API { 8 } else { 2 },
            list_url: format!("{api}/{owners}/{owner}/repos?"),
            repository_url: format!("{api}/repos/{owner}"),
            repositories: settings.list("repos").to_vec(),
            labels,
            takes_unlabeled,
            target: settings.float("targetWorkflowQueueLength"),
        })
    }

    async fn repositories(&self) -> Result<Vec<String>, PollError> {
        if !self.repositories.is_empty() {
            return Ok(self.repositories.clone());
        }
        let names = |page: Vec<Repository>| {
            page.into_iter()
                .map(|repository| Some(repository.name))
                .collect()
        };
        let all = self.lists.read(&self.list_url, names).await?;
        all.ok_or_else(|| PollError::refused(NAME, "there is no such owner in this runnerScope"))
    }

    /// Returns the paths of a repository's unfinished runs, or `None` if it does not exist or is hidden from the token.
    async fn runs(&self, repository: String) -> Result<Option<Vec<String>>, PollError> {
        let path = format!("{}/actions/runs", escape(&repository));
        let ids = |page: Runs| {
            page.workflow_runs
                .iter()
                .map(|run| Some(run.id.to_string()))
                .collect()
        };
        let mut runs = Vec::new();
        for status in UNFINISHED {
            let url = format!("{}/{path}?status={status}&", self.repository_url);
            let Some(found) = self.lists.read(&url, ids).await? else {
                return Ok(None);
            };
            runs.extend(found.iter().map(|id| format!("{path}/{id}")));
        }
        Ok(Some(runs))
    }

    /// Returns `None` if the run has been deleted, or its jobs are hidden.
    async fn count_jobs(&self, run: String) -> Result<Option<usize>, PollError> {
        let url = format!("{}/{run}/jobs?", self.repository_url);
        let ids = |page: Jobs| -> Page {
            page.jobs
                .iter()
                .map(|job| self.takes(job).then(|| job.id.to_string()))
                .collect()
        };
        Ok(self.lists.read(&url, ids).await?.map(|jobs| jobs.len()))
    }

    fn takes(&self, job: &Job) -> bool {
        UNFINISHED.contains(&job.status.as_str())
            && (self.takes_unlabeled || !job.labels.is_empty())
            && job
                .labels
                .iter()
                .all(|label| self.labels.contains(&label.to_lowercase()))
    }
}

impl Query for JobQueue {
    const USES_TARGET: bool = true;

    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        let repositories = self.repositories().await?;
        let total = repositories.len();
        if total == 0 {
            return Ok(Measured::empty().active_if(false));
        }
        // A run that starts between two requests is in both lists.
        let mut runs = BTreeSet::new();
        let (mut hidden, mut is_cut_off) = (0, false);
        let mut by_repository = stream::iter(repositories)
            .map(|repository| self.runs(repository))
            .buffer_unordered(self.concurrency);
        while let Some(found) = by_repository.try_next().await? {
            let Some(found) = found else {
                hidden += 1;
                continue;
            };
            is_cut_off |= found.len() >= MAX_LISTED_RUNS;
            runs.extend(found);
            if runs.len() > MAX_RUNS {
                return Err(PollError::invalid(
                    NAME,
                    format!("more than {MAX_RUNS} runs are unfinished"),
                ));
            }
        }
        if hidden == total {
            let reason = "no repository is found; check owner, repos, githubApiURL and the rights of the token";
            return Err(PollError::refused(NAME, reason));
        }
        let counts: Vec<Option<usize>> = stream::iter(runs)
            .map(|run| self.count_jobs(run))
            .buffer_unordered(self.concurrency)
            .try_collect()
            .await?;
        self.lists.forget_unused();
        let jobs = counts.iter().flatten().sum::<usize>() as f64;
        // The owner's list also has repositories without GitHub Actions.
        let lacks_named = hidden > 0 && !self.repositories.is_empty();
        Ok(Measured::value(jobs)
            .active_if(jobs >= self.target)
            .incomplete_if(
                lacks_named,
                "some of repos do not exist, or the token cannot see them",
            )
            .incomplete_if(
                counts.contains(&None),
                "the jobs of some runs are not found",
            )
            .incomplete_if(is_cut_off, "a repository has more runs than GitHub lists"))
    }
}
