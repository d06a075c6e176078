mod mixed;
mod removals;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use api::checks::{AddressFamily, OldPoolView, OldReason, Order, PoolEntryView};
use api::typed::Typed;
use config::CommandLine;
use kernel::NodeId;
use kernel::model::checks::HostReason;
use kernel::model::checks::Transport;
use probe::Resolver;

use super::format::Omission;
use super::layout::{FileFormat, Layout};
use super::names::{Answers, Names};
use super::publisher::{Obstacle, Publisher};
use super::source::Reading;
use super::*;

fn key(number: u8) -> Typed<NodeId> {
    net::keys::NodeKey::from_seed(&[number; 32]).id().into()
}

fn entry(number: u8, host: &str) -> PoolEntryView {
    let name = Some(format!("m-{number}"));
    let address = format!("{host}:80");
    PoolEntryView { node: key(number), name, address, host: host.into(), port: 80, ..PoolEntryView::default() }
}

fn view(state: PoolState, entries: &[PoolEntryView]) -> PoolView {
    let transport = Some(Transport::Http.into());
    PoolView {
        state,
        old: None,
        round: 9,
        settled_ms: None,
        trusted_round: Some(9),
        transport,
        scope: None,
        candidates: None,
        entries: entries.into(),
        rest: None,
    }
}

fn layout(format: FileFormat) -> Layout {
    Layout {
        format,
        line: None,
        family: None,
        scheme: None,
        path: None,
        name: None,
        any_name: false,
        port: None,
        backend: None,
        ca_file: None,
    }
}

fn answers() -> Answers {
    let mut answers = Answers::default();
    answers.record("a.org", Ok(vec![[192, 0, 2, 1].into(), [192, 0, 2, 4].into()]));
    answers.record("gone.org", Err(HostReason::NoSuchName));
    answers.record("failing.org", Err(HostReason::Unresolved));
    answers
}

/// The file without its lines of comments.
fn lines(layout: &Layout, entries: &[PoolEntryView]) -> String {
    let text = layout.render(&view(PoolState::Current, entries), &answers(), "", &Order::default()).text;
    text.split_inclusive('\n').filter(|line| !line.starts_with('#')).collect()
}

