//! The settings that limit the memory and the time of an HTTP/2 connection.

use std::time::Duration;

use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioTimer};

use crate::progress::{LONGEST_STALL, UNREAD_TIMEOUT};

/// Maximum number of concurrent calls on an API client's HTTP/2 connection. Clients send this many before they learn
/// the limit, as RFC 9113 allows.
const CALLS: u32 = 100;
/// After this time without a byte, an HTTP/2 peer is pinged.
const KEEP_ALIVE: Duration = Duration::from_secs(20);
/// Timeout for the peer's answer to that ping.
const KEEP_ALIVE_ANSWER: Duration = Duration::from_secs(10);
/// Flow-control window, bytes: how much the peer may send before this node has read it.
const WINDOW_BYTES: u32 = 64 << 10;
/// Window of an API client's whole connection, bytes. h2 counts each unread frame as at least 256 bytes, and closes the
/// connection when the added bytes exceed half of this window. With this size, a client can fill the window of one call
/// with frames as small as 52 bytes.
const CLIENT_WINDOW_BYTES: u32 = 512 << 10;
/// The same for a trusted proxy. It can fill one call's window with frames of one byte, or those of all calls with frames
/// of 72 bytes. The windows of the calls still limit the unread data.
const PROXY_WINDOW_BYTES: u32 = 512 * WINDOW_BYTES;
/// h2 closes a connection on which too many calls were cancelled before this node has seen them, as happens while it
/// pauses. Each connection may cancel all its calls, and at least this many.
const MIN_CANCELLED_CALLS: u32 = 20;
/// The same limit for a trusted proxy, which starts the calls of further clients in place of the cancelled ones.
const PROXY_CANCELLED_CALLS: usize = 1_000;
/// Size of the send buffer for each call, bytes.
const SEND_BYTES: usize = 16 << 10;
/// Maximum size of a call's headers, bytes. gRPC clients may send 8 KiB of metadata, to which HTTP/2 adds 32 bytes for
/// each header.
const HEADER_BYTES: u32 = 16 << 10;

/// An HTTP/2 server with `calls` concurrent calls per connection, and limited memory.
pub fn http2_bounded(calls: u32) -> http2::Builder<TokioExecutor> {
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE_ANSWER)
        .max_concurrent_streams(calls)
        .max_pending_accept_reset_streams(calls.max(MIN_CANCELLED_CALLS) as usize)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .max_send_buf_size(SEND_BYTES)
        .max_header_list_size(HEADER_BYTES);
    builder
}

/// An HTTP/2 server for the API.
pub(super) fn http2_for_api(is_proxy: bool) -> http2::Builder<TokioExecutor> {
    let mut builder = http2_bounded(CALLS);
    if is_proxy {
        // h2 counts invalid calls over the whole life of a connection, so one client could use up any limit.
        builder.max_local_error_reset_streams(None::<usize>);
        // A ping waits behind the answers that a slow client has not read yet. A proxy has many such clients.
        builder
            .keep_alive_timeout(UNREAD_TIMEOUT)
            .initial_connection_window_size(PROXY_WINDOW_BYTES)
            .max_pending_accept_reset_streams(PROXY_CANCELLED_CALLS);
    } else {
        builder.keep_alive_timeout(LONGEST_STALL).initial_connection_window_size(CLIENT_WINDOW_BYTES);
    }
    builder
}
