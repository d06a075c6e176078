use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use api::view::PoolEntryView;
use config::CommandLine;

use super::format::{FileFormat, Layout, Omission};
use super::publisher::{Obstacle, Publisher};
use super::source::Reading;
use super::*;

fn key(number: u8) -> String {
    net::keys::NodeKey::from_seed(&[number; 32]).id().to_string()
}

fn entry(number: u8, host: &str) -> PoolEntryView {
    let (name, address) = (Some(format!("m-{number}")), format!("{host}:80"));
    PoolEntryView { node: key(number), name, address, host: host.into(), port: 80, ..PoolEntryView::default() }
}

fn view(state: PoolState, entries: &[PoolEntryView]) -> PoolView {
    let transport = Some("http".into());
    PoolView { state, round: 9, settled_ms: None, trusted_round: Some(9), transport, entries: entries.into() }
}

fn layout(format: FileFormat) -> Layout {
    Layout { format, path: None, name: None, port: None, backend: "pool".into() }
}

/// The file without its heading.
fn lines(layout: &Layout, entries: &[PoolEntryView]) -> String {
    layout.render(&view(PoolState::Current, entries)).text.split_once('\n').unwrap().1.into()
}

#[test]
fn each_format_has_a_line_for_each_address() {
    let entries = [entry(1, "192.0.2.1"), entry(2, "2001:db8::2")];
    assert_eq!(
        lines(&layout(FileFormat::Nginx), &entries),
        "server 192.0.2.1:80; # m-1\nserver [2001:db8::2]:80; # m-2\n"
    );
    assert_eq!(
        lines(&layout(FileFormat::Haproxy), &entries),
        format!(
            "backend pool\n    server {} 192.0.2.1:80 # m-1\n    server {} [2001:db8::2]:80 # m-2\n",
            key(1),
            key(2)
        )
    );
    let hosts = Layout { name: Some("a.org".into()), ..layout(FileFormat::Hosts) };
    assert_eq!(lines(&hosts, &entries), "192.0.2.1 a.org # m-1\n2001:db8::2 a.org # m-2\n");
    assert!(lines(&layout(FileFormat::Nginx), &[]).starts_with("server 127.0.0.1:1 down;"));
}

#[test]
fn members_that_would_get_unchecked_requests_are_left_out() {
    let debian =
        |number: u8| PoolEntryView { path: Some("/debian".into()), ..entry(number, &format!("192.0.2.{number}")) };
    let entries = [
        debian(1),
        PoolEntryView { server_name: Some("a.org".into()), ..debian(2) },
        PoolEntryView { server_name: Some("b.org".into()), ..debian(3) },
        PoolEntryView { port: 8_080, ..debian(4) },
        PoolEntryView { host: "a.org".into(), ..debian(5) },
        entry(6, "192.0.2.6"),
    ];
    let plain = layout(FileFormat::Nginx);
    assert_eq!(lines(&plain, &entries), "server 192.0.2.6:80; # m-6\n");
    let chosen = Layout { path: Some("/debian".into()), name: Some("a.org".into()), port: Some(80), ..plain };
    assert_eq!(lines(&chosen, &entries), "server 192.0.2.1:80; # m-1\nserver 192.0.2.2:80; # m-2\n");
    let omitted =
        [(Omission::Name, "m-3"), (Omission::Port, "m-4"), (Omission::HostName, "m-5"), (Omission::Path, "m-6")];
    let mut pool = view(PoolState::Current, &entries);
    assert_eq!(chosen.render(&pool).omitted, omitted.map(|(why, name)| (why, vec![name.to_owned()])).into());
    for (transport, members) in [("https", 1), ("tls", 1), ("udp", 4), ("unknown", 1)] {
        pool.transport = Some(transport.into());
        assert_eq!(chosen.render(&pool).members, members, "{transport}");
    }
}

