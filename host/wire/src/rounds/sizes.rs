//! Tests that the messages of the largest cluster fit their limits.

use kernel::base::limits::{MEMBERS, PONG_ADDRESS_CHARS, REPORT_ADDRESSES, SEATS, SUPER_FOLLOWERS};
use kernel::model::checks::{CheckColumns, CheckOutcome, CheckReport, CheckResult, PartialChecks, Verdict};
use kernel::model::members::{ReadingColumn, ReadingColumns, readings};
use kernel::model::rounds::{
    Bits, Excuse, ExcuseKind, Indexed, OpenRound, PartialReport, Report, SeatReport, SignedPartialReport,
};
use kernel::{
    Answer, BanColumns, Command, Digest, FeatureLevel, LogIndex, NodeId, RewardColumns, RoundId, Seat, Settings,
    Settle, Signature, SlotDecision, Term,
};

use super::REPORT_BYTES;
use crate::raft::COMMAND_BYTES;

const FOLLOWERS: usize = SUPER_FOLLOWERS as usize;

/// The values that the followers of a super cause.
#[derive(Clone, Copy)]
struct Answers {
    data: u64,
    check: Option<Verdict>,
    /// Whether each follower also has facts, and is in both lists of the checks.
    misbehaves: bool,
    /// The number of names, each of which has the longest reading.
    readings: usize,
}

fn longest_readings(members: usize, names: usize) -> ReadingColumns {
    let name = |number: usize| format!("{number:a>width$}", width = readings::NAME_CHARS);
    let columns =
        (0..names).map(|number| ReadingColumn { name: name(number), values: vec![-readings::BOUND; members] });
    ReadingColumns(columns.collect())
}

/// The last `count` positions of a queue, whose numbers are the longest.
fn last<T: Clone>(members: usize, count: usize, value: &T) -> Vec<Indexed<T>> {
    (members - count..members).map(|at| Indexed { index: at as u32, value: value.clone() }).collect()
}

fn addresses(members: usize, count: usize) -> Vec<Indexed<String>> {
    last(members, count, &"a".repeat(PONG_ADDRESS_CHARS))
}

/// The report of a full super.
fn partial(members: usize, Answers { data, check, misbehaves, readings }: Answers) -> PartialReport {
    let followers = FOLLOWERS.min(members);
    let own = members - followers..members;
    let misbehaving = if misbehaves { followers } else { 0 };
    let checks = check.map(|verdict| {
        let mut columns = CheckColumns::unchecked(members);
        own.clone().for_each(|at| columns.set(at, CheckResult { verdict, duration_us: 50_000 }));
        columns.addresses = misbehaves.then(|| last(members, REPORT_ADDRESSES, &kernel::Ip::V6([1; 16])));
        let listed: Vec<u32> = (members - misbehaving..members).map(|at| at as u32).collect();
        PartialChecks {
            policy: Digest::of(b""),
            columns,
            unpublished: listed.clone(),
            fault: None,
            unconfirmed: listed,
        }
    });

    PartialReport {
        cluster: "c".repeat(65),
        open: OpenRound { round: RoundId(2), term: Term(1), base: RoundId(1) },
        seat: Seat(0),
        pinged: Bits::zeros(members),
        answered: Bits::zeros(members),
        void: Bits::zeros(members),
        facts: last(members, misbehaving, &u16::MAX),
        rtt: (0..members).map(|at| if own.contains(&at) { u16::MAX } else { 0 }).collect(),
        data: last(members, followers, &data),
        addresses: addresses(members, REPORT_ADDRESSES),
        return_requests: Bits::zeros(members),
        lag_ms: 0,
        open_since_ms: u64::MAX,
        open_all_round: true,
        refused: 0,
        secret: [0; 16],
        spread_ms: 60_000,
        level: FeatureLevel::NEWEST,
        holdings_digest: Some(Digest::of(b"")),
        checks,
        readings: longest_readings(members, readings),
    }
}

fn decision<T>(columns: T) -> SlotDecision<T> {
    SlotDecision { policy: None, input: None, answer: Answer::Columns(columns), fuel: 0 }
}

