//! The keys and owners of nodes.

use api::json::non_empty;
use api::members::{FormerKey, KeyView, Ownership};
use kernel::model::members::{KeyStatus, Member};
use kernel::{NodeId, State};

/// The display name of a member or super; `None` if it has none or is unknown. History names a member by the key of its
/// time, so a replaced key has the name of its successor.
pub fn name_of(state: &State, node: &NodeId) -> Option<String> {
    let member = state.members.get(node).or_else(|| state.members.get(&state.latest_key(node)));
    let member = member.map(|member| member.profile.name.as_str());
    let seat = || state.group.seats.iter().find(|row| row.holder.node == *node).map(|row| row.holder.name.as_str());
    member.or_else(seat).and_then(non_empty)
}

/// Describes a key; `None` if it has no status.
pub fn key_view(key: &NodeId, state: &State) -> Option<KeyView> {
    let status = state.key_status(key)?;
    let name = name_of(state, key);
    let status_name = KeyView::status_name(status).into();
    let view = KeyView { key: key.into(), name, status: status_name, ..KeyView::default() };

    Some(match status {
        KeyStatus::Admitted(terms) => KeyView { terms: terms.into(), ..view },
        KeyStatus::Expelled { time_ms, reason } => {
            KeyView { time_ms: Some(*time_ms), reason: non_empty(reason), ..view }
        }
        KeyStatus::Replaced { time_ms, by } => KeyView { time_ms: Some(*time_ms), successor: Some(by.into()), ..view },
    })
}

/// The key that replaced a key; `None` if it was not replaced.
pub fn successor(key: &NodeId, state: &State) -> Option<NodeId> {
    if let Some(KeyStatus::Replaced { by, .. }) = state.key_status(key) { Some(*by) } else { None }
}

/// Reads a member's keys from the state.
pub fn ownership(node: &NodeId, member: &Member, state: &State) -> Ownership {
    Ownership {
        node: node.into(),
        name: non_empty(&member.profile.name),
        owner: member.owner_key().map(Into::into),
        payout_address: member.payout_address().map(|address| address.as_str().into()),
        next_key: state.next_key(node).map(Into::into),
        former_keys: FormerKey::all_of(member),
    }
}
