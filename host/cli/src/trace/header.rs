//! Recognises the layout of a trace by the names of its columns.
//!
//! Names are compared without case, spaces and punctuation. If several columns fit, the earlier name of a list wins.

use std::collections::BTreeSet;

pub const TRACE_HINT: &str = "name the columns `node,time,status` for checks, `node,up_from,down_at` for periods of \
    uptime, or `node,down_from,up_at` for outages; or use `time` and one column for each node, with unique names";

const NODE: &[&str] = &[
    "node",
    "nodeid",
    "nodename",
    "host",
    "hostname",
    "instance",
    "monitor",
    "monitorid",
    "monitorname",
    "server",
    "target",
    "peer",
    "peerid",
    "name",
    "address",
    "ip",
    "url",
    "key",
    "id",
];
const STATUS: &[&str] = &["status", "up", "isup", "online", "presence", "state", "success", "result", "event", "value"];
const TIME: &[&str] = &["timestamp", "datetime", "time", "unix", "ts", "checkedat", "createdat", "date"];
const UP_FROM: &[&str] = &["upfrom", "upsince", "onlinefrom"];
const UP_UNTIL: &[&str] = &["downat", "upuntil", "upto", "onlineuntil"];
const DOWN_FROM: &[&str] = &["downfrom", "downsince", "outagestart"];
const DOWN_UNTIL: &[&str] = &["upat", "downuntil", "downto", "outageend"];
/// Endings of a column with times, and the unit that its numbers count. Without a unit, numbers are Unix times.
const ENDINGS: &[(&str, Option<Unit>)] = &[
    ("", None),
    ("utc", None),
    ("ms", None),
    ("unix", None),
    ("time", None),
    ("round", Some(Unit::Round)),
    ("second", Some(Unit::Ms(1_000))),
    ("minute", Some(Unit::Ms(60_000))),
    ("hour", Some(Unit::Ms(3_600_000))),
    ("day", Some(Unit::Ms(86_400_000))),
];

/// What the numbers of a column count.
#[derive(Clone, Copy, Debug)]
pub enum Unit {
    Round,
    Ms(u64),
}

#[derive(Clone, Copy, Debug)]
pub struct TimeColumn {
    pub position: usize,
    pub unit: Option<Unit>,
    /// Another column with the date, for cells that have only a time of day.
    pub date: Option<usize>,
}

impl TimeColumn {
    /// The column with dates and times.
    pub fn date(cells: &[String]) -> Option<Self> {
        let time = Self::named(cells, TIME)?;
        Some(Self { date: find(cells, &["date", "day"]).filter(|date| *date != time.position), ..time })
    }

    /// The column that is named after a unit, such as `hour`. Two of them, such as `day` and `hour`, are not understood.
    pub fn count(cells: &[String]) -> Option<Self> {
        let units = ENDINGS.iter().filter(|(_, unit)| unit.is_some());
        let mut found =
            units.filter_map(|(name, unit)| Some(Self { position: find(cells, &[name])?, unit: *unit, date: None }));
        found.next().filter(|_| found.next().is_none())
    }

    fn named(cells: &[String], names: &[&str]) -> Option<Self> {
        let mut names =
            names.iter().flat_map(|name| ENDINGS.iter().map(move |(ending, unit)| (format!("{name}{ending}"), *unit)));
        names.find_map(|(name, unit)| Some(Self { position: find(cells, &[&name])?, unit, date: None }))
    }
}

/// The positions of a trace's columns.
#[derive(Debug)]
pub enum Layout {
    /// One row for each node and time. Without a status, the rows list the nodes that were up.
    Long { node: usize, time: TimeColumn, status: Option<usize> },
    /// One row for each time, and one column for each node.
    Wide { time: TimeColumn, nodes: Vec<(usize, String)> },
    /// One row for each period in which a node was up, or down.
    Periods { node: usize, start: TimeColumn, end: TimeColumn, is_up: bool },
}

impl Layout {
    /// The layout for a header; `None` if these cells are no header.
    pub fn of(cells: &[String]) -> Option<Self> {
        let node = find(cells, NODE);
        for (start, end, is_up) in [(UP_FROM, UP_UNTIL, true), (DOWN_FROM, DOWN_UNTIL, false)] {
            if let (Some(start), Some(end)) = (TimeColumn::named(cells, start), TimeColumn::named(cells, end)) {
                return Some(Self::Periods { node: node?, start, end, is_up });
            }
        }
        let time = TimeColumn::date(cells).or_else(|| TimeColumn::count(cells))?;
        let is_other =
            |(at, name): &(usize, String)| !name.is_empty() && *at != time.position && Some(*at) != time.date;
        let others: Vec<(usize, String)> = cells.iter().cloned().enumerate().filter(is_other).collect();
        if let Some(node) = node {
            // Any further column could be a status under another name.
            let status = find(cells, STATUS);
            return (status.is_some() || others.len() == 1).then_some(Self::Long { node, time, status });
        }
        // A status without a node could be the checks of many nodes.
        if find(cells, STATUS).is_some() {
            return None;
        }
        // A line such as `Date:,2026-01-31` is a title.
        let is_title = cells.iter().any(|cell| cell.ends_with(':'));
        let names: BTreeSet<&String> = others.iter().map(|(_, name)| name).collect();
        (!is_title && !others.is_empty() && names.len() == others.len()).then_some(Self::Wide { time, nodes: others })
    }
}

fn find(cells: &[String], names: &[&str]) -> Option<usize> {
    let is_named = |cell: &str, name: &str| {
        cell.chars().filter(|c| c.is_alphanumeric()).map(|c| c.to_ascii_lowercase()).eq(name.chars())
    };
    names.iter().find_map(|name| cells.iter().position(|cell| is_named(cell, name)))
}
