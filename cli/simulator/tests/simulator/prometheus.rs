//! Range queries against a fake Prometheus server, which enforces the limit of points per query.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use jiff::Timestamp;
use neap_simulator::load::{MAX_POINTS_PER_QUERY, PrometheusError, RangeQuery, fetch_prometheus};
use neap_units::MilliValue;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::command::{assert_fails, rabbitmq, run, scaled_object};

/// Recorded requests: start, end and step in seconds, and the request head.
type Requests = Arc<Mutex<Vec<(f64, f64, f64, String)>>>;

/// Starts a server. Its metric is the second of the day, without values in the first minute of each hour.
async fn server() -> (String, Requests) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}/prefix/", listener.local_addr().unwrap());
    let requests = Requests::default();
    let recorded = requests.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, recorded.clone()));
        }
    });
    (address, requests)
}

async fn serve(mut stream: TcpStream, requests: Requests) {
    let mut head = Vec::new();
    loop {
        let mut byte = [0];
        if stream.read_exact(&mut byte).await.is_err() {
            return;
        }
        head.push(byte[0]);
        if !head.ends_with(b"\r\n\r\n") {
            continue;
        }
        let text = String::from_utf8(std::mem::take(&mut head)).unwrap();
        let (status, body) = answer(&text, &requests);
        let response = format!(
            "HTTP/1.1 {status}\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(response.as_bytes()).await.unwrap();
    }
}

fn answer(head: &str, requests: &Requests) -> (&'static str, String) {
    let target = head.split(' ').nth(1).unwrap();
    assert!(
        target.starts_with("/prefix/api/v1/query_range?"),
        "{target}"
    );
    let parameter = |name: &str| {
        let pairs = target.split_once('?').unwrap().1.split('&');
        let found = pairs
            .filter_map(|pair| pair.split_once('='))
            .find(|(key, _)| *key == name);
        found.unwrap().1.to_owned()
    };
    let number = |name: &str| parameter(name).parse::<f64>().unwrap();
    let (start, end, step) = (number("start"), number("end"), number("step"));
    requests
        .lock()
        .unwrap()
        .push((start, end, step, head.to_owned()));
    if parameter("query") == "bad" {
        let body = r#"{"status":"error","errorType":"bad_data","error":"1:1: parse error"}"#;
        return ("400 Bad Request", body.to_owned());
    }
    let points = ((end - start) / step) as i64 + 1;
    if points > MAX_POINTS_PER_QUERY {
        let body = r#"{"status":"error","error":"exceeded maximum resolution of 11,000 points per timeseries"}"#;
        return ("400 Bad Request", body.to_owned());
    }
    let values = (0..points)
        .map(|point| start + point as f64 * step)
        .filter(|at| at % 3600.0 >= 60.0);
    let values: Vec<String> = values
        .map(|at| format!("[{at},\"{}\"]", at % 86_400.0))
        .collect();
    let body = format!(
        r#"{{"status":"success","data":{{"resultType":"matrix","result":[{{"metric":{{}},"values":[{}]}}]}}}}"#,
        values.join(",")
    );
    ("200 OK", body)
}

fn range_query(address: &str, query: &str) -> RangeQuery {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    RangeQuery {
        address: address.to_owned(),
        query: query.to_owned(),
        from: "2026-10-01T00:00:00Z".parse().unwrap(),
        to: "2026-10-31T23:59:00Z".parse().unwrap(),
        step: Duration::from_secs(60),
        parameters: Vec::new(),
        headers: vec![("Authorization".to_owned(), "Bearer abc".to_owned())],
    }
}

#[tokio::test]
async fn a_month_of_minutes_is_fetched_in_five_queries() {
    let (address, requests) = server().await;
    let series = fetch_prometheus(&range_query(&address, "up"))
        .await
        .unwrap();
    let points = series.points();
    assert_eq!(points.len(), 31 * 1440);
    let at = |minute: usize| points[minute].value.map(MilliValue::as_f64);
    assert_eq!(
        (at(0), at(1), at(60), at(1439)),
        (None, Some(60.0), None, Some(86_340.0))
    );
    // The first value of the second answer is at the right index.
    assert_eq!(at(11_000), Some((11_000 * 60 % 86_400) as f64));
    let requests = requests.lock().unwrap();
    assert_eq!(requests.len(), 5);
    assert!(requests.iter().all(|request| {
        request
            .3
            .to_lowercase()
            .contains("authorization: bearer abc")
    }));
    let first: Timestamp = "2026-10-01T00:00:00Z".parse().unwrap();
    assert_eq!(
        (requests[0].0, requests[0].2),
        (first.as_second() as f64, 60.0)
    );
}

#[tokio::test]
async fn gaps_can_be_filled_with_zero() {
    let (address, _) = server().await;
    let series = fetch_prometheus(&range_query(&address, "up"))
        .await
        .unwrap()
        .with_gaps_as_zero();
    assert_eq!(series.points()[60].value, Some(MilliValue::ZERO));
}

#[tokio::test]
async fn errors_of_the_server_are_reported() {
    let (address, _) = server().await;
    let error = fetch_prometheus(&range_query(&address, "bad"))
        .await
        .unwrap_err();
    assert!(matches!(error, PrometheusError::Refused { .. }), "{error}");
    assert!(error.to_string().contains("parse error"), "{error}");
    // It refuses connections, and keeps other tests from listening on its port.
    let not_listening = tokio::net::TcpSocket::new_v4().unwrap();
    not_listening.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let free = not_listening.local_addr().unwrap();
    let error = fetch_prometheus(&range_query(&format!("http://{free}"), "up"))
        .await
        .unwrap_err();
    assert!(
        matches!(error, PrometheusError::Unreachable { .. }),
        "{error}"
    );
    let invalid = fetch_prometheus(&range_query("not a url", "up"))
        .await
        .unwrap_err();
    assert!(
        invalid
            .to_string()
            .contains("address: \"not a url\" is not allowed"),
        "{invalid}"
    );
}

#[tokio::test]
async fn the_parameters_of_the_trigger_are_sent() {
    let (address, requests) = server().await;
    let metadata = json!({
        "serverAddress": address,
        "query": "up",
        "threshold": "1000",
        "namespace": "shop",
        "queryParameters": "tenant=a",
    });
    let object = scaled_object("prometheus", metadata);
    let simulate = move || run(&object, "simulate --load prometheus --since 5m");
    tokio::task::spawn_blocking(simulate)
        .await
        .unwrap()
        .unwrap();
    let head = &requests.lock().unwrap()[0].3;
    assert!(head.contains("&namespace=shop&tenant=a "), "{head}");
}

#[test]
fn a_query_for_no_trigger_is_refused() {
    let line = "simulate --load prometheus:no-url --query rabitmq=up";
    assert_fails(&rabbitmq(5), line, "--query: \"rabitmq\" is not allowed");
}
