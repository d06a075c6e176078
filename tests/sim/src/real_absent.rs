//! Replaces the module `real` in builds without the real Raft. Its replicas cannot be constructed.

use std::collections::{BTreeMap, BTreeSet};

use kernel::base::id::{ClusterId, NodeId};
use kernel::machine::command::Command;
use kernel::machine::state::State;

use crate::net::NetworkQuality;
use crate::raft::Id;
use crate::world::World;
use crate::{Options, PlantedBug, RunResult};

const MISSING_FEATURE: &str = "this build has no real Raft: enable the feature `real`";

pub(crate) fn run_seed(_: u64, _: Options) -> RunResult {
    panic!("{MISSING_FEATURE}");
}

#[derive(Clone, Debug)]
pub(crate) enum RealNetwork {}

impl RealNetwork {
    pub(crate) fn cut(&self, _: &BTreeSet<(Id, Id)>, _: bool) {
        match *self {}
    }

    pub(crate) fn set_quality(&self, _: NetworkQuality) {
        match *self {}
    }
}

#[derive(Debug)]
pub(crate) enum RealRaft {}

pub(crate) struct StartedProcess {
    pub(crate) replica: Replica,
    pub(crate) applied: u64,
    pub(crate) membership_index: u64,
    pub(crate) state: State,
}

impl RealRaft {
    pub(crate) fn new(_: u64) -> Self {
        panic!("{MISSING_FEATURE}");
    }

    pub(crate) fn network(&self) -> RealNetwork {
        match *self {}
    }

    pub(crate) fn new_machine(&mut self, _: NodeId) {
        match *self {}
    }

    pub(crate) fn set_clock(&self, _: Id, _: i64) {
        match *self {}
    }

    pub(crate) fn write_initial_entries(&self, _: &[Command]) {
        match *self {}
    }

    pub(crate) fn start(&mut self, _: Id, _: u32, _: PlantedBug, _: ClusterId) -> StartedProcess {
        match *self {}
    }

    pub(crate) fn crash(&self, _: Id, _: Replica, _: (bool, bool), _: PlantedBug) {
        match *self {}
    }
}

#[derive(Debug)]
pub(crate) enum Replica {}

impl Replica {
    pub(crate) fn term(&self) -> u64 {
        match *self {}
    }

    pub(crate) fn leads(&self) -> bool {
        match *self {}
    }

    pub(crate) fn leader_of(&self, _: &BTreeMap<NodeId, Id>) -> Option<Id> {
        match *self {}
    }

    pub(crate) fn votes(&self) -> bool {
        match *self {}
    }

    pub(crate) fn now_ms(&self) -> Option<u64> {
        match *self {}
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum MembershipChange {
    Add(Id),
    Remove(Id),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum CommandPurpose {
    Request(u64),
    Nothing,
}

impl CommandPurpose {
    pub(crate) fn of(_: &Command) -> Self {
        Self::Nothing
    }
}

impl World {
    pub(crate) fn check_applied_index(&mut self, _: Id, _: u64) {}

    pub(crate) fn submit(&mut self, _: Id, _: Command, _: CommandPurpose) {}

    pub(crate) fn replica_voters(&self, _: Id) -> BTreeSet<Id> {
        BTreeSet::new()
    }

    pub(crate) fn request_change(&mut self, _: MembershipChange) {}

    pub(crate) fn has_wanted_change(&self) -> bool {
        false
    }

    pub(crate) fn operate_group(&mut self) {}
}
