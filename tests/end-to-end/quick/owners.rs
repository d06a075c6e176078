//! The owner of a follower plans maintenance, learns of a ban while the node is dead, objects, and retires the node.
//! An owner key signs offline, and replaces the key of a node.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};

use cluster::kit::strikes::{LENIENT, LONG_BAN, assert_no_strike, kill_until_missed};
use cluster::kit::{
    Process, Site, TIMEOUT, find_member, get, last_round, run_err, run_ok, start_followers, start_super, try_get,
    until, wait_for_rounds,
};
use serde_json::Value;

/// Starts a webhook that fails its first request. Returns its URL and the notifications of later requests.
fn webhook() -> (String, Receiver<Value>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/SECRET", listener.local_addr().unwrap());
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        for (count, stream) in listener.incoming().enumerate() {
            let mut stream = BufReader::new(stream.unwrap());
            let head: Vec<String> =
                (&mut stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
            assert_eq!(head[0], "POST /SECRET HTTP/1.1");
            let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok()).unwrap();
            let body: Value = serde_json::from_reader((&mut stream).take(length)).unwrap();
            write!(stream.get_mut(), "HTTP/1.1 {} -\r\n\r\n", if count == 0 { 503 } else { 204 }).unwrap();
            for notification in body["notifications"].as_array().unwrap().iter().filter(|_| count > 0) {
                let _test_ended = sender.send(notification.clone());
            }
        }
    });
    (url, receiver)
}

#[test]
fn maintenance_spares_a_dead_node_and_its_later_ban_reaches_owner_and_operator() {
    let folder = tempfile::tempdir().unwrap();
    let (url, received) = webhook();
    let kinds = ["banned", "objection", "answer", "retired"];
    let (site, supernode) =
        start_super(folder.path(), &format!("{LONG_BAN}[notify]\nwebhook = {url:?}\nkinds = {kinds:?}"));
    let api = site.api.as_str();
    let [mine, other] = ["mine", "other"].map(|name| Site::of_follower(folder.path(), name, &site));
    let (follower, _other) = (mine.start(), other.start());
    let wait_until = |name, path, value: &str| {
        until(path, || find_member(api, name).filter(|node| node.pointer(path).is_some_and(|found| found == value)))
    };
    wait_until("other", "/presence", "up");
    wait_until("mine", "/presence", "up");
    let as_owner = |words: &[&str]| mine.run_ok(&[words, &["--key", "node.key", "--api", api]].concat());
    let link = format!("{api}/#/nodes/{}", mine.run_ok(&["key", "show"]).trim());
    let watcher =
        Process::start("watch", folder.path(), &["notify", "watch", "mine", "--api", api, "--", "tee", "-a", "seen"]);
    watcher.wait_for_line("its start", |line| line.contains("watching"));
    let wait_for_hook = |text| until(text, || std::fs::read_to_string(folder.path().join("seen")).ok()?.find(text));

    as_owner(&["maintenance", "declare", "--for", "1h"]);
    wait_until("mine", "/maintenance/status", "active");
    until("the follower's own view", || {
        (get(&mine.api, "/v1/status")["maintenance"]["status"] == "active").then_some(())
    });
    wait_for_rounds(api, 2);
    let from = last_round(api);
    kill_until_missed(api, &mine, follower);
    wait_for_rounds(api, 3);
    assert_no_strike(api, "mine", from..);
    assert!(site.run_ok(&["explain", "mine", "--api", api]).contains("has declared maintenance"));

    as_owner(&["maintenance", "end"]);
    wait_for_hook("if it stays away");
    wait_for_hook("is banned for 100000 rounds after 5 misses in a row (until about");
    wait_for_hook(&link);
    as_owner(&["object", "--reason", "the power\nwas off"]);
    assert!(site.run_ok(&["objections", "--open", "--api", api]).contains("the power was off"));
    site.run_ok(&["objections", "accept", "mine", "--reason", "just this once"]);
    wait_for_hook("had its objection accepted: just this once");

    as_owner(&["retire", "--yes"]);
    // The first start learns it from the super, and the second from the data folder.
    for asks_a_super in [true, false] {
        let (code, stderr) = run_err(&mine.folder, &["run"]);
        assert!(code == 78 && stderr.contains("the owner has retired this node"), "{code}: {stderr}");
        assert_eq!(stderr.contains("starting follower"), asks_a_super, "{stderr}");
    }
    for kind in kinds {
        assert_eq!(received.recv_timeout(TIMEOUT).unwrap()["kind"], kind);
    }
    supernode.wait_for_line("the retry", |line| line.contains("the server answered 503"));
    assert!(!(supernode.printed().concat() + &site.run_ok(&["config", "show"])).contains("SECRET"));
}

