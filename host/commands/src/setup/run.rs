//! `run`: runs one node until it is stopped.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use clap::Args;
use config::{self, Config};
use server::{Options, PermanentFailure};

use super::join::TOKEN_VARIABLE;
use crate::failure::Failure;
use crate::hooks::{self, test_message};
use crate::options::logs::{LogFormat, Logs};
use crate::options::output::Format;
use crate::program::Program;

/// The Debian package runs each folder in here with an instance of this unit.
const PACKAGE_FOLDER: &str = "/var/lib/pingward";
const PACKAGE_UNIT: &str = "/lib/systemd/system/pingward@.service";
/// How long to wait for background work, mostly DNS lookups, after the node has stopped.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Run one node
///
/// SIGTERM and Ctrl-C drain and stop the node: a follower says goodbye, a super finishes its current work. A second
/// signal stops it at once. A retired node exits with code 78, and does not start again.
///
/// SIGHUP reloads the config file. At a start or a reload, a super applies each edit of a policy or a cluster setting
/// once. It raises an alert while an edit has not applied, also for an invalid file and for keys that need a restart.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward run --config super-1/node.toml
  pingward run --config follower-1/node.toml --once
  PINGWARD_ROUND__INTERVAL_MS=1000 pingward run --config node.toml")]
pub struct Run {
    /// The node's config file; the default is node.toml
    file: Option<PathBuf>,
    /// The same as FILE
    #[arg(long, value_name = "FILE", conflicts_with = "file")]
    config: Option<PathBuf>,
    /// Exit with code 1 when a follower is rejected or cannot connect, instead of retrying
    #[arg(long)]
    once: bool,
    /// Reload when the config file or its components change, as after SIGHUP
    #[arg(long)]
    watch_config: bool,
    /// The --output of the `join` that this process was before; it applies to the error that ends the node
    #[arg(id = "output", long = "error-format", value_name = "FORMAT", value_enum, hide = true)]
    _error_format: Option<Format>,
    #[command(flatten)]
    logs: Logs,
}

impl Run {
    pub fn run(self, program: &Program) -> Result<(), Failure> {
        let file = self.file.or(self.config).unwrap_or_else(|| "node.toml".into());
        let config = config::load(&file, &config::environment())?;
        program.require_role(config.role).map_err(|failure| failure.at(file.display().to_string()))?;
        let options =
            Options { stop_at_first_failure: self.once, watches_config: self.watch_config, ..Options::default() };
        run_node(program, config, &self.logs, options)
    }
}

/// The command that starts the node of a config file: its unit if the Debian package runs it.
pub fn start_command(config: &Path) -> String {
    let file = std::path::absolute(config).unwrap_or_default();
    let folder = file
        .parent()
        .filter(|folder| folder.parent() == Some(Path::new(PACKAGE_FOLDER)) && file.ends_with("node.toml"));
    match folder.and_then(Path::file_name).filter(|_| Path::new(PACKAGE_UNIT).exists()) {
        Some(name) => format!("systemctl start pingward@{}", name.display()),
        None => format!("pingward run --config {}", config.display()),
    }
}

/// Replaces this process by `run`, so that neither its arguments nor its variables have a join token. Its id, its
/// streams and its other variables stay, and so a service manager notices nothing. Returns only after a failure.
pub(super) fn replace_process(config: &Path, logs: &Logs, output: Format) -> Failure {
    let mut file = OsString::from("--config=");
    file.push(config);

    let mut arguments = vec!["run".into(), file];
    arguments.extend(logs.log.as_ref().map(|filter| format!("--log={filter}").into()));
    if logs.log_format == LogFormat::Json {
        arguments.push("--log-format=json".into());
    }
    if output == Format::Json {
        arguments.push("--error-format=json".into());
    }

    // Without /proc, the name by which the program was started still finds it.
    let name = std::env::args_os().next().unwrap_or_default();
    let program = std::env::current_exe().unwrap_or_else(|_| name.clone().into());
    let error = Command::new(program).arg0(name).args(arguments).env_remove(TOKEN_VARIABLE).exec();
    Failure::new(format!("cannot run the node: {error}"), format!("start it: {}", start_command(config)))
}

/// Runs a node until it is stopped.
fn run_node(program: &Program, config: Config, logs: &Logs, options: Options) -> Result<(), Failure> {
    let file = config.file.display().to_string();
    let _flush_guard = logs.start("info")?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime
        .map_err(|error| Failure::new(format!("cannot start the runtime: {error}"), "check this process's limits"))?;

    let ended = runtime.block_on(async {
        let state =
            (config.storage == config::Storage::Disk).then(|| config.data_dir.join(local::files::NOTIFIED_FILE));
        let notifier = hooks::start(&config.notify, state.as_deref());
        let hook_test = Some(test_message::for_node(&config, notifier.sink()));
        let ended = (program.run_node)(config, Options { notifications: notifier.sink(), hook_test, ..options }).await;
        notifier.finish().await;
        ended
    });

    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    ended.map_err(|error| Failure { is_permanent: error.is::<PermanentFailure>(), ..Failure::from(error).at(file) })
}
