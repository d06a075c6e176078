//! The points that a member earned or lost in each round, merged with the other lines of its accounts.
//!
//! The points of a round are not stored as ledger lines, but in the round's columns, with one entry per member. A
//! member's lines are therefore found by reading the rounds that [`scan`] chooses. The work for one page is limited by the
//! entries that are read, not by the lines that are found. Of rounds that are deleted, only the [sums per day](day) remain.

mod scan;

use kernel::model::points::Account;
use kernel::{LedgerLine, LineKind, LogIndex, MemberNumber, NodeId, Points, RoundId, RoundRecord};
use redb::{Range, ReadTransaction, ReadableTable, StorageError};

use self::scan::RoundScan;
use crate::Store;
use crate::disk::encoding::each_u64_row;
use crate::disk::tables::{COLUMNS, DAY_POINTS, DAYS, ROUNDS};
use crate::error::{StoreError, disk_error};
use crate::page::{Direction, Page, Seek};
use crate::state::read::{LineKey, direction_of};
use crate::state::rows::day::{self, Day, Settled};
use crate::state::rows::round::{self, SelectedRound, Selection};
use crate::state::rows::{meta, past_member};

/// Maximum number of column entries read for one page: about fifty rounds of a large cluster.
const ENTRIES: usize = 500_000;
/// Maximum number of [`Source`]s read for one page.
const ROUNDS_READ: usize = 1_000;
/// The `part` of the line with the points that a member earned in a day.
const EARNED_PART: u32 = u32::MAX - 2;
/// The `part` of the line with the points that it lost in a day.
const LOST_PART: u32 = u32::MAX - 1;
/// This bit in the `part` of a position says that no sum covered the rounds on both sides of it. The parts of rewards
/// always have the bit, and those of stored lines never do.
const UNSUMMED: u32 = 1 << 31;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccountLine {
    /// The line. The line with a round's points follows all other lines of the same log entry.
    pub line: LedgerLine,
    /// Reason code for the points; 0 = none. Its text is in the description of the reward policy that the line names.
    pub code: u16,
    /// Set if the line is a sum over the rounds from this one to that of the line.
    pub first_round: Option<RoundId>,
}

impl From<LedgerLine> for AccountLine {
    fn from(line: LedgerLine) -> Self {
        Self { line, code: 0, first_round: None }
    }
}

/// By how much a line changes the sum of the accounts that `is_own` accepts.
pub fn signed_points(line: &LedgerLine, is_own: impl Fn(Account) -> bool) -> i64 {
    match (is_own(line.from), is_own(line.to)) {
        (false, true) => line.points.0,
        (true, false) => line.points.0.saturating_neg(),
        (true, true) | (false, false) => 0,
    }
}

/// A part of history in which a member's points are looked for.
enum Source {
    Day(Day),
    Round(RoundId),
    /// Rounds without points of the member, up to the one at this log index in the direction of reading.
    Idle(LogIndex),
}

/// The member whose rewards are read, and the maximum number of lines of a page.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RewardQuery<'a> {
    pub(crate) node: NodeId,
    /// A key that is removed and joins again gets a new number.
    pub(crate) numbers: &'a [MemberNumber],
    pub(crate) limit: usize,
}

/// The lines that were found, and the position up to which rounds were read.
struct RewardLines {
    lines: Vec<AccountLine>,
    /// Log index of the last round that was read, if a limit ended the reading; `None` if all rounds were read.
    read_up_to: Option<LogIndex>,
    /// Whether rounds exist on the other side of the position where the reading began.
    has_others: bool,
}

