//! Free ports, and a blocking HTTP client. The address `api` is `host:port`, with or without `http://`.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU16, Ordering};

use serde_json::Value;

use super::{TIMEOUT, repeat_during_elections, until};

/// A free loopback port, below the range for outgoing connections. Such a connection could take a port of that range
/// before a node uses it, or while the node is down.
pub fn free_port() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let start = std::process::id() as u16;
    until("a free port", || {
        let next = NEXT.fetch_add(1, Ordering::Relaxed);
        let port = 12_000 + start.wrapping_mul(97).wrapping_add(next) % 20_000;
        TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok().then_some(port)
    })
}

/// The loopback address with a [`free_port`].
pub fn free_address() -> SocketAddr {
    (Ipv4Addr::LOCALHOST, free_port()).into()
}

#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    /// The body as JSON; null if it is not JSON.
    pub json: Value,
    /// The body as text.
    pub text: String,
}

/// Sends a request over a new connection, from which the caller reads the response. With HTTP/1.0, the response is not
/// chunked and ends with the connection.
pub fn send_request(
    api: &str,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> io::Result<TcpStream> {
    let address = api.trim_start_matches("http://");
    let mut head = format!("{method} {path} HTTP/1.0\r\nhost: {address}\r\n");
    for (name, value) in headers {
        head.push_str(&format!("{name}: {value}\r\n"));
    }
    if method != "GET" {
        head.push_str(&format!("content-length: {}\r\n", body.len()));
    }
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(&[head.as_bytes(), b"\r\n", body].concat())?;
    Ok(stream)
}

/// Sends a request and reads the whole response. `Err` if there is none.
pub fn request(api: &str, method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> io::Result<Answer> {
    let mut all = Vec::new();
    send_request(api, method, path, headers, body)?.read_to_end(&mut all)?;
    let all = String::from_utf8_lossy(&all);
    let (head, text) = all.split_once("\r\n\r\n").ok_or(ErrorKind::UnexpectedEof)?;
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok()).ok_or(ErrorKind::InvalidData)?;
    Ok(Answer { status, json: serde_json::from_str(text).unwrap_or(Value::Null), text: text.into() })
}

/// Sends a GET request that must return status 200.
#[track_caller]
pub fn get(api: &str, path: &str) -> Value {
    let send = || request(api, "GET", path, &[], b"").unwrap_or_else(|error| panic!("GET {path}: {error}"));
    let answer = repeat_during_elections(send, |answer| (answer.status != 200).then(|| answer.text.clone()));
    assert_eq!(answer.status, 200, "GET {path}: {}", answer.text);
    answer.json
}

/// Sends a GET request. `None` if there is no response with status 200.
pub fn try_get(api: &str, path: &str) -> Option<Value> {
    request(api, "GET", path, &[], b"").ok().filter(|answer| answer.status == 200).map(|answer| answer.json)
}
