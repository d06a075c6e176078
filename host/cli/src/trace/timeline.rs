//! Cuts the times of a trace into rounds.
//!
//! Invariant: the order of the file's rows has no effect.

use std::collections::BTreeMap;

use commands::failure::Failure;
use commands::text::format_duration;
use kernel::replay::backtest::{Trace, TraceRound};
use kernel::round::Presence;
use store::RoundFilter;

use super::Share;

/// Maximum number of rounds: more than a year of 10 s each.
const MAX_ROUNDS: u64 = 5_000_000;

/// A check, a change, or one end of a period.
#[derive(Clone, Copy, Debug)]
pub struct Mark {
    pub node: u32,
    pub time_ms: u64,
    pub presence: Presence,
}

/// What the marks of a trace are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    Checks,
    Lists,
    Changes,
    Uptimes,
    Outages,
}

impl Meaning {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Checks => "checks",
            Self::Lists => "lists of nodes that were up",
            Self::Changes => "changes of status",
            Self::Uptimes => "periods of uptime",
            Self::Outages => "outages",
        }
    }

    /// Whether a mark applies to one round only.
    pub const fn is_sampled(self) -> bool {
        matches!(self, Self::Checks | Self::Lists)
    }
}

pub struct Timeline {
    /// Sorted by node and time.
    marks: Vec<Mark>,
    names: BTreeMap<u32, String>,
    /// The times of the snapshots, ascending.
    observed: Option<Vec<u64>>,
}

/// The times of the rounds.
#[derive(Clone, Copy)]
pub struct Grid {
    start_ms: u64,
    interval_ms: u64,
    /// A check that is early by less than this belongs to the round, because checks are never exactly on time.
    tolerance_ms: u64,
}

impl Grid {
    pub fn round_of_check(self, time_ms: u64) -> Option<usize> {
        Some(((time_ms + self.tolerance_ms).checked_sub(self.start_ms)? / self.interval_ms) as usize)
    }

    const fn first_round_from(self, time_ms: u64) -> usize {
        time_ms.saturating_sub(self.start_ms).div_ceil(self.interval_ms) as usize
    }
}

/// As in a cluster, a node is up in a round if it answered once.
const fn rank(presence: Presence) -> u8 {
    match presence {
        Presence::Unknown => 0,
        Presence::Down => 1,
        Presence::Up => 2,
    }
}

impl Timeline {
    pub fn new(mut marks: Vec<Mark>, numbers: BTreeMap<String, u32>, mut observed: Option<Vec<u64>>) -> Self {
        marks.sort_unstable_by_key(|mark| (mark.node, mark.time_ms, rank(mark.presence)));
        observed.iter_mut().for_each(|times| times.sort_unstable());
        Self { marks, names: numbers.into_iter().map(|(name, number)| (number, name)).collect(), observed }
    }

    /// Each two consecutive marks of a node.
    fn pairs(&self) -> impl Iterator<Item = (&Mark, &Mark)> {
        self.marks.iter().zip(self.marks.iter().skip(1)).filter(|(a, b)| a.node == b.node && a.time_ms < b.time_ms)
    }

    pub fn name(&self, node: u32) -> &str {
        self.names.get(&node).map_or("", String::as_str)
    }

    /// Whether the marks look like a log of changes: most of them change the status, and their times are irregular.
    pub fn may_be_changes(&self) -> bool {
        let gaps = || self.pairs().map(|(a, b)| b.time_ms - a.time_ms);
        let (shortest, longest) = (gaps().min().unwrap_or_default(), gaps().max().unwrap_or_default());
        let changes = self.pairs().filter(|(a, b)| a.presence != b.presence).count();
        // Such a log often ends with one more row for each node. These repetitions can outnumber the changes.
        let ends_unchanged =
            |marks: &&[Mark]| matches!(marks, [.., a, b] if a.presence == b.presence && a.time_ms < b.time_ms);
        let (pairs, ends) =
            (self.pairs().count(), self.marks.chunk_by(|a, b| a.node == b.node).filter(ends_unchanged).count());
        changes * 2 > pairs && shortest != longest || changes * 4 > (pairs - ends) * 3 && longest > shortest * 3 / 2
    }

    /// Whether no node occurs twice, although the marks have different times.
    pub fn has_one_mark_per_node(&self) -> bool {
        let times = || self.marks.iter().map(|mark| mark.time_ms);
        self.marks.len() == self.names.len() && times().min() != times().max()
    }

