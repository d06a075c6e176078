//! Converts the protobuf messages between replicas to plain types and back. A message that exceeds a limit or lacks a
//! required part is [`Malformed`].

use kernel::base::id::{Digest, NodeId};
use kernel::base::limits::REASON_BYTES;
use kernel::members::is_printable;

use super::{
    ADDRESS_BYTES, APPEND_ENTRIES, AcceptedInvitation, AppendAnswer, AppendRequest, COMMAND_BYTES, ChangeRequest,
    ChangeResult, CommandResult, ENTRY_BYTES, FORWARD_COMMANDS, ForwardRequest, Invitation, LAST_APPLIED_BYTES,
    LeaderAnswer, LeadershipTransfer, LeadershipTransferAnswer, LogPosition, MembershipChange, NAME_BYTES, PIECE_BYTES,
    Route, SnapshotHead, SnapshotPart, Vote, VoteAnswer, VoteRequest,
};
use crate::message::Malformed;
use crate::pb;

mod introduction;

pub use introduction::{read_introduction, read_removal, write_introduction, write_removal};

/// Maximum length of a refusal's text, in bytes: a few sentences with the reason and the remedy.
const DETAIL_BYTES: usize = 8 * REASON_BYTES;
/// Maximum length of an error code, in bytes.
const CODE_BYTES: usize = 32;

/// Reads an append.
///
/// # Errors
/// [`Malformed`].
pub fn read_append_request(from: pb::Append) -> Result<AppendRequest, Malformed> {
    if from.entries.len() > APPEND_ENTRIES {
        return Err(Malformed("an append with too many entries"));
    }
    if from.entries.iter().any(|entry| entry.len() > ENTRY_BYTES) {
        return Err(Malformed("an entry that is too long"));
    }
    Ok(AppendRequest {
        route: read_route(from.route)?,
        vote: read_vote(from.vote)?,
        previous: from.previous.map(read_place),
        committed: from.committed.map(read_place),
        entries: from.entries,
    })
}

#[must_use]
pub fn write_append_request(from: AppendRequest) -> pb::Append {
    pb::Append {
        route: Some(write_route(from.route)),
        vote: Some(write_vote(from.vote)),
        previous: from.previous.map(write_place),
        committed: from.committed.map(write_place),
        entries: from.entries,
        introduction: None,
    }
}

/// Reads the answer to an append.
///
/// # Errors
/// [`Malformed`].
pub fn read_append_answer(from: pb::Appended) -> Result<AppendAnswer, Malformed> {
    use pb::appended::What;
    Ok(match from.what.ok_or(Malformed("an empty answer"))? {
        What::Matching(matching) => AppendAnswer::Matching(matching.place.map(read_place)),
        What::Conflict(at) => AppendAnswer::Conflict(read_place(at)),
        What::Higher(higher) => AppendAnswer::HigherVote(read_vote(Some(higher))?),
    })
}

#[must_use]
pub fn write_append_answer(from: AppendAnswer) -> pb::Appended {
    use pb::appended::{Matching, What};
    let what = match from {
        AppendAnswer::Matching(at) => What::Matching(Matching { place: at.map(write_place) }),
        AppendAnswer::Conflict(at) => What::Conflict(write_place(at)),
        AppendAnswer::HigherVote(higher) => What::Higher(write_vote(higher)),
    };
    pb::Appended { what: Some(what), introduction: None }
}

/// Reads a request for a vote.
///
/// # Errors
/// [`Malformed`].
pub fn read_vote_request(from: pb::VoteRequest) -> Result<VoteRequest, Malformed> {
    Ok(VoteRequest {
        route: read_route(from.route)?,
        vote: read_vote(from.vote)?,
        last: from.last.map(read_place),
        is_leadership_transfer: from.hand_over,
    })
}

#[must_use]
pub fn write_vote_request(from: VoteRequest) -> pb::VoteRequest {
    pb::VoteRequest {
        route: Some(write_route(from.route)),
        vote: Some(write_vote(from.vote)),
        last: from.last.map(write_place),
        hand_over: from.is_leadership_transfer,
        introduction: None,
    }
}

