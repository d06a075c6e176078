//! The positions in a stream of records: the ids of its events, and those of the list.

use std::fmt;
use std::str::FromStr;

use kernel::{Genesis, LogIndex};

use crate::paging::Cursor as _;
use crate::records::InIncarnation;

/// The position of a record in the order of the seals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordPosition {
    /// The cluster incarnation, which keeps the position valid after a restore. Before release 0.11.0, nodes left out
    /// the incarnation that was current then.
    pub genesis: Option<Genesis>,
    /// Log index at which its batch was sealed.
    pub sealed_at: LogIndex,
    /// Position in the batch, from 0.
    pub index: u32,
}

/// The position after all records of the batch that was sealed at this log index.
pub const fn end_of_batch(at: LogIndex) -> RecordPosition {
    RecordPosition { genesis: None, sealed_at: at, index: u32::MAX }
}

impl RecordPosition {
    /// The position before the records of all incarnations.
    pub const OLDEST: Self = end_of_batch(LogIndex(0));

    #[must_use]
    pub const fn within(self, genesis: Genesis) -> Self {
        Self { genesis: Some(genesis), ..self }
    }

    /// Whether both can be in the same incarnation, and this one is later.
    pub fn is_after(self, other: Self) -> bool {
        self.genesis.is_none_or(|genesis| Some(genesis) == other.genesis)
            && (self.sealed_at, self.index) > (other.sealed_at, other.index)
    }
}

impl fmt::Display for RecordPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        InIncarnation { earlier: self.genesis, position: format!("{}-{}", self.sealed_at, self.index) }.fmt(f)
    }
}

impl FromStr for RecordPosition {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let InIncarnation { earlier, position } = InIncarnation::<String>::read(text).ok_or(())?;
        let (at, index) = position.split_once('-').ok_or(())?;
        let index = index.parse().map_err(|_| ())?;
        at.parse().map(|at| Self { genesis: earlier, sealed_at: LogIndex(at), index }).map_err(|_| ())
    }
}

/// The position after which a client wants to continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum After {
    /// The id of an event.
    Event(RecordPosition),
    /// A position of the list. Its sequence number is not 0.
    Sequence(InIncarnation<u64>),
}

impl After {
    /// Names the incarnation of a sequence number, so that the position keeps its meaning after a restore.
    pub(super) fn with_current(self, genesis: Option<Genesis>) -> Self {
        match self {
            Self::Event(_) => self,
            Self::Sequence(after) => Self::Sequence(InIncarnation { earlier: after.earlier.or(genesis), ..after }),
        }
    }
}

impl fmt::Display for After {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Event(position) => position.fmt(f),
            Self::Sequence(position) => position.fmt(f),
        }
    }
}

impl FromStr for After {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        Ok(match InIncarnation::<u64>::read(text) {
            Some(InIncarnation { earlier, position: 0 }) => {
                Self::Event(RecordPosition { genesis: earlier, ..RecordPosition::OLDEST })
            }
            Some(position) => Self::Sequence(position),
            None => Self::Event(text.parse()?),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_parses_as_formatted_and_a_bare_number_is_a_sequence() {
        let position = RecordPosition { genesis: None, sealed_at: LogIndex(7), index: 3 };
        assert_eq!((position.to_string().as_str(), "7-3".parse()), ("7-3", Ok(position)));
        assert_eq!("7-3".parse(), Ok(After::Event(position)));
        assert_eq!("7".parse(), Ok(After::Sequence(InIncarnation::current(7))));
        assert_eq!("0".parse(), Ok(After::Event(RecordPosition::OLDEST)));

        let earlier = position.within(Genesis([1; 16]));
        assert_eq!(format!("{}:7-3", "01".repeat(16)).parse(), Ok(earlier));
        assert_eq!(earlier.to_string().parse(), Ok(earlier));

        for wrong in ["", "01:7-3", "-", "x", "7-", "7-x", "-3", "7-4294967296"] {
            assert_eq!(wrong.parse::<After>(), Err(()), "{wrong}");
        }
    }
}
