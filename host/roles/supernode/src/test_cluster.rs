//! A cluster of one super without I/O, for tests of explanations and notifications. Its policies resemble the default
//! ones, and its guard and guardrails are the real ones.

use std::collections::BTreeSet;

use kernel::model::access::Proof;
use kernel::model::members::OwnerAction;
use kernel::model::policies::interface::presence;
use kernel::model::policies::{Call, Description, Evaluation, Judgement, Policy, Reward, Slot};
use kernel::model::rounds::Presence;
use kernel::observe::rounds::guard;
use kernel::replay::outlook::Projection;
use kernel::testing::{self, ClusterSetup, NativePolicy, PolicyUpload};
use kernel::{Command, Entry, NodeId, Operation, Outcome, Reply, Settings, Settle, Standing, State};
use net::keys::NodeKey;
use serde_json::json;

use crate::early_warnings::EarlyWarnings;

/// Warns after 2 misses in a row, suspends after 3 and bans after 5. Pays 10 points for an answer.
#[derive(Clone)]
pub struct TestPolicy {
    description: Description,
    pub ban_rounds: u32,
    pub is_paying: bool,
    /// Clears the strikes with a ban, pays suspended members too, and takes points for a miss.
    pub is_unusual: bool,
}

impl Policy for TestPolicy {
    fn description(&self) -> &Description {
        &self.description
    }

    fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
        let points = |(seen, standing): (&u8, &u8)| match *seen {
            _ if !self.is_paying => 0,
            presence::UP if self.is_unusual || *standing != Standing::Suspended.code() => 10,
            presence::DOWN if self.is_unusual => -25,
            _ => 0,
        };
        let points: Vec<i64> = call.members.presence.iter().zip(&call.members.standing).map(points).collect();
        Evaluation::native(Ok(Reward { reasons: vec![0; points.len()], points, ..Reward::default() }))
    }

    fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
        let mut judgement =
            NativePolicy::parse(&format!("streak:2,3,5,{}", self.ban_rounds)).judge(call).result.unwrap();
        judgement.reasons.fill(0);
        judgement
            .strikes
            .iter_mut()
            .filter(|strikes| self.is_unusual && **strikes >= 5)
            .for_each(|strikes| *strikes = 0);
        Evaluation::native(Ok(judgement))
    }
}

#[derive(Clone)]
pub struct TestCluster {
    pub state: State,
    pub policy: TestPolicy,
    /// The key of `node-0`, `node-1` and so on.
    pub nodes: Vec<NodeId>,
    /// The members that do not answer.
    pub down: BTreeSet<NodeId>,
    /// The commands and their outcomes that no test has taken yet.
    pub log: Vec<(Entry, Outcome)>,
}

impl TestCluster {
    /// A cluster whose members have answered in one round.
    pub fn new(settings: Settings, members: u8) -> Self {
        let key = |number: u8| Self::key(number).id();
        let description = Description { name: "test".into(), version: "1".into(), ..Description::default() };
        let mut cluster = Self {
            state: State::default(),
            policy: TestPolicy { description: description.clone(), ban_rounds: 60, is_paying: true, is_unusual: false },
            nodes: (0..members).map(key).collect(),
            down: BTreeSet::new(),
            log: Vec::new(),
        };

        let upload = |slot: Slot| PolicyUpload::new(slot, slot.name().as_bytes(), description.clone());
        let setup = ClusterSetup::new(key(u8::MAX), settings, &[], 1_000_000_000_000);
        for command in (ClusterSetup { policies: Slot::OF_ROUNDS.map(upload).into(), ..setup }).commands() {
            cluster.accept(command);
        }

        for node in cluster.nodes.clone() {
            assert!(cluster.join(node));
        }
        (0..2).for_each(|_| drop(cluster.settle(0)));
        cluster
    }

    pub fn key(number: u8) -> NodeKey {
        NodeKey::from_seed(&[number; 32])
    }

    pub fn name(&self, node: &NodeId) -> String {
        format!("node-{}", self.nodes.iter().position(|other| other == node).unwrap())
    }