/// Reads the answer to a request for a vote.
///
/// # Errors
/// [`Malformed`].
pub fn read_vote_answer(from: pb::VoteAnswer) -> Result<VoteAnswer, Malformed> {
    Ok(VoteAnswer { vote: read_vote(from.vote)?, granted: from.granted, last: from.last.map(read_place) })
}

/// Writes the answer to a request for a vote.
#[must_use]
pub fn write_vote_answer(from: VoteAnswer) -> pb::VoteAnswer {
    pb::VoteAnswer {
        vote: Some(write_vote(from.vote)),
        granted: from.granted,
        last: from.last.map(write_place),
        introduction: None,
    }
}

/// Reads a request to transfer leadership.
///
/// # Errors
/// [`Malformed`].
pub fn read_leadership_transfer(from: pb::HandOverRequest) -> Result<LeadershipTransfer, Malformed> {
    Ok(LeadershipTransfer {
        route: read_route(from.route)?,
        vote: read_vote(from.vote)?,
        target: from.to,
        last: from.last.map(read_place),
    })
}

/// Writes a request to transfer leadership.
#[must_use]
pub fn write_leadership_transfer(from: LeadershipTransfer) -> pb::HandOverRequest {
    pb::HandOverRequest {
        route: Some(write_route(from.route)),
        vote: Some(write_vote(from.vote)),
        to: from.target,
        last: from.last.map(write_place),
    }
}

/// Reads the answer to a leadership transfer.
///
/// # Errors
/// [`Malformed`].
pub fn read_leadership_transfer_answer(from: pb::HandOverAnswer) -> Result<LeadershipTransferAnswer, Malformed> {
    use pb::hand_over_answer::What;
    Ok(match from.what.ok_or(Malformed("an empty answer"))? {
        What::Taken(_) => LeadershipTransferAnswer::Started,
        What::VoteChanged(votes) => LeadershipTransferAnswer::VoteChanged {
            expected: read_vote(votes.expected)?,
            actual: read_vote(votes.actual)?,
        },
        What::NotFlushed(places) => LeadershipTransferAnswer::NotFlushed {
            expected: places.expected.map(read_place),
            actual: places.actual.map(read_place),
        },
    })
}

#[must_use]
pub fn write_leadership_transfer_answer(from: LeadershipTransferAnswer) -> pb::HandOverAnswer {
    use pb::hand_over_answer::{NotFlushed, Taken, VoteChanged, What};
    let what = match from {
        LeadershipTransferAnswer::Started => What::Taken(Taken {}),
        LeadershipTransferAnswer::VoteChanged { expected, actual } => {
            What::VoteChanged(VoteChanged { expected: Some(write_vote(expected)), actual: Some(write_vote(actual)) })
        }
        LeadershipTransferAnswer::NotFlushed { expected, actual } => {
            What::NotFlushed(NotFlushed { expected: expected.map(write_place), actual: actual.map(write_place) })
        }
    };
    pb::HandOverAnswer { what: Some(what) }
}

/// Reads a part of a snapshot's transfer.
///
/// # Errors
/// [`Malformed`].
pub fn read_snapshot_part(from: pb::SnapshotPart) -> Result<SnapshotPart, Malformed> {
    use pb::snapshot_part::What;
    Ok(match from.what.ok_or(Malformed("an empty part of a snapshot"))? {
        What::Head(head) => {
            if head.mark.len() > LAST_APPLIED_BYTES {
                return Err(Malformed("a snapshot of too many members"));
            }
            SnapshotPart::Head(SnapshotHead {
                route: read_route(head.route)?,
                vote: read_vote(head.vote)?,
                last_applied: head.mark,
            })
        }
        What::Piece(piece) if piece.len() > PIECE_BYTES => {
            return Err(Malformed("a piece of a snapshot that is too long"));
        }
        What::Piece(piece) => SnapshotPart::Piece(piece),
    })
}

/// Writes a part of a snapshot's transfer.
#[must_use]
pub fn write_snapshot_part(from: SnapshotPart) -> pb::SnapshotPart {
    use pb::snapshot_part::{Head, What};
    let what = match from {
        SnapshotPart::Head(head) => What::Head(Head {
            route: Some(write_route(head.route)),
            vote: Some(write_vote(head.vote)),
            mark: head.last_applied,
        }),
        SnapshotPart::Piece(piece) => What::Piece(piece),
    };
    pb::SnapshotPart { what: Some(what) }
}

