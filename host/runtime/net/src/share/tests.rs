use std::pin::Pin;

use futures_util::FutureExt as _;

use super::*;

const LONG: Duration = Duration::from_secs(3_600);

fn visitor(number: u8) -> Client {
    Client::new(Some([192, 0, 2, number].into()), false)
}

/// Shares with their tokens.
#[derive(Default)]
struct Held(Vec<(Share, CancellationToken)>);

impl Held {
    fn take(&mut self, shared: &Shared, client: Client, amount: usize) -> bool {
        let displaced = CancellationToken::new();
        shared.take(client, amount, &displaced).map(|share| self.0.push((share, displaced))).is_some()
    }

    /// Takes units until one is refused, and drops the displaced ones, as their holders would.
    fn take_all(&mut self, shared: &Shared, client: Client) {
        while self.take(shared, client, 1) {
            self.0.retain(|(_, displaced)| !displaced.is_cancelled());
        }
    }

    fn count(&self, client: Client) -> usize {
        self.0.iter().filter(|(share, _)| share.client == client).count()
    }

    fn displaced(&self) -> Vec<bool> {
        self.0.iter().map(|(_, displaced)| displaced.is_cancelled()).collect()
    }
}

#[test]
fn a_client_has_everything_alone_and_an_equal_share_among_others() {
    let shared = Shared::new("streams", 12);
    let mut held = Held::default();
    for (newcomer, expected) in [(1, [12, 0, 0]), (2, [6, 6, 0]), (3, [4, 4, 4]), (1, [4, 4, 4])] {
        held.take_all(&shared, visitor(newcomer));
        assert_eq!([1, 2, 3].map(|number| held.count(visitor(number))), expected);
    }

    drop(held);
    let pool = shared.public.lock();
    assert_eq!((pool.used, pool.leaving, pool.accounts.len()), (0, 0, 0));
}

#[test]
fn the_newest_share_gives_way_and_a_single_one_never_does() {
    let shared = Shared::new("streams", 3);
    let mut held = Held::default();
    assert!([1, 1, 2, 3].iter().all(|number| held.take(&shared, visitor(*number), 1)));
    assert_eq!(held.displaced(), [false, true, false, false]);

    held.0.remove(1);
    assert!(!held.take(&shared, visitor(4), 1));
}

#[test]
fn the_client_with_the_most_loses_its_longest_idle_share_first() {
    // The shares of visitors, those that became idle in this order, the newcomer, and the share that is displaced.
    for (holders, idle, newcomer, expected) in [
        ([1, 1, 1, 2], &[3, 1, 0][..], 3, Some(1)),
        ([1, 1, 1, 2], &[3], 3, Some(2)),
        ([1, 1, 1, 2], &[3, 0], 1, Some(0)),
        ([1, 1, 1, 2], &[3], 1, None),
        ([1, 2, 3, 4], &[2, 0], 5, Some(2)),
    ] {
        let shared = Shared::new("connections", 4);
        let mut held = Held::default();
        assert!(holders.iter().all(|number| held.take(&shared, visitor(*number), 1)));
        for (share, _) in &held.0 {
            // A share that is in use again does not count as idle.
            share.idle_mark().set(true);
            share.idle_mark().set(false);
        }
        idle.iter().for_each(|at: &usize| held.0[*at].0.idle_mark().set(true));

        assert_eq!(held.take(&shared, visitor(newcomer), 1), expected.is_some(), "{holders:?} {idle:?}");
        assert_eq!(held.displaced().iter().position(|is_displaced| *is_displaced), expected, "{holders:?} {idle:?}");
    }
}

#[test]
fn displaced_shares_that_stay_are_limited() {
    let shared = Shared::new("streams", 16);
    let mut held = Held::default();
    held.take_all(&shared, visitor(1));
    assert_eq!((2..10).take_while(|number| held.take(&shared, visitor(*number), 1)).count(), 3);
}

#[test]
fn a_large_amount_displaces_until_something_is_free() {
    let shared = Shared::new("bytes", 100);
    let mut held = Held::default();
    assert!([94, 5, 5].iter().all(|amount| held.take(&shared, visitor(1), *amount)));
    assert!(held.take(&shared, visitor(2), 30));
    assert_eq!(held.displaced(), [false, false, true, false]);
    assert!(!held.take(&shared, visitor(2), 90), "it would hold the most");
}

