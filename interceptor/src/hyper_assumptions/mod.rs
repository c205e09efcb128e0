//! What the interceptor assumes of hyper, hyper-util and h2 beyond their documentation.
//!
//! Each test states one assumption and uses none of the wrappers. Its module is named after the file in `src`, `proxy` or
//! `upstream` that relies on it. If a test fails after an upgrade, adapt that file. If the test describes something that
//! hyper lacked, the workaround can probably go.

mod harness;

use futures::FutureExt;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt, Empty};
use hyper::body::{Body as _, Frame, Incoming};

use self::harness::Event::*;
use self::harness::{
    BUFFER_LIMIT, Body, Connection, Writes, body, data, endless_body, frames, http2_exchange,
};

const GET: &str = "GET / HTTP/1.1\r\n\r\n";
const PUT: &str = "PUT / HTTP/1.1\r\ncontent-length: 2\r\n\r\n";
const CHUNKED_PUT: &str = "PUT / HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n";
const CHUNKED_OK: &str = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";

/// Returns a server that has received these pieces.
fn server(pieces: &[impl AsRef<[u8]>]) -> Connection {
    let mut server = Connection::server();
    server.receive(pieces);
    server
}

fn empty(status: u16) -> Response<Body> {
    Response::builder().status(status).body(body([])).unwrap()
}

/// Returns whether the body of the current request is complete and valid.
fn read_body(server: &mut Connection) -> bool {
    let mut collecting = server.take_request().unwrap().into_body().collect().boxed();
    let result = (0..10).find_map(|_| {
        server.run();
        (&mut collecting).now_or_never()
    });
    result.is_some_and(|result| result.is_ok())
}

fn has_failed(mut body: Incoming) -> bool {
    matches!(body.frame().now_or_never(), Some(Some(Err(_))))
}

mod input {
    use super::*;

    #[tokio::test]
    async fn hyper_util_recognises_http2_only_if_one_read_has_the_whole_preface() {
        let accepts = |preface: &[&[u8]]| {
            let pieces = [preface, &[frames::SETTINGS, frames::POST]].concat();
            server(&pieces).take_request().is_some()
        };
        assert!(accepts(&[frames::PREFACE]));
        assert!(!accepts(&[&frames::PREFACE[..18], &frames::PREFACE[18..]]));
    }
}

mod escaping {
    use super::*;

    #[test]
    fn hyper_refuses_or_drops_only_these_bytes_of_a_target() {
        for (start, expected) in [("/", b"#<>`\x80"), ("/?", b"\"#<>\x80")] {
            let is_lost = |byte: &u8| {
                let target = [start.as_bytes(), &[*byte]].concat();
                let head = [b"GET ", &target[..], b" HTTP/1.1\r\n\r\n"].concat();
                let request = server(&[head]).take_request();
                request.is_none_or(|request| request.uri().to_string().as_bytes() != target)
            };
            let lost: Vec<u8> = (b'!'..=b'~').chain([0x80]).filter(is_lost).collect();
            assert_eq!(lost, expected, "after {start}");
        }
    }
}

mod scanner {
    use super::*;

    #[test]
    fn hyper_reads_ahead_only_into_an_empty_buffer() {
        for request in [&[GET][..], &[PUT, "ab"], &[CHUNKED_PUT, "0\r\n\r\n"]] {
            let mut server = server(&[request, &["G", "E"]].concat());
            assert!(read_body(&mut server));
            server.respond(Response::new(endless_body()));
            assert_eq!(server.unread(), 1, "{request:?}");
        }
    }

    #[test]
    fn hyper_calls_the_service_before_it_reads_past_a_head() {
        for head in [GET, PUT, CHUNKED_PUT] {
            let events = server(&[head, "0"]).take_events();
            assert_eq!(events[..2], [Read(head.into()), CalledService]);
        }
    }

    #[test]
    fn hyper_ends_a_head_at_the_first_empty_line_after_the_method_even_without_cr() {
        for head in [
            GET,
            "GET / HTTP/1.1\n\n",
            "\r\n\r\nGET / HTTP/1.1\na: 1\n\r\n",
        ] {
            let (start, last_byte) = head.split_at(head.len() - 1);
            let mut server = server(&[start]);
            assert!(server.take_request().is_none(), "{head:?}");
            server.receive(&[last_byte]);
            assert!(server.take_request().is_some(), "{head:?}");
        }
    }

