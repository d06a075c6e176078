//! The files of a stopped super, whose log has entries that its state lacks.

use kernel::model::records::Validator;
use kernel::{NodeId, Operation, testing};

use super::PLENTY;
use super::player::Player;
use crate::{Disk, LogChange, LogEntry, LogFile, LogPosition, Payload, StoppedSuper, Store};

#[test]
fn a_set_stays_open_if_its_end_is_not_known_as_committed() {
    let (mut player, mut steps) = Player::with_members(1, 1);
    for number in 201..=203 {
        let node = NodeId([number; 32]);
        let validator = Validator { node, name: String::new(), address: "a:1".into(), has_connected: false };
        steps.push(player.apply(testing::operate(Operation::AddValidator(validator), "", player.now_ms)));
    }

    let place = |index| LogPosition { term: 1, index };
    let mut entries = vec![LogEntry { place: place(0), payload: Payload::Blank }];
    for step in steps {
        entries
            .push(LogEntry { place: place(step.entry.index.0), payload: Payload::Command(step.entry.command.into()) });
    }
    let last = entries.last().unwrap().place;

    for (uncommitted, expected) in [(0, vec![]), (1, vec![2]), (3, vec![1, 2])] {
        let folder = tempfile::tempdir().unwrap();
        let [state_file, log_file] = ["state", "log"].map(|name| folder.path().join(name));
        drop(Store::open(&Disk::file(&state_file), PLENTY).unwrap());

        let rows = entries.iter().map(|entry| (entry.place.index, entry.to_bytes().unwrap())).collect();
        let (log, _) = LogFile::open(&Disk::file(&log_file)).unwrap();
        log.write(&[LogChange::Append(rows)], Some(place(last.index - uncommitted)), Some(last)).unwrap();
        drop(log);

        let mut stopped = StoppedSuper::read(&state_file).unwrap();
        stopped.apply_log(&log_file).unwrap();
        assert_eq!(stopped.state.records.validators.version, 3);
        assert_eq!(Vec::from_iter(stopped.open_sets.iter().map(|set| set.version)), expected);
    }
}