#[test]
fn no_text_of_a_super_becomes_a_directive() {
    let entries = [
        PoolEntryView { name: Some("a\n} server {".into()), address: "a; }".into(), ..entry(1, "192.0.2.1") },
        entry(2, "not an address; } # x"),
        PoolEntryView { node: "a backup".into(), ..entry(3, "192.0.2.3") },
        PoolEntryView { port: 0, ..entry(4, "192.0.2.4") },
        entry(5, "0.0.0.0"),
        entry(6, "::ffff:192.0.2.1"),
        entry(1, "192.0.2.7"),
    ];
    let nginx = layout(FileFormat::Nginx);
    assert_eq!(lines(&nginx, &entries), format!("server 192.0.2.1:80; # {}\n", &key(1)[..8]));
    assert_eq!(nginx.render(&view(PoolState::Current, &entries)).omitted[&Omission::Invalid].len(), 6);
}

/// A publisher whose command is a shell script that runs in `folder`.
fn publisher(folder: &Path, script: &str) -> Publisher {
    Publisher {
        out: folder.join("pool.conf"),
        layout: layout(FileFormat::Nginx),
        min: 1,
        command: CommandLine::new(&["sh", "-c", script].map(String::from), folder),
        time_limit: Duration::from_secs(180),
        omitted: BTreeMap::new(),
    }
}

fn current(members: u8) -> Reading {
    let entries: Vec<_> = (1..=members).map(|number| entry(number, &format!("192.0.2.{number}"))).collect();
    Ok(Arc::new(view(PoolState::Current, &entries)))
}

#[test]
fn the_old_file_stays_unless_enough_members_are_usable() {
    let dir = tempfile::tempdir().unwrap();
    let mut publisher = Publisher { min: 2, ..publisher(dir.path(), "true") };
    assert!(publisher.update(current(2)).unwrap().is_changed);
    let one_usable = view(PoolState::Current, &[entry(1, "192.0.2.1"), entry(2, "a.org")]);
    for (reading, obstacle) in [
        (current(1), Obstacle::TooFew),
        (Ok(Arc::new(one_usable)), Obstacle::TooFew),
        (Ok(Arc::new(view(PoolState::Off, &[]))), Obstacle::ChecksOff),
        (Err(Failure::plain("no leader")), Obstacle::NoSuper),
    ] {
        assert_eq!(publisher.update(reading).unwrap_err().0, obstacle);
    }
    assert!(!publisher.update(current(2)).unwrap().is_changed);
}

#[tokio::test]
async fn a_reload_is_due_until_it_succeeds_even_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let mut failing = publisher(dir.path(), "exit 3");
    failing.update(current(1)).unwrap();
    assert!(failing.reload().await.unwrap_err().message.contains("exit status: 3"));
    let hanging = Publisher { time_limit: Duration::from_millis(10), ..publisher(dir.path(), "sleep 600") };
    assert!(hanging.reload().await.unwrap_err().message.contains("was killed"));

    let mut working = publisher(dir.path(), "grep -c server pool.conf >>reloads");
    for (members, runs) in [(1, true), (1, false), (2, true)] {
        working.update(current(members)).unwrap();
        assert_eq!(working.reload().await, Ok(runs));
    }
    assert_eq!(std::fs::read_to_string(dir.path().join("reloads")).unwrap(), "1\n2\n");
}

#[test]
fn the_list_says_when_it_is_empty_or_old() {
    let mut pool = view(PoolState::Current, &[entry(1, "192.0.2.1")]);
    assert!(pool_text(&pool, None).ends_with("0      192.0.2.1:80  -     -\n1 member after round 9\n"));
    pool.trusted_round = Some(7);
    assert!(pool_text(&pool, None).contains("those of round 7"));
    assert!(pool_text(&view(PoolState::Stale, &[]), Some(2)).starts_with("no member of class 2 is in the pool"));
    assert!(pool_text(&view(PoolState::Stale, &[]), None).contains("may be old"));
    assert!(pool_text(&view(PoolState::Off, &[]), None).contains("checks.mode observe"));
}
