//! Transfers leadership to another super.

use super::*;

fn code(error: ChangeError) -> RefusalCode {
    match error {
        ChangeError::Refused { code, .. } => code,
        ChangeError::Group(error) => panic!("{error}"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_running_leader_transfers_leadership_to_the_chosen_voter() {
    let (_network, nodes) = group(3).await;
    in_time(nodes[0].group.propose(join(0))).await.unwrap().unwrap();

    assert_eq!(code(in_time(nodes[1].group.transfer_leadership(None)).await.unwrap_err()), RefusalCode::NotLeader);
    assert_eq!(
        code(in_time(nodes[0].group.transfer_leadership(Some(key(7)))).await.unwrap_err()),
        RefusalCode::UnknownMember
    );
    assert_eq!(
        code(in_time(nodes[0].group.transfer_leadership(Some(key(0)))).await.unwrap_err()),
        RefusalCode::UnknownMember
    );

    for to in [2, 1, 0, 2] {
        let at = leader(&nodes).await;
        let began = tokio::time::Instant::now();
        assert_eq!(in_time(nodes[at].group.transfer_leadership(Some(key(to)))).await, Ok(key(to)));
        let mut leadership = nodes[usize::from(to)].group.leadership();
        in_time(leadership.wait_for(|now| now.ready)).await.unwrap();
        assert!(began.elapsed() < Duration::from_millis(300), "no election timeout was needed: {:?}", began.elapsed());
    }

    let new_leader = in_time(nodes[2].group.transfer_leadership(None)).await.unwrap();
    assert!(new_leader == key(0) || new_leader == key(1));
    in_time(nodes[2].group.propose(join(1))).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_leader_without_a_transfer_target_remains_leader() {
    let (_network, mut nodes) = group(3).await;
    nodes.pop().unwrap().kill().await;
    tokio::time::sleep(Duration::from_secs(2)).await;

    let before = *nodes[0].group.leadership().borrow();
    assert_eq!(
        code(in_time(nodes[0].group.transfer_leadership(Some(key(2)))).await.unwrap_err()),
        RefusalCode::Unreachable
    );
    assert_eq!(*nodes[0].group.leadership().borrow(), before, "no voter was asked");

    in_time(nodes[0].group.propose(join(0))).await.unwrap().unwrap();
    assert_eq!(
        in_time(nodes[0].group.transfer_leadership(None)).await,
        Ok(key(1)),
        "a voter that answers can take over"
    );

    let network = Arc::new(TestNetwork::default());
    let alone = Node::start(&network, &SuperSetup::new(0), true).await;
    assert_eq!(code(in_time(alone.group.transfer_leadership(None)).await.unwrap_err()), RefusalCode::OnlyVoter);
}

#[tokio::test(start_paused = true)]
async fn a_leader_remains_leader_when_its_transfer_target_fails() {
    let (_network, mut nodes) = group(3).await;
    in_time(nodes[0].group.propose(join(0))).await.unwrap().unwrap();
    let before = *nodes[0].group.leadership().borrow();

    // The transfer target fails just before the transfer, so the leader has not noticed yet.
    nodes.pop().unwrap().kill().await;
    let result = in_time(nodes[0].group.transfer_leadership(Some(key(2)))).await;
    let at = leader(&nodes).await;
    let after = *nodes[at].group.leadership().borrow();
    assert!(after.term > before.term, "{result:?} {before:?} {after:?}");

    // The current leader accepts commands.
    in_time(nodes[0].group.propose(join(1))).await.unwrap().unwrap();
    in_time(nodes[1].group.propose(join(2))).await.unwrap().unwrap();
}
