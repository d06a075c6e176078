//! What people hear of an outage: of one node under the default policies, and of a whole provider.

use std::net::Ipv4Addr;
use std::path::Path;

use cluster::kit::strikes::LENIENT;
use cluster::kit::{
    Content, Process, Site, Website, find_member, get, if_present, start_super, stretched, until, wait_for_move,
    wait_for_rounds, wait_for_standing,
};
use serde_json::Value;

use crate::console::tab::Tab;

const CHECKS: &str = "mode = \"enforce\"\nallow_networks = [\"127.0.0.1\"]\n\
                      [policy.check]\ncomponent = \"builtin:check-http\"\nconfig = { path = \"/status\" }\n";
const HOOK: &str = "[notify]\naudience = \"people\"\ncommand = [\"tee\", \"-a\", \"heard\"]\n";

/// Starts a follower whose service answers 404 while its folder lacks the file `status`.
fn start_follower(parent: &Path, name: &str, to: &Site, more: &str) -> (Site, Process) {
    let follower = Site::of_follower(parent, name, to);
    std::fs::write(follower.folder.join("status"), "").unwrap();
    let service = Website::new(Content::Files(follower.folder.clone())).start(Ipv4Addr::LOCALHOST);

    follower.add_config(&format!("[service]\nport = {}\n{more}", service.address.port()));
    let process = follower.start();
    (follower, process)
}

/// The texts of all messages that the hook in a folder has got.
fn heard(folder: &Path) -> Vec<String> {
    let all = if_present(std::fs::read_to_string(folder.join("heard"))).unwrap_or_default();
    let messages = serde_json::Deserializer::from_str(&all).into_iter::<Value>();
    // The hook may still be writing the last one.
    let complete = messages.take_while(|message| !message.as_ref().is_err_and(serde_json::Error::is_eof));
    complete.map(|message| message.unwrap()["text"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn each_sender_tells_of_the_outage_the_ban_and_the_return_and_of_nothing_else() {
    let folder = tempfile::tempdir().unwrap();
    let config = format!("[checks]\ntimeout_ms = {}\n{CHECKS}{HOOK}", stretched(250));
    let (site, _super) = start_super(folder.path(), &config);
    let api = site.api.as_str();
    let (follower, _follower) = start_follower(folder.path(), "mine", &site, HOOK);
    // If the only service failed, the guard would distrust the rounds, and nobody would be banned.
    let _others = ["a", "b", "c"].map(|name| start_follower(folder.path(), name, &site, ""));
    for name in ["mine", "a", "b", "c"] {
        until("the first pass", || find_member(api, name).filter(|node| node["in_pool"] == true));
    }
    wait_for_rounds(api, 2);
    let words = ["notify", "watch", "mine", "--api", api, "--audience", "people", "--", "tee", "-a", "heard"];
    let watcher = Process::start("watch", folder.path(), &words);
    watcher.wait_for_line("its start", |line| line.contains("watching"));
    let senders = [("super", site.folder.as_path()), ("follower", &follower.folder), ("watcher", folder.path())];
    let wait_for_messages = |count| {
        for (sender, folder) in senders {
            until(&format!("message {count} of the {sender}"), || (heard(folder).len() >= count).then_some(()));
        }
    };

    let status = follower.folder.join("status");
    std::fs::remove_file(&status).unwrap();
    wait_for_messages(1);
    wait_for_move(api, "mine", "banned");
    wait_for_messages(2);

    std::fs::write(&status, "").unwrap();
    wait_for_rounds(api, 30);
    wait_for_move(api, "mine", "probation");
    // The test leaves the service working, so this standing lasts.
    wait_for_standing(api, "mine", "good");
    wait_for_messages(3);
    wait_for_rounds(api, 10);

    let expected: [&[&str]; 3] =
        [&["is down", "answered 404"], &["is banned for 60 rounds after 5 misses in a row"], &["is back"]];
    let texts = senders.map(|(sender, folder)| (sender, heard(folder)));
    let says =
        |(text, parts): (&String, &[&str])| text.contains("mine") && parts.iter().all(|part| text.contains(part));
    let is_right = |all: &Vec<String>| all.len() == expected.len() && all.iter().zip(expected).all(says);
    assert!(texts.iter().all(|(_, all)| is_right(all)), "{texts:#?}");
}

#[test]
fn a_large_outage_is_one_alert_and_one_end_also_across_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let config = format!("[checks]\n{CHECKS}{HOOK}kinds = ['alert', 'resolved']\n{LENIENT}");
    let site = Site::of_super(folder.path(), "super-1", 2_000, &config);
    let running = site.start();

    let files = folder.path().join("files");
    let server = Website::new(Content::Files(files.clone())).start(Ipv4Addr::LOCALHOST);
    let mut list = String::from("id,url,provider\n");
    for number in 0..80 {
        let provider = format!("host{}", number / 20);
        std::fs::create_dir_all(files.join(format!("{provider}/{number}"))).unwrap();
        std::fs::write(files.join(format!("{provider}/{number}/status")), "").unwrap();
        list += &format!("m{number},http://{}/{provider}/{number}/,{provider}\n", server.address);
    }
    std::fs::write(site.folder.join("list.csv"), list).unwrap();
    site.run_ok(&["nodes", "sync", "list.csv", "--labels", "provider", "--yes"]);
    site.run_ok(&["cluster", "page", "--group-by", "provider"]);
    until("all members to pass in a round", || {
        let page = get(&site.api, "/v1/nodes?list=default");
        page["nodes"].as_array()?.iter().all(|node| node["presence"] == "up").then_some(())
    });

    let messages = || Vec::from_iter(heard(&site.folder).into_iter().filter(|text| text.contains("large outage")));
    std::fs::rename(files.join("host1"), files.join("gone")).unwrap();
    until("the alert", || messages().pop());
    until("the group in `status`", || site.run_ok(&["status", "--config", "node.toml"]).find("host1: 0 of 20 up"));
    if let Some(mut tab) = Tab::start() {
        tab.open(&site.api, "");
        tab.see(".groups.troubled", "0 of 20 up");
        tab.wait_for("document.querySelector('.groups.troubled').getBoundingClientRect().bottom < innerHeight");
    }

    running.stop();
    let _running = site.start();
    wait_for_rounds(&site.api, 5);
    assert_eq!(messages().len(), 1, "{:?}", messages());

    std::fs::rename(files.join("gone"), files.join("host1")).unwrap();
    wait_for_rounds(&site.api, 8);
    let all = until("the end", || Some(messages()).filter(|all| all.len() > 1));
    assert!(all.len() == 2 && all[1].contains(": over; it began as a large outage"), "{all:?}");
}
