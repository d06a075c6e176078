//! `manpages`: writes the help of all commands as manual pages.

use std::path::PathBuf;

use clap::Args;

use crate::failure::Failure;
use crate::text::note;

/// Write a manual page for each command
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward manpages ~/.local/share/man/man1")]
pub struct Manpages {
    /// The folder for the pages; created if it is missing
    dir: PathBuf,
}

impl Manpages {
    pub fn run(self, command: clap::Command) -> Result<(), Failure> {
        let first_page = self.dir.join(format!("{}.1", command.get_name()));
        let written = std::fs::create_dir_all(&self.dir).and_then(|()| clap_mangen::generate_to(command, &self.dir));
        written.map_err(|error| {
            Failure::new(format!("the pages cannot be written: {error}"), "check the folder and its permissions")
                .at(self.dir.display().to_string())
        })?;
        note(&format!("wrote the pages; read the first one: man {}", first_page.display()));
        Ok(())
    }
}
