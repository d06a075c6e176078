//! The network between supers, which can be partitioned.
//!
//! If the machine allows it, each super has its own network namespace, and packets between them are routed through this
//! process's namespace. There they can be dropped silently, like by a broken switch. Otherwise supers are connected
//! through proxies in this process, which can stop forwarding data.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::process::Command;

use anyhow::Result;

use namespaces::Namespaces;
use proxies::Proxies;

pub mod namespaces;
mod proxies;

/// Maximum number of supers.
pub const SUPERS: usize = 5;
/// First gRPC port of supers in network namespaces. Each move to a new address increases it.
const FIRST_PORT: u16 = 7_001;

/// A network of up to [`SUPERS`] supers, numbered from 0.
#[derive(Debug)]
pub enum Net {
    /// A network namespace for each super.
    Namespaces(Namespaces),
    /// A proxy in front of each super.
    Proxies(Proxies),
}

#[derive(Clone, Copy, Debug)]
pub struct SuperAddresses {
    /// Where it listens for nodes.
    pub grpc: SocketAddr,
    /// Where it listens for HTTP requests.
    pub rest: SocketAddr,
    /// The address that other nodes use.
    pub advertised: SocketAddr,
}

impl Net {
    /// Uses network namespaces if this process may create them, otherwise proxies.
    pub async fn new() -> Result<Self> {
        if namespaces::in_own_namespaces() {
            return Ok(Self::Namespaces(Namespaces::new()?));
        }
        Ok(Self::Proxies(Proxies::new().await?))
    }

    /// Name of the kind, for the report.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Namespaces(_) => "network namespaces",
            Self::Proxies(_) => "user-space proxies",
        }
    }

    /// Local addresses from which followers connect. If empty, all followers use the same address.
    pub fn sources(&self) -> Vec<IpAddr> {
        match self {
            Self::Namespaces(_) => Namespaces::sources(),
            Self::Proxies(_) => Vec::new(),
        }
    }

    /// Whether supers see the real source port of a connection.
    pub const fn preserves_ports(&self) -> bool {
        matches!(self, Self::Namespaces(_))
    }

    pub fn addresses(&self, at: usize) -> Result<SuperAddresses> {
        match self {
            Self::Namespaces(_) => Namespaces::addresses(at),
            Self::Proxies(proxies) => proxies.addresses(at),
        }
    }

    /// The addresses of a super after `moves` moves; `None` if it cannot move.
    pub fn addresses_after_move(&self, addresses: SuperAddresses, moves: u16) -> Option<SuperAddresses> {
        let Self::Namespaces(_) = self else { return None };
        let mut grpc = addresses.grpc;
        grpc.set_port(FIRST_PORT + moves);
        Some(SuperAddresses { grpc, advertised: grpc, ..addresses })
    }

    /// A command that runs in a super's network.
    pub fn command(&self, at: usize, program: &Path) -> Command {
        match self {
            Self::Namespaces(_) => Namespaces::command(at, program),
            Self::Proxies(_) => Command::new(program),
        }
    }

    /// Registers a super's process. Proxies identify callers by their process id.
    pub fn register_process(&self, at: usize, pid: u32) {
        if let Self::Proxies(proxies) = self {
            proxies.register_process(at, pid);
        }
    }

    /// Drops all traffic from one super to another, in this direction only.
    pub fn cut(&self, from: usize, to: usize) -> Result<()> {
        match self {
            Self::Namespaces(_) => Namespaces::cut(from, to),
            Self::Proxies(proxies) => {
                proxies.cut(from, to);
                Ok(())
            }
        }
    }

    /// Drops all traffic to and from a super.
    pub fn isolate(&self, at: usize) -> Result<()> {
        match self {
            Self::Namespaces(_) => Namespaces::isolate(at),
            Self::Proxies(proxies) => {
                proxies.isolate(at);
                Ok(())
            }
        }
    }

    /// Ends all cuts.
    pub fn heal(&self) -> Result<()> {
        match self {
            Self::Namespaces(_) => Namespaces::heal(),
            Self::Proxies(proxies) => {
                proxies.heal();
                Ok(())
            }
        }
    }
}
