//! The full screen of `demo`, in a real terminal: a private tmux server.

use std::process::Command;
use std::time::Instant;

use cluster::kit::{TIMEOUT, program, stretched, until};
use rustix::process::{Pid, Signal, kill_process};

/// Runs the demo, and then reports its exit code and whether the terminal's settings are the same as before.
const SCRIPT: &str = r#"
before=$(stty -g)
sh -c 'echo $$ >pid; exec "$@"' sh "$@"
code=$?
[ "$(stty -g)" = "$before" ] && settings=restored || settings=changed
echo "exit code $code, settings $settings"
read -r line
"#;

/// Twenty followers share a process with their super. With shorter rounds, a busy machine makes them miss their time
/// limits and reconnect, which adds to the load. Then no mirror is checked in time.
const ROUND_MS: u64 = 2_000;

/// A demo in a window of 80 × 24. Dropping this value ends both.
struct Window {
    folder: tempfile::TempDir,
}

impl Window {
    /// `None` if tmux is missing.
    fn start(term: &str, more: &[&str]) -> Option<Self> {
        if Command::new("tmux").arg("-V").output().is_err() {
            test_support::skip("tmux is not installed");
            return None;
        }
        let window = Self { folder: tempfile::tempdir().unwrap() };
        std::fs::write(window.folder.path().join("run.sh"), SCRIPT).unwrap();
        std::fs::write(window.folder.path().join("tmux.conf"), "set -g status off\n").unwrap();
        let (term, program) = (format!("TERM={term}"), program());
        let mut arguments = vec!["new-session", "-d", "-x", "80", "-y", "24", "env", &term, "sh", "run.sh"];
        arguments.extend([program.to_str().unwrap(), "demo", "--rest", "127.0.0.1:0", "--validators", "0"]);
        let round_ms = stretched(ROUND_MS).to_string();
        arguments.extend(["--flaky", "0", "--interval", &round_ms]);
        arguments.extend(more);
        window.tmux(&arguments);
        Some(window)
    }

    fn command(&self) -> Command {
        let mut command = Command::new("tmux");
        command.current_dir(&self.folder).env_remove("TMUX").env_remove("RUST_LOG");
        command.args(["-u", "-f", "tmux.conf", "-S"]).arg(self.folder.path().join("socket"));
        command
    }

