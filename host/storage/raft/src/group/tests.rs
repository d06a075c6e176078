//! Groups of one and of three over in-memory pipes, with simulated time.

use std::sync::Arc;

use kernel::Reply;
use tokio::time::Duration;

use crate::testing::{
    self as rig, Node, SuperSetup, TestNetwork, add_voter, group, group_options, in_time, join, key, leader, promote,
};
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
mod shared_commits;
mod snapshots;
mod tcp;
