//! Inputs of checks without a network, for the self-test, cases and measurements.

use kernel::model::checks::{Reply, Request, Seed, Transport};
use kernel::model::policies::Policy;

/// The time of sample calls: 2026-01-01, in ms since 1970.
pub const NOW_MS: u64 = 1_767_225_600_000;
/// Time from a sample request to its reply, µs.
pub const ROUND_TRIP_US: u64 = 1_000;

/// The transport of a check. Only policies for other slots have none, and calling them as a check is a fault.
pub fn transport(check: &dyn Policy) -> Transport {
    check.description().transport.unwrap_or(Transport::Tcp)
}

/// The reply that a check gets if a service sends `body`: the host reads only as much as the request asks for.
pub fn reply(transport: Transport, seed: Seed, request: &Request, mut body: Vec<u8>) -> Reply {
    let limit = request.reply_bytes as usize;
    let end = request.reply_end.as_slice();
    let is_stream = matches!(transport, Transport::Tcp | Transport::Tls);
    if is_stream
        && !end.is_empty()
        && let Some(at) = body.windows(end.len()).position(|bytes| bytes == end)
    {
        body.truncate(at + end.len());
    }
    if request.method == "HEAD" {
        body.clear();
    }

    let truncated = if is_stream { body.len() >= limit } else { body.len() > limit };
    body.truncate(limit);
    let status = if transport.is_http() { 200 } else { 0 };
    let sent_us = NOW_MS * 1_000;
    Reply { seed, status, headers: Vec::new(), body, truncated, sent_us, received_us: sent_us + ROUND_TRIP_US }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_ends_where_the_host_stops_reading() {
        for (transport, method, sent, body, truncated) in [
            (Transport::Http, "GET", "a\nbc", "a\nbc", false),
            (Transport::Http, "GET", "abcde", "abcd", true),
            (Transport::Https, "HEAD", "abcde", "", false),
            (Transport::Udp, "", "a\nbcd", "a\nbc", true),
            (Transport::Tcp, "", "a\nbcd", "a\n", false),
            (Transport::Tls, "", "abcd", "abcd", true),
        ] {
            let request =
                Request { method: method.into(), reply_bytes: 4, reply_end: vec![b'\n'], ..Request::default() };
            let reply = reply(transport, [0; 32], &request, sent.into());
            assert_eq!((reply.body.as_slice(), reply.truncated), (body.as_bytes(), truncated), "{transport:?} {sent}");
        }
    }
}
