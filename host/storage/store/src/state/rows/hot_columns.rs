//! A block of [`Hot`] values as columns, from feature level 4 on.
//!
//! Most fields are equal or similar in all members of a block. So a column has the difference of each value to the one
//! before it, as a zigzag LEB128 number. A difference of 0 is followed by the number of further zeros. The two fields
//! that are nearly always absent follow as CBOR.

use kernel::base::limits::BLOCK_MEMBERS;
use kernel::model::members::facts::{LastSeen, TimeAway};
use kernel::model::members::reliability::Tally;
use kernel::model::members::{Absence, Hot, PendingBan, QueueState};
use kernel::model::rounds::{Condition, Excuse, ExcuseKind, Observation, Presence, RoundFacts};
use kernel::{Digest, MemberNumber, Points, RoundId, Standing};

/// The first byte. A block of an earlier level is a CBOR list, which never begins with it.
const FIRST_MARKER: u8 = 1;
/// The number of columns after that marker.
const FIRST_COLUMNS: usize = 27;
/// The first byte of a block that needs the further columns of feature level 7.
const FACTS_MARKER: u8 = 2;
const FACTS_COLUMNS: usize = 34;
/// The first byte of a block that also needs the time away of feature level 8.
const AWAY_MARKER: u8 = 3;
const AWAY_COLUMNS: usize = 35;
/// The first byte of a block that also needs the deductions of feature level 16.
const MARKER: u8 = 4;
const COLUMNS: usize = 36;

// The position of a value in these lists is stored, and so is that in the lists `ALL` of the facts.
const QUEUE_STATES: [QueueState; 6] = {
    use QueueState::{Entering, Leaving, Out, OutOutdated, Outdated, Queued};
    [Out, Entering, Queued, Leaving, Outdated, OutOutdated]
};
const STANDINGS: [Standing; 5] =
    [Standing::Good, Standing::Warned, Standing::Suspended, Standing::Banned, Standing::Probation];
const PRESENCES: [Presence; 3] = [Presence::Down, Presence::Up, Presence::Unknown];

/// The position of a member in its block, `held_by` and `pending_ban`.
type RareFields = (usize, Option<Digest>, Option<PendingBan>);

pub(super) fn encode(rows: &[(MemberNumber, Hot)]) -> Vec<u8> {
    let numbers: Vec<_> = rows.iter().zip(0..).map(|(row, position)| to_numbers(row, position)).collect();
    let mut bytes = Vec::with_capacity(rows.len() * 8);
    let (marker, columns) = if rows.iter().any(|(_, hot)| hot.deductions != Points::ZERO) {
        (MARKER, COLUMNS)
    } else if rows.iter().any(|(_, hot)| hot.away.ms != 0) {
        (AWAY_MARKER, AWAY_COLUMNS)
    } else if rows.iter().any(|(_, hot)| hot.last_seen.is_some() || hot.passed_by != 0) {
        (FACTS_MARKER, FACTS_COLUMNS)
    } else {
        (FIRST_MARKER, FIRST_COLUMNS)
    };
    bytes.push(marker);
    put(&mut bytes, rows.len() as u64);

    for column in 0..columns {
        let mut rest = numbers.as_slice();
        let mut before = 0;
        while let Some(&value) = rest.split_off_first().and_then(|row| row.get(column)) {
            let difference = value.wrapping_sub(before).cast_signed();
            put(&mut bytes, (difference << 1 ^ difference >> 63).cast_unsigned());
            if difference == 0 {
                let repeats = rest.iter().position(|row| row.get(column) != Some(&value)).unwrap_or(rest.len());
                put(&mut bytes, repeats as u64);
                rest = rest.get(repeats..).unwrap_or_default();
            }
            before = value;
        }
    }

    let rare = rows.iter().enumerate().map(|(position, (_, hot))| (position, hot.held_by, hot.pending_ban));
    let rare: Vec<RareFields> = rare.filter(|(_, held_by, ban)| held_by.is_some() || ban.is_some()).collect();
    // Encoding into memory does not fail.
    bytes.extend(kernel::base::cbor::to_bytes(rare));
    bytes
}

/// The number of columns of a block; `None` if it has another form.
pub(super) fn count_columns(bytes: &[u8]) -> Option<usize> {
    match *bytes.first()? {
        FIRST_MARKER => Some(FIRST_COLUMNS),
        FACTS_MARKER => Some(FACTS_COLUMNS),
        AWAY_MARKER => Some(AWAY_COLUMNS),
        MARKER => Some(COLUMNS),
        _ => None,
    }
}

/// `None` if the bytes are not a result of [`encode`].
pub(super) fn decode(bytes: &[u8]) -> Option<Vec<(MemberNumber, Hot)>> {
    let columns = count_columns(bytes)?;
    let mut bytes = bytes.get(1..)?;
    let count = take(&mut bytes).filter(|count| *count <= u64::from(BLOCK_MEMBERS))?;

    let mut numbers = vec![[0; COLUMNS]; count as usize];
    for column in 0..columns {
        let mut value = 0_u64;
        let mut repeats = 0;
        for row in &mut numbers {
            match repeats {
                0 => match take(&mut bytes)? {
                    0 => repeats = take(&mut bytes)?,
                    zigzag => value = value.wrapping_add(zigzag >> 1 ^ (zigzag & 1).wrapping_neg()),
                },
                _ => repeats -= 1,
            }
            *row.get_mut(column)? = value;
        }
    }

    let mut rows: Vec<_> =
        numbers.into_iter().zip(0..).map(|(row, at)| from_numbers(row, at)).collect::<Option<_>>()?;
    for (position, held_by, pending_ban) in crate::disk::encoding::decode::<Vec<RareFields>>("hot", "", bytes).ok()? {
        let (_, hot) = rows.get_mut(position)?;
        (hot.held_by, hot.pending_ban) = (held_by, pending_ban);
    }
    Some(rows)
}

