//! The messages of the calls that this crate adds to Raft: forwarded commands, reads, and changes of the group.

use kernel::base::limits::REASON_BYTES;
use kernel::{Command, Digest, NodeId};
use store::Exclusion;
use tonic::Status;
use wire::GroupError;
use wire::message::Malformed;
use wire::pb::{self, Route};
use wire::raft::{
    ADDRESS_BYTES, COMMAND_BYTES, ChangeRequest, FORWARD_COMMANDS, MembershipChange, NAME_BYTES, RefusalCode,
};
use wire::text::Alphabet::Printable;

use super::{EMPTY_ANSWER, read_place, read_route, read_text, write_place};
use crate::encoding::decode_command;
use crate::offer::{AcceptedOffer, ReplicaOffer};
use crate::propose::ProposeResult;
use crate::types::RaftPlace;

/// Maximum length of a refusal's text, in bytes: a few sentences with the reason and the remedy.
pub(super) const DETAIL_BYTES: usize = 8 * REASON_BYTES;
/// Maximum length of an error code, in bytes.
const CODE_BYTES: usize = 32;

/// The answer to a request that only a leader can handle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LeaderAnswer<T> {
    Answer(T),
    /// The called replica is not the leader. Contains the id of the leader, if the replica knows it.
    NotLeader(Option<u64>),
}

/// The result of a membership change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ChangeResult {
    /// Done: the id of the replica that was changed.
    Done(u64),
    /// The change was rejected.
    Refused { code: RefusalCode, detail: String },
    /// It is not known whether the change was or will be made.
    Unknown,
}

/// Decodes the commands, so check the caller first.
pub(crate) fn read_forward(from: &pb::ForwardRequest) -> Result<Vec<Command>, Status> {
    if from.commands.len() > FORWARD_COMMANDS {
        return Err(Malformed("too many commands in one call").into());
    }
    if from.commands.iter().any(|command| command.len() > COMMAND_BYTES) {
        return Err(Malformed("a command that is too long").into());
    }
    from.commands.iter().map(|bytes| Ok(decode_command(bytes)?)).collect()
}

/// Reads the answers to forwarded commands, one for each.
pub(crate) fn read_forward_answer(
    from: pb::ForwardAnswer,
    commands: usize,
) -> Result<LeaderAnswer<Vec<ProposeResult>>, Malformed> {
    use pb::forward_answer::{Answers, What};
    match from.what.ok_or(EMPTY_ANSWER)? {
        What::Answers(Answers { answers }) if answers.len() == commands => {
            answers.into_iter().map(read_result).collect::<Result<_, _>>().map(LeaderAnswer::Answer)
        }
        What::Answers(_) => Err(Malformed("the number of answers differs from that of commands")),
        What::NotLeader(not) => Ok(LeaderAnswer::NotLeader(not.leader)),
    }
}

pub(crate) fn write_forward_answer(from: LeaderAnswer<Vec<ProposeResult>>) -> pb::ForwardAnswer {
    use pb::forward_answer::{Answers, What};
    let what = match from {
        LeaderAnswer::Answer(results) => What::Answers(Answers { answers: results.iter().map(write_result).collect() }),
        LeaderAnswer::NotLeader(leader) => What::NotLeader(pb::NotLeader { leader }),
    };
    pb::ForwardAnswer { what: Some(what) }
}

fn read_result(from: pb::forward_answer::Answer) -> Result<ProposeResult, Malformed> {
    use pb::forward_answer::answer::What;
    let decoded = match from.what.ok_or(EMPTY_ANSWER)? {
        What::Accepted(bytes) => minicbor::decode(&bytes).map(Ok),
        What::Refused(bytes) => minicbor::decode(&bytes).map(Err),
        What::Unknown(_) => return Ok(Err(GroupError::Unknown)),
    };
    Ok(decoded.map_err(|error| {
        tracing::warn!(%error, "the leader's answer cannot be decoded");
        GroupError::Unknown
    }))
}

fn write_result(from: &ProposeResult) -> pb::forward_answer::Answer {
    use pb::forward_answer::answer::What;
    let what = match from {
        Ok(Ok(reply)) => What::Accepted(kernel::base::cbor::to_bytes(reply)),
        Ok(Err(rejection)) => What::Refused(kernel::base::cbor::to_bytes(rejection)),
        Err(_) => What::Unknown(pb::forward_answer::Unknown {}),
    };
    pb::forward_answer::Answer { what: Some(what) }
}

pub(crate) fn read_index_answer(from: pb::ReadIndexAnswer) -> Result<LeaderAnswer<Option<RaftPlace>>, Malformed> {
    use pb::read_index_answer::What;
    Ok(match from.what.ok_or(EMPTY_ANSWER)? {
        What::Until(until) => LeaderAnswer::Answer(until.place.map(read_place)),
        What::NotLeader(not) => LeaderAnswer::NotLeader(not.leader),
    })
}

pub(crate) fn write_index_answer(from: LeaderAnswer<Option<RaftPlace>>) -> pb::ReadIndexAnswer {
    use pb::read_index_answer::{Until, What};
    let what = match from {
        LeaderAnswer::Answer(until) => What::Until(Until { place: until.map(write_place) }),
        LeaderAnswer::NotLeader(leader) => What::NotLeader(pb::NotLeader { leader }),
    };
    pb::ReadIndexAnswer { what: Some(what) }
}

