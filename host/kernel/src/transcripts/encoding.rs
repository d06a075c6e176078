//! Checks that the encoding of stored and replicated values does not change. If a hash differs, this release could
//! misread data of the previous one. Give new fields new numbers, and change a hash only on purpose.

use minicbor::{Decode, Encode};

use super::world::{START_MS, SimulatedRound, World, node, policy};
use crate::model::members::{Absence, ClaimAnswer, Hot, LastClaim, PendingBan, QueueState};
use crate::model::points::{Account, CompensationKeys, LastTransfer, PaidKey, Wallet};
use crate::model::policies::{DeadlineLeaders, Fault, FaultKind, ScheduledActivation, ShadowRun, Slot, SlotRow};
use crate::model::rounds::{Presence, SeatRow};
use crate::{
    Amount, AuthMethod, ChangeLogEntry, Claim, Command, Compensation, Digest, FeatureLevel, Genesis, Leave, LedgerLine,
    LineKind, LogIndex, MemberNumber, Meta, Move, MoveCause, Operate, OperateIf, Operation, Points, ProtocolVersion,
    Ready, Rejection, ReportOutdated, Restore, RoundId, RowWrite, Seat, SettingChange, Settings, Standing, StartTerm,
    Super, Term, Transferred, Unready, UpdateSupers,
};

/// The first 8 hex digits of the hash of a value's bytes.
fn hash<T: Encode<()>>(value: &T) -> String {
    Digest::of(&minicbor::to_vec(value).unwrap()).to_string()[7..15].into()
}

fn check(cases: &[(&str, String, &str)]) {
    let wrong: Vec<_> = cases.iter().filter(|(_, found, expected)| found != expected).collect();
    assert!(wrong.is_empty(), "name, found, expected: {wrong:#?}");
}

fn hot() -> Hot {
    Hot {
        queue_state: QueueState::Leaving,
        standing: Standing::Suspended,
        strikes: 3,
        until: RoundId(4),
        probation_left: 5,
        age: 6,
        earned: Points(7),
        claimed: Points(8),
        penalties: Points(9),
        presence: Presence::Up,
        trusted_up: true,
        last_up: RoundId(10),
        last_pinged_by: 11,
        excluded_at: RoundId(12),
        left_at: RoundId(13),
        is_overridden: true,
        rtt_us: 14,
        data: 15,
        held_by: Some(policy("tyrant")),
        held_at: RoundId(16),
        absence: Absence::Excused(17),
        pending_ban: None,
        deductions: Points::ZERO,
        tally: None,
        is_unseen_since_outage: false,
        last_seen: None,
        passed_by: 0,
        serves_ban: false,
        is_held: false,
        continues_exclusion: false,
        away: crate::model::members::facts::TimeAway::default(),
    }
}

