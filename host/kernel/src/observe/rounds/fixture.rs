//! A small cluster for the tests of this module: seats, members, and empty partial reports.

use ed25519_dalek::{Signer as _, SigningKey};

use super::*;
use crate::base::envelope::{PARTIAL_TYPE, pae};
use crate::model::members::{Hot, Member, Profile, QueueState};
use crate::model::rounds::{OpenRound, PartialReport, Presence, Report, SeatRow, SignedPartialReport, cause};
use crate::{
    FeatureLevel, Ip, MemberNumber, NodeId, ProtocolVersion, RoundId, Seat, Signature, State, Super, Term, testing,
};

pub(crate) fn key(seat: u8) -> SigningKey {
    SigningKey::from_bytes(&[seat + 1; 32])
}

pub(crate) fn row(seat: u8) -> SeatRow {
    SeatRow {
        seat: Seat(seat),
        holder: Super {
            node: NodeId(key(seat).verifying_key().to_bytes()),
            name: String::new(),
            address: String::new(),
        },
        reported: true,
        open_since_ms: 1,
        grace_until: RoundId(0),
        load_rounds: 0,
        first_base: RoundId(0),
    }
}

pub(crate) fn node(i: u8) -> NodeId {
    NodeId([i; 32])
}

pub(crate) fn profile(number: u32) -> Profile {
    Profile {
        number: MemberNumber(number),
        name: String::new(),
        version: ProtocolVersion::OURS,
        software: String::new(),
        ip: Ip::V4([127, 0, 0, 1]),
        port: 1,
        address: None,
        rest: None,
        joined: RoundId(0),
        joined_ms: 0,
        class: 0,
        network_group: 0,
        goodbyes: Vec::new(),
        reason: String::new(),
        decided_by: None,
        claim: None,
        hellos: (RoundId(0), 0),
        owner: None,
        returned_at: None,
        service: None,
        without_service_since: None,
        list_entry: None,
        labels: None,
        outages: None,
        restriction_changed_ms: None,
        operator_windows: None,
        last_ban: None,
        ban_terms: None,
    }
}

/// A cluster of the newest feature level that settled round 9 in term 1, with `seats` supers and `members` members in
/// the queue. All members were up, and all supers pinged them.
pub(crate) fn state(seats: u8, members: u8) -> State {
    let mut state = State::default();
    state.group.for_test().cluster = testing::cluster_id();
    state.settings.for_test().level = FeatureLevel::NEWEST;
    state.group.for_test().seats = (0..seats).map(row).collect();
    state.group.for_test().term = Term(1);
    state.rounds.for_test().settled = RoundId(9);
    state.rounds.for_test().settled_term = Term(1);
    state.rounds.for_test().trusted = RoundId(9);

    for i in 0..members {
        let mut member = Member::new(profile(i.into()));
        member.hot = Hot {
            queue_state: QueueState::Queued,
            presence: Presence::Up,
            trusted_up: true,
            last_pinged_by: ((1_u16 << seats) - 1) as u8,
            ..Hot::default()
        }
        .into();
        state.members.for_test().numbers.insert(MemberNumber(i.into()), node(i));
        state.members.for_test().by_key.insert(node(i), member);
    }

    requeue(&mut state);
    state
}

/// Rebuilds the queue from the queue states of the members.
pub(crate) fn requeue(state: &mut State) {
    state.members.for_test().queue = state.queued().map(|(node, _)| *node).collect();
}

pub(crate) const OPEN: OpenRound = OpenRound { round: RoundId(10), term: Term(1), base: RoundId(9) };

pub(crate) fn partial(seat: u8, len: usize) -> PartialReport {
    testing::partial_report(&testing::cluster_id(), OPEN, Seat(seat), len)
}

/// A partial report from one letter per member: `s`een, `m`issed, `v`oid; any other letter = no result.
pub(crate) fn partial_from(seat: u8, letters: &str) -> PartialReport {
    let mut partial = partial(seat, letters.len());
    for (at, letter) in letters.chars().enumerate() {
        match letter {
            's' => {
                partial.pinged.set(at);
                partial.answered.set(at);
            }
            'm' => partial.pinged.set(at),
            'v' => partial.void.set(at),
            _ => {}
        }
    }
    partial
}

/// Merges at the level of `state`. Also checks that the merges of earlier levels judge these pings in the same way, so
/// that the tests of pings cover them too.
pub(crate) fn merge_at_each_level(
    state: &State,
    open: &OpenRound,
    queue: &[NodeId],
    partials: &[PartialReport],
) -> Report {
    let report = merge::merge(state, open, queue, partials);
    let mut earlier_state = state.clone();
    for level in [FeatureLevel(0), FeatureLevel::SIX] {
        earlier_state.settings.for_test().level = level;
        let mut earlier = merge::merge(&earlier_state, open, queue, partials);
        // These levels take one of one for a mass loss.
        if lone::Lone::of(state).is_some() {
            earlier.guard_result.causes &= !cause::MISSING;
        }
        assert_eq!(earlier, Report { excuses: None, ..report.clone() }, "feature level {level}");
    }
    report
}

pub(crate) fn sign(partial: &PartialReport) -> SignedPartialReport {
    let key = key(partial.seat.0);
    let payload = partial.payload();
    let signature = Signature(key.sign(&pae(PARTIAL_TYPE, &payload)).to_bytes());
    SignedPartialReport { signer: NodeId(key.verifying_key().to_bytes()), payload, signature }
}

/// Presence as one letter per member: `u`p, `d`own, `?`.
pub(crate) fn presence_letters(report: &Report) -> String {
    (0..report.len())
        .map(|at| match report.presence(at) {
            Presence::Up => 'u',
            Presence::Down => 'd',
            Presence::Unknown => '?',
        })
        .collect()
}
