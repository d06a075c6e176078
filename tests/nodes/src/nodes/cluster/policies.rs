//! Tests policy changes in a group: staging on any super, compiling on all of them, shadowing, activation and rollback.

use config::builtin;
use kernel::model::policies::{Description, FaultKind};
use kernel::{AuthMethod, Operation, Rejection};
use supernode::SuperPart;

use super::*;

/// The ban policy with a different config each time. Its decisions about members that are up stay the same.
fn config(ban_rounds: u64) -> String {
    format!("{{\"ban\":5,\"ban_rounds\":{ban_rounds},\"suspend\":3,\"warn\":2}}")
}

/// A policy that passes admission and misbehaves only when it decides about real rounds.
const MISBEHAVE: &[u8] = include_bytes!("../../../../support/misbehave/misbehave.wasm");

impl TestCluster {
    async fn stage(&self, at: usize, config: &str) -> Digest {
        self.stage_component(at, builtin::BAN.component, config).await
    }

    async fn stage_component(&self, at: usize, component: &[u8], config: &str) -> Digest {
        let context = self.supers[at].node().context().clone();
        let policies = &context.part::<SuperPart>().unwrap().policies;
        let stage = async || {
            policies.stage_candidate(Slot::Ban, component.into(), config, false, AuthMethod::Socket, None).await
        };
        repeat(stage).await.unwrap().unwrap().policy
    }

    async fn operate(&self, operation: Operation) -> Result<Reply, Rejection> {
        decide(&self.leader().await, operation).await
    }
}

fn ready_supers(state: &State, policy: &Digest) -> usize {
    state.policies.get(policy).map_or(0, |row| row.ready_seats.len())
}