/// Reads the answer to a snapshot: the replica's vote.
///
/// # Errors
/// [`Malformed`].
pub fn read_snapshot_answer(from: pb::SnapshotAnswer) -> Result<Vote, Malformed> {
    read_vote(from.vote)
}

#[must_use]
pub fn write_snapshot_answer(from: Vote) -> pb::SnapshotAnswer {
    pb::SnapshotAnswer { vote: Some(write_vote(from)) }
}

/// Reads forwarded commands.
///
/// # Errors
/// [`Malformed`].
pub fn read_forward_request(from: pb::ForwardRequest) -> Result<ForwardRequest, Malformed> {
    if from.commands.len() > FORWARD_COMMANDS {
        return Err(Malformed("too many commands in one call"));
    }
    if from.commands.iter().any(|command| command.len() > COMMAND_BYTES) {
        return Err(Malformed("a command that is too long"));
    }
    Ok(ForwardRequest { route: read_route(from.route)?, commands: from.commands })
}

/// Writes forwarded commands.
#[must_use]
pub fn write_forward_request(from: ForwardRequest) -> pb::ForwardRequest {
    pb::ForwardRequest { route: Some(write_route(from.route)), commands: from.commands }
}

/// Reads the answers to forwarded commands, one for each.
///
/// # Errors
/// [`Malformed`].
pub fn read_forward_answer(
    from: pb::ForwardAnswer,
    commands: usize,
) -> Result<LeaderAnswer<Vec<CommandResult>>, Malformed> {
    use pb::forward_answer::What;
    use pb::forward_answer::answer::What as AnswerWhat;
    let answers = match from.what.ok_or(Malformed("an empty answer"))? {
        What::Answers(answers) => answers.answers,
        What::NotLeader(not) => return Ok(LeaderAnswer::NotLeader(not.leader)),
    };
    if answers.len() != commands {
        return Err(Malformed("the number of answers differs from that of commands"));
    }
    let read_answer = |answer: pb::forward_answer::Answer| {
        Ok(match answer.what.ok_or(Malformed("an empty answer"))? {
            AnswerWhat::Accepted(bytes) => CommandResult::Accepted(bytes),
            AnswerWhat::Refused(bytes) => CommandResult::Refused(bytes),
            AnswerWhat::Unknown(_) => CommandResult::Unknown,
        })
    };
    answers.into_iter().map(read_answer).collect::<Result<_, _>>().map(LeaderAnswer::Answer)
}

/// Writes the answers to forwarded commands.
#[must_use]
pub fn write_forward_answer(from: LeaderAnswer<Vec<CommandResult>>) -> pb::ForwardAnswer {
    use pb::forward_answer::answer::What as AnswerWhat;
    use pb::forward_answer::{Answer, Answers, Unknown, What};
    let write_answer = |answer| {
        let what = match answer {
            CommandResult::Accepted(bytes) => AnswerWhat::Accepted(bytes),
            CommandResult::Refused(bytes) => AnswerWhat::Refused(bytes),
            CommandResult::Unknown => AnswerWhat::Unknown(Unknown {}),
        };
        Answer { what: Some(what) }
    };
    let what = match from {
        LeaderAnswer::Answer(answers) => {
            What::Answers(Answers { answers: answers.into_iter().map(write_answer).collect() })
        }
        LeaderAnswer::NotLeader(leader) => What::NotLeader(pb::NotLeader { leader }),
    };
    pb::ForwardAnswer { what: Some(what) }
}

/// Reads a request for a read index.
///
/// # Errors
/// [`Malformed`].
pub fn read_read_index_request(from: pb::ReadIndexRequest) -> Result<Route, Malformed> {
    read_route(from.route)
}

#[must_use]
pub fn write_read_index_request(from: Route) -> pb::ReadIndexRequest {
    pb::ReadIndexRequest { route: Some(write_route(from)) }
}

/// Reads a request for a replica's clock.
///
/// # Errors
/// [`Malformed`].
pub fn read_clock_request(from: pb::ReadClockRequest) -> Result<Route, Malformed> {
    read_route(from.route)
}

