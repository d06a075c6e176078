//! Tests how a super compiles the policies of the state, and how it retries failures.

use std::path::Path;

use config::Config;
use futures_util::FutureExt as _;
use kernel::model::policies::LimitSettings;
use kernel::{FeatureLevel, Settings, testing};
use local::tasks::Tasks;
use net::keys::NodeKey;
use policy::Engine;
use tokio::time::timeout;

use super::*;
use crate::group::{self, Disks, Group};

/// Timeout that only detects hangs. No test depends on its length.
const HANG: Duration = Duration::from_secs(60);

/// Starts a group of one super, and the policy manager of that super.
async fn start_super(disk: &Disks) -> (Tasks, Group, PolicyManager) {
    let tasks = Tasks::new();
    let node = NodeKey::from_seed(&[1; 32]).id();
    let create_cluster = testing::creation(node, Settings::default(), 0);
    let store = Arc::new(disk.open(1 << 20).unwrap());
    let (group, _) =
        group::open_single(disk, Arc::clone(&store), create_cluster, Arc::default(), &tasks).await.unwrap();

    group.propose(testing::raise_level(FeatureLevel::NEWEST, group.now_ms())).await.unwrap().unwrap();
    let policies = PolicyManager::new(group.clone(), store, node, Engine::new().unwrap());
    (tasks, group, policies)
}

fn config() -> Config {
    Config::in_memory(config::Role::Super, "super-1", Path::new(""))
}

fn active(group: &Group) -> Digest {
    group.read(|state| state.active(Slot::Ban).unwrap().0)
}

async fn end(tasks: &Tasks, group: &Group) {
    tasks.kill();
    group.stopped().cancelled().await;
}

#[tokio::test]
async fn a_failed_policy_is_retried_automatically_and_at_once_on_request() {
    let (tasks, group, policies) = start_super(&Disks::memory()).await;
    policies.reload_file(&config()).await.unwrap();
    let active = active(&group);
    let fail = |policy: Digest, wait: Duration| {
        policies.inner.failures.lock().insert(policy, Retry { tries: 3, due: Instant::now() + wait });
        policies.inner.loader.retain(|digest| *digest != policy);
    };

    // The state does not contain this policy, so its compilation is not retried.
    fail(Digest::of(b"gone"), Duration::ZERO);
    fail(active, Duration::from_millis(500));
    assert!(!policies.is_prepared(&active));

    tasks.spawn("preparing policies", policies.clone().run(tasks.draining()));
    timeout(HANG, async {
        while !policies.is_prepared(&active) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await
    .unwrap();
    assert_eq!(policies.next_retry(&|_, _| true), None);

    fail(active, HANG * 10);
    policies.compile_selected(&mut BTreeSet::new(), &|_, _| true).await.unwrap();
    assert!(!policies.is_prepared(&active), "the retry is not due yet");
    policies.retry_failed().await.unwrap();
    assert!(policies.is_prepared(&active));
    end(&tasks, &group).await;
}

#[test]
fn the_wait_between_retries_doubles_up_to_its_limit() {
    let mut all = BTreeMap::new();
    let policy = Digest::of(b"x");
    let waits: Vec<u64> = (0..12).map(|_| record_failure(&mut all, policy).as_secs()).collect();
    assert_eq!(waits, [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300, 300]);
}

#[tokio::test]
async fn an_active_policy_runs_after_a_restart_even_if_a_limit_was_lowered() {
    let disk = Disks::memory();
    let (tasks, group, policies) = start_super(&disk).await;
    policies.reload_file(&config()).await.unwrap();
    let active = active(&group);
    end(&tasks, &group).await;
    drop((group, policies));

    let (tasks, group, policies) = start_super(&disk).await;
    let limits = LimitSettings { state_bytes: 0, memory_base_bytes: 1 << 20, ..LimitSettings::default() };
    let missing = |was_admitted| {
        let policy = group.read(|state| MissingPolicy::of(state, active, None)).unwrap();
        MissingPolicy { environment: Environment::unstaged(limits), was_admitted, ..policy }
    };

    assert!(policies.compile(missing(false)).await.is_err());
    assert!(policies.compile(missing(true)).await.is_ok());

    policies.inner.loader.retain(|_| false);
    policies.compile_selected(&mut BTreeSet::new(), &|_, _| true).await.unwrap();
    assert!(policies.is_prepared(&active));
    end(&tasks, &group).await;
}

#[tokio::test]
async fn draining_does_not_wait_for_the_compiler() {
    let (tasks, group, policies) = start_super(&Disks::memory()).await;
    policies.reload_file(&config()).await.unwrap();
    policies.inner.loader.retain(|_| false);

    let draining = CancellationToken::new();
    let mut running = Box::pin(policies.run(draining.clone()));
    assert!(running.as_mut().now_or_never().is_none());

    // `select!` polls no branch once the task has used up its budget.
    tokio::task::yield_now().await;
    draining.cancel();
    assert!(matches!(running.now_or_never(), Some(Ok(()))));
    end(&tasks, &group).await;
}

#[tokio::test]
async fn large_and_small_components_do_not_wait_for_each_other() {
    let (tasks, group, policies) = start_super(&Disks::memory()).await;
    policies.reload_file(&config()).await.unwrap();
    let small = active(&group);

    // The padding is a custom section of 4 MiB without a name.
    let padded = [config::builtin::BAN.component, &[0, 0x80, 0x80, 0x80, 2], &vec![0; 4 << 20]].concat();
    let other_change = policies.inner.change_lock.lock().await;
    let staging = policies.stage_candidate(Slot::Ban, padded.into(), "{}", false, kernel::AuthMethod::File, None);
    let large = timeout(HANG * 5, staging).await.unwrap().unwrap().unwrap().policy;
    drop(other_change);

    policies.inner.loader.retain(|_| false);
    policies.compile_for_start().await.unwrap();
    assert!(policies.is_prepared(&small) && !policies.is_prepared(&large));

    policies.inner.loader.retain(|_| false);
    policies.compile_selected(&mut BTreeSet::new(), &has_large_component).await.unwrap();
    assert!(!policies.is_prepared(&small) && policies.is_prepared(&large));
    end(&tasks, &group).await;
}

#[test]
fn the_target_of_a_rollback_is_essential() {
    let previous = Digest::of(b"previous");
    let slot = SlotRow { active: Some(Digest::of(b"active")), previous: Some(previous), ..SlotRow::default() };
    assert!(essential_policies(&slot).contains(&previous));
}
