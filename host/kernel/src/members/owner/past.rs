//! Earlier owners of members. History stores them, so that past earnings stay with the owner who had the node at the time.

use minicbor::{Decode, Encode};

use crate::{Effects, Feature, LogIndex, MemberNumber, NodeId, RowWrite, State};

/// An owner key has lost a member, which got another owner or was removed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PastOwner {
    #[n(0)]
    pub owner: NodeId,
    /// The member's key at that time.
    #[n(1)]
    pub node: NodeId,
    #[n(2)]
    pub number: MemberNumber,
    /// The member's name at that time; may be empty.
    #[n(3)]
    pub name: String,
    #[n(4)]
    pub index: LogIndex,
    /// The last ms since 1970 in which the key owned the member.
    #[n(5)]
    pub now_ms: u64,
}

impl State {
    /// Records a member's owner key in history. Call it before the member loses that owner.
    pub(crate) fn end_ownership(&self, node: NodeId, effects: &mut Effects) {
        if self.has(Feature::PastOwners)
            && let Some(member) = self.members.get(&node)
            && let Some(owner) = member.owner_key()
        {
            let number = member.profile.number;
            let name = member.profile.name.clone();
            let row = PastOwner { owner, node, number, name, index: effects.index, now_ms: self.meta.stamp_ms };
            effects.writes.push(RowWrite::PastOwner(Box::new(row)));
        }
    }
}
