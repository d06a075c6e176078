//! Chooses the address and the token of a connection.
//!
//! Invariant: a node's `admin.token` goes only to that node's own addresses, unless `--token-file` names it.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;

use config::{Config, PeerAddress, Role};
use local::files::SOCKET_FILE;
use net::dial::host_port;
use rustix::fs::{Access, StatVfsMountFlags};

use super::{ConnectionOptions, DEFAULT_CONFIG, load};
use crate::client::{ApiClient, DEFAULT_URL, Secret, Token};
use crate::failure::Failure;
use crate::super_url;

/// Whom a command asks if the config is not that of a super.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Peer {
    Super,
    Node,
}

/// Whether a request needs an operator's rights.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rights {
    Optional,
    Required,
}

/// What the process contributes besides its options.
#[derive(Debug, Default)]
pub(super) struct Environment {
    pub api: Option<String>,
    pub token: Option<String>,
    pub allows_http: bool,
    pub default_config: PathBuf,
}

impl Environment {
    pub(super) fn of_process() -> Self {
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        Self {
            api: variable("PINGWARD_API"),
            token: variable("PINGWARD_TOKEN"),
            allows_http: variable("PINGWARD_ALLOW_HTTP").is_some_and(|value| value == "1" || value == "true"),
            default_config: DEFAULT_CONFIG.into(),
        }
    }

    /// A client for a URL. If the variable names the same address, its password for a proxy applies too.
    pub(super) fn client(&self, url: &str) -> Result<ApiClient, Failure> {
        let api = ApiClient::url(url)?;
        let usual = self.api.as_deref().and_then(|usual| ApiClient::url(usual).ok());
        Ok(usual.filter(|usual| !api.has_proxy_password() && usual.address() == api.address()).unwrap_or(api))
    }

    /// A client for the address that applies without an option or a config.
    pub(super) fn default_client(&self, token: Option<Token>) -> Result<ApiClient, Failure> {
        Ok(ApiClient::url(self.api.as_deref().unwrap_or(DEFAULT_URL))?.authorized(token))
    }
}

impl ConnectionOptions {
    /// `url` is the value of `--api`.
    pub(super) fn choose(
        &self,
        url: Option<&str>,
        peer: Peer,
        rights: Rights,
        env: &Environment,
    ) -> Result<ApiClient, Failure> {
        Ok(self.choose_address_and_token(url, peer, rights, env)?.allowing_http(self.allows_http(env)))
    }

    pub(super) const fn allows_http(&self, env: &Environment) -> bool {
        self.allow_http || env.allows_http
    }

    fn choose_address_and_token(
        &self,
        url: Option<&str>,
        peer: Peer,
        rights: Rights,
        env: &Environment,
    ) -> Result<ApiClient, Failure> {
        let token = self.token(rights, env)?;
        let config_file = match rights {
            Rights::Required if token.is_none() => Some(self.operators_config(url, env)?),
            _ if self.config.is_some() || url.is_some() || env.api.is_some() => self.config.clone(),
            Rights::Required | Rights::Optional if env.default_config.exists() => Some(env.default_config.clone()),
            Rights::Required | Rights::Optional => None,
        };

        match (url, token, config_file) {
            (Some(url), None, Some(file)) => with_admin_token(env.client(url)?, &load(&file)?, rights),
            (Some(url), token, _) => {
                let api = env.client(url)?;
                // The variable's token belongs to the variable's address, or else to the supers that one asks.
                let is_expected = match &env.api {
                    Some(usual) => ApiClient::url(usual).is_ok_and(|usual| usual.address() == api.address()),
                    None => peer == Peer::Super,
                };
                Ok(api.authorized(if is_expected { token } else { token.map(Token::only_on_request) }))
            }
            (None, token, Some(file)) => {
                let config = load(&file)?;
                let is_named = self.config.is_some();
                // With --config, a validator or a bootstrap node answers what it can itself.
                if peer == Peer::Node || config.role == Role::Super || is_named && config.role != Role::Follower {
                    return own_node(&config, token, env);
                }
                super_of(&config, is_named, token, rights, env)
            }
            (None, token, None) => env.default_client(token),
        }
    }

    pub(super) fn token(&self, rights: Rights, env: &Environment) -> Result<Option<Token>, Failure> {
        Ok(match (&self.token_file, &env.token, rights) {
            (Some(file), ..) => Some(Token::Always(Secret::from_file(file)?)),
            (None, Some(text), Rights::Required) => Some(Token::Always(Secret::from_variable(text)?)),
            // The variable stays set while people read other clusters, so it must not make a public read fail.
            (None, Some(text), Rights::Optional) => Secret::from_variable(text).ok().map(Token::UnlessRefused),
            (None, None, _) => None,
        })
    }

    /// The config that gives an operator without a token the rights.
    fn operators_config(&self, url: Option<&str>, env: &Environment) -> Result<PathBuf, Failure> {
        let file = self.config.as_ref().unwrap_or(&env.default_config);
        if config::paths::may_exist(file) {
            return Ok(file.clone());
        }

        if self.config.is_none() && (url.is_some() || env.api.is_some()) {
            return Err(Failure::usage(
                "this command needs an operator's token, and there is none",
                "add --token-file FILE, or set PINGWARD_TOKEN; on a super's machine, --config FILE works too",
            ));
        }
        Err(Failure::usage(
            format!("{} does not exist, and there is no token: this command needs one of them", file.display()),
            "name the super's config with --config FILE, or use --api URL with --token-file FILE or PINGWARD_TOKEN",
        ))
    }
}

