//! Numbers the nodes of a trace, and finds signs that their names do not identify them.

use std::collections::BTreeMap;

use commands::failure::Failure;
use kernel::base::plain;
use unicode_width::UnicodeWidthChar as _;

use super::quote;

/// Maximum number of nodes: the largest queue of a cluster.
pub const MAX_NODES: usize = 1_000_000;
/// Maximum length of a node's name, which may be a URL or a list of labels.
const NAME_BYTES: usize = 1_000;
/// Maximum number of names with combining accents that are compared with all others.
const COMPARED_NAMES: usize = 20;

/// The number of each node, by its name.
#[derive(Default)]
pub struct Nodes(pub BTreeMap<String, u32>);

impl Nodes {
    pub fn number(&mut self, name: &str) -> Result<u32, Failure> {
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
        if plain::check(name, NAME_BYTES).is_err() {
            let hint = format!("use one line of at most {NAME_BYTES} bytes; is a quote not closed?");
            return Err(Failure::new(format!("{} is not the name of a node", quote(name)), hint));
        }
        if self.0.len() >= MAX_NODES {
            return Err(too_many());
        }
        let number = self.0.len() as u32;
        self.0.insert(name.into(), number);
        Ok(number)
    }
}

pub fn too_many() -> Failure {
    let hint = "export fewer nodes, or name their column with --node-column";
    Failure::new(format!("the trace has more than {MAX_NODES} nodes"), hint)
}

/// Two names that differ only in case, or in how Unicode writes their accents.
pub fn similar_names(names: &[String]) -> Option<(&String, &String)> {
    let mut by_lowercase = BTreeMap::new();
    let by_case = names.iter().find_map(|name| Some((by_lowercase.insert(name.to_lowercase(), name)?, name)));
    by_case.or_else(|| {
        let decomposed = names.iter().filter(|name| name.contains(is_combining)).take(COMPARED_NAMES);
        let composed = || names.iter().filter(|name| !name.is_ascii() && !name.contains(is_combining));
        decomposed.filter_map(|name| Some((composed().find(|other| may_be_composed(other, name))?, name))).next()
    })
}

fn is_combining(character: char) -> bool {
    character.width() == Some(0)
}

/// Whether the names are equal, if each letter with combining accents stands for any one letter beyond ASCII.
fn may_be_composed(composed: &str, decomposed: &str) -> bool {
    let (mut others, mut characters) = (composed.chars(), decomposed.chars().peekable());
    while let Some(character) = characters.next() {
        let has_accent = std::iter::from_fn(|| characters.next_if(|next| is_combining(*next))).count() > 0;
        if !others.next().is_some_and(|other| if has_accent { !other.is_ascii() } else { other == character }) {
            return false;
        }
    }
    others.next().is_none()
}

/// The values that each node has in a column that is not part of its name, such as `port`.
///
/// A node may move from one address to the next. But if two values are in use at the same time, the rows probably belong
/// to two nodes.
#[derive(Default)]
pub struct ValuePeriods {
    /// The first and the last time of each value, by node.
    nodes: BTreeMap<u32, BTreeMap<String, (u64, u64)>>,
    values: usize,
}

impl ValuePeriods {
    pub fn add(&mut self, node: u32, value: &str, time_ms: u64) {
        let periods = self.nodes.entry(node).or_default();
        if let Some((first_ms, last_ms)) = periods.get_mut(value) {
            (*first_ms, *last_ms) = (time_ms.min(*first_ms), time_ms.max(*last_ms));
        } else if self.values < MAX_NODES && !value.is_empty() {
            // The limit is for a column that numbers the rows.
            periods.insert(value.into(), (time_ms, time_ms));
            self.values += 1;
        }
    }

    /// A node that has two values at the same time. Values that occur at only one time do not count.
    pub fn node_with_overlap(&self) -> Option<u32> {
        let overlaps = |periods: &BTreeMap<String, (u64, u64)>| {
            let mut periods: Vec<_> = periods.values().filter(|(first_ms, last_ms)| first_ms < last_ms).collect();
            periods.sort_unstable();
            periods.iter().zip(periods.iter().skip(1)).any(|((_, end_ms), (start_ms, _))| start_ms < end_ms)
        };
        self.nodes.iter().find(|(_, periods)| overlaps(periods)).map(|(node, _)| *node)
    }
}
