//! `pingward pool watch`: keeps the pool in a file, and runs a command after each change.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use commands::failure::Failure;
use commands::options::connection::ConnectionOptions;
use commands::options::duration::duration_ms;
use commands::options::logs::Logs;
use commands::options::output::Format;
use commands::options::source::ReadLevel;
use commands::text::{pluralize, print};
use config::CommandLine;
use local::retry::RetryDelay;
use probe::Resolver;
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch::{Receiver, channel};
use tokio::time::{Instant, sleep, sleep_until};

use super::layout::Layout;
use super::names::Names;
use super::publisher::{Obstacle, Publisher, Update};
use super::selection::Selection;
use super::source::{Reading, Source};

const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
/// Longest wait for the lookups of new names, after which the file is written without them.
const NAME_PATIENCE: Duration = Duration::from_millis(500);
/// The same with `--once`, which gets no second chance.
const ONCE_NAME_PATIENCE: Duration = Duration::from_secs(15);
/// Time in which answers of the name service are collected for one update.
const ANSWER_PAUSE: Duration = Duration::from_millis(200);
/// Range of the waits before a failed command runs again.
const RETRY: RetryDelay = RetryDelay::new(Duration::from_secs(1), Duration::from_secs(30));

/// Keep the pool in a file for a load balancer or DNS server, and run a command after each change
///
/// The file is replaced atomically, and only if its content changes. The old list stays while too few nodes are left,
/// checks are off, or no super has a current one; the log and a comment in the file then say so. A node that is
/// banned or removed, or that fails while another passes, leaves even an old list. A failed command is retried, also
/// after a restart of this one.
///
/// nginx uses one scheme, name and path for all its servers, and HAProxy one path. So the file has only the nodes that
/// were checked with those of --scheme, --name and --path, and names the others in comments. Balancers get the address
/// at which a node passed, and its label `weight`. The format urls needs none of these options; its order changes
/// daily, to spread the load.
///
/// This command needs a token only if the supers set `rest.public = false`.
/// With several --api, the next super is used when one fails.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward pool watch --out-file /etc/nginx/pool.conf --format nginx -- sh -c 'nginx -tq && nginx -s reload'
  pingward pool watch --out-file /etc/haproxy/conf.d/pool.cfg --format haproxy --path /debian -- systemctl reload haproxy
  pingward pool watch --out-file /etc/dnsmasq.hosts/pool --format hosts --name time.example.org --port 123
  pingward pool watch --out-file /var/www/mirrors.txt --format urls
  pingward pool watch --out-file mirrorlist --format urls --label country=DE --line 'Server = {url}$repo/os/$arch'")]
pub struct Watch {
    /// The file to replace, which must be new, empty or from this command; for a symbolic link, its target is replaced
    #[arg(long = "out-file", value_name = "FILE")]
    out: PathBuf,
    #[command(flatten)]
    layout: Layout,
    /// Keep the old list, except for removed nodes, while the new one would have fewer nodes
    #[arg(long, value_name = "N", default_value_t = 1)]
    min: usize,
    #[command(flatten)]
    selection: Selection,
    /// Update the file once; the exit code is 1 if its list is old or the command fails
    #[arg(long)]
    once: bool,
    /// Kill the command after this time [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = duration_ms)]
    timeout: Option<u64>,
    #[command(flatten)]
    connection: ConnectionOptions,
    #[command(flatten)]
    logs: Logs,
    /// The program that reloads the file, and its arguments; no shell is involved
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

impl Watch {
    pub async fn run(mut self) -> Result<(), Failure> {
        self.layout.family = self.selection.family.take();
        let level = Some(ReadLevel::Linearizable.name());
        let apis = self.connection.apis()?.into_iter().map(|api| api.with_read_level(level)).collect();
        let source = Source::new(apis, self.selection);

        let publisher = Publisher {
            out: self.out,
            layout: self.layout,
            names: Names::new(Resolver::default()),
            min: self.min,
            command: CommandLine::new(&self.command, Path::new("")),
            time_limit: self.timeout.map_or(COMMAND_TIMEOUT, Duration::from_millis),
            omitted: BTreeMap::new(),
            ignored: Vec::new(),
            is_short: false,
        };
        // A wrong path is an error now, and not only when the pool has members.
        publisher.file()?;

        let _flush_guard = self.logs.start("info")?;
        if self.timeout.is_some() && publisher.command.is_none() {
            tracing::warn!("ignoring --timeout, because there is no command");
        }
        if self.command.windows(2).any(|pair| pair == ["-s", "reload"]) {
            let hint = "test the config first: sh -c 'nginx -tq && nginx -s reload'";
            tracing::warn!(hint, "`-s reload` succeeds even if nginx keeps its old servers, as with a full zone");
        }

        let listen = |kind| signal(kind).map_err(|error| Failure::plain(format!("cannot handle signals: {error}")));
        let mut terminate = listen(SignalKind::terminate())?;
        let mut interrupt = listen(SignalKind::interrupt())?;
        let watcher = Watcher::new(publisher, self.connection.output.output);
        tokio::select! {
            result = Box::pin(watcher.run(source, self.once)) => return result,
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }

        if self.once { Err(Failure::new("interrupted", "run this command again")) } else { Ok(()) }
    }
}

struct Watcher {
    publisher: Publisher,
    format: Format,
    /// The obstacle that was logged last, with the API's error code, until it ends.
    obstacle: Option<(Obstacle, Option<String>)>,
    /// When the failed command runs again.
    retry_at: Option<Instant>,
    retry: RetryDelay,
}

impl Watcher {
    const fn new(publisher: Publisher, format: Format) -> Self {
        Self { publisher, format, obstacle: None, retry_at: None, retry: RETRY }
    }

