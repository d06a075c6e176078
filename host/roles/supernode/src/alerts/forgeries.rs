//! The alert `forged_command`: a super has proposed a request that its author had not signed.

use kernel::signed_requests::forgery::Forgery;
use kernel::{NodeId, State};

/// A super of the group, and its recent forgeries.
#[derive(Clone, Debug)]
pub struct SuperForgeries {
    pub node: NodeId,
    pub name: String,
    /// `None` for a super without any.
    pub forgery: Option<Forgery>,
    /// Display name of the leader that has recorded the latest one, if that is another super.
    pub(super) recorded_by: Option<String>,
}

impl SuperForgeries {
    pub(super) fn of_all(state: &State) -> Vec<Self> {
        let supers = || state.meta.seats.iter().map(|row| &row.holder);
        let name =
            |node| supers().find(|other| other.node == node).map_or(node.to_string(), |found| found.display_name());

        supers()
            .map(|holder| {
                let forgery = state.open_forgeries().find(|forgery| forgery.via == holder.node).cloned();
                let leader = forgery.as_ref().map(|forgery| forgery.leader).filter(|leader| *leader != holder.node);
                Self { node: holder.node, name: holder.name.clone(), forgery, recorded_by: leader.map(name) }
            })
            .collect()
    }

    pub(super) fn forger(&self) -> Option<Forger<'_>> {
        Some(Forger { holder: self, forgery: self.forgery.as_ref()? })
    }
}

pub(super) struct Forger<'a> {
    pub holder: &'a SuperForgeries,
    pub forgery: &'a Forgery,
}
