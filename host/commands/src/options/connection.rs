//! The options with which every command reaches a node.
//!
//! | | first choice | then | at last |
//! |---|---|---|---|
//! | address | `--api` | `--config`, then `PINGWARD_API` | `./node.toml`, the one beside a key file, then `http://127.0.0.1:8080` |
//! | rights | `--token-file` | `PINGWARD_TOKEN` | the admin socket or `admin.token` of that config |

mod choice;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use api::operation::Call;
use clap::Args;
use config::{Config, Role};
use futures_util::future::BoxFuture;
use kernel::NodeId;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::output::OutputOptions;
use super::resolve;
use crate::access::signed::Signer;
use crate::client::{ApiClient, Token, without_password};
use crate::failure::Failure;
use crate::super_url;
use crate::text::sentences;
use choice::{Environment, Peer, Rights};

pub(crate) use choice::{admin_socket, local_address, own_port};

/// The heading of these options in the help.
pub const HEADING: &str = "Connection";
pub(crate) const DEFAULT_CONFIG: &str = "node.toml";

/// The node that a command asks, with which rights, and how the answer is printed.
// The variables are not left to clap, which would let them override --config and conflict with other options.
#[derive(Clone, Debug, Args)]
pub struct ConnectionOptions {
    /// A node's config file: a super's gives its operator's rights, a follower's names that node and its super
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    config: Option<PathBuf>,
    /// URL of the REST API; the default is that of --config, PINGWARD_API, ./node.toml, or http://127.0.0.1:8080
    #[arg(long, value_name = "URL", help_heading = HEADING)]
    api: Vec<String>,
    /// File with an operator's token; the default is the token in PINGWARD_TOKEN
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    token_file: Option<PathBuf>,
    /// Send tokens to another machine over http://, where others can read them; PINGWARD_ALLOW_HTTP=1 does the same
    #[arg(long, help_heading = HEADING)]
    allow_http: bool,
    #[command(flatten)]
    pub output: OutputOptions,
    /// The config of the current folder, if the command needs one. It ranks below the variables.
    #[arg(skip)]
    implied_config: Option<PathBuf>,
}

impl ConnectionOptions {
    /// A super, for reads and signed requests. It gets a token if there is one, or else that of the config's follower.
    pub fn api(&self) -> Result<ApiClient, Failure> {
        self.connect(Peer::Super, Rights::Optional).map(|api| self.or_own_folder().with_own_key(api))
    }

    /// A super for a command that names a key file. If nothing else names one, the follower in the key's folder does.
    pub(crate) fn api_for_key(&self, key_file: &Path) -> Result<ApiClient, Failure> {
        let mut env = Environment::of_process();
        let beside = key_file.with_file_name(DEFAULT_CONFIG);
        let is_in_followers_folder = load(&beside).is_ok_and(|config| config.role == Role::Follower);
        if !is_in_followers_folder || !self.api.is_empty() || self.config.is_some() || env.default_config.exists() {
            return self.api();
        }

        env.default_config = beside;
        self.choose(None, Peer::Super, Rights::Optional, &env)
    }

    /// Lets the follower of the config sign reads. A key that cannot be read must not make a public read fail.
    fn with_own_key(&self, api: ApiClient) -> ApiClient {
        match self.own_key_file().ok().flatten().and_then(|file| Signer::load(&file).ok()) {
            Some(signer) => api.reading_as(&signer),
            None => api,
        }
    }

    /// A super, for requests that need an operator's rights.
    pub fn operator_api(&self) -> Result<ApiClient, Failure> {
        self.connect(Peer::Super, Rights::Required)
    }

    /// A node of any role; with a follower's config, that follower.
    pub fn node_api(&self) -> Result<ApiClient, Failure> {
        self.connect(Peer::Node, Rights::Optional)
    }

    /// Like [`Self::node_api`], but one for each `--api`, for commands that turn to the next node if one fails.
    pub(crate) fn node_apis(&self) -> Result<Vec<ApiClient>, Failure> {
        if self.api.is_empty() {
            return Ok(vec![self.node_api()?]);
        }
        let env = Environment::of_process();
        self.api.iter().map(|url| self.choose(Some(url.as_str()), Peer::Node, Rights::Optional, &env)).collect()
    }

    /// Like [`Self::node_api`], for requests that need the rights of that node's operator.
    pub fn node_operator_api(&self) -> Result<ApiClient, Failure> {
        self.connect(Peer::Node, Rights::Required)
    }

    /// [`Self::node_operator_api`] if there is a config or a token, and else a client without rights. For requests of
    /// which only the node knows whether they need rights.
    pub fn node_api_with_any_rights(&self) -> Result<ApiClient, Failure> {
        let env = Environment::of_process();
        let has_token = self.token_file.is_some() || env.token.is_some();
        let has_rights = has_token || self.config.is_some() || env.default_config.exists();
        self.connect(Peer::Node, if has_rights { Rights::Required } else { Rights::Optional })
    }

