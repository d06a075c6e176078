//! Tests several supers and their followers in one process.

use std::collections::BTreeSet;

use follower::FollowerPart;
use follower::role::OBSERVERS;
use kernel::base::limits::SEATS;
use kernel::model::rounds::Presence;
use kernel::observe::rounds::merge;

use super::*;
use crate::kit::cluster::{POLL, Super};

mod alerts;
mod checks;
mod divergence;
mod forgeries;
mod policies;
mod repair;

/// Waits until a group's state meets a condition.
async fn until(group: &Group, condition: impl Fn(&State) -> bool) {
    let mut applied = group.applied();
    let is_met = timeout(HANG, async {
        while !group.read(&condition) {
            applied.changed().await.unwrap();
        }
    });

    if is_met.await.is_err() {
        let status = group.read(|state| {
            let rows =
                state.policies.values().map(|row| (row.slot, row.ready_seats.clone(), row.unready_seats.clone()));
            let policies: Vec<_> = rows.collect();
            let presence: Vec<_> = state.queued().map(|(_, member)| member.hot.presence).collect();
            let ban = &state.slot(Slot::Ban).row;
            let rounds = format!(
                "round {:?}, last trusted {:?}, term {:?}",
                state.rounds.settled, state.rounds.trusted, state.group.term
            );
            format!("{rounds}\n{policies:?}\n{presence:?}\n{:?}\n{ban:?}", state.group.seats)
        });
        panic!("the condition was never met: {status}");
    }
}

fn all_up(state: &State, count: usize) -> bool {
    let up = state.queued().filter(|(_, member)| member.hot.presence == Presence::Up).count();
    up == count && state.members.queue.len() == count
}

/// The moments of a round's pings follow from a secret, which its report publishes. So no other round or super may use it.
async fn assert_pings_are_unpredictable(cluster: &TestCluster) {
    let last = cluster.rounds(0).await;
    let context = cluster.supers()[0].context();
    let part = context.part::<SuperPart>().unwrap();

    let settlements = (1..=last.0).map(|round| part.store.settlement(RoundId(round)).unwrap().unwrap());
    let secret_of = |signed| part.group.read(|state| merge::check(&signed, state)).unwrap().secret;
    let secrets: Vec<_> = settlements.flat_map(|settle| settle.partials).map(secret_of).collect();
    assert!(secrets.len() > 3 && BTreeSet::from_iter(&secrets).len() == secrets.len(), "{secrets:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn three_supers_lose_no_follower_when_one_of_them_dies() {
    let mut cluster = TestCluster::of(3, 1_000).await;
    let followers = cluster.followers(6).await;
    let leader = cluster.leader().await;
    until(&leader, |state| all_up(state, 6)).await;
    cluster.rounds(2).await;

    // Each follower is attached to two of the three supers, and each super reports. After a late report, a super
    // disconnects its followers, so this need not hold in every round.
    for node in &followers {
        let mut view = node.context().part::<FollowerPart>().unwrap().view.clone();
        let attached = view.wait_for(|view| view.supers.iter().filter(|link| link.attached).count() >= OBSERVERS);
        let view = timeout(HANG, attached).await.unwrap().unwrap().clone();
        assert_eq!(view.supers.iter().filter(|link| link.attached).count(), OBSERVERS);
    }

    until(&leader, |state| state.group.seats.iter().all(|row| row.reported)).await;
    let seats = leader.read(|state| state.group.seats.iter().map(|row| row.seat.0).collect::<BTreeSet<_>>());
    assert_eq!(seats, BTreeSet::from([0, 1, 2]), "{SEATS} seats at most");
    assert_pings_are_unpredictable(&cluster).await;

    // After the leader has died, another super becomes the leader. It learns of all followers.
    let (dead, old_leader) = cluster.leading().await;
    let settled = old_leader.read(|state| state.rounds.settled);
    cluster.kill(dead).await;
    let leader = cluster.leader().await;
    until(&leader, |state| state.rounds.settled.0 >= settled.0 + 3 && all_up(state, 6)).await;
    cluster.rounds(8).await;

    // The dead super restarts with its disk and reports again.
    cluster.start(dead).await;
    let restarted = cluster.supers[dead].key.id();
    until(&leader, |state| state.group.seats.iter().any(|row| row.holder.node == restarted && row.reported)).await;
    cluster.rounds(3).await;
    assert_no_strikes(cluster.supers()[0], &followers).await;
    let states: Vec<_> =
        cluster.supers.iter().map(|supernode| group(supernode.node()).read(|state| state.members.len())).collect();
    assert_eq!(states, [6, 6, 6]);

    for node in followers {
        node.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_stops_transfers_leadership_even_if_a_super_is_dead() {
    let mut cluster = TestCluster::of(3, 1_000).await;
    let (at, _) = cluster.leading().await;
    let dead = (at + 1) % 3;
    cluster.kill(dead).await;
    cluster.rounds(1).await;

    // A round is open, and messages about it to the dead super are retried.
    cluster.supers[at].node.take().unwrap().stop().await.unwrap();

    // With two of three supers there is a majority again.
    cluster.start(dead).await;
    let (next, group) = cluster.leading().await;
    assert_ne!(next, at);
    let settled = group.read(|state| state.rounds.settled.0);
    until(&group, |state| state.rounds.settled.0 > settled + 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_super_follows_a_leader_that_joined_while_it_was_down() {
    let mut cluster = TestCluster::of(3, 500).await;
    let away = (cluster.leading().await.0 + 1) % 3;
    cluster.kill(away).await;
    cluster.start_new().await;
    cluster.add(3).await;
    cluster.transfer_leadership(3).await;

    cluster.start(away).await;
    until(&group(cluster.supers[away].node()), |state| state.group.seats.len() == 4).await;
    // The leader is the last, and stops although no super can take over.
    end(cluster.supers.into_iter().filter_map(|supernode| supernode.node).collect()).await;
}
