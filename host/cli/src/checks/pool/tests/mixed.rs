//! Pools whose members have their own schemes, names and weights.

use api::checks::AddressFamily;
use api::typed::Typed;
use kernel::model::checks::Transport;

use super::super::format::has_same_list;
use super::*;

const DAY_MS: u64 = 86_400_000;

/// A member of a list, whose name passed at `ip`.
fn listed(number: u8, scheme: &str, host: &str, ip: &str) -> PoolEntryView {
    PoolEntryView {
        name: Some(host.into()),
        scheme: Some(Typed::read(scheme.into())),
        ip: Some(ip.into()),
        port: if scheme == "https" { 443 } else { 80 },
        server_name: Some(host.into()),
        ..entry(number, host)
    }
}

fn weighted(weight: &str, entry: PoolEntryView) -> PoolEntryView {
    PoolEntryView { labels: [("weight".into(), weight.into())].into(), ..entry }
}

fn mixed() -> [PoolEntryView; 4] {
    [
        listed(1, "http", "a.org", "192.0.2.1"),
        listed(2, "https", "b.org", "2001:db8::2"),
        entry(3, "192.0.2.3"),
        PoolEntryView { port: 8_080, ..listed(4, "http", "d.org", "192.0.2.1") },
    ]
}

fn omitted(layout: &Layout, entries: &[PoolEntryView], why: Omission) -> String {
    let content = layout.render(&view(PoolState::Current, entries), &answers(), "", &Order::default());
    content.omitted.get(&why).map(|names| names.join(" ")).unwrap_or_default()
}

#[test]
fn haproxy_reaches_each_member_at_its_address_with_its_own_scheme_and_name() {
    let haproxy = layout(FileFormat::Haproxy);
    let tls = "ssl verify required ca-file @system-ca sni str(b.org) check-sni b.org verifyhost b.org";
    let expected = format!(
        "backend pool\n    http-send-name-header Host\n    server a.org 192.0.2.1:80 # a.org\n    \
         server b.org [2001:db8::2]:443 {tls} # b.org\n    server d.org:8080 192.0.2.1:8080 # d.org\n    \
         server 192.0.2.3:80 192.0.2.3:80 # m-3\n"
    );
    assert_eq!(lines(&haproxy, &mixed()), expected);

    let named = Layout { name: Some("b.org".into()), ca_file: Some("/ca.pem".into()), ..haproxy };
    let second = key(2);
    let third = key(3);
    let tls = tls.replace("@system-ca", "/ca.pem");
    assert_eq!(
        lines(&named, &mixed()),
        format!(
            "backend pool\n    server {second} [2001:db8::2]:443 {tls} # b.org\n    server {third} 192.0.2.3:80 # m-3\n"
        )
    );
}

#[test]
fn haproxy_leaves_tls_to_its_config_if_the_check_has_tls_and_all_share_a_name() {
    let entries = [listed(1, "https", "a.org", "192.0.2.1"), listed(2, "http", "a.org", "192.0.2.2")];
    let pool = PoolView { transport: Some(Transport::Https.into()), ..view(PoolState::Current, &entries) };
    let named = Layout { name: Some("a.org".into()), ..layout(FileFormat::Haproxy) };
    let text = named.render(&pool, &answers(), "", &Order::default()).text;
    assert!(text.contains(" 192.0.2.1:443 # a.org\n") && text.contains(" 192.0.2.2:80 no-ssl # a.org\n"), "{text}");
}

#[test]
fn sites_can_share_an_address_in_haproxy_but_a_follower_cannot_take_a_listed_name() {
    let entries = [
        PoolEntryView { server_name: Some("a.org".into()), ..entry(1, "192.0.2.9") },
        listed(2, "http", "a.org", "192.0.2.1"),
        listed(3, "http", "b.org", "192.0.2.1"),
    ];

    let haproxy = layout(FileFormat::Haproxy);
    assert_eq!(lines(&haproxy, &entries).matches(" 192.0.2.1:80 ").count(), 2);
    assert_eq!(omitted(&haproxy, &entries, Omission::OwnName), "m-1");
    assert_eq!(lines(&haproxy, &entries[..1]), "backend pool\n");

    let twins = [listed(1, "http", "a.org", "192.0.2.1"), listed(2, "https", "a.org", "192.0.2.1")];
    assert_eq!(omitted(&haproxy, &twins, Omission::SharedName), "a.org");
}

#[test]
fn an_upstream_of_nginx_has_one_scheme_and_one_name() {
    let nginx = layout(FileFormat::Nginx);
    assert_eq!(lines(&nginx, &mixed()), "server 192.0.2.3:80; # m-3\n");
    assert_eq!(
        [Omission::Scheme, Omission::OwnName].map(|why| omitted(&nginx, &mixed(), why)),
        ["b.org", "a.org d.org"]
    );

    let any_name = Layout { any_name: true, ..nginx.clone() };
    assert_eq!(
        lines(&any_name, &mixed()),
        "server 192.0.2.1:80; # a.org\nserver 192.0.2.1:8080; # d.org\nserver 192.0.2.3:80; # m-3\n"
    );

    let secure = Layout { scheme: Some(Transport::Https), name: Some("b.org".into()), ..nginx };
    assert_eq!(lines(&secure, &mixed()), "server [2001:db8::2]:443; # b.org\n");
}

