//! Converts the protobuf messages between replicas to the types of openraft and of this crate, and back. This module
//! has the messages of Raft itself, and [`calls`] has the others.
//!
//! Invariant: for any received bytes, a conversion returns a value within the limits of [`wire::raft`], or an error.

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use store::{LogPosition, Progress, Vote};
use tonic::Status;
use wire::message::Malformed;
use wire::pb::{self, Route};
use wire::raft::{ADDRESS_BYTES, APPEND_ENTRIES, ENTRY_BYTES, LAST_APPLIED_BYTES, PIECE_BYTES, REPLICAS};
use wire::text::Alphabet;

use crate::encoding::{InvalidEntry, check_consecutive, decode_entry, encode_entry};
use crate::types::{self, RaftPlace, RaftVote, Types};

pub(crate) mod calls;
#[cfg(test)]
mod tests;

const EMPTY_ANSWER: Malformed = Malformed("an empty answer");

pub(crate) fn read_route(from: Option<Route>) -> Result<Route, Malformed> {
    from.ok_or(Malformed("a message without a route"))
}

const fn read_position(from: pb::LogPlace) -> LogPosition {
    LogPosition { term: from.term, index: from.index }
}

const fn write_position(from: LogPosition) -> pb::LogPlace {
    pb::LogPlace { term: from.term, index: from.index }
}

fn read_place(from: pb::LogPlace) -> RaftPlace {
    types::raft_place(read_position(from))
}

pub(crate) const fn write_place(from: RaftPlace) -> pb::LogPlace {
    write_position(types::place(&from))
}

pub(crate) fn read_vote(from: Option<pb::LeaderVote>) -> Result<RaftVote, Malformed> {
    let pb::LeaderVote { term, replica, committed } = from.ok_or(Malformed("a message without a vote"))?;
    Ok(types::raft_vote(Vote { term, replica, committed }))
}

pub(crate) const fn write_vote(from: RaftVote) -> pb::LeaderVote {
    let Vote { term, replica, committed } = types::vote(&from);
    pb::LeaderVote { term, replica, committed }
}

fn read_text(text: String, max_bytes: usize) -> Result<String, Malformed> {
    Alphabet::Printable.check(text, max_bytes, "a text that is too long or not printable")
}

/// Decodes the entries, so check the caller first.
pub(crate) fn read_append(from: &pb::Append) -> Result<AppendEntriesRequest<Types>, Status> {
    if from.entries.len() > APPEND_ENTRIES {
        return Err(Malformed("an append with too many entries").into());
    }
    if from.entries.iter().any(|entry| entry.len() > ENTRY_BYTES) {
        return Err(Malformed("an entry that is too long").into());
    }

    let append = AppendEntriesRequest {
        vote: read_vote(from.vote)?,
        prev_log_id: from.previous.map(read_place),
        entries: from.entries.iter().map(|bytes| decode_entry(bytes)).collect::<Result<_, _>>()?,
        leader_commit: from.committed.map(read_place),
    };
    check_consecutive(&append)?;
    Ok(append)
}

pub(crate) fn write_append(route: Route, from: &AppendEntriesRequest<Types>) -> Result<pb::Append, InvalidEntry> {
    check_consecutive(from)?;
    Ok(pb::Append {
        route: Some(route),
        vote: Some(write_vote(from.vote)),
        previous: from.prev_log_id.map(write_place),
        committed: from.leader_commit.map(write_place),
        entries: from.entries.iter().map(encode_entry).collect::<Result<_, _>>()?,
        introduction: None,
    })
}

pub(crate) fn read_append_answer(from: pb::Appended) -> Result<AppendResult<Types>, Malformed> {
    use pb::appended::What;
    Ok(match from.what.ok_or(EMPTY_ANSWER)? {
        What::Matching(matching) => Ok(matching.place.map(read_place)),
        What::Conflict(at) => Err(AppendError::Conflict { log_id: read_place(at), hint: None }),
        What::Higher(vote) => Err(AppendError::HigherVote(read_vote(Some(vote))?)),
    })
}

pub(crate) fn write_append_answer(from: AppendResult<Types>) -> pb::Appended {
    use pb::appended::{Matching, What};
    let what = match from {
        Ok(at) => What::Matching(Matching { place: at.map(write_place) }),
        Err(AppendError::Conflict { log_id, .. }) => What::Conflict(write_place(log_id)),
        Err(AppendError::HigherVote(vote)) => What::Higher(write_vote(vote)),
    };
    pb::Appended { what: Some(what), introduction: None }
}

pub(crate) fn read_vote_request(from: &pb::VoteRequest) -> Result<(Route, VoteRequest<Types>), Malformed> {
    let vote = read_vote(from.vote)?;
    let last_log_id = from.last.map(read_place);
    Ok((read_route(from.route)?, VoteRequest::new(vote, last_log_id)))
}

/// The vote of the leader that has transferred its leadership to a candidate; `None` unless the voter follows that
/// leader. A request says only that there was a transfer, but a term has one leader, and the candidate begins the next.
pub(crate) fn transferring_leader(candidate: RaftVote, voter: RaftVote) -> Option<RaftVote> {
    (voter.leader_id.term.checked_add(1) == Some(candidate.leader_id.term)).then_some(voter)
}

