//! Conversions between openraft's types and those of the `store` crate. Only types of `store` are stored, so
//! a new version of openraft cannot change the encoding of old data.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Rejection, Reply};
use openraft::EntryPayload;
use openraft::impls::leader_id_std;
use store::{EncodedCommand, LastApplied, LogEntry, LogPosition, Membership, Payload, Replica, Vote};

use crate::runtime::Runtime;

openraft::declare_raft_types!(
    /// The type parameters that pingward sets for openraft.
    pub Types:
        D = EncodedCommand,
        R = Result<Reply, Rejection>,
        NodeId = u64,
        Node = Replica,
        Term = u64,
        LeaderId = leader_id_std::LeaderId<u64, u64>,
        AsyncRuntime = Runtime,
);

/// openraft's position of an entry: term and index.
pub type RaftPlace = openraft::type_config::alias::LogIdOf<Types>;
/// openraft's vote.
pub type RaftVote = openraft::type_config::alias::VoteOf<Types>;
/// openraft's entry.
pub type RaftEntry = openraft::type_config::alias::EntryOf<Types>;
/// openraft's membership.
pub type RaftMembership = openraft::Membership<u64, Replica>;
/// openraft's membership with the position of the entry that set it.
pub type StoredMembership = openraft::type_config::alias::StoredMembershipOf<Types>;
/// openraft's metadata of a snapshot.
pub type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<Types>;
/// A snapshot: metadata and bytes.
pub type Snapshot = openraft::type_config::alias::SnapshotOf<Types, store::Spool>;

/// Converts a log position from openraft's type.
pub const fn place(from: &RaftPlace) -> LogPosition {
    LogPosition { term: from.leader_id.term, index: from.index }
}

/// Converts a log position to openraft's type.
pub fn raft_place(from: LogPosition) -> RaftPlace {
    RaftPlace::new_term_index(from.term, from.index)
}

/// Converts a vote from openraft's type.
pub const fn vote(from: &RaftVote) -> Vote {
    Vote { term: from.leader_id.term, replica: from.leader_id.voted_for, committed: from.committed }
}

/// Converts a vote to openraft's type.
pub fn raft_vote(from: Vote) -> RaftVote {
    if from.committed {
        RaftVote::new_committed(from.term, from.replica)
    } else {
        RaftVote::new(from.term, from.replica)
    }
}

/// Converts a membership from openraft's type.
pub fn membership(from: &RaftMembership) -> Membership {
    Membership {
        voters: from.get_joint_config().iter().map(|set| set.iter().copied().collect()).collect(),
        replicas: from.nodes().map(|(id, replica)| (*id, replica.clone())).collect(),
    }
}

/// Converts a membership to openraft's type.
///
/// # Errors
/// A set of voters is empty, or a voter is missing from `replicas`.
pub fn raft_membership(from: Membership) -> Result<RaftMembership, BadMembership> {
    let voters: Vec<BTreeSet<u64>> = from.voters.into_iter().map(|set| set.into_iter().collect()).collect();
    if voters.iter().any(BTreeSet::is_empty) {
        return Err(BadMembership("a set of voters is empty".into()));
    }
    let replicas: BTreeMap<u64, Replica> = from.replicas.into_iter().collect();
    RaftMembership::new(voters, replicas).map_err(|error| BadMembership(error.to_string()))
}

/// A membership that openraft rejects.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid membership of a group: {0}")]
pub struct BadMembership(String);

/// Converts an entry from openraft's type.
pub fn log_entry(from: &RaftEntry) -> LogEntry {
    let payload = match &from.payload {
        EntryPayload::Blank => Payload::Blank,
        EntryPayload::Normal(command) => Payload::Command(command.clone()),
        EntryPayload::Membership(members) => Payload::Membership(membership(members)),
    };
    LogEntry { place: place(&from.log_id), payload }
}

/// Converts an entry to openraft's type.
pub fn raft_entry(from: LogEntry) -> Result<RaftEntry, BadMembership> {
    let payload = match from.payload {
        Payload::Blank => EntryPayload::Blank,
        Payload::Command(command) => EntryPayload::Normal(command),
        Payload::Membership(members) => EntryPayload::Membership(raft_membership(members)?),
    };
    Ok(RaftEntry { log_id: raft_place(from.place), payload })
}

/// Combines openraft's last applied position and the members at that point.
pub fn last_applied(applied: Option<&RaftPlace>, members: &StoredMembership) -> LastApplied {
    LastApplied {
        applied: applied.map(place),
        membership_at: members.log_id().as_ref().map(place),
        membership: membership(members.membership()),
    }
}

/// Splits a [`LastApplied`] into openraft's last applied position and the members at that point.
pub fn raft_last_applied(from: LastApplied) -> Result<(Option<RaftPlace>, StoredMembership), BadMembership> {
    let members = raft_membership(from.membership)?;
    Ok((from.applied.map(raft_place), StoredMembership::new(from.membership_at.map(raft_place), members)))
}

#[cfg(test)]
mod tests {
    use kernel::{Command, NodeId, StartTerm, Term};

    use super::*;

    fn members() -> Membership {
        let replica =
            |n: u8| Replica { key: NodeId([n; 32]), address: format!("10.0.0.{n}:7000"), name: format!("super-{n}") };
        Membership {
            voters: vec![vec![1, 2], vec![2, 3]],
            replicas: (1..5).map(|n: u8| (u64::from(n), replica(n))).collect(),
        }
    }

    #[test]
    fn conversions_round_trip() {
        let command = Command::StartTerm(StartTerm { term: Term(7), leader: NodeId([1; 32]), now_ms: 5 });
        let payloads = [Payload::Blank, Payload::Command(command.into()), Payload::Membership(members())];
        for (payload, index) in payloads.into_iter().zip(0..) {
            let entry = LogEntry { place: LogPosition { term: 3, index }, payload };
            let bytes = entry.to_bytes().unwrap();
            let converted = raft_entry(LogEntry::from_bytes(&bytes).unwrap()).unwrap();
            assert_eq!(log_entry(&converted), entry);
        }

        for ours in [false, true].map(|committed| Vote { term: 9, replica: 4, committed }) {
            assert_eq!(vote(&raft_vote(ours)), ours);
        }

        for (applied, membership) in
            [(None, Membership::default()), (Some(LogPosition { term: 3, index: 8 }), members())]
        {
            let ours = LastApplied { applied, membership_at: applied, membership };
            let (applied, members) = raft_last_applied(ours.clone()).unwrap();
            assert_eq!(last_applied(applied.as_ref(), &members), ours);
        }
    }

    #[test]
    fn a_voter_without_a_replica_is_rejected() {
        let mut members = members();
        members.replicas.remove(0);
        assert!(raft_membership(members).is_err());
        assert!(raft_membership(Membership { voters: vec![vec![]], replicas: Vec::new() }).is_err());
    }
}