    /// The supers of each `--api`, or all that a follower's config leads to, for commands that turn to the next one if
    /// one fails.
    pub fn apis(&self) -> Result<Vec<ApiClient>, Failure> {
        let env = Environment::of_process();
        let choose = |url: &String| self.choose(Some(url.as_str()), Peer::Super, Rights::Optional, &env);
        if !self.api.is_empty() {
            return self.api.iter().map(choose).collect();
        }

        let config = self.selected_config()?;
        let Some(config) = config.filter(|config| config.role == Role::Follower) else { return Ok(vec![self.api()?]) };
        let Ok(urls) = super_url::find_all(&config) else {
            // A watcher's config may be there only for its hooks.
            let api = env.default_client(self.token(Rights::Optional, &env)?)?;
            return Ok(vec![api.allowing_http(self.allows_http(&env))]);
        };

        let token = self.token(Rights::Optional, &env)?.map(Token::only_on_request);
        urls.iter()
            .map(|url| Ok(env.client(url)?.authorized(token.clone()).allowing_http(self.allows_http(&env))))
            .collect()
    }

    fn connect(&self, peer: Peer, rights: Rights) -> Result<ApiClient, Failure> {
        if self.api.len() > 1 {
            return Err(Failure::usage("--api is given more than once", "this command asks one node"));
        }
        self.choose(self.api.first().map(String::as_str), peer, rights, &Environment::of_process())
    }

    /// The same options, with `./node.toml` if it exists and `--config` is missing.
    pub fn with_default_config(&self) -> Self {
        Self { implied_config: Some(PathBuf::from(DEFAULT_CONFIG)).filter(|file| file.exists()), ..self.clone() }
    }

    /// [`Self::with_default_config`] if no address is given, for commands that also need the node's key or config.
    pub fn or_own_folder(&self) -> Self {
        let has_address = !self.api.is_empty() || Environment::of_process().api.is_some();
        if has_address { self.clone() } else { self.with_default_config() }
    }

    /// The file of `--config`, or that of [`Self::with_default_config`].
    pub fn config_file(&self) -> Option<&Path> {
        self.config.as_deref().or(self.implied_config.as_deref())
    }

    /// The config that selects the node itself: `--config`, or `./node.toml` if no address is given.
    pub fn selected_config(&self) -> Result<Option<Config>, Failure> {
        self.or_own_folder().config_file().map(load).transpose()
    }

    /// The key file of the follower that the config describes. A super's config only says whom to ask.
    pub fn own_key_file(&self) -> Result<Option<PathBuf>, Failure> {
        let config = self.config_file().map(load).transpose()?;
        Ok(config.filter(|config| config.role == Role::Follower).map(|config| config.key_file))
    }

    /// The follower that the config describes.
    pub fn own_node(&self) -> Result<Option<NodeId>, Failure> {
        self.own_key_file()?.map(|file| Signer::load(&file).map(|signer| signer.id())).transpose()
    }

    /// [`Self::own_node`] for a command line that names no node.
    pub fn require_own_node(&self) -> Result<NodeId, Failure> {
        self.own_node()?.ok_or_else(|| {
            Failure::usage("no node is named", "give its name or key, or a follower's config with --config FILE")
        })
    }

    /// A super, and the node that a command is about: the named one, or else the follower of the config.
    pub fn locate<'a>(&'a self, node: Option<&'a str>) -> BoxFuture<'a, Result<(ApiClient, NodeId), Failure>> {
        Box::pin(async move {
            if let Some(node) = node {
                let api = self.api()?;
                let node = resolve::node(&api, node).await?;
                return Ok((api, node));
            }

            let options = self.with_default_config();
            let node = options.require_own_node()?;
            Ok((options.api()?, node))
        })
    }

    /// The options as they were typed, each after a space, for a command that an output suggests as the next step.
    pub fn as_typed(&self) -> String {
        let path = |file: Option<&Path>| file.map(|file| file.display().to_string());
        let config = path(self.config_file());
        let token_file = path(self.token_file.as_deref());
        let options = [
            ("config", config),
            ("api", self.api.first().map(|url| without_password(url))),
            ("token-file", token_file),
        ];

        options
            .into_iter()
            .filter_map(|(name, value)| Some(format!(" --{name} {}", api::text::shell_word(&value?))))
            .chain(self.allow_http.then(|| " --allow-http".into()))
            .collect()
    }

    /// Sends a decision and prints its result.
    pub async fn send_change<B: Serialize, A: DeserializeOwned>(
        &self,
        api: &ApiClient,
        call: impl Into<Call<B, A>>,
        body: &B,
        message: impl FnOnce(&A) -> String,
    ) -> Result<(), Failure> {
        let answer = api.send(call, body).await?;
        self.output.show(&answer, |answer| sentences(&message(answer)))
    }
}

fn load(file: &Path) -> Result<Config, Failure> {
    Ok(config::load(file, &config::environment())?)
}