    #[test]
    fn hyper_ends_a_chunked_body_only_at_crlf_crlf() {
        for start in ["0", "0\r\na: 1"] {
            for end in ["\r\n\r\n", "\r\n\n", "\n\r\n", "\n\n"] {
                let is_complete = read_body(&mut server(&[CHUNKED_PUT, start, end]));
                assert_eq!(is_complete, end == "\r\n\r\n", "{start:?} {end:?}");
            }
        }
    }

    #[test]
    fn hyper_gives_an_exact_size_to_every_request_body_that_is_not_chunked() {
        let both = "PUT / HTTP/1.1\r\ncontent-length: 2\r\ntransfer-encoding: chunked\r\n\r\n";
        let sizes = [GET, PUT, CHUNKED_PUT, both].map(|head| {
            server(&[head])
                .take_request()
                .unwrap()
                .body()
                .size_hint()
                .exact()
        });
        assert_eq!(sizes, [Some(0), Some(2), None, None]);
    }

    /// hyper's `max_header_size` is exact, but the builder of hyper-util does not offer it.
    #[test]
    fn hyper_checks_max_buf_size_only_while_a_head_is_incomplete() {
        let head = format!("GET / HTTP/1.1\r\na: {}\r\n\r\n", "a".repeat(BUFFER_LIMIT));
        let accepts = |first_length| {
            let (first, second) = head.split_at(first_length);
            server(&[first, second]).take_request().is_some()
        };
        assert!(accepts(BUFFER_LIMIT - 1));
        assert!(!accepts(BUFFER_LIMIT));
    }
}

mod activity {
    use super::*;

    #[test]
    fn hyper_starts_its_timer_after_a_response_and_before_the_second_read_of_the_next_head() {
        let mut server = server(&[GET]);
        // The first request creates the timer, and the second resets it.
        for _ in 0..2 {
            server.receive(&["G", &GET[1..]]);
            assert!(!server.take_events().contains(&StartedTimer));
            server.respond(empty(204));
            let mut events = server.take_events();
            events.retain(|event| matches!(event, StartedTimer | Read(_) | CalledService));
            assert_eq!(events, [StartedTimer, Read(GET[1..].into()), CalledService]);
        }
    }

    #[test]
    fn hyper_starts_no_timer_while_a_body_is_open() {
        let mut upload = server(&[PUT, "a"]);
        upload.respond(empty(204));
        let mut download = server(&[GET]);
        download.respond(Response::new(endless_body()));
        for server in [upload, download] {
            assert!(!server.take_events().contains(&StartedTimer));
        }
    }

    #[test]
    fn hyper_times_out_a_head_only_when_its_timer_fires() {
        assert!(!server(&["GET /"]).has_ended());
    }
}

mod insertions {
    use super::*;

    #[test]
    fn hyper_cannot_send_an_informational_response() {
        let mut server = server(&[GET]);
        server.respond(empty(103));
        assert!(server.take_output().starts_with("HTTP/1.1 500"));
    }

    #[test]
    fn hyper_flushes_before_it_polls_the_handler_again() {
        let mut events = server(&[GET]).take_events();
        events.retain(|event| matches!(event, PolledHandler | Flushed));
        assert_eq!(events[..3], [PolledHandler, Flushed, PolledHandler]);
    }

    /// `raw_query` relies on it too.
    #[test]
    fn hyper_flushes_only_when_it_has_written_all_its_output() {
        let mut server = server(&[GET]);
        server.set_writes(Writes::Wait);
        server.take_events();
        server.respond(empty(204));
        assert!(!server.take_events().contains(&Flushed));
    }

