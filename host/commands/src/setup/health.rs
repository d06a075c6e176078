//! `health`: a probe for containers, which have no curl.

use clap::{Args, ValueEnum};
use config::Config;
use serde_json::json;

use crate::block_on;
use crate::client::ApiClient;
use crate::failure::Failure;
use crate::options::connection::{ConnectionOptions, admin_socket, own_port};

/// Ask a node whether it is healthy
///
/// The exit code is 0 if it is, and 1 if it is not. Without --config and --api, this is the node of ./node.toml.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward health --config follower-1/node.toml
  pingward health live --api 127.0.0.1:8081")]
pub struct Health {
    /// The question
    #[arg(value_enum, default_value = "ready")]
    probe: Probe,
    #[command(flatten)]
    connection: ConnectionOptions,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Probe {
    /// Has it opened its data and prepared its policies?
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
        let api = match self.connection.selected_config()? {
            // The admin socket does not exist during a start.
            Some(config) => own_port(&config)?,
            None => self.connection.node_api()?,
        };
        let (word, route) = match self.probe {
            Probe::Started => ("started", "/startupz"),
            Probe::Live => ("live", "/livez"),
            Probe::Ready => ("ready", "/readyz"),
        };
        api.download(route, &mut |_| Ok(())).await?;
        self.connection.output.print(&json!({ word: true }), |_| format!("{word}\n"))
    }
}

/// The API of the node that runs on this machine with a config, for reads.
pub fn local_api(config: &Config) -> Result<ApiClient, Failure> {
    if config.public_reads { own_port(config) } else { Ok(admin_socket(config)) }
}
