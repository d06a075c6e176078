//! The options with which a command reaches a super as its operator: the admin socket, or a token.

use std::path::PathBuf;

use clap::Args;
use config;
use http::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::output::OutputOptions;
use super::token::{self, check_variable, read_token};
use crate::client::{ApiClient, DEFAULT_URL};
use crate::failure::Failure;

/// The options to reach a super as its operator.
#[derive(Clone, Debug, Args)]
pub struct AdminOptions {
    /// The node's config file, which locates its admin socket
    #[arg(long, value_name = "FILE", default_value = "node.toml")]
    config: PathBuf,
    /// Connect to --api with the token in this file; PINGWARD_TOKEN can hold the token itself
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// URL of the node's API, used with a token; the default is http://127.0.0.1:8080
    #[arg(long, value_name = "URL")]
    api: Option<String>,
    #[command(flatten)]
    pub output: OutputOptions,
}

impl AdminOptions {
    /// Creates the options for a command whose `--config` is not the super's config file.
    pub const fn new(config: PathBuf, token_file: Option<PathBuf>, api: Option<String>, output: OutputOptions) -> Self {
        Self { config, token_file, api, output }
    }

    /// The client for the operator. Options take precedence over the environment, and a token over the socket, because
    /// a token is only needed on another machine or for another user.
    pub fn client(&self) -> Result<ApiClient, Failure> {
        self.client_with(token::variable())
    }

    /// The operator's client if there is a config file, a token file or PINGWARD_TOKEN; otherwise a client without a
    /// token.
    pub fn client_or_anonymous(&self) -> Result<ApiClient, Failure> {
        if self.token_file.is_some() || token::variable().is_some() || self.config.exists() {
            self.client()
        } else {
            self.reader()
        }
    }

    /// A client for reads and signed requests: see [`token::reader`].
    pub fn reader(&self) -> Result<ApiClient, Failure> {
        token::reader(self.api.as_deref().unwrap_or(DEFAULT_URL), self.token_file.as_deref())
    }

    fn client_with(&self, variable: Option<String>) -> Result<ApiClient, Failure> {
        let over_tcp =
            |token: String| Ok(ApiClient::url(self.api.as_deref().unwrap_or(DEFAULT_URL))?.with_token(token));
        if let Some(file) = &self.token_file {
            return over_tcp(read_token(file)?);
        }
        if let Some(token) = variable {
            return over_tcp(check_variable(&token)?);
        }
        if !self.config.exists() {
            let message = format!(
                "{} does not exist, and there is no token: this command needs one of them",
                self.config.display()
            );
            return Err(Failure::usage(
                message,
                "name the super's config with --config FILE, or use --api URL with --token-file FILE or PINGWARD_TOKEN",
            ));
        }
        let config = config::load(&self.config, &config::environment())?;
        match self.api {
            Some(_) if !config.admin_token => Err(Failure::usage(
                format!("{} has `rest.admin_token = false`, so --api needs an operator's token", self.config.display()),
                "add --token-file FILE, or leave out --api to use the admin socket",
            )),
            // Use the token in the config's data folder, with the address in --api.
            Some(_) => over_tcp(read_token(&config.data_dir.join("admin.token"))?),
            None => Ok(ApiClient::socket(&config.data_dir.join("admin.sock"))),
        }
    }

    /// Sends a decision and prints its result.
    pub async fn send_change<T: DeserializeOwned>(
        &self,
        api: &ApiClient,
        (method, route): (Method, &str),
        body: &impl Serialize,
        message: impl FnOnce(&T) -> String,
    ) -> Result<(), Failure> {
        let answer = api.send(method, route, body).await?;
        self.output.show(&answer, |answer| format!("{}\n", message(answer)))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn admin(dir: &Path) -> AdminOptions {
        let output = OutputOptions { output: super::super::output::Format::Table };
        AdminOptions { config: dir.join("node.toml"), token_file: None, api: None, output }
    }

    #[test]
    fn the_operators_client_uses_token_file_variable_or_config() {
        let dir = tempfile::tempdir().unwrap();
        let none = admin(dir.path()).client_with(None).unwrap_err();
        assert!(none.is_usage_error && none.to_string().contains("--token-file"), "{none}");
        let by_variable = admin(dir.path()).client_with(Some("secret".into())).unwrap();
        assert_eq!(by_variable.address(), DEFAULT_URL);
        std::fs::write(dir.path().join("t"), " secret\n").unwrap();
        let with_file = AdminOptions {
            token_file: Some(dir.path().join("t")),
            api: Some("127.0.0.1:9".into()),
            ..admin(dir.path())
        };
        assert_eq!(with_file.client_with(None).unwrap().address(), "http://127.0.0.1:9");
        std::fs::write(dir.path().join("node.toml"), "[node]\nrole = \"super\"\ndata_dir = \"d\"\n").unwrap();
        let by_config = admin(dir.path()).client_with(None).unwrap();
        assert_eq!(by_config.address(), dir.path().join("d/admin.sock").display().to_string());
    }

    #[test]
    fn an_invalid_token_is_reported_with_its_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("t");
        assert!(read_token(&file).unwrap_err().message.starts_with("the token cannot be read"));
        for (text, message) in [("", "the token is empty"), ("a b", "the token has invalid characters")] {
            std::fs::write(&file, text).unwrap();
            let failure = read_token(&file).unwrap_err();
            assert_eq!((failure.message.as_str(), failure.location), (message, Some(file.display().to_string())));
        }
    }
}
