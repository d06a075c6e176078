//! The marks of a trace in order of node and time, and what they show about its meaning and the length of a round.
//!
//! Invariant: the order of the file's rows has no effect.

use std::collections::BTreeMap;

use commands::failure::Failure;
use kernel::model::rounds::Presence;

use super::nodes::Nodes;
use super::sorter::{Key, Sorted};
use super::summary::Share;

/// A check, a change, or one end of a period.
#[derive(Clone, Copy, Debug)]
pub struct Mark {
    pub node: u32,
    pub time_ms: u64,
    pub presence: Presence,
}

impl Key for Mark {
    fn pack(self) -> u128 {
        u128::from(self.node) << 66 | u128::from(self.time_ms) << 2 | u128::from(rank(self.presence))
    }

    fn unpack(key: u128) -> Self {
        let presence = match key & 3 {
            0 => Presence::Unknown,
            1 => Presence::Down,
            _ => Presence::Up,
        };
        Self { node: (key >> 66) as u32, time_ms: (key >> 2) as u64, presence }
    }
}

kernel::named_enum! {
    /// What the marks of a trace are.
    pub enum Meaning {
        Checks = "checks",
        Lists = "lists of nodes that were up",
        Changes = "changes of status",
        Uptimes = "periods of uptime",
        Outages = "outages",
    }
}

impl Meaning {
    /// Whether a mark applies to one round only.
    pub const fn is_sampled(self) -> bool {
        matches!(self, Self::Checks | Self::Lists)
    }
}

pub struct Timeline {
    marks: Sorted<Mark>,
    /// By the number of the node.
    names: Vec<String>,
    /// The times of the snapshots.
    observed: Option<Sorted<u64>>,
    survey: Survey,
    /// The times of the first and the last observation.
    span: Extremes,
}

/// The times of the rounds.
#[derive(Clone, Copy, Debug)]
pub struct Grid {
    pub start_ms: u64,
    pub interval_ms: u64,
    /// A check that is early by less than this belongs to the round, because checks are never exactly on time.
    tolerance_ms: u64,
}

impl Grid {
    pub fn round_of_check(self, time_ms: u64) -> Option<usize> {
        Some(((time_ms + self.tolerance_ms).checked_sub(self.start_ms)? / self.interval_ms) as usize)
    }

    pub const fn first_round_from(self, time_ms: u64) -> usize {
        time_ms.saturating_sub(self.start_ms).div_ceil(self.interval_ms) as usize
    }
}

/// As in a cluster, a node is up in a round if it answered once.
pub const fn rank(presence: Presence) -> u8 {
    match presence {
        Presence::Unknown => 0,
        Presence::Down => 1,
        Presence::Up => 2,
    }
}

/// The lowest and the highest of some numbers; 0 without any.
#[derive(Clone, Copy, Default)]
struct Extremes(Option<(u64, u64)>);

impl Extremes {
    fn add(&mut self, number: u64) {
        let (lowest, highest) = self.0.unwrap_or((number, number));
        self.0 = Some((lowest.min(number), highest.max(number)));
    }

    fn get(self) -> (u64, u64) {
        self.0.unwrap_or_default()
    }
}

/// What one pass over all marks finds. A pair is two consecutive marks of a node with different times.
#[derive(Default)]
struct Survey {
    share: Share,
    times: Extremes,
    /// The times between the marks of a pair.
    gaps: Extremes,
    pairs: u64,
    /// Pairs with two different statuses.
    changes: u64,
    /// Nodes whose last two marks are a pair with one status.
    unchanged_ends: u64,
    /// The first time at which a node is both up and down, and the number of such times.
    conflicts: Option<(Mark, u64)>,
}

impl Survey {
    fn of(marks: &Sorted<Mark>) -> Result<Self, Failure> {
        let mut this = Self::default();
        let mut last: Option<Mark> = None;
        let mut ends_unchanged = false;

        for mark in marks.iter() {
            let mark = mark?;
            this.share.add(mark.presence);
            this.times.add(mark.time_ms);

            let Some(last) = last.replace(mark).filter(|last| last.node == mark.node) else {
                this.unchanged_ends += u64::from(std::mem::take(&mut ends_unchanged));
                continue;
            };

            let is_pair = last.time_ms < mark.time_ms;
            ends_unchanged = is_pair && last.presence == mark.presence;
            if is_pair {
                this.gaps.add(mark.time_ms - last.time_ms);
                this.pairs += 1;
                this.changes += u64::from(last.presence != mark.presence);
            } else if (last.presence, mark.presence) == (Presence::Down, Presence::Up) {
                this.conflicts.get_or_insert((last, 0)).1 += 1;
            }
        }

        this.unchanged_ends += u64::from(ends_unchanged);
        Ok(this)
    }
}

impl Timeline {
    pub fn new(marks: Sorted<Mark>, nodes: Nodes, observed: Option<Sorted<u64>>) -> Result<Self, Failure> {
        let survey = Survey::of(&marks)?;
        let mut span = if observed.is_some() { Extremes::default() } else { survey.times };
        for time_ms in observed.iter().flat_map(Sorted::iter) {
            span.add(time_ms?);
        }
        Ok(Self { marks, names: nodes.into_names(), observed, survey, span })
    }

