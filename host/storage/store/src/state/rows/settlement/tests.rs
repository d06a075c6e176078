use kernel::model::checks::{CheckReport, PartialChecks};
use kernel::model::members::readings::MISSING;
use kernel::model::rounds::{SeatReport, SignedPartialReport};
use kernel::{BanColumns, Digest, RewardColumns, Seat};

use super::*;
use crate::tests::draw::Draw;
use crate::tests::player::Player;

/// A settlement of three supers with checks. Two of them ping each member. `changes` members have left the queue
/// after the base, and as many have entered it.
fn settlement(members: usize, changes: usize) -> Settle {
    // Partial reports contain their level, and the fixed encoding must not change with each release.
    let draw = &mut Draw::new(3);
    let mut settle = Player::at_level(kernel::FeatureLevel(0), 1).settlement();
    let mut positions: Vec<_> = (0..members).map(Some).collect();
    for _ in 0..changes {
        positions.remove(draw.below(members as u64) as usize);
        positions.insert(draw.below(members as u64) as usize, None);
    }

    let current = |column: &[u16]| positions.iter().map(|at| at.map_or(0, |at| column[at])).collect::<Vec<_>>();
    let checks = |durations: Vec<u16>| CheckColumns {
        ipv6: None,
        certificates: None,
        outcomes: durations.iter().map(|code| u8::from(*code != 0)).collect(),
        reasons: vec![0; members],
        values: vec![-1; members],
        durations,
        addresses: None,
    };

    let signed = settle.partials.remove(0);
    let row = settle.report.seats.remove(0);
    let mut report_checks = CheckReport::default();
    for seat in 0..3 {
        let mut partial: PartialReport = minicbor::decode(&signed.payload).unwrap();
        (partial.seat, partial.pinged) = (Seat(seat), Bits::zeros(members));
        partial.rtt = vec![0; members];
        for at in (0..members).filter(|at| at % 3 != usize::from(seat)) {
            partial.pinged.set(at);
            partial.rtt[at] = (1 + draw.below(128) as u16) * 64;
            partial.data.push(Indexed { index: at as u32, value: u64::MAX });
        }
        partial.checks = Some(PartialChecks {
            policy: Digest([1; 32]),
            columns: checks(partial.rtt.iter().map(|code| *code.min(&1)).collect()),
            unpublished: Vec::new(),
            fault: None,
            unconfirmed: Vec::new(),
        });

        let durations = current(&partial.checks.as_ref().unwrap().columns.durations);
        report_checks.seats.push((partial.seat, checks(durations)));
        settle.report.seats.push(SeatReport { seat: partial.seat, rtt: current(&partial.rtt), ..row.clone() });
        settle.partials.push(SignedPartialReport { payload: partial.payload(), ..signed.clone() });
    }

    (settle.report.presence, settle.report.checks) = (vec![1; members], Some(Box::new(report_checks)));
    settle.ban.answer = Answer::Columns(BanColumns { strikes: vec![2; members], ..BanColumns::default() });
    settle.reward.answer = Answer::Columns(RewardColumns { points: vec![-3; members], ..RewardColumns::default() });
    settle
}

/// Gives each member four readings. A super that pings a member later sees them after a `change`.
fn add_readings(settle: &mut Settle, mut reading: impl FnMut(usize) -> i64, mut change: impl FnMut(usize) -> i64) {
    let members = settle.report.len();
    let column = |name: &str| ReadingColumn { name: name.into(), values: (0..members).map(&mut reading).collect() };
    settle.report.readings = ReadingColumns(["temp", "pm25", "wind", "rain"].map(column).into());

    for signed in &mut settle.partials {
        let mut partial: PartialReport = minicbor::decode(&signed.payload).unwrap();
        partial.readings = settle.report.readings.select(members, |at| partial.pinged.get(at).then_some(at));
        let values = partial.readings.0.iter_mut().flat_map(|column| column.values.iter_mut().enumerate());
        for (at, value) in values.filter(|(at, value)| **value != MISSING && partial.seat.0 > u8::from(at % 3 == 0)) {
            *value += change(at);
        }
        signed.payload = partial.payload();
    }
}

/// Returns the size of the row.
fn round_trip(settle: &Settle) -> usize {
    let row = pack(&mut Packer::new(), settle).unwrap();
    assert_eq!(unpack(0, &row).unwrap().as_ref(), Some(settle));
    row.len()
}