pub(crate) fn read_change(from: pb::ChangeRequest) -> Result<(Route, ChangeRequest), Malformed> {
    use pb::change_request::What;
    let change = match from.what.ok_or(Malformed("an unknown membership change"))? {
        What::Add(add) => {
            MembershipChange::Add { key: read_key(&add.key)?, address: read_text(add.address, ADDRESS_BYTES)? }
        }
        What::Promote(key) => MembershipChange::Promote(read_key(&key)?),
        What::Remove(key) => MembershipChange::Remove(read_key(&key)?),
    };
    let operator = if from.operator.is_empty() {
        None
    } else {
        let digest = from.operator_digest.try_into().map_err(|_| Malformed("an invalid digest of a token"))?;
        Some((read_text(from.operator, NAME_BYTES)?, Digest(digest)))
    };

    let reason = read_text(from.reason, REASON_BYTES)?;
    let request = ChangeRequest { change, expected_index: from.only_at, reason, target: from.target, operator };
    Ok((read_route(from.route)?, request))
}

fn read_key(from: &[u8]) -> Result<NodeId, Malformed> {
    from.try_into().ok().and_then(|bytes| NodeId::checked(bytes).ok()).ok_or(Malformed("an invalid key of a super"))
}

pub(crate) fn write_change(route: Route, from: ChangeRequest) -> pb::ChangeRequest {
    use pb::change_request::{Add, What};
    let ChangeRequest { change, expected_index: only_at, reason, target, operator } = from;
    let (operator, operator_digest) = operator.map(|(name, digest)| (name, digest.0.to_vec())).unwrap_or_default();
    let what = match change {
        MembershipChange::Add { key, address } => What::Add(Add { key: key.0.to_vec(), address }),
        MembershipChange::Promote(key) => What::Promote(key.0.to_vec()),
        MembershipChange::Remove(key) => What::Remove(key.0.to_vec()),
    };
    pb::ChangeRequest { route: Some(route), what: Some(what), only_at, reason, target, operator, operator_digest }
}

pub(crate) fn read_change_answer(from: pb::ChangeAnswer) -> Result<LeaderAnswer<ChangeResult>, Malformed> {
    use pb::change_answer::What;
    Ok(match from.what.ok_or(EMPTY_ANSWER)? {
        What::Replica(replica) => LeaderAnswer::Answer(ChangeResult::Done(replica)),
        What::Refused(refused) => LeaderAnswer::Answer(ChangeResult::Refused {
            code: read_text(refused.code, CODE_BYTES)?.into(),
            detail: read_text(refused.detail, DETAIL_BYTES)?,
        }),
        What::NotLeader(not) => LeaderAnswer::NotLeader(not.leader),
        What::Unknown(_) => LeaderAnswer::Answer(ChangeResult::Unknown),
    })
}

pub(crate) fn write_change_answer(from: LeaderAnswer<ChangeResult>) -> pb::ChangeAnswer {
    use pb::change_answer::{Refused, Unknown, What};
    let what = match from {
        LeaderAnswer::Answer(ChangeResult::Done(replica)) => What::Replica(replica),
        LeaderAnswer::Answer(ChangeResult::Refused { code, detail }) => What::Refused(Refused {
            code: Printable.sanitize(code.name(), CODE_BYTES),
            detail: Printable.sanitize(&detail, DETAIL_BYTES),
        }),
        LeaderAnswer::Answer(ChangeResult::Unknown) => What::Unknown(Unknown {}),
        LeaderAnswer::NotLeader(leader) => What::NotLeader(pb::NotLeader { leader }),
    };
    pb::ChangeAnswer { what: Some(what) }
}

pub(crate) fn read_removal(from: pb::RemovedRequest) -> Result<(Route, Exclusion), Malformed> {
    Ok((read_route(from.route)?, Exclusion::Removed { at: from.at, reason: read_text(from.reason, REASON_BYTES)? }))
}

pub(crate) fn read_offer(from: &pb::InviteRequest) -> Result<ReplicaOffer, Malformed> {
    let cluster = from.cluster.parse().map_err(|_| Malformed("a cluster that is not id#genesis"))?;
    Ok(ReplicaOffer { cluster, replica: from.replica, check_only: from.known })
}

pub(crate) fn write_offer(from: &ReplicaOffer) -> pb::InviteRequest {
    pb::InviteRequest { cluster: from.cluster.to_string(), replica: from.replica, known: from.check_only }
}

/// The inner `Err` is the super's reason for declining.
pub(crate) fn read_offer_answer(from: pb::InviteAnswer) -> Result<Result<AcceptedOffer, String>, Malformed> {
    use pb::invite_answer::{Accepted, What};
    Ok(match from.what.ok_or(EMPTY_ANSWER)? {
        What::Accepted(Accepted { name, life }) => Ok(AcceptedOffer { name: read_text(name, NAME_BYTES)?, run: life }),
        What::Refused(refused) => Err(read_text(refused.why, DETAIL_BYTES)?),
    })
}

pub(crate) fn write_offer_answer(from: Result<AcceptedOffer, String>) -> pb::InviteAnswer {
    use pb::invite_answer::{Accepted, Refused, What};
    let what = match from {
        Ok(AcceptedOffer { name, run }) => {
            What::Accepted(Accepted { name: Printable.sanitize(&name, NAME_BYTES), life: run })
        }
        Err(why) => What::Refused(Refused { why: Printable.sanitize(&why, DETAIL_BYTES) }),
    };
    pb::InviteAnswer { what: Some(what) }
}
