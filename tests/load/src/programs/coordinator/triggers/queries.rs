//! Which target has which query.

use serde_json::{Value, json};

use crate::coordinator::cluster::TARGETS_PER_NAMESPACE;

/// The result of every query.
pub(super) const JOBS: usize = 2;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Postgresql,
    Redis,
    Kafka,
}

impl Source {
    pub(super) const ALL: [Self; 3] = [Self::Postgresql, Self::Redis, Self::Kafka];

    pub(super) fn of(query: usize) -> Self {
        Self::ALL[query % Self::ALL.len()]
    }

    pub(super) fn port(self) -> u16 {
        match self {
            Self::Postgresql => 5_432,
            Self::Redis => 6_379,
            Self::Kafka => 9_092,
        }
    }

    pub(super) fn relay_port(self) -> u16 {
        self.port() + 10_000
    }

    pub(super) fn relay_address(self) -> String {
        format!("127.0.0.1:{}", self.relay_port())
    }

    /// Whether this is the request that a query sends exactly once.
    pub(super) fn is_query(self, request: &[u8]) -> bool {
        const OFFSET_FETCH: u8 = 9;
        match self {
            Self::Postgresql => request.starts_with(b"Q"),
            Self::Redis => request.starts_with(b"*2\r\n$4\r\nLLEN"),
            Self::Kafka => matches!(request, [_, _, _, _, 0, OFFSET_FETCH, ..]),
        }
    }
}

/// Namespaces have two and three queries in turn, which makes 20 targets per query. No query is in two namespaces: they
/// would not share its polls, because each has its own connections.
pub(super) fn query_of(target: usize) -> usize {
    let namespace = target / TARGETS_PER_NAMESPACE;
    namespace * 5 / 2 + target % (2 + namespace % 2)
}

/// Returns the trigger of a target. It asks for one replica per job.
pub(super) fn polled_trigger(target: usize) -> Value {
    let query = query_of(target);
    let source = Source::of(query);
    match source {
        Source::Postgresql => json!({"type": "postgresql", "metadata": {
            "host": "127.0.0.1", "port": source.relay_port().to_string(), "userName": "neap", "dbName": "postgres",
            "sslmode": "disable", "query": format!("SELECT count(*) FROM jobs WHERE queue = {query}"), "targetQueryValue": "1",
        }}),
        Source::Redis => json!({"type": "redis", "metadata": {
            "address": source.relay_address(), "listName": format!("jobs-{query}"), "listLength": "1",
        }}),
        Source::Kafka => json!({"type": "kafka", "metadata": {
            "bootstrapServers": source.relay_address(), "topic": "jobs", "consumerGroup": format!("group-{query}"),
            "lagThreshold": "1", "allowIdleConsumers": "true",
        }}),
    }
}
