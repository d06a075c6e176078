//! No command sends a token over plain HTTP to another machine, unless the user permits it.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Output};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cluster::kit::{Site, in_own_network, run_ok, start_followers};
use serde_json::{Value, json};

use super::files::{ENDLESS, copy_of};
use super::{Leaf, assert_none, errors, leaves, process, write_inputs};

/// Connections to [`REMOTE`] come from [`OWN`], as if they led to another machine.
const NETWORK: &str = "
    ip addr add 10.1.0.2/32 dev lo
    ip route add local 10.1.0.1 dev lo src 10.1.0.2
";
const REMOTE: &str = "10.1.0.1";
const OWN: &str = "10.1.0.2";
const REFUSAL: &str = "is not sent to another machine over plain HTTP";
const VISITOR_NOTE: &str = "reading as a visitor";

/// A node that asks every request for a token, and remembers whether one came.
struct Stub {
    url: String,
    has_seen_secret: Arc<AtomicBool>,
}

impl Stub {
    fn start(ip: &str) -> Self {
        let listener = TcpListener::bind((ip, 0)).unwrap();
        let stub = Self { url: format!("http://{}", listener.local_addr().unwrap()), has_seen_secret: Arc::default() };
        let has_seen_secret = Arc::clone(&stub.has_seen_secret);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                // A command may close its connection without a request.
                let _ = answer(&stream, &has_seen_secret);
            }
        });
        stub
    }

    /// Runs a command, and returns whether it has sent a secret.
    fn watch(&self, command: &mut Command) -> (bool, Output) {
        let output = command.output().unwrap();
        (self.has_seen_secret.swap(false, Ordering::SeqCst), output)
    }
}

