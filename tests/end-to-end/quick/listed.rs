//! An operator tries a list, and makes it a pool without any follower. An owner claims a member, gets paid, and later
//! takes it over with a follower.

use std::net::{Ipv4Addr, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

use cluster::kit::strikes::assert_no_strike;
use cluster::kit::{
    Content, Process, Site, WebServer, Website, find_member, get, member_key, program, run, try_get, until,
    wait_for_rounds, wait_until_paid, wait_until_paid_again,
};
use serde_json::Value;

const CHECKS: &str = "[checks]\nmode = \"enforce\"\nallow_networks = [\"127.0.0.1\"]\n\
                      [policy.check]\ncomponent = \"builtin:check-http\"\n\
                      [policy.ban]\nconfig = { warn = 9000, suspend = 9001, ban = 9002 }\n";

/// Serves the files of a folder over HTTPS until the tests end. Returns its URL.
fn serve_with_tls(root: PathBuf, certificate_file: &Path) -> String {
    let server = Website::new(Content::Files(root)).with_tls("127.0.0.1", certificate_file).start(Ipv4Addr::LOCALHOST);
    format!("https://{}", server.address)
}

/// Answers with the time of this machine until the tests end. Returns its URL.
fn serve_time() -> String {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let url = format!("ntp://{}", socket.local_addr().unwrap());
    std::thread::spawn(move || {
        let mut request = [0; 48];
        while let Ok((_, client)) = socket.recv_from(&mut request) {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
            let fraction = (u64::from(now.subsec_nanos()) << 32) / 1_000_000_000;
            let now = ((now.as_secs() + 2_208_988_800) << 32 | fraction).to_be_bytes();
            // Version 4, a server of stratum 1, and then the reference, origin, receive and transmit times.
            let reply = [&[0x24, 1][..], &[0; 14], &now, &request[40..], &now, &now].concat();
            socket.send_to(&reply, client).unwrap();
        }
    });
    url
}

fn texts<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    list.as_array().unwrap().iter().map(|row| row[field].as_str().unwrap()).collect()
}

