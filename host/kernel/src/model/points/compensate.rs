//! The keys and lines of paid compensations.

use minicbor::data::Type;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::{Compensation, Digest, NodeId, Points, RoundId};

/// The keys in the meta row, oldest first, at most [`META_COMPENSATION_KEYS`](crate::base::limits::META_COMPENSATION_KEYS).
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct CompensationKeys(pub Vec<PaidKey>);

// An empty list is encoded as an absent field. A row without keys then has the same bytes as before the field existed.
impl<C> Encode<C> for CompensationKeys {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, context: &mut C) -> Result<(), encode::Error<W::Error>> {
        self.0.encode(e, context)
    }

    fn is_nil(&self) -> bool {
        self.0.is_empty()
    }
}

impl<'b, C> Decode<'b, C> for CompensationKeys {
    fn decode(d: &mut Decoder<'b>, context: &mut C) -> Result<Self, decode::Error> {
        if d.datatype()? == Type::Null {
            d.null()?;
            return Ok(Self::default());
        }
        Vec::decode(d, context).map(Self)
    }

    fn nil() -> Option<Self> {
        Some(Self::default())
    }
}

/// The key of a paid compensation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PaidKey {
    #[n(0)]
    pub key: Digest,
    /// The last settled round when it was paid.
    #[n(1)]
    pub round: RoundId,
    /// When it was paid, ms since 1970.
    #[n(2)]
    pub now_ms: u64,
}

/// A line that was paid. The order begins with the round, so the oldest rounds are dropped first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct PaidLine {
    #[n(0)]
    pub(crate) round: RoundId,
    /// The first bytes of the key that the member had.
    #[n(1)]
    pub(crate) node: u64,
    #[n(2)]
    pub(crate) points: Points,
}

impl PaidLine {
    pub(crate) const fn of(line: &Compensation) -> Self {
        Self { round: line.round, node: shorten(line.node), points: line.points }
    }
}

pub(crate) const fn shorten(NodeId([a, b, c, d, e, f, g, h, ..]): NodeId) -> u64 {
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}