#[test]
fn the_encoding_of_rows_does_not_change() {
    let slot = SlotRow {
        active: Some(policy("a")),
        previous: Some(policy("b")),
        builtin: Some(policy("c")),
        scheduled: Some(ScheduledActivation { policy: None, round: RoundId(1), is_rollback: true, emergency: true }),
        faults: vec![RoundId(2)],
        deadline_faults: 3,
        has_held_moves: true,
        file_policy: Some(policy("d")),
        faults_total: 4,
        moves_accepted: RoundId(5),
        shadow: Some(ShadowRun { policy: policy("e"), since: LogIndex(6), round: RoundId(7) }),
        deadline_leaders: None,
        raised_limits: None,
        limiting_setting: None,
        last_rollback: None,
        faults_in_a_row: None,
        failures: None,
        only_saved: None,
        present: None,
        saved: None,
        has_decided: None,
        previous_has_decided: None,
        rolled_back: None,
        large_deductions: None,
    };

    let moved = Move {
        index: LogIndex(1),
        node: node("A"),
        round: RoundId(2),
        now_ms: 3,
        from: Standing::Good,
        to: Standing::Banned,
        strikes: 4,
        until: Some(RoundId(5)),
        reason: "why".into(),
        by: MoveCause::Operator(AuthMethod::Console),
        interval_ms: None,
    };

    let line = LedgerLine {
        index: LogIndex(1),
        part: 2,
        round: RoundId(3),
        kind: LineKind::WalletFee,
        from: Account::Earned(node("A")),
        to: Account::Wallet(node("B")),
        points: Points(-4),
        policy: Some(policy("a")),
        reason: "why".into(),
        now_ms: 5,
    };

    let change = ChangeLogEntry {
        index: LogIndex(1),
        part: 2,
        now_ms: 3,
        by: Some(AuthMethod::Token),
        subject: "what".into(),
        from: "from".into(),
        to: "to".into(),
        reason: "why".into(),
        ..ChangeLogEntry::default()
    };

    let claim = LastClaim {
        sequence: 1,
        digest: policy("a"),
        answer: ClaimAnswer::Refused(Rejection::Overclaim { penalty: Points(1), earned: Points(2) }),
        round: RoundId(2),
        since_round: 3,
        expires_ms: 4,
        request: None,
        receipts: None,
        total: None,
    };

    check(&[
        ("hot", hash(&vec![(MemberNumber(1), hot())]), "8dc4c73a"),
        (
            "wallet",
            hash(&Wallet {
                balance: Points(1),
                empty_since_ms: Some(2),
                transfer: None,
                retired_ms: None,
                status: None,
                former: None,
            }),
            "94f3e3eb",
        ),
        ("slot", hash(&slot), "b359f959"),
        ("move", hash(&moved), "96000736"),
        ("line", hash(&line), "f8460598"),
        ("change", hash(&change), "02c82896"),
        ("last claim", hash(&claim), "14a1c577"),
        ("settings", hash(&Settings::legacy_defaults()), "b9710308"),
    ]);
}

#[test]
fn a_last_claim_without_a_round_can_be_read() {
    let claim = LastClaim {
        sequence: 1,
        digest: policy("a"),
        answer: ClaimAnswer::Refused(Rejection::Overclaim { penalty: Points(1), earned: Points(2) }),
        round: RoundId(0),
        since_round: 0,
        expires_ms: 0,
        request: None,
        receipts: None,
        total: None,
    };

    let mut bytes = minicbor::to_vec(&claim).unwrap();
    // A list of six fields becomes one of three.
    assert_eq!((bytes[0], bytes.pop(), bytes.pop(), bytes.pop()), (0x86, Some(0), Some(0), Some(0)));
    bytes[0] = 0x83;
    assert_eq!(minicbor::decode::<LastClaim>(&bytes).unwrap(), claim);
}

/// Fields of feature level 1 are at the end, and a value that does not use them has the same bytes as before.
#[test]
fn fields_of_level_1_survive_encoding_and_decoding() {
    fn check<T: Encode<()> + for<'b> Decode<'b, ()> + PartialEq + std::fmt::Debug>(value: &T, before: &T) {
        let new = minicbor::to_vec(value).unwrap();
        let old = minicbor::to_vec(before).unwrap();
        assert_eq!(minicbor::decode::<T>(&new).unwrap(), *value);
        let fields = |bytes: &[u8]| if bytes[0] == 0x98 { bytes[1] } else { bytes[0] - 0x80 };
        assert!(fields(&new) > fields(&old), "{value:?}");
    }

    check(&Hot { pending_ban: Some(PendingBan { rounds: 1, reason: 2 }), ..hot() }, &hot());
    let leaders = DeadlineLeaders { first: node("A"), others: true };
    check(&SlotRow { deadline_leaders: Some(leaders), ..SlotRow::default() }, &SlotRow::default());
    let keys = CompensationKeys(vec![PaidKey { key: policy("a"), round: RoundId(1), now_ms: 2 }]);
    check(&Meta { compensated: keys, ..Meta::default() }, &Meta::default());

    let answer = Transferred { amount: Points(1), credited: Points(2), wallet: Points(3) };
    let last = LastTransfer { sequence: 1, digest: policy("a"), answer, expires_ms: 2, to: None, receipts: None };
    check(&LastTransfer { to: Some(node("A")), ..last.clone() }, &last);

    let answer = ClaimAnswer::Refused(Rejection::Overclaim { penalty: Points(1), earned: Points(2) });
    let sequence = 1;
    let digest = policy("a");
    let round = RoundId(1);
    let last = LastClaim {
        sequence,
        digest,
        answer,
        round,
        since_round: 1,
        expires_ms: 2,
        request: None,
        receipts: None,
        total: None,
    };
    check(&LastClaim { request: Some((Amount::All, node("A"))), ..last.clone() }, &last);
}

