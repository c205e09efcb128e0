//! Which reads and writes are delayed.

use futures::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Join};

use super::*;

type Stream = Batched<Join<&'static [u8], Vec<u8>>>;

/// Returns the connection of a GET request, on a busy thread.
fn stream() -> Stream {
    WAS_BUSY.set(true);
    let stream = Batched::new(
        tokio::io::join(&b"abcdefghijklmnop"[..], Vec::new()),
        Arc::default(),
    );
    stream.batching.on_request(&Request::new(String::new()));
    stream
}

/// Writes `length` bytes. Returns whether that took a second poll.
fn delays_write(stream: &mut Stream, length: usize) -> bool {
    let bytes = vec![0; length];
    let mut write = || stream.write_all(&bytes).now_or_never();
    let is_delayed = write().is_none();
    assert!(!is_delayed || write().is_some());
    is_delayed
}

#[test]
fn only_the_read_after_a_write_is_delayed_and_it_loses_nothing() {
    let mut stream = stream();
    assert!(delays_write(&mut stream, 1));
    assert!(stream.read(&mut [0; 2]).now_or_never().is_none());
    for expected in *b"abcd" {
        assert_eq!(stream.read_u8().now_or_never().unwrap().unwrap(), expected);
    }
}

#[test]
fn each_small_write_is_delayed_once() {
    let mut stream = stream();
    let delayed = [1, MAX_BYTES + 1, 1].map(|length| delays_write(&mut stream, length));
    assert_eq!(delayed, [true, false, true]);
    assert_eq!(stream.stream.writer().len(), MAX_BYTES + 3);
}

#[test]
fn a_body_or_an_upgrade_suspends_batches() {
    let mut stream = stream();
    for (request, body, is_batched) in [
        (Request::post("/"), "body", false),
        (Request::get("/").version(Version::HTTP_2), "", false),
        (Request::get("/"), "", true),
        (Request::get("/").header("upgrade", "h2c"), "", false),
        (Request::connect("web:80"), "", false),
        (Request::get("/"), "", true),
    ] {
        let request = request.body(body.to_owned()).unwrap();
        stream.batching.on_request(&request);
        assert_eq!(delays_write(&mut stream, 1), is_batched, "{request:?}");
        let read = stream.read_u8().now_or_never();
        assert_eq!(read.is_none(), is_batched, "{request:?}");
    }
}

#[test]
fn only_a_busy_thread_yields() {
    let mut stream = stream();
    READS.set(0);
    on_out_of_work();
    for _ in 0..BUSY_READS {
        assert!(!delays_write(&mut stream, 1));
        let _ = stream.read_u8().now_or_never();
    }
    assert!(delays_write(&mut stream, 1));
    on_out_of_work();
    assert!(delays_write(&mut stream, 1));
    on_out_of_work();
    assert!(!delays_write(&mut stream, 1));
}
