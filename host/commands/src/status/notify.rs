//! `pingward notify`: tests hooks, and watches nodes from another machine.

mod watch;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use config::{self, NotifyConfig, WebhookUrl};
use rest::hook_test::HookReport;
use serde_json::json;

use crate::block_on;
use crate::failure::Failure;
use crate::hooks::test_message;
use crate::options::connection::DEFAULT_CONFIG;
use crate::options::output::OutputOptions;

/// Test notifications, or watch your nodes from another machine
#[derive(Debug, Subcommand)]
pub enum Notify {
    Test(Test),
    Watch(Box<watch::Watch>),
}

impl Notify {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        match self {
            Self::Test(test) => Box::pin(test.run()).await,
            Self::Watch(watch) => Box::pin(watch.run()).await,
        }
    }
}

/// The hooks of a command.
#[derive(Debug, Args)]
struct HookOptions {
    /// Post to this URL; other users of this machine can see an option, so prefer the variable
    #[arg(long, value_name = "URL", env = "PINGWARD_NOTIFY__WEBHOOK", hide_env_values = true)]
    webhook: Option<String>,
    /// Run this program with these arguments; it gets JSON on standard input, and the text in PINGWARD_TEXT
    #[arg(last = true, value_name = "PROGRAM")]
    command: Vec<String>,
}

impl HookOptions {
    /// The hooks of the file, with those of the options in their place.
    fn load(&self, config_file: Option<&Path>) -> Result<NotifyConfig, Failure> {
        let mut hooks = match config_file {
            Some(file) => config::load(file, &config::environment())?.notify,
            None => NotifyConfig::default(),
        };

        // clap does not parse the URL, because its error would repeat the secret.
        if let Some(url) = self.webhook.as_ref().filter(|url| !url.is_empty()) {
            hooks.webhook = Some(
                WebhookUrl::parse(url)
                    .map_err(|hint| Failure::usage("invalid URL of the webhook", hint.to_string()))?,
            );
        }

        if !self.command.is_empty() {
            hooks.command = self.command.clone();
            hooks.folder = PathBuf::new();
        }
        Ok(hooks)
    }
}

/// Send a test notification to each hook, without retries
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward notify test --config follower-1/node.toml
  pingward notify test -- ./page.sh night")]
pub struct Test {
    /// Test this node's hooks; if the node runs, it sends the test itself. Without any hook, the default is node.toml
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    hooks: HookOptions,
    #[command(flatten)]
    output: OutputOptions,
}

impl Test {
    /// A test of a named hook must not also write to the chat of the node in whose folder it runs.
    fn config_file(&self) -> Option<&Path> {
        let names_hook =
            self.hooks.webhook.as_ref().is_some_and(|url| !url.is_empty()) || !self.hooks.command.is_empty();
        if self.config.is_some() || names_hook {
            return self.config.as_deref();
        }
        Some(Path::new(DEFAULT_CONFIG)).filter(|file| file.exists())
    }

    async fn run(self) -> Result<(), Failure> {
        let file = self.config_file();
        let hooks = self.hooks.load(file)?;
        let config = file.map(|file| config::load(file, &config::environment())).transpose()?;

        let of_node = match &config {
            // A node runs only its own hooks, never those of the options.
            Some(config) if config.notify == hooks => test_message::ask_node(config).await?,
            _ => None,
        };
        let by_node = of_node.is_some();
        let HookReport { delivered, errors, needs_restart } = match of_node {
            Some(report) => report,
            None => test_message::send(&hooks, config.as_ref()).await,
        };

        if needs_restart {
            let message = "[notify] in the config file has changed since the node started";
            return Err(Failure::new(message, "restart the node, and test again"));
        }
        if delivered.is_empty() && errors.is_empty() {
            let hint = if by_node {
                "set notify.webhook or notify.command, and restart the node"
            } else {
                "use --config FILE with notify.webhook or notify.command in it, --webhook URL, or -- PROGRAM"
            };
            return Err(Failure::usage("there is no hook to test", hint));
        }

        let sender = if by_node { " by the running node" } else { "" };
        let lines: String = delivered.iter().map(|hook| format!("delivered to the {hook}{sender}\n")).collect();
        self.output.print(&json!({ "delivered": delivered, "by_node": by_node }), |_| lines)?;

        if errors.is_empty() {
            return Ok(());
        }
        let hint = by_node.then(|| "the running node sent the test, so a command's own errors are in its log".into());
        Err(Failure { hint, ..Failure::plain(errors.join("\n")) })
    }
}
