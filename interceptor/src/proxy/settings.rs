//! The settings and limits of hyper's server.

use std::time::Duration;

use hyper_util::rt::TokioTimer;
use hyper_util::server::conn::auto;

use super::activity::Activity;
use crate::executor::Executor;

/// Bytes that an HTTP/2 client may send ahead, for one request and for all of its connection. The second is much larger, so
/// that the unread bodies of requests that wait do not block the others.
pub(super) const STREAM_WINDOW: u32 = 64 << 10;
const CONNECTION_WINDOW: u32 = 4 << 20;
/// Maximum size of the headers of a request, bytes.
pub(super) const MAX_HEADER_BYTES: u32 = 64 * 1024;
/// Their maximum number in HTTP/1. HTTP/2 adds 32 bytes to the size of each instead.
const MAX_HEADERS: usize = 1_000;
/// Maximum number of requests at the same time on one HTTP/2 connection.
const MAX_STREAMS: u32 = 1_000;
/// Maximum number of streams that a client has reset before they were handled.
const MAX_RESET_STREAMS: usize = 50;
/// Maximum number of streams that were reset because the client broke the protocol.
const MAX_BROKEN_STREAMS: usize = 100;
/// Interval of HTTP/2 pings, and the time after which an unanswered one closes the connection.
const PING_INTERVAL: Duration = Duration::from_secs(60);
const PING_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) fn connection_builder(activity: Activity) -> auto::Builder<Executor> {
    let mut builder = auto::Builder::new(Executor);
    builder
        .http1()
        .timer(activity)
        // Any value makes hyper use that timer.
        .header_read_timeout(Duration::ZERO)
        // Copying a small body costs less than a vectored write.
        .writev(false)
        // As Go writes them. Some programs compare the names exactly.
        .title_case_headers(true)
        .max_headers(MAX_HEADERS)
        .max_buf_size(MAX_HEADER_BYTES as usize);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_header_list_size(MAX_HEADER_BYTES)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_concurrent_streams(MAX_STREAMS)
        .max_pending_accept_reset_streams(MAX_RESET_STREAMS)
        .max_local_error_reset_streams(MAX_BROKEN_STREAMS)
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT);
    builder
}
