//! One HTTP/1.1 request on a connection of its own.

use std::error::Error as _;
use std::io;
use std::io::ErrorKind;
use std::pin::pin;

use bytes::Bytes;
use http::header::{ACCEPT, ACCEPT_ENCODING, CONNECTION, CONTENT_LENGTH, HOST, TRANSFER_ENCODING, USER_AGENT};
use http::uri::PathAndQuery;
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Body as _, Incoming};
use hyper::client::conn::http1::Builder;
use hyper_util::rt::TokioIo;
use kernel::model::checks::{Endpoint, HostReason, Reply, Request, Transport};
use kernel::observe::checks::hop::Hop;

use crate::errors::stream_reason;
use crate::stopwatch::Stopwatch;
use crate::stream::Connection;

/// Most bytes of a response's status line and headers, and of its trailers.
pub(crate) const HEAD_BYTES: usize = 16 << 10;
/// Most headers of a response.
pub(crate) const MAX_HEADERS: usize = 256;

pub(crate) const AGENT: &str = concat!("pingward/", env!("CARGO_PKG_VERSION"));

/// `request` is that of the hop, with the secret.
pub(crate) async fn exchange(
    connection: Box<dyn Connection>,
    hop: &Hop,
    request: &Request,
    agent: &str,
) -> Result<Reply, HostReason> {
    let message = build_message(hop.transport, &hop.endpoint, request, agent).map_err(|_| HostReason::Fault)?;

    let mut builder = Builder::new();
    builder.max_header_size(HEAD_BYTES).max_buf_size(2 * HEAD_BYTES).max_headers(MAX_HEADERS);
    // Browsers and curl accept these flaws. They endanger only proxies, and connections that carry a further request.
    builder
        .allow_obsolete_multiline_headers_in_responses(true)
        .allow_spaces_after_header_name_in_responses(true)
        .ignore_invalid_headers_in_responses(true);
    let (mut sender, driver) = builder.handshake(TokioIo::new(connection)).await.map_err(|error| reason(&error))?;

    let stopwatch = Stopwatch::start();
    let response = sender.send_request(message);
    let mut reading = pin!(async {
        let response = response.await.map_err(|error| reason(&error))?;
        let limit = if hop.redirects.apply_to(response.status().as_u16()) { 0 } else { request.reply_bytes };
        read_response(response, limit as usize, stopwatch).await
    });

    // The driver runs in this task, so that the connection ends when the caller's deadline drops this future.
    let ended = tokio::select! {
        biased;
        ended = driver => ended,
        reply = &mut reading => return reply,
    };
    reading.await.map_err(|own| ended.map_or_else(|error| reason(&error), |()| own))
}

fn build_message(
    transport: Transport,
    endpoint: &Endpoint,
    request: &Request,
    agent: &str,
) -> Result<http::Request<Full<Bytes>>, http::Error> {
    // The library refuses a quotation mark in a query.
    let path = request.path.replace('"', "%22");
    let mut message = http::Request::builder()
        .method(request.method.as_str())
        .uri(PathAndQuery::try_from(path)?)
        .header(HOST, host_header(transport, endpoint))
        .header(CONNECTION, "close")
        .header(ACCEPT_ENCODING, "identity");
    if request.method == "POST" || !request.body.is_empty() {
        message = message.header(CONTENT_LENGTH, request.body.len());
    }

    // Some firewalls of web servers refuse a request without these headers.
    for (usual, value) in [(ACCEPT, "*/*"), (USER_AGENT, agent)] {
        if !request.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case(usual.as_str())) {
            message = message.header(usual, value);
        }
    }
    for (name, value) in &request.headers {
        message = message.header(name, value);
    }

    message.body(Full::from(request.body.clone()))
}

pub(crate) fn host_header(transport: Transport, endpoint: &Endpoint) -> String {
    let name = endpoint.server_name().map_or_else(|| endpoint.host.to_string(), str::to_owned);
    match (transport, endpoint.service.port) {
        (Transport::Http, 80) | (Transport::Https, 443) => name,
        (_, port) => format!("{name}:{port}"),
    }
}

async fn read_response(
    response: http::Response<Incoming>,
    limit: usize,
    stopwatch: Stopwatch,
) -> Result<Reply, HostReason> {
    let (head, mut incoming) = response.into_parts();
    let has_length = incoming.size_hint().exact().is_some();
    let ends_with_connection = !has_length && !head.headers.contains_key(TRANSFER_ENCODING);

    let mut body = Vec::new();
    let truncated = loop {
        if incoming.is_end_stream() {
            break false;
        }
        // Without a length, only the next frame shows whether a body of exactly `limit` bytes is complete.
        if body.len() == limit && (has_length || limit == 0) {
            break true;
        }

        let frame = match incoming.frame().await {
            None => break false,
            Some(Ok(frame)) => frame,
            // Many servers close a TLS connection without announcing it.
            Some(Err(error)) if ends_with_connection && is_eof(&error) => break false,
            Some(Err(error)) => return Err(reason(&error)),
        };

        let Ok(data) = frame.into_data() else { break false };
        let room = limit - body.len();
        body.extend_from_slice(data.get(..room).unwrap_or(&data));
        if data.len() > room {
            break true;
        }
    };

    let reply = stopwatch.stop();
    let headers = head.headers.iter();
    let headers = headers.map(|(name, value)| (name.as_str().into(), String::from_utf8_lossy(value.as_bytes()).into()));
    Ok(Reply { status: head.status.as_u16(), headers: headers.collect(), body, truncated, ..reply })
}

fn io_cause(error: &hyper::Error) -> Option<&io::Error> {
    std::iter::successors(error.source(), |cause| (*cause).source()).find_map(|cause| cause.downcast_ref())
}

fn is_eof(error: &hyper::Error) -> bool {
    io_cause(error).is_some_and(|cause| cause.kind() == ErrorKind::UnexpectedEof)
}

fn reason(error: &hyper::Error) -> HostReason {
    // A request is cancelled with a cause if the service spoke first, as those of SSH and mail do.
    let cause = error.source().and_then(|cause| cause.downcast_ref::<hyper::Error>());
    match (io_cause(error), cause) {
        (Some(cause), _) => stream_reason(cause, HostReason::NotHttp),
        (None, Some(cause)) => reason(cause),
        (None, None) if error.is_incomplete_message() || error.is_canceled() || error.is_closed() => HostReason::Closed,
        (None, None) if error.is_parse_too_large() => HostReason::HeadersTooLong,
        (None, None) => HostReason::NotHttp,
    }
}
