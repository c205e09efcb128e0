//! The event source of all workloads.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::Result;
use axum::extract::State;
use axum::http::Uri;
use axum::{Json, Router};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::coordinator::cluster::namespace;

/// The port is free, because the run has its own network namespace.
const ADDRESS: &str = "127.0.0.1:9800";

/// Returns the trigger of a target. The targets of a namespace share their polls.
pub(super) fn trigger(target: usize) -> Value {
    let url = format!("http://{ADDRESS}/{}", namespace(target));
    json!({"type": "metrics-api", "metadata": {"url": url, "valueLocation": "replicas", "targetValue": "1"}})
}

#[derive(Default)]
struct Demand {
    replicas: usize,
    polled_paths: HashSet<String>,
}

/// The server. It runs until the process ends.
#[derive(Clone, Default)]
pub(super) struct Source(Arc<Mutex<Demand>>);

impl Source {
    pub(super) async fn start(replicas: usize) -> Result<Self> {
        let source = Self::default();
        source.ask_for(replicas);
        let listener = TcpListener::bind(ADDRESS).await?;
        let router = Router::new().fallback(answer).with_state(source.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        Ok(source)
    }

    pub(super) fn ask_for(&self, replicas: usize) {
        self.demand().replicas = replicas;
    }

    pub(super) fn polled_namespaces(&self) -> usize {
        self.demand().polled_paths.len()
    }

    fn demand(&self) -> MutexGuard<'_, Demand> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn answer(State(source): State<Source>, uri: Uri) -> Json<Value> {
    let mut demand = source.demand();
    demand.polled_paths.insert(uri.path().to_owned());
    Json(json!({"replicas": demand.replicas}))
}
