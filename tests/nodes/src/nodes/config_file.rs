//! Mixes edits, commands, rollbacks, reloads and restarts of real supers. The kernel's tests try many more seeds,
//! and `tests/slow` tries every kind of edit in every slot.

use kernel::Operation;
use kernel::base::random::Random;
use kernel::model::settings::config_file::{FileKey, FileValue};

use super::*;
use crate::kit::config_file::{Trigger, digest, file_alerts, source};

const SLOT: Slot = Slot::Reward;

async fn target(node: &Node) -> Option<Digest> {
    while group(node).linearizable().await.is_err() {}
    group(node).read(|state| state.slot(SLOT).row.target())
}

/// Returns when the super has reported the file.
async fn load(cluster: &mut TestCluster, at: usize, file: &PolicySource, trigger: Trigger) {
    cluster.config_mut(at).policies.insert(SLOT, file.clone());
    if trigger == Trigger::Start {
        cluster.kill(at).await;
        cluster.start(at).await;
    }
    let config = cluster.config_mut(at).clone();
    while reload_config(cluster.supers()[at], &config).await.is_err() {}
}

async fn run(size: usize, seed: u64) {
    let mut cluster = TestCluster::of(size, 500).await;
    let mut random = Random::new(seed);
    let mut files = vec![source(SLOT, 1)];
    let mut reached = vec![0; size];
    for at in 0..size {
        until(cluster.supers()[at], "all seats", |state| (state.group.seats.len() == size).then_some(())).await;
        load(&mut cluster, at, &files[0], Trigger::Reload).await;
    }

    let mut asked = Some(digest(&files[0]));
    let mut settled_file = files[0].clone();
    until(cluster.supers()[0], "the first edit", |state| (state.slot(SLOT).row.target() == asked).then_some(())).await;

    for step in 0..24 {
        let before = target(cluster.supers()[0]).await;
        let at = random.index(size);
        let trigger = if random.below(3) == 0 { Trigger::Start } else { Trigger::Reload };
        let policy = match random.below(5) {
            0 => PolicySource { config: json!({ "unknown": step }).to_string(), ..source(SLOT, 0) },
            1 | 2 => files[random.index(files.len())].clone(),
            _ => source(SLOT, 2 + step),
        };

        match random.below(6) {
            0 | 1 if files.last() != Some(&policy) => {
                load(&mut cluster, 0, &policy, trigger).await;
                // Undoing the edits that have not applied asks for no change.
                asked = if policy == settled_file { before } else { Some(digest(&policy)) };
                reached[0] = files.len();
                files.push(policy);
            }
            2 => {
                let chosen = source(SLOT, 100 + step);
                swap(cluster.supers()[at], SLOT, &chosen).await.unwrap();
                asked = Some(digest(&chosen));
            }
            3 => {
                if decide(&cluster.leader().await, Operation::Rollback(SLOT)).await.is_ok() {
                    asked = target(cluster.supers()[0]).await;
                }
            }
            _ => {
                reached[at] += random.index(files.len() - reached[at]);
                load(&mut cluster, at, &files[reached[at]], trigger).await;
            }
        }

        let node = cluster.supers()[0];
        let what = format!("step {step} on {size} supers");
        target(node).await;
        let valid = files.iter().filter(|file| !file.config.contains("unknown")).map(digest).map(FileValue::Policy);
        let is_done = |state: &State| !valid.clone().any(|file| state.is_pending_edit(&FileKey::Policy(SLOT), &file));
        until(node, &what, |state| is_done(state).then_some(())).await;

        let now = target(node).await;
        let found = file_alerts(node);
        let alerts =
            found.waiting.len() + usize::from(found.not_applied.is_some()) + usize::from(found.not_loaded.is_some());
        assert!(now == asked || now == before && alerts == 1, "{what}");
        if now == asked {
            settled_file = files[reached[0]].clone();
        }
    }

    let last = target(cluster.supers()[0]).await;
    until(cluster.supers()[0], "the activation", |state| (state.slot(SLOT).row.active == last).then_some(())).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_super_runs_what_was_asked_for_last_or_raises_an_alert() {
    run(1, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_supers_run_what_was_asked_for_last_or_raise_an_alert() {
    run(3, 2).await;
}