    #[test]
    fn hyper_sends_trailers_only_if_both_sides_have_announced_them() {
        let sends = |te: &str, announced: &str| {
            let mut server = server(&[format!("GET / HTTP/1.1\r\nte: {te}\r\n\r\n")]);
            let trailers = HeaderMap::from_iter([("a".parse().unwrap(), 1.into())]);
            let response = Response::builder().header("trailer", announced);
            server.respond(
                response
                    .body(body([Ok(Frame::trailers(trailers))]))
                    .unwrap(),
            );
            server.take_output().contains("a: 1")
        };
        assert!(sends("trailers", "a"));
        assert!(!sends("trailers", "b") && !sends("gzip", "a"));
    }

    #[test]
    fn hyper_ends_its_next_plain_write_with_the_last_chunk_even_in_a_pipeline() {
        let mut server = server(&[GET, GET]);
        server.set_writes(Writes::Wait);
        server.respond(Response::new(body([data("ab")])));
        server.respond(empty(204));
        server.set_writes(Writes::Succeed);
        let mut events = server.take_events();
        events.retain(|event| matches!(event, Wrote(_) | WroteVectored));
        assert_eq!(
            events[0],
            Wrote(format!("{CHUNKED_OK}2\r\nab\r\n0\r\n\r\n"))
        );
    }
}

mod expectation {
    use super::*;

    #[test]
    fn hyper_sends_100_continue_after_the_first_read_of_the_body_and_ahead_of_the_response() {
        let head = "PUT / HTTP/1.1\r\nexpect: 100-continue\r\ncontent-length: 2\r\n\r\n";
        let mut server = server(&[head]);
        let mut request = server.take_request().unwrap();
        assert_eq!(server.take_output(), "");
        assert!(request.body_mut().frame().now_or_never().is_none());
        // The handler has its response at the very next poll.
        server.respond(empty(204));
        assert!(
            server
                .take_output()
                .starts_with("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 204")
        );
    }
}

/// Both `proxy::connection` and `upstream::connection`.
mod connection {
    use super::*;

    #[test]
    fn hyper_closes_the_connection_if_an_incomplete_request_body_is_dropped() {
        let mut server = server(&[PUT, "a"]);
        drop(server.take_request());
        server.respond(empty(204));
        assert!(server.has_ended());
    }

    #[test]
    fn hyper_sends_http10_after_a_response_in_http10() {
        let (mut client, mut sender) = Connection::client();
        for version in ["HTTP/1.1", "HTTP/1.0"] {
            let _response = sender.send_request(Request::new(body([])));
            client.run();
            assert!(
                client
                    .take_output()
                    .starts_with(&format!("GET / {version}"))
            );
            client.receive(&["HTTP/1.0 204 No Content\r\nconnection: keep-alive\r\n\r\n"]);
        }
    }
}

mod client {
    use super::*;

    #[test]
    fn hyper_does_not_notice_a_closed_connection_behind_an_unread_body() {
        assert!(server(&[GET, ""]).has_ended());
        assert!(!server(&[CHUNKED_PUT, "1\r\na\r\n", "1\r\nb\r\n", ""]).has_ended());
    }
}

mod batched {
    use super::*;

    #[test]
    fn hyper_tries_to_read_whenever_it_is_polled() {
        let mut server = server(&[GET]);
        server.take_events();
        server.poll_once();
        assert!(server.take_events().contains(&FoundNoInput));
    }

    #[test]
    fn hyper_drops_a_delayed_write_if_a_read_fails() {
        let mut server = server(&[GET]);
        server.set_writes(Writes::Wait);
        server.respond(Response::new(endless_body()));
        server.receive(&[""]);
        assert!(server.has_ended());
    }

    #[test]
    fn hyper_waits_for_its_last_write_even_after_a_declined_upgrade() {
        for first in [
            GET,
            "GET / HTTP/1.1\r\nupgrade: h2c\r\n\r\n",
            "CONNECT web:80 HTTP/1.1\r\n\r\n",
        ] {
            let mut server = server(&[first]);
            server.respond(empty(404));
            server.set_writes(Writes::Wait);
            server.receive(&["GET / HTTP/1.1\r\nconnection: close\r\n\r\n"]);
            server.respond(empty(204));
            server.set_writes(Writes::Succeed);
            assert!(server.take_output().contains("HTTP/1.1 204"), "{first:?}");
        }
    }

