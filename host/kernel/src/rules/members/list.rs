//! Listed members: servers that an operator has put on a list, and that run no follower. See `protocol.md#lists`.
//!
//! A listed member is an ordinary member with an approved endpoint, and with a key whose secret nobody knows. So it has no stream,
//! gets no pings and sends no hello. Every super checks it, and the result is its presence. [`rows`] reads a list, [`sync`]
//! plans its changes, and [`apply`] makes them.
//!
//! Invariants: a listed member earns nothing until it has an owner. From then on, no operator gives it another owner or another
//! server, or gives its present URL to another member.

use crate::base::hasher::Hasher;
use crate::model::members::{Member, OwnerChange, Profile, QueueState};
use crate::{ChangeSubject, ClusterEvent, Cure, Decision, Effects, Ip, NodeId, Rejection, Reply, State};

pub mod apply;
mod banned_servers;
mod histories;
pub mod rows;
pub mod sync;

/// Why a dropped member can be neither claimed nor taken over.
pub(crate) const DROPPED: &str = "the node: its row has left its list; an operator must put the row back first";

/// The key of a row: the first in a chain of hashes that is a valid public key. A hash reveals no secret key.
pub fn key_of(list: &str, id: &str) -> NodeId {
    let hash = |parts: [&[u8]; 3]| {
        let mut hasher = Hasher::default();
        parts.into_iter().for_each(|part| hasher.update(part));
        hasher.finish().0
    };

    // The name of a list has no space.
    let mut bytes = hash([b"pingward listed member ", format!("{list} ").as_bytes(), id.as_bytes()]);
    // Every second hash is a point of the curve.
    loop {
        match NodeId::checked(bytes) {
            Ok(key) => return key,
            Err(_) => bytes = hash([&bytes, b"", b""]),
        }
    }
}

/// An address in the block that is reserved for discarding packets. Each listed member thus has a network group of its own.
fn placeholder_ip(node: &NodeId) -> Ip {
    let mut bytes = [0; 16];
    bytes.iter_mut().zip([1].iter().chain(node.0.iter().take(7))).for_each(|(to, from)| *to = *from);
    Ip::V6(bytes)
}

impl Member {
    /// Whether a follower has reported its address and version. After a takeover, that can take a while.
    pub fn has_said_hello(&self) -> bool {
        self.profile.port != 0
    }

    /// Whether it is listed and has no owner yet, and so earns nothing.
    pub fn is_unclaimed(&self) -> bool {
        self.is_listed() && self.owner_key().is_none()
    }

    /// Whether it is listed and has an owner.
    pub fn is_claimed(&self) -> bool {
        self.is_listed() && self.owner_key().is_some()
    }

    /// Whether its list wants it in the queue. It is there unless an operator has banned or expelled it.
    pub fn is_on_list(&self) -> bool {
        self.is_listed() && !self.is_dropped() && self.retirement().is_none()
    }
}

impl Profile {
    /// Makes a listed member an ordinary one, because a follower gets its place.
    pub(crate) fn leave_list(&mut self) {
        if let Some(entry) = self.list_entry.take() {
            let labels = self.labels.take().unwrap_or_default().filled_from(&entry.labels);
            self.labels = Some(labels).filter(|labels| !labels.is_empty());
        }
    }
}

impl State {
    /// Whether a listed member is out of the queue, and enters it with the next settlement.
    pub fn enters_from_list(&self, node: &NodeId, member: &Member) -> bool {
        member.hot.queue_state.is_out()
            && member.is_on_list()
            && member.active_ban(self.rounds.settled).is_none()
            && self.check_key(node).is_ok()
    }

    /// Does for listed members what a hello does for others: after a sync, a ban, an expulsion or a restore, they enter the queue.
    pub(super) fn queue_listed_members(&mut self, effects: &mut Effects) {
        if self.members.len() == self.members.queue.len() {
            return;
        }

        let entering = self.members.iter().filter(|(node, member)| self.enters_from_list(node, member));
        for node in entering.map(|(node, _)| *node).collect::<Vec<_>>() {
            self.end_ban(node, self.clock.stamp_ms, effects);
            if let Some(member) = self.members.get_mut(&node) {
                member.hot.queue_state = QueueState::Entering;
            }
        }
    }

    /// Gives a listed member its first owner. The operator has seen the owner's key on the member's server.
    pub(crate) fn verify_owner(
        &mut self,
        node: NodeId,
        owner: NodeId,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        if !self.check_first_owner(&node, &owner)? {
            return Ok(Reply::Changed { count: 0 });
        }
        self.set_owner(node, owner, effects);
        decision.log_change(ChangeSubject::FirstOwner(node), String::new(), owner.to_string(), effects);
        effects.events.push(ClusterEvent::Owner {
            node,
            now_ms: decision.now_ms,
            change: OwnerChange::OwnerSet(owner),
        });
        Ok(Reply::Changed { count: 1 })
    }

    /// Whether a member can get this first owner; `false` if it has it already.
    pub(crate) fn check_first_owner(&self, node: &NodeId, owner: &NodeId) -> Result<bool, Rejection> {
        let member = self.members.get(node).ok_or_else(|| self.no_member(node))?;
        let what = match member.owner_key() {
            Some(key) if key == *owner => return Ok(false),
            Some(_) => {
                return Err(Cure::PassOwnerOn.of("the node: it has an owner already, and only that key can pass it on"));
            }
            None if !member.is_listed() => {
                return Err(Cure::SetOwner.of("the node: it runs a follower, whose key sets an owner"));
            }
            None if member.is_dropped() => DROPPED,
            None if owner == node || NodeId::checked(owner.0).is_err() => {
                "the owner: name a valid key other than the node's"
            }
            None => {
                // Another list can have the same server, and its owner may have claimed it there.
                if let Some(endpoint) = member.profile.approved_endpoint() {
                    self.check_endpoint(node, endpoint)?;
                }
                return Ok(true);
            }
        };
        Err(Rejection::malformed(what))
    }
}

#[cfg(test)]
mod tests;