/// Adds the token in the config's data folder, if it is meant for the node at this address.
fn with_admin_token(api: ApiClient, config: &Config, rights: Rights) -> Result<ApiClient, Failure> {
    let file = config.file.display();
    let token = if !is_own_address(&api, config) {
        let address = api.address();
        let token_file = config.data_dir.join("admin.token");
        let hint = if config.role == Role::Super {
            format!(
                "add an operator's token with --token-file FILE; if that address leads to this super, {} is one",
                token_file.display()
            )
        } else {
            "add an operator's token with --token-file FILE, or name a super's config".into()
        };
        Err(Failure::usage(
            format!("{file} is the config of a {}, whose token is not sent to {address}", config.role),
            hint,
        ))
    } else if config.admin_token {
        Secret::from_file(&config.data_dir.join("admin.token"))
    } else {
        Err(Failure::usage(
            format!("{file} has `rest.admin_token = false`, so --api needs an operator's token"),
            "add --token-file FILE, or leave out --api to use the admin socket",
        ))
    };

    match rights {
        Rights::Required => Ok(api.authorized(Some(Token::Always(token?)))),
        Rights::Optional => Ok(api.authorized(token.ok().map(Token::UnlessRefused))),
    }
}

/// Whether the config says that its node is at this address.
fn is_own_address(api: &ApiClient, config: &Config) -> bool {
    let scheme = if config.tls.is_some() { "https" } else { "http" };
    let advertised = config
        .advertise
        .as_ref()
        .map(|at| format!("{scheme}://{}", host_port(&PeerAddress { port: config.rest.port(), ..at.clone() })));
    let mut urls = config.public_url.iter().chain(&advertised);
    api.is_at(config.rest) || urls.any(|url| ApiClient::url(url).is_ok_and(|own| own.address() == api.address()))
}

/// A super of another node's cluster. `is_named` says whether `--config` has named the config.
fn super_of(
    config: &Config,
    is_named: bool,
    token: Option<Token>,
    rights: Rights,
    env: &Environment,
) -> Result<ApiClient, Failure> {
    let file = config.file.display();
    if rights == Rights::Required && token.is_none() {
        return Err(Failure::usage(
            format!("only an operator of the supers can do this, and {file} is the config of a {}", config.role),
            "name a super's config with --config FILE, or add an operator's token with --token-file FILE",
        ));
    }

    match super_url::find(config) {
        // Another machine has chosen this address.
        Ok(url) => Ok(env.client(&url)?.authorized(token.map(Token::only_on_request))),
        Err(failure) if is_named && env.api.is_none() => Err(failure),
        // No super has announced a URL to this node yet.
        Err(_) => env.default_client(token),
    }
}

/// The node of a config on this machine. A token that the user has named is used, because the change log names its
/// holder, and because the socket is closed to other users.
fn own_node(config: &Config, token: Option<Token>, env: &Environment) -> Result<ApiClient, Failure> {
    let is_named = matches!(token, Some(Token::Always(_)));
    if !is_named {
        let is_denied = rustix::fs::access(config.data_dir.join(SOCKET_FILE), Access::WRITE_OK)
            .is_err_and(|error| error == rustix::io::Errno::ACCESS);
        if !is_denied && !may_run_without_socket(config) {
            return Ok(admin_socket(config));
        }
    }

    // `own_port` checks no certificate, so with TLS a token needs an address with the certificate's name.
    if config.tls.is_none() && config.rest.port() != 0 {
        return Ok(own_port(config)?.authorized(token));
    }

    match config.public_url.clone().or_else(|| env.api.clone()) {
        Some(url) => Ok(env.client(&url)?.authorized(token)),
        None if is_named => Err(Failure::usage(
            format!("{} names no URL to which the token could be sent", config.file.display()),
            "add --api URL, or leave out the token to use the admin socket",
        )),
        None => own_port(config),
    }
}

/// A follower also starts if its disk is too full for the socket, or read-only.
fn may_run_without_socket(config: &Config) -> bool {
    if config.role != Role::Follower {
        return false;
    }

    let disk = config.data_dir.ancestors().find_map(|folder| rustix::fs::statvfs(folder.join(".")).ok());
    let is_unwritable = disk.is_some_and(|disk| disk.f_bavail == 0 || disk.f_flag.contains(StatVfsMountFlags::RDONLY));
    is_unwritable && rest::admin_socket::check_unused(&config.data_dir).is_ok()
}

pub(crate) fn admin_socket(config: &Config) -> ApiClient {
    ApiClient::socket(&config.data_dir.join(SOCKET_FILE))
}

/// The REST port of the node that runs on this machine with a config; its admin socket if the port is not fixed.
pub(crate) fn own_port(config: &Config) -> Result<ApiClient, Failure> {
    if config.rest.port() == 0 {
        return Ok(admin_socket(config));
    }

    let address = local_address(config.rest);
    if config.tls.is_some() { ApiClient::own_tls_port(address) } else { ApiClient::url(&address.to_string()) }
}

/// The address at which this machine reaches its own listener. A browser cannot open an address such as 0.0.0.0.
pub(crate) fn local_address(listener: SocketAddr) -> SocketAddr {
    match listener {
        SocketAddr::V4(any) if any.ip().is_unspecified() => (Ipv4Addr::LOCALHOST, any.port()).into(),
        SocketAddr::V6(any) if any.ip().is_unspecified() => (Ipv6Addr::LOCALHOST, any.port()).into(),
        SocketAddr::V4(_) | SocketAddr::V6(_) => listener,
    }
}