fn is_active(state: &State, policy: Digest) -> bool {
    state.slot(Slot::Ban).row.active == Some(policy)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_super_that_was_dead_during_a_policy_change_compiles_the_policy_at_its_restart() {
    let mut cluster = TestCluster::of(3, 1_000).await;
    let followers = cluster.followers(3).await;
    let leader = cluster.leader().await;
    until(&leader, |state| all_up(state, 3)).await;

    // Leadership may have moved, and the test must not watch the super that it kills.
    let (at, leader) = cluster.leading().await;
    let staged_at = (at + 1) % 3;
    let dies = (at + 2) % 3;
    let first = leader.read(|state| state.slot(Slot::Ban).row.active.unwrap());

    // Any super accepts a policy, and all of them compile it.
    let shadowed = cluster.stage(staged_at, &config(61)).await;
    until(&leader, |state| ready_supers(state, &shadowed) == 3).await;
    cluster.operate(Operation::SetShadow { slot: Slot::Ban, policy: Some(shadowed) }).await.unwrap();

    cluster.kill(dies).await;
    let policy = cluster.stage(staged_at, &config(62)).await;
    until(&leader, |state| ready_supers(state, &policy) == 2).await;

    let Reply::From { round, memory_empty, .. } =
        cluster.operate(Operation::Activate { slot: Slot::Ban, policy, round: None }).await.unwrap()
    else {
        panic!("not activated")
    };
    assert_eq!(memory_empty, 0, "the same schema");
    until(&leader, |state| is_active(state, policy) && state.rounds.settled >= round).await;

    // The restarted super's disk contains the log, but its compiled code is lost.
    cluster.start(dies).await;
    until(&leader, |state| ready_supers(state, &policy) == 3).await;
    let restarted = group(cluster.supers[dies].node());
    until(&restarted, |state| is_active(state, policy)).await;
    assert!(cluster.supers[dies].node().context().part::<SuperPart>().unwrap().policies.is_prepared(&policy));

    // Each round was decided by one policy, the same on all supers.
    let last = cluster.rounds(2).await;
    for supernode in &cluster.supers {
        let store = supernode.node().context().part::<SuperPart>().unwrap().store.clone();
        for number in 1..=last.0 {
            let record = store.round(RoundId(number)).unwrap().unwrap();
            let expected = if number < round.0 { first } else { policy };
            let record = record.slots.iter().find(|record| record.slot == Slot::Ban).unwrap();
            assert_eq!(record.policy, Some(expected), "round {number}");
        }
    }
    assert_no_strikes(cluster.supers()[0], &followers).await;

    // All supers have the same shadow, including the one that was dead for most of the time.
    let shadows = timeout(HANG, async {
        loop {
            let statuses = cluster
                .supers
                .iter()
                .map(|supernode| supernode.node().context().part::<SuperPart>().unwrap().shadows.status(Slot::Ban));
            let statuses: Vec<_> = statuses.flatten().collect();
            if statuses.len() == 3
                && statuses.iter().all(|status| status.settled == statuses[0].settled && status.tally.rounds > 2)
            {
                return statuses;
            }
            tokio::time::sleep(POLL).await;
        }
    });

    let shadows = shadows.await.unwrap();
    for shadow in &shadows {
        assert_eq!((shadow.policy, shadow.is_partial, &shadow.tally), (shadowed, false, &shadows[0].tally));
    }
    // Both policies decide the same about members that are up.
    assert_eq!((shadows[0].tally.differing_members, shadows[0].tally.first), (0, None), "{:?}", shadows[0].tally);

    // One command restores the previous policy.
    cluster.operate(Operation::Rollback(Slot::Ban)).await.unwrap();
    until(&cluster.leader().await, |state| is_active(state, first)).await;
    for node in followers {
        node.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_super_that_cannot_run_a_policy_reports_the_reason() {
    let cluster = TestCluster::of(1, 1_000).await;
    let leader = cluster.leader().await;

    // These bytes never passed admission. Only a faulty super or one of a later release would propose them.
    let upload = PolicyUpload::new(Slot::Ban, b"\0asm of another release", Description::default());
    for command in upload.staging(&[], leader.now_ms()) {
        propose(&leader, command).await.unwrap();
    }

    let policy = upload.digest();
    until(&leader, |state| !state.policies[&policy].unready_seats.is_empty()).await;
    let why = leader.read(|state| state.policies[&policy].unready_seats[0].1.clone());
    assert!(why.starts_with("component: ") || why.starts_with("decode: "), "{why}");

    let refused = cluster.operate(Operation::Activate { slot: Slot::Ban, policy, round: None }).await;
    assert!(matches!(refused, Err(Rejection::NotReady { .. })), "{refused:?}");
}

/// Stages a policy that misbehaves when it decides, on all supers, and activates it. Returns the policy and its first
/// round.
async fn activate_misbehaving(cluster: &TestCluster, act: &str) -> (Digest, RoundId) {
    let leader = cluster.leader().await;
    let policy = cluster.stage_component(0, MISBEHAVE, &format!("{{\"act\":\"{act}\"}}")).await;
    until(&leader, |state| ready_supers(state, &policy) == cluster.supers.len()).await;
    let activated = cluster.operate(Operation::Activate { slot: Slot::Ban, policy, round: None }).await;
    let Ok(Reply::From { round, .. }) = activated else { panic!("{activated:?}") };
    (policy, round)
}

/// The stored result of the ban policy in a round.
fn ban_record(node: &Node, round: u64) -> Option<kernel::SlotRecord> {
    let record = node.context().part::<SuperPart>().unwrap().store.round(RoundId(round)).unwrap()?;
    record.slots.into_iter().find(|record| record.slot == Slot::Ban)
}

fn kind(record: &kernel::SlotRecord) -> Option<FaultKind> {
    record.fault.as_ref().map(|fault| fault.kind)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_policy_that_traps_stays_on_all_supers_even_if_the_leader_dies_meanwhile() {
    let mut cluster = TestCluster::of(3, 1_000).await;
    let followers = cluster.followers(3).await;
    let leader = cluster.leader().await;
    until(&leader, |state| all_up(state, 3)).await;
    let before = leader.read(|state| state.slot(Slot::Ban).row.active.unwrap());
    let (bad, from) = activate_misbehaving(&cluster, "panic").await;

    // The leader dies after the first fault. The next leader continues the count.
    until(&leader, |state| !state.slot(Slot::Ban).row.faults.is_empty()).await;
    let (dies, _) = cluster.leading().await;
    cluster.kill(dies).await;
    let leader = cluster.leader().await;
    until(&leader, |state| state.slot(Slot::Ban).row.faults.len() >= 5).await;
    cluster.start(dies).await;
    cluster.rounds(2).await;

    // The super that was restarted knows of all faults too.
    for supernode in &cluster.supers {
        let failure = group(supernode.node()).read(|state| state.recent_failure(Slot::Ban).cloned()).unwrap();
        assert!(failure.policy == bad && failure.series.unwrap().rounds >= 5, "{failure:?}");
    }
    cluster.operate(Operation::Rollback(Slot::Ban)).await.unwrap();
    until(&cluster.leader().await, |state| is_active(state, before)).await;

    let last = cluster.rounds(2).await.0;
    let records: Vec<_> = cluster
        .supers
        .iter()
        .map(|supernode| (from.0..=last).map(|round| ban_record(supernode.node(), round).unwrap()).collect::<Vec<_>>())
        .collect();
    assert!(records.iter().all(|rounds| *rounds == records[0]), "{records:?}");

    let (failed, others): (Vec<_>, Vec<_>) = records[0].iter().partition(|record| record.policy == Some(bad));
    // A round that is suspect because the leader changed does not call the ban policy.
    let faults = failed.iter().filter(|record| kind(record) == Some(FaultKind::Trap)).count();
    assert!(
        faults >= 5 && failed.iter().all(|record| matches!(kind(record), Some(FaultKind::Trap) | None)),
        "{failed:?}"
    );
    assert!(!others.is_empty() && others.iter().all(|record| record.policy == Some(before) && record.fault.is_none()));

    assert_no_strikes(cluster.supers()[0], &followers).await;

    for node in followers {
        node.kill().await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_policy_that_is_slow_on_the_leader_is_neutral_there_and_stays_active() {
    let cluster = TestCluster::of(3, 1_000).await;
    let followers = cluster.followers(3).await;
    let leader = cluster.leader().await;
    until(&leader, |state| all_up(state, 3)).await;

    let (at, _) = cluster.leading().await;
    let context = cluster.supers[at].node().context().clone();
    let mut events = context.events.subscribe(Start::Now, &EventKind::ALL, Audience::Operators).unwrap();
    let (slow, from) = activate_misbehaving(&cluster, "slow").await;
    // Not earlier, because the other policies can miss this limit too.
    context.part::<SuperPart>().unwrap().policies.set_deadline_ms(1);

    // After the third fault in a row, an event notifies the operator.
    let third_fault = async {
        loop {
            let Some(Update::Event(event)) = events.next().await else { panic!("events are missing") };
            // On a busy machine, the reward policy misses the limit too.
            if event.data().contains("3 times in a row") && event.data().contains(&slow.to_string()) {
                return event.data().to_owned();
            }
        }
    };
    // Until then, the slow super must lead, whatever elections a delay causes.
    let keep_leader = async {
        loop {
            cluster.transfer_leadership(at).await;
            cluster.rounds(1).await;
        }
    };
    let event = timeout(HANG, async {
        tokio::select! {
            biased;
            event = third_fault => event,
            never = keep_leader => never,
        }
    });
    let event = event.await.unwrap();
    assert!(event.contains("wall clock") && event.contains("\"fault\""), "{event}");

    // The slow super transfers its leadership to another super, on which the policy can decide.
    let decides_there = timeout(HANG, async {
        loop {
            cluster.rounds(1).await;
            let (now, leader) = cluster.leading().await;
            let last = leader.read(|state| state.rounds.settled.0);
            let decided = ban_record(cluster.supers[now].node(), last).unwrap();
            if now != at && decided.called && decided.fault.is_none() {
                return (now, decided.policy, leader);
            }
        }
    });

    let (now, decided, leader) = decides_there.await.unwrap();
    assert_eq!(decided, Some(slow));
    context.part::<SuperPart>().unwrap().policies.set_deadline_ms(60_000);
    // A missed time limit depends on the machine, so it does not count towards a rollback.
    assert_eq!(leader.read(|state| state.slot(Slot::Ban).row.faults.len()), 0);
    until(&leader, |state| {
        let row = &state.slot(Slot::Ban).row;
        (row.active, row.scheduled) == (Some(slow), None)
    })
    .await;

    // A suspect round does not call the policy.
    let last = leader.read(|state| state.rounds.settled.0);
    let records: Vec<_> = (from.0..=last).map(|round| ban_record(cluster.supers[now].node(), round).unwrap()).collect();
    let slow_ones = records.iter().filter(|record| kind(record) == Some(FaultKind::Deadline)).count();
    assert!(slow_ones >= 3 && records.iter().all(|record| record.policy == Some(slow)), "{records:?}");
    assert!(records.iter().all(|record| matches!(kind(record), Some(FaultKind::Deadline) | None)), "{records:?}");
    assert_no_strikes(cluster.supers()[0], &followers).await;

    for node in followers {
        node.kill().await;
    }
    cluster.stop().await;
}
