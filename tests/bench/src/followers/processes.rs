//! Real followers in processes of this program, each with its own key, address and TLS connections.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, Result};
use config::PeerAddress;
use follower::role::{FollowerView, run as run_follower};
use kernel::Digest;
use kernel::model::checks::Service;
use net::keys::NodeKey;
use rest::bus::Events;
use test_cluster::followers::follower_settings;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::process::SuperProcess;
use crate::worker::{self, CONNECTIONS, STARTING, Worker};

/// Environment variable that starts this program as a follower process.
pub(crate) const AS_FOLLOWERS: &str = "BENCH_AS_FOLLOWERS";
/// Followers that connect from the same port of their addresses. A machine has only about 28,000 free ports.
const FOLLOWERS_PER_PORT: u32 = 16;

/// A process that runs followers, each at its [`own_address`]. It is killed when this is dropped.
pub(crate) struct FollowerProcess(Worker);

impl FollowerProcess {
    pub(crate) fn start(count: u64, group: &[SuperProcess]) -> Result<Self> {
        Self::with_services(count, group, 0)
    }

    /// Unless `port` is 0, each follower declares a service on that port.
    pub(crate) fn with_services(count: u64, group: &[SuperProcess], port: u16) -> Result<Self> {
        Self::spawn(0..count, group, port)
    }

    /// Starts the followers with these numbers, in as many processes as their connections need.
    pub(super) fn start_all(numbers: Range<u64>, group: &[SuperProcess]) -> Result<Vec<Self>> {
        let per_process = CONNECTIONS / group.len().clamp(1, 2) as u64;
        let firsts = numbers.clone().step_by(usize::try_from(per_process)?);
        firsts.map(|first| Self::spawn(first..numbers.end.min(first + per_process), group, 0)).collect()
    }

    fn spawn(Range { start, end }: Range<u64>, group: &[SuperProcess], port: u16) -> Result<Self> {
        let supers: Vec<_> = group.iter().map(|process| process.grpc.to_string()).collect();
        let arguments = format!("{start} {end} {port} {} {}", SuperProcess::CLUSTER, supers.join(" "));
        Ok(Self(Worker::start(AS_FOLLOWERS, &arguments)?))
    }

    /// The key of the follower with this number.
    pub(crate) fn key(&self, number: u32) -> NodeKey {
        follower_key(self.0.id(), number)
    }

    /// How often one of the followers has lost all its streams.
    pub(super) fn losses(&mut self) -> Result<u64> {
        self.0.ask()
    }
}

/// Each process has other keys, so its followers are new members.
fn follower_key(process: u32, number: u32) -> NodeKey {
    NodeKey::from_seed(&Digest::of(format!("{process} {number}").as_bytes()).0)
}

/// An address on loopback that only the follower with this number uses.
pub(crate) fn own_address(number: u32) -> IpAddr {
    Ipv4Addr::from_bits(Ipv4Addr::new(127, 1, 0, 0).to_bits() + number).into()
}

/// Runs followers until standard input ends. `arguments` contains the range of their numbers, the port of their services,
/// the cluster and the supers.
pub(crate) fn run_followers(arguments: &str) -> Result<()> {
    let mut words = arguments.split(' ');
    let first: u32 = words.next().context("no first number")?.parse()?;
    let end: u32 = words.next().context("no last number")?.parse()?;
    let port: u16 = words.next().context("no port")?.parse()?;
    let cluster = words.next().context("no cluster")?;
    let supers = words.map(|address| {
        let address: SocketAddr = address.parse()?;
        Ok(PeerAddress { key: None, host: address.ip().to_string(), port: address.port() })
    });
    let supers: Vec<_> = supers.collect::<Result<_>>()?;
    worker::require_descriptors(u64::from(end - first) * supers.len().min(2) as u64)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        let (stop, lost) = (CancellationToken::new(), Arc::new(AtomicU64::new(0)));
        let events = Events::new(0);
        let mut tasks = JoinSet::new();
        let starting = Arc::new(Semaphore::new(STARTING));
        let mut connect_port = 0;
        for number in first..end {
            if (number - first).is_multiple_of(FOLLOWERS_PER_PORT) {
                connect_port = net::dial::free_port()?;
            }
            let (view, mut watched) = watch::channel(FollowerView::default());
            tasks.spawn(count_losses(watched.clone(), Arc::clone(&lost), stop.clone()));
            let permit = Arc::clone(&starting).acquire_owned().await?;
            tasks.spawn(async move {
                let _has_ended = watched.wait_for(FollowerView::is_attached).await.is_err();
                drop(permit);
            });
            let mut settings = follower_settings(follower_key(std::process::id(), number), cluster, &supers, &events);
            (settings.connect_from, settings.connect_port) = (Some(own_address(number)), connect_port);
            if port != 0 {
                settings.service = Some(Service::new(port, "", "")?);
            }
            let follower = run_follower(settings, view, stop.clone());
            tasks.spawn(async move {
                if let Err(error) = follower.await {
                    eprintln!("a follower failed: {error}");
                }
            });
        }
        tokio::task::spawn_blocking(move || worker::answer(|| lost.load(Ordering::Relaxed))).await?
    })?;
    // Exit without a regular shutdown, because thousands of goodbyes would take longer than the measurement.
    runtime.shutdown_background();
    Ok(())
}

/// Counts how often an attached follower loses all its streams.
async fn count_losses(mut view: watch::Receiver<FollowerView>, lost: Arc<AtomicU64>, stop: CancellationToken) {
    let mut was_attached = false;
    while view.changed().await.is_ok() && !stop.is_cancelled() {
        let is_attached = view.borrow_and_update().is_attached();
        if was_attached && !is_attached {
            lost.fetch_add(1, Ordering::Relaxed);
        }
        was_attached = is_attached;
    }
}
