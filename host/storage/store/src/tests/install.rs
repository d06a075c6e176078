//! A snapshot has all data that a replica needs, and is installed completely or not at all. Files without a last
//! applied position get one when they are opened.

use std::sync::Arc;

use kernel::model::members::reliability::HOUR_MS;
use kernel::{ClusterId, Command, Entry, FeatureLevel, Genesis, LogIndex, NodeId, RaiseLevel, Restore, Super};
use redb::ReadableDatabase as _;
use test_support::seeds;

use super::draw::Draw;
use super::player::{Player, Step};
use super::{PLENTY, commit};
use crate::disk::file_format::{self, FileFormat};
use crate::disk::lossy::{Failure, LossyDisk, Power};
use crate::{Backup, Disk, LastApplied, LogPosition, Membership, Replica, Spool, SpoolLocation, Store, StoreError};

fn last_applied(term: u64, index: u64) -> LastApplied {
    let replica = |n| {
        (u64::from(n), Replica { key: NodeId([n; 32]), address: format!("10.0.0.{n}:1"), name: format!("super-{n}") })
    };
    let at = Some(LogPosition { term, index });
    let membership = Membership { voters: vec![vec![1, 2]], replicas: [1, 2, 3].map(replica).to_vec() };
    LastApplied { applied: at, membership_at: Some(LogPosition { term: 1, index: 0 }), membership }
}

fn commit_steps(store: &Store, steps: &[Step], last_applied: &LastApplied) -> Result<(), StoreError> {
    let commands: Vec<_> = steps.iter().map(|step| (step.entry.index, &step.entry.command)).collect();
    let writes: Vec<_> = steps.iter().flat_map(|step| step.writes.clone()).collect();
    store.commit_log(&commands, &writes, last_applied)
}

/// A store with a cluster, some history and a keyframe.
fn store_with_history(seed: u64, steps: usize) -> (Store, Player) {
    let store = Store::open(&Disk::memory(), PLENTY).unwrap();
    let (mut player, first) = Player::with_members(seed, 20);
    commit_steps(&store, &first, &last_applied(1, player.state.group.applied.0)).unwrap();
    store.store_keyframe().unwrap();

    for _ in 0..steps {
        let step = player.step();
        commit_steps(&store, &[step], &last_applied(2, player.state.group.applied.0)).unwrap();
    }
    (store, player)
}

fn bytes(spool: &Spool) -> Vec<u8> {
    let mut bytes = Vec::new();
    loop {
        let piece = spool.read(bytes.len() as u64, 10_000).unwrap();
        if piece.is_empty() {
            return bytes;
        }
        bytes.extend(piece);
    }
}

fn spool(bytes: &[u8]) -> Spool {
    let spool = SpoolLocation::memory().create().unwrap();
    bytes.chunks(7_777).for_each(|piece| spool.append(piece).unwrap());
    spool
}

fn cluster(player: &Player) -> ClusterId {
    player.state.group.cluster.clone()
}

#[test]
fn the_last_applied_position_is_stored_with_the_rows() {
    let store = Store::open(&Disk::memory(), PLENTY).unwrap();
    assert_eq!((store.last_applied().unwrap(), store.is_without_log().unwrap()), (LastApplied::default(), false));
    store.commit_log(&[], &[], &last_applied(1, 0)).unwrap();
    assert_eq!((store.last_applied().unwrap(), store.is_without_log().unwrap()), (last_applied(1, 0), false));

    let (player, steps) = Player::with_members(4, 3);
    commit_steps(&store, &steps, &last_applied(1, player.state.group.applied.0)).unwrap();
    assert_eq!(store.last_applied().unwrap(), last_applied(1, player.state.group.applied.0));
    assert_eq!(store.load().unwrap(), player.state);

    let again = commit_steps(&store, &steps[1..2], &last_applied(9, 9));
    assert!(matches!(again, Err(StoreError::AlreadyApplied { .. })), "{again:?}");
    assert_eq!(
        store.last_applied().unwrap(),
        last_applied(1, player.state.group.applied.0),
        "a rejected commit changes nothing"
    );
}

