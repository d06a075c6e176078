//! The replicated state. It has one [`Part`] for each subject, and no part imports another.
//!
//! Any code may read a part. A rule changes a part only through the methods in the part's file, which name what happens,
//! such as `ledger.charge`.
//! Methods that end in `_mut` hand out a whole row, and only the subject that owns the row calls them.
//! Each [`table`] records its changed rows, and `apply` hands them to the store. `queries` has the reads that need
//! several parts.

use core::ops::Deref;

use self::access::Access;
use self::approvals::Approvals;
use self::attachments::Attachments;
use self::checks::Checks;
use self::group::Group;
use self::members::Members;
use self::points::Ledger;
use self::policies::Policies;
use self::records::Records;
use self::restore::Restores;
use self::rounds::Rounds;
use self::settings::ClusterSettings;
use crate::model::time::ClusterTime;

pub mod access;
pub mod approvals;
pub mod attachments;
pub mod checks;
pub mod group;
pub mod members;
pub mod points;
pub mod policies;
pub mod records;
pub mod restore;
pub mod rounds;
pub mod settings;
mod time;

mod canonical;
mod copies;
pub(crate) mod decision;
pub(crate) mod effects;
mod queries;
pub mod simulations;
mod stored;
pub mod table;

/// The state of a cluster. Only [`State::apply`] changes it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct State {
    pub clock: Part<ClusterTime>,
    pub settings: Part<ClusterSettings>,
    pub rounds: Part<Rounds>,
    pub group: Part<Group>,
    pub access: Part<Access>,
    pub approvals: Part<Approvals>,
    pub policies: Part<Policies>,
    pub records: Part<Records>,
    pub members: Part<Members>,
    pub checks: Part<Checks>,
    pub ledger: Part<Ledger>,
    pub restores: Part<Restores>,
    pub attachments: Part<Attachments>,
}

/// One subject's part of the state. Outside of this module, its fields can only be read.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Part<T>(T);

impl<T> Deref for Part<T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        &self.0
    }
}

#[cfg(any(test, feature = "testing"))]
impl<T> Part<T> {
    /// The fields, for a test that needs a state which would take many commands.
    pub const fn for_test(&mut self) -> &mut T {
        &mut self.0
    }
}

/// Removes items from a stored list. An empty one is stored as `None`, like one from before the list existed.
fn remove_from<T>(list: &mut Option<Vec<T>>, selects: impl Fn(&T) -> bool) {
    list.take_if(|items| {
        items.retain(|item| !selects(item));
        items.is_empty()
    });
}
