use kernel::Genesis;
use kernel::restore::backup::inventory::DueRecords;
use kernel::testing::unsigned_batch;

use super::*;

const GENESIS: Genesis = Genesis([1; 16]);

fn read(folder: &Path) -> (Packs, Inventory) {
    let mut due = DueRecords::default();
    due.records = RecordSet::of(GENESIS, 1..=6);
    let mut inventory = Inventory::new(due);
    (Packs::read(folder, &mut inventory).unwrap(), inventory)
}

/// A folder with the records 1 to 6, in three packs.
fn folder() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for first in [1, 3, 5] {
        let (mut packs, mut inventory) = read(folder.path());
        let frames = write_frames(&[first, first + 1].map(|number| unsigned_batch(GENESIS, number, "receipt")));
        packs.add(&RecordSet::of(GENESIS, first..=first + 1), &frames, &mut inventory).unwrap();
        assert_eq!(inventory.intact().len(), first - 1, "a draft does not count");

        packs.finish(&mut inventory).unwrap();
        assert_eq!(inventory.intact(), RecordSet::of(GENESIS, 1..=first + 1));
    }
    folder
}

#[test]
fn only_unwanted_records_and_drafts_are_deleted() {
    let folder = folder();
    let records = folder.path().join(PACK_FOLDER);
    create_draft(&records.join(PACK_PREFIX)).unwrap();
    fs::write(records.join("notes.records"), "").unwrap();

    delete_drafts(folder.path()).unwrap();
    read(folder.path()).0.tidy(&RecordSet::of(GENESIS, 1..=3)).unwrap();

    let (packs, inventory) = read(folder.path());
    assert_eq!((inventory.intact(), packs.has_damage()), (RecordSet::of(GENESIS, 4..=6), false));
    assert_eq!(fs::read_dir(records).unwrap().count(), 3, "two packs and the notes");
}

#[test]
fn a_damaged_pack_keeps_its_intact_records() {
    let folder = folder();
    for pack in RecordFile::packs_of(folder.path()).unwrap() {
        let mut bytes = fs::read(&pack.path).unwrap();
        let body = bytes.windows(7).position(|window| window == b"receipt").unwrap();
        bytes[body] ^= 1;
        fs::write(&pack.path, bytes).unwrap();
    }

    let (packs, before) = read(folder.path());
    assert!(packs.has_damage() && before.intact().len() == 3);
    packs.tidy(&RecordSet::default()).unwrap();

    let (packs, after) = read(folder.path());
    assert_eq!((after.intact(), packs.has_damage()), (before.intact(), false));
}
