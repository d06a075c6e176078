//! The loader: the limits of each purpose, and the status of its policies.

use guests::{BAN_STRIKES, Guest, REWARD_FLAT, admitted, engine, judge, limits, valid_guest};
use kernel::model::policies::{Fault, FaultKind, LimitSettings, Slot};
use kernel::{Answer, Digest, Settings, SlotDecision};
use policy::{Environment, LoadError, LoadStatus, Loader, Purpose};

fn digest_of(component: &[u8]) -> Digest {
    Digest::of_policy(Digest::of(component), Digest::of(b"{}"))
}

#[test]
fn a_purpose_changes_only_the_time_and_the_fuel() {
    let cluster =
        LimitSettings { deadline_ms: 500, fuel_base: 100, fuel_member: 10, ..Settings::default().policy_limits() };

    assert_eq!(Purpose::Live.limits(cluster), cluster);
    assert_eq!(Purpose::Outlook { time_ms: 20 }.limits(cluster), LimitSettings { deadline_ms: 20, ..cluster });
    assert_eq!(Purpose::Outlook { time_ms: 900 }.limits(cluster), cluster);
    assert_eq!(Purpose::Simulation.limits(cluster), LimitSettings { deadline_ms: 60_000, ..cluster });
    assert_eq!(
        Purpose::Replay.limits(cluster),
        LimitSettings { deadline_ms: 60_000, fuel_base: 400, fuel_member: 40, ..cluster }
    );
}

#[test]
fn only_a_replay_survives_a_call_that_needs_more_than_the_clusters_fuel() {
    // Each of the 250,000 iterations costs about eight units of fuel.
    let count = "(loop (br_if 0 (i32.lt_u (local.tee $i (i32.add (local.get $i) (i32.const 1))) (i32.const 250000))))";
    let component = Guest { before: count.into(), ..valid_guest() }.build();
    let digest = digest_of(&component);
    let loader = Loader::new(engine().clone());
    loader.load(digest, Slot::Ban, &component, "{}").unwrap();

    let environment = Environment::unstaged(LimitSettings { fuel_base: 1_000_000, fuel_member: 0, ..limits() });
    let fault =
        |purpose| judge(&loader.get(&digest, purpose, environment).unwrap(), "{}").err().map(|fault| fault.kind);

    assert_eq!(fault(Purpose::Live), Some(FaultKind::Fuel));
    assert_eq!(fault(Purpose::Simulation), Some(FaultKind::Fuel));
    assert_eq!(fault(Purpose::Replay), None);
}

#[test]
fn only_the_policy_that_answered_in_a_round_is_replayed() {
    let active = Some(digest_of(BAN_STRIKES));
    let candidate = Some(Digest::of(b"candidate"));
    let purpose = |policy, answer| {
        Purpose::in_recorded_round(policy, &SlotDecision { policy: active, input: None, answer, fuel: 0 })
    };

    assert_eq!(purpose(active, Answer::Columns(())), Purpose::Replay);
    assert_eq!(purpose(candidate, Answer::Columns(())), Purpose::Simulation);
    assert_eq!(purpose(active, Answer::Fault(Fault::new(FaultKind::Fuel, "no fuel"))), Purpose::Simulation);
    assert_eq!(purpose(active, Answer::NotCalled), Purpose::Simulation);
}

#[test]
fn bytes_with_another_digest_are_rejected_and_the_right_ones_still_load() {
    let loader = Loader::new(engine().clone());
    let expected = digest_of(BAN_STRIKES);

    let mismatch = LoadError::DigestMismatch { expected, actual: digest_of(REWARD_FLAT) };
    assert_eq!(loader.load(expected, Slot::Ban, REWARD_FLAT, "{}"), Err(mismatch));
    assert_eq!(loader.status(&expected), None);

    loader.load(expected, Slot::Ban, BAN_STRIKES, "{}").unwrap();
    assert_eq!(loader.status(&expected), Some(LoadStatus::Ready));
}

#[test]
fn a_failure_is_kept_until_another_load_succeeds() {
    let loader = Loader::new(engine().clone());
    let digest = digest_of(REWARD_FLAT);

    let error = loader.load(digest, Slot::Ban, REWARD_FLAT, "{}").unwrap_err();
    assert!(matches!(error, LoadError::Rejected(_)), "{error}");
    assert_eq!(loader.status(&digest), Some(LoadStatus::Failed(error)));
    assert_eq!(loader.failed_count(), 1);
    assert!(loader.get(&digest, Purpose::Live, Environment::unstaged(limits())).is_none());

    loader.load(digest, Slot::Reward, REWARD_FLAT, "{}").unwrap();
    assert!(loader.is_ready(&digest));
    assert_eq!(loader.failed_count(), 0);
}

#[test]
fn admitted_policies_are_ready_until_they_are_removed() {
    let loader = Loader::new(engine().clone());
    let ban = admitted(Slot::Ban, BAN_STRIKES, "{}");
    let reward = admitted(Slot::Reward, REWARD_FLAT, "{}");
    loader.insert(&ban);
    loader.insert(&reward);
    assert!(loader.is_ready(&reward.digest));

    loader.retain(|digest| *digest == ban.digest);
    assert_eq!(loader.status(&reward.digest), None);
    assert_eq!(loader.components(), [ban.component]);
}