#[test]
fn a_file_of_the_oldest_format_gets_a_last_applied_position() {
    let disk = Disk::memory();
    let (player, steps) = Player::with_members_at(FeatureLevel(0), 3, 2);
    {
        let store = Store::open(&disk, PLENTY).unwrap();
        commit(&store, &steps).unwrap();
        let transaction = crate::disk::begin(&store.database).unwrap();
        assert!(transaction.delete_table(crate::disk::tables::LAST_APPLIED).unwrap());
        file_format::set_format(&transaction, &FileFormat { format: 1, release: "0.1.0".into() }).unwrap();
        transaction.commit().unwrap();
    }

    for _ in 0..2 {
        let store = Store::open(&disk, PLENTY).unwrap();
        let last_applied = store.last_applied().unwrap();
        let state = &player.state;
        assert_eq!(last_applied.applied, Some(LogPosition { term: state.group.term.0, index: state.group.applied.0 }));
        assert_eq!(last_applied.membership.voters, [[0]]);
        assert_eq!(last_applied.membership.replicas[0].1.key, state.group.seats[0].holder.node);
        assert!(store.is_without_log().unwrap());
        assert_eq!(store.load().unwrap(), player.state);
        assert!(!file_format::read(&store.database.begin_read().unwrap()).unwrap().is_old());
    }

    let empty = Disk::memory();
    {
        let store = Store::open(&empty, PLENTY).unwrap();
        let transaction = crate::disk::begin(&store.database).unwrap();
        file_format::set_format(&transaction, &FileFormat { format: 1, release: "0.1.0".into() }).unwrap();
        transaction.commit().unwrap();
    }
    let store = Store::open(&empty, PLENTY).unwrap();
    assert_eq!((store.last_applied().unwrap(), store.is_without_log().unwrap()), (LastApplied::default(), false));
}

/// A release without feature levels would apply the next commands differently: it rejects both the file and the
/// snapshot.
#[test]
fn a_raised_feature_level_raises_the_format_of_file_and_snapshot() {
    let format = |store: &Store| file_format::read(&store.database.begin_read().unwrap()).unwrap().format;
    let from = Store::open(&Disk::memory(), PLENTY).unwrap();
    let (mut player, steps) = Player::with_members_at(FeatureLevel(0), 3, 2);
    commit_steps(&from, &steps, &last_applied(1, player.state.group.applied.0)).unwrap();
    let (_, packed) = from.snapshot(&SpoolLocation::memory()).unwrap();
    assert_eq!((format(&from), format_of(&bytes(&packed))), (2, 1));

    let raise = player.apply(Command::RaiseLevel(RaiseLevel { level: FeatureLevel::ONE, now_ms: 0 }));
    commit_steps(&from, &[raise], &last_applied(1, player.state.group.applied.0)).unwrap();
    let (expected, packed) = from.snapshot(&SpoolLocation::memory()).unwrap();
    assert_eq!((format(&from), format_of(&bytes(&packed))), (3, 2));

    let to = Store::open(&Disk::memory(), PLENTY).unwrap();
    to.install(&spool(&bytes(&packed)), &cluster(&player), expected.applied).unwrap();
    assert_eq!((format(&to), to.load().unwrap()), (3, player.state));
}

/// The format that the head of a snapshot names: its first field, after the magic bytes and a length.
fn format_of(snapshot: &[u8]) -> u16 {
    let head = &snapshot[b"pingward snapshot\n".len() + 4..];
    let mut decoder = minicbor::Decoder::new(head);
    decoder.array().unwrap();
    decoder.u16().unwrap()
}

