//! The restores of the year. The books take no points from a report: after each restore, they only forget the dates of points.

use super::*;
use crate::model::restore::Subject;

impl Year {
    /// Restores a few backups in a row, in any order. People act before and after each confirmation, and some are left out.
    pub(super) fn restore_several(&mut self, backups: &mut Vec<World>) {
        let mut previous = None;
        for _ in 0..2 + self.random.index(2) {
            let chosen = self.random.index(backups.len());
            self.cases.extend(previous.map(|it| if chosen > it { "newer backup next" } else { "older backup next" }));
            self.cases.extend(self.world.state.unconfirmed_restore().map(|_| "restore without a confirmation"));
            previous = Some(chosen);

            if self.random.index(3) == 0 {
                self.restore_by_mistake(backups[chosen].clone());
            } else {
                self.restore(backups[chosen].clone());
            }

            self.carry_on();
            backups.push(self.world.clone());
            if self.random.index(2) == 0 {
                assert!(self.operate(Operation::ConfirmRestore));
                self.carry_on();
            }
        }
        assert!(self.operate(Operation::ConfirmRestore));
    }

    fn carry_on(&mut self) {
        self.settle();
        let at = self.random.index(self.accounts.len());
        self.compensate(at);
        self.act();
        self.settle();
        self.check_balances();
    }

    /// All files are lost right after a backup, and an older backup runs for a while before the admin finds the right one.
    fn restore_by_mistake(&mut self, wrong: World) {
        let right = core::mem::replace(&mut self.world, wrong);
        let genesis = self.new_key();
        self.world.now_ms = right.now_ms;
        self.world.restore_backup(genesis, None);
        self.world.start_restored();

        for at in 0..self.accounts.len() {
            self.join(at);
            self.compensate(at);
        }
        if self.random.index(2) == 0 {
            assert!(self.operate(Operation::ConfirmRestore));
        }
        (0..3).for_each(|_| self.settle());

        self.restore(right);
        self.cases.insert("points on both sides of a fork");
    }

    /// Restores a backup with the files of the supers.
    fn restore(&mut self, backup: World) {
        let later = core::mem::replace(&mut self.world, backup);
        let genesis = self.new_key();
        let backup = &self.world.state;
        let was = &later.state;
        if was.ledger.payouts.len() > backup.ledger.payouts.len() {
            self.cases.insert("paid after a backup");
        }
        let is_other_branch =
            backup.group.cluster != was.group.cluster && !was.ancestors().contains(&backup.group.cluster.genesis);
        if is_other_branch {
            self.cases.insert("backup of another branch");
        }

        self.world.restore_backup(genesis, Some(&later));
        self.world.start_restored();
        self.check_balances();

        for at in 0..self.accounts.len() {
            self.repeat_admission(at);
            let account = &mut self.accounts[at];
            let points = account.due(u64::MAX);
            (account.income, account.unpaid) = (Vec::new(), vec![Lot { time_ms: 0, points, rate: None }]);
            account.claimed_lots.clear();
            account.payments.values_mut().flat_map(|payment| &mut payment.lots).for_each(|lot| lot.time_ms = 0);
            self.join(at);
        }
        self.restored_ms = later.now_ms;
    }

    /// A key that either side has expelled is expelled after the restore, and the report names it.
    fn repeat_admission(&mut self, at: usize) {
        let node = self.accounts[at].node();
        let state = &self.world.state;
        if self.accounts[at].is_expelled || state.check_key(&node).is_ok() {
            return;
        }
        let subjects = [Subject::Admissions, Subject::Expulsions];
        assert!(state.restore_differences().any(|it| subjects.contains(&it.subject) && it.node() == Some(node)));
        assert!(self.operate(Operation::Admit { node, terms: Terms::default() }));
    }
}
