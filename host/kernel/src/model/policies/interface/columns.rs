//! The columns of the members. A macro lists them once, and generates all code that must handle every column.

use crate::base::hasher::Hasher;

/// An extra column that a policy requested.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Column {
    /// Its name, as in [`Description::extra`](super::Description::extra).
    pub name: String,
    /// One value per member.
    pub values: Vec<i64>,
}

macro_rules! columns {
    ($($(#[$doc:meta])* $name:ident: $kind:ty,)*) => {
        /// One round's columns, all of the same length and order.
        #[derive(Clone, Debug, PartialEq, Eq, Default)]
        pub struct Members {
            $($(#[$doc])* pub $name: Vec<$kind>,)*
            /// Extra columns, in the order of [`Description::extra`](super::Description::extra).
            pub extra: Vec<Column>,
        }

        /// Size of a row without extra columns, bytes.
        const ROW_BYTES: usize = 0 $(+ size_of::<$kind>())*;

        impl Members {
            /// Empty columns with capacity for `len` members.
            pub(crate) fn with_capacity(len: usize) -> Self {
                Self { $($name: Vec::with_capacity(len),)* extra: Vec::new() }
            }

            /// The same columns reduced to these members, in the given order. Indices that do not exist are skipped.
            pub fn select(&self, rows: &[usize]) -> Self {
                let extra = self.extra.iter();
                let extra = extra.map(|c| Column { name: c.name.clone(), values: select(&c.values, rows) });
                Self { $($name: select(&self.$name, rows),)* extra: extra.collect() }
            }

            /// Hashes all columns in the order of the WIT. Integers are little endian, and each list follows its length
            /// (u64).
            pub(super) fn hash(&self, h: &mut Hasher) {
                $(hash_list(h, &self.$name, <$kind>::to_le_bytes);)*
                h.update((self.extra.len() as u64).to_le_bytes());
                for column in &self.extra {
                    hash_bytes(h, column.name.as_bytes());
                    hash_list(h, &column.values, i64::to_le_bytes);
                }
            }
        }
    };
}

columns! {
    /// Codes of [`presence`](super::presence).
    presence: u8,
    /// Bits of [`fact`](crate::model::rounds::fact), from the merged report.
    facts: u16,
    /// Lowest measured round trip, µs; 0 = none.
    rtt_us: u32,
    /// Supers as seat bits. The high byte has those that pinged the member, the low byte those that got an answer.
    observers: u16,
    /// Number of rounds that the member has spent in the queue since it first joined.
    age: u32,
    /// Codes of [`Standing`](crate::Standing).
    standing: u8,
    strikes: u16,
    /// Earned points that are not claimed.
    earned: u64,
    /// The `data` of the member's pong in this round; 0 = none.
    data: u64,
    /// A number that an operator sets for the member.
    class: u32,
    /// Network group: members with the same number are in the same network (/24 or /64).
    group: u32,
    /// Bits of [`flag`](super::flag).
    flags: u32,
}

impl Members {
    /// Length of the columns.
    pub fn len(&self) -> usize {
        self.presence.len()
    }

    /// Whether the queue is empty.
    pub fn is_empty(&self) -> bool {
        self.presence.is_empty()
    }

    /// Size of all columns, bytes: the data that the component gets besides memory and config.
    pub fn bytes(&self) -> usize {
        let extra = self.extra.iter().map(|column| column.name.len() + 8 * column.values.len());
        ROW_BYTES * self.len() + extra.sum::<usize>()
    }
}

fn select<T: Copy>(column: &[T], rows: &[usize]) -> Vec<T> {
    rows.iter().filter_map(|at| column.get(*at).copied()).collect()
}

pub(super) fn hash_bytes(h: &mut Hasher, bytes: &[u8]) {
    h.update((bytes.len() as u64).to_le_bytes());
    h.update(bytes);
}

/// Hashes a column in pieces of many values, because one update of the hash for each value would be slow.
fn hash_list<T: Copy, const N: usize>(h: &mut Hasher, values: &[T], encode: impl Fn(T) -> [u8; N]) {
    h.update((values.len() as u64).to_le_bytes());
    let mut piece = [[0; N]; 512];
    for chunk in values.chunks(piece.len()) {
        for (to, value) in piece.iter_mut().zip(chunk) {
            *to = encode(*value);
        }
        h.update(piece.get(..chunk.len()).unwrap_or_default().as_flattened());
    }
}