#[test]
fn a_list_is_checked_without_a_cluster() {
    let folder = tempfile::tempdir().unwrap();
    let [good, gone, moved] = ["200 OK", "404 Not Found", "301 Moved\r\nlocation: https://new.example/"]
        .map(|head| format!("http://{}/pub", WebServer::start(Ipv4Addr::LOCALHOST, head).address));
    let time = serve_time();
    std::fs::write(folder.path().join("list"), format!("{good}\n{gone}\nrsync://a.example\n{moved}\n{time}\n"))
        .unwrap();
    let check =
        |options: &[&str]| run(folder.path(), &[&["check", "--from", "list", "--timeout", "60s"], options].concat());

    let output = check(&[]);
    let text = String::from_utf8(output.stdout).unwrap();
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(lines[1].starts_with("failed") && lines[1].contains(&gone) && lines[1].contains("answered 404"), "{text}");
    assert!(lines[2].contains("redirects to https://new.example/"), "{text}");
    assert!(text.contains("skipped 1 row (line 3)") && text.contains("checked 4 URLs"), "{text}");

    let (_, closed_pipe) = std::io::pipe().unwrap();
    let mut unread = Command::new(program());
    unread.args(["check", "--from", "list", "--timeout", "60s"]).current_dir(folder.path()).stdout(closed_pipe);
    unread.env("XDG_CACHE_HOME", program().with_file_name("cache"));
    assert_eq!(unread.output().unwrap().status.code(), Some(1));

    // A busy machine answers late, which would leave the time server's result unknown.
    let output = check(&["--json", "--component", "builtin:check-ntp", "--policy-config", r#"{"max_offset":"60s"}"#]);
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(output.status.success() && report["results"][0]["line"] == 5 && report["passed"] == 1, "{report}");
    assert_eq!(report["skipped"][0]["lines"], serde_json::json!([1, 2, 4]), "{report}");

    std::fs::write(folder.path().join("list"), format!("{good}/$repo\nhtps://a.example\n")).unwrap();
    let output = check(&[]);
    let text = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(text.contains("first variable") && text.contains("1 row is unusable, in line 2"), "{text}");
}

#[test]
fn a_path_with_an_escape_and_a_plus_is_requested_and_published_as_written() {
    let folder = tempfile::tempdir().unwrap();
    let checks = CHECKS.replace("[policy.ban]", "config = { path = \"/file\" }\n[policy.ban]");
    let site = Site::of_super(folder.path(), "super-1", 500, &checks);

    // This server does not decode paths, so only the exact request finds the file.
    let www = site.folder.join("www");
    std::fs::create_dir_all(www.join("my%20files/c++")).unwrap();
    std::fs::write(www.join("my%20files/c++/file"), "x").unwrap();
    let server = Website::new(Content::Files(www)).start(Ipv4Addr::LOCALHOST);
    let url = format!("http://{}/my%20files/c++/", server.address);
    std::fs::write(site.folder.join("list"), &url).unwrap();

    let _supernode = site.start();
    until("the API", || try_get(&site.api, "/v1/pool"));
    site.run_ok(&["nodes", "sync", "list", "--yes"]);
    until("the URL in the pool", || try_get(&site.api, "/v1/pool").filter(|pool| pool["entries"][0]["url"] == url));
    site.run_ok(&["pool", "watch", "--format", "urls", "--config", "node.toml", "--once", "--out-file", "urls"]);
    let urls = std::fs::read_to_string(site.folder.join("urls")).unwrap();
    assert!(urls.lines().any(|line| line == url), "{urls}");
}

#[test]
fn a_claim_follows_a_redirect_only_to_https_at_the_same_path() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 3_600_000, CHECKS);
    let (www, authority) = (site.folder.join("www"), site.folder.join("authority.pem"));
    let secure = serve_with_tls(www.clone(), &authority);
    let _supernode = site.start();
    site.run_ok(&["key", "new", "owner.key"]);
    let owner = site.run_ok(&["key", "show", "owner.key"]);
    std::fs::create_dir_all(www.join(".well-known")).unwrap();
    let rows = [("same", ".well-known/pingward-owner"), ("other", "upload")].map(|(id, path)| {
        std::fs::write(www.join(path), &owner).unwrap();
        let server = WebServer::start(Ipv4Addr::LOCALHOST, &format!("301 Moved\r\nlocation: {secure}/{path}"));
        format!("{id},http://{}/{id}", server.address)
    });
    std::fs::write(site.folder.join("list.csv"), format!("id,url\n{}", rows.join("\n"))).unwrap();
    until("the API", || try_get(&site.api, "/v1/pool"));
    site.run_ok(&["nodes", "sync", "list.csv", "--yes"]);

    for (name, code, words) in [("other", 1, "redirects to"), ("same", 0, owner.trim())] {
        let mut command = Command::new(program());
        command.args(["nodes", "verify", name, "--yes"]).current_dir(&site.folder).env("SSL_CERT_FILE", &authority);
        let output = command.output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(code) && text.contains(words), "{name}: {text}");
    }
}

