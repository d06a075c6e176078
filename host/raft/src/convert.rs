//! Converts values between the types of wire, store and openraft.

use std::sync::Arc;

use kernel::machine::command::Command;
use kernel::machine::outcome::{Rejection, Reply};
use openraft::raft::{AppendEntriesRequest, TransferLeaderError, TransferLeaderResponse};
use store::LogEntry;
use wire::raft::{COMMAND_BYTES, CommandResult, ENTRY_BYTES, LeadershipTransferAnswer, LogPosition, Vote};

use crate::types::{self, Proposal, RaftEntry, RaftPlace, RaftVote, Types};

/// Converts openraft's position of an entry for the wire.
pub(crate) const fn wire_place(from: &RaftPlace) -> LogPosition {
    let ours = types::place(from);
    LogPosition { term: ours.term, index: ours.index }
}

pub(crate) fn raft_place(from: LogPosition) -> RaftPlace {
    types::raft_place(store::LogPosition { term: from.term, index: from.index })
}

pub(crate) const fn wire_vote(from: &RaftVote) -> Vote {
    let ours = types::vote(from);
    Vote { term: ours.term, replica: ours.replica, committed: ours.committed }
}

pub(crate) fn raft_vote(from: Vote) -> RaftVote {
    types::raft_vote(store::Vote { term: from.term, replica: from.replica, committed: from.committed })
}

pub(crate) fn raft_transfer_response(from: LeadershipTransferAnswer) -> TransferLeaderResponse<Types> {
    match from {
        LeadershipTransferAnswer::Started => Ok(()),
        LeadershipTransferAnswer::VoteChanged { expected, actual } => {
            Err(TransferLeaderError::VoteChanged { expected: raft_vote(expected), actual: raft_vote(actual) })
        }
        LeadershipTransferAnswer::NotFlushed { expected, actual } => Err(TransferLeaderError::LogNotFlushed {
            expected: expected.map(raft_place),
            actual: actual.map(raft_place),
        }),
    }
}

pub(crate) fn wire_leadership_transfer_answer(from: TransferLeaderResponse<Types>) -> LeadershipTransferAnswer {
    match from {
        Ok(()) => LeadershipTransferAnswer::Started,
        Err(TransferLeaderError::VoteChanged { expected, actual }) => {
            LeadershipTransferAnswer::VoteChanged { expected: wire_vote(&expected), actual: wire_vote(&actual) }
        }
        Err(TransferLeaderError::LogNotFlushed { expected, actual }) => LeadershipTransferAnswer::NotFlushed {
            expected: expected.as_ref().map(wire_place),
            actual: actual.as_ref().map(wire_place),
        },
    }
}

/// An entry, command or answer that is too long, or that cannot be encoded or decoded.
#[derive(Clone, Debug, thiserror::Error)]
#[error("invalid entry: {0}")]
pub(crate) struct InvalidEntry(String);

impl InvalidEntry {
    fn new(why: impl ToString) -> Self {
        Self(why.to_string())
    }
}

pub(crate) fn encode_entry(from: &RaftEntry) -> Result<Vec<u8>, InvalidEntry> {
    let bytes = types::log_entry(from).to_bytes().map_err(InvalidEntry::new)?;
    if bytes.len() > ENTRY_BYTES {
        return Err(InvalidEntry::new(format_args!("it has {} bytes, {ENTRY_BYTES} are allowed", bytes.len())));
    }
    Ok(bytes)
}

pub(crate) fn decode_entry(bytes: &[u8]) -> Result<RaftEntry, InvalidEntry> {
    let logged = LogEntry::from_bytes(bytes).map_err(InvalidEntry::new)?;
    types::raft_entry(logged).map_err(InvalidEntry::new)
}

/// Checks that the entries of an append follow its previous entry, and each other, without a gap. openraft relies on
/// this, but a leader that reads its log during a purge can get later entries than it asked for.
pub(crate) fn check_consecutive(append: &AppendEntriesRequest<Types>) -> Result<(), InvalidEntry> {
    let mut expected = append.prev_log_id.as_ref().map_or(0, |previous| previous.index.saturating_add(1));
    for index in append.entries.iter().map(|entry| entry.log_id.index) {
        if index != expected {
            return Err(InvalidEntry::new(format_args!(
                "the append has entry {index} in the place of entry {expected}"
            )));
        }
        expected = index.saturating_add(1);
    }
    Ok(())
}

pub(crate) fn encode_command(from: &Command) -> Result<Vec<u8>, InvalidEntry> {
    kernel::base::cbor::to_vec(from).map_err(InvalidEntry::new)
}

pub(crate) fn decode_command(bytes: &[u8]) -> Result<Command, InvalidEntry> {
    minicbor::decode(bytes).map_err(InvalidEntry::new)
}

/// Whether a command is short enough for the log.
pub(crate) fn fits_log(command: &Command) -> bool {
    let mut count = ByteCounter { left: COMMAND_BYTES };
    minicbor::encode(command, &mut count).is_ok()
}

/// Counts bytes instead of storing them.
struct ByteCounter {
    left: usize,
}

impl minicbor::encode::Write for ByteCounter {
    type Error = TooLong;

    fn write_all(&mut self, bytes: &[u8]) -> Result<(), TooLong> {
        self.left = self.left.checked_sub(bytes.len()).ok_or(TooLong)?;
        Ok(())
    }
}

#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("too long")]
struct TooLong;

/// Encodes the result of a command for the wire.
pub(crate) fn encode_result(from: &Result<Reply, Rejection>) -> CommandResult {
    let written = match from {
        Ok(reply) => minicbor::to_vec(reply).map(CommandResult::Accepted),
        Err(reject) => minicbor::to_vec(reject).map(CommandResult::Refused),
    };
    // The command was applied; only its result cannot be encoded.
    written.unwrap_or(CommandResult::Unknown)
}

/// Decodes the result of a command; `None` if it is unknown.
pub(crate) fn decode_result(from: &CommandResult) -> Result<Option<Result<Reply, Rejection>>, InvalidEntry> {
    Ok(match from {
        CommandResult::Accepted(bytes) => Some(Ok(minicbor::decode(bytes).map_err(InvalidEntry::new)?)),
        CommandResult::Refused(bytes) => Some(Err(minicbor::decode(bytes).map_err(InvalidEntry::new)?)),
        CommandResult::Unknown => None,
    })
}

/// Converts a command to openraft's type.
pub(crate) fn proposal(command: &Arc<Command>) -> Proposal {
    Proposal(Arc::clone(command))
}
