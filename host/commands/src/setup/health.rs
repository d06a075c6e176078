//! `health`: a probe for containers, which have no curl.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use config::{self, Config};
use net::files::SOCKET_FILE;
use serde_json::json;

use crate::block_on;
use crate::client::{ApiClient, DEFAULT_URL};
use crate::failure::Failure;
use crate::options::output::OutputOptions;

/// Ask a node whether it is healthy; the exit code is 0 if it is, and 1 if it is not
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward health --config follower-1/node.toml
  pingward health live --api 127.0.0.1:8081")]
pub struct Health {
    /// The question
    #[arg(value_enum, default_value = "ready")]
    probe: Probe,
    /// The node's config file; the default is node.toml, if it exists
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// URL of the node's REST API; the default without a config is http://127.0.0.1:8080
    #[arg(long, value_name = "URL", env = "PINGWARD_API")]
    api: Option<String>,
    #[command(flatten)]
    output: OutputOptions,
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
        let default = Some(PathBuf::from("node.toml")).filter(|file| self.api.is_none() && file.exists());
        let api = match self.config.or(default) {
            Some(file) => probe_api(&config::load(&file, &config::environment())?)?,
            None => ApiClient::url(self.api.as_deref().unwrap_or(DEFAULT_URL))?,
        };
        let (word, route) = match self.probe {
            Probe::Started => ("started", "/startupz"),
            Probe::Live => ("live", "/livez"),
            Probe::Ready => ("ready", "/readyz"),
        };
        api.download(route, &mut |_| Ok(())).await?;
        self.output.print(&json!({ word: true }), |_| format!("{word}\n"))
    }
}

/// The API of the node that runs on this machine with a config, for reads.
pub fn local_api(config: &Config) -> Result<ApiClient, Failure> {
    if config.public_reads { probe_api(config) } else { Ok(admin_socket(config)) }
}

fn admin_socket(config: &Config) -> ApiClient {
    ApiClient::socket(&config.data_dir.join(SOCKET_FILE))
}

/// The same node, for health checks. They prefer its port, because the admin socket does not exist during a start.
pub(super) fn probe_api(config: &Config) -> Result<ApiClient, Failure> {
    if config.rest.port() == 0 {
        return Ok(admin_socket(config));
    }
    let address = match config.rest {
        SocketAddr::V4(rest) if rest.ip().is_unspecified() => (Ipv4Addr::LOCALHOST, rest.port()).into(),
        SocketAddr::V6(rest) if rest.ip().is_unspecified() => (Ipv6Addr::LOCALHOST, rest.port()).into(),
        rest @ (SocketAddr::V4(_) | SocketAddr::V6(_)) => rest,
    };
    if config.tls.is_some() { ApiClient::own_tls_port(address) } else { ApiClient::url(&address.to_string()) }
}