/// The member's number is stored minus its position, which is the same for all members of a block without gaps.
/// In place of its rounds up, the tally has those with an unknown presence, which are usually none.
fn to_numbers((number, hot): &(MemberNumber, Hot), position: u32) -> [u64; COLUMNS] {
    let tally = hot.tally.unwrap_or_default();
    let LastSeen { facts, served_ms } = hot.last_seen.unwrap_or_default();
    [
        number.0.wrapping_sub(position).into(),
        code_of(&QUEUE_STATES, &hot.queue_state),
        code_of(&STANDINGS, &hot.standing),
        hot.strikes.into(),
        hot.until.0,
        hot.probation_left.into(),
        hot.age.into(),
        hot.earned.0.cast_unsigned(),
        hot.claimed.0.cast_unsigned(),
        hot.penalties.0.cast_unsigned(),
        code_of(&PRESENCES, &hot.presence),
        u64::from(hot.trusted_up)
            | u64::from(hot.is_unseen_since_outage) << 1
            | u64::from(hot.serves_ban) << 2
            | u64::from(hot.away.is_running) << 3
            | u64::from(hot.is_held) << 4
            | u64::from(hot.continues_exclusion) << 5,
        hot.last_up.0,
        hot.last_pinged_by.into(),
        hot.excluded_at.0,
        hot.left_at.0,
        hot.is_overridden.into(),
        hot.rtt_us.into(),
        hot.data,
        hot.held_at.0,
        hot.absence.code().into(),
        hot.tally.is_some().into(),
        code_of(&PRESENCES, &tally.presence),
        tally.since.into(),
        tally.since.wrapping_sub(tally.up).wrapping_sub(tally.down).into(),
        tally.down.into(),
        code_of(&PRESENCES, &tally.last_known),
        hot.passed_by.into(),
        hot.last_seen.is_some().into(),
        code_of(&Observation::ALL, &facts.observation),
        code_of(&Condition::ALL, &facts.condition),
        facts.excuse.map_or(0, |excuse| 1 + code_of(&ExcuseKind::ALL, &excuse.kind)),
        facts.excuse.and_then(|excuse| excuse.until).unwrap_or_default().0,
        served_ms,
        hot.away.ms,
        hot.deductions.0.cast_unsigned(),
    ]
}

fn from_numbers(numbers: [u64; COLUMNS], position: u32) -> Option<(MemberNumber, Hot)> {
    let [.., away_ms, deductions] = numbers;
    let mut numbers = numbers.into_iter();
    let mut next = || numbers.next().unwrap_or(0);

    let number = MemberNumber(u32::try_from(next()).ok()?.wrapping_add(position));
    let flags;
    let mut hot = Hot {
        queue_state: value_of(&QUEUE_STATES, next())?,
        standing: value_of(&STANDINGS, next())?,
        strikes: next().try_into().ok()?,
        until: RoundId(next()),
        probation_left: next().try_into().ok()?,
        age: next().try_into().ok()?,
        earned: Points(next().cast_signed()),
        claimed: Points(next().cast_signed()),
        penalties: Points(next().cast_signed()),
        presence: value_of(&PRESENCES, next())?,
        trusted_up: {
            flags = next();
            flags & 1 != 0
        },
        is_unseen_since_outage: flags & 2 != 0,
        serves_ban: flags & 4 != 0,
        away: TimeAway { is_running: flags & 8 != 0, ms: away_ms },
        is_held: flags & 16 != 0,
        continues_exclusion: flags & 32 != 0,
        last_up: RoundId(next()),
        last_pinged_by: next().try_into().ok()?,
        excluded_at: RoundId(next()),
        left_at: RoundId(next()),
        is_overridden: next() != 0,
        rtt_us: next().try_into().ok()?,
        data: next(),
        held_at: RoundId(next()),
        absence: Absence::from_code(next().try_into().ok()?),
        tally: (next() != 0).then_some(Tally {
            presence: value_of(&PRESENCES, next())?,
            since: next().try_into().ok()?,
            up: next().try_into().ok()?,
            down: next().try_into().ok()?,
            last_known: value_of(&PRESENCES, next())?,
        }),
        passed_by: next().try_into().ok()?,
        deductions: Points(deductions.cast_signed()),
        last_seen: None,
        held_by: None,
        pending_ban: None,
    };

    if next() != 0 {
        let observation = value_of(&Observation::ALL, next())?;
        let condition = value_of(&Condition::ALL, next())?;
        let kind = next();
        let until = Some(RoundId(next())).filter(|until| *until > RoundId(0));
        let excuse = if kind == 0 { None } else { Some(Excuse { kind: value_of(&ExcuseKind::ALL, kind - 1)?, until }) };
        hot.last_seen = Some(LastSeen { facts: RoundFacts { observation, condition, excuse }, served_ms: next() });
    }

    if let Some(tally) = &mut hot.tally {
        tally.up = tally.since.wrapping_sub(tally.up).wrapping_sub(tally.down);
    }
    Some((number, hot))
}

/// A value that the list lacks gets a code that cannot be decoded.
fn code_of<T: PartialEq>(all: &[T], value: &T) -> u64 {
    all.iter().take_while(|known| *known != value).count() as u64
}

fn value_of<T: Copy>(all: &[T], code: u64) -> Option<T> {
    all.get(usize::try_from(code).ok()?).copied()
}

fn put(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

fn take(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}
