use std::collections::BTreeSet;

use kernel::model::members::ReadingNames;
use kernel::{ClusterId, RoundId};
use net::keys::NodeKey;
use net::known_peers::{RoundTiming, SuperList};
use tokio::time::sleep_until;

use super::*;

fn id(seed: u8) -> NodeId {
    NodeKey::from_seed(&[seed; 32]).id()
}

fn at(seed: u8) -> PeerAddress {
    PeerAddress { key: Some(id(seed)), host: format!("10.0.0.{seed}"), port: 7001 }
}

fn known(supers: &[PeerAddress]) -> KnownPeers {
    let known = KnownPeers::in_memory();
    known.set_configured(supers);
    known
}

fn selector(supers: &[PeerAddress]) -> SuperSelector {
    SuperSelector::new(id(99), &known(supers), Random::new(1))
}

fn learn(selector: &mut SuperSelector, known: &KnownPeers, supers: &[PeerAddress]) {
    known.learn_supers(&SuperList { cluster: "lab".into(), index: None, supers: supers.to_vec(), is_live: true });
    selector.update_addresses(known);
}

fn welcome(observers: u32) -> Welcome {
    Welcome {
        cluster: ClusterId::default(),
        leader: None,
        interval_ms: 1_000,
        timeout_ms: 250,
        settings_version: 1,
        reconnect_spread_ms: 1_000,
        backoff_cap_ms: 1_500,
        supers: Vec::new(),
        observers,
        validator_set_version: 0,
        had_validators: false,
        keys_changed_at: kernel::LogIndex(0),
        ancestors: None,
        policies: None,
        time_ms: None,
        public_url: None,
        reading_names: ReadingNames::default(),
    }
}

/// Waits for the next attempt. Returns its address and the wait, ms.
async fn next(selector: &mut SuperSelector) -> (PeerAddress, u128) {
    let began = Instant::now();
    loop {
        match selector.take_next() {
            Next::Dial(to) => return (to, began.elapsed().as_millis()),
            Next::WaitUntil(due) => sleep_until(due).await,
            Next::WaitForChange => panic!("nothing to dial"),
        }
    }
}

async fn attach(selector: &mut SuperSelector, observers: u32) -> PeerAddress {
    let (to, _) = next(selector).await;
    assert!(selector.begin_hello(&to));
    selector.handle_welcome(&to, &welcome(observers));
    to
}

#[tokio::test(start_paused = true)]
async fn the_order_follows_from_the_keys_and_not_from_the_config() {
    let mut orders = Vec::new();
    for seeds in [[1, 2, 3, 4], [4, 3, 2, 1], [2, 4, 1, 3]] {
        let mut selector = selector(&seeds.map(at));
        orders.push([attach(&mut selector, 2).await, attach(&mut selector, 2).await]);
    }
    assert!(orders.iter().all(|order| *order == orders[0]));
    let first = |me| SuperSelector::new(id(me), &known(&[1, 2, 3].map(at)), Random::new(1)).links().remove(0).address;
    assert_eq!((100..120).map(first).collect::<BTreeSet<_>>().len(), 3, "followers spread over the supers");
}

#[tokio::test(start_paused = true)]
async fn after_a_welcome_with_no_observers_a_follower_still_dials_again() {
    let mut selector = selector(&[at(1)]);
    let lost = attach(&mut selector, 0).await;
    selector.handle_loss(&lost);
    assert_eq!(attach(&mut selector, 2).await, lost);
}

#[tokio::test(start_paused = true)]
async fn a_super_that_drops_packets_delays_the_next_one_by_250_ms() {
    let mut selector = selector(&[1, 2, 3, 4].map(at));
    let (silent, _) = next(&mut selector).await;
    let (slow, waited) = next(&mut selector).await;
    assert_eq!(waited, 250);
    let (third, waited) = next(&mut selector).await;
    assert_eq!(waited, 250);

    assert!(selector.begin_hello(&third));
    selector.handle_welcome(&third, &welcome(2));
    let (fourth, waited) = next(&mut selector).await;
    assert_eq!(waited, 0);
    assert!(selector.begin_hello(&fourth) && !selector.begin_hello(&slow), "only two supers get a hello");
    assert!(selector.is_dial_needed(&silent), "that hello may fail");

    selector.handle_welcome(&fourth, &welcome(2));
    assert!(!selector.is_dial_needed(&silent));
}

#[tokio::test(start_paused = true)]
async fn after_a_failure_the_next_super_is_due_at_once_and_the_same_one_after_a_wait() {
    let mut selector = selector(&[1, 2, 3].map(at));
    attach(&mut selector, 2).await;
    let (second, _) = next(&mut selector).await;
    selector.handle_failure(&second);
    let (third, waited) = next(&mut selector).await;
    assert!(third != second && waited == 0);
    selector.handle_failure(&third);
    assert!((250..=501).contains(&next(&mut selector).await.1));
}

#[tokio::test(start_paused = true)]
async fn after_a_restart_no_address_waits_longer_than_half_the_stored_grace() {
    let known = known(&[1, 2].map(at));
    known.learn_timing(RoundTiming { interval_ms: 500, backoff_cap_ms: 1_000 });
    let mut selector = SuperSelector::new(id(99), &known, Random::new(1));

    let (other_cluster, _) = next(&mut selector).await;
    let refusal = HelloRejection::WrongCluster { ours: String::new(), ancestors: Vec::new() };
    selector.handle_rejection(&other_cluster, &RefusalMessage { refusal, retry_ms: Some(600_000) });

    for attempt_ms in [0, 700].repeat(20) {
        let (to, _) = next(&mut selector).await;
        let attempt = Duration::from_millis(attempt_ms);
        tokio::time::advance(attempt).await;
        assert!(to != other_cluster && attempt + selector.handle_failure(&to) <= Duration::from_secs(1));
    }
}