#[test]
fn an_installed_snapshot_has_state_and_history() {
    let (from, mut player) = store_with_history(7, 120);
    let (expected, packed) = from.snapshot(&SpoolLocation::memory()).unwrap();
    // Commit after the snapshot was taken, but before it is packed. The snapshot must not contain this change.
    let before = player.state.clone();
    let digest = from.state_digest().unwrap();
    let step = player.settle();
    commit_steps(&from, &[step], &last_applied(2, player.state.group.applied.0)).unwrap();
    assert_ne!(from.state_digest().unwrap(), digest);

    let disk = Disk::memory();
    let to = Store::open(&disk, PLENTY).unwrap();
    let (other, steps) = Player::with_members(99, 40);
    commit_steps(&to, &steps, &last_applied(1, 3)).unwrap();
    let installed = to.install(&spool(&bytes(&packed)), &cluster(&other), expected.applied).unwrap();
    assert_eq!(installed, expected);
    assert_eq!((to.last_applied().unwrap(), to.state_digest().unwrap()), (expected, digest));

    drop(to);
    let to = Store::open(&disk, PLENTY).unwrap();
    assert_eq!(to.load().unwrap(), before);
    assert!(!to.is_without_log().unwrap());

    // The snapshot includes history, so past states can be replayed.
    let index = LogIndex(before.group.applied.0 - 30);
    assert!(to.state_at(index).unwrap().is_some());
    assert_eq!(to.state_at(index).unwrap(), from.state_at(index).unwrap());
    assert_eq!(to.entry(index).unwrap(), from.entry(index).unwrap());

    // Both stores apply further commands with the same result.
    let next = player.settle();
    for store in [&from, &to] {
        let missing = LogIndex(before.group.applied.0 + 1);
        if std::ptr::eq(store, &raw const to) {
            // `to` first needs the command that `from` has committed since the snapshot.
            let command = from.entry(missing).unwrap().unwrap();
            let mut state = before.clone();
            let outcome = state.apply(missing, &command);
            store.commit_log(&[(missing, &command)], &outcome.writes, &last_applied(2, missing.0)).unwrap();
        }
        commit_steps(store, std::slice::from_ref(&next), &last_applied(2, player.state.group.applied.0)).unwrap();
    }

    assert_eq!(to.state_digest().unwrap(), from.state_digest().unwrap());
    assert_eq!(to.history_bytes().unwrap() > 0, from.history_bytes().unwrap() > 0);
}

#[test]
fn an_empty_snapshot_installs_an_empty_state() {
    let from = Store::open(&Disk::memory(), PLENTY).unwrap();
    let (expected, packed) = from.snapshot(&SpoolLocation::memory()).unwrap();
    assert_eq!(expected, LastApplied::default());
    let to = Store::open(&Disk::memory(), PLENTY).unwrap();
    assert_eq!(to.install(&packed, &cluster(&Player::with_members(1, 1).0), None).unwrap(), expected);
    assert!(!to.load().unwrap().is_created());
}

#[test]
fn a_streamed_snapshot_needs_no_disk_space_and_is_installed_into_full_pages() {
    use crate::disk::tables::{ENTRY_PIECES, PAST_COMPONENTS};

    let (from, mut player) = store_with_history(2, 3);
    let transaction = crate::disk::begin(&from.database).unwrap();
    crate::state::rows::pieces::split(&transaction, ENTRY_PIECES, FeatureLevel::NEWEST, vec![7; 3 << 20]).unwrap();
    crate::state::history::put_named(&transaction, PAST_COMPONENTS, &[0xff; 40], &vec![8; 600_000]).unwrap();
    transaction.commit().unwrap();
    let state = player.state.clone();
    let before = from.table_usage().unwrap();

    let (expected, packed) = from.snapshot(&SpoolLocation::folder("/nowhere/at/all")).unwrap();
    let received = spool(&[]);
    let mut stream = packed.into_stream();
    while let Some((piece, rest)) = stream.next_piece().unwrap() {
        assert!(piece.len() <= 256 << 10);
        received.append(&piece).unwrap();
        stream = rest;

        let step = player.step();
        commit_steps(&from, &[step], &last_applied(2, player.state.group.applied.0)).unwrap();
    }

    let to = Store::open(&Disk::memory(), PLENTY).unwrap();
    to.install(&received, &state.group.cluster, expected.applied).unwrap();
    assert_eq!(to.load().unwrap(), state, "later commits are not in the snapshot");

    let after = to.table_usage().unwrap();
    let pieces = &after["70 entry pieces"];
    assert_eq!(pieces.row_bytes, before["70 entry pieces"].row_bytes);
    assert!(pieces.page_bytes < pieces.row_bytes * 11 / 10, "{pieces:?}");

    received.append(b"more").unwrap();
    assert!(to.check_snapshot(&received, &state.group.cluster, expected.applied).is_err());
}

