//! Payouts: an operator moves the earned points of members to the account `paid`, and pays for them outside of pingward. See
//! `protocol.md#payouts`.
//!
//! The state has a summary of each payout permanently, so a name is closed only once. The rows are too many for the state. The
//! store keeps them, and the summary has their digest.
//!
//! Invariant: each earned point is in at most one row that is not returned.

use core::fmt;

use minicbor::{Decode, Encode};

use crate::base::format::pluralize;
use crate::base::hasher::Hasher;
use crate::base::limits::{PAYOUT_NAME_CHARS, PAYOUT_WAIT_DAYS};
use crate::members::Member;
use crate::points::address::PayoutAddress;
use crate::points::amounts::{AmountError, Price};
use crate::{Digest, Feature, FeatureLevel, LogIndex, NodeId, Points, Rejection, RoundId, State};

mod after;
mod close;
pub mod coverage;
pub mod last_paid;
mod requested;
mod returns;
mod waiting;

pub use after::NO_PAYOUT;
pub(crate) use close::points_before;
pub use close::{CutOff, PayoutPlan, PayoutRequest};
pub use returns::Returned;

/// The summary of a payout.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Payout {
    /// Counts the payouts of a cluster, from 1.
    #[n(0)]
    pub number: u32,
    #[n(1)]
    pub name: String,
    /// Log index of the command that closed it; 0 in a preview.
    #[n(2)]
    pub index: LogIndex,
    /// The last settled round when it was closed.
    #[n(3)]
    pub round: RoundId,
    /// When it was closed, ms since 1970.
    #[n(4)]
    pub time_ms: u64,
    /// The members of an address with fewer points kept them.
    #[n(5)]
    pub minimum: Points,
    /// The number of its rows, and their points. Returned rows count too.
    #[n(6)]
    pub paid: Share,
    /// The members that kept their points because they have no address.
    #[n(7)]
    pub without_address: Share,
    /// The members that kept their points because they have too few for the minimum, or for any amount at the price.
    #[n(8)]
    pub below_minimum: Share,
    /// The members that kept their points because they are expelled.
    #[n(9)]
    pub expelled: Share,
    /// See [`rows_digest`].
    #[n(10)]
    pub digest: Digest,
    /// It pays only points that were earned before this time, ms since 1970; `None` = all.
    #[n(11)]
    pub until_ms: Option<u64>,
    /// `None` if the operator named none.
    #[n(12)]
    pub price: Option<Price>,
    /// `None` until a row is returned.
    #[n(13)]
    pub returned: Option<Returned>,
}

impl Payout {
    /// The units that one of its rows is worth; `None` without a price. Only the amount of an address is rounded down, so a
    /// row gets what it adds to that amount.
    pub fn amount_of(&self, row: &PayoutRow) -> Option<u128> {
        let price = self.price.as_ref()?;
        let before = row.points_before.unwrap_or(Points::ZERO);
        let amount = |points: Points| price.amount(points.0.unsigned_abs(), self.paid.points.0.unsigned_abs()).ok();
        amount(before.plus(row.points))?.checked_sub(amount(before)?)
    }

    /// What some of its rows are worth together, in decimal tokens; `None` without a price.
    pub fn amount_text<'a>(&self, rows: impl IntoIterator<Item = &'a PayoutRow>) -> Option<String> {
        let units = rows.into_iter().try_fold(0_u128, |sum, row| sum.checked_add(self.amount_of(row)?))?;
        Some(self.price.as_ref()?.decimals.format(units))
    }

    /// The end of its period, ms since 1970.
    pub fn end_ms(&self) -> u64 {
        self.until_ms.unwrap_or(self.time_ms)
    }
}

