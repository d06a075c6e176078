//! Balances, and which points wait for a payout.

use crate::base::limits::PAYOUT_WAIT_DAYS;
use crate::model::members::Member;
use crate::model::points::payout::PayoutWait;
use crate::model::points::{Account, Payout, PayoutAddress, Price};
use crate::{Feature, LedgerLine, LineKind, LogIndex, NodeId, Points, RoundId, State};

impl State {
    /// A line of the ledger at the last settled round.
    pub(crate) fn ledger_line(
        &self,
        kind: LineKind,
        from: Account,
        to: Account,
        points: Points,
        now_ms: u64,
    ) -> LedgerLine {
        LedgerLine {
            index: LogIndex(0),
            part: 0,
            round: self.rounds.settled,
            kind,
            from,
            to,
            points,
            policy: None,
            reason: String::new(),
            now_ms,
        }
    }

    /// The sum of all accounts: zero, always.
    pub fn sum(&self) -> i128 {
        let earned: i128 = self.members.values().map(|m| i128::from(m.hot.earned.0)).sum();
        let wallets: i128 = self.ledger.wallets.values().map(|w| i128::from(w.balance.0)).sum();
        i128::from(self.ledger.treasury.0) + earned + wallets + i128::from(self.paid_points().0)
    }

    /// The balance of [`Account::Paid`].
    pub fn paid_points(&self) -> Points {
        let add = |sum: Points, payout: &Payout| sum.plus(payout.net_share().points);
        self.ledger.payouts.values().fold(Points::ZERO, add)
    }

    /// Whether the operator has closed a payout, or chosen a form of addresses for them.
    pub fn makes_payouts(&self) -> bool {
        !self.ledger.payouts.is_empty() || self.needs_ethereum()
    }

    /// Whether payout addresses must be those of Ethereum.
    pub fn needs_ethereum(&self) -> bool {
        self.has(Feature::PayoutAddressSettings) && self.settings.active.payout_addresses == 1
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
        let settings = &self.settings.active;
        let last = self.ledger.payouts.values().next_back();
        PayoutWait {
            level: self.settings.level,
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

    /// An address with fewer points keeps them, because their amount would be rounded down to 0. A budget is shared by `total`
    /// points.
    pub(crate) fn least_payable(&self, price: Option<&Price>, total: Points) -> Points {
        let price = price.filter(|_| self.has(Feature::SafeDefaults));
        price.and_then(|price| price.points_of_one_unit(total.0.unsigned_abs())).map_or(Points::ZERO, Points)
    }

    /// The points in the wallet of a key.
    pub fn wallet_balance(&self, key: &NodeId) -> Points {
        self.ledger.wallets.get(key).map_or(Points::ZERO, |wallet| wallet.balance)
    }

    /// Whether the owner has retired this key, even if its member is removed.
    pub fn is_retired(&self, node: &NodeId) -> bool {
        match self.members.get(node) {
            Some(member) => member.retirement().is_some(),
            None => self.ledger.wallets.get(node).is_some_and(|wallet| wallet.retired_ms.is_some()),
        }
    }
}
