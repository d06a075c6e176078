//! A log and a state that do not belong together are rejected. The state of an older release, which wrote no log, is
//! continued.

use std::sync::Arc;

use kernel::{Entry, Genesis, LogIndex, State};
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use openraft::{RaftLogReader, StorageHelper};
use store::{Disk, Identity, SpoolLocation, Store};

use super::{Disks, PLENTY, cluster, create_cluster, identity, join, start_term};
use crate::types::{place, vote};
use crate::{BlockingMode, OpenError, OpenReplica, ReplicaFiles};

/// Writes the state of an older release, which wrote no log. The cluster exists, and is in its third term.
fn state_without_log(disk: &Disk) -> State {
    let mut state = State::default();
    let store = Store::open(disk, PLENTY).unwrap();
    let commands = [create_cluster(), start_term(1), join(4), start_term(2), start_term(3), join(5)];
    for (command, index) in commands.into_iter().zip(1..) {
        let outcome = state.apply(LogIndex(index), &command);
        store.commit(&[Entry { index: LogIndex(index), command }], &outcome.writes).unwrap();
    }
    state
}

fn start(disks: &Disks, identity: Identity) -> Result<OpenReplica, OpenError> {
    let store = Arc::new(Store::open(&disks.state, PLENTY).unwrap());
    ReplicaFiles::open(&disks.log, store)?.start(identity, SpoolLocation::memory(), BlockingMode::Inline, Arc::new(()))
}

fn close(opened: OpenReplica) {
    drop(opened);
}

#[tokio::test]
async fn a_state_without_a_log_is_continued() {
    let disks = Disks::memory();
    let state = state_without_log(&disks.state);
    assert!(disks.files().is_without_log());

    for start_number in 0..2 {
        let mut opened = start(&disks, identity(0)).unwrap();
        assert!(!opened.machine.store().is_without_log().unwrap());
        assert_eq!(opened.machine.read(Clone::clone), state);
        let initial =
            StorageHelper::new(&mut opened.log, &mut opened.machine).with_id(0).get_initial_state().await.unwrap();
        assert!(initial.membership_state.effective().voter_ids().eq([0]), "start {start_number}");

        let (applied, _) = opened.machine.applied_state().await.unwrap();
        assert_eq!(applied.as_ref().map(place).map(|place| (place.term, place.index)), Some((3, 6)));
        let voted = { opened.log.get_log_reader().await }.read_vote().await.unwrap().as_ref().map(vote);
        assert_eq!(voted.map(|vote| (vote.term, vote.committed)), Some((3, false)), "the next leader's term is 4");
        assert_eq!(opened.log.get_log_state().await.unwrap().last_log_id, applied, "the log continues after the state");
        close(opened);
    }
}

#[test]
fn a_stop_between_binding_log_and_state_is_harmless() {
    let disks = Disks::memory();
    state_without_log(&disks.state);
    // The log is bound, but the state is not marked yet.
    let (log, _) = store::LogFile::open(&disks.log).unwrap();
    log.bind(&identity(0), None).unwrap();
    drop(log);
    close(start(&disks, identity(0)).unwrap());
    close(start(&disks, identity(0)).unwrap());
}

#[test]
fn a_log_of_another_cluster_or_replica_is_refused() {
    let disks = Disks::memory();
    close(start(&disks, identity(0)).unwrap());
    assert_eq!(disks.files().identity(), Some(&identity(0)));

    let other = cluster_with_genesis(9);
    let error = start(&disks, Identity { cluster: other, ..identity(0) }).unwrap_err();
    assert!(matches!(error, OpenError::OtherLog { .. }), "{error}");
    let error = start(&disks, identity(1)).unwrap_err();
    assert!(error.to_string().contains("the log is that of replica 0 of the cluster lab#"), "{error}");
    close(start(&disks, identity(0)).unwrap());
}

fn cluster_with_genesis(genesis: u8) -> kernel::ClusterId {
    kernel::ClusterId { genesis: Genesis([genesis; 16]), ..cluster() }
}

