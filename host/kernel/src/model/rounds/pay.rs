//! What the state remembers to notice that the pay has stopped, or that many members lose points.

use minicbor::{Decode, Encode};

use crate::{Digest, Points, RoundId};

/// The shortest pause that is a stop, in rounds.
pub(crate) const STOP_ROUNDS: u64 = 6;
/// A pause is no longer recent after this many rounds with pay.
const RECENT_PAYMENTS: u8 = 16;

/// The rounds in which one policy took more points than it paid, from more members than the guardrails would let it ban.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LargeDeductions {
    #[n(0)]
    pub policy: Digest,
    #[n(1)]
    pub first_round: RoundId,
    #[n(2)]
    pub last_round: RoundId,
    /// The points that it took in these rounds.
    #[n(3)]
    pub points: Points,
    /// Most members that lost points in one of them.
    #[n(4)]
    pub members: u64,
}

/// Pauses count only the rounds in which a member could have been paid.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PayFlow {
    /// Rounds since the last pay.
    #[n(0)]
    pub(crate) pause: u64,
    /// The longest recent pause that has ended.
    #[n(1)]
    usual_pause: u64,
    /// Rounds with pay since that pause.
    #[n(2)]
    payments: u8,
    /// `false` before the first pay, and after an operator has accepted the current pause.
    #[n(3)]
    pub(crate) is_expected: bool,
}

impl PayFlow {
    pub(crate) fn after_pay(self) -> Self {
        let is_usual = self.pause >= self.usual_pause || self.payments >= RECENT_PAYMENTS;
        let (usual_pause, payments) = if is_usual { (self.pause, 0) } else { (self.usual_pause, self.payments + 1) };
        Self { pause: 0, usual_pause, payments, is_expected: true }
    }

    pub(crate) fn has_stopped(self) -> bool {
        self.is_expected && self.pause >= STOP_ROUNDS && self.pause / 2 > self.usual_pause
    }
}
