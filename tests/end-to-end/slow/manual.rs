//! Reads the fenced blocks of the manual, and types their commands into a shell.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::{Command, Stdio};

use cluster::kit::{Process, TIMEOUT, try_until, until};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use serde_json::Value;

/// A fenced block: its language and its lines. A line that ends with `\` is joined with the next one, and a
/// here-document is part of its command.
pub struct Block {
    pub language: String,
    pub lines: Vec<String>,
}

impl Block {
    /// Whether this is the output of a command that is meant to fail.
    pub fn shows_error(&self) -> bool {
        self.language == "output" && self.lines.iter().any(|line| line.starts_with("error: "))
    }
}

pub fn blocks(page: &str) -> Vec<Block> {
    let mut blocks: Vec<Block> = Vec::new();
    let mut open = false;
    for line in page.lines() {
        match line.strip_prefix("```") {
            Some(language) => {
                open = !open;
                if open {
                    blocks.push(Block { language: language.to_string(), lines: Vec::new() });
                }
            }
            None if open => {
                let lines = &mut blocks.last_mut().unwrap().lines;
                match lines.last_mut() {
                    Some(last) if last.contains("<<'END'") && !last.ends_with("\nEND") => *last += &format!("\n{line}"),
                    Some(last) if last.ends_with("&&") || last.starts_with("while ") && !last.ends_with("done") => {
                        *last += &format!("\n{line}");
                    }
                    Some(last) if last.ends_with('\\') => {
                        *last = format!("{} {}", last.trim_end_matches('\\').trim_end(), line.trim());
                    }
                    _ => lines.push(line.to_string()),
                }
            }
            None => {}
        }
    }
    assert!(!open, "a fenced block is not closed");
    blocks
}

/// Whether `printed` has the lines of an `output` block, in their order. In these, `…` stands for any text.
pub fn shows(printed: &str, lines: &[String]) -> bool {
    // The width of a column depends on the other rows, such as one that only a node that joined late has.
    let squeeze = |text: &str| text.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    let printed = squeeze(printed);

    let mut parts = lines.iter().flat_map(|line| line.split('…'));
    parts.try_fold(printed.as_str(), |rest, part| Some(rest.split_once(&squeeze(part))?.1)).is_some()
}

/// Whether a command of the manual only reads something that the next rounds can change, so that a reader may repeat it.
pub fn is_read(line: &str) -> bool {
    let words: Vec<&str> = line.split(' ').take_while(|word| !word.starts_with("--")).collect();
    match words[..] {
        ["curl", ..] => !line.contains(" -d") && !line.contains(" --data") && !line.contains(" -X"),
        ["pingward", "explain" | "status" | "rewards" | "outages" | "earnings", ..] | ["pingward", "nodes"] => true,
        ["pingward", "nodes", node] => node.starts_with("follower-"),
        _ => false,
    }
}

/// The shell that runs the commands of the pages.
pub struct Shell {
    process: Process,
    /// Background processes by command line.
    background: BTreeMap<String, Job>,
}

struct Job {
    pid: Pid,
    /// Signals use this descriptor, because another process may reuse `pid` after the job has ended.
    pidfd: OwnedFd,
}

impl Shell {
    /// Starts the shell of `command` in `folder`, with `programs` in its `PATH`.
    pub fn start(mut command: Command, folder: &Path, programs: &Path) -> Self {
        let path = std::env::var("PATH").unwrap_or_default();
        command
            .current_dir(folder)
            .env("PATH", format!("{}:{path}", programs.display()))
            .env("NO_COLOR", "1")
            // The build of this test has already fetched all packages that the commands need.
            .env("CARGO_NET_OFFLINE", "true")
            .env_remove("CARGO_TARGET_DIR")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        Self { process: Process::try_spawn("the shell", &mut command).unwrap(), background: BTreeMap::new() }
    }

    /// Runs a command line. Returns its exit code and its output.
    pub fn run_line(&mut self, line: &str) -> (i32, String) {
        self.process.type_line(&format!("{{ {line}\n}} 2>&1 </dev/null\necho \"__ended $?\""));
        let mut printed = String::new();
        loop {
            let line = self.process.read_line().unwrap_or_else(|| panic!("the shell ended; it printed:\n{printed}"));
            match line.rsplit_once("__ended ") {
                Some((rest, code)) => {
                    printed.push_str(rest);
                    return (code.trim().parse().unwrap(), printed);
                }
                None => printed.extend([line.as_str(), "\n"]),
            }
        }
    }

