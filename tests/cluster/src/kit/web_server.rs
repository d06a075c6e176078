//! A web server on loopback that gives one answer to every request, and counts its connections.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// It runs until the tests end, so that no other program gets its port while a super still checks it.
pub struct WebServer {
    pub address: SocketAddr,
    connections: Arc<AtomicUsize>,
}

impl WebServer {
    /// `head` is the status, such as `200 OK`, with any further headers.
    pub fn start(ip: Ipv4Addr, head: &str) -> Self {
        Self::with_body(ip, head, "")
    }

    pub fn with_body(ip: Ipv4Addr, head: &str, body: &str) -> Self {
        let listener = TcpListener::bind((ip, 0)).unwrap();
        let server = Self { address: listener.local_addr().unwrap(), connections: Arc::default() };
        let connections = server.connections.clone();
        let answer = format!("HTTP/1.1 {head}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        std::thread::spawn(move || {
            // To serve many addresses of loopback, it must listen on all interfaces.
            let is_local = |stream: &TcpStream| stream.peer_addr().is_ok_and(|peer| peer.ip().is_loopback());
            for mut stream in listener.incoming().flatten().filter(is_local) {
                connections.fetch_add(1, Ordering::SeqCst);
                if BufReader::new(&stream).lines().map_while(Result::ok).any(|line| line.is_empty()) {
                    let _client_may_be_gone = stream.write_all(answer.as_bytes());
                }
            }
        });
        server
    }

    pub fn connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }
}