impl RewardQuery<'_> {
    /// Merges the member's rewards with `others`, which may have one line more than the limit. `has_others` says
    /// whether the account has such lines on the other side of `seek`.
    pub(crate) fn merge(
        self,
        reader: &ReadTransaction,
        seek: Option<Seek<LineKey>>,
        others: Vec<AccountLine>,
        has_others: bool,
    ) -> Result<Page<AccountLine, LineKey>, StoreError> {
        let direction = direction_of(seek.as_ref());
        let rewards = self.rewards(reader, seek)?;
        let mut items = [others, rewards.lines].concat();
        items.sort_by_key(line_key);

        // Beyond the last round that was read, rewards are missing. Leave out the other lines from there too, so that
        // the page has no gaps.
        let mut stopped_at = None;
        if let Some(last) = rewards.read_up_to {
            match direction {
                Direction::Forward => {
                    items.retain(|item| item.line.index <= last);
                    stopped_at = Some(LineKey { index: last, part: u32::MAX });
                }
                Direction::Backward => {
                    items.retain(|item| item.line.index >= last);
                    stopped_at = Some(LineKey { index: last, part: 0 });
                }
            }
        }

        let has_others = has_others || rewards.has_others;
        let page = Page::new(items, self.limit, direction, has_others, line_key);
        Ok(page.stopped_at(direction, stopped_at, has_others))
    }

    fn rewards(self, reader: &ReadTransaction, seek: Option<Seek<LineKey>>) -> Result<RewardLines, StoreError> {
        let rounds = reader.open_table(ROUNDS)?;
        let days = reader.open_table(DAYS)?;

        let (day_rows, round_range, has_others) = match seek {
            None => (days.range(..), 0..u64::MAX, false),
            Some(Seek::After(after)) => {
                let first = first_round(&rounds, |record| reward_key(record) > after)?;
                let day = day_at(&days, after.index)?.map(|day| day.first.index.0);
                let has_others = day.is_some() || has_rows(rounds.range(..first.0))?;
                (days.range(day.unwrap_or(0)..), first.0..u64::MAX, has_others)
            }
            Some(Seek::Before(before)) => {
                let end = first_round(&rounds, |record| reward_key(record) >= before)?;
                (days.range(..=before.index.0), 0..end.0, has_rows(rounds.range(end.0..))?)
            }
        };

        let direction = direction_of(seek.as_ref());
        let day_sources = day_rows?.map(|row| -> Result<Source, StoreError> {
            let (key, row) = row?;
            day::decode_row(key.value(), row.value()).map(Source::Day)
        });
        let mut scan = RoundScan::new(reader, self.numbers, round_range, direction)?;
        let round_sources = std::iter::from_fn(|| scan.next_source().transpose());

        let lines = match direction {
            Direction::Forward => self.read(reader, seek, &mut day_sources.chain(round_sources)),
            Direction::Backward => self.read(reader, seek, &mut round_sources.chain(day_sources.rev())),
        };
        Ok(RewardLines { has_others, ..lines? })
    }

    fn read(
        self,
        reader: &ReadTransaction,
        seek: Option<Seek<LineKey>>,
        sources: &mut dyn Iterator<Item = Result<Source, StoreError>>,
    ) -> Result<RewardLines, StoreError> {
        let selection = Selection::rewards_of(self.numbers);
        let rounds = reader.open_table(ROUNDS)?;
        let columns_table = reader.open_table(COLUMNS)?;
        let day_points = reader.open_table(DAY_POINTS)?;

        let mut rewards = RewardLines { lines: Vec::new(), read_up_to: None, has_others: false };
        let mut entries = 0;
        let mut last = None;
        for (rows, source) in sources.enumerate() {
            if rows >= ROUNDS_READ || entries >= ENTRIES || rewards.lines.len() > self.limit {
                rewards.read_up_to = last;
                break;
            }

            match source? {
                Source::Idle(index) => last = Some(index),
                Source::Round(round) => {
                    let selected = selection.read(&rounds, &columns_table, round)?;
                    let Some(SelectedRound { record, queue_len }) = selected else { continue };
                    entries += queue_len;
                    last = Some(record.index);
                    rewards.lines.extend(self.round_line(&record));
                }
                Source::Day(day) => {
                    let lines = self.day_lines(&day, &day_points)?;
                    last = Some(day.last.index);
                    rewards.lines.extend(lines.into_iter().filter(|item| is_beyond(seek, line_key(item))));
                }
            }
        }
        Ok(rewards)
    }

    /// The lines with the points that the member earned and lost in a day. A sum of zero has no line.
    fn day_lines(
        self,
        day: &Day,
        day_points: &impl ReadableTable<&'static [u8], &'static [u8]>,
    ) -> Result<Vec<AccountLine>, StoreError> {
        let mut earned = 0_i64;
        let mut lost = 0_i64;
        for number in self.numbers {
            let (earned_by_number, lost_by_number) = day.points(day_points, *number)?;
            earned = earned.saturating_add_unsigned(earned_by_number);
            lost = lost.saturating_sub_unsigned(lost_by_number);
        }

        let first_round = Some(day.first.round);
        let lines = [self.line(day, earned, EARNED_PART), self.line(day, lost, LOST_PART)];
        Ok(lines.into_iter().flatten().map(|line| AccountLine { line, code: 0, first_round }).collect())
    }

    /// The line with the points that the member earned or lost in a round; `None` if its points did not change.
    fn round_line(self, record: &RoundRecord) -> Option<AccountLine> {
        let at = self.numbers.iter().find_map(|number| record.members.binary_search(number).ok())?;
        let line = self.line(&Day::of(record), *record.points.get(at)?, u32::MAX)?;
        Some(AccountLine { line, code: record.reasons.get(at).copied().unwrap_or(0), first_round: None })
    }

    /// A line at the last of some rounds; `None` for zero points.
    fn line(self, rounds: &Day, points: i64, part: u32) -> Option<LedgerLine> {
        let earned = Account::Earned(self.node);
        let (kind, from, to) = match points {
            0 => return None,
            1.. => (LineKind::Reward, Account::Treasury, earned),
            ..0 => (LineKind::Deduction, earned, Account::Treasury),
        };
        let Settled { round, index, now_ms } = rounds.last;
        let points = Points(points.saturating_abs());
        let policy = rounds.policy;
        Some(LedgerLine { index, part, round, kind, from, to, points, policy, reason: String::new(), now_ms })
    }
}

