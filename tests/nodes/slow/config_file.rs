//! Tests how a config file changes policies: every slot and kind of change, at a start and a reload, alone and in a
//! group. Each step edits all slots at once, so two clusters cover the whole table.

use std::collections::BTreeMap;

use config::{Component, PolicySource};
use kernel::base::envelope::{APPROVAL_TYPE, APPROVERS_TYPE};
use kernel::model::policies::Slot;
use kernel::{AuthMethod, Digest, FeatureLevel, Operation, State};
use net::keys::NodeKey;
use serde_json::json;
use server::{Node, Replica as _};
use supernode::SuperPart;
use supernode::alerts::Wording as _;
use supernode::policy_manager::{FileAlerts, Obstacle, Waiting};
use tokio::time::timeout;

use crate::kit::cluster::{TestCluster, operate};
use crate::kit::config_file::{Trigger, bytes, digest, file_alerts, source};
use crate::kit::records::{TestValidator, start_cluster, stop_all};
use crate::kit::requests::{propose, repeat};
use crate::kit::{HANG, follower_key, group, sign, signed, until};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Edit {
    Component,
    Rebuild,
    Config,
    Invalid,
}

type Policies = BTreeMap<Slot, PolicySource>;

fn waiting(node: &Node) -> Vec<Waiting> {
    file_alerts(node).waiting
}

/// Waits until the alerts of a super meet a condition. Each entry of the log checks it again.
async fn until_alerts(node: &Node, what: &str, condition: impl Fn(&FileAlerts) -> bool) {
    let mut applied = group(node).applied();
    let met = timeout(HANG, async {
        while !condition(&file_alerts(node)) {
            applied.changed().await.unwrap();
        }
    });
    assert!(met.await.is_ok(), "timeout while waiting for {what}: {:?}", file_alerts(node));
}

async fn until_waiting(node: &Node, what: &str, condition: impl Fn(&[Waiting]) -> bool) {
    until_alerts(node, what, |alerts| condition(&alerts.waiting)).await;
}

struct Table {
    cluster: TestCluster,
    validator: TestValidator,
    size: usize,
    /// The last valid policies of the file.
    policies: Policies,
    edits: u32,
    builds: u8,
    approver: Option<NodeKey>,
}

impl Table {
    async fn new(size: usize) -> Self {
        let (cluster, mut validators) = start_cluster(size, 1).await;
        until(cluster.supers()[0], "the level", |state| (state.settings.level == FeatureLevel::NEWEST).then_some(()))
            .await;
        let policies = Slot::ALL.into_iter().map(|slot| (slot, source(slot, 0))).collect();
        Self { cluster, validator: validators.remove(0), size, policies, edits: 0, builds: 0, approver: None }
    }

    fn first(&self) -> &Node {
        self.cluster.supers()[0]
    }

    async fn targets(&self) -> Vec<Option<Digest>> {
        let leader = self.cluster.leader().await;
        leader.read(|state| Slot::ALL.into_iter().map(|slot| state.slot(slot).row.target()).collect())
    }

    /// Edits the policy of every slot.
    fn edit(&mut self, edit: Edit) -> Policies {
        self.edits += 1;
        // Three builds in rotation make each policy a new one, and keep the number of compilations small.
        self.builds = (self.builds + u8::from(matches!(edit, Edit::Component | Edit::Rebuild))) % 3;

        let mut policies = self.policies.clone();
        for (slot, policy) in &mut policies {
            let fresh = source(*slot, self.edits);
            // An empty custom section changes the digest and nothing else.
            let build = [bytes(&fresh.component), vec![0, 2, 1, b'a' + self.builds]].concat();
            let new_path = self.cluster.folder(&format!("{slot}-{}.wasm", self.edits));

            let (path, content) = match (edit, &policy.component) {
                (Edit::Config, _) => {
                    policy.config = fresh.config;
                    continue;
                }
                (Edit::Component, _) => (new_path, build),
                (Edit::Rebuild, Component::File(path)) => (path.clone(), build),
                (Edit::Rebuild, Component::Builtin(_)) => panic!("only a file can be rebuilt"),
                (Edit::Invalid, _) => (new_path, b"\0asm\x01\0\0\0".to_vec()),
            };
            std::fs::write(&path, content).unwrap();
            policy.component = Component::File(path);
        }

        if edit != Edit::Invalid {
            self.policies = policies.clone();
        }
        policies
    }

