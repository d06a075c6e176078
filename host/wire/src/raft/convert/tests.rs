//! Messages round-trip, and received values are within their limits or malformed.

use kernel::base::id::ClusterId;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use prost::Message;

use super::*;

fn round_trip<T: Message + Default>(message: &T) -> T {
    T::decode(message.encode_to_vec().as_slice()).unwrap()
}

fn a_key() -> NodeId {
    "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a".parse().unwrap()
}

fn a_position() -> impl Strategy<Value = LogPosition> {
    any::<(u64, u64)>().prop_map(|(term, index)| LogPosition { term, index })
}

fn a_vote() -> impl Strategy<Value = Vote> {
    any::<(u64, u64, bool)>().prop_map(|(term, replica, committed)| Vote { term, replica, committed })
}

fn a_route() -> impl Strategy<Value = Route> {
    any::<(u64, u64)>().prop_map(|(from, to)| Route { from, to })
}

proptest! {
    #[test]
    fn messages_of_replicas_round_trip(
        route in a_route(), v in a_vote(), w in a_vote(), at in option::of(a_position()),
        other in option::of(a_position()), place in a_position(), flag in any::<bool>(), number in any::<u64>(),
        bytes in vec(vec(any::<u8>(), 0..9), 0..5),
    ) {
        let ours = AppendRequest { route, vote: v, previous: at, committed: other, entries: bytes.clone() };
        prop_assert_eq!(read_append_request(round_trip(&write_append_request(ours.clone()))), Ok(ours));
        for ours in [AppendAnswer::Matching(at), AppendAnswer::Conflict(place), AppendAnswer::HigherVote(v)] {
            prop_assert_eq!(read_append_answer(round_trip(&write_append_answer(ours))), Ok(ours));
        }
        let ours = VoteRequest { route, vote: v, last: at, is_leadership_transfer: flag };
        prop_assert_eq!(read_vote_request(round_trip(&write_vote_request(ours))), Ok(ours));
        let ours = VoteAnswer { vote: v, granted: flag, last: at };
        prop_assert_eq!(read_vote_answer(round_trip(&write_vote_answer(ours))), Ok(ours));
        let ours = LeadershipTransfer { route, vote: v, target: number, last: at };
        prop_assert_eq!(read_leadership_transfer(round_trip(&write_leadership_transfer(ours))), Ok(ours));
        let changed_vote = LeadershipTransferAnswer::VoteChanged { expected: v, actual: w };
        for ours in [LeadershipTransferAnswer::Started, changed_vote, LeadershipTransferAnswer::NotFlushed { expected: at, actual: other }] {
            prop_assert_eq!(read_leadership_transfer_answer(round_trip(&write_leadership_transfer_answer(ours))), Ok(ours));
        }
        let head = SnapshotHead { route, vote: v, last_applied: vec![1, 2] };
        for ours in [SnapshotPart::Head(head), SnapshotPart::Piece(vec![7; 9])] {
            prop_assert_eq!(read_snapshot_part(round_trip(&write_snapshot_part(ours.clone()))), Ok(ours));
        }
        prop_assert_eq!(read_snapshot_answer(round_trip(&write_snapshot_answer(v))), Ok(v));
        prop_assert_eq!(read_read_index_request(round_trip(&write_read_index_request(route))), Ok(route));
        for ours in [LeaderAnswer::Answer(at), LeaderAnswer::NotLeader(Some(number)), LeaderAnswer::NotLeader(None)] {
            prop_assert_eq!(read_read_index_answer(round_trip(&write_read_index_answer(ours.clone()))), Ok(ours));
        }
        let ours = ForwardRequest { route, commands: bytes.clone() };
        prop_assert_eq!(read_forward_request(round_trip(&write_forward_request(ours.clone()))), Ok(ours));
        let answers = vec![CommandResult::Accepted(vec![1]), CommandResult::Refused(vec![]), CommandResult::Unknown];
        for ours in [LeaderAnswer::Answer(answers), LeaderAnswer::NotLeader(Some(number))] {
            prop_assert_eq!(read_forward_answer(round_trip(&write_forward_answer(ours.clone())), 3), Ok(ours));
        }
    }

    #[test]
    fn membership_changes_round_trip(route in a_route(), number in any::<u64>(), text in "[ -~]{0,200}") {
        let add = MembershipChange::Add { key: a_key(), address: text.clone() };
        for ours in [add, MembershipChange::Promote(a_key()), MembershipChange::Remove(a_key())] {
            for expected_index in [None, Some(number)] {
                let target = expected_index.map(|_| 3);
                let ours = ChangeRequest { change: ours.clone(), expected_index, reason: "why".into(), target, operator: target.map(|_| ("ops".into(), Digest::of(b"token"))) };
                prop_assert_eq!(read_change_request(round_trip(&write_change_request(route, ours.clone()))), Ok((route, ours)));
            }
        }
        let refused = ChangeResult::Refused { code: "quorum".into(), detail: text.clone() };
        for ours in [ChangeResult::Done(number), refused, ChangeResult::Unknown] {
            prop_assert_eq!(read_change_answer(round_trip(&write_change_answer(LeaderAnswer::Answer(ours.clone())))), Ok(LeaderAnswer::Answer(ours)));
        }
        let cluster: ClusterId = "lab#000102030405060708090a0b0c0d0e0f".parse().unwrap();
        for check_only in [false, true] {
            let ours = Invitation { cluster: cluster.clone(), replica: number, check_only };
            prop_assert_eq!(read_invitation(&round_trip(&write_invitation(&ours))), Ok(ours));
        }
        let name = text.chars().take(NAME_BYTES).collect();
        for ours in [Ok(AcceptedInvitation { name, run: number }), Err(text)] {
            prop_assert_eq!(read_invitation_answer(round_trip(&write_invitation_answer(ours.clone()))), Ok(ours));
        }
    }

    #[test]
    fn any_bytes_are_read_or_malformed(bytes in vec(any::<u8>(), 0..300)) {
        let _ = pb::Append::decode(bytes.as_slice()).map(read_append_request);
        let _ = pb::SnapshotPart::decode(bytes.as_slice()).map(read_snapshot_part);
        let _ = pb::ChangeRequest::decode(bytes.as_slice()).map(read_change_request);
        let _ = pb::ForwardAnswer::decode(bytes.as_slice()).map(|answer| read_forward_answer(answer, 1));
    }
}