#[test]
fn a_list_becomes_a_pool_whose_owner_is_paid_and_later_runs_a_follower() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, CHECKS);
    let (api, home) = (site.api.as_str(), site.folder.as_path());
    let (www, authority) = (home.join("www"), home.join("authority.pem"));
    let secure = serve_with_tls(www.clone(), &authority);
    let [plain, broken, elsewhere] = ["200 OK", "404 Not Found", "200 OK"]
        .map(|head| format!("http://{}", WebServer::start(Ipv4Addr::LOCALHOST, head).address));
    let command = |line: &str| {
        let mut command = Command::new(program());
        command.args(line.split(' ')).current_dir(home).env("SSL_CERT_FILE", &authority).stdin(Stdio::null());
        command
    };
    let ends_with = |code: i32, line: &str| {
        let output = command(line).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}: {text}");
        text
    };
    let (ok, refusal) = (|line: &str| ends_with(0, line), |line: &str| ends_with(1, line));
    let as_owner = |line: &str| ok(&format!("{line} --owner-key owner.key --api {api}"));
    let write_list = |rows: &[String]| {
        std::fs::write(home.join("list.csv"), format!("id,url,country\n{}", rows.join("\n"))).unwrap()
    };
    let wait_for_pool = |query: &str, expected: &[&str]| {
        until(&format!("the pool {expected:?}"), || {
            let pool = try_get(api, &format!("/v1/pool{query}"))?;
            let mut names = texts(&pool["entries"], "name");
            names.sort_unstable();
            (names == expected).then_some(())
        });
    };
    let member = |name: &str| find_member(api, name).unwrap();
    let _supernode = Process::spawn("super-1", home, &mut command("run"), Stdio::piped());
    until("the first round", || try_get(api, "/v1/status").filter(|status| status["round"].as_u64() > Some(1)));

    let rows = [format!("mine,{secure}/pub/,DE"), format!("other,{plain},FR"), format!("broken,{broken},DE")];
    write_list(&rows);
    let preview = ok("nodes sync list.csv --dry-run");
    assert!(preview.contains("would have 3 nodes") && member_key(api, "mine").is_none());
    assert!(ok("nodes sync list.csv --yes").contains("has 3 nodes: 3 added"));
    wait_for_pool("", &["mine", "other"]);
    wait_for_pool("?label=country=DE", &["mine"]);
    ok("nodes set other --label country=DE --label weight=5");
    let changes = get(api, "/v1/changes")["changes"].clone();
    assert!(ok("nodes sync list.csv --yes").contains("nothing changed"));
    assert_eq!(get(api, "/v1/changes")["changes"], changes);
    wait_for_pool("?label=country=DE", &["mine", "other"]);
    ok("nodes set other --remove-label country");
    assert_eq!(member("other")["labels"], serde_json::json!({ "country": "FR", "weight": "5" }));

    assert!(ok(&format!("nodes {plain} --api {api}")).contains("other"));
    assert!(refusal("nodes 127.0.0.1 --config node.toml").contains(&broken));
    assert!(ends_with(2, "pool watch --format urls --config node.toml --once --out-file -").contains("name a file"));
    write_list(&[rows[0].clone(), rows[1].replace("://", ":/"), rows[2].clone()]);
    assert!(refusal("nodes sync list.csv --yes").contains("1 node keeps its old URL and labels: `other`"));
    write_list(&[&rows[..], &["new,htps://new.example,DE".into()]].concat());
    let text = refusal("nodes sync list.csv --yes");
    assert!(text.contains("1 row is unusable, in line 5"), "{text}");

    let before = member("other");
    write_list(&rows[..1]);
    let text = refusal("nodes sync list.csv --yes");
    assert!(text.contains("dropped  other") && text.contains("--allow-shrink"), "{text}");
    ok("nodes sync list.csv --yes --allow-shrink");
    wait_for_pool("", &["mine"]);
    write_list(&rows);
    assert!(ok("nodes sync list.csv --yes").contains("2 returned"));
    wait_for_pool("", &["mine", "other"]);
    let after = member("other");
    assert_eq!((&after["node"], &after["joined_round"]), (&before["node"], &before["joined_round"]));

    // Checks between rounds can fill the pool before any round has observed the nodes.
    let rounds = format!("/v1/nodes/{}/rounds", member_key(api, "broken").unwrap());
    until("a round with the broken node", || {
        try_get(api, &rounds)?["rounds"].as_array()?.iter().any(|round| round["queued"] == true).then_some(())
    });
    assert_no_strike(api, "broken", ..);
    assert_eq!(member("mine")["earned"], 0);

    ok("key new owner.key");
    let owner = ok("key show owner.key").trim().to_owned();
    assert!(refusal("nodes verify mine --yes").contains("answered 404"));
    std::fs::create_dir_all(www.join(".well-known")).unwrap();
    std::fs::write(www.join(".well-known/pingward-owner"), ok("key show owner.key")).unwrap();
    let other_key = ok("key show node.key");
    assert!(refusal(&format!("nodes verify mine --yes --owner {}", other_key.trim())).contains(&owner));
    assert!(ok("nodes verify mine --yes").contains(&format!("mine now belongs to {owner}")));
    assert!(ok("nodes verify mine --yes").contains("nothing changed"));
    wait_until_paid(api, "mine");
    as_owner("owner payout-address account-1");
    ok("payout close first --after none --yes");
    let payout = ok("payout export first --config node.toml");
    assert!(payout.contains("account-1") && member("other")["earned"] == 0, "{payout}");

    as_owner("maintenance declare --for 1h --node mine");
    wait_for_pool("", &["other"]);
    as_owner("maintenance end --node mine");
    wait_for_pool("", &["mine", "other"]);

    // Neither a sync nor an approval lets another server earn for this owner, or gives the member a second owner.
    let before = member("mine");
    write_list(&[format!("mine,{elsewhere}/pub/,DE"), rows[1].clone(), rows[2].clone()]);
    let text = refusal("nodes sync list.csv --yes");
    assert!(text.contains("skipped 1 row (line 2)"), "{text}");
    refusal(&format!("nodes set mine --endpoint {elsewhere}/pub/"));
    std::fs::write(www.join(".well-known/pingward-owner"), other_key).unwrap();
    assert!(refusal("nodes verify mine --yes").contains("belongs to"));
    wait_for_rounds(api, 2);
    let after = wait_until_paid_again(api, "mine");
    assert_eq!((&after["endpoint"], &after["owner"]), (&before["endpoint"], &before["owner"]));

    let follower = Site::of_follower(folder.path(), "mine", &site);
    as_owner("owner replace-key mine --yes --new-key ../mine/node.key");
    let waiting = until("the new key", || find_member(api, "mine").filter(|node| node["node"] != before["node"]));
    assert!(waiting["outdated"].is_null(), "{waiting}");
    let _follower = follower.start();
    until("a ping of the follower", || {
        try_get(&follower.api, "/v1/status").filter(|status| status["presence"] == "up")
    });
    wait_until_paid_again(api, "mine");
    // The endpoint of a follower is public only while it is in the pool.
    let after = until("a connected follower with a public endpoint", || {
        find_member(api, "mine").filter(|node| node["endpoint"].is_string() && node["connected"] == true)
    });
    assert!(after["list"].is_null(), "{after}");
    for kept in ["joined_round", "owner", "payout_address", "paid_out", "endpoint"] {
        assert_eq!(after[kept], before[kept], "{kept}");
    }
    // A busy machine can miss the time limit of a single check.
    let passed = format!("checked {secure}/pub/; passed");
    until("a check by `doctor` that passes", || follower.doctor().contains(&passed).then_some(()));
    write_list(&rows);
    assert!(ok("nodes sync list.csv --yes").contains("nothing changed"));
    wait_for_pool("", &["mine", "other"]);
    assert!(ok("audit --config node.toml").contains("confirmed: no difference"));

    std::fs::write(home.join("twins"), format!("{plain}/one\n{plain}/two\n")).unwrap();
    ok("nodes sync twins --list twins --yes");
    assert!(ok("nodes --list twins --config node.toml").contains(&format!("{plain}/two")));

    std::fs::write(home.join("shared"), format!("{plain}/three\n{plain}/%74wo\n")).unwrap();
    let text = refusal("nodes sync shared --list shared --yes");
    assert!(text.contains("1 added") && text.contains("1 row is unusable, in line 2"), "{text}");
}
