//! Which part of a cluster's past a state knows.
//!
//! A restore without the latest files forks the cluster, and each side then has points that the other lacks. Two balances do not
//! show how many points they share. So each restore stores what every earlier incarnation has added to each account.

use crate::model::access::Attachment;
use crate::model::points::Account;
use crate::model::restore::{Branch, Corrections, Totals};
use crate::{Genesis, LogIndex, State, Term};

/// The most rows that the branches of a state have together: 25 restores of 10,000 accounts.
pub(super) const BRANCH_ROWS: usize = 250_000;

impl Branch {
    const fn log_end(&self) -> LogEnd {
        LogEnd { genesis: self.genesis, index: self.until, term: self.term }
    }
}

/// The last entry of an incarnation's log that a state includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogEnd {
    pub genesis: Genesis,
    pub index: LogIndex,
    /// `None` if a restore did not store it.
    pub term: Option<Term>,
}

impl LogEnd {
    /// Whether this log has all committed entries of the other. As in Raft, the term decides first: a leader that is cut off
    /// appends entries whose indexes the majority uses for other ones.
    ///
    /// The answer can be wrong if a super has run on an old copy of its disk, so [payouts](super::payouts) are compared too.
    pub(super) fn covers(self, other: Self) -> bool {
        if self.genesis != other.genesis {
            return false;
        }
        match (self.term, other.term) {
            (Some(own), Some(theirs)) if own != theirs => own > theirs,
            _ => self.index >= other.index,
        }
    }
}

impl Corrections {
    /// Keeps the larger one of each pair.
    pub(super) fn merge(&mut self, other: &Self) {
        for (&(from, to), points) in &other.0 {
            self.add(from, to, points.minus(self.get(from, to)));
        }
    }
}

/// Each incarnation once, as far as either list knows it. Both lists must begin with the same incarnation.
pub(super) fn merge(mut branches: Vec<Branch>, others: Vec<Branch>) -> Vec<Branch> {
    for other in others {
        match branches.iter_mut().find(|branch| branch.genesis == other.genesis) {
            Some(branch) if other.log_end().covers(branch.log_end()) => *branch = other,
            Some(_) => {}
            None => branches.push(other),
        }
    }
    branches
}

impl State {
    fn stored_branches(&self) -> impl Iterator<Item = &Branch> {
        let rows = self.attachments.values();
        rows.filter_map(|row| if let Attachment::Branch(branch) = &**row { Some(branch) } else { None })
    }

    pub(super) fn log_end(&self) -> LogEnd {
        LogEnd { genesis: self.group.cluster.genesis, index: self.group.applied, term: Some(self.group.term) }
    }

    pub(crate) fn earlier_log_ends(&self) -> impl Iterator<Item = LogEnd> {
        self.stored_branches().map(Branch::log_end)
    }

    /// How far this state includes each incarnation, its own last.
    pub fn log_ends(&self) -> impl Iterator<Item = LogEnd> {
        self.earlier_log_ends().chain([self.log_end()])
    }

    pub(super) fn corrections(&self) -> Corrections {
        let mut rows = self.attachments.values();
        let stored = rows.find_map(|row| if let Attachment::Corrections(it) = &**row { Some(it) } else { None });
        stored.cloned().unwrap_or_default()
    }

    /// The stored branches, and then that of this incarnation. `paid` has the points of this state's payouts.
    pub(super) fn branches(&self, paid: Totals) -> Vec<Branch> {
        let mut added = paid;
        self.members.iter().for_each(|(node, member)| added.add(Account::Earned(*node), member.hot.earned));
        self.ledger.wallets.iter().for_each(|(key, wallet)| added.add(Account::Wallet(*key), wallet.balance));
        self.stored_branches().for_each(|branch| added.subtract_all(&branch.added));
        added.subtract_all(&self.corrections().totals());

        let genesis = self.group.cluster.genesis;
        let until = self.group.applied;
        let own =
            Branch { genesis, until, added, restored_until_ms: self.restored_until_ms(), term: Some(self.group.term) };
        self.stored_branches().cloned().chain([own]).collect()
    }

    /// Whether the branches of both states begin with the same incarnation. They do not if a restore between them stored no
    /// branches: one below feature level 8, or one beyond [`BRANCH_ROWS`].
    pub(super) fn shares_root_with(&self, other: &Self) -> bool {
        let root = |state: &Self| state.stored_branches().next().map_or(state.group.cluster.genesis, |it| it.genesis);
        root(self) == root(other)
    }

    /// Whether this state knows all that `other` knows.
    pub(super) fn includes(&self, other: &Self) -> bool {
        self.ends_after(other) && self.has_payouts_of(other)
    }

    /// Whether a payout shows that the two states have different entries at the same log index.
    pub(super) fn has_split_log_with(&self, other: &Self) -> bool {
        self.ends_after(other) && !self.has_payouts_of(other) || other.ends_after(self) && !other.has_payouts_of(self)
    }

    /// Whether this state's logs reach as far as that of `other`. Without a common root, the times decide.
    fn ends_after(&self, other: &Self) -> bool {
        if self.group.cluster.genesis == other.group.cluster.genesis || self.shares_root_with(other) {
            return self.log_ends().any(|end| end.covers(other.log_end()));
        }
        self.root_knows(other.clock.stamp_ms)
    }

    fn restored_until_ms(&self) -> Option<u64> {
        let report = self.unconfirmed_restore().or(self.confirmed_restore())?;
        Some(report.recovered_until_ms.unwrap_or(report.backup_ms))
    }

    /// Whether the restore that began the first branch knew the cluster's past up to a time. Without a report, no gap is known.
    pub(super) fn root_knows(&self, time_ms: u64) -> bool {
        let until_ms = self.stored_branches().next().map_or(self.restored_until_ms(), |root| root.restored_until_ms);
        until_ms.is_none_or(|until_ms| time_ms <= until_ms)
    }

    /// Whether a restore of `backup` can use this state: both are of one cluster, and this one is not just a part of the backup's past.
    pub fn complements(&self, backup: &Self) -> bool {
        if self.shares_root_with(backup) {
            return self.includes(backup) || !backup.includes(self);
        }
        let is_descendant = self.ancestors().contains(&backup.group.cluster.genesis);
        // Both may come from restores of the same cluster, and this one from the later restore.
        let is_later_branch = self.clock.stamp_ms > backup.clock.stamp_ms
            && self.ancestors().iter().any(|genesis| backup.ancestors().contains(genesis));
        is_descendant || is_later_branch
    }
}
