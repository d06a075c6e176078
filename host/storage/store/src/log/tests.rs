//! Tests that the file of a log keeps its changes, and that damage is detected.

use super::*;
use crate::disk::encoding::check;
use crate::tests::draw::Draw;

fn entry(term: u64, index: u64) -> LogEntry {
    LogEntry { place: LogPosition { term, index }, payload: Payload::Blank }
}

fn append(entries: &[LogEntry]) -> LogChange {
    LogChange::Append(entries.iter().map(|entry| (entry.place.index, entry.to_bytes().unwrap())).collect())
}

fn blanks(term: u64, indexes: std::ops::Range<u64>) -> LogChange {
    append(&indexes.map(|at| entry(term, at)).collect::<Vec<_>>())
}

fn identity(draw: &mut Draw) -> Identity {
    let cluster = ClusterId { id: draw.text(), genesis: kernel::Genesis([draw.below(256) as u8; 16]) };
    Identity { cluster, replica: draw.number(), key: draw.node() }
}

#[test]
fn an_identity_round_trips() {
    check::round_trip(
        identity,
        |row| encode(META_TABLE, row),
        |bytes| decode(META_TABLE, 0, bytes),
        "224cd9730a792329",
    );
}

#[test]
fn changes_survive_reopening() {
    let disk = Disk::memory();
    let vote = Vote { term: 2, replica: 1, committed: true };
    let place = |term, index| LogPosition { term, index };
    let replica = identity(&mut Draw::new(1));
    let known = Progress { replica: 4, starts: 2, run: 99, at_start: place(1, 3), last: place(2, 8) };

    {
        let (log, head) = LogFile::open(&disk).unwrap();
        assert_eq!(head, LogHead::default());
        log.bind(&replica, None).unwrap();
        log.write(&[blanks(1, 0..10), LogChange::Vote(vote)], None, Some(place(1, 9))).unwrap();
        let more = blanks(2, 7..9);
        let changes =
            [LogChange::Purge(place(1, 3)), LogChange::Truncate(Some(6)), more, LogChange::Progress(vec![known])];
        log.write(&changes, Some(place(2, 7)), Some(place(2, 8))).unwrap();
        log.fence().unwrap();
    }

    let (log, head) = LogFile::open(&disk).unwrap();
    let committed = Some(place(2, 7));
    let purged = Some(place(1, 3));
    let first = Some(4);
    let last = Some(place(2, 8));
    let expected = [entry(1, 4), entry(1, 5), entry(1, 6), entry(2, 7), entry(2, 8)];
    let sizes = expected.iter().map(|entry| entry.to_bytes().unwrap().len() as u32).collect();
    let identity = Some(replica);
    let vote = Some(vote);
    let progress = vec![known];
    let exclusion = None;
    assert_eq!(
        head,
        LogHead { identity, vote, committed, purged, first, last, sizes, progress, exclusion, is_fenced: true }
    );

    assert_eq!(log.read(0, u64::MAX, 1 << 20).unwrap(), expected);
    assert_eq!(log.read(5, 7, 1 << 20).unwrap(), expected[1..3]);
    assert_eq!(log.read(5, 9, 1).unwrap(), expected[1..2], "at least one");
    assert_eq!(log.read(9, 5, 1).unwrap(), []);

    log.write(&[LogChange::Truncate(None)], None, Some(place(1, 3))).unwrap();
    assert_eq!(log.read(0, u64::MAX, 1).unwrap(), []);
}

#[test]
fn starts_and_an_exclusion_are_stored() {
    let disk = Disk::memory();
    for start in 1..4 {
        let (log, head) = LogFile::open(&disk).unwrap();
        assert_eq!((log.count_start().unwrap(), head.exclusion), (start, None));
    }

    let exclusion = Exclusion::Incomplete { acknowledged: 7, last: 3 };
    LogFile::open(&disk).unwrap().0.exclude(&exclusion).unwrap();
    let (log, head) = LogFile::open(&disk).unwrap();
    assert_eq!(head.exclusion, Some(exclusion));
    let reader = log.database.begin_read().unwrap();
    assert_eq!(file_format::read(&reader).unwrap().format, 3, "earlier releases reject the file");
}

#[test]
fn the_last_membership_after_an_index_is_found() {
    let (log, _) = LogFile::open(&Disk::memory()).unwrap();
    let of = |id| Membership { voters: vec![vec![id]], replicas: Vec::new() };
    let members = |index, id| LogEntry { place: LogPosition { term: 1, index }, payload: Payload::Membership(of(id)) };
    let entries = [members(0, 7), entry(1, 1), members(2, 8), entry(1, 3)];
    log.write(&[append(&entries)], None, Some(LogPosition { term: 1, index: 3 })).unwrap();

    assert_eq!(log.members_after(None).unwrap(), Some(of(8)));
    assert_eq!(log.members_after(Some(1)).unwrap(), Some(of(8)));
    assert_eq!(log.members_after(Some(2)).unwrap(), None);
    assert_eq!(log.members_after(Some(9)).unwrap(), None);
}

#[test]
fn an_entry_that_was_changed_on_disk_is_rejected() {
    let disk = Disk::memory();
    for change in 0..3 {
        {
            let (log, _) = LogFile::open(&disk).unwrap();
            log.write(&[blanks(1, 0..4)], None, Some(LogPosition { term: 1, index: 3 })).unwrap();

            let transaction = log.begin().unwrap();
            {
                let mut table = transaction.open_table(LOG).unwrap();
                let mut bytes = encode_row(2, &entry(1, 2).to_bytes().unwrap());
                match change {
                    0 => *bytes.last_mut().unwrap() ^= 1,
                    1 => bytes[0] ^= 0x80,
                    _ => bytes = encode_row(2, &entry(1, 1).to_bytes().unwrap()),
                }
                table.insert(2, bytes.as_slice()).unwrap();
            }
            transaction.commit().unwrap();
            assert!(matches!(log.read(0, 4, 1 << 20), Err(StoreError::Damaged { table: "log", .. })));
        }

        // Opening verifies only checksums. The third change is an entry with a valid checksum at the wrong index,
        // which only reading detects.
        if change < 2 {
            let error = LogFile::open(&disk).unwrap_err();
            assert!(error.to_string().contains("replace this super"), "{error}");
        }
        repair(&disk);
    }
}

fn repair(disk: &Disk) {
    let log = LogFile { database: disk.open(FileKind::Log, CACHE_BYTES, Ok).unwrap() };
    log.write(&[LogChange::Truncate(None)], None, None).unwrap();
}

#[test]
fn a_log_with_a_missing_entry_is_rejected() {
    let disk = Disk::memory();
    LogFile::open(&disk).unwrap().0.write(&[append(&[entry(1, 1), entry(1, 3)])], None, None).unwrap();
    assert!(matches!(LogFile::open(&disk), Err(StoreError::DamagedFile(_))));
}

#[test]
fn a_log_without_its_last_entry_is_rejected() {
    let disk = Disk::memory();
    LogFile::open(&disk).unwrap().0.write(&[blanks(1, 0..4)], None, Some(LogPosition { term: 1, index: 4 })).unwrap();
    let error = LogFile::open(&disk).unwrap_err();
    assert!(error.to_string().contains("replace this super"), "{error}");
}

#[test]
fn a_file_without_a_log_is_rejected() {
    let disk = Disk::memory();
    drop(crate::Store::open(&disk, 1 << 20).unwrap());
    assert!(matches!(LogFile::open(&disk), Err(StoreError::DamagedFile(_))));
}
