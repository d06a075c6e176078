//! A payout with its rows, the request that closes it, and its returns.

use core::fmt;
use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use super::address::PayoutAddress;
use super::amounts::{AmountError, Price};
use crate::base::format::pluralize;
use crate::model::members::Member;
use crate::{Digest, Feature, FeatureLevel, LogIndex, MemberNumber, NodeId, Operation, Points, RoundId};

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
    /// See [`rows_digest`](crate::rules::points::payout::rows_digest).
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

    /// The number of rows that are not returned, and their points.
    pub fn net_share(&self) -> Share {
        let returned = self.returned_share();
        Share {
            members: self.paid.members.saturating_sub(returned.members),
            points: self.paid.points.minus(returned.points),
        }
    }

    /// The number of returned rows, and their points.
    pub fn returned_share(&self) -> Share {
        self.returned.as_ref().map_or_else(Share::default, |returned| returned.share)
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
    pub(crate) fn add(&mut self, points: Points) {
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

impl Member {
    /// Where its points are paid out; `None` if payouts leave it out.
    pub fn payout_address(&self) -> Option<&PayoutAddress> {
        self.profile.owner()?.payout_address.as_ref()
    }
}

/// Tells which absent members must stay for a payout. Their removal would move their points to a wallet, which no payout
/// covers.
#[derive(Clone, Copy)]
pub(crate) struct PayoutWait {
    pub(crate) level: FeatureLevel,
    pub(crate) last_payout: RoundId,
    /// See [`State::least_payable`](crate::State::least_payable); that of the last payout. Under a budget it may be too high, because the summary does not
    /// tell the points below the minimum from those that were worth 0.
    pub(crate) least_payable: Points,
    pub(crate) longest_rounds: u64,
    pub(crate) makes_payouts: bool,
    pub(crate) needs_ethereum: bool,
    pub(crate) needs_space: bool,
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

/// The terms of a payout that is to be closed.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct PayoutRequest {
    #[n(0)]
    pub name: String,
    /// The members of an address with fewer points keep them.
    #[n(1)]
    pub minimum: u64,
    #[n(2)]
    pub price: Option<Price>,
    /// `None` pays all earned points.
    #[n(3)]
    pub until: Option<CutOff>,
    /// The [`State::payout_digest`](crate::State::payout_digest) of the preview that the operator confirmed.
    #[n(4)]
    pub digest: Option<Digest>,
    /// The last payout in the payer's own books, or [`NO_PAYOUT`](crate::rules::points::payout::NO_PAYOUT).
    #[n(5)]
    pub after: Option<String>,
}

impl PayoutRequest {
    pub fn new(name: &str, minimum: u64) -> Self {
        Self { name: name.into(), minimum, ..Self::default() }
    }

    /// The operation with the lowest feature level that has these terms.
    pub fn into_operation(self) -> Operation {
        match self {
            Self { name, minimum, price: None, until: None, digest: None, after: None } => {
                Operation::ClosePayout { name, minimum }
            }
            request => Operation::ClosePayoutWith(Box::new(request)),
        }
    }
}

/// The end of a payout's period. The state has only the present balances, so the proposing super computes from history which
/// part of each is older. Wrong limits could delay points or pay them early, but never pay them twice.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CutOff {
    /// Ms since 1970.
    #[n(0)]
    pub time_ms: u64,
    /// The number of payouts when the limits were computed. Another payout makes them wrong.
    #[n(1)]
    pub(crate) payouts: u32,
    /// For each member with a limit, the distance from the previous member's number, and the limit.
    #[n(2)]
    pub(crate) limits: Vec<(u32, Points)>,
}

impl CutOff {
    /// A member's limit is its earned points less its income since `time_ms`. A member without one gets nothing.
    pub fn new(time_ms: u64, payouts: u32, limits: impl IntoIterator<Item = (MemberNumber, Points)>) -> Self {
        let sorted: BTreeMap<_, _> = limits.into_iter().filter(|(_, limit)| *limit > Points::ZERO).collect();
        let mut previous = 0;
        let step =
            |(number, limit): (MemberNumber, Points)| (number.0 - core::mem::replace(&mut previous, number.0), limit);
        Self { time_ms, payouts, limits: sorted.into_iter().map(step).collect() }
    }

    pub(crate) fn limits(&self) -> BTreeMap<MemberNumber, Points> {
        let mut number = 0_u32;
        let limit = |&(distance, limit): &(u32, Points)| {
            number = number.saturating_add(distance);
            (MemberNumber(number), limit)
        };
        self.limits.iter().map(limit).collect()
    }
}

/// The returned rows of a payout.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Returned {
    #[n(0)]
    pub share: Share,
    /// One bit for each position, the lowest bit first.
    #[cbor(n(1), with = "minicbor::bytes")]
    positions: Vec<u8>,
    /// See [`Payout::returned_after`].
    #[n(2)]
    pub(crate) after: Option<u32>,
}

impl Returned {
    pub(crate) fn contains(&self, position: usize) -> bool {
        self.positions.get(position / 8).is_some_and(|byte| byte & (1 << (position % 8)) != 0)
    }

    pub(crate) fn add(&mut self, position: usize, points: Points) {
        self.positions.resize(self.positions.len().max(position / 8 + 1), 0);
        if let Some(byte) = self.positions.get_mut(position / 8) {
            *byte |= 1 << (position % 8);
        }
        self.share.add(points);
    }
}