fn answer(mut stream: &TcpStream, has_seen_secret: &AtomicBool) -> std::io::Result<()> {
    let mut reader = BufReader::new(stream);
    let lines = (&mut reader).lines().map_while(Result::ok);
    let head: String = lines.take_while(|line| !line.is_empty()).collect();
    has_seen_secret.fetch_or(head.contains("authorization:") || head.contains("pingward-token:"), Ordering::SeqCst);

    let (status, body) = if head.starts_with("GET /v1/whoami ") {
        (200, json!({ "wants_key": true, "cluster": format!("lab#{}", "07".repeat(16)), "time_ms": 1 }))
    } else {
        (401, json!({ "code": "no_token", "status": 401, "detail": "this route needs a token" }))
    };
    let body = body.to_string();
    write!(stream, "HTTP/1.1 {status} \r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len())?;
    std::io::copy(&mut reader, &mut std::io::sink()).map(drop)
}

fn words(line: &str) -> Vec<String> {
    line.split(' ').map(String::from).collect()
}

/// Runs each command with and without the permission, after `prepare`. Exactly those that send a token with the
/// permission must print `text` without it. Returns their names.
fn walk(text: &str, prepare: impl Fn(&mut Command)) -> Vec<String> {
    let inputs = tempfile::tempdir().unwrap();
    write_inputs(inputs.path());
    let stub = Stub::start(REMOTE);
    let mut findings = Vec::new();
    let mut senders = Vec::new();

    let asks_node = |leaf: &Leaf| leaf.has("api") && !ENDLESS.contains(&leaf.name.as_str());
    for leaf in leaves().into_iter().filter(asks_node) {
        let [(is_sent, output), (is_sent_if_allowed, _)] = [None, Some("--allow-http")].map(|option| {
            let folder = copy_of(inputs.path());
            let mut command = process(folder.path(), &stub.url, &leaf.line(None));
            prepare(command.args(option));
            stub.watch(&mut command)
        });

        let is_silent_success = text == REFUSAL && is_sent_if_allowed && output.status.success();
        if is_sent || is_silent_success || errors(&output).contains(text) != is_sent_if_allowed {
            findings.push(format!(
                "{}: sent {is_sent}, if allowed {is_sent_if_allowed}: {}",
                leaf.name,
                errors(&output)
            ));
        }
        senders.extend(is_sent_if_allowed.then_some(leaf.name));
    }

    assert_none(&findings);
    senders
}

#[test]
fn every_command_refuses_to_send_the_token_of_an_operator() {
    in_own_network(NETWORK, || {
        let senders = walk(REFUSAL, |_| {});
        for name in ["status", "bans add", "cluster backup", "policy stage", "record watch", "pool watch", "claim"] {
            assert!(senders.iter().any(|sender| sender == name), "{name}: {senders:?}");
        }
    });
}

#[test]
fn every_command_leaves_out_the_token_of_a_key() {
    in_own_network(NETWORK, || {
        let senders = walk(VISITOR_NOTE, |command| {
            command.env_remove("PINGWARD_TOKEN");
        });
        assert!(senders.iter().any(|sender| sender == "claim"), "{senders:?}");
    });
}

#[test]
fn only_the_option_its_variable_and_this_machine_let_a_secret_pass() {
    in_own_network(NETWORK, || {
        let folder = tempfile::tempdir().unwrap();
        let status = |api: &str| process(folder.path(), api, &words("status"));

        for stub in ["127.0.0.1", OWN].map(Stub::start) {
            assert!(stub.watch(&mut status(&stub.url)).0, "{}", stub.url);
        }

        let stub = Stub::start(REMOTE);
        for (value, is_sent) in [("1", true), ("true", true), ("0", false), ("false", false), ("", false)] {
            assert_eq!(stub.watch(status(&stub.url).env("PINGWARD_ALLOW_HTTP", value)).0, is_sent, "{value}");
        }

        let mut with_password = status(&stub.url.replace("://", "://ann:secret@"));
        let (is_sent, output) = stub.watch(with_password.env_remove("PINGWARD_TOKEN"));
        assert!(!is_sent && errors(&output).contains(REFUSAL), "{}", errors(&output));
        assert!(stub.watch(with_password.arg("--allow-http")).0);
    });
}

#[test]
fn commands_that_retry_and_fail_over_end_without_sending_the_token() {
    in_own_network(NETWORK, || {
        let folder = tempfile::tempdir().unwrap();
        let stubs = [REMOTE, REMOTE].map(Stub::start);
        let apis = format!("--api {} --api {}", stubs[0].url, stubs[1].url);

        for line in [
            format!("pool watch --format urls --out-file pool.txt {apis}"),
            format!("record watch {apis}"),
            format!("notify watch home --offline-after 1s {apis} -- true"),
        ] {
            let output = process(folder.path(), &stubs[0].url, &words(&line)).output().unwrap();
            assert_eq!(output.status.code(), Some(1), "{line}: {}", errors(&output));
            assert!(errors(&output).contains("--allow-http"), "{line}: {}", errors(&output));
            assert!(stubs.iter().all(|stub| !stub.has_seen_secret.load(Ordering::SeqCst)), "{line}");
        }
    });
}

fn payout_address(folder: &Path, options: &[&str]) -> Value {
    let node = run_ok(folder, &[&["nodes", "f-1", "--json"], options].concat());
    serde_json::from_str::<Value>(&node).unwrap()["payout_address"].take()
}

#[test]
fn an_owner_on_another_machine_signs_requests_and_reads_as_a_visitor() {
    in_own_network(NETWORK, || {
        let folder = tempfile::tempdir().unwrap();
        let site = Site::of_super(folder.path(), "super-1", 500, "[payouts]\nhide_addresses = true\n");
        let api = site.api.replace("127.0.0.1", REMOTE);
        site.edit_config(site.api.trim_start_matches("http://"), api.trim_start_matches("http://"));
        let site = Site { api, ..site };
        let _super = site.start();
        let followers = start_followers(&site, folder.path(), 1);
        let home = &followers[0].0.folder;

        run_ok(home, &["owner", "payout-address", "account-1"]);
        assert_eq!(payout_address(home, &[]), "hidden");
        assert_eq!(payout_address(home, &["--allow-http"]), "account-1");
    });
}
