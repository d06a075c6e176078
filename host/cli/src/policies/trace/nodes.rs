//! Numbers the nodes of a trace, and finds signs that their names do not identify them.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use commands::failure::Failure;
use kernel::base::plain;
use kernel::model::members::labels::normal::visible_text;

use super::quote;
use super::sorter::{Key, Sorter};

/// Maximum number of nodes: the largest queue of a cluster.
pub const MAX_NODES: usize = 1_000_000;
/// Maximum length of a node's name, which may be a URL or a list of labels.
const NAME_BYTES: usize = 1_000;

/// The number of each node, by its name.
#[derive(Default)]
pub struct Nodes(BTreeMap<String, u32>);

impl Nodes {
    pub fn number(&mut self, name: &str) -> Result<u32, Failure> {
        if let Some(number) = self.0.get(name) {
            return Ok(*number);
        }

        if plain::check(name, NAME_BYTES).is_err() {
            let hint = format!("use one line of at most {NAME_BYTES} bytes; is a quote not closed?");
            return Err(Failure::new(format!("{} is not the name of a node", quote(name)), hint));
        }

        // Names that look equal are equal, as labels are.
        let name = &*visible_text(name);
        if let Some(number) = self.0.get(name) {
            return Ok(*number);
        }

        if name.is_empty() {
            return Err(Failure::new("the row has no node", "name the node in every row, or delete the row"));
        }
        if ["total", "totals", "sum", "grand total"].iter().any(|word| name.eq_ignore_ascii_case(word)) {
            return Err(Failure::new(
                format!("`{name}` looks like a sum of other rows or columns"),
                "delete it, or rename the node",
            ));
        }
        if self.0.len() >= MAX_NODES {
            return Err(too_many());
        }

        let number = self.0.len() as u32;
        self.0.insert(name.into(), number);
        Ok(number)
    }

    /// The names, by number.
    pub fn into_names(self) -> Vec<String> {
        let mut names: Vec<(u32, String)> = self.0.into_iter().map(|(name, number)| (number, name)).collect();
        names.sort_unstable();
        names.into_iter().map(|(_, name)| name).collect()
    }
}

pub fn too_many() -> Failure {
    let hint = "export fewer nodes, or name their column with --node-column";
    Failure::new(format!("the trace has more than {MAX_NODES} nodes"), hint)
}

/// Two names that differ only in case.
pub fn similar_names(names: &[String]) -> Option<(&String, &String)> {
    let mut by_lowercase = BTreeMap::new();
    names.iter().find_map(|name| Some((by_lowercase.insert(name.to_lowercase(), name)?, name)))
}

/// The values that each node has in a column that is not part of its name, such as `port`.
///
/// A node may move from one address to the next. But if two values are in use at the same time, the rows probably belong
/// to two nodes.
#[derive(Default)]
pub struct ValuePeriods(Sorter<Entry>);

/// A node, a number of 60 bits and a time. The number is the hash of a value, or the start of a period.
#[derive(Clone, Copy)]
struct Entry(u32, u64, u64);

/// Bits of an [`Entry`]. Its time can be in the year 9999.
const NUMBER_BITS: u32 = 60;
const TIME_BITS: u32 = 48;
const _: () = assert!(MAX_NODES <= 1 << (u128::BITS - NUMBER_BITS - TIME_BITS));

impl Key for Entry {
    fn pack(self) -> u128 {
        let Self(node, number, time_ms) = self;
        (u128::from(node) << NUMBER_BITS | u128::from(number)) << TIME_BITS | u128::from(time_ms)
    }

    fn unpack(key: u128) -> Self {
        let lowest = |key: u128, bits: u32| key as u64 & ((1 << bits) - 1);
        Self((key >> (NUMBER_BITS + TIME_BITS)) as u32, lowest(key >> TIME_BITS, NUMBER_BITS), lowest(key, TIME_BITS))
    }
}

impl ValuePeriods {
    pub fn add(&mut self, node: u32, value: &str, time_ms: u64) -> Result<(), Failure> {
        if value.is_empty() {
            return Ok(());
        }
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(value);
        self.0.push(Entry(node, hash >> (u64::BITS - NUMBER_BITS), time_ms))
    }

    /// A node that has two values at the same time. Values that occur at only one time do not count.
    pub fn node_with_overlap(self) -> Result<Option<u32>, Failure> {
        let uses = self.0.finish()?;
        let mut periods = Sorter::default();
        let mut uses = uses.iter().peekable();
        while let Some(Entry(node, value, first_ms)) = uses.next().transpose()? {
            let is_same = |next: &Result<Entry, Failure>| matches!(next, Ok(next) if (next.0, next.1) == (node, value));
            if let Some(Ok(Entry(.., last_ms))) = std::iter::from_fn(|| uses.next_if(is_same)).last()
                && first_ms < last_ms
            {
                periods.push(Entry(node, first_ms, last_ms))?;
            }
        }

        let periods = periods.finish()?;
        let mut last = None;
        for period in periods.iter() {
            let Entry(node, start_ms, end_ms) = period?;
            if last
                .replace((node, end_ms))
                .is_some_and(|(other, other_end_ms)| other == node && start_ms < other_end_ms)
            {
                return Ok(Some(node));
            }
        }
        Ok(None)
    }
}
