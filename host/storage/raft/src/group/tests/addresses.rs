//! Supers that move to another address.

use super::*;
use crate::Member;

fn refused(error: ChangeError) -> (RefusalCode, String) {
    match error {
        ChangeError::Refused { code, detail } => (code, detail),
        ChangeError::Group(error) => panic!("{error}"),
    }
}

fn find_member(node: &Node, key: kernel::NodeId) -> Member {
    node.group.members().unwrap().into_iter().find(|member| member.key == key).unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_super_that_moved_with_its_disk_is_the_same_replica() {
    let (network, mut nodes) = group(3).await;
    let before = find_member(&nodes[0], key(2));
    let mut setup = nodes.pop().unwrap().kill().await;
    in_time(nodes[0].group.propose(join(0))).await.unwrap().unwrap();
    setup.host = "elsewhere:7001".into();
    let moved = Node::start(&network, &setup, false).await;
    assert!(find_member(&nodes[0], nodes[0].key()).leader);

    // Any super accepts the operator's request.
    let id = in_time(nodes[1].group.add(key(2), setup.address())).await.unwrap();
    assert_eq!(id, before.replica);
    moved.wait_for_members(1).await;

    let after = find_member(&nodes[0], key(2));
    assert_eq!((after.replica, after.voter, after.seat), (before.replica, true, before.seat));
    assert_eq!(after.address, "elsewhere:7001");
    for node in nodes.iter().chain([&moved]) {
        in_time(node.group.linearizable()).await.unwrap();
        let seat = node.group.read(|state| state.group.seats[2].holder.clone());
        assert_eq!((seat.address.as_str(), seat.name.as_str()), ("elsewhere:7001", "super-2"));
    }

    // Its vote counts at its new address.
    nodes.remove(0).kill().await;
    in_time(nodes[0].group.propose(join(1))).await.unwrap().unwrap();
    moved.wait_for_members(2).await;
}

/// Waits until the state of each of these nodes has the addresses of all.
async fn wait_until_addresses_are_known(nodes: &[Node]) {
    let mut expected: Vec<String> = nodes.iter().map(|node| node.setup.address()).collect();
    expected.sort_unstable();
    for node in nodes {
        let mut applied = node.group.applied();
        let known = || {
            let seats = |state: &kernel::State| {
                state.group.seats.iter().map(|row| row.holder.address.clone()).collect::<Vec<_>>()
            };
            let mut known = node.group.read(seats);
            known.sort_unstable();
            known
        };

        in_time(async {
            while known() != expected {
                applied.changed().await.unwrap();
            }
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_group_elects_a_leader_after_all_its_supers_moved() {
    let (network, nodes) = group(3).await;
    in_time(nodes[0].group.propose(join(0))).await.unwrap().unwrap();
    let mut setups = Vec::new();
    for node in nodes {
        setups.push(node.kill().await);
    }

    let mut nodes = Vec::new();
    for mut setup in setups {
        setup.host = format!("elsewhere-{}:7001", setup.n);
        network.configured.lock().insert(setup.key(), setup.address());
        nodes.push(Node::start(&network, &setup, false).await);
    }

    let at = leader(&nodes).await;
    in_time(nodes[at].group.propose(join(1))).await.unwrap().unwrap();
    wait_until_addresses_are_known(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn a_super_that_moved_reports_its_new_address_itself() {
    let (network, mut nodes) = group(3).await;
    for n in [2, 0] {
        let at = nodes.iter().position(|node| node.setup.n == n).unwrap();
        let mut setup = nodes.remove(at).kill().await;
        setup.host = format!("elsewhere-{n}:7001");
        // The config of no other super names the new address.
        nodes.push(Node::start(&network, &setup, false).await);
        wait_until_addresses_are_known(&nodes).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_only_super_of_a_group_can_move() {
    let network = Arc::new(TestNetwork::default());
    let mut setup = Node::start(&network, &SuperSetup::new(0), true).await.stop().await;
    setup.host = "elsewhere:7001".into();
    let node = Node::start(&network, &setup, false).await;

    let (code, detail) = refused(in_time(node.group.add(key(0), "nowhere:7001".into())).await.unwrap_err());
    assert_eq!(code, RefusalCode::AlreadyMember, "{detail}");
    assert!(detail.contains("reached at elsewhere:7001"), "{detail}");

    assert_eq!(in_time(node.group.add(key(0), setup.address())).await, Ok(0));
    assert_eq!(find_member(&node, key(0)).address, "elsewhere:7001");
    assert_eq!(node.group.read(|state| state.group.seats[0].holder.address.clone()), "elsewhere:7001");
}

#[tokio::test(start_paused = true)]
async fn only_the_replica_itself_can_confirm_a_new_address() {
    let (network, mut nodes) = group(3).await;
    let id = nodes[2].group.replica().unwrap();
    let empty = SuperSetup { host: "elsewhere:7001".into(), ..SuperSetup::new(2) };
    let other = Node::start(&network, &empty, false).await;

    let (code, detail) = refused(in_time(nodes[0].group.add(key(2), empty.address())).await.unwrap_err());
    assert_eq!(code, RefusalCode::AlreadyMember, "{detail}");
    assert!(detail.contains("elsewhere:7001: this super belongs to no group yet"), "{detail}");
    assert_eq!(other.group.replica(), None, "it stays empty");

    // This offer gives the other process the same replica id, as a copy of the disk would.
    let cluster = rig::cluster();
    let offer = crate::offer::ReplicaOffer { cluster, replica: id, check_only: false };
    other.group.inner.handle_offer(crate::Caller(key(0)), &offer).await.unwrap();
    let (code, detail) = refused(in_time(nodes[0].group.add(key(2), empty.address())).await.unwrap_err());
    assert_eq!(code, RefusalCode::DuplicateReplica, "{detail}");
    assert!(detail.contains(&format!("replica {id}, at super-2:7001 and at elsewhere:7001")), "{detail}");
    assert_eq!(find_member(&nodes[0], key(2)).address, "super-2:7001");

    // A super that lost its disk and moved is another replica.
    other.kill().await;
    nodes.pop().unwrap().kill().await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let lost = Node::start(&network, &SuperSetup { host: "elsewhere:7001".into(), ..SuperSetup::new(2) }, false).await;
    assert!(in_time(nodes[0].group.add(key(2), lost.setup.address())).await.unwrap() > id);
}

#[tokio::test(start_paused = true)]
async fn an_address_change_needs_a_reachable_majority() {
    let (network, mut nodes) = group(4).await;
    let mut setup = nodes.pop().unwrap().kill().await;
    nodes.pop().unwrap().kill().await;
    nodes.pop().unwrap().kill().await;
    tokio::time::sleep(Duration::from_secs(2)).await;

    setup.host = "elsewhere:7001".into();
    let _moved = Node::start(&network, &setup, false).await;
    let (code, detail) = refused(in_time(nodes[0].group.add(key(3), setup.address())).await.unwrap_err());
    assert_eq!(
        (code, detail.starts_with("2 of 4 voters answer now, 3 are needed")),
        (RefusalCode::Quorum, true),
        "{detail}"
    );
}
