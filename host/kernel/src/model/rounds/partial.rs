//! The signed observations of one super in one round.

use minicbor::{Decode, Encode};

use super::{Bits, Indexed, OpenRound};
use crate::base::cbor::{Codec as _, impl_codec};
use crate::model::checks::PartialChecks;
use crate::model::members::ReadingColumns;
use crate::{Digest, FeatureLevel, NodeId, Seat, Signature};

/// The observations of one super in one round: the signed payload `partial+cbor`. Bits and lists are in the order of
/// the queue after the settlement of `base`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PartialReport {
    /// `id#genesis`.
    #[n(0)]
    pub cluster: String,
    /// The round, its term and base.
    #[n(1)]
    pub open: OpenRound,
    /// The super's seat.
    #[n(2)]
    pub seat: Seat,
    /// Members with a ping that counts, answered or not. A member that had no stream at one of its two pings is left
    /// out, unless it missed the other.
    #[n(3)]
    pub pinged: Bits,
    /// Members of `pinged` that answered all of these pings in time.
    #[n(4)]
    pub answered: Bits,
    /// Members whose result does not count, for example because this super was delayed or had refused the connection.
    #[n(5)]
    pub void: Bits,
    /// Fact bits of members that have any. Absent and missed are not included, because they follow from the bitmaps.
    #[n(6)]
    pub facts: Vec<Indexed<u16>>,
    /// Lowest round trip to each member, as an [`rtt_code`]; 0 = none.
    #[n(7)]
    pub rtt: Vec<u16>,
    /// `data` of the last pong, if it is not 0.
    #[n(8)]
    pub data: Vec<Indexed<u64>>,
    /// `address` of the last pong, if it differs from the one in the state.
    #[n(9)]
    pub addresses: Vec<Indexed<String>>,
    /// Members that asked to return from a suspension.
    #[n(10)]
    pub return_requests: Bits,
    /// The worst delay of this super, ms. Earlier delays are included until a settled report contains them.
    #[n(11)]
    pub lag_ms: u64,
    /// When this super began to accept followers, ms since 1970. This value also changes when the super reaches its
    /// followers again after a network failure. A new value begins a grace period.
    #[n(12)]
    pub open_since_ms: u64,
    /// Whether this super accepted followers during the whole round. If not, its report cannot make a member absent.
    #[n(13)]
    pub open_all_round: bool,
    /// Handshakes that this super refused because of load.
    #[n(14)]
    pub refused: u32,
    /// The secret from which its schedule was derived.
    #[cbor(n(15), with = "minicbor::bytes")]
    pub secret: [u8; 16],
    /// Time over which followers spread their reconnects after losing a super, ms. A grace period lasts at least twice
    /// as long.
    #[n(16)]
    pub spread_ms: u64,
    /// The highest feature level that this super supports.
    #[n(17)]
    pub level: FeatureLevel,
    /// Digest of points, standings and wallets in this super's state after the settlement of `open.base`. `None` if a
    /// later settlement is applied, or if the cluster's feature level is below 1.
    #[n(18)]
    pub holdings_digest: Option<Digest>,
    /// The results of its checks; `None` if it ran none.
    #[n(19)]
    pub checks: Option<PartialChecks>,
    /// The readings of each member's last pong, for the names that applied when the walk began.
    #[n(20)]
    pub readings: ReadingColumns,
}

/// Distance between the [`rtt_code`]s that supers report. That leaves 32 steps for each doubling of the time,
/// and steps of 64 µs below 4 ms.
const CODE_STEP: u16 = 64;

impl PartialReport {
    /// Rounds round trips and durations of checks, by at most 1.6 % above 2 ms. Finer differences are only jitter, and
    /// history would store them for every member.
    pub fn coarsen_times(&mut self) {
        let durations = self.checks.iter_mut().flat_map(|checks| &mut checks.columns.durations);
        for code in self.rtt.iter_mut().chain(durations).filter(|code| **code != 0) {
            *code = (code.saturating_add(CODE_STEP / 2) / CODE_STEP).max(1) * CODE_STEP;
        }
    }

    /// The bytes that are signed.
    pub fn payload(&self) -> Vec<u8> {
        self.to_cbor()
    }
}

impl_codec!(PartialReport);
// History stores the reports of a settlement in this form.
impl_codec!(Vec<Option<PartialReport>>);

/// A partial report as it is sent: the signed bytes and their signer. DSSE, payload type
/// [`PARTIAL_TYPE`](crate::base::envelope::PARTIAL_TYPE).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SignedPartialReport {
    /// The super's key.
    #[n(0)]
    pub signer: NodeId,
    /// CBOR of a [`PartialReport`].
    #[cbor(n(1), with = "minicbor::bytes")]
    pub payload: Vec<u8>,
    /// Signature over the pre-authentication encoding of the payload.
    #[n(2)]
    pub signature: Signature,
}

/// Encodes a round trip on a log scale, with 5 bits of exponent and 11 of mantissa. So 16 bits hold 1 µs to over an
/// hour within 0.05 %. Codes have the same order as times.
pub const fn rtt_code(us: u32) -> u16 {
    let us = if us == 0 { 1 } else { us };
    if us < 1 << 12 {
        return us as u16;
    }
    let exponent = 31 - us.leading_zeros() - 11;
    let mantissa = us >> exponent;
    ((exponent << 11) + mantissa) as u16
}

/// The round trip of a code, µs.
pub const fn rtt_us(code: u16) -> u32 {
    let code = code as u32;
    if code < 1 << 12 {
        return code;
    }
    let exponent = (code >> 11) - 1;
    let mantissa = (code & 0x7ff) | 0x800;
    mantissa << exponent
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observe::rounds::fixture::partial_from;

    #[test]
    fn coarse_times_keep_their_order_and_stay_close() {
        let times_us = (1..20_000).chain((20_000..2_000_000_000).step_by(999_983));
        let rtt = times_us.clone().map(rtt_code).chain([0]).collect();
        let mut partial = PartialReport { rtt, ..partial_from(0, "s") };

        partial.coarsen_times();
        assert_eq!(partial.rtt.pop(), Some(0), "no round trip");
        assert!(partial.rtt.is_sorted() && partial.rtt.iter().all(|code| *code != 0 && code % CODE_STEP == 0));
        for (us, code) in times_us.zip(partial.rtt).skip(31) {
            assert!(rtt_us(code).abs_diff(us) <= (us / 64).max(32), "{us}");
        }
    }

    #[test]
    fn round_trip_codes_keep_order_and_three_digits() {
        let mut last = 0;
        for us in (1..20_000).chain((20_000..2_000_000_000).step_by(999_983)) {
            let code = rtt_code(us);
            assert!(code >= last, "{us}");
            last = code;
            let back = rtt_us(code);
            assert!(back <= us && us - back <= us / 2_048, "{us} {back}");
        }
        assert_eq!(rtt_code(0), 1, "0 is reserved for none");
    }
}
