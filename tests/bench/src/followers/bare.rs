//! The baseline: a tokio and rustls server that sends one small message per connection and round, and reads the answer.
//!
//! It has a super's TLS settings, allocator and threads, and sends at a random time within the part of a round in which
//! a super pings. It has one task for each connection, no timeouts, and no state but a counter.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use kernel::base::random::Random;
use net::keys::NodeKey;
use net::tls::{self, ClientTls};
use test_cluster::kit::try_until;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until};
use tokio_rustls::server::TlsStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::{ATTACH_TIMEOUT, Cost, Options, own_address};
use crate::worker::{self, CONNECTIONS, STARTING, Worker};

/// Environment variable that starts this program as the bare server, or as its clients.
pub(crate) const AS_BARE: &str = "BENCH_AS_BARE";
/// About the size of a ping.
const MESSAGE_BYTES: usize = 32;

/// Answers that the server has read, or connections that the clients have opened.
static DONE: AtomicU64 = AtomicU64::new(0);

/// Measures the server with each of these ascending numbers of connections.
pub(super) fn measure(options: &Options, counts: &[u64]) -> Result<Vec<Cost>> {
    let (timing, round) = (options.timing(), Duration::from_millis(options.round_ms));
    let span_us = timing.interval_us - timing.timeout_us;
    let mut server = Worker::start(AS_BARE, &format!("server {} {span_us}", timing.interval_us))?;
    let (port, idle) = (server.read()?, server.usage()?);
    let (mut all_clients, mut connected, mut costs) = (Vec::new(), 0, Vec::new());
    for &count in counts {
        while connected < count {
            let end = count.min(connected + CONNECTIONS);
            let mut clients = Worker::start(AS_BARE, &format!("clients {connected} {end} {port}"))?;
            try_until(ATTACH_TIMEOUT, "the bare clients to connect", || Ok(clients.ask()? >= end - connected))?;
            all_clients.push(clients);
            connected = end;
        }
        // The newest connections get their first message in the next round.
        std::thread::sleep(round);
        let (answers, before, since) = (server.ask()?, server.usage()?, Instant::now());
        std::thread::sleep(options.duration());
        let (after, rounds) = (server.usage()?, since.elapsed().div_duration_f64(round));
        let (answers, expected) = ((server.ask()? - answers) as f64, rounds * count as f64);
        // Where the measurement begins and ends within a round decides about a few messages.
        let least = 0.9 * expected - (count as f64).sqrt();
        ensure!(answers >= least, "the bare server read only {answers} of {expected:.0} answers: raise --round-ms");
        costs.push(Cost::of([idle, before, after], count, rounds));
    }
    Ok(costs)
}

/// Runs the server or its clients until standard input ends.
pub(crate) fn run_bare(arguments: &str) -> Result<()> {
    let (role, numbers) = arguments.split_once(' ').context("no role")?;
    let numbers: Vec<u64> = numbers.split(' ').map(str::parse).collect::<Result<_, _>>()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let work = match (role, numbers.as_slice()) {
        ("server", &[interval_us, span_us]) => {
            worker::require_descriptors(0)?;
            let listener = runtime.block_on(TcpListener::bind((Ipv4Addr::LOCALHOST, 0)))?;
            println!("{}", listener.local_addr()?.port());
            runtime.spawn(serve(listener, Duration::from_micros(interval_us), span_us))
        }
        ("clients", &[first, end, port]) => {
            worker::require_descriptors(end - first)?;
            runtime.spawn(connect(first.try_into()?, end.try_into()?, (Ipv4Addr::LOCALHOST, port.try_into()?).into()))
        }
        _ => bail!("unexpected arguments: {arguments}"),
    };
    let answering = runtime.spawn_blocking(|| worker::answer(|| DONE.load(Ordering::Relaxed)));
    let ended = runtime.block_on(async {
        tokio::select! {
            Ok(Err(error)) = work => Err(error),
            ended = answering => ended?,
        }
    });
    runtime.shutdown_background();
    ended
}

async fn serve(listener: TcpListener, interval: Duration, span_us: u64) -> Result<()> {
    let acceptor = TlsAcceptor::from(tls::super_config(&NodeKey::generate()?)?);
    let (zero, mut seeds) = (Instant::now(), Random::new(0));
    loop {
        let (socket, _) = listener.accept().await?;
        socket.set_nodelay(true)?;
        // The boxes keep the handshake's memory out of the task, as in a super.
        let (handshake, random) = (Box::pin(acceptor.accept(socket)), Random::new(seeds.next_u64()));
        let next_round = zero + interval * (zero.elapsed().div_duration_f64(interval) as u32 + 1);
        tokio::spawn(async move {
            let stream = Box::new(handshake.await?);
            ping(stream, next_round, interval, span_us, random).await
        });
    }
}

async fn ping(
    mut stream: Box<TlsStream<TcpStream>>,
    mut round: Instant,
    interval: Duration,
    span_us: u64,
    mut random: Random,
) -> std::io::Result<()> {
    let mut message = [0; MESSAGE_BYTES];
    loop {
        sleep_until(round + Duration::from_micros(random.below(span_us))).await;
        stream.write_all(&message).await?;
        stream.flush().await?;
        stream.read_exact(&mut message).await?;
        DONE.fetch_add(1, Ordering::Relaxed);
        round += interval;
    }
}

/// Opens a connection from each of these numbers' addresses. Each returns what it receives.
async fn connect(first: u32, end: u32, server: SocketAddr) -> Result<()> {
    let (tls, starting) = (ClientTls::new(&NodeKey::generate()?, None)?, Arc::new(Semaphore::new(STARTING)));
    let mut clients = tokio::task::JoinSet::new();
    for number in first..end {
        let (tls, permit) = (tls.clone(), Arc::clone(&starting).acquire_owned().await?);
        clients.spawn(async move {
            let socket = TcpSocket::new_v4()?;
            // Closed connections would otherwise block their ports for the next run.
            socket.set_zero_linger()?;
            socket.set_nodelay(true)?;
            socket.bind(SocketAddr::new(own_address(number), 0))?;
            let mut stream = TlsConnector::from(tls.config).connect(tls.name, socket.connect(server).await?).await?;
            DONE.fetch_add(1, Ordering::Relaxed);
            drop(permit);
            let mut message = [0; MESSAGE_BYTES];
            while stream.read_exact(&mut message).await.is_ok() {
                stream.write_all(&message).await?;
                stream.flush().await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(ended) = clients.join_next().await {
        ended??;
    }
    Ok(())
}