#[test]
fn round_trips_are_stored_once_even_if_the_queue_has_changed() {
    for changes in [0, 30] {
        let bytes = round_trip(&settlement(5_000, changes));
        assert!(bytes < 12_500, "two round trips of about a byte for each member: {bytes}");
    }
}

#[test]
fn four_changing_readings_take_less_than_16_bytes_for_each_member() {
    let mut settle = settlement(5_000, 0);
    let without = round_trip(&settle);

    let (mut values, mut changes) = (Draw::new(7), Draw::new(8));
    add_readings(
        &mut settle,
        |_| (values.below(6_000) as i64 - 2_000) * 10_000,
        |_| (changes.below(21) as i64 - 10) * 10_000,
    );
    let bytes = round_trip(&settle) - without;
    assert!(bytes < 16 * 5_000, "{bytes}");
}

#[test]
fn any_number_in_a_column_of_readings_is_kept() {
    let mut settle = settlement(20, 2);
    add_readings(&mut settle, |at| [MISSING, MISSING + 1, -1, 0, 1, i64::MAX][at % 6], |_| 0);
    round_trip(&settle);
    settle.report.readings.0[0].values.pop();
    settle.report.readings.0[1].name = "wind".into();
    round_trip(&settle);
}

#[test]
fn one_member_has_the_measurements_of_the_whole_report() {
    for (members, changes) in [(1, 0), (6, 1), (300, 0), (300, 30)] {
        let mut settle = settlement(members, changes);
        let draw = &mut Draw::new(5);
        settle.report.data = (0..members as u64).collect();
        settle.report.answered = (0..members).map(|at| u8::from(at % 4 != 1)).collect();
        add_readings(&mut settle, |at| if at % 7 == 0 { MISSING } else { at as i64 * 100_000 - 3_500_000 }, |_| 0);
        for (_, checks) in &mut settle.report.checks.as_mut().unwrap().seats {
            checks.values.fill_with(|| draw.below(20) as i64 - 10);
            checks.durations.fill_with(|| draw.below(3) as u16 * draw.below(9_000) as u16);
        }

        let row = pack(&mut Packer::new(), &settle).unwrap();
        for at in 0..members {
            assert_eq!(unpack_measurements(0, &row, at).unwrap(), Some(Measurements::of(&settle.report, at)), "{at}");
        }
        assert!(unpack_measurements(0, &row, members).is_err());

        if changes == 0 && members > 1 {
            let [answered, missed] = [0, 1].map(|at| unpack_measurements(0, &row, at).unwrap().unwrap());
            assert!(answered.reported.is_some() && missed.rtt_us.is_some() && missed.reported.is_none());
        }
    }
}

#[test]
fn payloads_that_are_invalid_or_encoded_differently_keep_their_bytes() {
    let mut settle = settlement(20, 2);
    settle.partials[0].payload.push(0);
    settle.partials[1].payload.truncate(30);
    round_trip(&settle);
    settle.partials = vec![settle.partials[2].clone(); 12];
    round_trip(&settle);
}

#[test]
fn lists_and_bits_that_no_super_would_send_are_kept() {
    for list in [&[(1, 5), (1, 6)][..], &[(2, 5), (1, 5)], &[(1, 0)], &[(20, 5)]] {
        let mut settle = settlement(20, 0);
        let mut partial: PartialReport = minicbor::decode(&settle.partials[0].payload).unwrap();
        partial.data = list.iter().map(|&(index, value)| Indexed { index, value }).collect();
        partial.void = minicbor::decode(&[0x82, 20, 0x43, 0, 0, 0xf0]).unwrap();
        settle.partials[0].payload = partial.payload();
        round_trip(&settle);
    }
}

#[test]
fn the_encoding_is_fixed() {
    let row = pack(&mut Packer::new(), &settlement(12, 1)).unwrap();
    assert_eq!(Digest::of(&row).to_string().get(7..23), Some("7724fb55010b7cf6"));
}

#[test]
fn fuzz_settlements_round_trip() {
    let mut with_readings = settlement(12, 0);
    add_readings(&mut with_readings, |at| at as i64 * 1_000, |_| 10);
    let samples = [with_readings, settlement(12, 3)].map(|settle| minicbor::to_vec(settle).unwrap());
    fuzz::check(samples, |bytes| minicbor::decode(bytes).map(|settle| round_trip(&settle)).is_ok());
}

#[test]
fn fuzz_rows_of_settlements() {
    fuzz::check([pack(&mut Packer::new(), &settlement(12, 3)).unwrap()], |row| {
        let has_member = unpack_measurements(0, row, 5).is_ok();
        unpack(0, row).is_ok() && has_member
    });
}