#[test]
fn operators_share_a_reserve_by_the_same_rule() {
    let shared = Shared::new("streams", 4);
    let mut held = Held::default();
    let clients = [visitor(1), Client { uses_reserve: true, ..visitor(1) }, Client::new(None, true)];
    for client in clients {
        held.take_all(&shared, client);
    }
    assert_eq!((clients.map(|client| held.count(client)), shared.used()), ([4, 2, 2], 8));
}

#[test]
fn the_addresses_of_one_machine_are_one_client() {
    let client = |address: &str| Client::new(address.parse().ok(), false);
    assert_eq!(client("::ffff:192.0.2.1"), client("192.0.2.1"));
    assert_eq!(client("2001:db8::1"), client("2001:db8::2"));
    assert_ne!(client("2001:db8::1"), client("2001:db8:0:1::1"));
    assert_ne!(client("127.0.0.1"), client("127.0.0.2"));
}

type Waiter<'a> = Pin<Box<dyn Future<Output = Option<Share>> + 'a>>;

fn join_queue(shared: &Shared, number: u8) -> Waiter<'_> {
    let mut waiter = Box::pin(shared.wait(visitor(number), LONG));
    assert!(waiter.as_mut().now_or_never().is_none());
    waiter
}

/// Removes the one waiter whose turn has come, and returns its share.
fn next_share(waiters: &mut Vec<Waiter<'_>>) -> Share {
    let mut granted = Vec::new();
    waiters.retain_mut(|waiter| waiter.as_mut().now_or_never().map(|share| granted.extend(share)).is_none());
    assert_eq!(granted.len(), 1);
    granted.remove(0)
}

#[tokio::test(start_paused = true)]
async fn waiting_clients_take_turns_however_long_their_queues_are() {
    let shared = Shared::new("reads", 1);
    let mut running = shared.wait(visitor(1), LONG).await.unwrap();
    let mut waiters = Vec::from([1, 1, 1, 1, 2, 3].map(|number| join_queue(&shared, number)));

    // The visitors 2 and 3 ask again after each answer, which must not starve the first one.
    for expected in [2, 3, 1, 2, 3, 1] {
        let finished = running.client;
        drop(running);
        running = next_share(&mut waiters);
        assert_eq!(running.client, visitor(expected));
        waiters.extend([2, 3].into_iter().filter(|again| visitor(*again) == finished).map(|n| join_queue(&shared, n)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_free_slot_goes_to_the_client_that_holds_the_fewest() {
    let shared = Shared::new("reads", 3);
    let mut running = Vec::new();
    for number in [1, 1, 2] {
        running.extend(shared.wait(visitor(number), LONG).await);
    }

    let mut waiters = Vec::from([1, 2].map(|number| join_queue(&shared, number)));
    running.pop();
    assert_eq!(next_share(&mut waiters).client, visitor(2));
}

#[tokio::test(start_paused = true)]
async fn a_client_that_leaves_the_queue_passes_its_turn_on() {
    let shared = Shared::new("reads", 1);
    let running = shared.wait(visitor(1), LONG).await;
    assert!(shared.wait(visitor(2), Duration::from_secs(1)).await.is_none());

    let [leaves_late, stays] = [3, 4].map(|number| join_queue(&shared, number));
    drop((running, leaves_late));
    assert!(stays.await.is_some());

    let pool = shared.public.lock();
    assert_eq!((pool.used, pool.waiting, pool.accounts.len()), (0, 0, 0));
}

#[tokio::test(start_paused = true)]
async fn the_log_names_few_clients_once_an_hour_and_none_with_a_single_share() {
    let shared = Shared::new("streams", 2);
    let fill = |number| Held::default().take_all(&shared, visitor(number));
    (0..100).for_each(fill);
    assert_eq!(shared.public.lock().reported.len(), REPORTED_CLIENTS);

    tokio::time::advance(REPORT_INTERVAL).await;
    let mut held = Held::default();
    (1..=3).for_each(|number| held.take_all(&shared, visitor(number)));
    assert_eq!(shared.public.lock().reported, [visitor(1)].into());
}