#[test]
fn a_state_of_another_cluster_is_refused() {
    let disks = Disks::memory();
    state_without_log(&disks.state);
    let error = start(&disks, Identity { cluster: cluster_with_genesis(9), ..identity(0) }).unwrap_err();
    assert!(matches!(error, OpenError::OtherState { .. }), "{error}");
    let error = start(&disks, Identity { key: super::key(7), ..identity(0) }).unwrap_err();
    assert!(matches!(error, OpenError::OtherKey { .. }), "{error}");
}

#[tokio::test]
async fn a_state_whose_log_is_missing_is_rejected() {
    let disks = Disks::memory();
    state_without_log(&disks.state);
    close(start(&disks, identity(0)).unwrap());
    let error = start(&Disks { log: Disk::memory(), state: disks.state.clone() }, identity(0)).unwrap_err();
    assert!(matches!(error, OpenError::LogLost), "{error}");

    // The reverse case: an older release changed the state, while the log has entries.
    let mut opened = start(&disks, identity(0)).unwrap();
    let initial = StorageHelper::new(&mut opened.log, &mut opened.machine).with_id(0).get_initial_state().await;
    initial.unwrap();
    close(opened);

    let store = Store::open(&disks.state, PLENTY).unwrap();
    let mut state = store.load().unwrap();
    let outcome = state.apply(LogIndex(7), &join(8));
    store.commit(&[Entry { index: LogIndex(7), command: join(8) }], &outcome.writes).unwrap();
    drop(store);

    let error = start(&disks, identity(0)).unwrap_err();
    assert!(matches!(error, OpenError::LogBehind), "{error}");
}

#[tokio::test]
async fn a_log_whose_state_is_missing_is_rejected() {
    let disks = Disks::memory();
    state_without_log(&disks.state);
    let mut opened = start(&disks, identity(0)).unwrap();
    // The log is purged up to the state.
    StorageHelper::new(&mut opened.log, &mut opened.machine).with_id(0).get_initial_state().await.unwrap();
    close(opened);

    let error = start(&Disks { log: disks.log.clone(), state: Disk::memory() }, identity(0)).unwrap_err();
    assert!(matches!(error, OpenError::StateLost), "{error}");
    close(start(&disks, identity(0)).unwrap());
}

#[tokio::test]
async fn the_latest_offer_sets_the_identity_of_an_empty_replica() {
    let disks = Disks::memory();
    for replica in [7, 9] {
        disks.files().accept_offer(identity(replica)).unwrap();
        assert_eq!(disks.files().identity(), Some(&identity(replica)));
    }

    let mut opened = start(&disks, identity(9)).unwrap();
    opened
        .log
        .save_vote(&crate::types::raft_vote(store::Vote { term: 1, replica: 9, committed: false }))
        .await
        .unwrap();
    close(opened);
    assert!(matches!(disks.files().accept_offer(identity(11)), Err(OpenError::NotEmpty)));

    let old = Disks::memory();
    state_without_log(&old.state);
    assert!(matches!(old.files().accept_offer(identity(11)), Err(OpenError::NotEmpty)));
}

#[test]
fn the_state_is_read_once() {
    let disks = Disks::memory();
    let before = state_without_log(&disks.state);
    let store = Arc::new(Store::open(&disks.state, PLENTY).unwrap());
    let files = ReplicaFiles::open(&disks.log, Arc::clone(&store)).unwrap();
    assert_eq!(*files.state(), before);

    // Change the store: if the state were loaded again, it would have this change.
    let mut after = before.clone();
    let command = join(6);
    let writes = after.apply(LogIndex(7), &command).writes;
    store.commit(&[Entry { index: LogIndex(7), command }], &writes).unwrap();

    let opened = files.start(identity(0), SpoolLocation::memory(), BlockingMode::Inline, Arc::new(())).unwrap();
    assert!(store.load().unwrap() == after && after != before);
    assert!(opened.machine.read(|state| *state == before));
}