    /// Returns the reply; `None` if the command is rejected.
    pub fn apply(&mut self, command: Command) -> Option<Reply> {
        let outcome = self.state.apply_next(&command);
        let reply = outcome.reply.clone().ok();
        self.log.push((Entry { index: self.state.group.applied, command }, outcome));
        reply
    }

    fn accept(&mut self, command: Command) {
        assert!(self.apply(command).is_some(), "{:?}", self.log.last());
    }

    pub fn operate(&mut self, operation: Operation) -> bool {
        self.apply(testing::operate(operation, "test", 0)).is_some()
    }

    /// Signs a request with the key of the owner, or else of the node. All keys must come from [`TestCluster::key`].
    pub fn ask_as_owner(&mut self, node: NodeId, action: OwnerAction) -> bool {
        let now_ms = self.state.clock.stamp_ms;
        let mut payload = match &action {
            OwnerAction::DeclareMaintenance { start_ms, duration_ms } => {
                json!({ "start_ms": start_ms, "duration_ms": duration_ms })
            }
            OwnerAction::EndMaintenance { start_ms } => json!({ "start_ms": start_ms }),
            OwnerAction::Retire { reason } | OwnerAction::Object { reason } => json!({ "reason": reason }),
            OwnerAction::SetOwner { owner } => json!({ "owner": owner.to_string() }),
            OwnerAction::ReplaceKey { new_key } => json!({ "new_key": new_key.to_string() }),
            OwnerAction::SetPayoutAddress { address } => json!({ "address": address }),
        };

        let member = &self.state.members[&node];
        let cluster = &self.state.group.cluster;
        let signer = member.owner_key().unwrap_or(node);
        payload["cluster"] = cluster.to_string().into();
        payload["node"] = node.to_string().into();
        payload["sequence"] = member.sequence(signer != node).next().into();
        payload["expires_ms"] = (now_ms + 1_000).into();

        let cosigner =
            payload.get("owner").or(payload.get("new_key")).and_then(|key| NodeId::parse(key.as_str()?).ok());
        let payload = payload.to_string().into_bytes();
        let payload_type = action.payload_type();
        let sign = |signer| {
            let key = (0..=u8::MAX).map(Self::key).find(|key| key.id() == signer).unwrap();
            (signer, key.sign(payload_type, &payload))
        };
        let signatures = [signer].into_iter().chain(cosigner).map(sign).collect();

        let command = Proof::new(payload, signatures).command(payload_type, cluster, now_ms, None).unwrap();
        self.apply(command).is_some()
    }

    pub fn join(&mut self, node: NodeId) -> bool {
        self.apply(Command::Join(testing::join(node, &self.name(&node), 0))).is_some()
    }

    /// Settles the next round. It is suspect if the guard says so, or if `causes` has a bit.
    pub fn settle(&mut self, causes: u8) -> Settle {
        let down = self.down.clone();
        self.settle_with(causes, |node| if down.contains(node) { Presence::Down } else { Presence::Up })
    }

    pub fn settle_with(&mut self, causes: u8, seen: impl Fn(&NodeId) -> Presence) -> Settle {
        let mut report = testing::report(&self.state, seen);
        report.guard_result = guard::evaluate(&report, &self.state);
        report.guard_result.causes |= causes;
        let now_ms = self.state.rounds.settled_ms + self.state.settings.active.interval_ms;
        let settle = testing::settlement(&self.state, report, &self.policy, &self.policy, now_ms);
        self.accept(Command::Settle(Box::new(settle.clone())));
        settle
    }

    /// The early warnings after the last round, which look at most `rounds` ahead.
    pub fn warnings(&self, mut rounds: u32) -> EarlyWarnings {
        let projection = Projection::gather(&self.state, |_, member| self.state.is_missing(member));
        let has_time = || {
            rounds -= 1;
            rounds > 0
        };
        let outlooks = projection.map(|projection| projection.run(&self.policy, has_time));
        EarlyWarnings::new(self.state.rounds.settled, outlooks.unwrap_or_default())
    }
}