    /// Like [`Self::run_line`], for a person who answers a question with `y`. This shell has no terminal, so a command
    /// that would ask is repeated with `--yes`.
    pub fn run_and_agree(&mut self, line: &str) -> (i32, String) {
        match self.run_line(line) {
            (2, printed) if printed.contains("no terminal") => self.run_line(&format!("{line} --yes")),
            result => result,
        }
    }

    /// Runs a command line that must succeed. Returns its output.
    pub fn run_ok(&mut self, line: &str) -> String {
        let (code, printed) = self.run_line(line);
        assert_eq!(code, 0, "`{line}` ended with {code}:\n{printed}");
        printed
    }

    /// Runs a command that must succeed. Returns its output as JSON.
    pub fn json(&mut self, line: &str) -> Value {
        serde_json::from_str(&self.run_ok(&format!("{line} --output json"))).unwrap()
    }

    /// Checks what a command has printed against the lines of an `output` block. A read is repeated until they appear.
    pub fn expect_output(&mut self, command: &str, printed: &str, lines: &[String]) {
        let mut printed = printed.to_owned();
        if is_read(command) {
            // A reader has a terminal, where pingward prints less than into a pipe.
            let on_terminal = format!("script -qec 'stty cols 200 rows 24; {command}' /dev/null");
            let typed = if command.starts_with("pingward ") { &on_terminal } else { command };
            let _shown_below = try_until(TIMEOUT, "the output", || {
                printed = self.run_line(typed).1;
                Ok(shows(&printed, lines))
            });
        }
        assert!(shows(&printed, lines), "`{command}` did not print {lines:?}:\n{printed}");
    }

    /// Starts a command line in the background.
    pub fn start_background(&mut self, line: &str) {
        let log = format!("log-{}", self.background.len());
        self.start_job(&format!("{line} >{log} 2>&1 &"));
        self.run_ok("disown");
    }

    /// Runs a command line that ends with `&`. The job ends with the shell.
    pub fn start_job(&mut self, line: &str) {
        // The job may print something too.
        let printed = self.run_ok(&format!("{line} echo \"__job $!\""));
        let pid = printed.split("__job ").nth(1).unwrap().split_whitespace().next().unwrap();
        let pid = Pid::from_raw(pid.parse().unwrap()).unwrap();
        let pidfd = pidfd_open(pid, PidfdFlags::empty())
            .unwrap_or_else(|error| panic!("cannot open the job `{line}`, which may have ended: {error}"));
        self.background.insert(line.to_string(), Job { pid, pidfd });
    }

    /// Sends a signal to the background process whose command line contains `part`. Returns its process ID.
    pub fn send_signal(&self, part: &str, signal: Signal) -> i32 {
        let (_, job) = self.job(part);
        pidfd_send_signal(&job.pidfd, signal).unwrap();
        job.pid.as_raw_nonzero().get()
    }

    /// Waits for the ban of a follower that was just killed. If a pause of the super has excused that crash, the
    /// follower is started and killed again.
    pub fn wait_for_ban(&mut self, name: &str) {
        let read = format!("pingward nodes {name}");
        let is_banned = |node: &Value| node["standing"] == "banned";
        let has_result = |node: &Value| is_banned(node) || node["queued"] == false;

        loop {
            // Otherwise the shell would report the end of the job in the output of a later command.
            let (line, job) = self.job(name);
            self.run_line(&format!("wait {}", job.pid.as_raw_nonzero()));

            let node = until("the result of the crash", || Some(self.json(&read)).filter(has_result));
            if is_banned(&node) {
                return;
            }

            self.start_job(&line);
            let earned = node["earned"].as_i64();
            until("the follower's return", || (self.json(&read)["earned"].as_i64() > earned).then_some(()));
            self.send_signal(name, Signal::KILL);
        }
    }

    /// The command line that contains `part`, and its background process.
    fn job(&self, part: &str) -> (String, &Job) {
        let (line, job) = self.background.iter().find(|(line, _)| line.contains(part)).unwrap();
        (line.clone(), job)
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        for job in self.background.values() {
            // Ignore errors, because some of the processes have already ended.
            let _ = pidfd_send_signal(&job.pidfd, Signal::KILL);
        }
    }
}