#[must_use]
pub fn write_clock_request(from: Route) -> pb::ReadClockRequest {
    pb::ReadClockRequest { route: Some(write_route(from)) }
}

/// Reads the answer to a request for a read index.
///
/// # Errors
/// [`Malformed`].
pub fn read_read_index_answer(from: pb::ReadIndexAnswer) -> Result<LeaderAnswer<Option<LogPosition>>, Malformed> {
    use pb::read_index_answer::What;
    Ok(match from.what.ok_or(Malformed("an empty answer"))? {
        What::Until(until) => LeaderAnswer::Answer(until.place.map(read_place)),
        What::NotLeader(not) => LeaderAnswer::NotLeader(not.leader),
    })
}

/// Writes the answer to a request for a read index.
#[must_use]
pub fn write_read_index_answer(from: LeaderAnswer<Option<LogPosition>>) -> pb::ReadIndexAnswer {
    use pb::read_index_answer::{Until, What};
    let what = match from {
        LeaderAnswer::Answer(until) => What::Until(Until { place: until.map(write_place) }),
        LeaderAnswer::NotLeader(leader) => What::NotLeader(pb::NotLeader { leader }),
    };
    pb::ReadIndexAnswer { what: Some(what) }
}

/// Reads a membership change, with its condition and reason.
///
/// # Errors
/// [`Malformed`].
pub fn read_change_request(from: pb::ChangeRequest) -> Result<(Route, ChangeRequest), Malformed> {
    use pb::change_request::What;
    let change = match from.what.ok_or(Malformed("an unknown membership change"))? {
        What::Add(add) => {
            MembershipChange::Add { key: read_key(&add.key)?, address: check_printable(add.address, ADDRESS_BYTES)? }
        }
        What::Promote(key) => MembershipChange::Promote(read_key(&key)?),
        What::Remove(key) => MembershipChange::Remove(read_key(&key)?),
    };
    let operator = if from.operator.is_empty() {
        None
    } else {
        let digest = from.operator_digest.try_into().map_err(|_| Malformed("an invalid digest of a token"))?;
        Some((check_printable(from.operator, NAME_BYTES)?, Digest(digest)))
    };
    Ok((
        read_route(from.route)?,
        ChangeRequest {
            change,
            expected_index: from.only_at,
            reason: check_printable(from.reason, REASON_BYTES)?,
            target: from.target,
            operator,
        },
    ))
}

/// Writes a membership change.
#[must_use]
pub fn write_change_request(by: Route, from: ChangeRequest) -> pb::ChangeRequest {
    use pb::change_request::{Add, What};
    let ChangeRequest { change, expected_index: only_at, reason, target, operator } = from;
    let (operator, operator_digest) = operator.map(|(name, digest)| (name, digest.0.to_vec())).unwrap_or_default();
    let what = match change {
        MembershipChange::Add { key, address } => What::Add(Add { key: key.0.to_vec(), address }),
        MembershipChange::Promote(key) => What::Promote(key.0.to_vec()),
        MembershipChange::Remove(key) => What::Remove(key.0.to_vec()),
    };
    pb::ChangeRequest {
        route: Some(write_route(by)),
        what: Some(what),
        only_at,
        reason,
        target,
        operator,
        operator_digest,
    }
}

/// Reads the result of a membership change.
///
/// # Errors
/// [`Malformed`].
pub fn read_change_answer(from: pb::ChangeAnswer) -> Result<LeaderAnswer<ChangeResult>, Malformed> {
    use pb::change_answer::What;
    Ok(match from.what.ok_or(Malformed("an empty answer"))? {
        What::Replica(replica) => LeaderAnswer::Answer(ChangeResult::Done(replica)),
        What::Refused(refused) => LeaderAnswer::Answer(ChangeResult::Refused {
            code: check_printable(refused.code, CODE_BYTES)?,
            detail: check_printable(refused.detail, DETAIL_BYTES)?,
        }),
        What::NotLeader(not) => LeaderAnswer::NotLeader(not.leader),
        What::Unknown(_) => LeaderAnswer::Answer(ChangeResult::Unknown),
    })
}

