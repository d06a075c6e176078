//! Opens files that are new, in use, of another program, or of a newer format.

use kernel::LogIndex;

use super::player::Player;
use super::{PLENTY, commit};
use crate::disk::file_format::{self, FileFormat};
use crate::{Disk, Store, StoreError};

fn directory() -> tempfile::TempDir {
    tempfile::tempdir().unwrap()
}

#[test]
fn a_file_is_created_and_reopened() {
    let directory = directory();
    let disk = Disk::file(directory.path().join("state.redb"));
    let (player, steps) = Player::with_members(2, 5);
    commit(&Store::open(&disk, PLENTY).unwrap(), &steps).unwrap();
    assert_eq!(Store::open(&disk, PLENTY).unwrap().load().unwrap(), player.state);
}

#[cfg(unix)]
#[test]
fn only_the_owner_can_read_the_file() {
    use std::os::unix::fs::PermissionsExt;
    let directory = directory();
    let path = directory.path().join("state.redb");
    Store::open(&Disk::file(&path), PLENTY).unwrap();
    assert_eq!(std::fs::metadata(path).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn the_error_for_a_file_in_use_names_it() {
    let directory = directory();
    let path = directory.path().join("state.redb");
    let _first = Store::open(&Disk::file(&path), PLENTY).unwrap();
    let error = Store::open(&Disk::file(&path), PLENTY).unwrap_err();
    assert!(matches!(&error, StoreError::InUse { path: named } if *named == path), "{error}");
    assert!(error.to_string().contains("in use by another process"), "{error}");
}

#[test]
fn a_missing_directory_is_an_error() {
    let error = Store::open(&Disk::file("/nowhere/at/all/state.redb"), PLENTY).unwrap_err();
    assert!(matches!(error, StoreError::CannotOpen { .. }), "{error}");
}

#[test]
fn too_many_open_files_are_not_blamed_on_the_directory() {
    let error = StoreError::CannotOpen { path: "records.redb".into(), source: std::io::Error::from_raw_os_error(24) };
    assert!(error.to_string().contains("LimitNOFILE="), "{error}");
}

#[test]
fn a_file_of_another_program_is_not_changed() {
    let directory = directory();
    let path = directory.path().join("state.redb");
    std::fs::write(&path, b"[node]\nrole = \"super\"\n".repeat(400)).unwrap();
    let error = Store::open(&Disk::file(&path), PLENTY).unwrap_err();
    assert!(matches!(error, StoreError::DamagedFile(_)), "{error}");
    assert!(std::fs::read(&path).unwrap().starts_with(b"[node]"));
}

#[test]
fn the_error_for_a_newer_format_names_its_release() {
    let disk = Disk::memory();
    let (player, steps) = Player::with_members(3, 2);
    {
        let store = Store::open(&disk, PLENTY).unwrap();
        commit(&store, &steps).unwrap();
        let transaction = crate::disk::begin(&store.database).unwrap();
        file_format::write(&transaction, &FileFormat { format: 99, release: "9.1.0".into() }).unwrap();
        transaction.commit().unwrap();
    }

    let error = Store::open(&disk, PLENTY).unwrap_err();
    assert!(matches!(error, StoreError::TooNew { found: 99, .. }), "{error}");
    assert!(error.to_string().contains("upgrade to 9.1.0 or later"), "{error}");
    assert_eq!(player.state.group.applied, LogIndex(steps.len() as u64));
}

#[test]
fn opening_a_second_store_on_a_memory_disk_disables_the_first() {
    let disk = Disk::memory();
    let (mut player, steps) = Player::with_members(5, 4);
    let first = Store::open(&disk, PLENTY).unwrap();
    commit(&first, &steps).unwrap();
    let applied = player.state.clone();

    let second = Store::open(&disk, PLENTY).unwrap();
    let error = commit(&first, &[player.settle()]).unwrap_err();
    assert!(matches!(error, StoreError::MustReopen { .. }), "{error}");
    assert_eq!(second.load().unwrap(), applied);

    drop(first);
    drop(second);
    assert_eq!(Store::open(&disk, PLENTY).unwrap().load().unwrap(), applied, "the first store closed without writing");
}