    /// One mark for each time at which a node is both up and down.
    pub fn conflicts(&self) -> impl Iterator<Item = &Mark> {
        let is_conflict = |(a, b): &(&Mark, &Mark)| {
            (a.node, a.time_ms, a.presence, b.presence) == (b.node, b.time_ms, Presence::Down, Presence::Up)
        };
        self.marks.iter().zip(self.marks.iter().skip(1)).filter(is_conflict).map(|(mark, _)| mark)
    }

    /// The number of failed checks in a round in which their node is also up, and the number of all failed checks.
    pub fn hidden_downs(&self, grid: Grid) -> (u64, u64) {
        let rounds = self
            .marks
            .chunk_by(|a, b| a.node == b.node && grid.round_of_check(a.time_ms) == grid.round_of_check(b.time_ms));
        (rounds.map(share).filter(|share| share.up > 0).map(|share| share.down).sum(), self.share().down)
    }

    pub fn share(&self) -> Share {
        share(&self.marks)
    }

    /// The median time between two observations, in whole seconds if it is longer than one.
    fn usual_gap_ms(&self, meaning: Meaning) -> Option<u64> {
        let mut gaps: Vec<u64> = match &self.observed {
            Some(times) => times.iter().zip(times.iter().skip(1)).map(|(a, b)| b - a).filter(|gap| *gap > 0).collect(),
            None if meaning.is_sampled() => self.pairs().map(|(a, b)| b.time_ms - a.time_ms).collect(),
            None => return None,
        };
        let middle = gaps.len().checked_sub(1)? / 2;
        let median = *gaps.select_nth_unstable(middle).1;
        Some(if median < 1_000 { median } else { (median + 500) / 1_000 * 1_000 })
    }

    /// The times of all observations.
    fn times(&self) -> impl Iterator<Item = u64> {
        let marks = self.marks.iter().filter(|_| self.observed.is_none()).map(|mark| mark.time_ms);
        marks.chain(self.observed.iter().flatten().copied())
    }

    /// The times of the rounds. `unit_ms` is the length of a round if nothing else shows it.
    pub fn grid(&self, meaning: Meaning, interval_ms: Option<u64>, unit_ms: Option<u64>) -> Result<Grid, Failure> {
        let gap_ms = self.usual_gap_ms(meaning);
        let interval_ms = interval_ms.or(gap_ms).or(unit_ms).ok_or_else(|| {
            Failure::new("the trace does not show how long a round is", "add its length, such as --interval 1m")
        })?;
        let start_ms = self.times().min().unwrap_or_default();
        Ok(Grid { start_ms, interval_ms, tolerance_ms: gap_ms.unwrap_or_default().min(interval_ms) / 2 })
    }

    /// The rounds, still without changes.
    fn empty_rounds(&self, meaning: Meaning, grid: Grid) -> Result<Vec<TraceRound>, Failure> {
        let (Grid { start_ms, interval_ms, .. }, end_ms) = (grid, self.times().max().unwrap_or_default());
        let is_sampled = meaning.is_sampled() || self.observed.is_some();
        let starts = self.marks.iter().filter(|mark| mark.presence == Presence::Up).count();
        let count = match meaning {
            _ if is_sampled => grid.round_of_check(end_ms).unwrap_or_default() + 1,
            // If all periods have an end, the last end is that of the recording, and no outage.
            Meaning::Uptimes if starts * 2 == self.marks.len() => grid.first_round_from(end_ms),
            Meaning::Checks | Meaning::Lists | Meaning::Changes | Meaning::Uptimes | Meaning::Outages => {
                grid.first_round_from(end_ms) + 1
            }
        };
        if count as u64 > MAX_ROUNDS {
            let (span, interval) = (format_duration(end_ms - start_ms), format_duration(interval_ms));
            return Err(Failure::new(
                format!("the trace covers {span}, which is {count} rounds of {interval}; the limit is {MAX_ROUNDS}"),
                "check its earliest and latest time, or use a longer --interval",
            ));
        }
        let mut rounds = vec![TraceRound { changes: Vec::new(), is_unknown: is_sampled }; count];
        for time_ms in self.times() {
            if let Some(round) = grid.round_of_check(time_ms).and_then(|at| rounds.get_mut(at)) {
                round.is_unknown = false;
            }
        }
        Ok(rounds)
    }

