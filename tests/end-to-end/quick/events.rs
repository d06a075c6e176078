//! The command `events`, and the other commands that follow a stream.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use cluster::kit::strikes::kill_until_missed;
use cluster::kit::{Process, Site, run_ok, seal_record, start_followers, start_super, wait_for_round, wait_for_rounds};

/// Takes all streams of events that the node has for this machine's address.
fn take_all_streams(site: &Site) -> Vec<TcpStream> {
    let open = || {
        let mut connection = TcpStream::connect(site.api.trim_start_matches("http://")).unwrap();
        connection.write_all(b"GET /v1/events?kinds=payout HTTP/1.1\r\nhost: localhost\r\n\r\n").unwrap();
        let mut status = [0; 12];
        connection.read_exact(&mut status).unwrap();
        status.ends_with(b"200").then_some(connection)
    };
    std::iter::from_fn(open).collect()
}

#[test]
fn last_events_of_some_kinds_are_shown() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _node) = start_super(folder.path(), "");
    wait_for_round(&site.api, 1);
    site.run_ok(&["cluster", "set", "guardrails.points_member", "900"]);
    // Rounds are events too, and must not hide the change.
    wait_for_rounds(&site.api, 3);
    let shown = run_ok(folder.path(), &["events", "--api", &site.api, "--kinds", "settings", "--limit", "1"]);
    assert!(shown.lines().count() == 1 && shown.contains("→ 900"), "{shown}");

    let rounds = run_ok(folder.path(), &["events", "--api", &site.api, "--kinds", "round", "--limit", "2"]);
    assert_eq!(rounds.lines().count(), 2, "{rounds}");
}

#[test]
fn the_commands_for_events_work_without_a_free_stream() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _node) = start_super(folder.path(), "");
    let (mine, follower) = start_followers(&site, folder.path(), 1).remove(0);
    let streams = take_all_streams(&site);
    assert_eq!(streams.len(), 256);

    let start = |words: &[&str]| Process::start(words[0], folder.path(), &[words, &["--api", &site.api]].concat());
    let watcher = start(&["notify", "watch", &mine.name, "--audience", "people"]);
    let events = start(&["events", "--follow", "--kinds", "settings"]);
    watcher.wait_for_line("its start", |line| line.contains("watching"));
    events.wait_for_line("the refusal", |line| line.contains("maximum number of streams"));

    site.run_ok(&["cluster", "set", "guardrails.points_member", "900"]);
    kill_until_missed(&site.api, &mine, follower);
    events.wait_for_line("the change", |line| line.contains("→ 900"));
    watcher.wait_for_line("the outage", |line| line.contains(" down ") && line.contains(&mine.name));
    assert!(run_ok(folder.path(), &["events", "--api", &site.api, "--kinds", "settings"]).contains("→ 900"));
}

#[test]
fn following_commands_continue_after_a_restart_of_their_node() {
    let folder = tempfile::tempdir().unwrap();
    let (site, node) = start_super(folder.path(), "");
    let validator = Site::of_validator(folder.path(), "validator", &site);
    let running = validator.start();
    site.add_validator(&validator);
    let first = seal_record(&validator, "first");

    let events = Process::start("events", folder.path(), &["events", "--follow", "--api", &site.api]);
    let records =
        Process::start("records", folder.path(), &["record", "watch", "--after", "0", "--api", &validator.api]);
    events.wait_for_line("a round", |line| line.contains("  round  "));
    records.wait_for_line("the first record", |line| line.contains(&first));

    running.stop();
    let _running = validator.start();
    let second = seal_record(&validator, "second");
    records.wait_for_line("the second record", |line| line.contains(&second));
    assert_eq!(records.printed().iter().filter(|line| line.contains(&first)).count(), 1);

    node.kill();
    let _node = site.start();
    let (_, after_gap) = events.wait_for_line_after(0, "the gap", |line| line.contains("may have missed events"));
    events.wait_for_line_after(after_gap, "a later round", |line| line.contains("  round  "));
}
