use super::*;
use crate::Operation;
use crate::base::envelope::{APPROVAL_TYPE, APPROVERS_TYPE};
use crate::policies::decide::FaultKind;
use crate::scripts::world::{SimulatedRound, World, policy};
use crate::signed::tests::{id, payload, sign, signed};

fn list(world: &World, (version, threshold): (u64, u32), keys: &[u8], signers: &[u8]) -> Operation {
    let keys: Vec<_> = keys.iter().map(|number| format!(r#"{{"name":"k{number}","key":"{}"}}"#, id(*number))).collect();
    let fields = format!(r#""version":{version},"threshold":{threshold},"keys":[{}]"#, keys.join(","));
    Operation::SetApprovers(sign(APPROVERS_TYPE, signers, &payload(&world.state, &fields)))
}

fn of_policy(name: &str) -> String {
    format!(r#""slot":"reward","policy":"{}""#, policy(name))
}

fn activation(name: &str) -> Operation {
    Operation::Activate { slot: Slot::Reward, policy: policy(name), round: None }
}

fn lacks_signatures(reply: Result<Reply, Rejection>) -> bool {
    matches!(reply, Err(Rejection::Approval(ApprovalError::TooFew { .. })))
}

impl World {
    /// Two of the keys 11, 12 and 13 must approve, and `all:1` is staged.
    fn with_approvers() -> Self {
        let mut world = Self::with_keys(&[1]);
        world.operate("", list(&world, (1, 2), &[11, 12, 13], &[11, 12])).reply.unwrap();
        world.stage("all:1", true).reply.unwrap();
        world
    }

    fn active_after(&mut self, rounds: u32, reward_fault: Option<FaultKind>) -> Option<Digest> {
        (0..rounds).for_each(|_| drop(self.settle(&SimulatedRound { reward_fault, ..SimulatedRound::default() })));
        self.state.slot(Slot::Reward).row.active
    }
}

#[test]
fn a_policy_decides_only_after_enough_different_approvers_have_signed() {
    let mut world = World::with_approvers();
    let stranger = Err(Rejection::Approval(ApprovalError::NoApprover(id(9))));
    assert_eq!(world.submit(APPROVAL_TYPE, &[9], &of_policy("all:1")), stranger);
    (0..2).for_each(|_| drop(world.submit(APPROVAL_TYPE, &[11], &of_policy("all:1")).unwrap()));
    let emergency = Operation::EmergencyActivate { slot: Slot::Reward, policy: policy("all:1"), round: None };
    assert!(lacks_signatures(world.operate("", emergency).reply));
    let expired = signed(&world.state, APPROVAL_TYPE, &[12], &of_policy("all:1")).unwrap();
    world.now_ms += 3_600_000;
    world.active_after(1, None);
    assert!(matches!(world.apply(expired).reply, Err(Rejection::Expired { .. })));
    assert!(lacks_signatures(world.operate("", activation("all:1")).reply));

    world.submit(APPROVAL_TYPE, &[13], &of_policy("all:1")).unwrap();
    world.stage("all:1", true).reply.unwrap();
    world.operate("", activation("all:1")).reply.unwrap();
    assert_eq!(world.active_after(2, None), Some(policy("all:1")));
}

#[test]
fn no_rollback_leads_to_an_unapproved_policy() {
    let mut world = World::with_approvers();
    world.submit(APPROVAL_TYPE, &[11, 12], &of_policy("all:1")).unwrap();
    world.operate("", activation("all:1")).reply.unwrap();
    world.active_after(2, None);
    assert!(lacks_signatures(world.operate("", Operation::Rollback(Slot::Reward)).reply));
    world.stage("all:2", true).reply.unwrap();
    world.operate("", Operation::SetBuiltin { slot: Slot::Reward, policy: policy("all:2") }).reply.unwrap();
    assert_eq!(world.active_after(5, Some(FaultKind::Trap)), None);
}

#[test]
fn a_scheduled_policy_needs_the_approvals_of_its_first_round() {
    let mut world = World::with_approvers();
    world.submit(APPROVAL_TYPE, &[11, 12], &of_policy("all:1")).unwrap();
    world.operate("", activation("all:1")).reply.unwrap();
    world.operate("", list(&world, (2, 2), &[12, 13], &[12, 13])).reply.unwrap();
    assert_eq!(world.active_after(3, None), Some(policy("flat")));
}

#[test]
fn only_the_approvers_change_their_list_and_each_list_works_once() {
    let mut world = World::with_keys(&[]);
    assert!(lacks_signatures(world.operate("", list(&world, (1, 2), &[11, 12], &[11, 9])).reply));
    for (threshold, keys) in [(0, &[11][..]), (3, &[11, 12]), (1, &[11, 11])] {
        assert!(world.operate("", list(&world, (1, threshold), keys, &[11, 12])).reply.is_err());
    }
    let (first, off) = (list(&world, (1, 2), &[11, 12], &[11, 12]), list(&world, (2, 0), &[], &[11, 12]));
    assert_eq!(world.operate("", off.clone()).reply, Err(Rejection::Approval(ApprovalError::Version { next: 1 })));
    world.operate("", first.clone()).reply.unwrap();
    for signers in [&[9][..], &[11], &[9, 11]] {
        assert!(lacks_signatures(world.operate("", list(&world, (2, 1), &[9], signers)).reply));
    }
    world.operate("", off.clone()).reply.unwrap();
    assert!(world.operate("", first).reply.is_err() && world.state.approvers().is_none());
    world.operate("", list(&world, (3, 1), &[11], &[11])).reply.unwrap();
    assert!(world.operate("", off).reply.is_err() && world.state.approvers().is_some());
    let late = list(&world, (4, 0), &[], &[11]);
    world.now_ms += 3_600_000;
    assert!(matches!(world.operate("", late).reply, Err(Rejection::Expired { .. })));
}