    pub fn into_trace(mut self, meaning: Meaning, grid: Grid) -> Result<Trace, Failure> {
        let mut rounds = self.empty_rounds(meaning, grid)?;
        let mut nodes = Vec::new();
        for marks in self.marks.chunk_by(|a, b| a.node == b.node) {
            let changes = changes(marks, meaning, grid);
            let first_up = changes.iter().find(|(round, presence)| *presence == Presence::Up && *round < rounds.len());
            let name = marks.first().and_then(|mark| self.names.remove(&mark.node)).unwrap_or_default();
            nodes.push((first_up.map_or(usize::MAX, |(round, _)| *round), name, changes));
        }
        // In the order of their joins, members lie next to each other in memory.
        nodes.sort_unstable_by(|a, b| (a.0, &a.1).cmp(&(b.0, &b.1)));
        if nodes.first().is_none_or(|(first_up, ..)| *first_up == usize::MAX) {
            return Err(Failure::new(
                "no node is up in any round of the trace",
                "check its times and statuses; --up names the values that mean up",
            ));
        }
        let mut names = Vec::with_capacity(nodes.len());
        for (node, (_, name, changes)) in (0..).zip(nodes) {
            names.push(name);
            for (round, presence) in changes {
                if let Some(round) = rounds.get_mut(round) {
                    round.changes.push((node, presence));
                }
            }
        }
        Ok(Trace { names, start_ms: grid.start_ms, interval_ms: grid.interval_ms, rounds })
    }
}

fn share(marks: &[Mark]) -> Share {
    let count = |presence| marks.iter().filter(|mark| mark.presence == presence).count() as u64;
    Share { up: count(Presence::Up), down: count(Presence::Down) }
}

/// The rounds in which the presence of one node changes.
fn changes(marks: &[Mark], meaning: Meaning, grid: Grid) -> Vec<(usize, Presence)> {
    let mut changes: Vec<(usize, Presence)> = Vec::new();
    let mut set = |round: usize, presence: Presence| {
        changes.pop_if(|(last, _)| *last == round);
        if changes.last().map_or(Presence::Unknown, |(_, last)| *last) != presence {
            changes.push((round, presence));
        }
    };
    match meaning {
        Meaning::Checks | Meaning::Lists => {
            for checks in marks.chunk_by(|a, b| grid.round_of_check(a.time_ms) == grid.round_of_check(b.time_ms)) {
                let Some(best) = checks.iter().max_by_key(|check| rank(check.presence)) else { continue };
                let Some(round) = grid.round_of_check(best.time_ms) else { continue };
                set(round, best.presence);
                set(round + 1, if meaning == Meaning::Lists { Presence::Down } else { Presence::Unknown });
            }
        }
        Meaning::Changes => marks.iter().for_each(|mark| set(grid.first_round_from(mark.time_ms), mark.presence)),
        Meaning::Uptimes | Meaning::Outages => {
            // Periods may overlap, so they are counted. The node is up while the balance is positive.
            let mut balance = i64::from(meaning == Meaning::Outages);
            if balance > 0 {
                set(0, Presence::Up);
            }
            for mark in marks {
                balance += if mark.presence == Presence::Up { 1 } else { -1 };
                set(grid.first_round_from(mark.time_ms), if balance > 0 { Presence::Up } else { Presence::Down });
            }
        }
    }
    changes
}

/// Reduces a trace to the selected rounds. Returns the number of rounds before them.
pub fn select(trace: &mut Trace, filter: &RoundFilter) -> Result<u64, Failure> {
    let time_of = |round: u64| trace.start_ms + round.saturating_sub(1) * trace.interval_ms;
    let count = trace.rounds.len() as u64;
    let last = (1..=count).rfind(|round| !filter.is_too_late(*round, time_of(*round))).unwrap_or_default();
    let first = (1..=last).find(|round| !filter.is_too_early(*round, time_of(*round), time_of(last)));
    let first = first.ok_or_else(|| {
        Failure::new(format!("none of the trace's {count} rounds is in this period"), "change --from or --to")
    })?;
    trace.start_ms = time_of(first);
    trace.rounds.truncate(last as usize);
    let earlier: Vec<_> = trace.rounds.drain(..first as usize - 1).flat_map(|round| round.changes).collect();
    if let Some(round) = trace.rounds.first_mut() {
        round.changes.splice(..0, earlier);
    }
    Ok(first - 1)
}
