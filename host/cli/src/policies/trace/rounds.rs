//! Cuts a time line into rounds, and reads them one at a time.

use std::collections::BTreeMap;
use std::ops::Range;

use commands::failure::Failure;
use commands::text::format_duration;
use kernel::model::rounds::{Bits, Presence};
use kernel::replay::backtest::{Trace, TraceRound};
use store::RoundFilter;

use super::sorter::{Key, Sorted, Sorter};
use super::timeline::{Grid, Mark, Meaning, Timeline, rank};
use super::values::Values;

/// Maximum number of rounds: more than a year of 10 s each.
const MAX_ROUNDS: u64 = 5_000_000;

/// The presence of a node from a round on.
#[derive(Clone, Copy, Debug)]
struct Change {
    round: usize,
    node: u32,
    presence: Presence,
}

impl Key for Change {
    fn pack(self) -> u128 {
        (self.round as u128) << 34 | u128::from(self.node) << 2 | u128::from(self.presence.code())
    }

    fn unpack(key: u128) -> Self {
        Self { round: (key >> 34) as usize, node: (key >> 2) as u32, presence: Presence::from_code(key as u8 & 3) }
    }
}

/// The rounds of a trace.
#[derive(Debug)]
pub struct Rounds {
    changes: Sorted<Change>,
    values: Values,
    meaning: Meaning,
    grid: Grid,
    /// For the number that a node has in marks and changes, its position in [`Trace::names`].
    positions: Vec<u32>,
    /// The rounds in which the network was observed; `None` if that is all of them.
    observed: Option<Bits>,
    /// From 0.
    selected: Range<usize>,
}

impl Rounds {
    pub fn cut(mut timeline: Timeline, values: Values, meaning: Meaning, grid: Grid) -> Result<(Trace, Self), Failure> {
        let count = count_rounds(&timeline, meaning, grid)?;
        let observed = if timeline.is_sampled(meaning) { Some(observed_rounds(&timeline, grid, count)?) } else { None };

        let mut cutter = Cutter { meaning, grid, count, changes: Sorter::default(), first_ups: Vec::new() };
        let mut node: Option<NodeCursor> = None;
        for mark in timeline.marks() {
            let mark = mark?;
            if let Some(complete) = node.take_if(|node| node.number != mark.node) {
                cutter.end_node(complete)?;
            }
            cutter.add(node.get_or_insert_with(|| NodeCursor::new(mark.node, meaning)), mark)?;
        }
        if let Some(last) = node {
            cutter.end_node(last)?;
        }

        let mut positions = vec![0; timeline.node_count()];
        let named = cutter.first_ups.into_iter().map(|(node, first_up)| (first_up, timeline.take_name(node), node));
        let mut nodes: Vec<_> = named.collect();
        // In the order of their joins, members lie next to each other in memory.
        nodes.sort_unstable();
        if nodes.first().is_none_or(|(first_up, ..)| *first_up == NEVER) {
            return Err(Failure::new(
                "no node is up in any round of the trace",
                "check its times and statuses; --up names the values that mean up",
            ));
        }

        for (position, (.., node)) in (0..).zip(&nodes) {
            if let Some(place) = positions.get_mut(*node as usize) {
                *place = position;
            }
        }

        let names = nodes.into_iter().map(|(_, name, _)| name).collect();
        let trace = Trace {
            names,
            start_ms: grid.start_ms,
            interval_ms: grid.interval_ms,
            reading_names: values.names.clone(),
        };
        Ok((
            trace,
            Self { changes: cutter.changes.finish()?, values, meaning, grid, positions, observed, selected: 0..count },
        ))
    }

    /// The number of selected rounds.
    pub fn count(&self) -> u64 {
        self.selected.len() as u64
    }

    /// The number of rounds before the selected ones.
    pub const fn skipped(&self) -> u64 {
        self.selected.start as u64
    }

    /// The number of selected rounds in which nobody observed the network.
    pub fn unknown(&self) -> usize {
        self.selected.clone().filter(|round| self.is_unknown(*round)).count()
    }

    fn is_unknown(&self, round: usize) -> bool {
        self.observed.as_ref().is_some_and(|observed| !observed.get(round))
    }

    /// The selected rounds. The first one also has what remains of the changes before it.
    pub fn iter(&self) -> impl Iterator<Item = Result<TraceRound, Failure>> {
        let mut changes = self.changes.iter().peekable();
        let mut cursor = self.values.cursor();
        self.selected.clone().map(move |round| {
            let mut latest = BTreeMap::new();
            while let Some(change) = changes.next_if(|next| !matches!(next, Ok(next) if next.round > round)) {
                let Change { node, presence, .. } = change?;
                latest.extend(self.positions.get(node as usize).map(|position| (*position, presence)));
            }

            let values = cursor.take(|time_ms| self.round_of_row(time_ms) <= round)?.into_iter();
            let values =
                values.filter_map(|(node, value)| Some((*self.positions.get(node as usize)?, value))).collect();
            Ok(TraceRound { changes: latest.into_iter().collect(), is_unknown: self.is_unknown(round), values })
        })
    }

    /// The first round to which a row with this time applies.
    fn round_of_row(&self, time_ms: u64) -> usize {
        if self.meaning.is_sampled() {
            self.grid.round_of_check(time_ms).unwrap_or(0)
        } else {
            self.grid.first_round_from(time_ms)
        }
    }

