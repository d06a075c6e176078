//! A small model of Raft with terms, votes, replication, majority commits, joint membership changes and snapshots.
//!
//! It exists to test the kernel in every situation that a replicated log can cause. It is not a general library: there
//! is no pipelining, a snapshot is one message, and votes are durable at once. Entries are acknowledged when they are
//! on the disk.

mod log;
mod replica;

use std::collections::BTreeSet;
use std::sync::Arc;

use kernel::{Command, State};
pub use log::Log;
pub use replica::{Raft, Role};

/// The number of a super. Numbers are never reused.
pub type Id = u8;

/// The membership of the group.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Config {
    pub voters: BTreeSet<Id>,
    /// The previous voters during a joint change. Then both majorities are needed.
    pub outgoing: Option<BTreeSet<Id>>,
    /// Members that get entries but do not vote.
    pub learners: BTreeSet<Id>,
}

impl Config {
    /// Whether the members selected by `has` form a quorum.
    pub fn is_quorum(&self, has: impl Fn(Id) -> bool) -> bool {
        let majority = |ids: &BTreeSet<Id>| ids.iter().filter(|id| has(**id)).count() * 2 > ids.len();
        majority(&self.voters) && self.outgoing.as_ref().is_none_or(majority)
    }

    /// Whether a member votes.
    pub fn votes(&self, id: Id) -> bool {
        self.voters.contains(&id) || self.outgoing.as_ref().is_some_and(|out| out.contains(&id))
    }

    /// All members that get entries.
    pub fn all_members(&self) -> BTreeSet<Id> {
        let mut all: BTreeSet<Id> = self.voters.union(&self.learners).copied().collect();
        all.extend(self.outgoing.iter().flatten());
        all
    }
}

/// The content of an entry.
#[derive(Clone, Debug, PartialEq)]
#[allow(clippy::large_enum_variant, reason = "nearly all entries are commands")]
pub enum Payload {
    /// A command for the state.
    Command(Command),
    /// The membership from this entry on.
    Config(Config),
}

/// An entry of the log.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The term in which it was proposed.
    pub term: u64,
    /// Its content.
    pub payload: Arc<Payload>,
}

/// The state after an entry, which replaces all entries up to it.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// Index of the last included entry.
    pub index: u64,
    pub term: u64,
    /// The membership at that entry, and the index of the entry that set it.
    pub config: (u64, Config),
    pub state: State,
}

/// A message between replicas.
#[derive(Clone, Debug)]
pub enum Message {
    /// A candidate asks for a vote.
    Vote {
        term: u64,
        /// Index and term of its last entry.
        last: (u64, u64),
    },
    /// The answer to a vote request.
    Voted {
        /// The sender's term.
        term: u64,
        /// Whether the vote was granted.
        granted: bool,
    },
    /// Entries from the leader. Without entries, a heartbeat.
    Append {
        term: u64,
        /// Index and term of the entry before them.
        before: (u64, u64),
        entries: Vec<Entry>,
        /// The leader's commit index.
        commit: u64,
    },
    /// The answer to an append.
    Appended {
        /// The sender's term.
        term: u64,
        /// Whether the entries matched the log.
        success: bool,
        /// The last matching entry on the disk. If the entries did not match: the leader retries with the entries
        /// after this index.
        index: u64,
    },
    /// A snapshot, because the leader has removed the needed entries.
    Install { term: u64, snapshot: Arc<Snapshot> },
}
