//! Ports, paths and queries for well-known servers.
//!
//! A query counts the requests that run and those that wait. Waiting requests alone are 0 whenever there are enough
//! replicas, which would scale the target down. It has a default only if an idle server may lack the series.

/// The path that is read unless a trigger or its preset has another one.
pub(super) const DEFAULT_PATH: &str = "/metrics";

/// What `preset` stands for in a `pod-metric` trigger.
#[derive(Debug, PartialEq, Eq)]
pub struct Preset {
    /// The value of `preset`.
    pub name: &'static str,
    /// The port on which the server or its exporter has its metrics by default.
    pub port: u16,
    /// Their path. A query string leaves out series that `query` does not need.
    pub path: &'static str,
    /// Gives the value of the trigger.
    pub query: &'static str,
    /// `waitingQuery` and `completedQuery`, if the server shows its queue.
    pub queue: Option<[&'static str; 2]>,
}

impl Preset {
    /// Returns the path with all series, which other queries may need.
    #[must_use]
    pub fn unfiltered_path(&self) -> &'static str {
        self.path
            .split_once('?')
            .map_or(self.path, |(path, _)| path)
    }
}

/// All presets.
pub const POD_METRIC_PRESETS: &[Preset] = &[
    // With several API servers, the gauges appear with the first request. The counter shows that it is vLLM.
    Preset {
        name: "vllm",
        port: 8000,
        path: DEFAULT_PATH,
        query: "sum(vllm:num_requests_running) + sum(vllm:num_requests_waiting) or 0 * sum(vllm:request_success_total)",
        queue: Some([
            "sum(vllm:num_requests_waiting) or 0 * sum(vllm:request_success_total)",
            "sum(rate(vllm:request_success_total[5s])) or vector(0)",
        ]),
    },
    // Only data-parallel ranks have requests of their own; other ranks repeat them. The series for each priority are
    // parts of one for all priorities. So the largest series of a data-parallel rank is its total.
    // Separate prefill and decode servers have two more queues each: requests wait in one for space in the cache, and
    // run in the other while their cache is transferred. A server has one role, and the queues of the other role are 0.
    Preset {
        name: "sglang",
        port: 30000,
        path: DEFAULT_PATH,
        query: concat!(
            r#"sum(max by (pod, dp_rank) ({__name__=~"sglang[:_]num_running_reqs"}))"#,
            r#" + sum(max by (pod, dp_rank) ({__name__=~"sglang[:_]num_queue_reqs"}))"#,
            r#" + (sum(max by (pod, dp_rank) ({__name__=~"sglang[:_]num_(decode_prealloc|prefill_prealloc|prefill_bootstrap)_queue_reqs"})) or vector(0))"#,
            r#" + (sum(max by (pod, dp_rank) ({__name__=~"sglang[:_]num_(decode_transfer|prefill_inflight)_queue_reqs"})) or vector(0))"#,
        ),
        queue: Some([
            concat!(
                r#"sum(max by (pod, dp_rank) ({__name__=~"sglang[:_]num_queue_reqs"}))"#,
                r#" + (sum(max by (pod, dp_rank) ({__name__=~"sglang[:_]num_(decode_prealloc|prefill_prealloc|prefill_bootstrap)_queue_reqs"})) or vector(0))"#,
            ),
            r#"sum(rate({__name__=~"sglang[:_]num_requests_total"}[5s])) or vector(0)"#,
        ]),
    },
    // Each series appears when it is first set.
    Preset {
        name: "tgi",
        port: 80,
        path: DEFAULT_PATH,
        query: "(sum(tgi_batch_current_size) or vector(0)) + (sum(tgi_queue_size) or vector(0))",
        queue: Some([
            "sum(tgi_queue_size) or vector(0)",
            "sum(rate(tgi_request_success[5s])) or vector(0)",
        ]),
    },
    // No gauge has the running requests. Their mean number is the time that they took per second (Little's law).
    // An ensemble has the same series and labels as a model, and its time includes that of its steps. Only a tag in its
    // configuration can mark it. A request then waits and runs in the steps, and is finished in the ensemble.
    Preset {
        name: "triton",
        port: 8002,
        path: DEFAULT_PATH,
        query: concat!(
            "sum(nv_inference_pending_request_count)",
            r#" + (sum(rate(nv_inference_request_duration_us{_kind!="ensemble"}[10s]))"#,
            r#" - sum(rate(nv_inference_queue_duration_us{_kind!="ensemble"}[10s]))) / 1e6"#,
        ),
        queue: Some([
            "sum(nv_inference_pending_request_count)",
            concat!(
                r#"sum(sum by (pod) (rate(nv_inference_request_success{_kind="ensemble"}[5s])) > 0"#,
                " or sum by (pod) (rate(nv_inference_request_success[5s])))",
            ),
        ]),
    },
    // The scrape is a request of the admin listener. `usedonly` would hide the gauge until the first request, and an
    // idle pod could not be told from one without a listener. What follows a dot in a `stat_prefix` is part of the name.
    Preset {
        name: "envoy",
        port: 9901,
        path: "/stats/prometheus?filter=downstream_rq_active",
        query: r#"sum({__name__=~"envoy_http_(.+_)?downstream_rq_active",envoy_http_conn_manager_prefix!="admin"})"#,
        queue: None,
    },
    // By default a sidecar has no gauge of its requests. The counter appears with the first request, and with
    // `reporter="source"` it counts the pod's own calls.
    Preset {
        name: "istio",
        port: 15090,
        path: "/stats/prometheus?usedonly&filter=istio_requests_total",
        query: r#"sum(rate(istio_requests_total{reporter="destination"}[5s])) or vector(0)"#,
        queue: None,
    },
    // `nginx_connections_active` includes idle connections. The exporter's request is one that nginx is answering.
    Preset {
        name: "nginx",
        port: 9113,
        path: DEFAULT_PATH,
        query: "sum(nginx_connections_reading) + sum(clamp_min(nginx_connections_writing - 1, 0))",
        queue: None,
    },
    // This equals `puma_busy_threads`, which includes the backlog, and which older versions lack. Before Puma 7 most
    // requests wait in the kernel, so the backlog does not describe the queue.
    Preset {
        name: "puma",
        port: 9394,
        path: DEFAULT_PATH,
        query: "sum(puma_max_threads) - sum(puma_pool_capacity) + sum(puma_backlog)",
        queue: None,
    },
    // Every pod reports the gauges of the whole installation. A queue has none before its first job.
    Preset {
        name: "sidekiq",
        port: 9394,
        path: DEFAULT_PATH,
        query: "max(sidekiq_active_workers_count) + (sum(max by (queue) (sidekiq_jobs_waiting_count)) or vector(0))",
        queue: Some([
            "sum(max by (queue) (sidekiq_jobs_waiting_count)) or vector(0)",
            "sum(rate(sidekiq_jobs_executed_total[5s])) or vector(0)",
        ]),
    },
    // A process of each pool answers the exporter. That request waits like any other, so a long queue is not seen.
    Preset {
        name: "php-fpm",
        port: 9253,
        path: DEFAULT_PATH,
        query: "sum(clamp_min(phpfpm_active_processes - 1, 0)) + sum(phpfpm_listen_queue)",
        queue: None,
    },
    // The suffix depends on Micrometer's version and on histograms. There is no default: a pod that has had no request
    // yet looks like a busy one that does not count them.
    Preset {
        name: "spring-boot",
        port: 8080,
        path: "/actuator/prometheus",
        query: concat!(
            // On the main port the scrape is active too. Only finished requests have their URI.
            r#"sum(clamp_min(sum by (pod) ({__name__=~"http_server_requests_active_seconds_(count|gcount|active_count)"})"#,
            r#" - group by (pod) (http_server_requests_seconds_count{outcome="SUCCESS",uri=~".*/actuator/prometheus"}), 0)"#,
            // On a management port it is not.
            r#" or sum by (pod) ({__name__=~"http_server_requests_active_seconds_(count|gcount|active_count)"}))"#,
        ),
        queue: None,
    },
];

/// Returns the preset with this name.
#[must_use]
pub fn pod_metric_preset(name: &str) -> Option<&'static Preset> {
    POD_METRIC_PRESETS.iter().find(|preset| preset.name == name)
}

/// Returns whether a pod's `path` may be read without its annotation.
#[must_use]
pub fn is_usual_path(path: &str) -> bool {
    let mut presets = POD_METRIC_PRESETS.iter();
    path == DEFAULT_PATH
        || presets.any(|preset| [preset.path, preset.unfiltered_path()].contains(&path))
}
