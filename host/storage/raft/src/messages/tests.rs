//! Messages round-trip, and received values are within their limits or malformed.

use std::fmt::Debug;

use kernel::base::cbor::Codec as _;
use kernel::{Command, Digest, NodeId, Rejection, Reply, StartTerm, Term};
use proptest::option;
use proptest::prelude::*;
use prost::Message;
use store::{Exclusion, LogEntry, Payload};
use wire::GroupError;
use wire::raft::{ChangeRequest, FORWARD_COMMANDS, MembershipChange, NAME_BYTES, RefusalCode};

use super::calls::{
    ChangeResult, DETAIL_BYTES, LeaderAnswer, read_change, read_change_answer, read_forward, read_forward_answer,
    read_index_answer, read_offer, read_offer_answer, read_removal, write_change, write_change_answer,
    write_forward_answer, write_index_answer, write_offer, write_offer_answer,
};
use super::*;
use crate::offer::{AcceptedOffer, ReplicaOffer};

const ROUTE: Route = Route { from: 1, to: 2, incarnation: 3, level: 4, fenced_to: Some(5) };
const VOTE: pb::LeaderVote = pb::LeaderVote { term: 3, replica: 1, committed: true };
const PLACE: pb::LogPlace = pb::LogPlace { term: 3, index: 500 };

fn round_trip<T: Message + Default>(message: &T) -> T {
    T::decode(message.encode_to_vec().as_slice()).unwrap()
}

fn key() -> NodeId {
    "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a".parse().unwrap()
}

fn command() -> Command {
    Command::StartTerm(StartTerm { term: Term(7), leader: key(), now_ms: 5 })
}

fn entry(index: u64, payload: Payload) -> Vec<u8> {
    LogEntry { place: LogPosition { term: 3, index }, payload }.to_bytes().unwrap()
}

fn append(entries: Vec<Vec<u8>>) -> pb::Append {
    pb::Append { route: Some(ROUTE), vote: Some(VOTE), entries, ..Default::default() }
}

fn results() -> LeaderAnswer<Vec<crate::propose::ProposeResult>> {
    LeaderAnswer::Answer(vec![Ok(Ok(Reply::Done)), Ok(Err(Rejection::ClusterNotCreated)), Err(GroupError::Unknown)])
}

fn part(what: pb::snapshot_part::What) -> pb::SnapshotPart {
    pb::SnapshotPart { what: Some(what) }
}

fn head(mark: Vec<u8>) -> pb::SnapshotPart {
    part(pb::snapshot_part::What::Head(pb::snapshot_part::Head { route: Some(ROUTE), vote: Some(VOTE), mark }))
}

fn piece(bytes: Vec<u8>) -> pb::SnapshotPart {
    part(pb::snapshot_part::What::Piece(bytes))
}

fn a_place() -> impl Strategy<Value = RaftPlace> {
    any::<(u64, u64)>().prop_map(|(term, index)| types::raft_place(LogPosition { term, index }))
}

fn a_vote() -> impl Strategy<Value = RaftVote> {
    any::<(u64, u64, bool)>().prop_map(|(term, replica, committed)| types::raft_vote(Vote { term, replica, committed }))
}

#[test]
fn only_the_leader_of_the_previous_term_can_have_transferred_its_leadership() {
    let vote = |term, committed| types::raft_vote(Vote { term, replica: term, committed });
    let found = [3, 4, 5].map(|term| transferring_leader(vote(5, false), vote(term, true)));
    assert_eq!(found, [None, Some(vote(4, true)), None]);
}

