//! Which payouts two states of a cluster share.
//!
//! Log positions cannot tell. A super that starts from an old copy of its disk uses the same terms and indexes for other entries.

use std::collections::BTreeSet;

use crate::base::hasher::Hasher;
use crate::base::limits::PAYOUT_NAME_CHARS;
use crate::model::points::Payout;
use crate::{Digest, State};

impl Payout {
    /// The name that a payout gets if the other side of a fork has closed other rows under its name.
    pub(super) fn second_name(&self) -> String {
        let [a, b, c, ..] = self.digest.0;
        let suffix = format!("-{a:02x}{b:02x}{c:02x}");
        let name = self.name.strip_suffix(&suffix).unwrap_or(&self.name);
        name.chars().take(PAYOUT_NAME_CHARS - suffix.len()).chain(suffix.chars()).collect()
    }

    /// Covers the rows and the name. A restore keeps it, although it may give the payout another number or its second name.
    fn fingerprint(&self) -> Digest {
        let mut hasher = Hasher::default();
        hasher.update(self.digest.0);
        hasher.update(self.second_name().to_ascii_lowercase().as_bytes());
        hasher.finish()
    }
}

impl State {
    /// This state's copy of a payout of another state.
    pub fn same_payout(&self, payout: &Payout) -> Option<&Payout> {
        // The digest comes first only to save hashing.
        self.ledger
            .payouts
            .values()
            .find(|own| own.digest == payout.digest && own.fingerprint() == payout.fingerprint())
    }

    /// What another state needs to know for [`Self::payouts_outside`].
    pub fn payout_fingerprints(&self) -> BTreeSet<Digest> {
        self.ledger.payouts.values().map(Payout::fingerprint).collect()
    }

    /// The payouts that a state with these fingerprints lacks, the oldest first.
    pub fn payouts_outside<'a>(&'a self, fingerprints: &'a BTreeSet<Digest>) -> impl Iterator<Item = &'a Payout> {
        self.ledger.payouts.values().filter(|payout| !fingerprints.contains(&payout.fingerprint()))
    }

    pub(super) fn has_payouts_of(&self, other: &Self) -> bool {
        other.payouts_outside(&self.payout_fingerprints()).next().is_none()
    }

    /// Whether this state has a payout that `backup` lacks, and lacks a part of `backup`. The payout may then have paid the same
    /// points as one of the backup, so a restore merges the two states only on request.
    pub fn has_paid_beside(&self, backup: &Self) -> bool {
        !backup.has_payouts_of(self) && !self.includes(backup)
    }
}

#[cfg(test)]
mod tests {
    use crate::model::access::signed::tests::id;
    use crate::rules::points::payout::tests::{close, with_address};
    use crate::transcripts::world::World;

    /// Two sides of one incarnation. The first has closed `march`, and the second has the longer log.
    fn fork() -> (World, World) {
        let mut paid = with_address();
        let mut old_disk = paid.clone();
        close(&mut paid, "march");
        old_disk.settle_rounds(5);
        (paid, old_disk)
    }

    #[test]
    fn a_longer_log_does_not_include_a_payout_of_the_other_side() {
        let (paid, old_disk) = fork();
        assert!(!old_disk.state.includes(&paid.state));
        assert!(paid.state.has_paid_beside(&old_disk.state));
        assert!(!old_disk.state.has_paid_beside(&paid.state));
        assert!(!paid.state.has_paid_beside(&with_address().state), "it only continues that state");
    }

    #[test]
    fn a_merge_of_both_sides_has_the_payout_and_its_points_are_not_payable() {
        let (paid, old_disk) = fork();
        let earned = |world: &World| world.state.members[&id(1)].hot.earned;
        for (backup, files) in [(&paid, &old_disk), (&old_disk, &paid)] {
            let mut merged = backup.clone();
            merged.restore_backup(9, Some(files));
            assert!(merged.state.has_payouts_of(&paid.state));
            assert!(merged.state.restore_differences().any(|it| it.detail.contains("only one side")));
            assert_eq!(earned(&merged), earned(&old_disk).minus(paid.state.paid_points()));
        }
    }

    #[test]
    fn other_rows_under_the_same_name_are_another_payout_until_a_merge_has_both() {
        let (paid, mut old_disk) = fork();
        close(&mut old_disk, "march");
        assert!(!old_disk.state.has_payouts_of(&paid.state));

        let mut merged = old_disk.clone();
        merged.restore_backup(9, Some(&paid));
        assert!(merged.state.has_payouts_of(&paid.state) && merged.state.has_payouts_of(&old_disk.state));
    }
}