impl Store {
    /// The keys around the ledger lines of a period, from `from_ms` until before `to_ms`. All its lines follow the first
    /// key, and none follows the second. The lines next to the keys can be outside of the period, because only the
    /// times of rounds and days are known here.
    pub fn line_keys_between(&self, from_ms: u64, to_ms: u64) -> Result<(LineKey, LineKey), StoreError> {
        line_keys_between(&self.reader()?, from_ms, to_ms)
    }

    /// The first and the last round of a sum that has points of a key, and rounds on both sides of a time. `member` is the
    /// key's member number.
    pub fn sum_across(
        &self,
        node: NodeId,
        member: Option<MemberNumber>,
        time_ms: u64,
    ) -> Result<Option<(RoundId, RoundId)>, StoreError> {
        let reader = self.reader()?;
        let clock = meta::read(&reader)?.unwrap_or_default().clock();

        let mut across = None;
        each_u64_row(&reader, DAYS, |key, row| {
            let day = day::decode_row(key, row)?;
            let first_ms = clock.ordered_ms(day.first.index, day.first.now_ms);
            let last_ms = clock.ordered_ms(day.last.index, day.last.now_ms);
            if first_ms < time_ms && time_ms <= last_ms {
                across = Some(day);
            }
            Ok(())
        })?;
        let Some(day) = across else { return Ok(None) };

        let points = reader.open_table(DAY_POINTS)?;
        for number in past_member::numbers(&reader, &node)?.into_iter().chain(member) {
            if day.points(&points, number)? != (0, 0) {
                return Ok(Some((day.first.round, day.last.round)));
            }
        }
        Ok(None)
    }

    /// Dates lines that lie after a later rewind of the time at that rewind, so that dates follow the order of lines.
    pub fn correct_dates(&self, lines: &mut [AccountLine]) -> Result<(), StoreError> {
        let clock = meta::read(&self.reader()?)?.unwrap_or_default().clock();
        for AccountLine { line, .. } in lines {
            line.now_ms = clock.ordered_ms(line.index, line.now_ms);
        }
        Ok(())
    }

    /// Calls `read` for a page of an account, at a position from an earlier page. Returns `None` if the rounds around the
    /// position have become a sum since then. A reader that continued there would count some points twice, or miss them.
    pub fn continue_account(
        &self,
        seek: Option<Seek<LineKey>>,
        read: impl FnOnce(Option<Seek<LineKey>>) -> Result<Page<AccountLine, LineKey>, StoreError>,
    ) -> Result<Option<Page<AccountLine, LineKey>>, StoreError> {
        let summed_until = self.read_day_at(LogIndex(u64::MAX))?.map(|day| day.last.index);
        let page = read(seek.map(|seek| seek.map(unmark)))?;

        if let Some(seek) = seek
            && let Some(day) = self.read_day_at(seek.key().index)?
            && splits_sum(seek, &day)
        {
            return Ok(None);
        }

        let next = page.next.map(|key| mark_if_unsummed(key, summed_until));
        let previous = page.previous.map(|key| mark_if_unsummed(key, summed_until));
        Ok(Some(Page { next, previous, ..page }))
    }

    /// Calls [`day_at`] in a new transaction, which sees the latest sums.
    fn read_day_at(&self, index: LogIndex) -> Result<Option<Day>, StoreError> {
        let days = self.reader()?.open_table(DAYS).map_err(disk_error)?;
        day_at(&days, index)
    }
}

const fn line_key(item: &AccountLine) -> LineKey {
    LineKey::of_line(&item.line)
}

/// Whether a key lies on the side of a position that is read.
fn is_beyond(seek: Option<Seek<LineKey>>, key: LineKey) -> bool {
    match seek {
        None => true,
        Some(Seek::After(after)) => key > after,
        Some(Seek::Before(before)) => key < before,
    }
}

