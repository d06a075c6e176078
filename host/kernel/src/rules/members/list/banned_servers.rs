//! Keeps a ban or an expulsion with its server.
//!
//! Both belong to a member, and a row finds its member by its id. A new id or path would thus give the server a fresh
//! start, and renumbered rows would give its ban to another server.

use core::cell::OnceCell;
use std::collections::BTreeSet;

use super::rows::Skip;
use crate::model::checks::Endpoint;
use crate::model::members::{AdmissionError, ListRow, Member};
use crate::{NodeId, State};

/// The servers of all members that are banned or expelled, including those of other lists and of dropped rows.
pub(super) struct BannedServers<'a> {
    state: &'a State,
    servers: BTreeSet<String>,
    /// The places of all members. Few syncs change a URL, and only those need them.
    places: OnceCell<BTreeSet<String>>,
}

impl<'a> BannedServers<'a> {
    pub(super) fn of(state: &'a State) -> Self {
        let servers = state.members.iter().filter_map(|(node, member)| banned_server(state, node, member));
        Self { state, servers: servers.collect(), places: OnceCell::new() }
    }

    /// Checks that a row neither escapes a ban nor inherits one. `node` is the [key](super::key_of) of the row.
    pub(super) fn check(&self, node: &NodeId, row: &ListRow) -> Result<(), Skip> {
        let member = self.state.members.get(node);
        let server = row.endpoint.server();
        if let Some(own) = member.and_then(|member| banned_server(self.state, node, member)) {
            // A mirror that has moved is often banned before somebody corrects its row. Its ban moves with it.
            let is_other_member = own != server && self.member_places().contains(&row.endpoint.place());
            return if is_other_member { Err(Skip::MovesBanned) } else { Ok(()) };
        }

        // A ban of one service takes no other service of that server off its list.
        let present = member.filter(|member| member.is_on_list()).and_then(|member| member.profile.approved_endpoint());
        if self.servers.contains(&server) && present.is_none_or(|present| present.place() != row.endpoint.place()) {
            return Err(Skip::BannedServer);
        }
        Ok(())
    }

    pub(super) fn member_places(&self) -> &BTreeSet<String> {
        let endpoints = self.state.members.values().filter_map(|member| member.profile.approved_endpoint());
        self.places.get_or_init(|| endpoints.map(Endpoint::place).collect())
    }
}

/// The server of a member; `None` unless the member is banned or expelled.
fn banned_server(state: &State, node: &NodeId, member: &Member) -> Option<String> {
    if !member.is_banned(state.rounds.settled) && state.check_key(node) != Err(AdmissionError::Expelled) {
        return None;
    }
    Some(member.profile.endpoint()?.server())
}