#[test]
fn a_hosts_file_has_the_address_at_which_the_name_of_a_time_server_passed() {
    let entries = [PoolEntryView { port: 123, ..listed(1, "udp", "time.org", "192.0.2.1") }];
    let pool = PoolView { transport: Some(Transport::Udp.into()), ..view(PoolState::Current, &entries) };
    let list = |layout: Layout| sorted(&layout.render(&pool, &answers(), "", &Order::default()).text);
    let hosts = Layout { name: Some("pool.org".into()), port: Some(123), ..layout(FileFormat::Hosts) };
    assert_eq!(list(hosts), "192.0.2.1 pool.org # time.org");
    let chrony = Layout { line: Some("server {host} iburst".into()), ..layout(FileFormat::Urls) };
    assert_eq!(list(chrony), "server time.org iburst");
}

#[test]
fn a_family_keeps_only_the_members_that_passed_at_such_an_address() {
    let of = |family| Layout { family: Some(family), ..layout(FileFormat::Urls) };
    assert_eq!(lines(&of(AddressFamily::Ipv6), &mixed()), "https://b.org/\n");
    assert_eq!(omitted(&of(AddressFamily::Ipv4), &mixed(), Omission::Family), "b.org");
    // These entries have no `ip`.
    let unresolved = [entry(1, "192.0.2.1"), entry(2, "2001:db8::2"), entry(3, "a.org")];
    assert_eq!(lines(&of(AddressFamily::Ipv4), &unresolved), "http://192.0.2.1/\n");
    assert_eq!(omitted(&of(AddressFamily::Ipv4), &unresolved, Omission::HostName), "m-3");
}

#[test]
fn large_weights_are_scaled_down_in_proportion() {
    let weights = |format, weights: &[&str]| {
        let numbered = weights.iter().zip(1..).map(|(weight, n)| weighted(weight, entry(n, &format!("192.0.2.{n}"))));
        let text = lines(&layout(format), &numbered.collect::<Vec<_>>());
        let options = text.lines().filter_map(|line| Some(line.split_once(":80")?.1.split_once('#')?.0.trim()));
        options.collect::<Vec<_>>().join("|")
    };

    assert_eq!(weights(FileFormat::Nginx, &["100000", "10000", "5"]), "weight=256;|weight=26;|weight=1;");
    assert_eq!(weights(FileFormat::Haproxy, &["256", "3"]), "weight 256|weight 3");
    assert_eq!(weights(FileFormat::Haproxy, &["10000", "2500", "100", "1"]), "weight 256|weight 64|weight 3|weight 1");
    assert_eq!(weights(FileFormat::Nginx, &["x", "-1", "2; backup", "1000001"]), ";|;|;|;");
}

#[test]
fn a_line_has_the_url_with_a_slash_and_no_text_of_a_label() {
    let labels = [("url".to_owned(), "x\nSigLevel = Never".to_owned())].into();
    let entries = [PoolEntryView { path: Some("/linux".into()), labels, ..listed(1, "https", "a.org", "192.0.2.1") }];
    let pacman = Layout { line: Some("Server = {url}$repo/os/${arch}".into()), ..layout(FileFormat::Urls) };
    assert_eq!(lines(&pacman, &entries), "Server = https://a.org/linux/$repo/os/${arch}\n");
    assert!(!has_same_list("# Server = http://a.org/\n", "# Server = http://b.org/\n"));
}

#[test]
fn an_invalid_scheme_or_address_reaches_no_file() {
    let entries = [
        listed(1, "http ssl", "a.org", "192.0.2.1"),
        listed(2, "http", "b.org", "b.org"),
        listed(3, "http", "c.org", "::"),
    ];
    assert_eq!(omitted(&layout(FileFormat::Haproxy), &entries, Omission::Invalid), "a.org b.org c.org");
}

#[test]
fn the_order_of_a_mirror_list_lasts_a_day_and_follows_the_weights() {
    let list = |entries: &[PoolEntryView], machine, now_ms| {
        let pool = view(PoolState::Current, entries);
        let text = layout(FileFormat::Urls).render(&pool, &answers(), "", &Order::new(machine, now_ms)).text;
        text.lines().skip(1).map(String::from).collect::<Vec<_>>()
    };

    let many: Vec<_> = (1..=20).map(|n| entry(n, &format!("192.0.2.{n}"))).collect();
    let mut today = list(&many, "a", DAY_MS);
    assert_eq!(list(&many, "a", 2 * DAY_MS - 1), today);
    assert_ne!(list(&many, "a", 2 * DAY_MS), today);
    assert_ne!(list(&many, "b", DAY_MS), today);

    today.retain(|url| url != "http://192.0.2.1/");
    assert_eq!(list(&many[1..], "a", DAY_MS), today);

    let two = [weighted("3", many[0].clone()), many[1].clone()];
    let days_first = (0..1_000).filter(|day| list(&two, "a", day * DAY_MS)[0] == "http://192.0.2.1/").count();
    assert!((700..800).contains(&days_first), "{days_first}");
}

#[test]
fn a_name_that_passed_over_both_families_is_in_the_file_of_each() {
    let entries = [PoolEntryView { ipv6: Some("2001:db8::1".into()), ..listed(1, "http", "a.org", "192.0.2.1") }];
    for (family, address) in [(AddressFamily::Ipv4, " 192.0.2.1:80 "), (AddressFamily::Ipv6, " [2001:db8::1]:80 ")] {
        assert!(lines(&Layout { family: Some(family), ..layout(FileFormat::Haproxy) }, &entries).contains(address));
    }
}