#[test]
fn values_beyond_their_limits_are_malformed() {
    let (route, vote) = (Route { from: 1, to: 2 }, Vote { term: 1, replica: 1, committed: true });
    let entries = vec![vec![]; APPEND_ENTRIES + 1];
    assert!(
        read_append_request(write_append_request(AppendRequest {
            route,
            vote,
            previous: None,
            committed: None,
            entries
        }))
        .is_err()
    );
    let commands = vec![vec![]; FORWARD_COMMANDS + 1];
    assert!(read_forward_request(write_forward_request(ForwardRequest { route, commands })).is_err());
    let (piece, last_applied) = (vec![0; PIECE_BYTES + 1], vec![0; LAST_APPLIED_BYTES + 1]);
    assert!(read_snapshot_part(write_snapshot_part(SnapshotPart::Piece(piece))).is_err());
    let head = SnapshotHead { route, vote, last_applied };
    assert!(read_snapshot_part(write_snapshot_part(SnapshotPart::Head(head))).is_err());
    let add = MembershipChange::Add { key: a_key(), address: "a".repeat(ADDRESS_BYTES + 1) };
    assert!(read_change_request(write_change_request(route, add.into())).is_err());
    assert!(
        read_change_request(write_change_request(route, MembershipChange::Promote(NodeId([0; 32])).into())).is_err(),
        "an unusable key"
    );
    let two = write_forward_answer(LeaderAnswer::Answer(vec![CommandResult::Unknown, CommandResult::Unknown]));
    assert!(read_forward_answer(two, 3).is_err(), "an answer is missing");
}

#[test]
fn an_empty_message_is_malformed_everywhere() {
    assert!(read_append_request(pb::Append::default()).is_err());
    assert!(read_append_answer(pb::Appended::default()).is_err());
    assert!(read_vote_request(pb::VoteRequest::default()).is_err());
    assert!(read_vote_answer(pb::VoteAnswer::default()).is_err());
    assert!(read_leadership_transfer(pb::HandOverRequest::default()).is_err());
    assert!(read_leadership_transfer_answer(pb::HandOverAnswer::default()).is_err());
    assert!(read_snapshot_part(pb::SnapshotPart::default()).is_err());
    assert!(read_snapshot_answer(pb::SnapshotAnswer::default()).is_err());
    assert!(read_forward_request(pb::ForwardRequest::default()).is_err());
    assert!(read_forward_answer(pb::ForwardAnswer::default(), 0).is_err());
    assert!(read_read_index_request(pb::ReadIndexRequest::default()).is_err());
    assert!(read_read_index_answer(pb::ReadIndexAnswer::default()).is_err());
    assert!(read_change_request(pb::ChangeRequest::default()).is_err());
    assert!(read_change_answer(pb::ChangeAnswer::default()).is_err());
    assert!(read_invitation(&pb::InviteRequest::default()).is_err());
    assert!(read_invitation_answer(pb::InviteAnswer::default()).is_err());
}

#[test]
fn a_refusal_is_sent_within_its_limit() {
    let long = "\u{202e}é".repeat(4_000);
    let refused = write_change_answer(LeaderAnswer::Answer(ChangeResult::Refused {
        code: "quorum".into(),
        detail: long.clone(),
    }));
    let Ok(LeaderAnswer::Answer(ChangeResult::Refused { detail, .. })) = read_change_answer(refused) else {
        panic!("not readable")
    };
    assert_eq!(detail, "?".repeat(DETAIL_BYTES));
    assert!(read_invitation_answer(write_invitation_answer(Err(long.clone()))).unwrap().is_err());
    assert_eq!(
        read_invitation_answer(write_invitation_answer(Ok(AcceptedInvitation { name: long, run: 1 })))
            .unwrap()
            .unwrap()
            .name,
        "?".repeat(NAME_BYTES)
    );
}
