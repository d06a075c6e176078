//! How the time since a member's last ping has counted.

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

/// A member's absence since a super last pinged it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    /// It was absent in this number of trusted rounds, all of which were excused.
    Excused(u16),
    /// An absence has counted, so no grace period excuses the next one.
    Counted,
    /// A restore or an outage of the supers has removed it from the queue. Its return needs none of the round's joins.
    RemovedBySupers,
}

impl Absence {
    /// A member that was just pinged, or has just entered the queue.
    pub const NONE: Self = Self::Excused(0);

    const COUNTED_CODE: u16 = u16::MAX;
    const REMOVED_CODE: u16 = u16::MAX - 1;

    /// The absence after one more excused round.
    pub(crate) fn extended(self) -> Self {
        match self {
            Self::Excused(rounds) => Self::Excused(rounds.saturating_add(1).min(Self::REMOVED_CODE - 1)),
            Self::Counted | Self::RemovedBySupers => Self::Counted,
        }
    }

    /// The stored form.
    pub const fn code(self) -> u16 {
        match self {
            Self::Excused(rounds) => rounds,
            Self::Counted => Self::COUNTED_CODE,
            Self::RemovedBySupers => Self::REMOVED_CODE,
        }
    }

    pub const fn from_code(code: u16) -> Self {
        match code {
            Self::COUNTED_CODE => Self::Counted,
            Self::REMOVED_CODE => Self::RemovedBySupers,
            rounds => Self::Excused(rounds),
        }
    }
}

impl Default for Absence {
    fn default() -> Self {
        Self::NONE
    }
}

impl<C> Encode<C> for Absence {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
        e.u16(self.code())?.ok()
    }
}

impl<'b, C> Decode<'b, C> for Absence {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        d.u16().map(Self::from_code)
    }
}
