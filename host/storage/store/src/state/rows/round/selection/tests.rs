use kernel::model::members::RecordedFacts;
use kernel::model::rounds::{Condition, Exception, Excuse, ExcuseKind, Observation, RoundFacts};
use kernel::{Feature, FeatureLevel, MemberNumber, RoundId, RoundRecord};

use super::{SelectedRound, Selection};
use crate::error::StoreError;
use crate::state::rows::pack::{PLAIN, Packer};
use crate::state::rows::round;
use crate::tests::draw::Draw;

/// A round whose columns have few or many values, and which may lack its reasons and each of its lists.
fn any_round(draw: &mut Draw, len: usize) -> RoundRecord {
    let mut column = || -> Vec<u64> {
        let values = draw.one_of(&[1, 2, 8, 9, 300]);
        (0..len).map(|_| draw.below(values)).collect()
    };
    let (gaps, presence, points, reasons) = (column(), column(), column(), column());

    let mut next = 0;
    let number_after = |gap: u64| {
        next += gap as u32 + 1;
        MemberNumber(next - 1)
    };
    let members: Vec<MemberNumber> = gaps.into_iter().map(number_after).collect();

    let exception = |draw: &mut Draw| draw.one_of(&[Exception::BanHeld, Exception::EarlierBan]);
    let exceptions = [any_list(draw, &members, exception), any_list(draw, &members, exception)].concat();
    let failed_checks: Vec<_> = any_list(draw, &members, |_| ()).into_iter().map(|(number, ())| number).collect();
    let facts = draw.maybe(|draw| RecordedFacts { others: any_list(draw, &members, any_facts), ..Default::default() });

    RoundRecord {
        members,
        presence: presence.into_iter().map(|code| (code % 3) as u8).collect(),
        points: points.into_iter().map(|points| points as i64 * 10 - 10).collect(),
        reasons: if draw.below(4) == 0 { Vec::new() } else { reasons.into_iter().map(|code| code as u16).collect() },
        exceptions: super::non_empty(exceptions),
        failed_checks: super::non_empty(failed_checks),
        facts,
        ..round::tests::any(draw)
    }
}

/// None, some or all of the members, each with a value.
fn any_list<T>(draw: &mut Draw, members: &[MemberNumber], value: impl Fn(&mut Draw) -> T) -> Vec<(MemberNumber, T)> {
    let percent = draw.one_of(&[0, 30, 100]);
    let mut list = Vec::new();
    for number in members {
        if draw.below(100) < percent {
            list.push((*number, value(draw)));
        }
    }
    list
}

fn any_facts(draw: &mut Draw) -> RoundFacts {
    let excuse = draw.maybe(|draw| Excuse { kind: ExcuseKind::Leaving, until: draw.maybe(|_| RoundId(300)) });
    RoundFacts { observation: Observation::NotSeen, condition: draw.one_of(&[Condition::Down, Condition::Out]), excuse }
}

/// The row of a round in each stored format.
fn rows_of(record: &RoundRecord) -> [Vec<u8>; 2] {
    let levels = [FeatureLevel(Feature::HistoryColumns.level().0 - 1), FeatureLevel::NEWEST];
    levels.map(|level| round::pack_columns(&mut Packer::new(), level, record).unwrap())
}

fn decode_all(record: &RoundRecord, row: &[u8]) -> Result<RoundRecord, StoreError> {
    let mut decoded = round::head(record);
    round::restore_columns(&mut decoded, round::decode_columns(0, row)?);
    Ok(decoded)
}

/// A record without the members that are not wanted.
fn reduce(record: &RoundRecord, wanted: &[MemberNumber]) -> RoundRecord {
    fn values<T: Copy>(column: &[T], is_wanted: &[bool]) -> Vec<T> {
        column.iter().zip(is_wanted).filter(|(_, is_wanted)| **is_wanted).map(|(value, _)| *value).collect()
    }

    let is_wanted: Vec<bool> = record.members.iter().map(|number| wanted.contains(number)).collect();
    let exceptions = record.exceptions.iter().flatten().copied().filter(|(number, _)| wanted.contains(number));
    let failed_checks = record.failed_checks.iter().flatten().copied().filter(|number| wanted.contains(number));
    let mut facts = record.facts.clone();
    if let Some(facts) = &mut facts {
        facts.others.retain(|(number, _)| wanted.contains(number));
    }

    RoundRecord {
        members: values(&record.members, &is_wanted),
        presence: values(&record.presence, &is_wanted),
        points: values(&record.points, &is_wanted),
        reasons: values(&record.reasons, &is_wanted),
        exceptions: super::non_empty(exceptions.collect()),
        failed_checks: super::non_empty(failed_checks.collect()),
        facts,
        ..round::head(record)
    }
}

#[test]
fn a_selection_equals_its_part_of_the_whole_round() {
    for seed in 0..test_support::seeds(200, 1_000, 5_000) {
        let draw = &mut Draw::new(seed);
        let len = draw.one_of(&[0, 1, 2, 20, 300]);
        let record = any_round(draw, len);

        // The numbers are in any order, and some belong to no member.
        let mut wanted = draw.some(|draw| MemberNumber(draw.below(400) as u32));
        wanted.extend(any_list(draw, &record.members, |_| ()).into_iter().map(|(number, ())| number));

        for row in rows_of(&record) {
            let expected = reduce(&decode_all(&record, &row).unwrap(), &wanted);
            let SelectedRound { record: all, queue_len } =
                Selection::all_of(&wanted).decode(round::head(&record), &row).unwrap();
            assert_eq!((&all, queue_len), (&expected, len), "seed {seed}");

            let RoundRecord { members, presence, points, reasons, .. } = expected;
            let expected = RoundRecord { members, presence, points, reasons, ..round::head(&record) };
            let rewards = Selection::rewards_of(&wanted).decode(round::head(&record), &row).unwrap();
            assert_eq!((rewards.record, rewards.queue_len), (expected, len), "seed {seed}");
        }
    }
}

#[test]
fn a_selection_rejects_the_damage_that_the_whole_round_rejects() {
    let mut rejected = 0;
    for seed in 0..test_support::seeds(10, 50, 200) {
        let draw = &mut Draw::new(seed);
        let len = draw.one_of(&[1, 20, 100]);
        let record = any_round(draw, len);
        let selection = Selection::all_of(&record.members[..1]);

        for row in rows_of(&record) {
            for _ in 0..50 {
                let at = draw.below(row.len() as u64) as usize;
                let mut flipped = row.clone();
                flipped[at] ^= 1_u8 << draw.below(8);

                for damaged in [&row[..at], flipped.as_slice()] {
                    if decode_all(&record, damaged).is_err() {
                        let result = selection.decode(round::head(&record), damaged);
                        assert!(matches!(result, Err(StoreError::Damaged { .. })), "seed {seed}, byte {at}");
                        rejected += 1;
                    }
                }

                // In a plain row, the rewards end before the lists.
                let result = Selection::rewards_of(&record.members).decode(round::head(&record), &row[..at]);
                assert!(result.is_err() || row[0] == PLAIN, "seed {seed}, cut at {at}");
            }
        }
    }
    assert!(rejected > 1_000, "{rejected}");
}

#[test]
fn fuzz_selections() {
    let draw = &mut Draw::new(1);
    let records: Vec<_> = (0..10).map(|_| any_round(draw, 12)).collect();
    let selection = Selection::all_of(&[MemberNumber(3), MemberNumber(11)]);
    let read = |row: &[u8]| selection.decode(round::head(&records[0]), row).is_ok();
    fuzz::check(records.iter().flat_map(rows_of), read);
}