#[test]
fn a_store_names_the_limit_that_the_history_of_another_config_needs() {
    let disk = Disk::memory();
    commit(&Store::open(&disk, PLENTY).unwrap(), &Player::with_members(1, 20).1).unwrap();
    let needed = Store::open(&disk, 1).unwrap().needed_history_limit().unwrap().unwrap();

    let mut store = Store::open(&disk, needed).unwrap();
    let before = store.history_bytes().unwrap();
    store.shrink().unwrap();
    assert_eq!((store.needed_history_limit().unwrap(), store.history_bytes().unwrap()), (None, before));
}

#[test]
fn a_snapshot_is_packed_when_it_is_first_read() {
    let (from, _) = store_with_history(2, 3);
    let (expected, packed) = from.snapshot(&SpoolLocation::folder("/nowhere/at/all")).unwrap();
    assert_eq!((expected, packed.len()), (from.last_applied().unwrap(), 0));
    assert!(packed.append(b"more").is_err(), "a snapshot is read-only");
    assert!(packed.read(0, 1).is_err(), "packing it needs the folder, which does not exist");
}

#[test]
fn an_invalid_snapshot_changes_nothing() {
    let (from, player) = store_with_history(5, 10);
    let (expected, packed) = from.snapshot(&SpoolLocation::memory()).unwrap();
    let whole = bytes(&packed);
    let (to, other) = store_with_history(6, 2);
    let before = to.state_digest().unwrap();

    let assert_rejected = |bytes: &[u8]| {
        let error = to.install(&spool(bytes), &cluster(&player), expected.applied).unwrap_err();
        assert!(matches!(error, StoreError::NotASnapshot { .. }), "{error}");
        assert_eq!(to.state_digest().unwrap(), before);
    };

    let draw = &mut Draw::new(1);
    for _ in 0..60 {
        let mut bad = whole.clone();
        let at = draw.below(bad.len() as u64) as usize;
        match draw.below(3) {
            0 => bad[at] ^= 1 << draw.below(8),
            1 => bad.truncate(at),
            _ => bad.insert(at, draw.next() as u8),
        }
        assert_rejected(&bad);
    }
    assert_rejected(&[]);
    assert_rejected(&[whole.clone(), whole.clone()].concat());

    let unknown = ClusterId { id: "other".into(), ..cluster(&player) };
    let error = to.install(&spool(&whole), &unknown, expected.applied).unwrap_err();
    assert!(error.to_string().contains("belongs to the cluster lab#"), "{error}");
    let error = to.install(&spool(&whole), &cluster(&other), last_applied(1, 1).applied).unwrap_err();
    assert!(error.to_string().contains(", expected"), "{error}");

    assert!(to.check_snapshot(&spool(&whole), &cluster(&other), expected.applied).is_ok());
    to.commit_log(&[], &[], &last_applied(9, 9_000)).unwrap();
    let error = to.install(&spool(&whole), &cluster(&other), expected.applied).unwrap_err();
    assert!(error.to_string().contains("older than the state in this store"), "{error}");
}

#[test]
fn after_a_power_cut_the_store_has_the_old_state_or_the_snapshot() {
    let (from, player) = store_with_history(8, 40);
    let (_, packed) = from.snapshot(&SpoolLocation::memory()).unwrap();
    let new = (from.last_applied().unwrap(), from.load().unwrap());
    let (other, steps) = Player::with_members(9, 5);
    let old = (last_applied(1, 3), other.state.clone());

    let run = |power: &Arc<Power>| {
        let lossy = LossyDisk::new(power);
        let store = Store::open(&Disk::lossy(&lossy), PLENTY).unwrap();
        commit_steps(&store, &steps, &old.0).unwrap();
        (lossy, store)
    };

    let power = Arc::new(Power::default());
    let (_lossy, store) = run(&power);
    let before_install = power.operations();
    store.install(&packed, &cluster(&player), new.0.applied).unwrap();
    let operations = power.operations() - before_install;

    let mut draw = Draw::new(3);
    let mut seen = [0, 0];
    // The last operations decide which state remains.
    for at in (1..=operations).filter(|at| at % seeds(7, 1, 1) == 0 || at + 4 > operations) {
        let power = Arc::new(Power::default());
        let (lossy, store) = run(&power);
        power.fail_at(at, Failure::PowerCut);
        let installed = store.install(&packed, &cluster(&player), new.0.applied);
        drop(store);
        power.restart(&[&lossy], &mut |end| draw.below(end));

        let store = Store::open(&Disk::lossy(&lossy), PLENTY).unwrap();
        let found = (store.last_applied().unwrap(), store.load().unwrap());
        let is_new = found == new;
        assert!(is_new || found == old, "neither state after operation {at} of {operations}");
        assert!(is_new || installed.is_err(), "operation {at}: the installed snapshot is missing");
        seen[usize::from(is_new)] += 1;
    }
    assert!(seen[0] > 3 && seen[1] > 0, "{seen:?} of {operations}");
}

