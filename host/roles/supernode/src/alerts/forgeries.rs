//! The alert `forged_command`: a super has proposed a request that its author had not signed.

use api::text::format_utc;
use api::view::{Alert, AlertCode};
use kernel::base::format::pluralize;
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
    recorded_by: Option<String>,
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

    pub(super) fn alert(&self) -> Option<Alert> {
        let Forgery { count, time_ms, kind, .. } = self.forgery.as_ref()?;
        let name = if self.name.is_empty() { self.node.to_string() } else { self.name.clone() };
        let summary = format!(
            "the super {name} has proposed {} without a valid signature of the author (the latest: {kind}, {}); \
             nothing took effect",
            pluralize(count, "request", "requests"),
            format_utc(*time_ms)
        );

        let doubt = self.recorded_by.as_ref().map_or_else(String::new, |leader| {
            format!(". The leader {leader} has recorded the sender, and a dishonest leader can name another super")
        });
        // Names need not be unique, and this super may have chosen that of another.
        let hint = format!("treat its machine and key as stolen: `pingward cluster remove {}`{doubt}", self.node);
        Some(
            AlertCode::ForgedCommand.alert(summary, hint).about(self.node).label("node", self.node).label("name", name),
        )
    }
}