    /// Selects some of all rounds, and moves the start of the trace to the first of them.
    pub fn select(&mut self, trace: &mut Trace, filter: &RoundFilter) -> Result<(), Failure> {
        let time_of = |round: u64| trace.start_ms + round.saturating_sub(1) * trace.interval_ms;
        let count = self.count();
        let last = (1..=count).rfind(|round| !filter.is_too_late(*round, time_of(*round))).unwrap_or_default();
        let first = (1..=last).find(|round| !filter.is_too_early(*round, time_of(*round), time_of(last)));
        let first = first.ok_or_else(|| {
            Failure::new(format!("none of the trace's {count} rounds is in this period"), "change --from or --to")
        })?;

        trace.start_ms = time_of(first);
        self.selected = first as usize - 1..last as usize;
        Ok(())
    }
}

fn count_rounds(timeline: &Timeline, meaning: Meaning, grid: Grid) -> Result<usize, Failure> {
    let end_ms = timeline.end_ms();
    let share = timeline.share();
    let count = match meaning {
        _ if timeline.is_sampled(meaning) => grid.round_of_check(end_ms).unwrap_or_default() + 1,
        // If all periods have an end, the last end is that of the recording, and no outage.
        Meaning::Uptimes if share.up == share.down => grid.first_round_from(end_ms),
        Meaning::Checks | Meaning::Lists | Meaning::Changes | Meaning::Uptimes | Meaning::Outages => {
            grid.first_round_from(end_ms) + 1
        }
    };

    if count as u64 > MAX_ROUNDS {
        let span = format_duration(end_ms - grid.start_ms);
        let interval = format_duration(grid.interval_ms);
        return Err(Failure::new(
            format!("the trace covers {span}, which is {count} rounds of {interval}; the limit is {MAX_ROUNDS}"),
            "check its earliest and latest time, or use a longer --interval",
        ));
    }
    Ok(count)
}

fn observed_rounds(timeline: &Timeline, grid: Grid, count: usize) -> Result<Bits, Failure> {
    let mut observed = Bits::zeros(count);
    for time_ms in timeline.times() {
        if let Some(round) = grid.round_of_check(time_ms?) {
            observed.set(round);
        }
    }
    Ok(observed)
}

/// The first round in which a node is up, if there is none.
const NEVER: usize = usize::MAX;

/// Turns the marks of one node after the other into changes.
struct Cutter {
    meaning: Meaning,
    grid: Grid,
    /// The number of rounds.
    count: usize,
    changes: Sorter<Change>,
    /// Each node with the first round in which it is up.
    first_ups: Vec<(u32, usize)>,
}

/// The state of a node after some of its marks.
struct NodeCursor {
    number: u32,
    /// The round of its latest mark, and its presence in it. Another mark in that round can still change the presence.
    open: Option<(usize, Presence)>,
    /// Its presence after its last change.
    presence: Presence,
    first_up: usize,
    /// Periods may overlap, so they are counted. The node is up while the balance is positive.
    balance: i64,
}

impl NodeCursor {
    fn new(number: u32, meaning: Meaning) -> Self {
        let starts_up = meaning == Meaning::Outages;
        let open = starts_up.then_some((0, Presence::Up));
        Self { number, open, presence: Presence::Unknown, first_up: NEVER, balance: starts_up.into() }
    }
}

impl Cutter {
    fn add(&mut self, node: &mut NodeCursor, mark: Mark) -> Result<(), Failure> {
        let (round, presence) = match self.meaning {
            Meaning::Checks | Meaning::Lists => {
                let Some(round) = self.grid.round_of_check(mark.time_ms) else { return Ok(()) };
                let is_better =
                    |(open, other): &(usize, Presence)| *open == round && rank(*other) > rank(mark.presence);
                node.open.filter(is_better).unwrap_or((round, mark.presence))
            }
            Meaning::Changes => (self.grid.first_round_from(mark.time_ms), mark.presence),
            Meaning::Uptimes | Meaning::Outages => {
                node.balance += if mark.presence == Presence::Up { 1 } else { -1 };
                (self.grid.first_round_from(mark.time_ms), if node.balance > 0 { Presence::Up } else { Presence::Down })
            }
        };

        self.close_before(node, round)?;
        node.open = Some((round, presence));
        Ok(())
    }

    fn end_node(&mut self, mut node: NodeCursor) -> Result<(), Failure> {
        self.close_before(&mut node, usize::MAX)?;
        self.first_ups.push((node.number, node.first_up));
        Ok(())
    }

    /// Adds the changes of a node before `next`, the round of its next mark.
    fn close_before(&mut self, node: &mut NodeCursor, next: usize) -> Result<(), Failure> {
        let Some((round, presence)) = node.open.filter(|(round, _)| *round < next) else { return Ok(()) };
        self.change(node, round, presence)?;
        if self.meaning.is_sampled() && round + 1 < next {
            let without_mark = if self.meaning == Meaning::Lists { Presence::Down } else { Presence::Unknown };
            self.change(node, round + 1, without_mark)?;
        }
        Ok(())
    }

    fn change(&mut self, node: &mut NodeCursor, round: usize, presence: Presence) -> Result<(), Failure> {
        if presence == node.presence || round >= self.count {
            return Ok(());
        }
        node.presence = presence;
        if presence == Presence::Up {
            node.first_up = node.first_up.min(round);
        }
        self.changes.push(Change { round, node: node.number, presence })
    }
}
