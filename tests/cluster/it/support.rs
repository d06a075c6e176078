//! Helpers for processes, files and requests. The tests only use interfaces that are available to users.

use std::collections::VecDeque;
use std::io::{BufRead as _, BufReader, ErrorKind, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, ExitStatus, Output, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

/// Timeout for all conditions. It only prevents endless waiting, so it is far above what a busy machine needs.
pub const TIMEOUT: Duration = Duration::from_secs(180);
/// Range of the pauses between two attempts of [`until`].
const SHORTEST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(150);
/// Time after which [`until_event`] asks again without an event. Reads may show a change later than its event.
const EVENT_PAUSE: Duration = Duration::from_millis(500);

/// The program under test.
pub fn program() -> PathBuf {
    env!("CARGO_BIN_EXE_pingward-under-test").into()
}

/// A free loopback port, below the range for outgoing connections. Another process could take a port of that range
/// before the tested process uses it.
pub fn free_port() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let start = std::process::id() as u16;
    until("a free port", || {
        let next = NEXT.fetch_add(1, Ordering::Relaxed);
        let port = 12_000 + start.wrapping_mul(97).wrapping_add(next) % 20_000;
        TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok().then_some(port)
    })
}

/// Repeats `ask` until it returns a value.
pub fn until<T>(what: &str, ask: impl FnMut() -> Option<T>) -> T {
    // Requests take processor time from the nodes of all tests, so a long wait asks less often.
    let mut pause = SHORTEST_PAUSE;
    repeat(what, ask, || {
        std::thread::sleep(pause);
        pause = LONGEST_PAUSE.min(pause * 2);
    })
}

/// Repeats `ask` after each event of a node until it returns a value. The node may start or restart meanwhile.
pub fn until_event<T>(api: &str, what: &str, ask: impl FnMut() -> Option<T>) -> T {
    let subscribe = || {
        let mut stream = TcpStream::connect(api.trim_start_matches("http://")).ok()?;
        stream.set_read_timeout(Some(EVENT_PAUSE)).ok()?;
        write!(stream, "GET /v1/events HTTP/1.0\r\nhost: {api}\r\n\r\n").ok()?;
        Some(stream)
    };
    let mut events: Option<TcpStream> = None;
    repeat(what, ask, || {
        // The head of a new stream counts as an event, so nothing that happened before the subscription is missed.
        events = events.take().or_else(subscribe);
        match events.as_mut().map(|stream| stream.read(&mut [0; 16_384])) {
            Some(Ok(1..)) => {}
            Some(Err(error)) if error.kind() == ErrorKind::WouldBlock => {}
            _ => {
                events = None;
                std::thread::sleep(LONGEST_PAUSE);
            }
        }
    })
}

fn repeat<T>(what: &str, mut ask: impl FnMut() -> Option<T>, mut wait: impl FnMut()) -> T {
    let start = Instant::now();
    loop {
        if let Some(answer) = ask() {
            return answer;
        }
        assert!(start.elapsed() < TIMEOUT, "timeout after {TIMEOUT:?}: waiting for {what}");
        wait();
    }
}

#[derive(Default)]
struct Lines {
    lines: Mutex<Vec<String>>,
    more: Condvar,
}

/// A running process. Dropping this value kills the process.
pub struct Process {
    name: String,
    child: Child,
    stdin: Option<ChildStdin>,
    lines: Arc<Lines>,
    /// The threads that read the output.
    readers: Vec<JoinHandle<()>>,
}

impl Process {
    /// Starts the program.
    pub fn start(name: &str, folder: &Path, arguments: &[&str]) -> Self {
        Self::start_with_log(name, folder, arguments, Stdio::piped())
    }

    /// Starts the program with the given standard error.
    pub fn start_with_log(name: &str, folder: &Path, arguments: &[&str], log: Stdio) -> Self {
        Self::spawn(name, folder, Command::new(program()).args(arguments), log)
    }

    /// Starts any command.
    pub fn spawn(name: &str, folder: &Path, command: &mut Command, log: Stdio) -> Self {
        let mut child = command
            .current_dir(folder)
            .env("NO_COLOR", "1")
            .env("RUST_BACKTRACE", "0")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()
            .unwrap();
        let lines = Arc::new(Lines::default());
        let log = child.stderr.take().map(|log| Box::new(log) as Box<dyn std::io::Read + Send>);
        let mut readers = Vec::new();
        for stream in [Some(Box::new(child.stdout.take().unwrap()) as Box<_>), log].into_iter().flatten() {
            let lines = lines.clone();
            readers.push(std::thread::spawn(move || {
                for line in BufReader::new(stream).split(b'\n').map_while(Result::ok) {
                    lines.lines.lock().unwrap().push(String::from_utf8_lossy(&line).trim_end().to_string());
                    lines.more.notify_all();
                }
            }));
        }
        let stdin = child.stdin.take();
        Self { name: name.to_string(), child, stdin, lines, readers }
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(i32::try_from(self.child.id()).unwrap()).unwrap();
        kill_process(pid, signal).unwrap();
    }