/// The lines of a mirror list in alphabetical order, joined with spaces.
fn sorted(text: &str) -> String {
    let mut lines: Vec<_> = text.lines().filter(|line| !line.starts_with('#')).collect();
    lines.sort_unstable();
    lines.join(" ")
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
fn a_mirror_list_has_the_name_and_path_of_each_member() {
    let named = |number, host| PoolEntryView { server_name: Some("a.org".into()), ..entry(number, host) };
    let entries = [
        PoolEntryView { path: Some("/pub/debian".into()), ..named(1, "192.0.2.1") },
        PoolEntryView { port: 443, ..entry(2, "2001:db8::2") },
        named(3, "a.org"),
        named(4, "192.0.2.4"),
    ];

    for (transport, expected) in [
        ("http", "http://[2001:db8::2]:443/ http://a.org/ http://a.org/pub/debian/"),
        ("https", "https://[2001:db8::2]/ https://a.org:80/ https://a.org:80/pub/debian/"),
        ("udp", "udp://192.0.2.1:80 udp://192.0.2.4:80 udp://[2001:db8::2]:443 udp://a.org:80"),
    ] {
        let pool = PoolView { transport: Some(Typed::read(transport.into())), ..view(PoolState::Current, &entries) };
        let text = layout(FileFormat::Urls).render(&pool, &answers(), "", &Order::default()).text;
        assert_eq!(sorted(&text), expected);
        assert_eq!(text.contains("# m-4 is left out"), transport != "udp");
    }

    let debian = Layout { path: Some("/pub/debian".into()), ..layout(FileFormat::Urls) };
    assert_eq!(lines(&debian, &entries), "http://a.org/pub/debian/\n");
}

#[test]
fn a_mirror_list_has_a_name_only_if_it_leads_to_the_address_that_passed() {
    let named = |number, host, name: &str| PoolEntryView { server_name: Some(name.into()), ..entry(number, host) };
    let entries = [
        named(2, "192.0.2.2", "a.org"),
        named(1, "192.0.2.1", "a.org"),
        named(3, "192.0.2.3", "gone.org"),
        named(4, "192.0.2.4", "failing.org"),
        named(5, "approved.org", "approved.org"),
        named(6, "gone.org", "a.org"),
    ];

    let urls = layout(FileFormat::Urls);
    let pool = view(PoolState::Current, &entries);
    assert_eq!(Vec::from_iter(urls.names_to_resolve(&pool)), ["a.org", "failing.org", "gone.org"]);
    assert!(layout(FileFormat::Nginx).names_to_resolve(&pool).is_empty());
    assert_eq!(sorted(&lines(&urls, &entries)), "http://a.org/ http://approved.org/");

    let omitted = urls.render(&pool, &answers(), "", &Order::default()).omitted;
    let names = [Omission::OtherAddress, Omission::NoAddress, Omission::Unresolved].map(|why| omitted[&why].join(" "));
    assert_eq!(names, ["m-2 m-6", "m-3", "m-4"]);

    let kept = urls.render(&pool, &answers(), "http://gone.org/\nhttp://failing.org/\n", &Order::default()).text;
    assert!(kept.contains("http://failing.org/") && !kept.contains("http://gone.org/"), "{kept}");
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
    assert_eq!(
        chosen.render(&pool, &answers(), "", &Order::default()).omitted,
        omitted.map(|(why, name)| (why, vec![name.to_owned()])).into()
    );
    assert!(
        chosen
            .render(&pool, &answers(), "", &Order::default())
            .text
            .contains("\n# m-4 is left out: the port differs from --port\n")
    );

    assert_eq!(chosen.ignored_options(&pool), [""; 0]);
    pool.transport = Some(Transport::Udp.into());
    assert_eq!(chosen.ignored_options(&pool), ["--path", "--name"]);
    for (transport, members) in [("https", 1), ("tls", 1), ("udp", 4), ("unknown", 1)] {
        pool.transport = Some(Typed::read(transport.into()));
        assert_eq!(chosen.render(&pool, &answers(), "", &Order::default()).members, members, "{transport}");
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
    let omitted = nginx.render(&view(PoolState::Current, &entries), &answers(), "", &Order::default()).omitted;
    assert_eq!([Omission::Invalid, Omission::Repeated].map(|why| omitted[&why].len()), [4, 2]);

    let entries = [
        PoolEntryView { path: Some("/a\nhttp://b.org".into()), ..entry(1, "192.0.2.1") },
        PoolEntryView { server_name: Some("a.org@b.org".into()), ..entry(2, "192.0.2.2") },
        PoolEntryView { node: "\nhttp://".into(), name: None, ..entry(3, "192.0.2.3") },
    ];
    assert_eq!(lines(&layout(FileFormat::Urls), &entries), "");
}

/// A publisher whose command is a shell script that runs in `folder`.
fn publisher(folder: &Path, script: &str) -> Publisher {
    Publisher {
        out: folder.join("pool.conf"),
        layout: layout(FileFormat::Nginx),
        names: Names::new(Resolver::new(|_| Err(HostReason::Unresolved))),
        min: 1,
        command: CommandLine::new(&["sh", "-c", script].map(String::from), folder),
        time_limit: Duration::from_secs(180),
        omitted: BTreeMap::new(),
        ignored: Vec::new(),
        is_short: false,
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

#[test]
fn a_file_that_takes_the_place_of_the_list_is_kept() {
    let dir = tempfile::tempdir().unwrap();
    let mut publisher = publisher(dir.path(), "true");
    publisher.update(current(1)).unwrap();

    for content in [b"server 192.0.2.9;\n".as_slice(), b"\xff\xfe"] {
        std::fs::write(&publisher.out, content).unwrap();
        assert_eq!(publisher.update(current(2)).unwrap_err().0, Obstacle::Unwritable);
        assert_eq!(std::fs::read(&publisher.out).unwrap(), content);
    }

    for content in ["", "\n", "# `pingward pool watch` replaces this file.\nserver 192.0.2.9:80;\n"] {
        std::fs::write(&publisher.out, content).unwrap();
        assert!(publisher.update(current(2)).unwrap().is_changed);
    }
}

#[tokio::test]
async fn an_old_list_has_a_notice_that_causes_no_reload() {
    let dir = tempfile::tempdir().unwrap();
    let mut publisher = publisher(dir.path(), "true");
    let read = || std::fs::read_to_string(dir.path().join("pool.conf")).unwrap();
    let old = |reason, members| {
        let old = Some(OldPoolView::new(kernel::RoundId(7), 0, reason));
        Ok(Arc::new(PoolView { state: PoolState::Stale, old, ..(*current(members).unwrap()).clone() }))
    };

    publisher.update(current(2)).unwrap();
    assert_eq!(publisher.reload().await, Ok(true));
    let list = read();

    for (reading, why) in [
        (Err(Failure::plain("unreachable")), "no super"),
        (current(0), "the pool has fewer"),
        (old(OldReason::AllFailed, 2), OldReason::AllFailed.text()),
        (old(OldReason::Restored, 3), OldReason::Restored.text()),
    ] {
        assert!(publisher.update(reading).map_or(true, |update| update.problem.is_some()));
        let text = read();
        assert!(text.lines().nth(1).unwrap().starts_with(&format!("# This list is old: {why}")), "{text}");
        assert!(text.lines().skip(2).eq(list.lines().skip(1)), "{text}");
    }

    publisher.update(current(2)).unwrap();
    assert_eq!((read(), publisher.reload().await), (list, Ok(false)));

    // A mirror that dies while the origin is down leaves the file.
    for (reason, members) in [(OldReason::AllFailed, 1), (OldReason::Unchecked, 2)] {
        assert!(publisher.update(old(reason, members)).unwrap().is_changed);
        assert_eq!((read().matches("server ").count(), publisher.reload().await), (usize::from(members), Ok(true)));
    }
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
fn a_shortened_list_ends_with_the_total() {
    let pool = view(PoolState::Current, &[entry(1, "192.0.2.1"), entry(2, "192.0.2.2"), entry(3, "192.0.2.3")]);
    let text = pool_text(&pool.sample(1), &Selection::default());
    assert_eq!(text.lines().count(), 4);
    assert!(text.ends_with("and 2 more; a pipe or --json gets all\n3 nodes after round 9\n"), "{text}");
}

#[test]
fn the_list_says_when_it_is_empty_or_old() {
    let mut pool = view(PoolState::Current, &[entry(1, "192.0.2.1")]);
    assert!(
        pool_text(&pool, &Selection::default())
            .ends_with("0      http    192.0.2.1:80  -     -\n1 node after round 9\n")
    );

    pool.state = PoolState::Stale;
    pool.old = Some(OldPoolView::new(kernel::RoundId(7), 0, OldReason::Unchecked));
    pool.entries[0].old = true;
    for words in ["192.0.2.1:80 (old)", "1 of them without a current pass", "old, from round 7"] {
        assert!(pool_text(&pool, &Selection::default()).contains(words), "{words}");
    }

    let selection = Selection { class: Some(2), labels: vec!["country=DE".parse().unwrap()], ..Selection::default() };
    assert!(
        pool_text(&view(PoolState::Stale, &[]), &selection)
            .starts_with("no node of class 2 with country=DE is in the pool")
    );
    assert!(pool_text(&view(PoolState::Stale, &[]), &Selection::default()).contains("may be old"));
    assert!(pool_text(&view(PoolState::Off, &[]), &Selection::default()).contains("checks.mode observe"));
}

#[test]
fn the_super_gets_the_list_and_the_family() {
    let family = Some(AddressFamily::Ipv6);
    let selection = Selection { list: Some("security".into()), family, ..Selection::default() };
    assert_eq!(selection.call().route(), "/v1/pool?list=security&family=ipv6");
    assert_eq!(selection.text(), " from the list security with an IPv6 address");
}