#[tokio::test(start_paused = true)]
async fn dead_supers_do_not_starve_the_last_one() {
    let mut selector = selector(&[1, 2, 3, 4, 5, 6, 7, 8].map(at));
    let mut dialled = BTreeSet::new();
    for _ in 0..8 {
        let (to, _) = next(&mut selector).await;
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(selector.handle_failure(&to), Duration::ZERO);
        dialled.insert(to.host);
    }
    assert_eq!(dialled.len(), 8);
}

#[tokio::test(start_paused = true)]
async fn a_refusal_of_the_follower_causes_a_wait_and_one_that_concerns_the_super_does_not() {
    let mut selector = selector(&[1, 2].map(at));
    let (first, _) = next(&mut selector).await;
    let busy = HelloRejection::Busy { retry_ms: 5_000 }.into();
    selector.handle_rejection(&first, &busy);
    let (second, waited) = next(&mut selector).await;
    assert!(second != first && waited == 0);

    selector.handle_rejection(&second, &busy);
    let (to, waited) = next(&mut selector).await;
    assert!(waited >= 5_000);

    let why = HelloRejection::Banned { until: RoundId(9), until_ms: 7_000, reason: String::new() };
    selector.handle_rejection(&to, &RefusalMessage { refusal: why, retry_ms: Some(14_000) });
    assert!(next(&mut selector).await.1 >= 7_000, "every super would answer the same");
}

#[tokio::test(start_paused = true)]
async fn the_welcome_sets_the_number_of_supers_to_attach_to() {
    let mut selector = selector(&[1, 2, 3, 4].map(at));
    let first = attach(&mut selector, 2).await;
    attach(&mut selector, 2).await;
    assert_eq!(selector.take_next(), Next::WaitForChange, "two until a welcome contains another number");
    selector.handle_welcome(&first, &welcome(3));
    attach(&mut selector, 3).await;
    assert_eq!(selector.take_next(), Next::WaitForChange);
}

#[tokio::test(start_paused = true)]
async fn a_super_that_moved_is_dialled_at_both_addresses_and_attached_at_one() {
    let known = known(&[at(1)]);
    let mut selector = SuperSelector::new(id(99), &known, Random::new(1));
    let (old, _) = next(&mut selector).await;

    let moved = PeerAddress { host: "10.0.1.1".into(), ..at(1) };
    learn(&mut selector, &known, std::slice::from_ref(&moved));
    assert_eq!(next(&mut selector).await, (moved.clone(), 250));
    assert!(selector.may_have_alias_in_use(&moved));
    assert!(selector.begin_hello(&moved) && !selector.begin_hello(&old));

    selector.release(&old);
    selector.handle_welcome(&moved, &welcome(2));
    assert!(selector.take_next() == Next::WaitForChange && !selector.has_others());
    assert_eq!(selector.links(), [KnownSuper { address: "10.0.1.1:7001".into(), key: Some(id(1)), attached: true }]);
}

#[tokio::test(start_paused = true)]
async fn a_removed_super_loses_its_place_although_the_config_names_it() {
    let known = known(&[PeerAddress { key: None, ..at(1) }]);
    let mut selector = SuperSelector::new(id(99), &known, Random::new(1));
    let first = attach(&mut selector, 1).await;

    known.pin_key("10.0.0.1:7001", id(1)).unwrap();
    learn(&mut selector, &known, &[1, 2].map(at));
    assert_eq!((selector.links().len(), selector.take_next()), (2, Next::WaitForChange));

    learn(&mut selector, &known, &[at(2)]);
    assert_eq!(attach(&mut selector, 1).await, at(2));
    selector.handle_loss(&first);
    assert_eq!(selector.links().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_restore_is_followed_only_when_the_other_supers_are_gone() {
    let mut selector = selector(&[1, 2, 3].map(at));
    selector.handle_failure(&at(2));
    selector.handle_failure(&at(3));
    assert!(!selector.handle_restore_offer(&at(1)), "this node's own network may have caused those failures");

    selector.handle_failure(&at(2));
    selector.handle_rejection(&at(3), &HelloRejection::Busy { retry_ms: 1 }.into());
    assert!(!selector.handle_restore_offer(&at(1)), "one super still answers");

    selector.handle_failure(&at(3));
    assert!(selector.handle_restore_offer(&at(1)));
}

#[tokio::test(start_paused = true)]
async fn a_super_that_stalls_gets_growing_pauses_however_long_the_attempts_take() {
    let mut selector = selector(&[at(1)]);
    for most_ms in [500, 1_000, 2_000, 4_000] {
        let (to, _) = next(&mut selector).await;
        tokio::time::advance(Duration::from_secs(5)).await;
        assert!((most_ms / 2..=most_ms).contains(&selector.handle_stall(&to).as_millis()));
    }
    assert_eq!(selector.stalls(&at(1)), 4);

    let to = attach(&mut selector, 1).await;
    assert_eq!(selector.stalls(&to), 0);
}

#[tokio::test(start_paused = true)]
async fn a_full_super_is_dialled_again_when_the_last_stream_is_lost() {
    let mut selector = selector(&[1, 2].map(at));
    let first = attach(&mut selector, 2).await;
    let (full, _) = next(&mut selector).await;
    selector.handle_rejection(&full, &HelloRejection::Busy { retry_ms: 100_000 }.into());
    selector.handle_loss(&first);
    let dialled = [next(&mut selector).await, next(&mut selector).await];
    assert!(dialled.iter().any(|(to, waited)| *to == full && *waited <= 1_000));
}
