//! Triggers against recorded schedules and against servers.

#![allow(clippy::unwrap_used, clippy::expect_used)] // clippy does not treat helper functions as tests

mod fake_http;
mod fuzz_corpus;
mod keda_metadata;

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
