//! What a signing policy may know about the author of a record. See `protocol.md#facts-about-authors`.
//!
//! Suppose that a policy allows each author 100 records a day. If validators counted for themselves, one that had
//! missed a batch would reach another verdict, and its signature would not match. So the supers count, and send the
//! result with the batch.
//!
//! Invariant: the facts of a record are fixed when it is ordered. They do not depend on when, how often or with which
//! other records it is evaluated.

use std::collections::BTreeMap;

use crate::model::records::{AuthorFacts, Batch, BatchContents, Usage};
use crate::{NodeId, Standing, State};

impl State {
    /// Counts the records of a batch, and returns the facts for each.
    pub(super) fn count_authors(&mut self, contents: &BatchContents) -> Vec<AuthorFacts> {
        self.drop_old_usage();

        let mut authors = BTreeMap::new();
        let mut all = Vec::with_capacity(contents.records.len());
        for record in contents.records.iter().map(|submitted| &submitted.record) {
            let (role, counter) = *authors.entry(record.author).or_insert_with(|| {
                let role = self.role_of(&record.author);
                (role, self.counter_of(record.author, role.is_stranger()))
            });
            let today = self.records.add_usage(counter, Usage::of_body(record.body()));
            all.push(AuthorFacts { today, ..role });
        }

        all
    }

    /// Adds the facts to an open batch that was ordered below feature level 8. Its records count for the present day.
    pub(crate) fn complete_author_facts(&mut self, batch: u64) {
        let Some(old) = self.records.contents.get(&batch).filter(|contents| contents.authors.is_none()).cloned() else {
            return;
        };
        let authors = Some(self.count_authors(&old));
        self.records.replace_contents(batch, BatchContents { authors, ..(*old).clone() });
    }

    /// The contents of an open batch as validators get them: with the facts only if its policy reads them.
    pub fn contents_to_evaluate(&self, batch: &Batch) -> Option<BatchContents> {
        let BatchContents { records, forwards, authors } = &**self.records.contents.get(&batch.number)?;
        let is_read = self.policies.get(&batch.policy).is_some_and(|row| row.description.reads_authors);
        let authors = authors.as_ref().filter(|_| is_read).cloned();
        Some(BatchContents { records: records.clone(), forwards: forwards.clone(), authors })
    }

    /// The facts about a key, without its counts.
    pub(crate) fn role_of(&self, key: &NodeId) -> AuthorFacts {
        let own = self.member_standing(key);
        let best = self.owner_standing(key);
        AuthorFacts {
            is_member: own.is_some(),
            is_owner: best.is_some(),
            standing: own.or(best),
            today: Usage::default(),
        }
    }

    /// `None` also for a member that is retired, expelled or dropped from its list, although its row still exists.
    fn member_standing(&self, node: &NodeId) -> Option<Standing> {
        let member = self.members.get(node)?;
        if self.may_return(node, member) { Some(member.hot.standing) } else { None }
    }

    /// The best standing counts, so that one broken node does not exclude an owner of many.
    fn owner_standing(&self, owner: &NodeId) -> Option<Standing> {
        let standings = || self.owned_by(*owner).filter_map(|(node, _)| self.member_standing(node));
        // An owner can have thousands of members, and the first one is usually good.
        standings().find(|standing| *standing == Standing::Good).or_else(|| {
            standings().min_by_key(|standing| match standing {
                Standing::Good => 0,
                Standing::Warned => 1,
                Standing::Probation => 2,
                Standing::Suspended => 3,
                Standing::Banned => 4,
            })
        })
    }
}
