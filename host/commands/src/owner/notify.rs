//! `pingward notify`: tests hooks, and watches nodes from another machine.

mod watch;

use std::path::{Path, PathBuf};

use api::notify::{Kind, Notification};
use clap::{Args, Subcommand};
use config::{self, NotifyConfig, WebhookUrl};
use net::cluster_time::system_time_ms;
use serde_json::json;

use crate::failure::Failure;
use crate::hooks::{Hook, Message};
use crate::options::output::OutputOptions;
use crate::{block_on, super_url};

/// Test notifications, or watch your nodes from another machine
#[derive(Debug, Subcommand)]
pub enum Notify {
    Test(Test),
    Watch(watch::Watch),
}

impl Notify {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        match self {
            Self::Test(test) => test.run().await,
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
            (hooks.command, hooks.folder) = (self.command.clone(), PathBuf::new());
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
    /// Use the hooks in this node's config file
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    hooks: HookOptions,
    #[command(flatten)]
    output: OutputOptions,
}

impl Test {
    async fn run(self) -> Result<(), Failure> {
        let hooks = Hook::all(&self.hooks.load(self.config.as_deref())?);
        if hooks.is_empty() {
            let hint = "use --config FILE with notify.webhook or notify.command in it, --webhook URL, or -- PROGRAM";
            return Err(Failure::usage("there is no hook to test", hint));
        }
        let test = Notification::new(Kind::Test, system_time_ms(), "this is a test; notifications arrive here");
        let config = self.config.map(|file| config::load(&file, &config::environment())).transpose()?;
        let url = config.and_then(|config| super_url::stored(&config).into_iter().next().or(config.public_url));
        let message = Message { notifications: vec![test.linked_to(url.as_deref())], ..Message::default() };
        let (mut delivered, mut errors) = (Vec::new(), Vec::new());
        for hook in hooks {
            match hook.deliver(&message).await {
                Ok(()) => delivered.push(hook.to_string()),
                Err(error) => errors.push(format!("{hook}: {}", error.message)),
            }
        }
        let lines: String = delivered.iter().map(|hook| format!("delivered to the {hook}\n")).collect();
        self.output.print(&json!({ "delivered": delivered }), |_| lines)?;
        if errors.is_empty() { Ok(()) } else { Err(Failure::plain(errors.join("\n"))) }
    }
}