#[test]
fn an_offline_owner_key_claims_for_its_nodes_and_replaces_the_key_of_a_running_one() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let (site, _supernode) = start_super(folder, LENIENT);
    let api = site.api.as_str();
    let mut followers = start_followers(&site, folder, 2);
    let offline = |line: &str| run_ok(folder, &line.split(' ').collect::<Vec<_>>());
    let online = |line: &str| offline(&format!("{line} --api {api}"));
    let refusal = |line: &str| run_err(folder, &format!("{line} --api {api}").split(' ').collect::<Vec<_>>()).1;
    let owner = offline("key new cold.key").trim().to_owned();
    let wallet = || get(api, &format!("/v1/accounts/{owner}"))["wallet"].as_i64().unwrap();

    online("owner set --key f-1/node.key --owner-key cold.key --yes");
    online(&format!("owner set --key f-2/node.key --owner-key {owner} --sign-only set.json"));
    assert!(refusal("submit set.json --yes").contains(&format!("lacks the signature of {owner}")));
    offline("sign set.json --key cold.key --yes");
    assert!(online("submit set.json --yes").contains(&format!("f-2 now belongs to {owner}")));
    assert_eq!(online(&format!("owner nodes {owner}")).lines().count(), 3);

    // Without a network the command cannot know the owner, so it is the super that refuses.
    let cluster = get(api, "/v1/status")["cluster"].as_str().unwrap().to_owned();
    offline(&format!("claim --key f-1/node.key --amount all --cluster {cluster} --sign-only node.json"));
    for line in ["submit node.json --yes", "retire --key f-1/node.key --yes"] {
        let text = refusal(line);
        assert!(text.contains("[wrong_signer]") && text.contains(&owner), "{text}");
    }

    online(&format!("claim --owner-key {owner} --amount all --sign-only claims.json"));
    assert_eq!(offline("sign claims.json --key cold.key --yes").matches("Claim all earned points").count(), 2);
    assert!(refusal("submit claims.json").contains("Submit 2 signed requests?"));
    online("submit claims.json --yes");
    let paid = wallet();
    wait_for_rounds(api, 1);
    online("submit claims.json --yes");
    assert!(paid > 0 && wallet() == paid, "the file pays once");

    let (mine, follower) = followers.remove(0);
    let before = find_member(api, "f-1").unwrap();
    online("owner replace-key f-1 --owner-key cold.key --new-key new.key --yes");
    let new_key = offline("key show new.key").trim().to_owned();
    follower.wait_for_line("the refusal", |line| line.contains("key_replaced") && line.contains(&new_key));
    follower.kill();
    std::fs::rename(folder.join("new.key"), mine.folder.join("node.key")).unwrap();
    let _follower = mine.start();
    until("a ping of the new key", || try_get(&mine.api, "/v1/status").filter(|status| status["presence"] == "up"));
    let after = find_member(api, "f-1").unwrap();
    assert_eq!((&after["node"], &after["joined_round"]), (&Value::from(new_key), &before["joined_round"]));
    assert!(online("nodes f-1").contains(before["node"].as_str().unwrap()));
    online("claim --yes --owner-key cold.key --amount all");
    assert!(wallet() > paid);
}
