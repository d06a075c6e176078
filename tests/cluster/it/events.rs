//! The command `events`.

use cluster::kit::{run_ok, start_super, wait_for_round, wait_for_rounds};

#[test]
fn last_events_of_some_kinds_are_shown() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _node) = start_super(folder.path(), "");
    wait_for_round(&site.api, 1);
    site.run_ok(&["cluster", "set", "guardrails.points_member", "900"]);
    // Rounds are events too, and must not hide the change.
    wait_for_rounds(&site.api, 3);
    let shown = run_ok(folder.path(), &["events", "--api", &site.api, "--kinds", "settings", "--last", "1"]);
    assert!(shown.lines().count() == 1 && shown.contains("→ 900"), "{shown}");
}