    /// Writes a line to standard input.
    pub fn type_line(&mut self, line: &str) {
        let stdin = self.stdin.as_mut().unwrap();
        writeln!(stdin, "{line}").unwrap();
        stdin.flush().unwrap();
    }

    /// All printed lines of both streams, in the order of arrival.
    pub fn printed(&self) -> Vec<String> {
        // Ignore a poisoned lock, so that a failed test can still show the output.
        self.lines.lines.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Waits for a matching line, starting at index `from`. Returns the line and the index after it.
    pub fn wait_for_line_after(&self, from: usize, what: &str, wanted: impl Fn(&str) -> bool) -> (String, usize) {
        let start = Instant::now();
        let mut lines = self.lines.lines.lock().unwrap();
        let mut at = from;
        loop {
            while let Some(line) = lines.get(at) {
                at += 1;
                if wanted(line) {
                    return (line.clone(), at);
                }
            }
            let left = TIMEOUT.saturating_sub(start.elapsed());
            assert!(!left.is_zero(), "{} never printed {what}; it printed:\n{}", self.name, lines.join("\n"));
            lines = self.lines.more.wait_timeout(lines, left).unwrap().0;
        }
    }

    /// Waits for a matching line.
    pub fn wait_for_line(&self, what: &str, wanted: impl Fn(&str) -> bool) -> String {
        self.wait_for_line_after(0, what, wanted).0
    }

    /// Closes standard input and waits until the process exits.
    pub fn wait_for_exit(&mut self) -> ExitStatus {
        drop(self.stdin.take());
        let child = &mut self.child;
        let start = Instant::now();
        loop {
            if let Some(status) = child.try_wait().unwrap() {
                // The last lines may still be in the pipe.
                until("the end of the output", || self.readers.iter().all(JoinHandle::is_finished).then_some(()));
                return status;
            }
            assert!(
                start.elapsed() < TIMEOUT,
                "{} did not exit; it printed:\n{}",
                self.name,
                self.printed().join("\n")
            );
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Kills the process without a shutdown.
    pub fn kill(mut self) {
        self.signal(Signal::KILL);
        self.child.wait().unwrap();
    }

    /// Shuts the process down with SIGTERM and waits. Returns its exit status and its output.
    pub fn stop(mut self) -> (ExitStatus, Vec<String>) {
        self.signal(Signal::TERM);
        let status = self.wait_for_exit();
        (status, self.printed())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.child.try_wait().ok().flatten().is_none() {
            let _ = self.child.kill();
            let _ = self.child.wait();
            if std::thread::panicking() {
                let printed = self.printed();
                let last: VecDeque<&String> = printed.iter().rev().take(40).collect();
                eprintln!("--- the last lines of {}:", self.name);
                for line in last.iter().rev() {
                    eprintln!("{line}");
                }
            }
        }
    }
}

/// Runs a command and waits until it exits.
pub fn run(folder: &Path, arguments: &[&str]) -> Output {
    Command::new(program())
        .args(arguments)
        .current_dir(folder)
        .env("NO_COLOR", "1")
        .stdin(Stdio::null())
        .output()
        .unwrap()
}

/// Runs a command that must succeed. Returns its standard output.
pub fn run_ok(folder: &Path, arguments: &[&str]) -> String {
    let output = run(folder, arguments);
    let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "pingward {arguments:?} ended with {}\n{out}\n{err}", output.status);
    out.to_string()
}

/// Runs a command that must fail. Returns its exit code and standard error.
pub fn run_err(folder: &Path, arguments: &[&str]) -> (i32, String) {
    let output = run(folder, arguments);
    let err = String::from_utf8_lossy(&output.stderr).to_string();
    assert!(!output.status.success(), "pingward {arguments:?} should have failed\n{err}");
    (output.status.code().unwrap_or(-1), err)
}

/// A response of the API.
#[derive(Debug)]
pub struct Answer {
    /// Status code.
    pub status: u16,
    /// The body as JSON; null if it is not JSON.
    pub json: Value,
    /// The body as text.
    pub text: String,
}

/// Sends a request over a new connection. `Err` if there is no response.
pub fn request(api: &str, method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> std::io::Result<Answer> {
    let mut stream = TcpStream::connect(api.trim_start_matches("http://"))?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let mut head = format!("{method} {path} HTTP/1.1\r\nhost: {api}\r\nconnection: close\r\n");
    for (name, value) in headers {
        head.push_str(&format!("{name}: {value}\r\n"));
    }
    if !body.is_empty() || method != "GET" {
        head.push_str(&format!("content-length: {}\r\n", body.len()));
    }
    head.push_str("\r\n");
    stream.write_all(head.as_bytes())?;
    stream.write_all(body)?;
    let mut all = Vec::new();
    stream.read_to_end(&mut all)?;
    let all = String::from_utf8_lossy(&all).to_string();
    let (head, body) = all.split_once("\r\n\r\n").unwrap_or((&all, ""));
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok()).unwrap_or(0);
    if status == 0 {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    let text =
        if head.to_ascii_lowercase().contains("transfer-encoding: chunked") { unchunk(body) } else { body.to_string() };
    Ok(Answer { status, json: serde_json::from_str(&text).unwrap_or(Value::Null), text })
}

fn unchunk(mut body: &str) -> String {
    let mut whole = String::new();
    while let Some((size, rest)) = body.split_once("\r\n") {
        let size = usize::from_str_radix(size.trim(), 16).unwrap_or(0);
        if size == 0 {
            break;
        }
        whole.push_str(rest.get(..size).unwrap_or(rest));
        body = rest.get(size + 2..).unwrap_or("");
    }
    whole
}

/// Sends a GET request that must return status 200.
pub fn get(api: &str, path: &str) -> Value {
    let answer = request(api, "GET", path, &[], b"").unwrap_or_else(|error| panic!("GET {path}: {error}"));
    assert_eq!(answer.status, 200, "GET {path}: {}", answer.text);
    answer.json
}

/// Sends a GET request. `None` if there is no response with status 200.
pub fn try_get(api: &str, path: &str) -> Option<Value> {
    request(api, "GET", path, &[], b"").ok().filter(|answer| answer.status == 200).map(|answer| answer.json)
}

/// Number of the last settled round; 0 if unknown.
pub fn last_round(api: &str) -> u64 {
    try_get(api, "/v1/status").and_then(|status| status["round"].as_u64()).unwrap_or(0)
}

/// Waits until round `wanted` is settled.
pub fn wait_for_round(api: &str, wanted: u64) {
    until_event(api, &format!("round {wanted}"), || (last_round(api) >= wanted).then_some(()));
}

/// The member with this name, from `/v1/nodes/{node}`.
pub fn find_member(api: &str, name: &str) -> Option<Value> {
    let nodes = try_get(api, "/v1/nodes?limit=1000")?;
    let node = nodes["nodes"].as_array()?.iter().find(|node| node["name"] == name)?["node"].as_str()?.to_string();
    try_get(api, &format!("/v1/nodes/{node}"))
}

/// Waits until a member has a standing. Returns the member.
pub fn wait_for_standing(api: &str, name: &str, wanted: &str) -> Value {
    until_event(api, &format!("{name} to be {wanted}"), || {
        find_member(api, name).filter(|member| member["standing"] == wanted)
    })
}

/// A round from `/v1/rounds/{n}`.
pub fn get_round(api: &str, number: u64) -> Value {
    get(api, &format!("/v1/rounds/{number}"))
}

/// Starts the followers `f-1`, `f-2` and so on, and waits until the super has paid each.
pub fn start_followers(site: &Site, parent: &Path, count: usize) -> Vec<(Site, Process)> {
    let followers: Vec<Site> = (1..=count).map(|i| Site::of_follower(parent, &format!("f-{i}"), site)).collect();
    let running: Vec<(Site, Process)> = followers
        .into_iter()
        .map(|follower| {
            let process = follower.start();
            (follower, process)
        })
        .collect();
    until("all followers to be paid", || {
        let paid = running
            .iter()
            .filter(|(f, _)| find_member(&site.api, &f.name).is_some_and(|m| m["earned"].as_i64() > Some(0)));
        (paid.count() == count).then_some(())
    });
    running
}

/// Asserts that treasury, earned points and wallets sum to zero.
pub fn assert_accounts_balance(api: &str) {
    let status = get(api, "/v1/accounts/treasury");
    let treasury = status["balance"].as_i64().unwrap();
    let rewards = get(api, "/v1/rewards?limit=1000");
    let mut sum = treasury;
    for line in rewards["rewards"].as_array().unwrap() {
        sum += line["earned"].as_i64().unwrap();
        let key = line["node"].as_str().unwrap();
        sum += get(api, &format!("/v1/accounts/{key}"))["wallet"].as_i64().unwrap_or(0);
    }
    assert_eq!(sum, 0, "the sum of all accounts is not zero");
}

/// A node in its own folder, with `node.toml`, key and data.
#[derive(Clone)]
pub struct Site {
    pub name: String,
    pub folder: PathBuf,
    /// `http://host:port` of its API.
    pub api: String,
    /// `host:port` of its gRPC server. Followers do not use it.
    pub grpc: String,
}

impl Site {
    /// Writes the config of a super. `more` is TOML that continues the section `[round]`.
    pub fn of_super(parent: &Path, name: &str, interval_ms: u64, more: &str) -> Self {
        let site = Self::new(parent, name);
        let (grpc, rest) = (&site.grpc, site.api.trim_start_matches("http://"));
        let text = format!(
            "[node]\nrole = \"super\"\nname = \"{name}\"\n[listen]\ngrpc = \"{grpc}\"\nrest = \"{rest}\"\n\
             [cluster]\nsupers = [\"{grpc}\"]\n[round]\ninterval_ms = {interval_ms}\n{more}"
        );
        std::fs::write(site.folder.join("node.toml"), text).unwrap();
        site
    }

    /// Writes the config of a follower that connects to `to`.
    pub fn of_follower(parent: &Path, name: &str, to: &Self) -> Self {
        let site = Self::new(parent, name);
        let (rest, supers, port) = (site.api.trim_start_matches("http://"), &to.grpc, free_port());
        let text = format!(
            "[node]\nrole = \"follower\"\nname = \"{name}\"\n[listen]\nrest = \"{rest}\"\n\
             [cluster]\nsupers = [\"{supers}\"]\n[follower]\nconnect_port = {port}\n"
        );
        std::fs::write(site.folder.join("node.toml"), text).unwrap();
        site
    }

    /// Writes the config of a validator that connects to `to`.
    pub fn of_validator(parent: &Path, name: &str, to: &Self) -> Self {
        let site = Self::new(parent, name);
        let (grpc, rest, supers) = (&site.grpc, site.api.trim_start_matches("http://"), &to.grpc);
        let text = format!(
            "[node]\nrole = \"validator\"\nname = \"{name}\"\n[listen]\ngrpc = \"{grpc}\"\nrest = \"{rest}\"\n\
             [cluster]\nsupers = [\"{supers}\"]\n"
        );
        std::fs::write(site.folder.join("node.toml"), text).unwrap();
        site
    }

    /// Appends sections to the config.
    #[allow(dead_code, reason = "only some of the test programs use it")]
    pub fn add_config(&self, sections: &str) {
        let file = self.folder.join("node.toml");
        std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + sections).unwrap();
    }

    /// Adds a validator to the set, with a command on this super.
    pub fn add_validator(&self, validator: &Self) {
        let key = run_ok(&validator.folder, &["key", "show", "node.key"]);
        self.run_ok(&["validators", "add", &format!("{}@{}", key.trim(), validator.grpc), "--name", &validator.name]);
    }

    /// Creates the folder, without a config, and chooses addresses.
    pub fn new(parent: &Path, name: &str) -> Self {
        let folder = parent.join(name);
        std::fs::create_dir_all(&folder).unwrap();
        let (api, grpc) = (format!("http://127.0.0.1:{}", free_port()), format!("127.0.0.1:{}", free_port()));
        Self { name: name.to_string(), folder, api, grpc }
    }

    /// Starts the node and waits until its API responds.
    pub fn start(&self) -> Process {
        self.start_with_log(Stdio::piped())
    }

    /// Starts the node with the given standard error, and waits until its API responds.
    pub fn start_with_log(&self, log: Stdio) -> Process {
        let process = Process::start_with_log(&self.name, &self.folder, &["run", "--config", "node.toml"], log);
        until(&format!("{} to have started", self.name), || try_get(&self.api, "/v1/problems"));
        process
    }

    /// Runs an operator's command in the node's folder, where it finds the admin socket through `node.toml`.
    pub fn run_ok(&self, arguments: &[&str]) -> String {
        run_ok(&self.folder, arguments)
    }
}
