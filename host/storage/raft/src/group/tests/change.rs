//! Changes of the group's membership.

use openraft::async_runtime::WatchReceiver as _;
use wire::raft::{ChangeRequest, MembershipChange};

use super::*;
use crate::offer::ReplicaOffer;

fn refused(error: ChangeError) -> (RefusalCode, String) {
    match error {
        ChangeError::Refused { code, detail } => (code, detail),
        ChangeError::Group(error) => panic!("{error}"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_super_is_added_promoted_and_removed() {
    let network = Arc::new(TestNetwork::default());
    let first = Node::start(&network, &SuperSetup::new(0), true).await;
    let second = Node::start(&network, &SuperSetup::new(1), false).await;
    in_time(first.group.propose(join(0))).await.unwrap().unwrap();

    let (code, detail) = refused(in_time(first.group.promote(key(1))).await.unwrap_err());
    assert_eq!(code, RefusalCode::UnknownMember, "{detail}");

    let id = in_time(first.group.add(key(1), second.setup.address())).await.unwrap();
    second.wait_for_members(1).await;
    assert_eq!(second.group.replica(), Some(id));
    let (code, _) = refused(in_time(first.group.add(key(1), second.setup.address())).await.unwrap_err());
    assert_eq!(code, RefusalCode::AlreadyMember);

    promote(&first, key(1)).await;
    let members = first.group.members().unwrap();
    let seats: Vec<_> =
        members.iter().map(|member| (member.replica, member.voter, member.seat.map(|seat| seat.0))).collect();
    assert_eq!(seats, [(0, true, Some(0)), (id, true, Some(1))]);
    assert_eq!(members.iter().filter(|member| member.leader).count(), 1);

    // The second super sent its name when it accepted the offer.
    for node in [&first, &second] {
        node.group.linearizable().await.unwrap();
        let names: Vec<_> =
            node.group.read(|state| state.group.seats.iter().map(|row| row.holder.name.clone()).collect());
        assert_eq!(names, ["super-0", "super-1"]);
    }

    // Any super accepts the operator's request.
    in_time(second.group.propose(join(1))).await.unwrap().unwrap();
    assert_eq!(in_time(second.group.remove(key(1))).await.unwrap(), id);
    assert_eq!(first.group.members().unwrap().len(), 1);
    let (code, detail) = refused(in_time(first.group.remove(key(0))).await.unwrap_err());
    assert_eq!((code, detail.starts_with("0 of 0")), (RefusalCode::Quorum, true), "{detail}");
}

#[tokio::test(start_paused = true)]
async fn a_super_can_be_promoted_before_its_first_answer() {
    let (network, nodes) = group(1).await;
    let second = Node::start(&network, &SuperSetup::new(1), false).await;
    let id = in_time(nodes[0].group.add(key(1), second.setup.address())).await.unwrap();
    assert_eq!(in_time(nodes[0].group.promote(key(1))).await, Ok(id));
}

#[tokio::test(start_paused = true)]
async fn a_super_with_an_offer_starts_even_if_the_first_message_is_cancelled() {
    let (network, nodes) = group(1).await;
    let second = Node::start(&network, &SuperSetup::new(1), false).await;
    let inner = &second.group.inner;
    let caller = crate::Caller(key(0));
    let cluster = nodes[0].group.read(|state| state.group.cluster.clone());
    inner.handle_offer(caller, &ReplicaOffer { cluster, replica: 9, check_only: false }).await.unwrap();

    tokio::select! {
        biased;
        _ = inner.core_for(caller, 9) => panic!("the start has ended before it could be cancelled"),
        () = async {} => {}
    }
    assert_eq!(in_time(inner.running()).await.map(|core| core.id), Some(9));
}

#[tokio::test(start_paused = true)]
async fn a_change_that_would_lose_the_quorum_is_refused_with_the_numbers() {
    let (_network, mut nodes) = group(3).await;
    nodes.pop().unwrap().kill().await;
    // Wait until the others notice that it does not answer.
    tokio::time::sleep(Duration::from_secs(2)).await;

    let at = leader(&nodes).await;
    let (code, detail) = refused(in_time(nodes[at].group.remove(key(1))).await.unwrap_err());
    assert_eq!(
        (code, detail.as_str()),
        (RefusalCode::Quorum, "1 of 2 voters would remain reachable, 2 are needed; bring one back first")
    );

    // A voter that does not answer can be removed.
    in_time(nodes[at].group.remove(key(2))).await.unwrap();
    assert_eq!(nodes[at].group.members().unwrap().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_super_that_lost_its_disk_returns_as_another_replica() {
    let (network, mut nodes) = group(3).await;
    in_time(nodes[0].group.propose(join(0))).await.unwrap().unwrap();
    let old = nodes[2].group.replica().unwrap();
    nodes.pop().unwrap().kill().await;
    tokio::time::sleep(Duration::from_secs(2)).await;

    let empty = Node::start(&network, &SuperSetup::new(2), false).await;
    // The empty super does not accept messages for the replica that it was before.
    assert!(tokio::time::timeout(Duration::from_secs(5), empty.group.wait_until_joined()).await.is_err());

    // It loses its disk once more, as a learner.
    in_time(nodes[0].group.add(key(2), empty.setup.address())).await.unwrap();
    empty.kill().await;
    tokio::time::sleep(Duration::from_secs(2)).await;

    let empty = Node::start(&network, &SuperSetup::new(2), false).await;
    add_voter(&nodes[0], &empty).await;
    let new = empty.group.replica().unwrap();
    assert!(new > old, "{old} {new}");
    let members = nodes[0].group.members().unwrap();
    let replicas: Vec<_> = members.iter().map(|member| (member.replica, member.voter)).collect();
    assert_eq!(replicas, [(0, true), (nodes[1].group.replica().unwrap(), true), (new, true)]);

    nodes.pop().unwrap().kill().await;
    in_time(empty.group.propose(join(1))).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_super_can_be_replaced_at_once_after_its_loss() {
    let (network, mut nodes) = group(3).await;
    nodes.pop().unwrap().kill().await;

    let empty = Node::start(&network, &SuperSetup::new(2), false).await;
    let new = in_time(nodes[0].group.add(key(2), empty.setup.address())).await.unwrap();
    assert_eq!(in_time(nodes[0].group.promote(key(2))).await, Ok(new));
    assert_eq!(nodes[0].group.members().unwrap().len(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_super_of_another_cluster_declines_an_offer() {
    let network = Arc::new(TestNetwork::default());
    let first = Node::start(&network, &SuperSetup::new(0), true).await;
    let (code, detail) = refused(in_time(first.group.add(key(5), "super-5:7001".into())).await.unwrap_err());
    assert_eq!(code, RefusalCode::Unreachable, "{detail}");

    let other = Node::start_with(&network, &SuperSetup::new(1), false, |options| {
        options.create_cluster.cluster.id = "field".into()
    })
    .await;
    let (code, detail) = refused(in_time(first.group.add(key(1), other.setup.address())).await.unwrap_err());
    assert_eq!(code, RefusalCode::OfferDeclined, "{detail}");
    assert!(detail.contains("field") && detail.contains("lab#"), "{detail}");

    let strange = Node::start_with(&network, &SuperSetup::new(2), false, |options| {
        options.roster = Arc::new(rig::KnownSupers::default())
    })
    .await;
    let (code, detail) = refused(in_time(first.group.add(key(2), strange.setup.address())).await.unwrap_err());
    assert_eq!(code, RefusalCode::OfferDeclined, "{detail}");

    let founder = Node::start(&network, &SuperSetup::new(3), true).await;
    let (code, detail) = refused(in_time(first.group.add(key(3), founder.setup.address())).await.unwrap_err());
    assert_eq!(code, RefusalCode::OfferDeclined, "{detail}");
    assert_eq!(first.group.members().unwrap().len(), 1);
}

async fn request_vote(network: &Arc<TestNetwork>, by: u8, of: &Node, from: u64, to: u64) -> Result<bool, tonic::Code> {
    let route = rig::route(from, to, kernel::FeatureLevel::NEWEST);
    rig::request_vote(network, by, of, route).await.map_err(|status| status.code())
}

#[tokio::test(start_paused = true)]
async fn callers_that_are_not_replicas_of_the_group_are_rejected() {
    let (network, nodes) = group(2).await;
    let second = nodes[1].group.replica().unwrap();
    assert_eq!(request_vote(&network, 1, &nodes[0], second, 0).await, Ok(false), "it lacks entries of the log");
    assert_eq!(
        request_vote(&network, 9, &nodes[0], second, 0).await,
        Err(tonic::Code::PermissionDenied),
        "another key"
    );
    assert_eq!(
        request_vote(&network, 9, &nodes[0], 77, 0).await,
        Err(tonic::Code::PermissionDenied),
        "not a replica of the group"
    );
    assert_eq!(
        request_vote(&network, 1, &nodes[0], second, 5).await,
        Err(tonic::Code::FailedPrecondition),
        "for another replica"
    );

    let term = nodes[0].group.leadership().borrow().term;
    assert!(term.0 < 99 || !nodes[0].group.leadership().borrow().ready);

    let empty = Node::start(&network, &SuperSetup::new(3), false).await;
    assert_eq!(
        request_vote(&network, 1, &empty, second, 5).await,
        Err(tonic::Code::FailedPrecondition),
        "it was not invited"
    );
    assert_eq!(request_vote(&network, 9, &empty, second, 5).await, Err(tonic::Code::PermissionDenied));
}

#[tokio::test(start_paused = true)]
async fn a_removed_super_gets_the_reason_and_stores_it() {
    let (network, mut nodes) = group(3).await;
    let request = ChangeRequest { reason: "old hardware".into(), ..MembershipChange::Remove(key(2)).into() };
    in_time(nodes[1].group.change(request)).await.unwrap();

    let removed = nodes.pop().unwrap();
    let why = in_time(removed.group.wait_until_excluded()).await;
    assert!(why.to_string().contains("reason: old hardware"), "{why}");
    let setup = removed.kill().await;
    assert_eq!(Node::start(&network, &setup, false).await.group.exclusion(), Some(why));

    // It joins again with an empty disk.
    let empty = Node::start(&network, &SuperSetup::new(2), false).await;
    add_voter(&nodes[0], &empty).await;
}

#[tokio::test(start_paused = true)]
async fn a_super_that_was_down_when_it_was_removed_is_notified_later() {
    let (network, mut nodes) = group(3).await;
    let setup = nodes.pop().unwrap().kill().await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let at = leader(&nodes).await;
    in_time(nodes[at].group.remove(key(2))).await.unwrap();
    let removed = Node::start(&network, &setup, false).await;
    assert!(matches!(in_time(removed.group.wait_until_excluded()).await, crate::Exclusion::Removed { .. }));
    in_time(nodes[at].group.propose(join(1))).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_learner_that_was_just_added_is_promoted_when_it_has_caught_up() {
    let network = Arc::new(TestNetwork::default());
    let first = Node::start(&network, &SuperSetup::new(0), true).await;
    in_time(first.group.propose(join(0))).await.unwrap().unwrap();
    let second = Node::start(&network, &SuperSetup::new(1), false).await;
    in_time(first.group.add(key(1), second.setup.address())).await.unwrap();
    in_time(first.group.promote(key(1))).await.unwrap();
}

/// Waits until a super no longer leads, and checks that it no longer affects its former group.
async fn assert_left_group(removed: &Node, rest: &[Node]) {
    let mut leadership = removed.group.leadership();
    in_time(leadership.wait_for(|now| !now.ready)).await.unwrap();
    let at = leader(rest).await;

    // The list of supers in the state changes after the membership itself.
    let mut applied = rest[at].group.applied();
    in_time(async {
        while rest[at].group.read(|state| state.group.seats.len()) != rest.len() {
            applied.changed().await.unwrap();
        }
    })
    .await;

    in_time(rest[at].group.propose(join(40))).await.unwrap().unwrap();
    let term = rest[at].group.leadership().borrow().term;
    let index = rest[at].group.applied().borrow().index;
    // This is long enough for the removed super to propose commands or to start an election, if it wrongly still did.
    tokio::time::sleep(Duration::from_secs(test_support::seeds(5, 30, 30))).await;

    for node in rest {
        in_time(node.group.linearizable()).await.unwrap();
        let meta = node.group.read(|state| state.meta());
        assert_eq!((meta.leader, meta.applied, meta.seats.len()), (Some(rest[at].key()), index, rest.len()));
        assert_eq!(node.group.leadership().borrow().term, term);
        assert!(node.group.members().unwrap().iter().all(|member| member.key != removed.key()));
    }

    assert!(
        matches!(in_time(removed.group.wait_until_excluded()).await, crate::Exclusion::Removed { .. }),
        "it knows the reason"
    );
    assert_eq!(in_time(removed.group.propose(join(41))).await, Err(GroupError::Excluded), "it accepts no commands");
    assert!(!removed.group.leadership().borrow().ready);
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_is_removed_transfers_leadership() {
    for by in [0, 1] {
        let (_network, mut nodes) = group(3).await;
        let removed_id = nodes[0].group.replica().unwrap();
        let began = tokio::time::Instant::now();
        assert_eq!(in_time(nodes[by].group.remove(key(0))).await, Ok(removed_id));
        assert!(began.elapsed() < Duration::from_millis(300), "no election timeout was needed: {:?}", began.elapsed());
        assert_left_group(&nodes.remove(0), &nodes).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_removal_waits_for_a_transfer_of_leadership_and_for_the_new_leaders_first_answers() {
    for by in [0, 1] {
        let (_network, mut nodes) = group(2).await;
        let removed_id = nodes[0].group.replica().unwrap();
        let both =
            async { tokio::join!(biased; nodes[0].group.transfer_leadership(None), nodes[by].group.remove(key(0))) };
        assert_eq!(in_time(both).await, (Ok(key(1)), Ok(removed_id)));
        assert_left_group(&nodes.remove(0), &nodes).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_left_the_group_stops_proposing() {
    let (_network, mut nodes) = group(3).await;
    let own_id = nodes[0].group.replica().unwrap();
    let core = nodes[0].group.inner.core().unwrap();
    let removal = openraft::ChangeMembers::RemoveVoters(std::collections::BTreeSet::from([own_id]));

    // The lock prevents this super's own tasks from finishing the change.
    let guard = nodes[0].group.inner.change_lock.lock().await;
    in_time(core.raft.change_membership(removal, false)).await.unwrap();
    drop(guard);

    // The others write the current list of supers into the state.
    assert_left_group(&nodes.remove(0), &nodes).await;
}

#[tokio::test(start_paused = true)]
async fn the_next_leader_finishes_an_unfinished_change() {
    // Only a replacement has two steps. Five voters have a majority without the lost one and the leader.
    let (network, mut nodes) = group(5).await;
    nodes.pop().unwrap().kill().await;
    tokio::time::sleep(Duration::from_secs(2)).await;

    let empty = Node::start(&network, &SuperSetup::new(4), false).await;
    in_time(nodes[0].group.add(key(4), empty.setup.address())).await.unwrap();
    in_time(empty.group.wait_until_joined()).await.unwrap();

    let steps = |node: &Node| {
        let core = node.group.inner.core().unwrap();
        let members = Arc::clone(&core.raft.server_metrics().borrow_watched().membership_config);
        let voters = members.membership().voter_ids().count();
        (members.membership().get_joint_config().len(), voters)
    };
    let between = async {
        let mut metrics = nodes[1].group.inner.core().unwrap().raft.server_metrics();
        while steps(&nodes[1]).0 < 2 {
            metrics.changed().await.unwrap();
        }
    };

    tokio::select! {
        () = promote(&nodes[0], key(4)) => panic!("the state between the steps was not seen"),
        () = in_time(between) => nodes[0].isolate(),
    }

    nodes.push(empty);
    let old_leader = nodes.remove(0);
    let at = leader(&nodes).await;
    let mut metrics = nodes[at].group.inner.core().unwrap().raft.server_metrics();
    in_time(async {
        while steps(&nodes[at]) != (1, 5) {
            metrics.changed().await.unwrap();
        }
    })
    .await;
    assert_eq!(nodes[at].group.inner.core().unwrap().members().nodes().count(), 5, "the lost replica has left");

    let changed = kernel::LogIndex(nodes[at].group.inner.core().unwrap().members().log_id().as_ref().unwrap().index);
    let mut applied = nodes[at].group.applied();
    in_time(async {
        while nodes[at].group.read(|state| state.group.membership_index) < changed {
            applied.changed().await.unwrap();
        }
    })
    .await;
    drop(old_leader);
}
