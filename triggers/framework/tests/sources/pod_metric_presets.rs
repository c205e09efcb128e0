//! The queries of the presets of `pod-metric`, on samples in the shape of each server's answer.

use std::sync::Arc;

use neap_exposition::{Filter, Reader, Scrape};
use neap_promql::{PodScrapes, Query};
use neap_triggers::{POD_METRIC_PRESETS, Preset, pod_metric_preset};

/// The samples are scraped once per second for so long.
const SECONDS: i64 = 12;

fn preset(name: &str) -> &'static Preset {
    pod_metric_preset(name).expect(name)
}

/// Evaluates `query` on one answer for each pod. A value `N/s` is a counter that grows by N per second.
/// Returns `None` if a pod would be unread.
pub(crate) fn value(query: &str, answers: &[&str]) -> Option<f64> {
    let query = Query::parse(query).expect(query);
    let filter = Arc::new(Filter::new(query.selection()).expect("a valid selection"));
    let scrape = |answer: &str, second: i64| {
        let mut reader = Reader::new(vec![(filter.clone(), 100)]);
        for line in answer.lines().map(str::trim) {
            let line = match line
                .strip_suffix("/s")
                .and_then(|line| line.rsplit_once(' '))
            {
                Some((series, rate)) => format!(
                    "{series} {}\n",
                    rate.parse::<i64>().expect(line) * (100 + second)
                ),
                None => format!("{line}\n"),
            };
            reader.feed(line.as_bytes()).expect(&line);
        }
        let selected = reader
            .finish()
            .expect(answer)
            .remove(0)
            .expect("few series");
        Scrape {
            at_ms: second * 1_000,
            series: selected.series.into(),
            values: selected.values.into(),
        }
    };
    let history = |answer| (0..SECONDS).map(|second| scrape(answer, second)).collect();
    let histories: Vec<Vec<Scrape>> = answers.iter().copied().map(history).collect();
    if histories.iter().any(|pod| query.lacks_series(&pod[0])) {
        return None;
    }
    let pods = ["a", "b"].into_iter().zip(&histories);
    let pods: Vec<_> = pods
        .map(|(name, scrapes)| PodScrapes {
            name,
            namespace: "shop",
            scrapes,
        })
        .collect();
    let mut steps = u64::MAX;
    let result = query.evaluate(&pods, &mut steps).expect("a result");
    assert!(result.len() <= 1, "{result:?}");
    result.first().map(|only| (only.value * 1e6).round() / 1e6)
}

fn load(name: &str, answers: &[&str]) -> Option<f64> {
    value(preset(name).query, answers)
}

/// Returns the requests that wait, and those that are finished per second.
fn queue(name: &str, answers: &[&str]) -> [f64; 2] {
    let queries = preset(name).queue.expect(name);
    queries.map(|query| value(query, answers).expect(query))
}

#[test]
fn only_servers_whose_series_appear_late_are_idle_without_them() {
    for preset in POD_METRIC_PRESETS {
        let idle = ["tgi", "istio"].contains(&preset.name).then_some(0.0);
        assert_eq!(value(preset.query, &["up 0"]), idle, "{}", preset.name);
    }
}

#[test]
fn vllm_counts_running_and_waiting_requests_of_all_engines() {
    let pod = r#"vllm:num_requests_running{engine="0",model_name="m"} 3.0
        vllm:num_requests_running{engine="1",model_name="m"} 2.0
        vllm:num_requests_waiting{engine="0",model_name="m"} 4.0
        vllm:num_requests_waiting{engine="1",model_name="m"} 0.0
        vllm:request_success_total{engine="0",finished_reason="stop",model_name="m"} 5/s
        vllm:request_success_total{engine="0",finished_reason="length",model_name="m"} 1/s"#;
    assert_eq!(load("vllm", &[pod, pod]), Some(18.0));
    assert_eq!(queue("vllm", &[pod, pod]), [8.0, 12.0]);
    let unused = r#"vllm:request_success_total{finished_reason="stop"} 0"#;
    assert_eq!(load("vllm", &[unused]), Some(0.0));
    assert_eq!(load("vllm", &[pod, unused]), Some(9.0));
}