    #[test]
    fn hyper_closes_an_idle_connection_on_which_it_reads_stray_bytes() {
        let (mut client, sender) = Connection::client();
        client.receive(&["x"]);
        assert!(sender.is_closed());
    }
}

mod response_body {
    use super::*;

    #[test]
    fn hyper_drops_its_unwritten_output_if_a_body_fails() {
        let mut server = server(&[GET]);
        let failure = Err(std::io::ErrorKind::Other.into());
        server.respond(Response::new(body([data("ab"), failure])));
        assert!(server.has_ended());
        assert_eq!(server.take_output(), "");
    }

    /// Otherwise the client would take a part of a response for all of it.
    #[tokio::test(start_paused = true)]
    async fn hyper_fails_a_response_body_that_is_reset_with_no_error() {
        let request = Request::get("http://web/").body(Empty::new()).unwrap();
        let answer = [frames::STATUS_200, frames::RESET_WITH_NO_ERROR];
        assert!(has_failed(
            http2_exchange(request, &answer).await.into_body()
        ));
    }
}

mod request_body {
    use super::*;

    /// Otherwise the pod would take a part of an upload for all of it.
    #[tokio::test]
    async fn hyper_fails_a_request_body_that_is_reset_with_no_error() {
        let mut server = server(&[frames::PREFACE, frames::SETTINGS, frames::POST]);
        let request = server.take_request().unwrap();
        server.receive(&[frames::RESET_WITH_NO_ERROR]);
        assert!(has_failed(request.into_body()));
    }
}

mod raw_query {
    use super::*;

    #[test]
    fn hyper_cannot_send_these_bytes_in_a_query() {
        for byte in *b"\"<>\x80" {
            assert!(http::Uri::try_from(vec![b'/', b'?', byte]).is_err());
        }
    }

    #[test]
    fn hyper_begins_a_plain_write_with_the_request_line_and_flushes_after_the_request() {
        let (mut client, mut sender) = Connection::client();
        let _response = sender.send_request(Request::get("/a?b=%3E").body(body([])).unwrap());
        client.run();
        let mut events = client.take_events();
        events.retain(|event| *event != FoundNoInput);
        assert_eq!(
            events[..2],
            [Wrote("GET /a?b=%3E HTTP/1.1\r\n\r\n".into()), Flushed]
        );
    }
}

mod early_answer {
    use super::*;

    #[test]
    fn hyper_gives_up_at_the_first_failed_write_without_waiting_for_a_response() {
        let (mut client, mut sender) = Connection::client();
        let response = sender.send_request(Request::put("/").body(endless_body()).unwrap());
        client.set_writes(Writes::Fail);
        client.receive(&["HTTP/1.1 401 Unauthorized\r\n\r\n"]);
        assert!(response.now_or_never().unwrap().is_err());
    }
}

mod handler {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn hyper_reports_no_informational_response_in_http2() {
        let mut request = Request::get("http://web/").body(Empty::new()).unwrap();
        let (sender, reported) = std::sync::mpsc::channel();
        hyper::ext::on_informational(&mut request, move |_| sender.send(()).unwrap());
        let response = http2_exchange(request, &[frames::STATUS_100, frames::STATUS_200]).await;
        assert_eq!(response.status(), 200);
        assert!(reported.try_recv().is_err());
    }

    #[test]
    fn hyper_sends_a_get_body_of_unknown_length_only_with_transfer_encoding() {
        let sends = |request: http::request::Builder| {
            let (mut client, mut sender) = Connection::client();
            let _response = sender.send_request(request.body(body([data("ab")])).unwrap());
            client.run();
            client.take_output().contains("ab")
        };
        assert!(sends(
            Request::get("/").header("transfer-encoding", "chunked")
        ));
        assert!(!sends(Request::get("/")));
    }
}

mod framing {
    use super::*;

    #[test]
    fn hyper_passes_on_unknown_transfer_codings_and_unusual_lengths() {
        for (name, value) in [
            ("transfer-encoding", "gzip, chunked"),
            ("content-length", "045"),
        ] {
            let server = server(&[format!("PUT / HTTP/1.1\r\n{name}: {value}\r\n\r\n")]);
            assert_eq!(server.take_request().unwrap().headers()[name], value);
        }
    }
}
