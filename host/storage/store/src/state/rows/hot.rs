//! The values of a member that can change in every round. One row has 256 members, so a settlement of ten thousand
//! members rewrites only a few dozen rows.

use kernel::model::members::Hot;
use kernel::{Feature, FeatureLevel, MemberNumber, RowWrite};
use redb::{ReadTransaction, WriteTransaction};

use crate::disk::encoding::{decode, each_u64_row, encode};
use crate::disk::tables::HOT;
use crate::error::StoreError;
use crate::state::rows::hot_columns;

const TABLE: &str = "hot";

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_u64_row(reader, HOT, |key, bytes| {
        let block = u32::try_from(key).map_err(|error| StoreError::damaged(TABLE, key, error))?;
        take(RowWrite::Hot(block, decode_block(key, bytes)?));
        Ok(())
    })
}

pub(crate) fn decode_block(key: u64, bytes: &[u8]) -> Result<Vec<(MemberNumber, Hot)>, StoreError> {
    if hot_columns::count_columns(bytes).is_none() {
        return decode(TABLE, key, bytes);
    }
    hot_columns::decode(bytes).ok_or_else(|| StoreError::damaged(TABLE, key, "its columns are invalid"))
}

pub(crate) fn write(
    transaction: &WriteTransaction,
    level: FeatureLevel,
    block: u32,
    rows: &[(MemberNumber, Hot)],
) -> Result<(), StoreError> {
    let mut table = transaction.open_table(HOT)?;
    if rows.is_empty() {
        table.remove(u64::from(block))?;
    } else {
        let bytes = if level.has(Feature::HotColumns) { hot_columns::encode(rows) } else { encode(TABLE, &rows)? };
        table.insert(u64::from(block), bytes.as_slice())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use kernel::model::members::facts::{LastSeen, TimeAway};
    use kernel::model::members::reliability::Tally;
    use kernel::model::members::{Absence, PendingBan, QueueState};
    use kernel::model::rounds::{Condition, Excuse, ExcuseKind, Observation, Presence, RoundFacts};
    use kernel::{Points, RoundId, Standing};

    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    fn hot(draw: &mut Draw) -> Hot {
        use QueueState::{Entering, Leaving, Out, OutOutdated, Outdated, Queued};
        use Standing::{Banned, Good, Probation, Suspended, Warned};
        Hot {
            queue_state: draw.one_of(&[Out, Entering, Queued, Leaving, Outdated, OutOutdated]),
            standing: draw.one_of(&[Good, Warned, Suspended, Banned, Probation]),
            strikes: draw.number() as u16,
            until: RoundId(draw.number()),
            probation_left: draw.number() as u32,
            age: draw.number() as u32,
            earned: Points(draw.number() as i64),
            claimed: Points(draw.number() as i64),
            penalties: Points(draw.number() as i64),
            presence: draw.one_of(&[Presence::Down, Presence::Up, Presence::Unknown]),
            trusted_up: draw.coin(),
            last_up: RoundId(draw.number()),
            last_pinged_by: draw.next() as u8,
            excluded_at: RoundId(draw.number()),
            left_at: RoundId(draw.number()),
            is_overridden: draw.coin(),
            rtt_us: draw.number() as u32,
            data: draw.number(),
            held_at: RoundId(draw.number()),
            held_by: draw.maybe(Draw::digest),
            absence: Absence::from_code(draw.number() as u16),
            pending_ban: None,
            tally: None,
            is_unseen_since_outage: false,
            last_seen: None,
            passed_by: 0,
            serves_ban: false,
            is_held: false,
            continues_exclusion: false,
            away: TimeAway::default(),
            deductions: Points::ZERO,
        }
    }

    #[test]
    fn columns_round_trip() {
        let any = |draw: &mut Draw| -> Vec<(MemberNumber, Hot)> {
            let mut rows = Vec::new();
            for _ in 0..=draw.below(4) {
                let [since, up, down, rounds] = [(); 4].map(|()| draw.number() as u32);
                let tally = Tally { presence: hot(draw).presence, since, up, down, last_known: hot(draw).presence };
                let pending_ban = draw.coin().then_some(PendingBan { rounds, reason: 3 });
                let row = Hot { tally: draw.coin().then_some(tally), pending_ban, ..hot(draw) };
                rows.extend(std::iter::repeat_n(row, 1 + draw.below(4) as usize));
            }
            rows.into_iter().zip(0..).map(|(row, at)| (MemberNumber(512 + at * 3 / 2), row)).collect()
        };

        check::round_trip(
            any,
            |rows| Ok(hot_columns::encode(rows)),
            |bytes| decode_block(0, bytes),
            "573fc4a9fab2f954",
        );
    }

    #[test]
    fn the_marks_of_the_guardrails_round_trip() {
        let row = |at: u32| Hot { is_held: at & 1 != 0, continues_exclusion: at & 2 != 0, ..hot(&mut Draw::new(1)) };
        let rows: Vec<_> = (0..4).map(|at| (MemberNumber(at), row(at))).collect();
        assert_eq!(decode_block(0, &hot_columns::encode(&rows)).unwrap(), rows);
    }

    #[test]
    fn deductions_round_trip() {
        let row = |at: u32| Hot { deductions: Points(7 * i64::from(at)), ..hot(&mut Draw::new(1)) };
        let rows: Vec<_> = (0..4).map(|at| (MemberNumber(at), row(at))).collect();
        assert_eq!(decode_block(0, &hot_columns::encode(&rows)).unwrap(), rows);
    }

    #[test]
    fn columns_with_facts_round_trip() {
        let any = |draw: &mut Draw| -> Vec<(MemberNumber, Hot)> {
            let row = |at| {
                let until = draw.maybe(|draw| RoundId(draw.number().max(1)));
                let excuse = draw.maybe(|draw| Excuse { kind: draw.one_of(&ExcuseKind::ALL), until });
                let observation = draw.one_of(&Observation::ALL);
                let condition = draw.one_of(&Condition::ALL);
                let seen = LastSeen { facts: RoundFacts { observation, condition, excuse }, served_ms: draw.number() };
                let last_seen = draw.maybe(|_| seen);
                let passed_by = draw.next() as u8;
                (MemberNumber(at), Hot { last_seen, passed_by, ..hot(draw) })
            };
            (0..4).map(row).collect()
        };

        check::round_trip(
            any,
            |rows| Ok(hot_columns::encode(rows)),
            |bytes| decode_block(0, bytes),
            "a9c3298572f206f5",
        );
    }

    #[test]
    fn columns_with_time_away_round_trip() {
        let any = |draw: &mut Draw| -> Vec<(MemberNumber, Hot)> {
            let row = |at| {
                let away = TimeAway { is_running: draw.coin(), ms: draw.number() };
                (MemberNumber(at), Hot { away, serves_ban: draw.coin(), ..hot(draw) })
            };
            (0..4).map(row).collect()
        };
        check::round_trip(
            any,
            |rows| Ok(hot_columns::encode(rows)),
            |bytes| decode_block(0, bytes),
            "a5c85c74d4d76e14",
        );
    }

    #[test]
    fn equal_members_take_almost_no_space() {
        let row = Hot { held_by: None, ..hot(&mut Draw::new(1)) };
        let rows: Vec<_> = (256..512).map(|number| (MemberNumber(number), row.clone())).collect();
        let bytes = hot_columns::encode(&rows);
        assert!(bytes.len() < 256, "{}", bytes.len());
        assert_eq!(decode_block(1, &bytes).unwrap(), rows);
    }

    #[test]
    fn a_block_round_trips() {
        let any = |draw: &mut Draw| -> Vec<(MemberNumber, Hot)> {
            (0..1 + draw.below(5)).map(|at| (MemberNumber(at as u32 * 3), hot(draw))).collect()
        };
        check::round_trip(any, |rows| encode(TABLE, rows), |bytes| decode(TABLE, 0, bytes), "a5177385fd09cd95");
    }
}
