//! Brings the file up to date with one reading of the pool, and runs the reload command.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use api::checks::{OldReason, Order, PoolState};
use commands::external;
use commands::failure::Failure;
use commands::files::OwnFile;
use commands::setup::machine::host_name;
use commands::text::{format_utc, pluralize};
use config::CommandLine;
use kernel::base::format::exact_duration;
use net::cluster_time::system_time_ms;
use tokio::time::timeout;

use super::file::PoolFile;
use super::format::{Content, HEADER, Omission, has_same_list, is_own_file, marked_as_old};
use super::layout::Layout;
use super::names::Names;
use super::removal::{Remainder, SHORTENED, remainder};
use super::source::Reading;
use super::{OFF, OFF_HINT, STALE_HINT};

/// Number of members that a warning names. The file names all.
const NAMED_MEMBERS: usize = 5;
const POOL_FILE: OwnFile =
    OwnFile { name: "a list that this command wrote", matches: |content| content.starts_with(HEADER.as_bytes()) };

/// Why the list in the file is not current.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    NoSuper,
    ChecksOff,
    TooFew,
    Unwritable,
    OldPool(OldReason),
}

impl Obstacle {
    /// For the notice in the file, which takes no text from a super.
    const fn text(self) -> &'static str {
        match self {
            Self::NoSuper => "no super gives a current one",
            Self::ChecksOff => OFF,
            Self::TooFew => "the pool has fewer usable nodes than --min",
            Self::Unwritable => "the new one cannot be written",
            Self::OldPool(reason) => reason.text(),
        }
    }
}

/// An obstacle with its details.
pub type Problem = (Obstacle, Failure);

/// A file that has the list of the supers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Update {
    pub round: u64,
    pub members: usize,
    pub omitted: usize,
    /// Whether more than comments has changed.
    pub is_changed: bool,
    /// Set if the list of the supers is old itself.
    pub problem: Option<Problem>,
}

pub struct Publisher {
    pub out: PathBuf,
    pub layout: Layout,
    pub names: Names,
    pub min: usize,
    pub command: Option<CommandLine>,
    pub time_limit: Duration,
    /// The members that were left out at the last update, so that each change is logged once.
    pub omitted: BTreeMap<Omission, Vec<String>>,
    /// Likewise, the options that had no effect.
    pub ignored: Vec<&'static str>,
    /// Likewise, whether removals have left fewer nodes than `min`.
    pub is_short: bool,
}

impl Publisher {
    /// Fails if the file must not be replaced. Each update asks again, because the file can change meanwhile.
    pub fn file(&self) -> Result<PoolFile, Failure> {
        let file = PoolFile::find(&self.out).map_err(|error| self.unwritable(&error))?;
        POOL_FILE.check(&self.out)?;
        Ok(file)
    }

    /// Begins to resolve the names that the file needs, and waits at most `patience` for new ones.
    pub async fn resolve_names(&mut self, reading: &Reading, patience: Duration) {
        if let Ok(pool) = reading {
            self.names.follow(self.layout.names_to_resolve(pool), patience).await;
        }
    }

    /// Writes the list, or else a notice into the old file. Removed nodes leave the file in both cases.
    pub fn update(&mut self, reading: Reading) -> Result<Update, Problem> {
        let update = self.write_list(reading);
        if let Err((obstacle, _)) = &update
            && let Ok(Some(text)) = self.read()
            && let Some(marked) = marked_as_old(&text, obstacle.text())
        {
            // The caller reports the obstacle, which matters more.
            let _unmarked = self.write(&marked);
        }
        update
    }

    fn write_list(&mut self, reading: Reading) -> Result<Update, Problem> {
        let pool = reading.map_err(|failure| (Obstacle::NoSuper, failure))?;
        let old_text = self.read().map_err(|failure| (Obstacle::Unwritable, failure))?;
        let own_text = old_text.filter(|text| is_own_file(text));
        let format = self.layout.format;
        let without_removed = || remainder(own_text.as_deref()?, format, &pool);

        if pool.state == PoolState::Off {
            return Err(self.keep(without_removed(), (Obstacle::ChecksOff, Failure::new(OFF, OFF_HINT))));
        }

        let problem = pool.old.as_ref().map(|old| {
            let message = format!("the pool is old since {}: {}", format_utc(old.since_ms), old.reason.text());
            (Obstacle::OldPool(old.reason), Failure::new(message, STALE_HINT))
        });
        // The list in a backup is older than the one in the file. Any other old list still follows the checks.
        if let Some(problem @ (Obstacle::OldPool(OldReason::Restored), _)) = &problem
            && own_text.is_some()
        {
            return Err(self.keep(without_removed(), problem.clone()));
        }

        let answers = self.names.answers();
        let order = Order::new(&host_name().unwrap_or_default(), system_time_ms());
        let Content { mut text, members, omitted } =
            self.layout.render(&pool, &answers.borrow(), own_text.as_deref().unwrap_or_default(), &order);
        self.log_omissions(omitted);
        self.log_ignored(self.layout.ignored_options(&pool));

        if members < self.min {
            match without_removed() {
                // The rest of the old list offers no more than the pool does.
                Some(rest) if rest.members <= members => text.push_str(SHORTENED),
                rest => return Err(self.keep(rest, self.too_few(members))),
            }
        }
        self.log_shortage(members);

        let text = problem.as_ref().and_then(|(obstacle, _)| marked_as_old(&text, obstacle.text())).unwrap_or(text);
        let is_changed = self.write(&text).map_err(|error| (Obstacle::Unwritable, self.unwritable(&error)))?;
        Ok(Update { round: pool.round, members, omitted: pool.entries.len() - members, is_changed, problem })
    }

