//! A client that repeats one request from a chosen address. It neither stores nor decompresses bodies, so it leaves most
//! of the processor time to the supers.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::client::conn::http1::SendRequest;
use hyper::header::{ACCEPT_ENCODING, AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue};
use hyper::{HeaderMap, Request, Response, StatusCode, Uri};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio_util::sync::CancellationToken;

use crate::api_clients::handshake;
use crate::figures::Samples;

/// A probe's request that takes longer counts as refused.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause between two requests of a probe.
const PROBE_PAUSE: Duration = Duration::from_millis(50);
/// Pause between two bytes of a body that trickles, and before a client that holds a connection opens the next one.
const HOLDER_PAUSE: Duration = Duration::from_secs(1);

/// What a flood does with each of its connections.
#[derive(Clone, Copy, Debug)]
pub(super) enum Behaviour {
    /// Repeats the read.
    Read,
    /// Asks once, and reads only the head of the answer.
    NeverRead,
    /// Posts a long body byte by byte, also after a refusal.
    Trickle,
    /// Reads once, and keeps the connection.
    Idle,
}

/// The encoding of bodies that a client accepts.
#[derive(Clone, Copy, Debug)]
pub(super) enum Encoding {
    Plain,
    Gzip,
}

impl Encoding {
    /// The name in the header `Accept-Encoding`.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Plain => "identity",
            Self::Gzip => "gzip",
        }
    }
}

/// The outcomes of a flood's requests.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FloodCounts {
    pub(super) answered: u64,
    /// Responses with status 429 or 503.
    pub(super) refused: u64,
    /// Responses with another error, and connections that failed or were closed.
    pub(super) failed: u64,
}

impl FloodCounts {
    fn count(&mut self, status: StatusCode) {
        match status {
            StatusCode::OK => self.answered += 1,
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => self.refused += 1,
            _ => self.failed += 1,
        }
    }
}

/// The results of a client that sends one request at a time, each over a new connection.
#[derive(Debug, Default)]
pub(super) struct Probe {
    /// The duration of each request, also of the refused ones.
    pub(super) times: Samples,
    /// The error of each request that got no complete answer.
    pub(super) refusals: Vec<anyhow::Error>,
}

#[derive(Clone, Debug)]
pub(super) struct Client {
    api: SocketAddr,
    from: Ipv4Addr,
    target: Uri,
    headers: HeaderMap,
}

impl Client {
    pub(super) fn new(api: SocketAddr, from: Ipv4Addr, target: &str, encoding: Encoding) -> Result<Self> {
        let mut headers = HeaderMap::new();
        headers.insert(HOST, HeaderValue::from_str(&api.to_string())?);
        headers.insert(ACCEPT_ENCODING, HeaderValue::from_static(encoding.name()));
        Ok(Self { api, from, target: target.parse()?, headers })
    }

    pub(super) fn with_token(mut self, token: &str) -> Result<Self> {
        self.headers.insert(AUTHORIZATION, HeaderValue::from_str(&format!("Bearer {token}"))?);
        Ok(self)
    }

    /// Sends one request, which must succeed.
    pub(super) fn check(&self) -> Result<()> {
        runtime()?.block_on(self.read_in_time())
    }

    /// Sends requests over all connections until `stop`. Reads retry and reconnect at once, and leave streams open.
    pub(super) fn flood(
        &self,
        behaviour: Behaviour,
        connections: usize,
        stop: &CancellationToken,
    ) -> Result<FloodCounts> {
        let (runtime, counts) = (runtime()?, Arc::new(Mutex::new(FloodCounts::default())));
        for _ in 0..connections {
            let (client, counts) = (self.clone(), Arc::clone(&counts));
            runtime.spawn(async move {
                loop {
                    let _closed = match behaviour {
                        Behaviour::Read => client.read_until_closed(&counts).await,
                        Behaviour::NeverRead => client.leave_unread(&counts).await,
                        Behaviour::Trickle => client.hold_until_closed("POST", 50_000, &counts).await,
                        Behaviour::Idle => client.hold_until_closed("GET", 0, &counts).await,
                    };
                    counts.lock().failed += 1;
                    match behaviour {
                        // A socket can fail without waiting, and this task would then never give up the thread.
                        Behaviour::Read => tokio::task::yield_now().await,
                        Behaviour::NeverRead | Behaviour::Trickle | Behaviour::Idle => {
                            tokio::time::sleep(HOLDER_PAUSE).await
                        }
                    }
                }
            });
        }
        runtime.block_on(stop.cancelled());
        Ok(*counts.lock())
    }

