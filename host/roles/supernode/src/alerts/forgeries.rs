//! The facts for the alert `forged_command` and the metric `forged_commands`.
//!
//! A forgery is a request that a super has proposed without a valid signature of its author. The kernel refuses the
//! request and records the super. Every super has a [`ForgeryStatus`], so that the metric shows 0 for an honest one.
//! Only a [`Forger`] gets the alert.

use kernel::model::access::Forgery;
use kernel::{NodeId, State};

/// Whether one super of the group has recently forged requests.
#[derive(Clone, Debug)]
pub struct ForgeryStatus {
    pub node: NodeId,
    pub name: String,
    /// The number of its forgeries and the details of the latest one; `None` if it has no recent forgery.
    pub forgery: Option<Forgery>,
    /// Display name of the leader that has recorded the latest forgery, if that is another super.
    pub(super) recorded_by: Option<String>,
}

impl ForgeryStatus {
    /// The status of each super that has a seat.
    pub(super) fn of_all(state: &State) -> Vec<Self> {
        let supers = || state.group.seats.iter().map(|row| &row.holder);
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

    /// `None` if this super has no recent forgery.
    pub(super) fn forger(&self) -> Option<Forger<'_>> {
        Some(Forger { status: self, forgery: self.forgery.as_ref()? })
    }
}

/// A super that has recently forged a request: the subject of one alert.
pub(super) struct Forger<'a> {
    pub status: &'a ForgeryStatus,
    /// The value of `status.forgery`, which a forger always has.
    pub forgery: &'a Forgery,
}
