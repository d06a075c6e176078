//! The targets of the public parsers, one test each.

mod messages;
mod replies;
mod signed;
mod texts;

use kernel::{ClusterId, Genesis};
use net::keys::NodeKey;

fn key(number: u8) -> NodeKey {
    NodeKey::from_seed(&[number; 32])
}

fn cluster() -> ClusterId {
    ClusterId { id: "lab".into(), genesis: Genesis([3; 16]) }
}
