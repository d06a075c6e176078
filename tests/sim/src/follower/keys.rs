//! Owners sign requests and replace the keys of their followers. A dishonest super and the thief of a former key try to
//! take their points.

use std::sync::LazyLock;

use kernel::base::envelope::{CLAIM_TYPE, KEY_REPLACEMENT_TYPE, OWNER_TYPE, PAYOUT_ADDRESS_TYPE};
use kernel::model::access::Proof;
use kernel::model::members::Member;
use kernel::{Claim, Command, NodeId};
use net::keys::NodeKey;
use serde_json::{Value, json};

use super::Health;
use crate::raft::Payload;
use crate::world::World;

/// Time after which a signed request expires, ms.
const EXPIRY_MS: u64 = 10 * 60 * 1_000;

/// The wallet to which all dishonest claims pay.
pub(crate) static THIEF: LazyLock<NodeId> = LazyLock::new(|| NodeKey::from_seed(&[0x7f; 32]).id());

/// The keys that an owner has besides the one in use.
#[derive(Debug)]
pub(super) struct Keys {
    owner: NodeKey,
    /// The key that the owner has asked for, or will ask for.
    next: NodeKey,
    former: Option<NodeKey>,
}

impl Keys {
    pub(super) fn of(first: &NodeKey) -> Self {
        Self { owner: NodeKey::from_seed(&first.derive(b"owner")), next: successor(first), former: None }
    }
}

fn successor(key: &NodeKey) -> NodeKey {
    NodeKey::from_seed(&key.derive(b"next"))
}

impl World {
    /// Signs a request about a member with its next sequence, and reads it as a super does.
    pub(crate) fn sign(&mut self, at: usize, payload_type: &str, signers: &[NodeKey], mut fields: Value) -> Command {
        let (cluster, expires_ms) = (self.oracle.state.group.cluster.clone(), self.true_ms() + EXPIRY_MS);
        let sequence = match at.checked_sub(self.followers.len()) {
            Some(nth) => &mut self.rows[nth].sequence,
            None => &mut self.followers[at].owner.sequence,
        };
        *sequence += 1;
        fields["sequence"] = (*sequence).into();
        fields["cluster"] = cluster.to_string().into();
        fields["node"] = self.node_of(at).to_string().into();
        fields["expires_ms"] = expires_ms.into();
        let payload = fields.to_string().into_bytes();
        let signatures = signers.iter().map(|key| (key.id(), key.sign(payload_type, &payload))).collect();
        let now_ms = self.leader().map_or(0, |leader| self.stamp(leader));
        Proof::new(payload, signatures).command(payload_type, &cluster, now_ms, None).expect("a valid request")
    }

    fn has_owner_key(&self, at: usize) -> bool {
        self.oracle.state.members.get(&self.followers[at].node).and_then(Member::owner_key).is_some()
    }

    /// Signs a claim with the key that may claim now.
    pub(super) fn sign_claim(&mut self, at: usize, amount: &Value) -> Claim {
        let follower = &self.followers[at];
        let key = if self.has_owner_key(at) { &follower.keys.owner } else { &follower.key }.clone();
        let Command::Claim(claim) = self.sign(at, CLAIM_TYPE, &[key], json!({ "amount": amount })) else {
            unreachable!("the payload is a claim")
        };
        claim
    }

    pub(crate) fn propose_all(&mut self, commands: Vec<Command>) {
        let Some(leader) = self.leader() else { return };
        for command in commands {
            self.propose(leader, Payload::Command(command));
        }
        self.drive(leader);
    }

    /// Asks to replace a follower's key, whatever the follower's standing is. The first request also sets the owner.
    pub(crate) fn request_new_key(&mut self, at: usize) {
        let follower = &self.followers[at];
        let (node, owner, next) = (follower.key.clone(), follower.keys.owner.clone(), follower.keys.next.clone());
        let mut commands = Vec::new();
        if !self.has_owner_key(at) {
            let fields = json!({ "owner": owner.id().to_string() });
            commands.push(self.sign(at, OWNER_TYPE, &[node, owner.clone()], fields));
        }
        let fields = json!({ "new_key": next.id().to_string() });
        commands.push(self.sign(at, KEY_REPLACEMENT_TYPE, &[owner, next], fields));
        self.propose_all(commands);
    }

    /// Sets or clears a follower's payout address. Sometimes the node's key asks for it although the node has an owner.
    pub(crate) fn request_address(&mut self, at: usize) {
        let (draw, follower) = (self.random.below(8), &self.followers[at]);
        let key = if self.has_owner_key(at) && draw > 2 { &follower.keys.owner } else { &follower.key }.clone();
        let address = (draw < 7).then(|| format!("account {draw} of {}", key.id().short()));
        let request = self.sign(at, PAYOUT_ADDRESS_TYPE, &[key], json!({ "address": address }));
        self.propose_all(vec![request]);
    }

    /// Gives the follower the key that the cluster has just made its own.
    pub(crate) fn use_new_key(&mut self, at: usize) {
        let follower = &mut self.followers[at];
        let after_next = successor(&follower.keys.next);
        let new = std::mem::replace(&mut follower.keys.next, after_next);
        follower.node = new.id();
        follower.keys.former = Some(std::mem::replace(&mut follower.key, new));
        let runs = follower.health == Health::Healthy;
        self.mark_faulty(at);
        if runs {
            self.kill_follower(at, false);
            self.start_follower(at);
        }
        self.unmark_faulty(at);
    }

    /// The leader redirects a signed claim, or invents one. A thief uses the follower's former key, if it has one.
    pub(crate) fn steal(&mut self, at: usize, keeps_proof: bool) {
        let claim = self.sign_claim(at, &"all".into());
        let proof = claim.proof.clone().filter(|_| keeps_proof);
        let mut commands = vec![Command::Claim(Claim { to: *THIEF, proof, ..claim })];
        let follower = &self.followers[at];
        if let (Some(former), Some(member)) =
            (follower.keys.former.clone(), self.oracle.state.members.get(&follower.node))
        {
            commands.push(Command::Join(member.join(former.id(), self.oracle.state.clock.stamp_ms)));
            commands.push(self.sign(at, CLAIM_TYPE, &[former], json!({ "amount": "all", "to": THIEF.to_string() })));
        }
        self.propose_all(commands);
    }
}
