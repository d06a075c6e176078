//! Brings the file up to date with one reading of the pool, and runs the reload command.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use api::view::PoolState;
use commands::external;
use commands::failure::Failure;
use commands::text::pluralize;
use config::CommandLine;
use tokio::time::timeout;

use super::file::PoolFile;
use super::format::{Layout, Omission};
use super::source::Reading;
use super::{OFF, OFF_HINT};

/// Number of members that a warning names.
const NAMED_MEMBERS: usize = 5;

/// Why the old file stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    NoSuper,
    ChecksOff,
    TooFew,
    Unwritable,
}

/// A file that is up to date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Update {
    pub round: u64,
    pub members: usize,
    pub is_changed: bool,
}

pub struct Publisher {
    pub out: PathBuf,
    pub layout: Layout,
    pub min: usize,
    pub command: Option<CommandLine>,
    pub time_limit: Duration,
    /// The members that were left out at the last update, so that each change is logged once.
    pub omitted: BTreeMap<Omission, Vec<String>>,
}

impl Publisher {
    pub fn file(&self) -> Result<PoolFile, Failure> {
        PoolFile::find(&self.out).map_err(|error| self.unwritable(&error))
    }

    pub fn update(&mut self, reading: Reading) -> Result<Update, (Obstacle, Failure)> {
        let pool = reading.map_err(|failure| (Obstacle::NoSuper, failure))?;
        if pool.state == PoolState::Off {
            return Err((Obstacle::ChecksOff, Failure::new(OFF, OFF_HINT)));
        }
        let content = self.layout.render(&pool);
        self.log_omissions(content.omitted);
        if content.members < self.min {
            let members = pluralize(&content.members, "usable member", "usable members");
            let message = format!("the pool has {members}, and --min is {}", self.min);
            let hint = "`pingward pool` lists the members, and `pingward explain NODE` shows why one is missing";
            return Err((Obstacle::TooFew, Failure::new(message, hint)));
        }
        let is_changed = self.write(&content.text).map_err(|error| (Obstacle::Unwritable, self.unwritable(&error)))?;
        Ok(Update { round: pool.round, members: content.members, is_changed })
    }

    fn write(&self, text: &str) -> io::Result<bool> {
        let file = PoolFile::find(&self.out)?;
        if file.contains(text) {
            return Ok(false);
        }
        file.replace(text, self.command.is_some())?;
        Ok(true)
    }

    fn log_omissions(&mut self, omitted: BTreeMap<Omission, Vec<String>>) {
        for (why, names) in omitted.iter().filter(|(why, names)| self.omitted.get(why) != Some(names)) {
            let first = names.iter().take(NAMED_MEMBERS).cloned().collect::<Vec<_>>().join(", ");
            tracing::warn!(count = names.len(), first, reason = why.text(), "leaving out members");
        }
        self.omitted = omitted;
    }

    /// Runs the command if it has not succeeded since the file last changed. Returns whether it ran.
    pub async fn reload(&self) -> Result<bool, Failure> {
        let due = PoolFile::find(&self.out).ok().filter(PoolFile::is_reload_due);
        let (Some(command), Some(file)) = (&self.command, due) else { return Ok(false) };
        match timeout(self.time_limit, external::run(command, &[], String::new())).await {
            Ok(Ok(status)) if status.success() => {
                file.confirm_reload().map(|()| true).map_err(|error| self.unwritable(&error))
            }
            Ok(Ok(status)) => {
                Err(Failure::new(format!("`{command}` ended with {status}"), "run it by hand as the same user"))
            }
            Ok(Err(error)) => Err(Failure::new(format!("cannot run `{command}`: {error}"), CommandLine::START_HINT)),
            Err(_) => Err(Failure::new(
                format!("`{command}` did not end within {:?}, and was killed", self.time_limit),
                "name a command that only asks for a reload, or raise --timeout",
            )),
        }
    }

    fn unwritable(&self, error: &io::Error) -> Failure {
        let hint = "--out-file takes a file in a folder that this user may write to";
        Failure::new(format!("cannot write {}: {error}", self.out.display()), hint)
    }
}
