//! The part of the state that decides the [pool](super::pool), for a cache that outlasts unrelated commands.
//!
//! Invariant: a cache derives the pool from [`PoolBasis::state`], and is valid while the basis
//! [matches](PoolBasis::matches). So no command has to announce that it changes the pool. A new field of [`Meta`] or of a
//! member counts unless it is listed here.

use crate::base::node_table::NodeTable;
use crate::model::members::owner::OwnerData;
use crate::model::members::{Hot, Member};
use crate::model::records::Counters;
use crate::{LogIndex, Meta, Points, State};

/// A copy of the rows that decide the pool. It shares the members with the state, so it is cheap to make and to compare.
#[derive(Debug, Default)]
pub struct PoolBasis {
    members: NodeTable<Member>,
    /// All other rows.
    context: State,
}

impl PoolBasis {
    pub fn of(state: &State) -> Self {
        let meta = Meta {
            applied: LogIndex(0),
            stamp_ms: 0,
            treasury: Points::ZERO,
            issued: Points::ZERO,
            last_credit: None,
            records: Counters::default(),
            tenure: None,
            statement: None,
            operators: None,
            permits: None,
            change_requests: None,
            unused_components: Vec::new(),
            last_backup_ms: None,
            ..state.meta()
        };
        Self { members: state.members.by_key.clone(), context: state.copy_for_pool(meta) }
    }

    /// A state that has only these rows.
    pub fn state(&self) -> State {
        self.context.clone().with_members(self.members.clone())
    }

    /// Whether both have the same pool. This reads only the members near those that commands have changed in between.
    pub fn matches(&self, other: &Self) -> bool {
        self.context == other.context && self.members.matches(&other.members, serves_alike)
    }
}

fn serves_alike(one: &Member, other: &Member) -> bool {
    one == other || without_payments(one) == without_payments(other)
}

/// A member without the fields that claims and requests for a payout address change.
fn without_payments(member: &Member) -> Member {
    let mut member = member.clone();
    *member.hot = Hot { earned: Points::ZERO, claimed: Points::ZERO, penalties: Points::ZERO, ..(*member.hot).clone() };
    member.profile.claim = None;

    let unset = OwnerData::default();
    let owner = member.profile.owner.take().unwrap_or_default();
    member.profile.owner = Some(Box::new(OwnerData {
        sequence: unset.sequence,
        action: unset.action,
        expires_ms: unset.expires_ms,
        requests: unset.requests,
        receipts: None,
        key: None,
        payout_address: None,
        ..*owner
    }));
    member
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::members::{OwnerAction, Terms};
    use crate::transcripts::world::{World, node};
    use crate::{Amount, Command, NodeId, Operation, testing};

    fn pool(state: &State) -> Vec<NodeId> {
        state.pool().iter().map(|entry| *entry.node).collect()
    }

    fn cluster() -> World {
        let mut world = World::with_checks("enforce", "ABCD");
        for _ in 0..3 {
            world.check_round("pppp");
        }
        assert_eq!(pool(&world.state).len(), 4);
        world
    }

    /// Applies a command, and returns whether the basis still matches.
    fn keeps_basis(world: &mut World, command: Command) -> bool {
        let before = PoolBasis::of(&world.state);
        world.apply(command).reply.unwrap();

        let after = PoolBasis::of(&world.state);
        assert_eq!(pool(&after.state()), pool(&world.state));
        after.matches(&before)
    }

    #[test]
    fn payments_keep_the_basis() {
        let mut world = cluster();
        world.now_ms += 1;
        let claim = testing::claim(node("A"), 1, Amount::All, world.now_ms);
        assert!(keeps_basis(&mut world, Command::Claim(claim)));

        let transfer = testing::transfer(node("A"), node("B"), 1, 2, world.now_ms);
        assert!(keeps_basis(&mut world, Command::Transfer(transfer)));

        let action = OwnerAction::SetPayoutAddress { address: Some("bank 1".into()) };
        let request = world.owner_request(node("B"), action);
        assert!(keeps_basis(&mut world, request));
    }

    #[test]
    fn keys_that_have_not_joined_are_not_copied() {
        let mut world = cluster();
        let admit = Operation::Admit { node: node("E"), terms: Terms { class: 0, owner: None, endpoint: None } };
        world.apply(testing::operate(admit, "test", world.now_ms)).reply.unwrap();
        assert!(world.state.key_status(&node("E")).is_some());
        assert!(PoolBasis::of(&world.state).state().ledger.wallets.is_empty());
    }

    #[test]
    fn a_change_of_the_pool_between_rounds_ends_the_basis() {
        let mut world = cluster();
        let maintenance = OwnerAction::DeclareMaintenance { start_ms: None, duration_ms: 600_000 };
        let commands = [
            testing::operate(Operation::Ban { node: node("A"), rounds: 5 }, "test", world.now_ms),
            testing::operate(Operation::Expel(node("B")), "test", world.now_ms),
            world.owner_request(node("C"), OwnerAction::Retire { reason: String::new() }),
            world.owner_request(node("D"), maintenance),
        ];
        for command in commands {
            assert!(!keeps_basis(&mut world, command));
        }
        assert!(PoolBasis::of(&world.state).state().check_key(&node("B")).is_err());
    }
}
