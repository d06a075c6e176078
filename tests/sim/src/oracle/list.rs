//! Follows the committed changes of the list, from which the other checks know who is on it and who earns. A row that
//! returns has its history.

use std::collections::BTreeMap;

use kernel::model::members::ListChange;
use kernel::rules::members::list::key_of;
use kernel::{Command, LogIndex, MemberNumber, Operation, Outcome, Rejection};

use crate::world::World;

/// The rows that a sync has added, by the number of the member.
pub(super) type ListHistory = BTreeMap<usize, SyncedRow>;

#[derive(Debug)]
pub(super) struct SyncedRow {
    number: MemberNumber,
    /// Its age in rounds when it was dropped; `None` while it is on the list.
    dropped_at_age: Option<u32>,
    /// The entry that gave it an owner.
    claimed: Option<LogIndex>,
}

impl World {
    pub(super) fn follow_list(&mut self, index: LogIndex, command: &Command, outcome: &Outcome) {
        let is_valid = match command.operation() {
            Some(Operation::ChangeList(change)) => {
                self.follow_sync(change);
                true
            }
            // Another sync was still in flight when this one was planned.
            Some(Operation::SyncList(_)) if matches!(outcome.reply, Err(Rejection::Changed { .. })) => return,
            Some(Operation::SyncList(sync)) => {
                self.follow_sync(&sync.change);
                true
            }
            Some(Operation::VerifyOwner { node, .. }) => {
                let row = self.oracle.list.get_mut(&self.oracle.members[node]).expect("it was synced");
                // A dropped row gets no first owner.
                if row.dropped_at_age.is_none() {
                    row.claimed.get_or_insert(index);
                }
                row.claimed.is_some()
            }
            _ => return,
        };
        if outcome.reply.is_ok() != is_valid {
            self.oracle.report_violation(format!("a change of the list was answered with {:?}", outcome.reply));
        }
    }

    fn follow_sync(&mut self, change: &ListChange) {
        for node in &change.dropped {
            let (at, age) = (self.oracle.members[node], self.oracle.state.members[node].hot.age);
            let row = self.oracle.list.get_mut(&at).expect("it was synced");
            if row.dropped_at_age.replace(age).is_none() {
                self.log_event(|_| format!("listed member {at} is dropped"));
                self.mark_faulty(at);
            }
        }
        for node in change.rows.iter().map(|row| key_of(&change.list, &row.id)) {
            let at = self.oracle.members[&node];
            let Some(member) = self.oracle.state.members.get(&node) else {
                return self.oracle.report_violation(format!("listed member {at} was synced, and is no member"));
            };
            let (number, age) = (member.profile.number, member.hot.age);
            let Some(row) = self.oracle.list.get_mut(&at) else {
                self.oracle.list.insert(at, SyncedRow { number, dropped_at_age: None, claimed: None });
                self.unmark_faulty(at);
                continue;
            };
            let Some(former_age) = row.dropped_at_age.take() else { continue };
            if number != row.number || former_age > age {
                self.oracle.report_violation(format!("listed member {at} has returned without its history"));
            }
            self.log_event(|_| format!("listed member {at} returns"));
            self.count("listed members returned");
            self.unmark_faulty(at);
        }
    }

    pub(super) fn is_dropped(&self, at: usize) -> bool {
        self.oracle.list.get(&at).is_some_and(|row| row.dropped_at_age.is_some())
    }

    /// Whether a member had somebody to pay after this entry: a follower, or an owner.
    pub(super) fn earns_at(&self, at: usize, index: LogIndex) -> bool {
        self.oracle.list.get(&at).is_none_or(|row| row.claimed.is_some_and(|claimed| claimed <= index))
    }

    /// Whether a listed member has never passed. Its failures must change nothing for the others.
    pub(super) fn is_dead_row(&self, at: usize) -> bool {
        self.is_row(at) && !self.oracle.pool.has_ever_passed(at)
    }
}
