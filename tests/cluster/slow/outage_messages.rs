//! One outage under the default policies, from its first miss to the end of probation, as each sender tells it to people.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cluster::kit::{Process, Site, find_member, start_super, stretched, until, wait_for_rounds, wait_for_standing};
use serde_json::Value;

const CHECKS: &str = "mode = \"enforce\"\nallow_networks = [\"127.0.0.1\"]\n\
                      [policy.check]\ncomponent = \"builtin:check-http\"\n";
const HOOK: &str = "[notify]\naudience = \"people\"\ncommand = [\"tee\", \"-a\", \"heard\"]\n";

/// Starts a service that answers 404 while the flag is set. Returns its port.
fn start_service(is_broken: Arc<AtomicBool>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            let status = if is_broken.load(Ordering::Relaxed) { 404 } else { 200 };
            let _client_left = write!(stream, "HTTP/1.1 {status} -\r\ncontent-length: 0\r\n\r\n");
        }
    });
    port
}

/// The texts of all messages that the hook in a folder has got.
fn heard(folder: &Path) -> Vec<String> {
    let all = std::fs::read_to_string(folder.join("heard")).unwrap_or_default();
    let messages = serde_json::Deserializer::from_str(&all).into_iter::<Value>().map_while(Result::ok);
    messages.map(|message| message["text"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn each_sender_tells_of_the_outage_the_ban_and_the_return_and_of_nothing_else() {
    let folder = tempfile::tempdir().unwrap();
    let config = format!("[checks]\ntimeout_ms = {}\n{CHECKS}{HOOK}", stretched(250));
    let (site, _super) = start_super(folder.path(), &config);
    let (api, is_broken) = (site.api.as_str(), Arc::<AtomicBool>::default());
    let follower = Site::of_follower(folder.path(), "mine", &site);
    follower.add_config(&format!("[service]\nport = {}\n{HOOK}", start_service(Arc::clone(&is_broken))));
    let _follower = follower.start();
    // If the only service failed, the guard would distrust the rounds, and nobody would be banned.
    let _others = ["a", "b", "c"].map(|name| {
        let other = Site::of_follower(folder.path(), name, &site);
        other.add_config(&format!("[service]\nport = {}\n", start_service(Arc::default())));
        other.start()
    });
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

    is_broken.store(true, Ordering::Relaxed);
    wait_for_messages(1);
    wait_for_standing(api, "mine", "banned");
    wait_for_messages(2);
    is_broken.store(false, Ordering::Relaxed);
    wait_for_rounds(api, 30);
    wait_for_standing(api, "mine", "probation");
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
