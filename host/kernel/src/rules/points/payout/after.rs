//! A close names the last payout in the payer's own books.
//!
//! Supers that start from an old copy of their disks cannot know which payouts they have lost, and would pay those points
//! again. The payer does know, so the cluster closes a payout only if both agree on the one before it.

use crate::model::points::{PayoutError, PayoutRequest};
use crate::{Feature, Rejection, State};

/// What a payer names before the first payout.
pub const NO_PAYOUT: &str = "none";
/// The most payouts that a refusal names.
const NAMED_PAYOUTS: usize = 20;

impl State {
    /// Checks that a new payout may follow the one that its payer has named.
    pub fn check_after(&self, after: &str) -> Result<(), PayoutError> {
        // A hold has more exact advice for the same loss.
        self.check_hold()?;

        // Stored data can have a payout that is called `none`.
        let known = match self.payout(after) {
            Some(payout) => payout.number,
            None if after.eq_ignore_ascii_case(NO_PAYOUT) => 0,
            None => return Err(PayoutError::AfterUnknown(after.into())),
        };

        let later = self.ledger.payouts.values().filter(|payout| payout.number > known);
        match later.clone().count() as u32 {
            0 => Ok(()),
            count => {
                let later = later.take(NAMED_PAYOUTS).map(|payout| payout.name.clone()).collect();
                Err(PayoutError::AfterOutdated { later, count })
            }
        }
    }

    pub(super) fn require_after(&self, request: &PayoutRequest) -> Result<(), Rejection> {
        if !self.has(Feature::SafeDefaults) {
            return Ok(());
        }
        if request.name.eq_ignore_ascii_case(NO_PAYOUT) {
            let what = format!("the name: `{NO_PAYOUT}` stands for no payout; choose another one, such as `2027-01`");
            return Err(Rejection::malformed(what));
        }

        let after = request.after.as_deref().ok_or(Rejection::Payout(PayoutError::AfterMissing))?;
        self.check_after(after).map_err(Rejection::Payout)
    }

    /// The request of a payer whose books agree with this state. That skips the check, so it is only for closes that nobody
    /// pays, such as previews and simulations.
    pub fn assume_same_books(&self, request: PayoutRequest) -> PayoutRequest {
        let last = self.ledger.payouts.values().next_back().map_or(NO_PAYOUT, |payout| &payout.name);
        PayoutRequest { after: self.has(Feature::SafeDefaults).then(|| last.into()), ..request }
    }
}
