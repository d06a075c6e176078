//! Exchanges with servers that the tests start on loopback.

mod expiry;
mod http1;
mod names;
mod namespace;
mod plain;
mod redirects;
mod tls;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::*;

const SEED: Seed = [7; 32];
/// The time limit of exchanges that must end earlier.
const PATIENT: Duration = Duration::from_secs(60);
/// The time limit of exchanges that must reach it.
const IMPATIENT: Duration = Duration::from_secs(2);

fn endpoint(text: &str) -> Endpoint {
    Endpoint::parse(text, "").unwrap()
}

fn get(reply_bytes: u32) -> Request {
    Request { method: "GET".into(), path: "/".into(), reply_bytes, ..Request::default() }
}

fn send(body: &str, reply_bytes: u32, reply_end: &str) -> Request {
    Request { body: body.into(), reply_bytes, reply_end: reply_end.into(), ..Request::default() }
}

async fn ask(transport: Transport, endpoint: &Endpoint, request: &Request) -> Result<Reply, Verdict> {
    ask_with(&Prober::new(), transport, endpoint, request).await
}

async fn ask_with(
    prober: &Prober,
    transport: Transport,
    endpoint: &Endpoint,
    request: &Request,
) -> Result<Reply, Verdict> {
    prober.exchange(transport, endpoint, None, SEED, request, PATIENT).await.reply
}

async fn assert_timeout(prober: &Prober, transport: Transport, endpoint: &Endpoint, request: &Request) {
    steady_time::start();
    let exchange = prober.exchange(transport, endpoint, None, SEED, request, IMPATIENT).await;
    assert_eq!(exchange.reply, Err(HostReason::Timeout.with(2_000_000)), "{transport:?}");
    assert!(exchange.duration_us > 0);
    assert_eq!(exchange.address.unwrap().to_string(), endpoint.address());
}

/// Serves every connection with `handle`, until the test ends.
async fn serve<F: Future<Output: Send> + Send + 'static>(handle: impl Fn(TcpStream) -> F + Send + 'static) -> Endpoint {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(handle(stream));
        }
    });
    endpoint(&address.to_string())
}

/// Reads up to the empty line of an HTTP request.
async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> std::io::Result<String> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await?);
    }
    Ok(String::from_utf8(head).unwrap())
}

/// Answers each HTTP request with these bytes, and closes the connection.
async fn answering(response: impl Into<Vec<u8>>) -> Endpoint {
    let response = response.into();
    serve(move |mut stream| {
        let response = response.clone();
        async move {
            read_head(&mut stream).await?;
            stream.write_all(&response).await
        }
    })
    .await
}

/// A port that refuses connections for as long as the socket exists.
fn closed_port() -> (TcpSocket, u16) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let port = socket.local_addr().unwrap().port();
    (socket, port)
}

fn resolving(look_up: impl Fn(&str) -> Found + Send + Sync + 'static) -> Prober {
    Prober { resolver: Resolver::new(look_up), ..Prober::new() }
}

async fn redirecting(location: &str) -> Endpoint {
    answering(format!("HTTP/1.1 302 Found\r\nlocation: {location}\r\ncontent-length: 9\r\n\r\n")).await
}

fn following(redirects: &str) -> Request {
    Request { headers: vec![("pingward-redirects".into(), redirects.into())], ..get(999) }
}
