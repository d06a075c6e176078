//! The states of a proposed command, and where to try it next.

use store::EncodedCommand;
use wire::raft::COMMAND_BYTES;

use super::ProposeResult;
use crate::group::GroupError;

pub(super) enum Proposal {
    /// No leader has accepted it, so it may be sent again.
    Open(EncodedCommand),
    Answered(ProposeResult),
}

/// The result of one attempt.
pub(super) enum Attempt {
    Done(ProposeResult),
    /// The command was not accepted, so nothing was done. Contains the leader's replica id, if it is known.
    NotLeader(Option<u64>),
}

/// What follows an attempt.
pub(super) enum Retry {
    /// All commands have their answers.
    Nothing,
    /// The open ones go to this replica at once.
    At(u64),
    /// No leader is known.
    AfterPause,
}

impl Proposal {
    pub(super) fn new(command: EncodedCommand) -> Self {
        if command.bytes().len() > COMMAND_BYTES {
            Self::Answered(Err(GroupError::TooLong))
        } else {
            Self::Open(command)
        }
    }

    pub(super) const fn open_command(&self) -> Option<&EncodedCommand> {
        if let Self::Open(command) = self { Some(command) } else { None }
    }

    pub(super) fn answer_or(self, error: GroupError) -> ProposeResult {
        if let Self::Answered(answer) = self { answer } else { Err(error) }
    }
}

/// Stores the answers among `attempts`, of which each open proposal has one. `own` is the id of this replica.
pub(super) fn note_attempts(proposals: &mut [Proposal], attempts: Vec<Attempt>, own: u64) -> Retry {
    let mut named_leader = None;
    let mut has_progress = false;
    let open = proposals.iter_mut().filter(|proposal| proposal.open_command().is_some());
    for (proposal, attempt) in open.zip(attempts) {
        match attempt {
            Attempt::Done(answer) => {
                *proposal = Proposal::Answered(answer);
                has_progress = true;
            }
            Attempt::NotLeader(leader) => named_leader = named_leader.or(leader),
        }
    }

    if proposals.iter().all(|proposal| proposal.open_command().is_none()) {
        return Retry::Nothing;
    }
    match named_leader {
        Some(leader) if leader != own => Retry::At(leader),
        _ if has_progress => Retry::At(own),
        _ => Retry::AfterPause,
    }
}
