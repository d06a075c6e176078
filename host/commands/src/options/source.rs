//! Options of commands that read: the node, the read level, and the page of a list.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use serde::de::DeserializeOwned;

use super::output::{Format, OutputOptions, print_list_notes};
use super::token;
use crate::client::{ApiClient, DEFAULT_URL, decode};
use crate::failure::Failure;

/// The node to read from.
#[derive(Clone, Debug, Args)]
pub struct ApiOptions {
    /// URL of the node's REST API
    #[arg(long, value_name = "URL", default_value = DEFAULT_URL, env = "PINGWARD_API")]
    pub api: String,
    /// File with an operator's token, for a node whose reads are private; PINGWARD_TOKEN can hold the token itself
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    #[command(flatten)]
    pub output: OutputOptions,
}

impl ApiOptions {
    /// The client for this node.
    pub fn api(&self) -> Result<ApiClient, Failure> {
        token::reader(&self.api, self.token_file.as_deref())
    }
}

/// How fresh a read must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ReadLevel {
    /// Read this super's own copy, which may be stale; works without a leader
    Local,
    /// Never older than an earlier answer; needs a leader
    Linearizable,
}

impl ReadLevel {
    /// The API's word for this level.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Local => "local",
            Self::Linearizable => "linearizable",
        }
    }
}

/// The node to read cluster state from, and the read level.
#[derive(Clone, Debug, Args)]
pub struct ReadOptions {
    #[command(flatten)]
    from: ApiOptions,
    /// How fresh the answer must be; the default is `linearizable`
    #[arg(long, value_enum, value_name = "LEVEL")]
    read: Option<ReadLevel>,
}

impl ReadOptions {
    /// The client for this node.
    pub fn api(&self) -> Result<ApiClient, Failure> {
        Ok(self.from.api()?.with_read_level(self.read.map(ReadLevel::name)))
    }

    /// The read level as a parameter of a query; empty for the node's default.
    pub fn parameter(&self) -> String {
        self.read.map(|level| format!("&read={}", level.name())).unwrap_or_default()
    }

    pub const fn output(&self) -> OutputOptions {
        self.from.output
    }

    /// Reads a route and prints it.
    pub async fn show<T: DeserializeOwned>(
        &self,
        route: &str,
        table: impl FnOnce(&T) -> String,
    ) -> Result<(), Failure> {
        let answer = self.api()?.get(route).await?;
        self.output().show(&answer, table)?;
        if self.output().output == Format::Table {
            // The links of every list have these names, and all of them are optional.
            print_list_notes(&decode(&answer)?);
        }
        Ok(())
    }
}

/// The page of a list.
#[derive(Clone, Debug, Args)]
pub struct PageOptions {
    /// Show at most N entries
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub limit: u32,
    /// Start after this entry: the `next` value of the previous page
    #[arg(long, value_name = "NEXT")]
    pub after: Option<String>,
    /// Show the entries before this one: the `previous` value of the page that follows
    #[arg(long, value_name = "PREVIOUS", conflicts_with = "after")]
    pub before: Option<String>,
}

impl PageOptions {
    /// A list's route with the query of this page.
    pub fn route(&self, route: &str) -> Result<String, Failure> {
        let mut route = format!("{route}?limit={}", self.limit);
        for (name, position, link) in [("after", &self.after, "next"), ("before", &self.before, "previous")] {
            let Some(position) = position else { continue };
            if position.is_empty() || !position.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_:.".contains(&b)) {
                return Err(Failure::usage(
                    format!("--{name} {position} is not a position in a list"),
                    format!("use the `{link}` value of another page"),
                ));
            }
            route.push_str(&format!("&{name}={position}"));
        }
        Ok(route)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_starts_after_the_end_of_the_previous_one() {
        let page = |after: &str| PageOptions { limit: 5, after: Some(after.into()), before: None }.route("/v1/nodes");
        assert_eq!(page("ab-1").unwrap(), "/v1/nodes?limit=5&after=ab-1");
        let before = PageOptions { limit: 5, after: None, before: Some("7-0".into()) };
        assert_eq!(before.route("/v1/changes").unwrap(), "/v1/changes?limit=5&before=7-0");
        for after in ["", "a&b", "a b", "ü"] {
            assert!(page(after).unwrap_err().is_usage_error, "{after}");
        }
    }
}