/// Sets [`UNSUMMED`] in a position that follows all sums.
fn mark_if_unsummed(key: LineKey, summed_until: Option<LogIndex>) -> LineKey {
    if Some(key.index) > summed_until { LineKey { part: key.part | UNSUMMED, ..key } } else { key }
}

/// Clears [`UNSUMMED`], unless the position is that of a reward.
const fn unmark(key: LineKey) -> LineKey {
    if key.part < EARNED_PART { LineKey { part: key.part & !UNSUMMED, ..key } } else { key }
}

/// Whether a position dates from before the rounds of `day` became a sum, and lies between them.
fn splits_sum(seek: Seek<LineKey>, day: &Day) -> bool {
    let key = seek.key();
    let was_unsummed = key.part & UNSUMMED != 0;
    let is_before_last_round = seek == Seek::Before(LineKey { index: day.last.index, part: u32::MAX });
    is_before_last_round || was_unsummed && key.index < day.last.index
}

/// See [`Store::line_keys_between`].
pub(crate) fn line_keys_between(
    reader: &ReadTransaction,
    from_ms: u64,
    to_ms: u64,
) -> Result<(LineKey, LineKey), StoreError> {
    let rounds = reader.open_table(ROUNDS)?;
    let clock = meta::read(reader)?.unwrap_or_default().clock();
    let first = first_round(&rounds, |record| clock.ordered_ms(record.index, record.now_ms) >= from_ms)?;
    let after_last = first_round(&rounds, |record| clock.ordered_ms(record.index, record.now_ms) >= to_ms)?;

    let previous_key = match first.0.checked_sub(1) {
        Some(previous) => read_reward_key(&rounds, previous)?,
        None => None,
    };
    let mut start = previous_key.unwrap_or(LineKey { index: LogIndex(0), part: 0 });
    let next_key = read_reward_key(&rounds, after_last.0)?;
    let mut end = next_key.unwrap_or(LineKey { index: LogIndex(u64::MAX), part: u32::MAX });

    each_u64_row(reader, DAYS, |key, row| {
        let last = day::decode_row(key, row)?.last;
        let key = LineKey { index: last.index, part: u32::MAX };
        let last_ms = clock.ordered_ms(last.index, last.now_ms);
        if last_ms < from_ms {
            start = start.max(key);
        } else if last_ms >= to_ms {
            end = end.min(key);
        }
        Ok(())
    })?;
    Ok((start, end))
}

/// The [`reward_key`] of a round; `None` if the round is not stored.
fn read_reward_key(rounds: &impl ReadableTable<u64, &'static [u8]>, round: u64) -> Result<Option<LineKey>, StoreError> {
    let Some(row) = rounds.get(round)? else { return Ok(None) };
    let record = round::decode_head(round, row.value())?;
    Ok(Some(reward_key(&record)))
}

/// The last day that begins at or before a log index.
fn day_at(days: &impl ReadableTable<u64, &'static [u8]>, index: LogIndex) -> Result<Option<Day>, StoreError> {
    let row = days.range(..=index.0)?.next_back().transpose()?;
    row.map(|(key, row)| day::decode_row(key.value(), row.value())).transpose()
}

fn has_rows(range: Result<RoundRange<'_>, StorageError>) -> Result<bool, StoreError> {
    Ok(range?.next().is_some())
}

type RoundRange<'a> = Range<'a, u64, &'static [u8]>;

/// The key of the lines with a round's rewards. They follow all other lines of the same log entry.
pub(crate) const fn reward_key(record: &RoundRecord) -> LineKey {
    LineKey { index: record.index, part: u32::MAX }
}

/// The first round that `accepts` accepts; the round after the last one if there is none. `accepts` must accept all
/// later rounds too, so that a binary search works. It gets records without their columns.
pub(crate) fn first_round(
    table: &impl ReadableTable<u64, &'static [u8]>,
    accepts: impl Fn(&RoundRecord) -> bool,
) -> Result<RoundId, StoreError> {
    let (Some((first, _)), Some((last, _))) = (table.first()?, table.last()?) else {
        return Ok(RoundId(0));
    };

    let mut low = first.value();
    let mut high = last.value() + 1;
    while low < high {
        let middle = low + (high - low) / 2;
        let row = table.get(middle)?;
        let record = row.map(|row| round::decode_head(middle, row.value())).transpose()?;
        if record.is_some_and(|record| accepts(&record)) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    Ok(RoundId(low))
}
