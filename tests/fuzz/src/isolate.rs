//! Runs a test again in a child process, with limits for memory and time.

use std::cell::Cell;
use std::fs::File;
use std::io::Write as _;
use std::os::unix::fs::FileExt as _;
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;

use rustix::process::{Resource, Rlimit, setrlimit};

/// In the child, this variable names the file for the current input.
const NOTE: &str = "FUZZ_NOTE";
/// Most memory that a target may use, beyond what the process had before.
const USED_KIB: u64 = 512 << 10;
/// Most memory that the child may reserve. This stops a parser that trusts a length, even if it never writes the bytes.
const RESERVED_BYTES: u64 = 3 << 30;
/// An input that takes longer counts as a hang.
const PATIENCE: Duration = Duration::from_secs(120);

thread_local! {
    /// The child runs the whole test, with all its targets.
    static HAS_RUN: Cell<bool> = const { Cell::new(false) };
}

/// Runs the current test in a child. The error is the report for people.
pub(crate) fn run_in_child() -> Result<(), String> {
    if HAS_RUN.replace(true) {
        return Ok(());
    }
    // The test runner names each thread after its test.
    let (test, note) = (std::thread::current().name().unwrap().to_owned(), tempfile::NamedTempFile::new().unwrap());
    let mut child = Command::new(std::env::current_exe().unwrap());
    // A backtrace would push the cause out of the report.
    child.env("RUST_BACKTRACE", "0");
    let output = child.args(["--exact", &test, "--nocapture"]).env(NOTE, note.path()).output().unwrap();
    let input = std::fs::read_to_string(note.path()).unwrap();
    if !output.status.success() || input.is_empty() {
        // Each step of shrinking panics too, and only the end matters.
        let errors = String::from_utf8_lossy(&output.stderr);
        let last = &errors[errors.floor_char_boundary(errors.len().saturating_sub(3_000))..];
        return Err(format!("{test} ended with {}\n{last}\n{input}", output.status));
    }
    if crate::variable("FUZZ_SECONDS").is_some() {
        for line in String::from_utf8_lossy(&output.stdout).lines().filter(|line| line.ends_with("valid")) {
            // The test runner hides the output of `eprintln!` for a test that passes, but not a direct write.
            let _ = writeln!(std::io::stderr(), "{test}: {}", line.rsplit("... ").next().unwrap());
        }
    }
    Ok(())
}

/// Watches the inputs of one target in the child.
pub(crate) struct Guard {
    note: File,
    progress: Sender<()>,
    start_kib: u64,
}

impl Guard {
    /// `None` in the parent.
    pub(crate) fn of_child() -> Option<Self> {
        let note = File::create(std::env::var_os(NOTE)?).unwrap();
        for (resource, limit) in [(Resource::Data, RESERVED_BYTES), (Resource::Core, 0)] {
            // This fails only if the limit is lower already.
            let _ = setrlimit(resource, Rlimit { current: Some(limit), maximum: Some(limit) });
        }
        let (progress, inputs) = mpsc::channel();
        std::thread::spawn(move || {
            if std::iter::repeat_with(|| inputs.recv_timeout(PATIENCE)).find_map(Result::err)
                == Some(RecvTimeoutError::Timeout)
            {
                let _ = writeln!(std::io::stderr(), "the input took more than {PATIENCE:?}");
                std::process::exit(1);
            }
        });
        Some(Self { note, progress, start_kib: peak_kib() })
    }

    /// Stores an input, so that the parent can show it however the child ends.
    pub(crate) fn note(&self, seed: u64, input: &[u8]) {
        let text = format!("input: b\"{}\"\nto repeat it, run this test with FUZZ_SEED={seed}", input.escape_ascii());
        self.note.write_all_at(text.as_bytes(), 0).and_then(|()| self.note.set_len(text.len() as u64)).unwrap();
    }

    pub(crate) fn run(&self, seed: u64, input: &[u8], read: impl Fn(&[u8]) -> bool) -> bool {
        self.note(seed, input);
        self.progress.send(()).unwrap();
        let is_valid = read(input);
        let used_kib = peak_kib().saturating_sub(self.start_kib);
        if used_kib > USED_KIB {
            // The peak never falls, so after a panic all smaller inputs would seem to fail too.
            let _ = writeln!(std::io::stderr(), "the input needed {} MiB", used_kib >> 10);
            std::process::exit(1);
        }
        is_valid
    }
}

/// The most memory that this process has had; 0 on other systems than Linux.
fn peak_kib() -> u64 {
    if !cfg!(target_os = "linux") {
        return 0;
    }
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    line.unwrap().trim_end_matches("kB").trim().parse().unwrap()
}
