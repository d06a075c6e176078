//! Finds members by owner, name or endpoint, so that no command or request about one member reads all of them.
//!
//! The index follows the profiles that commands write, so the rules that change members need not know it. While a command
//! is applied, the index still shows the state before that command.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::base::shared::Shared;
use crate::model::checks::Host;
use crate::model::members::{Locator, Member, Profile};
use crate::model::rounds::Presence;
use crate::{NodeId, State};

const LOWEST: NodeId = NodeId([0; 32]);
const HIGHEST: NodeId = NodeId([u8::MAX; 32]);

/// Derived from the members' profiles.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MemberIndex {
    owners: Index<NodeId>,
    names: Index<Arc<str>>,
    /// By [`place_of`].
    places: Index<Arc<str>>,
}

/// The members by one value of their profiles, which some of them lack.
#[derive(Clone, Debug, PartialEq)]
struct Index<V> {
    values: Shared<BTreeMap<NodeId, V>>,
    pairs: Shared<BTreeSet<(V, NodeId)>>,
}

impl<V> Default for Index<V> {
    fn default() -> Self {
        Self { values: Shared::default(), pairs: Shared::default() }
    }
}

impl<V: Clone + Ord> Index<V> {
    /// In order of key.
    fn with(&self, value: V) -> impl Iterator<Item = &NodeId> {
        self.pairs.range((value.clone(), LOWEST)..=(value, HIGHEST)).map(|(_, node)| node)
    }

    /// Returns the member's former value, if it had another one.
    fn set(&mut self, node: NodeId, new: Option<V>) -> Option<V> {
        // Most writes change no value, and must not copy maps that are shared with another state.
        if self.values.get(&node) == new.as_ref() {
            return None;
        }

        let old = self.values.remove(&node);
        if let Some(old) = &old {
            self.pairs.remove(&(old.clone(), node));
        }
        if let Some(new) = new {
            self.values.insert(node, new.clone());
            self.pairs.insert((new, node));
        }
        old
    }
}

impl MemberIndex {
    /// Follows a profile; `None` = deleted. If it hands a member from one owner to another, returns both.
    pub(crate) fn update(&mut self, node: NodeId, profile: Option<&Profile>) -> Option<(NodeId, NodeId)> {
        let name = profile.map(|profile| profile.name.as_str()).filter(|name| !name.is_empty());
        self.names.set(node, name.map(Arc::from));
        self.places.set(node, profile.and_then(place_of));

        let owner = profile.and_then(|profile| Some(profile.owner.as_ref()?.key.as_ref()?.key));
        self.owners.set(node, owner).zip(owner)
    }
}

/// The [place](crate::model::checks::Endpoint::place) of a member's endpoint. A declared service has no path here,
/// because it occupies its whole address.
fn place_of(profile: &Profile) -> Option<Arc<str>> {
    let mut endpoint = profile.endpoint()?;
    if profile.approved_endpoint().is_none() {
        endpoint.service.path.clear();
    }
    Some(endpoint.place().into())
}

impl State {
    /// The members with this owner key, in order of key.
    pub fn owned_by(&self, owner: NodeId) -> impl Iterator<Item = (&NodeId, &Member)> {
        self.rows_of(self.members.index.owners.with(owner))
    }

    /// The members with this display name, in order of key. The empty name has none.
    pub fn named(&self, name: &str) -> impl Iterator<Item = &NodeId> + use<'_> {
        self.members.index.names.with(name.into())
    }

    /// Another follower with the name and the IP address of this one, which was up in the last round while this one was
    /// not. A node that has lost its key joins again like that.
    pub fn namesake_in_place_of(&self, absent: &Member) -> Option<NodeId> {
        if absent.is_listed() || absent.hot.presence == Presence::Up && absent.hot.queue_state.is_queued() {
            return None;
        }
        let mut namesakes = self.rows_of(self.named(&absent.profile.name));
        let found = namesakes.find(|(_, other)| {
            let is_up = other.hot.queue_state.is_queued() && other.hot.presence == Presence::Up;
            is_up && !other.is_listed() && other.profile.ip == absent.profile.ip
        });
        found.map(|(node, _)| *node)
    }

    /// The listed members that a host or URL names.
    pub fn located(&self, locator: &Locator) -> Vec<NodeId> {
        let near = match locator {
            Locator::Host(host) => self.with_host_text(host),
            Locator::Place(place) => self.at_place(place),
        };
        let named = near.into_iter().filter(|(_, member)| member.locators().any(|own| own == *locator));
        named.map(|(node, _)| *node).collect()
    }

    /// The members that have a place, in order of key.
    pub(crate) fn at_place(&self, place: &str) -> Vec<(&NodeId, &Member)> {
        self.rows_of(self.members.index.places.with(place.into())).collect()
    }

    /// The members whose endpoint has this host, in order of key.
    pub(crate) fn on_host(&self, host: &Host) -> Vec<(&NodeId, &Member)> {
        self.with_host_text(&host.to_string())
    }

    fn with_host_text(&self, host: &str) -> Vec<(&NodeId, &Member)> {
        let mut found = self.at_place(host);
        // A port or a path follows the host.
        for separator in [':', '/'] {
            let prefix: Arc<str> = format!("{host}{separator}").into();
            let later = self.members.index.places.pairs.range((Arc::clone(&prefix), LOWEST)..);
            let nodes = later.take_while(move |(place, _)| place.starts_with(&*prefix)).map(|(_, node)| node);
            found.extend(self.rows_of(nodes));
        }

        found.sort_unstable_by_key(|(node, _)| **node);
        found
    }

    fn rows_of<'a>(
        &'a self,
        nodes: impl Iterator<Item = &'a NodeId>,
    ) -> impl Iterator<Item = (&'a NodeId, &'a Member)> {
        nodes.filter_map(|node| Some((node, self.members.get(node)?)))
    }
}

#[cfg(test)]
mod tests;