#[test]
fn sglang_counts_each_request_once_in_both_spellings() {
    let repeated = r#"sglang:num_running_reqs{tp_rank="0",priority=""} 5
        sglang:num_running_reqs{tp_rank="0",priority="1"} 2
        sglang:num_running_reqs{tp_rank="0",priority="2"} 3
        sglang:num_running_reqs{tp_rank="1",priority=""} 5
        sglang:num_queue_reqs{tp_rank="0",priority=""} 1
        sglang:num_queue_reqs{tp_rank="1",priority=""} 1
        sglang:num_requests_total{model_name="m"} 2/s"#;
    let data_parallel = r#"sglang_num_running_reqs{dp_rank="0",tp_rank="0"} 10
        sglang_num_running_reqs{dp_rank="1",tp_rank="1"} 20
        sglang_num_queue_reqs{dp_rank="0",tp_rank="0"} 100
        sglang_num_queue_reqs{dp_rank="1",tp_rank="1"} 200
        sglang_num_requests_total{model_name="m"} 3/s"#;
    assert_eq!(load("sglang", &[repeated, repeated]), Some(12.0));
    assert_eq!(load("sglang", &[repeated, data_parallel]), Some(336.0));
    assert_eq!(queue("sglang", &[repeated, data_parallel]), [301.0, 5.0]);
}

#[test]
fn sglang_counts_the_queues_of_separate_prefill_and_decode_servers() {
    let decode = r#"sglang:num_running_reqs 1
        sglang:num_queue_reqs 0
        sglang:num_decode_prealloc_queue_reqs{priority=""} 300
        sglang:num_decode_prealloc_queue_reqs{priority="1"} 200
        sglang:num_decode_transfer_queue_reqs 20
        sglang:num_prefill_bootstrap_queue_reqs 0
        sglang:num_prefill_inflight_queue_reqs 0"#;
    let prefill = "sglang:num_running_reqs 1
        sglang:num_queue_reqs 0
        sglang:num_decode_prealloc_queue_reqs 0
        sglang:num_decode_transfer_queue_reqs 0
        sglang:num_prefill_bootstrap_queue_reqs 300
        sglang:num_prefill_inflight_queue_reqs 20";
    let older_prefill = prefill.replace("bootstrap", "prealloc");
    for pod in [decode, prefill, &older_prefill] {
        assert_eq!(load("sglang", &[pod, pod]), Some(642.0), "{pod}");
        assert_eq!(queue("sglang", &[pod, pod]), [600.0, 0.0], "{pod}");
    }
}

#[test]
fn tgi_has_a_value_while_some_series_are_missing() {
    let busy = "tgi_queue_size 7\ntgi_batch_current_size 4\ntgi_request_success 2/s";
    assert_eq!(load("tgi", &[busy, ""]), Some(11.0));
    assert_eq!(load("tgi", &["tgi_queue_size 1"]), Some(1.0));
    assert_eq!(queue("tgi", &[busy, ""]), [7.0, 2.0]);
    assert_eq!(queue("tgi", &[""]), [0.0, 0.0]);
}

#[test]
fn triton_gets_the_running_requests_from_their_time() {
    let pod = r#"nv_inference_pending_request_count{model="m",version="1"} 6
        nv_inference_request_duration_us{model="m",version="1"} 8000000/s
        nv_inference_queue_duration_us{model="m",version="1"} 6000000/s
        nv_inference_request_success{model="m",version="1"} 40/s"#;
    assert_eq!(load("triton", &[pod]), Some(8.0));
    assert_eq!(queue("triton", &[pod]), [6.0, 40.0]);
}

