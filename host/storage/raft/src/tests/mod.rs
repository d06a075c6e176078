//! Tests the guarantees of the log and the state, with openraft's own suite, a group of one, and machines that lose
//! power.

mod checkpoints;
mod cuts;
mod open;
mod order;
mod single;
mod suite;

use std::sync::Arc;

use kernel::{ClusterId, Command, CreateCluster, FeatureLevel, Genesis, Ip, Join, NodeId, Settings, Super, testing};
use store::{Disk, Identity, Replica, SpoolLocation, Store};

use crate::{BlockingMode, OpenReplica, ReplicaFiles};

/// More bytes of history than any test writes.
const PLENTY: u64 = 1 << 30;
const NOW_MS: u64 = 1_700_000_000_000;

fn cluster() -> ClusterId {
    ClusterId { id: "lab".into(), genesis: Genesis([3; 16]) }
}

fn key(replica: u64) -> NodeId {
    NodeId([200 + replica as u8; 32])
}

fn identity(replica: u64) -> Identity {
    Identity { cluster: cluster(), replica, key: key(replica) }
}

fn replica(id: u64) -> Replica {
    Replica { key: key(id), address: format!("10.0.0.{id}:7001"), name: format!("super-{id}") }
}

/// The disks of one replica.
#[derive(Clone)]
struct Disks {
    log: Disk,
    state: Disk,
}

impl Disks {
    fn memory() -> Self {
        Self { log: Disk::memory(), state: Disk::memory() }
    }

    fn files(&self) -> ReplicaFiles {
        let store = Arc::new(Store::open(&self.state, PLENTY).unwrap());
        ReplicaFiles::open(&self.log, store).unwrap()
    }

    fn start(&self, blocking: BlockingMode) -> OpenReplica {
        self.files().start(identity(0), SpoolLocation::memory(), blocking, Arc::new(())).unwrap()
    }
}

fn create_cluster() -> Command {
    let founder = Super { node: key(0), name: "super-0".into(), address: "10.0.0.0:7001".into() };
    let creation = testing::creation(key(0), Settings::default(), NOW_MS);
    testing::create(CreateCluster { cluster: cluster(), founder, ..creation })
}

/// The command after [`create_cluster`].
fn newest_level() -> Command {
    testing::raise_level(FeatureLevel::NEWEST, NOW_MS)
}

fn start_term(term: u64) -> Command {
    testing::start_term(term, key(0), NOW_MS)
}

fn join(number: u64) -> Command {
    let mut node = [1; 32];
    node[..8].copy_from_slice(&number.to_be_bytes());
    let ip = Ip::V4([10, (number >> 16) as u8, (number >> 8) as u8, number as u8]);
    Command::Join(Join { ip, ..testing::join(NodeId(node), &format!("follower-{number}"), NOW_MS + number) })
}