pub(crate) fn write_vote_request(route: Route, from: &VoteRequest<Types>) -> pb::VoteRequest {
    pb::VoteRequest {
        route: Some(route),
        vote: Some(write_vote(from.vote)),
        last: from.last_log_id.map(write_place),
        hand_over: from.leadership_transfer_from.is_some(),
        introduction: None,
    }
}

pub(crate) fn read_vote_answer(from: &pb::VoteAnswer) -> Result<VoteResponse<Types>, Malformed> {
    Ok(VoteResponse::new(read_vote(from.vote)?, from.last.map(read_place), from.granted))
}

pub(crate) fn write_vote_answer(from: &VoteResponse<Types>) -> pb::VoteAnswer {
    let vote = Some(write_vote(from.vote));
    let last = from.last_log_id.map(write_place);
    pb::VoteAnswer { vote, granted: from.vote_granted, last, introduction: None }
}

pub(crate) fn read_transfer(from: pb::HandOverRequest) -> Result<(Route, TransferLeaderRequest<Types>), Malformed> {
    Ok((read_route(from.route)?, TransferLeaderRequest::new(read_vote(from.vote)?, from.to, from.last.map(read_place))))
}

pub(crate) fn write_transfer(route: Route, from: &TransferLeaderRequest<Types>) -> pb::HandOverRequest {
    let vote = Some(write_vote(*from.from_leader()));
    let last = from.last_log_id().copied().map(write_place);
    pb::HandOverRequest { route: Some(route), vote, to: *from.to_node_id(), last }
}

pub(crate) fn read_transfer_answer(from: pb::HandOverAnswer) -> Result<TransferLeaderResponse<Types>, Malformed> {
    use pb::hand_over_answer::{NotFlushed, VoteChanged, What};
    Ok(match from.what.ok_or(EMPTY_ANSWER)? {
        What::Taken(_) => Ok(()),
        What::VoteChanged(VoteChanged { expected, actual }) => {
            Err(TransferLeaderError::VoteChanged { expected: read_vote(expected)?, actual: read_vote(actual)? })
        }
        What::NotFlushed(NotFlushed { expected, actual }) => Err(TransferLeaderError::LogNotFlushed {
            expected: expected.map(read_place),
            actual: actual.map(read_place),
        }),
    })
}

pub(crate) fn write_transfer_answer(from: TransferLeaderResponse<Types>) -> pb::HandOverAnswer {
    use pb::hand_over_answer::{NotFlushed, Taken, VoteChanged, What};
    let what = match from {
        Ok(()) => What::Taken(Taken {}),
        Err(TransferLeaderError::VoteChanged { expected, actual }) => {
            What::VoteChanged(VoteChanged { expected: Some(write_vote(expected)), actual: Some(write_vote(actual)) })
        }
        Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
            What::NotFlushed(NotFlushed { expected: expected.map(write_place), actual: actual.map(write_place) })
        }
    };
    pb::HandOverAnswer { what: Some(what) }
}

/// Reads the first part of a snapshot's stream.
pub(crate) fn read_snapshot_head(from: pb::SnapshotPart) -> Result<pb::snapshot_part::Head, Malformed> {
    use pb::snapshot_part::What;
    match from.what {
        Some(What::Head(head)) if head.mark.len() <= LAST_APPLIED_BYTES => Ok(head),
        Some(What::Head(_)) => Err(Malformed("a snapshot of too many members")),
        Some(What::Piece(_)) | None => Err(Malformed("the stream does not start with the head of a snapshot")),
    }
}

/// Reads any later part of a snapshot's stream.
pub(crate) fn read_snapshot_piece(from: pb::SnapshotPart) -> Result<Vec<u8>, Malformed> {
    use pb::snapshot_part::What;
    match from.what.ok_or(Malformed("an empty part of a snapshot"))? {
        What::Piece(piece) if piece.len() <= PIECE_BYTES => Ok(piece),
        What::Piece(_) => Err(Malformed("a piece of a snapshot that is too long")),
        What::Head(_) => Err(Malformed("the stream contains a second head of a snapshot")),
    }
}

/// Checks a whole introduction, and returns the progress that it reports.
pub(crate) fn check_introduction(from: &pb::Introduction) -> Result<Vec<Progress>, Malformed> {
    if from.progress.len() > REPLICAS || from.health.len() > REPLICAS {
        return Err(Malformed("an introduction with too many replicas"));
    }
    read_text(from.address.clone(), ADDRESS_BYTES)?;

    let position = |at: Option<_>| at.map(read_position).ok_or(Malformed("progress without a log position"));
    let read = |&pb::Progress { replica, starts, run, at_start, last }| {
        Ok(Progress { replica, starts, run, at_start: position(at_start)?, last: position(last)? })
    };
    from.progress.iter().map(read).collect()
}

pub(crate) const fn write_progress(from: Progress) -> pb::Progress {
    let Progress { replica, starts, run, at_start, last } = from;
    pb::Progress { replica, starts, run, at_start: Some(write_position(at_start)), last: Some(write_position(last)) }
}