#[test]
fn triton_counts_a_request_of_a_marked_ensemble_once() {
    let model = |labels: &str, pending, [request, queue]: [u32; 2]| {
        format!(
            "nv_inference_pending_request_count{{{labels}}} {pending}
            nv_inference_request_duration_us{{{labels}}} {request}000000/s
            nv_inference_queue_duration_us{{{labels}}} {queue}000000/s
            nv_inference_request_success{{{labels}}} 40/s\n"
        )
    };
    let plain = model(r#"model="first""#, 0, [1, 0]);
    let steps = plain.clone() + &model(r#"model="second""#, 6, [8, 6]);
    let marked = steps.clone() + &model(r#"_kind="ensemble",model="both""#, 0, [9, 0]);
    assert_eq!(load("triton", &[&marked]), Some(9.0));
    assert_eq!(queue("triton", &[&marked, &plain]), [6.0, 80.0]);
    let unmarked = steps + &model(r#"model="both""#, 0, [9, 0]);
    assert_eq!(load("triton", &[&unmarked]), Some(18.0));
}

#[test]
fn envoy_leaves_out_its_admin_listener() {
    let pod = r#"envoy_http_downstream_rq_active{envoy_http_conn_manager_prefix="admin"} 1
        envoy_http_downstream_rq_active{envoy_http_conn_manager_prefix="ingress"} 7
        envoy_http_v1_downstream_rq_active{envoy_http_conn_manager_prefix="api"} 2"#;
    assert_eq!(load("envoy", &[pod, pod]), Some(18.0));
}

#[test]
fn istio_counts_the_requests_that_a_pod_receives() {
    let pod = r#"istio_requests_total{reporter="destination",response_code="200"} 30/s
        istio_requests_total{reporter="destination",response_code="503"} 2/s
        istio_requests_total{reporter="source",response_code="200"} 90/s"#;
    assert_eq!(load("istio", &[pod, ""]), Some(32.0));
}

#[test]
fn puma_counts_the_backlog_of_each_worker_once() {
    let pod = r#"puma_max_threads{index="0"} 5
        puma_max_threads{index="1"} 5
        puma_pool_capacity{index="0"} 0
        puma_pool_capacity{index="1"} 3
        puma_backlog{index="0"} 4
        puma_backlog{index="1"} 0
        puma_busy_threads{index="0"} 9
        puma_busy_threads{index="1"} 2"#;
    assert_eq!(load("puma", &[pod]), Some(11.0));
}

#[test]
fn sidekiq_counts_the_global_gauges_once() {
    let pod = r#"sidekiq_active_workers_count 10
        sidekiq_jobs_waiting_count{queue="default"} 30
        sidekiq_jobs_waiting_count{queue="mail"} 2
        sidekiq_jobs_executed_total{queue="mail",worker="Send"} 4/s"#;
    assert_eq!(load("sidekiq", &[pod, pod]), Some(42.0));
    assert_eq!(queue("sidekiq", &[pod, pod]), [32.0, 8.0]);
    assert_eq!(
        load("sidekiq", &["sidekiq_active_workers_count 0"]),
        Some(0.0)
    );
}

#[test]
fn the_scrape_is_not_counted_as_work() {
    let nginx = |writing| {
        format!(
            "nginx_connections_active 50\nnginx_connections_reading 0\nnginx_connections_writing {writing}"
        )
    };
    assert_eq!(load("nginx", &[&nginx(1), &nginx(4)]), Some(3.0));

    let pools = r#"phpfpm_active_processes{pool="www"} 5
        phpfpm_active_processes{pool="admin"} 1
        phpfpm_listen_queue{pool="www"} 2
        phpfpm_listen_queue{pool="admin"} 0"#;
    assert_eq!(load("php-fpm", &[pools, pools]), Some(12.0));
}

#[test]
fn spring_boot_leaves_out_the_scrape_only_on_the_main_port() {
    let scraped =
        r#"http_server_requests_seconds_count{outcome="SUCCESS",uri="/actuator/prometheus"} 9"#;
    for suffix in ["count", "gcount", "active_count"] {
        let active = |method, count| {
            format!(
                "http_server_requests_active_seconds_{suffix}{{method=\"{method}\",uri=\"UNKNOWN\",}} {count}\n"
            )
        };
        let management = active("GET", 3) + &active("POST", 4);
        let (idle, busy) = (active("GET", 1) + scraped, management.clone() + scraped);
        assert_eq!(load("spring-boot", &[&idle, &busy]), Some(6.0), "{suffix}");
        assert_eq!(load("spring-boot", &[&management, &busy]), Some(13.0));
    }
}

#[test]
fn spring_boot_is_unread_if_it_does_not_count_active_requests() {
    let counting = "http_server_requests_active_seconds_count 1\n";
    let finished =
        |uri| format!(r#"http_server_requests_seconds_count{{outcome="SUCCESS",uri="{uri}"}} 9"#);
    let unused = "jvm_compilation_time_ms_total 900".to_owned();
    for pod in [unused, finished("/cart"), finished("/actuator/prometheus")] {
        assert_eq!(load("spring-boot", &[counting, &pod]), None, "{pod}");
    }
    let with_own_route = counting.to_owned() + &finished("/shop/metrics");
    assert_eq!(load("spring-boot", &[&with_own_route]), Some(1.0));
}