proptest! {
    #[test]
    fn messages_of_replicas_round_trip(
        vote in a_vote(), other_vote in a_vote(), at in option::of(a_place()), other in option::of(a_place()),
        place in a_place(), flag in any::<bool>(), number in any::<u64>(),
    ) {
        let heartbeat = AppendEntriesRequest { vote, prev_log_id: at, entries: Vec::new(), leader_commit: other };
        let read = read_append(&round_trip(&write_append(ROUTE, &heartbeat).unwrap())).unwrap();
        prop_assert_eq!((read.vote, read.prev_log_id, read.leader_commit), (vote, at, other));
        for ours in [Ok(at), Err(AppendError::Conflict { log_id: place, hint: None }), Err(AppendError::HigherVote(vote))] {
            prop_assert_eq!(read_append_answer(round_trip(&write_append_answer(ours.clone()))), Ok(ours));
        }

        let ours = VoteRequest::new(vote, at);
        prop_assert_eq!(read_vote_request(&round_trip(&write_vote_request(ROUTE, &ours))), Ok((ROUTE, ours)));
        let ours = VoteResponse::new(vote, at, flag);
        prop_assert_eq!(read_vote_answer(&round_trip(&write_vote_answer(&ours))), Ok(ours));

        let ours = TransferLeaderRequest::new(vote, number, at);
        prop_assert_eq!(read_transfer(round_trip(&write_transfer(ROUTE, &ours))), Ok((ROUTE, ours)));
        let changed = TransferLeaderError::VoteChanged { expected: vote, actual: other_vote };
        for ours in [Ok(()), Err(changed), Err(TransferLeaderError::LogNotFlushed { expected: at, actual: other })] {
            prop_assert_eq!(read_transfer_answer(round_trip(&write_transfer_answer(ours.clone()))), Ok(ours));
        }

        for ours in [LeaderAnswer::Answer(at), LeaderAnswer::NotLeader(Some(number)), LeaderAnswer::NotLeader(None)] {
            prop_assert_eq!(read_index_answer(round_trip(&write_index_answer(ours.clone()))), Ok(ours));
        }
        for ours in [results(), LeaderAnswer::NotLeader(Some(number))] {
            prop_assert_eq!(read_forward_answer(round_trip(&write_forward_answer(ours.clone())), 3), Ok(ours));
        }
    }

    #[test]
    fn membership_changes_round_trip(number in any::<u64>(), text in "[ -~]{0,200}") {
        let add = MembershipChange::Add { key: key(), address: text.clone() };
        for change in [add, MembershipChange::Promote(key()), MembershipChange::Remove(key())] {
            let reason = "why".into();
            let operator = Some(("ops".into(), Digest::of(b"token")));
            let full = ChangeRequest { change, expected_index: Some(number), reason, target: Some(3), operator };
            for ours in [full.change.clone().into(), full] {
                prop_assert_eq!(read_change(round_trip(&write_change(ROUTE, ours.clone()))), Ok((ROUTE, ours)));
            }
        }

        let refused = ChangeResult::Refused { code: RefusalCode::Quorum, detail: text.clone() };
        for ours in [ChangeResult::Done(number), refused, ChangeResult::Unknown].map(LeaderAnswer::Answer) {
            prop_assert_eq!(read_change_answer(round_trip(&write_change_answer(ours.clone()))), Ok(ours));
        }

        let removal = pb::RemovedRequest { route: Some(ROUTE), at: number, reason: text.clone() };
        prop_assert_eq!(read_removal(removal), Ok((ROUTE, Exclusion::Removed { at: number, reason: text.clone() })));

        for check_only in [false, true] {
            let cluster = "lab#000102030405060708090a0b0c0d0e0f".parse().unwrap();
            let ours = ReplicaOffer { cluster, replica: number, check_only };
            prop_assert_eq!(read_offer(&round_trip(&write_offer(&ours))), Ok(ours));
        }
        let name = text.chars().take(NAME_BYTES).collect();
        for ours in [Ok(AcceptedOffer { name, run: number }), Err(text)] {
            prop_assert_eq!(read_offer_answer(round_trip(&write_offer_answer(ours.clone()))), Ok(ours));
        }
    }
}

/// `convert` reads a message and writes it again. That must change neither a sample nor its own result.
fn fuzz<P: Message + Default + Clone + Debug + PartialEq>(samples: &[P], convert: impl Fn(P) -> Option<P>) {
    for sample in samples {
        assert_eq!(convert(sample.clone()).as_ref(), Some(sample));
    }
    fuzz::round_trip(samples.to_vec(), P::encode_to_vec, |bytes| convert(P::decode(bytes).ok()?));
}

#[test]
fn fuzz_raft_messages() {
    let route = Some(ROUTE);
    let vote = Some(VOTE);
    let last = Some(PLACE);
    let entries = vec![entry(501, Payload::Blank), entry(502, Payload::Command(command().into()))];
    fuzz(&[pb::Append { previous: last, committed: last, ..append(entries) }], |append| {
        write_append(append.route?, &read_append(&append).ok()?).ok()
    });
    let at = read_place(PLACE);
    let higher = read_vote(vote).unwrap();
    let answers =
        [Ok(Some(at)), Err(AppendError::Conflict { log_id: at, hint: None }), Err(AppendError::HigherVote(higher))];
    fuzz(&answers.map(write_append_answer), |answer| read_append_answer(answer).ok().map(write_append_answer));

    fuzz(&[pb::VoteRequest { route, vote, last, hand_over: true, introduction: None }], |request| {
        let (route, read) = read_vote_request(&request).ok()?;
        Some(pb::VoteRequest { hand_over: request.hand_over, ..write_vote_request(route, &read) })
    });

    fuzz(&[head(vec![5])], |part| read_snapshot_head(part).ok().map(|read| head(read.mark)));
    fuzz(&[piece(vec![6])], |part| read_snapshot_piece(part).ok().map(piece));

    fuzz(&[pb::ForwardRequest { route, commands: vec![command().to_cbor(); 2] }], |forward| {
        let commands = read_forward(&forward).ok()?.iter().map(Command::to_cbor).collect();
        Some(pb::ForwardRequest { commands, ..forward })
    });
    fuzz(&[results(), LeaderAnswer::NotLeader(Some(2))].map(write_forward_answer), |answer| {
        read_forward_answer(answer, 3).ok().map(write_forward_answer)
    });

    let add = MembershipChange::Add { key: key(), address: "192.0.2.1:7001".into() };
    let change = ChangeRequest { operator: Some(("ada".into(), Digest::of(b"token"))), ..add.into() };
    fuzz(&[write_change(ROUTE, change)], |change| {
        read_change(change).ok().map(|(route, change)| write_change(route, change))
    });
}