#[test]
fn a_restored_backup_is_the_state_of_a_new_incarnation_without_a_log() {
    let (store, player) = store_with_history(6, 20);
    let (expected, spool) = store.snapshot(&SpoolLocation::memory()).unwrap();
    let bytes = bytes(&spool);
    let file = |bytes: &[u8]| {
        let mut file = tempfile::tempfile().unwrap();
        std::io::Write::write_all(&mut file, bytes).unwrap();
        file
    };

    let mut damaged = bytes.clone();
    let middle = damaged.len() / 2;
    damaged[middle] ^= 1;
    for wrong in [&b""[..], b"something else", &bytes[..bytes.len() - 1], &damaged] {
        assert!(matches!(Backup::read(file(wrong)), Err(StoreError::NotASnapshot { .. })), "{} bytes", wrong.len());
    }

    let backup = Backup::read(file(&bytes)).unwrap();
    assert_eq!((backup.cluster(), backup.applied()), (&cluster(&player), expected.applied));

    let other = Store::open(&Disk::memory(), PLENTY).unwrap();
    other.restore_backup(&backup, &()).unwrap();
    let mut state = other.load().unwrap();
    assert_eq!(state, player.state);

    let index = LogIndex(expected.applied.unwrap().index + 1);
    let founder = Super { node: NodeId([9; 32]), name: "new".into(), address: "b:1".into() };
    let restore =
        Restore { genesis: Genesis([99; 16]), founder: founder.clone(), now_ms: 0, level: FeatureLevel::NEWEST };
    let command = Command::Restore(Box::new(restore));
    let outcome = state.apply(index, &command);
    assert!(outcome.reply.is_ok());
    other.commit(&[Entry { index, command }], &outcome.writes).unwrap();

    assert!(other.is_without_log().unwrap());
    assert_eq!(other.load().unwrap(), state);
    let restored = other.last_applied().unwrap();
    assert_eq!(restored.applied, Some(LogPosition { term: state.group.term.0, index: index.0 }));
    assert_eq!(
        restored.membership.replicas,
        [(0, Replica { key: founder.node, address: "b:1".into(), name: "new".into() })]
    );
    assert_eq!(other.cluster().unwrap().genesis, Genesis([99; 16]));

    let again = other.restore_backup(&backup, &());
    assert!(matches!(again, Err(StoreError::NotASnapshot { .. })), "{again:?}");
    assert_eq!(other.load().unwrap(), state, "existing data is never overwritten");
}

#[test]
fn the_uptime_of_members_is_in_snapshots_and_keyframes() {
    let (store, mut player) = store_with_history(1, 0);
    for _ in 0..4 {
        player.now_ms += HOUR_MS;
        let steps = [player.settle()];
        commit_steps(&store, &steps, &last_applied(2, player.state.group.applied.0)).unwrap();
    }
    assert!(!player.state.members.pasts.is_empty());

    let (last, snapshot) = store.snapshot(&SpoolLocation::memory()).unwrap();
    let other = Store::open(&Disk::memory(), PLENTY).unwrap();
    other.install(&snapshot, &cluster(&player), last.applied).unwrap();
    assert_eq!(other.load().unwrap(), player.state);
    assert_eq!(other.state_at(player.state.group.applied).unwrap().unwrap().members.pasts, player.state.members.pasts);
}
