//! Keeps a member's history with its server.
//!
//! A row finds its member by its id. If the ids number the rows, a deleted or inserted row gives each later server the id
//! of its neighbour, and so that neighbour's uptime, outages and owner.

use core::cell::OnceCell;
use std::collections::BTreeSet;

use super::banned_servers::BannedServers;
use super::rows::{Prepared, Skip};
use crate::model::members::ListRow;
use crate::{NodeId, State};

/// Checks the rows of one file against the members that have their ids.
pub(super) struct Histories<'a> {
    state: &'a State,
    banned: BannedServers<'a>,
    file: &'a Prepared,
    /// The places of the file's rows. Few syncs change a URL, and only those need them.
    file_places: OnceCell<BTreeSet<String>>,
}

impl<'a> Histories<'a> {
    pub(super) fn of(state: &'a State, file: &'a Prepared) -> Self {
        Self { state, banned: BannedServers::of(state), file, file_places: OnceCell::new() }
    }

    /// Checks that a row gives its server neither the ban nor the history of another. `node` is the
    /// [key](super::key_of) of the row.
    pub(super) fn check(&self, node: &NodeId, row: &ListRow) -> Result<(), Skip> {
        self.banned.check(node, row)?;

        let old = self.state.members.get(node).and_then(|member| member.profile.approved_endpoint());
        let Some(old) = old.filter(|old| **old != row.endpoint) else { return Ok(()) };
        let old = old.place();
        let new = row.endpoint.place();
        if old != new && (self.banned.member_places().contains(&new) || self.is_in_file(&old)) {
            return Err(Skip::MovesHistory);
        }
        Ok(())
    }

    fn is_in_file(&self, place: &str) -> bool {
        let places = self.file.rows.iter().map(|(_, row)| row.endpoint.place());
        self.file.kept.contains(place) || self.file_places.get_or_init(|| places.collect()).contains(place)
    }
}
