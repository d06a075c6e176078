//! The replica of a super: either the model, or the program's real Raft.

use std::collections::BTreeMap;

use kernel::NodeId;

use crate::raft::{Id, Raft, Role};
use crate::{Micros, real};

/// A replica of either kind.
#[derive(Debug)]
pub(crate) enum Replica {
    Model(Box<Raft>),
    Real(real::Replica),
}

impl Replica {
    pub(crate) fn model(&self) -> Option<&Raft> {
        match self {
            Self::Model(raft) => Some(raft),
            Self::Real(_) => None,
        }
    }

    pub(crate) fn model_mut(&mut self) -> Option<&mut Raft> {
        match self {
            Self::Model(raft) => Some(raft),
            Self::Real(_) => None,
        }
    }

    pub(crate) const fn real(&self) -> Option<&real::Replica> {
        match self {
            Self::Model(_) => None,
            Self::Real(replica) => Some(replica),
        }
    }

    pub(crate) const fn real_mut(&mut self) -> Option<&mut real::Replica> {
        match self {
            Self::Model(_) => None,
            Self::Real(replica) => Some(replica),
        }
    }

    /// The highest known term.
    pub(crate) fn term(&self) -> u64 {
        match self {
            Self::Model(raft) => raft.term,
            Self::Real(replica) => replica.term(),
        }
    }

    pub(crate) fn leads(&self) -> bool {
        match self {
            Self::Model(raft) => raft.role == Role::Leader,
            Self::Real(replica) => replica.leads(),
        }
    }

    /// The leader, if known.
    pub(crate) fn leader(&self, by_key: &BTreeMap<NodeId, Id>) -> Option<Id> {
        match self {
            Self::Model(raft) => raft.leader,
            Self::Real(replica) => replica.leader_of(by_key),
        }
    }

    /// Whether super `id`, which runs this replica, is a voter according to the last membership entry in its own log.
    pub(crate) fn votes(&self, id: Id) -> bool {
        match self {
            Self::Model(raft) => raft.config.1.votes(id),
            Self::Real(replica) => replica.votes(),
        }
    }

    /// Time of the next timer. The real Raft has its own timers, so the simulation schedules none for it.
    pub(crate) fn due_us(&self) -> Micros {
        match self {
            Self::Model(raft) => raft.due_us(),
            Self::Real(_) => Micros::MAX,
        }
    }
}
