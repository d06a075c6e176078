//! Inspects files without changing them.

use kernel::replay::history_reach::HistoryDemand;

use super::player::Player;
use super::{PLENTY, commit};
use crate::{Disk, FileKind, Inspection, Store, StoreError, inspect};

#[test]
fn a_file_is_verified_but_not_changed() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("super.redb");
    let store = Store::open(&Disk::file(&path), PLENTY).unwrap();
    let (player, steps) = Player::with_members(2, 5);
    commit(&store, &steps).unwrap();
    assert!(matches!(inspect(&path, FileKind::State), Err(StoreError::InUse { .. })));

    let killed = std::fs::read(&path).unwrap();
    let history = Some((store.history_usage().unwrap(), HistoryDemand::of(&player.state)));
    drop(store);

    for bytes in [std::fs::read(&path).unwrap(), killed] {
        std::fs::write(&path, &bytes).unwrap();
        let expected = Inspection::State { applied: Some(player.state.group.applied.0), needs_log: false, history };
        assert_eq!(inspect(&path, FileKind::State).unwrap(), expected);
        assert!(std::fs::read(&path).unwrap() == bytes);

        for len in [5, 300, 4_096, 16_384, bytes.len() - 1] {
            std::fs::write(&path, &bytes[..len]).unwrap();
            let result = inspect(&path, FileKind::State);
            assert!(matches!(result, Err(StoreError::DamagedFile(_))), "{len} bytes: {result:?}");
        }
    }
}