    pub fn marks(&self) -> impl Iterator<Item = Result<Mark, Failure>> {
        self.marks.iter()
    }

    /// The times of all observations.
    pub fn times(&self) -> Box<dyn Iterator<Item = Result<u64, Failure>> + '_> {
        match &self.observed {
            Some(times) => Box::new(times.iter()),
            None => Box::new(self.marks().map(|mark| Ok(mark?.time_ms))),
        }
    }

    /// The time of the last observation.
    pub fn end_ms(&self) -> u64 {
        self.span.get().1
    }

    /// Whether rounds without an observation are unknown.
    pub const fn is_sampled(&self, meaning: Meaning) -> bool {
        meaning.is_sampled() || self.observed.is_some()
    }

    /// Includes nodes without marks.
    pub const fn node_count(&self) -> usize {
        self.names.len()
    }

    pub fn name(&self, node: u32) -> &str {
        self.names.get(node as usize).map_or("", String::as_str)
    }

    pub fn take_name(&mut self, node: u32) -> String {
        self.names.get_mut(node as usize).map(std::mem::take).unwrap_or_default()
    }

    /// Whether the marks look like a log of changes: most of them change the status, and their times are irregular.
    pub fn may_be_changes(&self) -> bool {
        let Survey { gaps, pairs, changes, unchanged_ends, .. } = self.survey;
        let (shortest, longest) = gaps.get();
        // Such a log often ends with one more row for each node. These repetitions can outnumber the changes.
        changes * 2 > pairs && shortest != longest
            || changes * 4 > (pairs - unchanged_ends) * 3 && longest > shortest * 3 / 2
    }

    /// Whether no node occurs twice, although the marks have different times.
    pub fn has_one_mark_per_node(&self) -> bool {
        let (first_ms, last_ms) = self.survey.times.get();
        self.marks.count() == self.names.len() as u64 && first_ms != last_ms
    }

    /// The first time at which a node is both up and down, and the number of such times.
    pub const fn conflicts(&self) -> Option<(Mark, u64)> {
        self.survey.conflicts
    }

    /// The number of failed checks in a round in which their node is also up.
    pub fn hidden_downs(&self, grid: Grid) -> Result<u64, Failure> {
        let hidden_in = |round: Share| if round.up > 0 { round.down } else { 0 };
        let mut hidden = 0;
        let mut last = None;
        let mut share = Share::default();

        for mark in self.marks() {
            let mark = mark?;
            let round = (mark.node, grid.round_of_check(mark.time_ms));
            if last.replace(round) != Some(round) {
                hidden += hidden_in(std::mem::take(&mut share));
            }
            share.add(mark.presence);
        }

        Ok(hidden + hidden_in(share))
    }

    pub const fn share(&self) -> Share {
        self.survey.share
    }

    /// The median time between two observations, in whole seconds if it is longer than one.
    fn usual_gap_ms(&self, meaning: Meaning) -> Result<Option<u64>, Failure> {
        match &self.observed {
            Some(times) => median_gap_ms(times.iter().map(|time_ms| Ok((0, time_ms?)))),
            None if meaning.is_sampled() => {
                median_gap_ms(self.marks().map(|mark| mark.map(|it| (it.node, it.time_ms))))
            }
            None => Ok(None),
        }
    }

    /// The times of the rounds. `unit_ms` is the length of a round if nothing else shows it.
    pub fn grid(&self, meaning: Meaning, interval_ms: Option<u64>, unit_ms: Option<u64>) -> Result<Grid, Failure> {
        let gap_ms = self.usual_gap_ms(meaning)?;
        let interval_ms = interval_ms.or(gap_ms).or(unit_ms).ok_or_else(|| {
            Failure::new("the trace does not show how long a round is", "add its length, such as --interval 1m")
        })?;
        let (start_ms, _) = self.span.get();
        Ok(Grid { start_ms, interval_ms, tolerance_ms: gap_ms.unwrap_or_default().min(interval_ms) / 2 })
    }
}

/// The rounded median of the gaps within some series. `times` has the number of a series and a time, in ascending order.
fn median_gap_ms(times: impl Iterator<Item = Result<(u32, u64), Failure>>) -> Result<Option<u64>, Failure> {
    let mut counts = BTreeMap::<u64, u64>::new();
    let mut last = None;
    for time in times {
        let (series, time_ms) = time?;
        if let Some((last_series, last_ms)) = last.replace((series, time_ms))
            && last_series == series
            && last_ms < time_ms
        {
            // Rounding keeps the order of the gaps, and leaves few different ones to count.
            let gap_ms = time_ms - last_ms;
            *counts.entry(if gap_ms < 1_000 { gap_ms } else { (gap_ms + 500) / 1_000 * 1_000 }).or_default() += 1;
        }
    }

    let all = counts.values().sum::<u64>();
    let mut seen = 0;
    for (gap_ms, count) in counts {
        seen += count;
        if seen * 2 >= all {
            return Ok(Some(gap_ms));
        }
    }
    Ok(None)
}
