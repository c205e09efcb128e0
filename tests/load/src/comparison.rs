//! KEDA with Prometheus and Neap, on the same metrics of pods. tests/load/keda-prometheus.sh installs them in turn.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use neap_e2e::{Bed, Workload, ready_if, until};
use serde_json::{Value, json};

/// Port of the fake LLM server.
pub const LLM_PORT: u16 = 8000;
/// Time limit for each step of the preparation.
pub const SETUP_TIMEOUT: Duration = Duration::from_secs(150);

/// The autoscaler that is installed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Autoscaler {
    /// KEDA, with the URL of a Prometheus that scrapes the namespace `keda-prometheus`.
    Keda(String),
    /// Neap.
    Neap,
}

impl Autoscaler {
    /// Reads the argument `keda` or `neap`. KEDA's Prometheus is given by the variable `PROMETHEUS`.
    ///
    /// # Errors
    /// The name is another one, or the variable is not set.
    pub fn named(name: &str) -> Result<Self> {
        match name {
            "keda" => Ok(Self::Keda(
                std::env::var("PROMETHEUS").context("PROMETHEUS is not set")?,
            )),
            "neap" => Ok(Self::Neap),
            _ => bail!("the autoscaler is {name:?}; allowed are keda and neap"),
        }
    }

    /// Returns the name of its namespace, which also begins the names of its figures.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Keda(_) => "keda-prometheus",
            Self::Neap => "neap",
        }
    }

    /// Returns a trigger for `query`. Neap reads the pods that `selector` selects, or else those of the target.
    #[must_use]
    pub fn trigger(&self, query: &str, threshold: u32, selector: Option<&str>) -> Value {
        let mut metadata = json!({"query": query, "threshold": threshold.to_string()});
        if let Self::Keda(prometheus) = self {
            metadata["serverAddress"] = json!(prometheus);
            return json!({"type": "prometheus", "metadata": metadata});
        }
        metadata["port"] = json!(LLM_PORT.to_string());
        if let Some(selector) = selector {
            metadata["podSelector"] = json!(selector);
        }
        json!({"type": "pod-metric", "metadata": metadata})
    }

    /// Waits until Prometheus, if there is one, has scraped this number of pods.
    ///
    /// # Errors
    /// That takes longer than [`SETUP_TIMEOUT`].
    pub async fn await_scraped(&self, pods: usize) -> Result<()> {
        let Self::Keda(prometheus) = self else {
            return Ok(());
        };
        let url = format!("{prometheus}/api/v1/query?query=sum(up)");
        let http = reqwest::Client::builder().no_proxy().build()?;
        until("scrapes of all pods", SETUP_TIMEOUT, || async {
            let answer: Value = http.get(&url).send().await?.json().await?;
            ready_if(answer, |answer| {
                answer["data"]["result"][0]["value"][1].as_str() == Some(&pods.to_string())
            })
        })
        .await?;
        Ok(())
    }
}

/// Creates a Deployment of fake LLM servers with these options of `neap-workload llm`, and waits for its pods.
///
/// # Errors
/// The API server refuses it, or the pods do not become ready.
pub async fn start_llm(
    bed: &Bed,
    namespace: &str,
    name: &str,
    replicas: i32,
    options: &[&str],
) -> Result<()> {
    let mut object = Workload {
        name,
        kind: "Deployment",
        args: &[&["llm"], options].concat(),
        replicas,
        cpu_request: None,
    }
    .object();
    let container = &mut object["spec"]["template"]["spec"]["containers"][0];
    container["ports"] = json!([{"name": "http", "containerPort": LLM_PORT}]);
    container["readinessProbe"] = json!({
        "httpGet": {"path": "/health", "port": "http"}, "periodSeconds": 1, "timeoutSeconds": 5,
    });
    bed.apply(namespace, &object).await?;
    bed.await_ready("Deployment", namespace, name, SETUP_TIMEOUT)
        .await
}