#[test]
fn an_introduction_is_read_within_its_limits() {
    let at = |index| LogPosition { term: 3, index };
    let row = Progress { replica: 4, starts: 2, run: u64::MAX, at_start: at(5), last: at(9) };
    let valid = pb::Introduction { progress: vec![write_progress(row)], ..Default::default() };
    assert_eq!(check_introduction(&round_trip(&valid)), Ok(vec![row]));

    for invalid in [
        pb::Introduction { progress: vec![write_progress(row); REPLICAS + 1], ..valid.clone() },
        pb::Introduction { progress: vec![pb::Progress::default()], ..valid.clone() },
        pb::Introduction { health: vec![pb::MemberHealth::default(); REPLICAS + 1], ..valid.clone() },
        pb::Introduction { address: "a\n:1".into(), ..valid },
    ] {
        assert!(check_introduction(&invalid).is_err(), "{invalid:?}");
    }
}

#[test]
fn values_beyond_their_limits_are_malformed() {
    let entries = |count: usize| append((0..count as u64).map(|index| entry(index, Payload::Blank)).collect());
    assert!(read_append(&entries(APPEND_ENTRIES)).is_ok() && read_append(&entries(APPEND_ENTRIES + 1)).is_err());

    let commands = |count| pb::ForwardRequest { route: None, commands: vec![command().to_cbor(); count] };
    assert!(
        read_forward(&commands(FORWARD_COMMANDS)).is_ok() && read_forward(&commands(FORWARD_COMMANDS + 1)).is_err()
    );

    assert!(read_snapshot_piece(piece(vec![0; PIECE_BYTES + 1])).is_err());
    assert!(read_snapshot_head(head(vec![0; LAST_APPLIED_BYTES + 1])).is_err());

    let add = MembershipChange::Add { key: key(), address: "a".repeat(ADDRESS_BYTES + 1) };
    assert!(read_change(write_change(ROUTE, add.into())).is_err());
    let unusable_key = MembershipChange::Promote(NodeId([0; 32]));
    assert!(read_change(write_change(ROUTE, unusable_key.into())).is_err());
    assert!(read_forward_answer(write_forward_answer(results()), 4).is_err(), "an answer is missing");
}

#[test]
fn an_empty_message_is_malformed_everywhere() {
    assert!(read_route(None).is_err() && read_vote(None).is_err());
    assert!(read_append(&pb::Append::default()).is_err());
    assert!(read_append_answer(pb::Appended::default()).is_err());
    assert!(read_vote_request(&pb::VoteRequest::default()).is_err());
    assert!(read_vote_answer(&pb::VoteAnswer::default()).is_err());
    assert!(read_transfer(pb::HandOverRequest::default()).is_err());
    assert!(read_transfer_answer(pb::HandOverAnswer::default()).is_err());
    assert!(read_snapshot_head(pb::SnapshotPart::default()).is_err());
    assert!(read_snapshot_piece(pb::SnapshotPart::default()).is_err());
    assert!(read_forward_answer(pb::ForwardAnswer::default(), 0).is_err());
    assert!(read_index_answer(pb::ReadIndexAnswer::default()).is_err());
    assert!(read_change(pb::ChangeRequest::default()).is_err());
    assert!(read_change_answer(pb::ChangeAnswer::default()).is_err());
    assert!(read_removal(pb::RemovedRequest::default()).is_err());
    assert!(read_offer(&pb::InviteRequest::default()).is_err());
    assert!(read_offer_answer(pb::InviteAnswer::default()).is_err());
}

#[test]
fn a_refusal_keeps_the_name_of_its_code() {
    for (code, name) in [(RefusalCode::OfferDeclined, "invitation"), (RefusalCode::Other("newer".into()), "newer")] {
        let ours = LeaderAnswer::Answer(ChangeResult::Refused { code, detail: String::new() });
        let refused = pb::change_answer::Refused { code: name.into(), detail: String::new() };
        let sent = pb::ChangeAnswer { what: Some(pb::change_answer::What::Refused(refused)) };
        assert_eq!((write_change_answer(ours.clone()), read_change_answer(sent.clone())), (sent, Ok(ours)));
    }
}

#[test]
fn a_refusal_is_sent_within_its_limit() {
    let long = "\u{202e}é".repeat(4_000);
    let refused = |detail| LeaderAnswer::Answer(ChangeResult::Refused { code: RefusalCode::Quorum, detail });
    assert_eq!(read_change_answer(write_change_answer(refused(long.clone()))), Ok(refused("?".repeat(DETAIL_BYTES))));
    let send = |answer| read_offer_answer(write_offer_answer(answer)).unwrap();
    assert!(send(Err(long.clone())).is_err());
    assert_eq!(send(Ok(AcceptedOffer { name: long, run: 1 })).unwrap().name, "?".repeat(NAME_BYTES));
}