/// The bytes of a value without its last fields, whose bytes are `tail`. `head`: the encoded number of fields, with and
/// without them.
fn without<T: Encode<()>>(value: &T, head: (&[u8], &[u8]), tail: &[u8]) -> Vec<u8> {
    let bytes = minicbor::to_vec(value).unwrap();
    let (with_tail, without_tail) = head;
    let rest = bytes.strip_prefix(with_tail).and_then(|rest| rest.strip_suffix(tail)).unwrap();
    [without_tail, rest].concat()
}

#[test]
fn rows_without_the_latest_fields_can_be_read() {
    let hot = Hot { absence: Absence::NONE, ..hot() };
    let bytes = without(&hot, (&[0x95], &[0x94]), &[0]);
    assert_eq!(minicbor::decode::<Hot>(&bytes).unwrap(), hot);

    let created = World::at_level(FeatureLevel(0), Settings::legacy_defaults(), &[]).state.meta();
    let bytes = without(&created.seats[0], (&[0x87], &[0x86]), &[0]);
    assert_eq!(minicbor::decode::<SeatRow>(&bytes).unwrap(), created.seats[0]);
    let meta = Meta { seats: Vec::new(), ..created };
    let bytes = without(&meta, (&[0x98, 28], &[0x98, 25]), &[0x80, 0, 0x86, 0, 0, 0, 0, 0, 0]);
    assert_eq!(minicbor::decode::<Meta>(&bytes).unwrap(), meta);
}

#[test]
fn the_encoding_of_a_round_of_level_0_does_not_change() {
    let mut world = World::at_level(FeatureLevel(0), Settings::legacy_defaults(), &["count", "strikes"]);
    let join = world.join("A");
    let joined = world.apply(Command::Join(join.clone()));
    world.settle(&SimulatedRound::default());
    let settle = world.settlement(&SimulatedRound { down: [node("A")].into(), ..SimulatedRound::default() });
    let settled = world.apply(Command::Settle(Box::new(settle.clone())));

    let mut rows = Vec::new();
    for write in joined.writes.iter().chain(&settled.writes) {
        match write {
            RowWrite::Meta(row) => rows.push(hash(&**row)),
            RowWrite::Profile(_, row) => rows.push(hash(row)),
            RowWrite::Round(row) => rows.push(hash(&**row)),
            RowWrite::Hot(..)
            | RowWrite::Pasts(..)
            | RowWrite::Wallet(..)
            | RowWrite::Slot(..)
            | RowWrite::Policy(..)
            | RowWrite::Component(..)
            | RowWrite::Upload(..)
            | RowWrite::Memory { .. }
            | RowWrite::Validators(_)
            | RowWrite::Batch(..)
            | RowWrite::Contents(..)
            | RowWrite::Usage(..)
            | RowWrite::Attachment(..)
            | RowWrite::Answered(..)
            | RowWrite::Payout(_)
            | RowWrite::PayoutRows(..)
            | RowWrite::Move(_)
            | RowWrite::Line(_)
            | RowWrite::Change(_)
            | RowWrite::Outage(_)
            | RowWrite::PastOwner(_)
            | RowWrite::Ban(_) => {}
        }
    }

    let staged = world.state.active(Slot::Ban).map(|(_, row)| row.clone());
    check(&[
        ("profile, meta, profile, round, meta", rows.join(" "), "47cd1fa0 67948a43 1ca27929 6515ae31 0f944226"),
        ("policy", hash(&staged), "f0c8bec5"),
        ("join", hash(&Command::Join(join)), "7f544263"),
        ("settle", hash(&Command::Settle(Box::new(settle))), "00b91e87"),
    ]);
}