    /// Restarts the first super with these policies, or reloads all supers at once.
    async fn load(&mut self, policies: &Policies, trigger: Trigger) {
        self.cluster.config_mut(0).policies = policies.clone();
        if trigger == Trigger::Start {
            self.cluster.kill(0).await;
            return self.cluster.start(0).await;
        }

        let config = self.cluster.config_mut(0).clone();
        let contexts: Vec<_> = self.cluster.supers().into_iter().map(|node| node.context()).collect();
        let reloads = contexts.iter().map(|context| context.part::<SuperPart>().unwrap().reload(&config));
        futures_util::future::join_all(reloads).await;
        while group(self.first()).linearizable().await.is_err() {}
    }

    async fn require_approvals(&mut self) {
        // The new list would cancel scheduled policies, because they lack approvals.
        let is_idle = |state: &State| Slot::ALL.into_iter().all(|slot| state.slot(slot).row.scheduled.is_none());
        until(self.first(), "the scheduled policies", |state| is_idle(state).then_some(())).await;

        let key = follower_key(9);
        let list = json!({ "version": 1, "threshold": 1, "keys": [{ "name": "ada", "key": key.id().to_string() }] });
        let proof = sign(&group(self.first()), APPROVERS_TYPE, list, &[&key]);
        operate(&self.cluster, Operation::SetApprovers(proof)).await;
        self.approver = Some(key);
    }

    async fn stop_validator(&mut self) {
        self.validator.node.take().unwrap().kill().await;
    }

    async fn until_applied(&self, policies: &Policies, what: &str) {
        let digests: Vec<_> = policies.iter().map(|(slot, source)| (*slot, Some(digest(source)))).collect();
        for node in self.cluster.supers() {
            until(node, what, |state| {
                digests.iter().all(|(slot, new)| state.slot(*slot).row.target() == *new).then_some(())
            })
            .await;
            until_waiting(node, what, <[Waiting]>::is_empty).await;
        }
    }

    /// With an approver, each change waits for the approval, and then for the stopped validator.
    async fn run_edits(&mut self, trigger: Trigger) {
        for edit in [Edit::Component, Edit::Rebuild, Edit::Config, Edit::Invalid] {
            let cell = format!("{edit:?} at a {trigger:?} of {} supers, edit {}", self.size, self.edits);
            let applies = edit != Edit::Invalid;
            let approver = self.approver.clone().filter(|_| applies);
            if approver.is_some() {
                self.stop_validator().await;
            }

            let before = self.targets().await;
            let policies = self.edit(edit);
            self.load(&policies, trigger).await;
            if !applies {
                let names_all = |alerts: &FileAlerts| {
                    alerts
                        .not_applied
                        .as_ref()
                        .is_some_and(|it| it.alert().summary.matches("is rejected:").count() == 4)
                };
                until_alerts(self.first(), &cell, names_all).await;
                assert_eq!((self.targets().await, waiting(self.first())), (before, vec![]), "{cell}");
                continue;
            }

            if let Some(approver) = approver {
                let lacks_approval = |change: &Waiting| matches!(change.obstacle, Obstacle::Approvers { .. });
                until_waiting(self.first(), &cell, |all| all.len() == 4 && all.iter().all(lacks_approval)).await;
                assert_eq!(self.targets().await, before, "{cell}");

                let leader = self.cluster.leader().await;
                for (slot, source) in &policies {
                    let payload = json!({ "slot": slot.name(), "policy": digest(source).to_string() });
                    propose(&leader, signed(&leader, APPROVAL_TYPE, payload, &[&approver])).await.unwrap();
                }

                let obstacle = Obstacle::Validators { ready: 0, needed: 1 };
                let expected = [Waiting { slot: Slot::Signing, policy: digest(&policies[&Slot::Signing]), obstacle }];
                until_waiting(self.first(), &cell, |all| all == expected).await;
                self.validator.start().await;
            }

            self.until_applied(&policies, &cell).await;
        }
    }

