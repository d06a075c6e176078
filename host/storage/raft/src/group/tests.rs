//! Groups of one and of three over in-memory pipes, with simulated time.

use std::sync::Arc;

use kernel::Reply;
use rig::{Node, SuperSetup, TestNetwork, add_voter, group, group_options, in_time, join, key, leader, promote};
use tokio::time::Duration;

use crate::{ChangeError, Group, GroupError, Lane, LogRetention, RefusalCode, StartError};

mod addresses;
mod authors;
mod change;
mod clocks;
mod copies;
mod disk;
mod events;
mod failures;
mod fence;
mod gaps;
mod leadership_transfer;
mod log;
mod one;
mod quorum_loss;
mod repeat;
pub(crate) mod rig;
mod shared_commits;
mod snapshots;
mod tcp;