    fn too_few(&self, members: usize) -> Problem {
        let members = pluralize(&members, "usable node", "usable nodes");
        let message = format!("the pool has {members}, and --min is {}", self.min);
        let hint = "`pingward pool` shows the nodes, and `pingward explain NODE` shows why one is missing";
        (Obstacle::TooFew, Failure::new(message, hint))
    }

    /// Writes what remains of the old list, if a removal has shortened it. Returns the problem to report.
    fn keep(&self, rest: Option<Remainder>, problem: Problem) -> Problem {
        let Some(Remainder { text, members }) = rest else { return problem };
        match self.write(&marked_as_old(&text, problem.0.text()).unwrap_or(text)) {
            Ok(true) => tracing::info!(remaining = members, "took removed nodes out of the old list"),
            Ok(false) => {}
            Err(error) => return (Obstacle::Unwritable, self.unwritable(&error)),
        }
        problem
    }

    fn read(&self) -> Result<Option<String>, Failure> {
        self.file()?.read().map_err(|error| {
            Failure::new(
                format!("cannot read {}: {error}", self.out.display()),
                "let this user read the file, or delete it",
            )
        })
    }

    /// Returns whether the list has changed. A new comment needs no reload.
    fn write(&self, text: &str) -> io::Result<bool> {
        let file = PoolFile::find(&self.out)?;
        let old = file.read()?;
        let is_changed = old.as_ref().is_none_or(|old| !has_same_list(old, text));
        if old.as_deref() != Some(text) {
            file.replace(text, is_changed && self.command.is_some())?;
        }
        Ok(is_changed)
    }

    fn log_shortage(&mut self, members: usize) {
        let is_short = members < self.min;
        if is_short && !self.is_short {
            tracing::warn!(nodes = members, min = self.min, "the file has fewer nodes than --min after a removal");
        }
        self.is_short = is_short;
    }

    fn log_ignored(&mut self, ignored: Vec<&'static str>) {
        for option in ignored.iter().filter(|option| !self.ignored.contains(*option)) {
            tracing::warn!("ignoring {option}: it has no effect with this format and the cluster's check");
        }
        self.ignored = ignored;
    }

    fn log_omissions(&mut self, omitted: BTreeMap<Omission, Vec<String>>) {
        for (why, names) in omitted.iter().filter(|(why, names)| self.omitted.get(why) != Some(names)) {
            let first = names.iter().take(NAMED_MEMBERS).cloned().collect::<Vec<_>>().join(", ");
            tracing::warn!(count = names.len(), first, reason = why.text(), "leaving out nodes");
        }
        self.omitted = omitted;
    }

    /// Runs the command if it has not succeeded since the file last changed. Returns whether it ran.
    pub async fn reload(&self) -> Result<bool, Failure> {
        let due = PoolFile::find(&self.out).ok().filter(PoolFile::is_reload_due);
        let Some(command) = &self.command else { return Ok(false) };
        let Some(file) = due else { return Ok(false) };

        match timeout(self.time_limit, external::run(command, &[], String::new())).await {
            Ok(Ok(status)) if status.success() => {
                file.confirm_reload().map(|()| true).map_err(|error| self.unwritable(&error))
            }
            Ok(Ok(status)) => {
                Err(Failure::new(format!("`{command}` ended with {status}"), "run it by hand as the same user"))
            }
            Ok(Err(error)) => Err(Failure::new(format!("cannot run `{command}`: {error}"), CommandLine::START_HINT)),
            Err(_) => Err(Failure::new(
                format!(
                    "`{command}` did not end within {}, and was killed",
                    exact_duration(self.time_limit.as_millis())
                ),
                "name a command that only asks for a reload, or raise --timeout",
            )),
        }
    }

    fn unwritable(&self, error: &io::Error) -> Failure {
        let hint = match error.kind() {
            // The folder of a mounted file is read-only in many containers.
            io::ErrorKind::ResourceBusy | io::ErrorKind::ReadOnlyFilesystem => {
                "a file that is mounted by itself cannot be replaced: mount its folder instead, with write access"
            }
            _ => "--out-file takes a file in a folder that this user may write to",
        };
        Failure::new(format!("cannot write {}: {error}", self.out.display()), hint)
    }
}
