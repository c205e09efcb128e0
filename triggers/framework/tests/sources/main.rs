//! Triggers against recorded schedules and against servers.

#![allow(clippy::expect_used, reason = "helpers of a test fail it by panicking")]

#[path = "../fake_http/mod.rs"]
mod fake_http;

mod cluster_objects;
mod cron_robfig;
mod hosts;
mod metrics_api_http;
mod pod_metric_nginx;
mod pod_metric_presets;
mod pod_metric_servers;
mod prometheus_http;
mod rabbitmq_http;
mod tls;
