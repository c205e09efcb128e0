//! Fuzzes the text that pods expose.
#![no_main]

#[path = "../src/pod_metrics.rs"]
#[allow(dead_code, reason = "each program runs one target")]
mod pod_metrics;

libfuzzer_sys::fuzz_target!(|data: &[u8]| pod_metrics::exposition(data));
