//! Runs a program for a message. No shell is involved, and the message never becomes an argument.

use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::task::spawn_blocking;

use super::{DeliveryError, Message};

/// A program that receives notifications.
pub struct CommandHook {
    pub(super) program: String,
    arguments: Vec<String>,
    folder: PathBuf,
}

/// Kills a program and its children when an attempt is abandoned.
struct KillOnDrop(Option<Pid>);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            let _already_ended = kill_process_group(group, Signal::KILL);
        }
    }
}

impl CommandHook {
    /// Creates the hook; `None` if there are no words.
    pub(super) fn new(words: &[String], folder: &Path) -> Option<Self> {
        let (program, arguments) = words.split_first()?;
        Some(Self { program: program.clone(), arguments: arguments.to_vec(), folder: Path::new(".").join(folder) })
    }

    pub(super) async fn run(&self, message: &Message) -> Result<(), DeliveryError> {
        match self.exit_status(message).await {
            Ok(status) if status.success() => Ok(()),
            Ok(status) => Err(DeliveryError::temporary(format!("the program ended with {status}"))),
            Err(error) => Err(DeliveryError::temporary(format!(
                "cannot run the program: {error}; name an executable file, and each argument separately"
            ))),
        }
    }

    async fn exit_status(&self, message: &Message) -> io::Result<ExitStatus> {
        let folder = std::path::absolute(&self.folder)?;
        let program =
            if self.program.contains('/') { folder.join(&self.program) } else { PathBuf::from(&self.program) };
        let mut command = Command::new(program);
        command.args(&self.arguments).current_dir(folder).env("PINGWARD_TEXT", message.text());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::null()).process_group(0).spawn()?;
        let mut guard = KillOnDrop(Some(Pid::from_child(&child)));
        let input = format!("{}\n", message.to_json());
        let waiting = spawn_blocking(move || {
            // A program that needs only the text does not read its input.
            let _unread = child.stdin.take().map(|mut stdin| stdin.write_all(input.as_bytes()));
            child.wait()
        });
        let status = waiting.await?;
        guard.0.take();
        status
    }
}
