//! Finds columns in a header by their names.
//!
//! Names are compared without case, spaces and punctuation. If several columns fit, the earlier name of a list wins.

use std::collections::BTreeMap;

pub const NODE: &[&str] = &[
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
/// These apply only together with a status, because a node in a wide table may have such a name.
pub const RARE_NODE: &[&str] =
    &["service", "serviceid", "site", "siteid", "endpoint", "endpointid", "device", "deviceid", "storeid", "itemid"];
/// Columns that name no node, but can tell two nodes apart.
pub const NODE_PART: &[&str] = &["port", "job"];
pub const STATUS: &[&str] =
    &["status", "up", "isup", "online", "presence", "state", "success", "result", "event", "value"];
/// These apply only together with a node.
pub const RARE_STATUS: &[&str] = &["active", "probesuccess"];
const TIME: &[&str] = &["timestamp", "datetime", "time", "unix", "ts", "checkedat", "createdat", "date", "clock"];
pub const UP_FROM: &[&str] = &["upfrom", "upsince", "onlinefrom"];
pub const UP_UNTIL: &[&str] = &["downat", "upuntil", "upto", "onlineuntil"];
pub const DOWN_FROM: &[&str] = &["downfrom", "downsince", "outagestart"];
pub const DOWN_UNTIL: &[&str] = &["upat", "downuntil", "downto", "outageend"];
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
    pub fn positions(&self) -> Vec<usize> {
        self.date.into_iter().chain([self.position]).collect()
    }
}

pub struct Header<'a> {
    pub cells: &'a [String],
    /// The first column with each simplified name.
    positions: BTreeMap<String, usize>,
}

impl<'a> Header<'a> {
    pub fn new(cells: &'a [String]) -> Self {
        // Prometheus's `__name__` is the name of the metric, and not of a node.
        let named = cells.iter().enumerate().rev().filter(|(_, cell)| !cell.is_empty() && *cell != "__name__");
        Self { cells, positions: named.map(|(at, cell)| (simplify(cell), at)).collect() }
    }

    pub fn find(&self, names: &[&str]) -> Option<usize> {
        names.iter().find_map(|name| self.positions.get(*name).copied())
    }

    pub fn exact(&self, name: &str) -> Option<usize> {
        self.cells.iter().position(|cell| cell == name)
    }

    /// The columns with these names, in the order of the lists.
    pub fn all(&self, lists: &[&[&str]]) -> Vec<usize> {
        lists.concat().into_iter().filter_map(|name| self.find(&[name])).collect()
    }

    /// The column that an option names. A number is always its position, from 1.
    pub fn choose(&self, choice: &str) -> Option<usize> {
        match choice.parse::<usize>() {
            Ok(number) => number.checked_sub(1).filter(|at| *at < self.cells.len()),
            Err(_) => self.exact(choice).or_else(|| self.find(&[&simplify(choice)])),
        }
    }

    /// The column with dates and times.
    pub fn dates(&self) -> Option<TimeColumn> {
        self.times_named(TIME).map(|time| self.with_date(time))
    }

    /// The column that is named after a unit, such as `hour`. Two of them, such as `day` and `hour`, are not understood.
    pub fn counts(&self) -> Option<TimeColumn> {
        let units = ENDINGS.iter().filter(|(_, unit)| unit.is_some());
        let mut found = units
            .filter_map(|(name, unit)| Some(TimeColumn { position: self.find(&[name])?, unit: *unit, date: None }));
        found.next().filter(|_| found.next().is_none())
    }

    pub fn times_named(&self, names: &[&str]) -> Option<TimeColumn> {
        let mut names =
            names.iter().flat_map(|name| ENDINGS.iter().map(move |(ending, unit)| (format!("{name}{ending}"), *unit)));
        names.find_map(|(name, unit)| Some(TimeColumn { position: self.find(&[&name])?, unit, date: None }))
    }

    /// The column at this position, with the unit that its name ends with.
    pub fn times_at(&self, position: usize) -> TimeColumn {
        let name = self.cells.get(position).map(|cell| simplify(cell)).unwrap_or_default();
        let unit = ENDINGS.iter().filter(|(ending, _)| name.ends_with(ending)).find_map(|(_, unit)| *unit);
        self.with_date(TimeColumn { position, unit, date: None })
    }

    fn with_date(&self, time: TimeColumn) -> TimeColumn {
        TimeColumn { date: self.find(&["date", "day"]).filter(|date| *date != time.position), ..time }
    }
}

pub fn simplify(name: &str) -> String {
    name.chars().filter(|c| c.is_alphanumeric()).map(|c| c.to_ascii_lowercase()).collect()
}
