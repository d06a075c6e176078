//! Follows how the supers compile a staged policy, and how it becomes active. For a signing policy, the validators
//! compile too.

use std::time::{Duration, Instant};

use api::kinds::Readiness;
use api::op;
use api::policies::{PoliciesView, PolicyView, ReplicaView};
use api::problem::Code;
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::text::{name_or_key, note, pluralize};
use kernel::base::limits::STAGE_S;
use kernel::model::policies::Slot;

use super::status::policies_of_slot;

/// Interval between two checks of the nodes' progress.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Nodes go on compiling during an election, so the wait outlasts one of this length.
const ELECTION_PATIENCE: Duration = Duration::from_secs(60);
/// An activation that waits for less than this shows no progress.
const QUIET_TIME: Duration = Duration::from_secs(3);

/// The latest states of the nodes for one policy.
pub struct Progress<'a> {
    api: &'a ApiClient,
    slot: Slot,
    digest: &'a str,
    began: Instant,
    nodes: Vec<ReplicaView>,
    /// The states at the last line of progress.
    shown: Vec<ReplicaView>,
    quiet_time: Duration,
}

impl<'a> Progress<'a> {
    pub fn new(api: &'a ApiClient, slot: Slot, digest: &'a str) -> Self {
        Self { api, slot, digest, began: Instant::now(), nodes: Vec::new(), shown: Vec::new(), quiet_time: QUIET_TIME }
    }

    /// Waits for every node, and fails unless all can run the policy.
    pub async fn wait_for_all(&mut self) -> Result<(), Failure> {
        self.quiet_time = Duration::ZERO;
        self.wait_until(|_| false).await?;
        let failed = self.names(Readiness::Failed);
        if failed.is_empty() {
            return Ok(());
        }
        let hint =
            "a majority is enough to activate the policy; see `pingward policy status`, and the logs of these nodes";
        Err(Failure::new(format!("the policy cannot run on: {}", failed.join("; ")), hint))
    }

    /// Waits for every node, but not beyond `patience`.
    pub async fn wait_at_most(&mut self, patience: Duration) -> Result<(), Failure> {
        self.wait_until(|progress| progress.began.elapsed() >= patience).await
    }

    /// Waits until another node reports its result.
    pub async fn wait_for_next(&mut self) -> Result<(), Failure> {
        let before = self.nodes.clone();
        self.wait_until(|progress| progress.nodes != before).await
    }

    /// Whether every node has reported its result.
    pub fn is_complete(&self) -> bool {
        self.names(Readiness::Waiting).is_empty()
    }

    /// The nodes that are still waiting or have failed.
    pub fn unready(&self) -> Vec<String> {
        [self.names(Readiness::Waiting), self.names(Readiness::Failed)].concat()
    }

    async fn wait_until(&mut self, is_enough: impl Fn(&Self) -> bool) -> Result<(), Failure> {
        loop {
            self.refresh().await?;
            if self.is_complete() || is_enough(self) {
                return Ok(());
            }

            if self.began.elapsed().as_secs() >= STAGE_S {
                let minutes = STAGE_S / 60;
                let waiting = self.names(Readiness::Waiting).join(", ");
                return Err(Failure::new(
                    format!("the policy is staged, but after {minutes} min it is not compiled on: {waiting}"),
                    "a majority is enough to activate the policy; check that these nodes are running",
                ));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn refresh(&mut self) -> Result<(), Failure> {
        let answer = read_despite_election(self.api).await?;
        let policy =
            policies_of_slot(&answer, self.slot).into_iter().find(|policy| policy.digest.as_str() == self.digest);
        let policy = policy.ok_or_else(|| {
            Failure::new("the policy is no longer staged", "newer policies replaced it; stage it again")
        })?;

        self.nodes = nodes(policy).cloned().collect();
        if self.nodes != self.shown && self.began.elapsed() >= self.quiet_time {
            self.shown.clone_from(&self.nodes);
            let all = if policy.validators.is_empty() {
                pluralize(&self.nodes.len(), "super", "supers")
            } else {
                format!("{} supers and validators", self.nodes.len())
            };
            note(&format!("the {} policy is ready on {} of {all}", self.slot, self.names(Readiness::Ready).len()));
        }
        Ok(())
    }

    /// The nodes in a state, each with the reason that it has given.
    fn names(&self, state: Readiness) -> Vec<String> {
        let text = |node: &ReplicaView| match &node.why {
            Some(why) => format!("{}: {why}", node_name(node)),
            None => node_name(node),
        };
        self.nodes.iter().filter(|node| node.state == state).map(text).collect()
    }
}

/// Waits until scheduled policies are active. Fails if one of them is cancelled or replaced meanwhile.
pub async fn wait_until_active(api: &ApiClient, policies: &[(Slot, &str)]) -> Result<(), Failure> {
    for &(slot, digest) in policies {
        loop {
            let answer = read_despite_election(api).await?;
            let row = answer.slots.get(slot);
            let is_scheduled = row.scheduled.as_ref().is_some_and(|next| next.digest.as_deref() == Some(digest));
            if is_scheduled {
                tokio::time::sleep(POLL_INTERVAL).await;
            } else if row.active.as_ref().is_some_and(|active| active.digest.as_str() == digest) {
                break;
            } else {
                let message = format!("the {slot} policy {digest} was cancelled or replaced");
                return Err(Failure::new(message, "`pingward changes` says why"));
            }
        }
    }
    Ok(())
}

async fn read_despite_election(api: &ApiClient) -> Result<PoliciesView, Failure> {
    let began = Instant::now();
    loop {
        match api.read(op::Policies).await {
            Err(failure) if failure.has_code(Code::NoLeader) && began.elapsed() < ELECTION_PATIENCE => {}
            result => return result,
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Every super and validator, with its state for a policy.
pub fn nodes(policy: &PolicyView) -> impl Iterator<Item = &ReplicaView> {
    policy.replicas.iter().chain(&policy.validators)
}

pub fn node_name(node: &ReplicaView) -> String {
    name_or_key(node.name.as_ref(), &node.node)
}