/// Writes the result of a membership change.
#[must_use]
pub fn write_change_answer(from: LeaderAnswer<ChangeResult>) -> pb::ChangeAnswer {
    use pb::change_answer::{Refused, Unknown, What};
    let what = match from {
        LeaderAnswer::Answer(ChangeResult::Done(replica)) => What::Replica(replica),
        LeaderAnswer::Answer(ChangeResult::Refused { code, detail }) => {
            What::Refused(Refused { code: sanitize(code, CODE_BYTES), detail: sanitize(detail, DETAIL_BYTES) })
        }
        LeaderAnswer::Answer(ChangeResult::Unknown) => What::Unknown(Unknown {}),
        LeaderAnswer::NotLeader(leader) => What::NotLeader(pb::NotLeader { leader }),
    };
    pb::ChangeAnswer { what: Some(what) }
}

/// Reads an invitation.
///
/// # Errors
/// [`Malformed`].
pub fn read_invitation(from: &pb::InviteRequest) -> Result<Invitation, Malformed> {
    let cluster = from.cluster.parse().map_err(|_| Malformed("a cluster that is not id#genesis"))?;
    Ok(Invitation { cluster, replica: from.replica, check_only: from.known })
}

#[must_use]
pub fn write_invitation(from: &Invitation) -> pb::InviteRequest {
    pb::InviteRequest { cluster: from.cluster.to_string(), replica: from.replica, known: from.check_only }
}

/// Reads the answer to an invitation; the inner `Err` is the super's reason for declining.
///
/// # Errors
/// [`Malformed`].
pub fn read_invitation_answer(from: pb::InviteAnswer) -> Result<Result<AcceptedInvitation, String>, Malformed> {
    use pb::invite_answer::What;
    Ok(match from.what.ok_or(Malformed("an empty answer"))? {
        What::Accepted(accepted) => {
            Ok(AcceptedInvitation { name: check_printable(accepted.name, NAME_BYTES)?, run: accepted.life })
        }
        What::Refused(refused) => Err(check_printable(refused.why, DETAIL_BYTES)?),
    })
}

#[must_use]
pub fn write_invitation_answer(from: Result<AcceptedInvitation, String>) -> pb::InviteAnswer {
    use pb::invite_answer::{Accepted, Refused, What};
    let what = match from {
        Ok(accepted) => What::Accepted(Accepted { name: sanitize(accepted.name, NAME_BYTES), life: accepted.run }),
        Err(why) => What::Refused(Refused { why: sanitize(why, DETAIL_BYTES) }),
    };
    pb::InviteAnswer { what: Some(what) }
}

const fn read_place(from: pb::LogPlace) -> LogPosition {
    LogPosition { term: from.term, index: from.index }
}

const fn write_place(from: LogPosition) -> pb::LogPlace {
    pb::LogPlace { term: from.term, index: from.index }
}

fn read_vote(from: Option<pb::LeaderVote>) -> Result<Vote, Malformed> {
    let vote = from.ok_or(Malformed("a message without a vote"))?;
    Ok(Vote { term: vote.term, replica: vote.replica, committed: vote.committed })
}

const fn write_vote(from: Vote) -> pb::LeaderVote {
    pb::LeaderVote { term: from.term, replica: from.replica, committed: from.committed }
}

fn read_route(from: Option<pb::Route>) -> Result<Route, Malformed> {
    let route = from.ok_or(Malformed("a message without a route"))?;
    Ok(Route { from: route.from, to: route.to })
}

const fn write_route(from: Route) -> pb::Route {
    pb::Route { from: from.from, to: from.to }
}

fn read_key(from: &[u8]) -> Result<NodeId, Malformed> {
    let bytes = from.try_into().map_err(|_| Malformed("an invalid key of a super"))?;
    NodeId::checked(bytes).map_err(|_| Malformed("an invalid key of a super"))
}

fn check_printable(text: String, max_bytes: usize) -> Result<String, Malformed> {
    if is_printable(&text, max_bytes) { Ok(text) } else { Err(Malformed("a text that is too long or not printable")) }
}

/// Truncates a text for people, and replaces characters that are not printable.
fn sanitize(text: String, max_chars: usize) -> String {
    text.chars().map(|c| if is_printable(c.encode_utf8(&mut [0; 4]), 4) { c } else { '?' }).take(max_chars).collect()
}

#[cfg(test)]
mod tests;