    fn tmux(&self, arguments: &[&str]) -> String {
        let output = self.command().args(arguments).output().unwrap();
        assert!(output.status.success(), "tmux {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    fn press(&self, keys: &[&str]) {
        self.tmux(&[&["send-keys"], keys].concat());
    }

    fn variable(&self, name: &str) -> String {
        self.tmux(&["display-message", "-p", &format!("#{{{name}}}")]).trim().into()
    }

    fn wait_until(&self, what: &str, wanted: impl Fn(&str) -> bool) -> String {
        let start = Instant::now();
        until(what, || {
            let screen = self.tmux(&["capture-pane", "-p"]);
            // Fail before `until` does, in order to show the screen.
            assert!(start.elapsed() < TIMEOUT / 2, "timeout: waiting for {what} on this screen:\n{screen}");
            wanted(&screen).then_some(screen)
        })
    }

    fn wait_for(&self, texts: &[&str]) -> String {
        self.wait_until(&format!("{texts:?}"), |screen| texts.iter().all(|text| screen.contains(text)))
    }

    fn wait_for_two_more_rounds(&self) {
        let round = |screen: &str| -> Option<u64> { screen.split_once(" settled")?.0.rsplit(' ').next()?.parse().ok() };
        let first = round(&self.wait_until("a round", |screen| round(screen).is_some())).unwrap();
        self.wait_until("two more rounds", |screen| round(screen) >= Some(first + 2));
    }

    fn expect_clean_exit(&self) {
        let screen = self.wait_for(&["exit code", "settings"]);
        assert!(screen.contains("summary ") && screen.contains("exit code 0, settings restored"), "{screen}");
        let modes = ["alternate_on", "cursor_flag", "wrap_flag"].map(|name| self.variable(name));
        assert_eq!(modes, ["0", "1", "1"]);
    }
}

impl Drop for Window {
    fn drop(&mut self) {
        let _ = self.command().arg("kill-server").output();
    }
}

#[test]
fn the_screen_works_at_80_by_24_and_after_a_resize() {
    let Some(window) = Window::start("xterm", &["--followers", "20"]) else { return };
    let first = window.wait_for(&["console  http://127.0.0.1:", "more: `status` lists all", "> type a command"]);
    let access: String = first.lines().take(2).map(|line| format!("{line}\n")).collect();
    assert_eq!(access.split_whitespace().last().unwrap().len(), 64, "the token is complete:\n{first}");

    window.press(&["kil follower-3"]);
    window.wait_for_two_more_rounds();
    window.wait_for(&[&access, "\n> kil follower-3\n"]);
    window.press(&["Enter"]);
    window.wait_for(&[&access, "did you mean `kill`?", "kill NAME", "ends the demo"]);

    window.press(&["Up", "Home", "Right", "Right", "l", "Enter"]);
    window.wait_for(&["killed follower-3"]);
    window.wait_for_two_more_rounds();
    window.wait_for(&[&access, "killed follower-3"]);

    window.press(&["break follower-12", "Enter"]);
    window.wait_for(&[&access, "\npool: ", "follower-12 failed: 3 days behind, limit 6 h", "broken"]);

    window.tmux(&["set-buffer", "restart nobody\nheal\nhel"]);
    window.tmux(&["paste-buffer"]);
    window.wait_for(&["there is no node `nobody`", "the network had no faults", "\n> hel\n"]);
    assert_eq!(window.variable("history_size"), "0");

    window.tmux(&["resize-window", "-x", "120", "-y", "40"]);
    window.wait_for(&[&access, "wallet  penalty  rtt", "follower-20", "\n> hel\n"]);
    window.tmux(&["resize-window", "-x", "20", "-y", "4"]);
    window.wait_until("the small screen", |screen| screen.starts_with("console") && screen.ends_with("\n> hel\n"));
    window.tmux(&["resize-window", "-x", "80", "-y", "24"]);
    // Keys that arrive together with a resize may stay unread.
    window.wait_for_two_more_rounds();
    window.press(&["p", "Enter"]);
    window.wait_for(&[&access, "── help ─", "kill NAME", "restart NAME", "ends the demo"]);

    window.press(&["quit", "Enter"]);
    window.expect_clean_exit();
}

#[test]
fn log_lines_stay_in_the_events_and_every_end_restores_the_terminal() {
    for end in ["C-c", "C-d", "SIGTERM"] {
        let Some(window) = Window::start("xterm", &["--followers", "1", "--log", "info"]) else { return };
        window.wait_for(&["> type a command"]);
        window.press(&["restart follower-1", "Enter"]);
        window.wait_for(&["restarted follower-1"]);
        window.wait_until("a log line between the status and the answer", |screen| {
            let events = screen.split_once("── events").and_then(|(_, rest)| rest.split_once("── restart"));
            screen.starts_with("console  http://") && events.is_some_and(|(events, _)| events.contains("INFO"))
        });
        if end == "SIGTERM" {
            let pid = std::fs::read_to_string(window.folder.path().join("pid")).unwrap();
            kill_process(Pid::from_raw(pid.trim().parse().unwrap()).unwrap(), Signal::TERM).unwrap();
        } else {
            window.press(&[end]);
        }
        window.expect_clean_exit();
    }
    let Some(window) = Window::start("xterm", &["--followers", "1", "--for", "1"]) else { return };
    window.expect_clean_exit();
}

#[test]
fn a_dumb_terminal_gets_plain_lines() {
    let Some(window) = Window::start("dumb", &["--followers", "1"]) else { return };
    window.wait_for(&["\nround "]);
    assert_eq!(window.variable("alternate_on"), "0");
    window.press(&["quit", "Enter"]);
    window.expect_clean_exit();
}