/// Why a payout cannot be closed or returned.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum PayoutError {
    /// The payout would not be the one of the preview.
    #[n(0)]
    Changed,
    /// No payout has the name.
    #[n(1)]
    Unknown,
    /// The period has not ended.
    #[n(2)]
    FutureCutOff {
        /// The cluster's time, ms since 1970.
        #[n(0)]
        now_ms: u64,
    },
    #[n(3)]
    Price(#[n(0)] AmountError),
    /// The rows to return cannot be those of the payout.
    #[n(4)]
    WrongRows,
    /// The close does not name the last payout in the payer's books.
    #[n(5)]
    AfterMissing,
    /// The payer knows a payout with this name, and the cluster does not.
    #[n(6)]
    AfterUnknown(#[n(0)] String),
    /// The cluster has payouts after the last one that the payer knows.
    #[n(7)]
    AfterOutdated {
        /// The names of the first ones, oldest first.
        #[n(0)]
        later: Vec<String>,
        /// The number of all of them.
        #[n(1)]
        count: u32,
    },
    /// The backup may lack a payout of the same points.
    #[n(230)]
    UnconfirmedRestore,
    /// A validator has checked rounds that the cluster lacks, and that may have paid the same points.
    #[n(231)]
    MissingRounds,
}

impl fmt::Display for PayoutError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Changed => f.write_str(
                "an address, a claim, an expulsion, a compensation or another payout has changed this payout since its \
                 preview; nothing was closed",
            ),
            Self::Unknown => f.write_str("no payout has this name"),
            Self::FutureCutOff { .. } => f.write_str("the period of this payout has not ended yet"),
            Self::Price(error) => write!(f, "the price: {error}"),
            Self::UnconfirmedRestore => {
                f.write_str("the cluster was restored from a backup, and closes no payout until an admin confirms that")
            }
            Self::MissingRounds => f.write_str(
                "a validator knows history that this cluster lacks, so these points may be paid already; no payout closes \
                 until the cluster is restored",
            ),
            Self::WrongRows => f.write_str("these are not the rows of the payout; nothing was returned"),
            Self::AfterMissing => f.write_str("a close must name the last payout in your own books; nothing was closed"),
            Self::AfterUnknown(name) => write!(
                f,
                "the cluster has no payout {name}; unless that name is mistyped, the cluster may have lost the payout, and \
                 would pay its points again; nothing was closed"
            ),
            Self::AfterOutdated { later, count } => {
                let more = if later.len() < *count as usize { " and others" } else { "" };
                let payouts = pluralize(count, "later payout", "later payouts");
                write!(f, "the cluster has {payouts}: {}{more}; nothing was closed", later.join(", "))
            }
        }
    }
}

/// A number of members, and their earned points together. Members without points are not counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Share {
    #[n(0)]
    pub members: u32,
    #[n(1)]
    pub points: Points,
}

impl Share {
    fn add(&mut self, points: Points) {
        (self.members, self.points) = (self.members.saturating_add(1), self.points.plus(points));
    }

    /// The text for the change log.
    pub(crate) fn describe(self) -> String {
        format!("{} to {}", pluralize(&self.points, "point", "points"), pluralize(&self.members, "member", "members"))
    }
}

/// What one member got in a payout. The rows of a payout are in ascending order of key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PayoutRow {
    #[n(0)]
    pub node: NodeId,
    /// The member's name at that time; may be empty.
    #[n(1)]
    pub name: String,
    /// Its owner key at that time.
    #[n(2)]
    pub owner: Option<NodeId>,
    #[n(3)]
    pub address: PayoutAddress,
    /// Above zero.
    #[n(4)]
    pub points: Points,
    /// In a payout with a price, the points of the earlier rows with this address, if there are any. They follow from the
    /// rows, and are stored so that [`Payout::amount_of`] needs only one row.
    #[n(5)]
    pub points_before: Option<Points>,
}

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
    Err(Rejection::Malformed { what })
}

impl Member {
    /// Where its points are paid out; `None` if payouts leave it out.
    pub fn payout_address(&self) -> Option<&PayoutAddress> {
        self.profile.owner()?.payout_address.as_ref()
    }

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

    /// The value for [`LastClaim::total`](crate::members::LastClaim::total). Claims are stored apart, and not payouts, so
    /// that a payout need not rewrite the profiles of all members.
    pub(crate) fn total_of_claims(&self, level: FeatureLevel) -> Option<Points> {
        level.has(Feature::ClaimTotals).then(|| self.claimed().minus(self.claimed_at_retirement()))
    }

    /// Stores the total of its claims, so that a later payout does not count as one. Returns whether the profile changed.
    fn store_claimed(&mut self, level: FeatureLevel) -> bool {
        let Some(stored) = self.profile.claim.as_ref().map(|last| last.total) else { return false };
        let total = self.total_of_claims(level);
        if stored != total {
            self.profile.claim.iter_mut().for_each(|last| last.total = total);
        }
        stored != total
    }
}