/// The size of a settlement of a full group of full supers. Each policy changes `delta_bytes` of its memory.
fn settlement_bytes(members: usize, answers: Answers, delta_bytes: usize) -> usize {
    let partial = partial(members, answers);
    let seats = usize::from(SEATS);
    let seat = SeatReport {
        seat: partial.seat,
        reported: true,
        lag_ms: 0,
        open_since_ms: u64::MAX,
        refused: 0,
        grace_until: RoundId(0),
        load_rounds: 0,
        rtt: partial.rtt.clone(),
    };
    let checks = partial.checks.as_ref().map(|checks| CheckReport {
        doubted: None,
        seats: vec![(partial.seat, checks.columns.clone()); seats],
        confirmed: Bits::zeros(members),
        excused: Bits::zeros(members),
        ..CheckReport::default()
    });

    let mut report = Report {
        presence: vec![1; members],
        facts: vec![0; members],
        pinged: vec![1; members],
        answered: vec![1; members],
        data: vec![answers.data; members],
        addresses: addresses(members, seats * REPORT_ADDRESSES),
        return_requests: Bits::zeros(members),
        seats: vec![seat; seats],
        checks: checks.map(Box::new),
        readings: partial.readings.clone(),
        ..Report::default()
    };
    if answers.misbehaves {
        for at in 0..members {
            report.set_excuse(at, Excuse { kind: ExcuseKind::CommonCause, until: Some(RoundId(u64::MAX)) });
        }
    }

    let signed =
        SignedPartialReport { signer: NodeId([1; 32]), payload: partial.payload(), signature: Signature([1; 64]) };
    let reasons = vec![1; members];
    let delta = vec![1; delta_bytes];
    let settle = Settle {
        round: RoundId(2),
        term: Term(1),
        now_ms: u64::MAX,
        settings_version: 1,
        report,
        partials: vec![signed; seats],
        ban: decision(BanColumns {
            strikes: vec![0; members],
            standing: vec![0; members],
            until: vec![0; members],
            reasons: reasons.clone(),
            delta: delta.clone(),
        }),
        reward: decision(RewardColumns { points: vec![1_000; members], reasons, delta, ..RewardColumns::default() }),
        engine: String::new(),
        state_index: LogIndex(1),
    };

    kernel::base::cbor::Codec::to_cbor(&Command::Settle(Box::new(settle))).len()
}

const LONGEST: Answers = Answers {
    data: u64::MAX,
    check: Some(Verdict { outcome: CheckOutcome::Failed, reason: u16::MAX, value: i64::MIN }),
    misbehaves: true,
    readings: 0,
};

#[test]
fn the_longest_report_of_a_full_super_fits_its_message() {
    let bytes = partial(MEMBERS as usize, LONGEST).payload().len();
    assert!(bytes <= REPORT_BYTES, "{bytes}");
}

#[test]
fn a_settlement_of_the_largest_cluster_fits_the_log() {
    let settings = Settings::default();
    let members = usize::from(SEATS) * FOLLOWERS / settings.observers as usize;
    assert_eq!(members, 500_000);

    // Without a health command, a follower's data is its uptime in seconds.
    let usual = Answers { data: 30 * 86_400, check: None, misbehaves: false, readings: 0 };
    let checked = Answers { check: Some(Verdict { outcome: CheckOutcome::Passed, reason: 1, value: 200 }), ..usual };
    let most_delta = settings.delta_base_bytes as usize + settings.delta_member_bytes as usize * members;
    let per_member = [usual, checked].map(|answers| settlement_bytes(members, answers, 0) / members);
    assert!(per_member[0] <= 75 && per_member[1] <= 150, "the manual names these sizes: {per_member:?}");

    for (answers, delta_bytes) in [(checked, most_delta), (LONGEST, 0)] {
        let bytes = settlement_bytes(members, answers, delta_bytes);
        assert!(bytes <= COMMAND_BYTES, "{bytes}");
    }
}

#[test]
fn the_longest_readings_fit_even_if_all_supers_ping_all_members() {
    let members = readings::MAX_MEMBERS as usize;
    let answers = Answers { readings: readings::MAX_NAMES, ..LONGEST };

    let report = partial(members, answers);
    assert!(report.readings.is_well_formed(members));
    let bytes = [report.payload().len(), settlement_bytes(members, answers, 0)];
    assert!(bytes[0] <= REPORT_BYTES && bytes[1] <= COMMAND_BYTES, "{bytes:?}");
}