#[test]
fn the_encoding_of_commands_does_not_change() {
    let node = node("A");
    let now_ms = START_MS;
    let claim = Claim {
        node,
        sequence: 1,
        expires_ms: 2,
        amount: Amount::Exactly(3),
        to: node,
        digest: policy("a"),
        now_ms,
        key: None,
        proof: None,
        via: None,
    };

    let line = Compensation { node, points: Points(1), round: RoundId(2), reason: "why".into() };
    let change = SettingChange { key: "key".into(), value: "value".into() };
    let operations = [
        Operation::AcceptRound,
        Operation::AcceptMoves(Slot::Ban),
        Operation::Ban { node, rounds: 1 },
        Operation::LiftNodes(vec![node]),
        Operation::LiftPolicy { policy: policy("a"), since: RoundId(1) },
        Operation::Compensate(vec![line]),
        Operation::SetClass { node, class: 1 },
        Operation::ChangeSettings(vec![change.clone()]),
        Operation::Activate { slot: Slot::Reward, policy: policy("a"), round: Some(RoundId(1)) },
        Operation::Rollback(Slot::Reward),
        Operation::SetBuiltin { slot: Slot::Reward, policy: policy("a") },
        Operation::StoreFilePolicy { slot: Slot::Reward, policy: policy("a") },
        Operation::ApplyFileSettings(vec![change]),
        Operation::EmergencyActivate { slot: Slot::Reward, policy: policy("a"), round: None },
        Operation::SetShadow { slot: Slot::Reward, policy: Some(policy("a")) },
    ];

    let operations: Vec<Command> = operations
        .into_iter()
        .map(|operation| {
            Command::Operate(Operate { by: AuthMethod::Socket, reason: "why".into(), now_ms, operation, author: None })
        })
        .collect();

    let outdated = ReportOutdated { node, version: ProtocolVersion { major: 1, minor: 2 }, now_ms };
    let start = StartTerm { term: Term(1), leader: node, now_ms };
    let ready = Ready { seat: Seat(1), policy: policy("a") };
    let unready = Unready { seat: Seat(1), policy: policy("a"), reason: "why".into() };
    let member = Super { node, name: "name".into(), address: "a:1".into() };
    let restore =
        Restore { genesis: Genesis([5; 16]), founder: member.clone(), now_ms, level: FeatureLevel::default() };
    let supers =
        UpdateSupers { membership_index: LogIndex(1), supers: vec![member], now_ms, reason: None, author: None };
    let accept = Operate {
        by: AuthMethod::Socket,
        reason: "why".into(),
        now_ms,
        operation: Operation::AcceptRound,
        author: None,
    };
    let only = OperateIf { tag: policy("a"), operate: accept };

    check(&[
        ("operations", hash(&operations), "0e6125c8"),
        ("claim", hash(&Command::Claim(claim)), "24c97f37"),
        ("leave", hash(&Command::Leave(Leave { node, now_ms })), "a58e369c"),
        ("outdated", hash(&Command::ReportOutdated(outdated)), "8f011fe7"),
        ("start term", hash(&Command::StartTerm(start)), "81f19908"),
        ("ready", hash(&Command::Ready(ready)), "9d7c0844"),
        ("unready", hash(&Command::Unready(unready)), "02e6c85c"),
        ("supers", hash(&Command::UpdateSupers(supers)), "9f867843"),
        ("operate_if", hash(&Command::OperateIf(only)), "0c912461"),
        ("restore", hash(&Command::Restore(restore.into())), "0d08f991"),
        ("fault", hash(&Fault::new(FaultKind::Points, "why")), "10969fc0"),
    ]);
}
