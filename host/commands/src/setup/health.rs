//! `health`: a probe for containers, which have no curl, and for scripts that wait for a node.

use std::time::Duration;

use api::op;
use clap::{Args, ValueEnum};
use config::Config;
use local::files::SOCKET_FILE;
use net::keys::NodeKey;
use serde_json::json;
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep};

use crate::block_on;
use crate::client::ApiClient;
use crate::failure::Failure;
use crate::options::connection::{ConnectionOptions, admin_socket, own_port};
use crate::options::duration::duration_ms;
use crate::text::{format_duration, name_or_key, note};

/// The pause between two questions of `--wait`.
const PAUSE: Duration = Duration::from_millis(250);
/// An ordinary start is over by then, so its failures alarm nobody. A mistyped path still shows soon.
const QUIET_TIME: Duration = Duration::from_secs(5);

/// Ask a node whether it is healthy
///
/// The exit code is 0 if it is, and 1 if it is not. Without --config and --api, this is the node of ./node.toml.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward health --config follower-1/node.toml
  pingward health --wait
  pingward health live --api 127.0.0.1:8081")]
pub struct Health {
    /// The question
    #[arg(value_enum, default_value = "ready")]
    probe: Probe,
    /// Ask again until the node is healthy, for at most 1m or the given time
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "1m", value_parser = duration_ms)]
    wait: Option<u64>,
    #[command(flatten)]
    connection: ConnectionOptions,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Probe {
    /// Has it opened its data?
    Started,
    /// Does the process answer?
    Live,
    /// Can it do the work of its role?
    Ready,
}

impl Health {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        let word = match self.wait {
            Some(limit_ms) => self.wait_until_healthy(limit_ms).await?,
            None => self.ask().await?,
        };
        self.connection.output.print(&json!({ word: true }), |_| format!("{word}\n"))
    }

    /// Repeats the question after any failure, because even the config is missing until `join` has written it.
    async fn wait_until_healthy(&self, limit_ms: u64) -> Result<&'static str, Failure> {
        let start = Instant::now();
        let limit = Duration::from_millis(limit_ms);
        let mut is_announced = false;
        loop {
            let failure = match self.ask().await {
                Err(failure) if start.elapsed() < limit => failure,
                result => return result,
            };

            if !is_announced && start.elapsed() >= QUIET_TIME {
                note(&format!("waiting for up to {}: {}", format_duration(limit_ms), failure.message));
                is_announced = true;
            }
            sleep(PAUSE).await;
        }
    }

    /// Asks the node once. Returns the word for its health.
    async fn ask(&self) -> Result<&'static str, Failure> {
        let api = match self.connection.selected_config()? {
            Some(config) => {
                // The admin socket does not exist during a start.
                let api = own_port(&config)?;
                Box::pin(refuse_other_node(&config, &api)).await?;
                api
            }
            None => self.connection.node_api()?,
        };

        let mut first_sign = None;
        let mut keep_first = |piece: &[u8]| {
            first_sign = first_sign.or(piece.trim_ascii_start().first().copied());
            Ok(())
        };
        let (word, download) = match self.probe {
            Probe::Started => ("started", api.download(op::Startupz, &mut keep_first)),
            Probe::Live => ("live", api.download(op::Livez, &mut keep_first)),
            Probe::Ready => ("ready", api.download(op::Readyz, &mut keep_first)),
        };
        download.await?;

        // Many web servers answer every path with a page.
        if first_sign == Some(b'<') {
            let hint = "check the address: the API is the node's `listen.rest`, or a proxy's URL with its path";
            return Err(Failure::new("a web page answers, and not a node", hint).at(api.address()));
        }
        Ok(word)
    }
}

/// Fails if another node has the port of this config, because the probes do not say who answers.
async fn refuse_other_node(config: &Config, api: &ApiClient) -> Result<(), Failure> {
    if UnixStream::connect(config.data_dir.join(SOCKET_FILE)).await.is_ok() {
        return Ok(());
    }

    // A node that is stopped, starting or private has no status. The probe then decides.
    let Ok(status) = api.read(op::Status).await else { return Ok(()) };
    let is_own = match NodeKey::load(&config.key_file) {
        Ok(key) => status.node == key.id(),
        // Other users cannot read the key.
        Err(_) => status.name.as_ref().is_none_or(|name| *name == config.name),
    };
    if is_own {
        return Ok(());
    }

    let other = name_or_key(status.name.as_ref(), &status.node);
    Err(Failure::new(
        format!("the node is not running: another node, {other}, answers at {}", api.address()),
        format!("change listen.rest in {}, and start the node", config.file.display()),
    ))
}

/// The API of the node that runs on this machine with a config, for reads.
pub fn local_api(config: &Config) -> Result<ApiClient, Failure> {
    if config.public_reads { own_port(config) } else { Ok(admin_socket(config)) }
}
