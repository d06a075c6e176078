//! Changes the address of a super that moved with its disk: it is the same replica, so it keeps its id and its vote.
//!
//! Only the replica itself can confirm that it moved. A process with the same key but another disk, or an empty one, is
//! another replica.

use std::collections::BTreeMap;

use openraft::ChangeMembers;
use store::Replica;
use wire::raft::RefusalCode;

use super::editor::{Editor, check_majority};
use super::{ChangeError, refuse};
use crate::network::CallError;
use crate::offer::{AcceptedOffer, ReplicaOffer};
use crate::status::Member;

/// Why a replica did not confirm that it runs at an address.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConfirmError {
    #[error("its own config says that it is reached at {0}; change it first")]
    OtherAddress(String),
    #[error(transparent)]
    Call(#[from] CallError),
    /// The message of the super at that address.
    #[error("{0}")]
    Declined(String),
}

impl Editor<'_> {
    /// Asks a replica whether it runs at an address.
    pub(super) async fn confirm_address(&self, member: &Member, address: &str) -> Result<AcceptedOffer, ConfirmError> {
        let inner = self.inner;
        let core = self.core;
        if member.replica == core.id {
            // A replica does not connect to itself.
            return if address == inner.address {
                Ok(AcceptedOffer { name: inner.name.clone(), run: inner.run })
            } else {
                Err(ConfirmError::OtherAddress(inner.address.clone()))
            };
        }

        let replica = Replica { key: member.key, address: address.to_owned(), name: String::new() };
        let offer = ReplicaOffer {
            cluster: core.machine.identity().cluster.clone(),
            replica: member.replica,
            check_only: true,
        };
        inner.calls.offer(&replica, &offer).await?.map_err(ConfirmError::Declined)
    }

    /// Changes the address of a replica that has confirmed it.
    pub(super) async fn change_address(
        &self,
        members: &[Member],
        member: &Member,
        address: String,
        confirmed: AcceptedOffer,
    ) -> Result<u64, ChangeError> {
        let id = member.replica;
        let key = member.key;
        let before = &member.address;
        if id != self.core.id
            && let Ok(other) = self.confirm_address(member, before).await
            && other.run != confirmed.run
        {
            let detail = format!(
                "two processes are replica {id}, at {before} and at {address}: with a copied disk one vote counts twice. \
                 Stop one of them permanently"
            );
            return refuse(RefusalCode::DuplicateReplica, detail);
        }

        // The moved replica is reachable at its new address.
        let after_move =
            |of: &Member| Member { reachable: if of.replica == id { Some(true) } else { of.reachable }, ..of.clone() };
        let voters: Vec<Member> = members.iter().filter(|member| member.voter).map(after_move).collect();
        let voters: Vec<&Member> = voters.iter().collect();
        check_majority(&voters, &voters)?;

        let replica = Replica { key, address, name: confirmed.name };
        self.change(ChangeMembers::SetNodes(BTreeMap::from([(id, replica)]))).await?;
        Ok(id)
    }
}