    /// Updates the file from one reading, and fails if its list is old.
    async fn run_once(&mut self, source: &mut Source) -> Result<(), Failure> {
        let reading = source.read().await;
        self.publisher.resolve_names(&reading, ONCE_NAME_PATIENCE).await;
        self.publisher.names.give_up();

        let update = self.publisher.update(reading);
        if let Ok(update) = &update {
            self.print(update);
        }

        // An earlier run may have left a reload, which is due even if the file stays.
        self.publisher.reload().await?;

        match update {
            Ok(Update { problem: None, .. }) => Ok(()),
            Ok(Update { problem: Some((_, failure)), .. }) => Err(failure),
            Err((_, failure)) => {
                Err(Failure { message: format!("the file keeps its old list: {}", failure.message), ..failure })
            }
        }
    }

    async fn run(mut self, mut source: Source, once: bool) -> Result<(), Failure> {
        if once {
            return self.run_once(&mut source).await;
        }

        // The two run side by side, so that a super that hangs delays no retry of the command.
        let (sender, receiver) = channel(None);
        let refusal = tokio::select! {
            refusal = source.follow(sender) => refusal,
            never = self.publish(receiver) => match never {},
        };
        self.publisher.update(Err(refusal)).map(drop).map_err(|(_, failure)| failure)
    }

    async fn publish(&mut self, mut readings: Receiver<Option<Reading>>) -> Infallible {
        let mut is_first = true;
        let mut answers = self.publisher.names.answers();
        loop {
            let has_news = tokio::select! {
                biased;
                _ = readings.changed() => true,
                _ = answers.changed() => {
                    sleep(ANSWER_PAUSE).await;
                    true
                }
                () = sleep_until(self.retry_at.unwrap_or_else(Instant::now)), if self.retry_at.is_some() => false,
            };

            let mut is_due = !has_news || self.retry_at.is_none();
            let reading = if has_news { readings.borrow_and_update().clone() } else { None };
            if let Some(reading) = reading {
                self.publisher.resolve_names(&reading, NAME_PATIENCE).await;
                answers.mark_unchanged();
                if let Some(update) = self.update(reading)
                    && (is_first || update.is_changed)
                {
                    self.print(&update);
                    is_first = false;
                    is_due = true;
                }
            }

            if is_due {
                self.reload().await;
            }
        }
    }

    fn update(&mut self, reading: Reading) -> Option<Update> {
        let update = self.publisher.update(reading);
        let problem = match &update {
            Ok(update) => update.problem.as_ref(),
            Err(problem) => Some(problem),
        };
        let obstacle = problem.map(|(obstacle, failure)| (*obstacle, failure.code.clone()));
        let before = std::mem::replace(&mut self.obstacle, obstacle);

        match problem {
            _ if before == self.obstacle => {}
            None => tracing::info!("the file follows the pool again"),
            Some((_, failure)) => {
                let hint = failure.hint.as_deref();
                let at = failure.location.as_deref();
                tracing::warn!(reason = failure.message, at, hint, "the list in the file is old");
            }
        }

        update.ok()
    }

    async fn reload(&mut self) {
        let has_failed_before = self.retry_at.take().is_some();
        match self.publisher.reload().await {
            Ok(has_run) => {
                self.retry.reset();
                if has_run && has_failed_before {
                    tracing::info!("the command succeeded");
                }
            }
            Err(failure) => {
                self.retry_at = Some(Instant::now() + self.retry.after_failure());
                if !has_failed_before {
                    let hint = failure.hint.as_deref();
                    tracing::warn!(error = failure.message, hint, "the command failed; retrying until it succeeds");
                }
            }
        }
    }

    fn print(&self, &Update { round, members, omitted, is_changed, ref problem }: &Update) {
        let file = self.publisher.out.display().to_string();
        let line = match self.format {
            Format::Json => {
                json!({ "round": round, "file": file, "members": members, "left_out": omitted, "changed": is_changed, "old": problem.is_some() }).to_string()
            }
            Format::Table => {
                let members = pluralize(&members, "node", "nodes");
                let state = if problem.is_some() { "keeps its old list" } else { "is up to date" };
                let action = if is_changed { format!("wrote {file}") } else { format!("{file} {state}") };
                let omitted = if omitted > 0 { format!("; {omitted} left out") } else { String::new() };
                format!("round {round}: {action}, with {members}{omitted}")
            }
        };

        // The file must follow the pool even if the output is closed or its disk is full.
        if let Err(failure) = print(&format!("{line}\n")) {
            tracing::warn!(error = failure.message, "cannot print");
        }
    }
}
