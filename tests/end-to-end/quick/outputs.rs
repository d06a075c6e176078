//! The main outputs of the command line, for a pipe and for a terminal of 80 columns. A small server gives the fixed
//! answers in `snapshots/answers.json`, so that keys and times are always the same. They have only the fields
//! that the previous release sends too.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use cluster::kit::{program, until};
use serde_json::Value;
use test_support::assert_snapshot;

const COMMANDS: [&str; 13] = [
    "status",
    "nodes list",
    "nodes home-2",
    "explain home-2",
    "accounts home-2",
    "rewards",
    "bans list",
    "objections",
    "rounds --limit 3",
    "policy list",
    "changes",
    "cluster settings probation",
    "events",
];

fn snapshots() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("snapshots")
}

/// Starts the server, and returns its URL. A key of the file is a path, and may name one parameter after a `?`.
fn serve() -> String {
    let answers = std::fs::read_to_string(snapshots().join("answers.json")).unwrap();
    let answers: BTreeMap<String, Value> = serde_json::from_str(&answers).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let head = BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
            let head: Vec<String> = head.collect();
            let target = head[0].split(' ').nth(1).unwrap();
            let (path, query) = target.split_once('?').unwrap_or((target, ""));
            let mut keys = query.split('&').map(|parameter| format!("{path}?{parameter}")).chain([path.into()]);
            let answer = keys.find_map(|key| answers.get(&key)).unwrap_or_else(|| panic!("no answer for {target}"));
            // A stream of events is stored as a text.
            let body = answer.as_str().map_or_else(|| answer.to_string(), String::from);
            write!(stream, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
        }
    });
    url
}

/// A shell script that shows and runs each command.
fn script() -> String {
    let (program, url) = (program(), serve());
    let run = |line| format!("echo '$ pingward {line}'; '{}' {line} --api {url} 2>&1; echo\n", program.display());
    format!("unset PINGWARD_TOKEN\n{}echo '$ exit'\n", COMMANDS.map(run).concat())
}

#[test]
fn outputs_for_a_pipe_equal_their_snapshot() {
    let folder = tempfile::tempdir().unwrap();
    let output = Command::new("sh").args(["-c", &script()]).current_dir(&folder).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(!text.contains("error:"), "{text}");
    assert_snapshot("snapshots", &snapshots().join("pipe.txt"), &text);
}

#[test]
fn outputs_for_a_terminal_equal_their_snapshot() {
    if Command::new("tmux").arg("-V").output().is_err() {
        return test_support::skip("tmux is not installed");
    }
    let folder = tempfile::tempdir().unwrap();
    // The window ends by itself, even if this test fails.
    std::fs::write(folder.path().join("run.sh"), script() + "sleep 60\n").unwrap();
    let tmux = |arguments: &str| {
        let mut command = Command::new("tmux");
        command.current_dir(&folder).env_remove("TMUX").args(["-u", "-f", "/dev/null", "-S"]);
        let output = command.arg(folder.path().join("socket")).args(arguments.split(' ')).output().unwrap();
        assert!(output.status.success(), "tmux {arguments}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    tmux("new-session -d -x 80 -y 24 sh run.sh");
    let screen = until("the last command", || Some(tmux("capture-pane -p -S -")).filter(|it| it.contains("$ exit")));
    tmux("kill-server");
    assert!(!screen.contains("error:"), "{screen}");
    assert_snapshot("snapshots", &snapshots().join("terminal.txt"), &format!("{}\n", screen.trim_end()));
}