    async fn stage_signing(&self, number: u32) -> Digest {
        let source = source(Slot::Signing, number);
        let context = self.first().context();
        let manager = &context.part::<SuperPart>().unwrap().policies;
        let stage = async || {
            let component = bytes(&source.component).into();
            manager.stage_candidate(Slot::Signing, component, &source.config, false, AuthMethod::Socket, None).await
        };
        repeat(stage).await.unwrap().unwrap().policy
    }

    /// Lets rounds pass, so that the present candidates are displaced before later ones.
    async fn age_candidates(&self) {
        let last = group(self.first()).read(|state| state.rounds.settled.plus(3));
        until(self.first(), "more rounds", |state| (state.rounds.settled >= last).then_some(())).await;
    }

    /// Reloads a file with another signing policy, after which exactly the `expected` policies must wait. A delayed
    /// reload returns early, and the super completes it later.
    async fn reload_signing(&mut self, source: &PolicySource, expected: &[Digest], what: &str) {
        self.policies.insert(Slot::Signing, source.clone());
        self.load(&self.policies.clone(), Trigger::Reload).await;

        until_alerts(self.first(), what, |alerts| {
            alerts.not_applied.is_none() && alerts.waiting.iter().map(|change| &change.policy).eq(expected)
        })
        .await;
    }

    /// Interrupts a signing policy that waits for the stopped validator.
    async fn run_interruptions(&mut self) {
        let original = self.policies[&Slot::Signing].clone();
        self.age_candidates().await;
        let chosen = self.stage_signing(100).await;
        until(self.first(), "the validator", |state| state.policies[&chosen].ready_validators.first().copied()).await;
        self.stop_validator().await;

        let [first, second, third] = [101, 102, 103].map(|number| source(Slot::Signing, number));
        self.reload_signing(&first, &[digest(&first)], "the first edit").await;
        self.reload_signing(&original, &[], "the edit to be taken back").await;
        self.reload_signing(&first, &[digest(&first)], "the first edit again").await;
        self.reload_signing(&second, &[digest(&second)], "the second edit to replace the first").await;

        operate(&self.cluster, Operation::Activate { slot: Slot::Signing, policy: chosen, round: None }).await;
        for node in self.cluster.supers() {
            until_waiting(node, "the end of the change", <[Waiting]>::is_empty).await;
        }
        self.reload_signing(&second, &[], "the operator's choice to stay").await;
        self.load(&self.policies.clone(), Trigger::Start).await;
        while group(self.first()).linearizable().await.is_err() {}
        assert_eq!(waiting(self.first()), [], "the operator's choice stays after a restart");

        self.reload_signing(&third, &[digest(&third)], "the third edit").await;
        self.age_candidates().await;
        for number in 104..108 {
            self.stage_signing(number).await;
        }

        self.validator.start().await;
        self.until_applied(&self.policies, "the displaced candidate").await;
    }

    async fn stop(self) {
        stop_all(self.cluster, vec![self.validator], Vec::new()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_super_applies_every_edit_at_a_start_and_at_a_reload() {
    let mut table = Table::new(1).await;
    table.run_edits(Trigger::Reload).await;
    table.run_edits(Trigger::Start).await;
    table.run_interruptions().await;
    table.require_approvals().await;
    table.run_edits(Trigger::Reload).await;
    table.run_edits(Trigger::Start).await;
    table.stop().await;
}

/// A single super gets the same edits above, and `cargo test` edits the files of a group.
mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_group_applies_every_edit_at_a_start_and_at_a_reload() {
        let mut table = Table::new(3).await;
        table.run_edits(Trigger::Reload).await;
        table.run_interruptions().await;
        table.require_approvals().await;
        table.run_edits(Trigger::Reload).await;
        table.run_edits(Trigger::Start).await;
        table.stop().await;
    }
}