/// Tells which absent members must stay for a payout. Their removal would move their points to a wallet, which no payout
/// covers.
#[derive(Clone, Copy)]
pub(crate) struct PayoutWait {
    level: FeatureLevel,
    last_payout: RoundId,
    /// See [`State::least_payable`]; that of the last payout. Under a budget it may be too high, because the summary does not
    /// tell the points below the minimum from those that were worth 0.
    least_payable: Points,
    longest_rounds: u64,
    makes_payouts: bool,
    needs_ethereum: bool,
    needs_space: bool,
}

impl PayoutWait {
    /// Whether the cluster must not forget the member. It cannot know that a first payout will never come; an operator can.
    pub(crate) fn keeps(self, member: &Member, settled: RoundId) -> bool {
        let has_points = self.level.has(Feature::SafeDefaults) && member.hot.earned > Points::ZERO;
        has_points && self.may_wait(member, settled) || self.holds(member, settled)
    }

    /// An address, a higher price or the first payout may never come. Keys cost nothing, so members that wait for one of
    /// them could fill the table.
    fn may_wait(self, member: &Member, settled: RoundId) -> bool {
        !self.needs_space || member.rounds_absent(settled) <= self.longest_rounds
    }

    /// Whether not even an operator may remove the member.
    pub(crate) fn holds(self, member: &Member, settled: RoundId) -> bool {
        if member.hot.earned <= Points::ZERO {
            return false;
        }

        let address = member.payout_address();
        if !self.level.has(Feature::PointsAwaitPayout) {
            let is_recent = member.rounds_absent(settled) <= self.longest_rounds;
            return address.is_some() && self.last_payout < member.hot.left_at && is_recent;
        }

        let was_too_small = member.hot.left_at <= self.last_payout && member.hot.earned < self.least_payable;
        let is_payable = address.is_some_and(|address| address.is_accepted(self.needs_ethereum)) && !was_too_small;
        match (is_payable, self.makes_payouts) {
            (true, true) => true,
            (false, false) => false,
            (true, false) | (false, true) => self.may_wait(member, settled),
        }
    }
}

impl State {
    /// The payout with a name. Capitals make no difference, so that a name that is typed in another way is not closed again.
    pub fn payout(&self, name: &str) -> Option<&Payout> {
        self.payouts.values().rev().find(|payout| payout.name.eq_ignore_ascii_case(name))
    }

    /// The balance of [`Account::Paid`](crate::points::ledger::Account::Paid).
    pub fn paid_points(&self) -> Points {
        let add = |sum: Points, payout: &Payout| sum.plus(payout.net_share().points);
        self.payouts.values().fold(Points::ZERO, add)
    }

    /// Whether the operator has closed a payout, or chosen a form of addresses for them.
    pub fn makes_payouts(&self) -> bool {
        !self.payouts.is_empty() || self.needs_ethereum()
    }

    /// Whether payout addresses must be those of Ethereum.
    pub fn needs_ethereum(&self) -> bool {
        self.has(Feature::PayoutAddressSettings) && self.meta.settings.payout_addresses == 1
    }

    /// The address of a member, unless it was set before the network required another form.
    pub fn accepted_address<'a>(&self, member: &'a Member) -> Option<&'a PayoutAddress> {
        member.payout_address().filter(|address| address.is_accepted(self.needs_ethereum()))
    }

    /// Whether a retirement leaves the member's points for a payout, instead of moving them to a wallet.
    pub fn keeps_points_at_retirement(&self, member: &Member) -> bool {
        self.has(Feature::SafeDefaults)
            || member.payout_address().is_some()
            || self.has(Feature::PointsAwaitPayout) && self.makes_payouts()
    }

    pub(crate) fn payout_wait(&self) -> PayoutWait {
        let settings = &self.meta.settings;
        let last = self.payouts.values().next_back();
        PayoutWait {
            level: self.meta.level,
            last_payout: last.map_or(RoundId(0), |payout| payout.round),
            least_payable: last.map_or(Points::ZERO, |payout| {
                self.least_payable(payout.price.as_ref(), payout.paid.points.plus(payout.below_minimum.points))
            }),
            longest_rounds: settings.rounds_in_days(PAYOUT_WAIT_DAYS),
            makes_payouts: self.makes_payouts(),
            needs_ethereum: self.needs_ethereum(),
            needs_space: 4 * self.members.len() as u64 >= 3 * settings.known_members(),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
