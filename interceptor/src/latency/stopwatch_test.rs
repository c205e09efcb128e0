use bytes::Bytes;
use hyper::body::Frame;

use self::Step::*;
use super::*;

/// Finished and late requests.
const IN_TIME: (u64, u64) = (1, 0);
const LATE: (u64, u64) = (1, 1);
const UNCOUNTED: (u64, u64) = (0, 0);
const MESSAGE: &[u8] = b"\0\0\0\0\x02hi";
const OK: Step = Head(200, "content-type", "text/plain");

#[derive(Clone, Copy)]
enum Step {
    Millis(u64),
    ClientBreaks,
    ClientPauses,
    ClientSends(&'static [u8]),
    Head(u16, &'static str, &'static str),
    PodPauses,
    PodSends(&'static [u8]),
    PodBreaks,
    GrpcStatus(&'static str),
    End,
}

fn ready(frame: Frame<Bytes>) -> Polled<()> {
    Poll::Ready(Some(Ok(frame)))
}

/// Counts a request for a goal of 300 ms.
async fn count(is_grpc: bool, steps: &[Step]) -> (u64, u64) {
    let body = String::from("more follows");
    let data = |bytes: &'static [u8]| ready(Frame::data(Bytes::from_static(bytes)));
    let pending: Polled<()> = Poll::Pending;
    let mut watch = Stopwatch::start();
    let upload = watch.on_request(&body, is_grpc).unwrap();
    for step in steps {
        match *step {
            Millis(millis) => tokio::time::advance(Duration::from_millis(millis)).await,
            ClientBreaks => upload.lock().observe(&Poll::Ready(Some(Err(())))),
            ClientPauses => upload.lock().observe(&pending),
            ClientSends(bytes) => upload.lock().observe(&data(bytes)),
            Head(status, name, value) => {
                let response = Response::builder().status(status).header(name, value);
                watch.on_response(&response.body(body.clone()).unwrap());
            }
            PodPauses => watch.on_poll(&pending, &body),
            PodSends(bytes) => watch.on_poll(&data(bytes), &body),
            PodBreaks => watch.on_poll(&Poll::Ready(Some(Err(()))), &body),
            GrpcStatus(code) => {
                let mut trailers = HeaderMap::new();
                trailers.insert(GRPC_STATUS, http::HeaderValue::from_static(code));
                watch.on_poll(&ready(Frame::trailers(trailers)), &body);
            }
            End => watch.on_poll::<()>(&Poll::Ready(None), &body),
        }
    }
    let mut latencies = Latencies {
        max_latency_us: 300_000,
        ..Latencies::default()
    };
    watch.outcome().add_to(&mut latencies);
    (latencies.finished, latencies.late)
}

#[tokio::test(start_paused = true)]
async fn a_request_is_late_if_its_response_ends_after_the_goal() {
    for (millis, expected) in [(100, IN_TIME), (101, LATE)] {
        let steps = [Millis(200), OK, PodPauses, Millis(millis), PodPauses, End];
        assert_eq!(count(false, &steps).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn the_time_of_a_slow_client_is_left_out() {
    for (millis, expected) in [(300, IN_TIME), (301, LATE)] {
        let upload = [ClientPauses, Millis(900), ClientSends(b"a")];
        let download = [Millis(millis), OK, PodSends(b"a"), Millis(900), End];
        let steps = [&upload[..], &download[..]].concat();
        assert_eq!(count(false, &steps).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_that_leaves_counts_only_if_its_request_was_already_late() {
    assert_eq!(count(false, &[Millis(300)]).await, UNCOUNTED);
    assert_eq!(count(false, &[Millis(301)]).await, LATE);
    assert_eq!(
        count(false, &[OK, ClientBreaks, PodBreaks]).await,
        UNCOUNTED
    );
    let error = Head(500, "a", "b");
    assert_eq!(count(false, &[ClientBreaks, error, End]).await, UNCOUNTED);
    assert_eq!(count(false, &[error, ClientBreaks, End]).await, LATE);
    assert_eq!(count(false, &[OK, PodPauses, Millis(301)]).await, LATE);
    assert_eq!(count(false, &[ClientPauses, Millis(900)]).await, UNCOUNTED);
}

#[tokio::test(start_paused = true)]
async fn a_quick_failure_is_late() {
    for (status, expected) in [(404, IN_TIME), (429, LATE), (500, LATE)] {
        assert_eq!(count(false, &[Head(status, "a", "b"), End]).await, expected);
    }
    assert_eq!(count(false, &[OK, PodBreaks]).await, LATE);
    for (code, expected) in [("0", IN_TIME), ("5", IN_TIME), ("14", LATE)] {
        assert_eq!(count(true, &[OK, GrpcStatus(code)]).await, expected);
        let without_body = [Head(200, "grpc-status", code), End];
        assert_eq!(count(true, &without_body).await, expected);
        assert_eq!(count(false, &without_body).await, expected, "gRPC-Web");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_does_not_count_however_it_ends() {
    for head in [
        Head(101, "upgrade", "websocket"),
        Head(200, "content-type", "Text/Event-Stream; charset=utf-8"),
        Head(200, "content-type", "application/x-ndjson"),
        Head(200, "content-type", "application/connect+proto"),
    ] {
        for end in [End, PodBreaks] {
            assert_eq!(count(false, &[Millis(900), head, end]).await, UNCOUNTED);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_of_grpc_is_a_stream_if_either_side_sends_a_second_message() {
    let (ask, reply, done) = (ClientSends(MESSAGE), PodSends(MESSAGE), GrpcStatus("0"));
    for cut in 0..MESSAGE.len() {
        let (start, rest) = MESSAGE.split_at(cut);
        let steps = [ask, OK, PodSends(start), PodSends(rest), done];
        assert_eq!(count(true, &steps).await, IN_TIME);
    }
    let slow = [ask, OK, PodPauses, Millis(301), reply, done];
    assert_eq!(count(true, &slow).await, LATE);
    assert_eq!(count(true, &[ask, OK, reply, reply, done]).await, UNCOUNTED);
    assert_eq!(count(true, &[ask, ask, OK, reply, done]).await, UNCOUNTED);
    let still_open = [ask, ClientPauses, Millis(900), OK, reply, done];
    assert_eq!(count(true, &still_open).await, UNCOUNTED);
    let idle_watch = [ask, OK, reply, PodPauses, Millis(900)];
    assert_eq!(count(true, &idle_watch).await, UNCOUNTED);
}

#[tokio::test(start_paused = true)]
async fn the_status_429_is_also_counted_by_itself() {
    let mut latencies = Latencies::default();
    for status in [StatusCode::TOO_MANY_REQUESTS, StatusCode::BAD_GATEWAY] {
        let mut watch = Stopwatch::start();
        watch.on_status(status);
        watch.outcome().add_to(&mut latencies);
    }
    assert_eq!((latencies.late, latencies.throttled), (2, 1));
}
