//! A program that the config names, and how it is started. No shell is involved.

use std::fmt;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use rustix::process::{Pid, Signal, kill_process_group};

/// A program with its arguments. The arguments may contain a secret, so `Display` and `Debug` leave them out.
#[derive(Clone, PartialEq, Eq)]
pub struct CommandLine {
    program: String,
    arguments: Vec<String>,
    folder: PathBuf,
}

impl CommandLine {
    /// The remedy for a program that does not start.
    pub const START_HINT: &str = "name an executable file, and each argument separately";

    /// `None` if there are no words. The program runs in `folder`, and a path with a slash is relative to that folder.
    pub fn new(words: &[String], folder: &Path) -> Option<Self> {
        let (program, arguments) = words.split_first()?;
        Some(Self { program: program.clone(), arguments: arguments.to_vec(), folder: Path::new(".").join(folder) })
    }

    /// Starts the program in its own process group. `prepare` sets its streams and variables.
    ///
    /// # Errors
    /// The system's error, if the program does not start.
    pub fn spawn(&self, prepare: impl FnOnce(&mut Command) -> &mut Command) -> io::Result<(Child, ProcessGroup)> {
        let folder = std::path::absolute(&self.folder)?;
        let program =
            if self.program.contains('/') { folder.join(&self.program) } else { PathBuf::from(&self.program) };
        let mut command = Command::new(program);
        let child = prepare(command.args(&self.arguments).current_dir(folder).process_group(0)).spawn()?;
        let group = ProcessGroup(Some(Pid::from_child(&child)));
        Ok((child, group))
    }
}

impl fmt::Display for CommandLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.program)
    }
}

impl fmt::Debug for CommandLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Kills a program and its children when it is dropped.
#[derive(Debug)]
pub struct ProcessGroup(Option<Pid>);

impl ProcessGroup {
    /// Leaves the processes running.
    pub fn release(mut self) {
        self.0 = None;
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            let _already_ended = kill_process_group(group, Signal::KILL);
        }
    }
}