    async fn read_until_closed(&self, counts: &Mutex<FloodCounts>) -> Result<()> {
        let mut connection = self.connect().await?;
        loop {
            let mut response = self.send(&mut connection).await?;
            counts.lock().count(response.status());
            while response.body_mut().frame().await.transpose()?.is_some() {}
        }
    }

    async fn leave_unread(&self, counts: &Mutex<FloodCounts>) -> Result<()> {
        let mut connection = self.connect().await?;
        let response = self.send(&mut connection).await?;
        counts.lock().count(response.status());
        std::future::pending().await
    }

    /// Sends one request, whose body trickles if it has one. Then it waits until the super closes the connection.
    async fn hold_until_closed(&self, method: &str, body_bytes: usize, counts: &Mutex<FloodCounts>) -> Result<()> {
        let (mut reads, mut writes) = self.open_socket().await?.into_split();
        let Self { api, target, .. } = self;
        let head = format!("{method} {target} HTTP/1.1\r\nhost: {api}\r\ncontent-length: {body_bytes}\r\n\r\n");

        let sending = async {
            writes.write_all(head.as_bytes()).await?;
            for _ in 0..body_bytes {
                tokio::time::sleep(HOLDER_PAUSE).await;
                writes.write_all(b" ").await?;
            }
            std::future::pending().await
        };
        let receiving = async {
            let (mut version, mut status) = ([0; b"HTTP/1.1 ".len()], [0; 3]);
            reads.read_exact(&mut version).await?;
            reads.read_exact(&mut status).await?;
            counts.lock().count(StatusCode::from_bytes(&status)?);
            reads.read_to_end(&mut Vec::new()).await?;
            Ok(())
        };
        tokio::select! {
            failed = sending => failed,
            closed = receiving => closed,
        }
    }

    async fn probe(&self, time: Duration) -> Probe {
        let (began, mut probe) = (Instant::now(), Probe::default());
        loop {
            let started = Instant::now();
            let outcome = self.read_in_time().await;
            probe.times.push(started.elapsed());
            probe.refusals.extend(outcome.err());
            if began.elapsed() + PROBE_PAUSE >= time {
                return probe;
            }
            tokio::time::sleep(PROBE_PAUSE).await;
        }
    }

    async fn read_in_time(&self) -> Result<()> {
        let read = tokio::time::timeout(PROBE_TIMEOUT, Box::pin(self.read()));
        read.await.with_context(|| format!("no answer within {PROBE_TIMEOUT:?}"))?
    }

    /// Reads a whole answer, or the beginning of a stream, over a new connection.
    async fn read(&self) -> Result<()> {
        let mut connection = self.connect().await?;
        let (head, mut body) = self.send(&mut connection).await?.into_parts();
        if head.status != StatusCode::OK {
            let problem = body.collect().await?.to_bytes();
            bail!("the super answered {}: {}", head.status, String::from_utf8_lossy(&problem));
        }

        let content_type = head.headers.get(CONTENT_TYPE);
        if content_type.is_some_and(|value| value.as_bytes().starts_with(b"text/event-stream")) {
            body.frame().await.context("the stream ended before its first event")??;
        } else {
            while body.frame().await.transpose()?.is_some() {}
        }
        Ok(())
    }

    async fn connect(&self) -> Result<SendRequest<String>> {
        handshake(self.open_socket().await?).await
    }

    async fn open_socket(&self) -> Result<TcpStream> {
        let socket = TcpSocket::new_v4()?;
        // A regular close reserves the port for a minute, so a flood that reconnects would use up its address's ports.
        socket.set_zero_linger()?;
        socket.bind((self.from, 0).into())?;
        Ok(socket.connect(self.api).await?)
    }

    async fn send(&self, connection: &mut SendRequest<String>) -> Result<Response<Incoming>> {
        let mut request = Request::new(String::new());
        request.uri_mut().clone_from(&self.target);
        request.headers_mut().clone_from(&self.headers);
        connection.ready().await?;
        Ok(connection.send_request(request).await?)
    }
}

/// Runs the clients at the same time. Each sends at least one request, and waits for the end of its last one.
pub(super) fn probe([first, second, third]: &[Client; 3], time: Duration) -> Result<[Probe; 3]> {
    let probes = runtime()?.block_on(async { tokio::join!(first.probe(time), second.probe(time), third.probe(time)) });
    Ok(probes.into())
}

/// A runtime on the calling thread. Dropping it closes all its connections.
fn runtime() -> Result<Runtime> {
    Ok(Builder::new_current_thread().enable_all().build()?)
}
