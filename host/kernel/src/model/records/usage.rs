//! The records of each author in a day, and the other facts that a signing policy gets about authors.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use crate::base::node_table::NodeTable;
use crate::{NodeId, Standing};

/// The facts about the author of one record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct AuthorFacts {
    /// Whether the author's key is that of a member, in the queue or not.
    #[n(0)]
    pub is_member: bool,
    /// Whether the author's key owns a member.
    #[n(1)]
    pub is_owner: bool,
    /// A member's own standing, or the best one among an owner's members; `None` for a stranger.
    #[n(2)]
    pub standing: Option<Standing>,
    /// The author's records of this day, before this record.
    #[n(3)]
    pub today: Usage,
}

impl AuthorFacts {
    /// Whether the author is neither a member nor an owner.
    pub const fn is_stranger(&self) -> bool {
        !self.is_member && !self.is_owner
    }

    /// Made-up facts for self-tests and measurements. Any five consecutive numbers include each kind of author.
    pub const fn sample(number: u64) -> Self {
        let (is_member, is_owner, standing) = match number % 5 {
            0 => (false, false, None),
            1 => (true, false, Some(Standing::Good)),
            2 => (false, true, Some(Standing::Probation)),
            3 => (true, true, Some(Standing::Suspended)),
            _ => (true, false, Some(Standing::Banned)),
        };
        Self { is_member, is_owner, standing, today: Usage { records: number, bytes: number.saturating_mul(256) } }
    }
}

/// An amount of ordered records, whatever their verdicts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Usage {
    #[n(0)]
    pub records: u64,
    /// Bytes of their bodies.
    #[n(1)]
    pub bytes: u64,
}

impl Usage {
    /// One record with this body.
    pub const fn of_body(body: &[u8]) -> Self {
        Self { records: 1, bytes: body.len() as u64 }
    }

    pub const fn plus(self, other: Self) -> Self {
        Self { records: self.records.saturating_add(other.records), bytes: self.bytes.saturating_add(other.bytes) }
    }
}

/// Identifies a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct UsageKey {
    /// Days since 1970, in UTC.
    pub day: u64,
    /// An author, or a placeholder for the strangers that share the counter.
    pub author: NodeId,
}

impl UsageKey {
    /// The counter for all strangers whose keys begin with the same two bytes. Nobody can sign with its placeholder.
    pub(crate) const fn shared(self) -> Self {
        let mut placeholder = [0xee; 32];
        [placeholder[0], placeholder[1]] = [self.author.0[0], self.author.0[1]];
        Self { author: NodeId(placeholder), ..self }
    }
}

/// The counters of the present day, and those of other days that are not dropped yet.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct UsageTable {
    pub(crate) days: BTreeMap<u64, NodeTable<Usage>>,
}

impl UsageTable {
    pub fn get(&self, key: UsageKey) -> Option<Usage> {
        self.days.get(&key.day)?.get(&key.author).copied()
    }

    /// All counters, in ascending order of key.
    pub fn iter(&self) -> impl Iterator<Item = (UsageKey, Usage)> {
        self.days
            .iter()
            .flat_map(|(&day, rows)| rows.iter().map(move |(&author, &usage)| (UsageKey { day, author }, usage)))
    }

    pub(crate) fn set(&mut self, key: UsageKey, usage: Option<Usage>) {
        let rows = self.days.entry(key.day).or_default();
        match usage {
            Some(usage) => rows.insert(key.author, usage),
            None => rows.remove(&key.author),
        };
        if rows.is_empty() {
            self.days.remove(&key.day);
        }
    }

    pub(crate) fn counters(&self, day: u64) -> usize {
        self.days.get(&day).map_or(0, NodeTable::len)
    }
}
