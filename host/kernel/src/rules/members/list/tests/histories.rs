//! Lists whose ids number their rows.

use super::*;

fn numbered(world: &mut World, servers: &str) -> SyncPlan {
    let lines: Vec<String> = (1..).zip(servers.chars()).map(|(id, host)| format!("{id} http://{host}.org")).collect();
    world.sync(&lines.iter().map(String::as_str).collect::<Vec<_>>())
}

#[test]
fn no_sync_of_renumbered_rows_changes_a_node() {
    for servers in ["bcd", "acd", "xabcd", "abcxd", "bacd", "dabc"] {
        let mut world = World::with_checks("enforce", "");
        numbered(&mut world, "abcd");

        // A timer repeats the sync.
        for _ in 0..2 {
            let plan = numbered(&mut world, servers);
            assert_eq!(plan.changes, [], "{servers}");
            assert!(plan.skipped.iter().any(|(_, skip)| *skip == Skip::MovesHistory), "{servers}");
            world.check_listed(2, "");
        }
    }
}

#[test]
fn a_server_moves_to_a_new_url_but_not_to_that_of_a_dropped_node() {
    let mut world = World::with_checks("enforce", "");
    numbered(&mut world, "abcd");
    assert_eq!(numbered(&mut world, "axc").summary().changed, 1);
    assert_eq!(numbered(&mut world, "axd").skipped, [(2, Skip::MovesHistory)]);

    let plan = world.sync(&["1 https://a.org", "new http://x.org", "3 http://c.org"]);
    assert_eq!((plan.skipped.len(), plan.changes.len()), (0, 3), "another scheme and another id are no other history");
}
