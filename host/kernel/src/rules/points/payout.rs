//! Payouts: an operator moves the earned points of members to the account `paid`, and pays for them outside of pingward. See
//! `protocol.md#payouts`.
//!
//! The state has a summary of each payout permanently, so a name is closed only once. The rows are too many for the state. The
//! store keeps them, and the summary has their digest.
//!
//! Invariant: each earned point is in at most one row that is not returned.

use crate::base::hasher::Hasher;
use crate::base::limits::PAYOUT_NAME_CHARS;
use crate::model::members::Member;
use crate::model::points::{Payout, PayoutRow};
use crate::{Digest, Feature, FeatureLevel, Points, Rejection, State};

mod after;
mod close;
pub mod coverage;
pub mod last_paid;
mod requested;
mod returns;
mod waiting;

pub use after::NO_PAYOUT;
pub use close::PayoutPlan;
pub(crate) use close::points_before;

/// SHA-256 over the rows. Each one adds its key, its owner key or else 32 zeros, its points in 8 bytes, and then its address
/// and its name, each after its length in 4 bytes. Numbers are big endian.
pub fn rows_digest<'a>(rows: impl IntoIterator<Item = &'a PayoutRow>) -> Digest {
    let mut hasher = Hasher::default();
    let mut bytes = Vec::new();
    for row in rows {
        bytes.clear();
        bytes.extend_from_slice(&row.node.0);
        bytes.extend_from_slice(&row.owner.map_or([0; 32], |owner| owner.0));
        bytes.extend_from_slice(&row.points.0.to_be_bytes());
        for text in [row.address.as_str(), &row.name] {
            bytes.extend_from_slice(&(text.len() as u32).to_be_bytes());
            bytes.extend_from_slice(text.as_bytes());
        }
        hasher.update(&bytes);
    }
    hasher.finish()
}

/// Checks the name of a payout, which is also part of addresses and of the names of files.
pub fn check_name(name: &str) -> Result<(), Rejection> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if name.len() <= PAYOUT_NAME_CHARS
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(is_allowed)
    {
        return Ok(());
    }

    let what = format!(
        "the name: use 1 to {PAYOUT_NAME_CHARS} ASCII letters, digits, `-`, `_` or `.`, and begin with a letter or digit, \
         as in `2027-01`"
    );
    Err(Rejection::malformed(what))
}

impl Member {
    /// The points that it has moved to wallets. If it had both claims and payouts below feature level 6, those payouts
    /// count as claimed.
    pub fn claimed(&self) -> Points {
        let by_claims = self.profile.claim.as_ref().map_or(Points::ZERO, |last| last.total.unwrap_or(self.hot.claimed));
        by_claims.plus(self.claimed_at_retirement()).min(self.hot.claimed)
    }

    /// The points that payouts have taken from it and not returned.
    pub fn paid_out(&self) -> Points {
        self.hot.claimed.minus(self.claimed())
    }

    fn claimed_at_retirement(&self) -> Points {
        self.retirement().map_or(Points::ZERO, |retirement| retirement.paid)
    }

    /// The value for [`LastClaim::total`](crate::model::members::LastClaim::total). Claims are stored apart, and not payouts, so
    /// that a payout need not rewrite the profiles of all members.
    pub(crate) fn total_of_claims(&self, level: FeatureLevel) -> Option<Points> {
        level.has(Feature::ClaimTotals).then(|| self.claimed().minus(self.claimed_at_retirement()))
    }

    /// Stores the total of its claims, so that a later payout does not count as one.
    fn store_claimed(&mut self, level: FeatureLevel) {
        let Some(stored) = self.profile.claim.as_ref().map(|last| last.total) else { return };
        let total = self.total_of_claims(level);
        if stored != total {
            self.profile.claim.iter_mut().for_each(|last| last.total = total);
        }
    }
}

impl State {
    /// The payout with a name. Capitals make no difference, so that a name that is typed in another way is not closed again.
    pub fn payout(&self, name: &str) -> Option<&Payout> {
        self.ledger.payouts.values().rev().find(|payout| payout.name.eq_ignore_ascii_case(name))
    }
}

#[cfg(test)]
pub(crate) mod tests;
