//! Options of commands that read: the read level, and the page of a list.

use api::view::HistoryLinks;
use clap::{Args, ValueEnum};
use futures_util::future::BoxFuture;
use kernel::NodeId;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::connection::{ConnectionOptions, HEADING};
use super::output::{Format, OutputOptions, print_list_notes};
use super::resolve;
use crate::client::{ApiClient, decode, is_bad_request};
use crate::failure::Failure;
use crate::text::note;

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
    pub connection: ConnectionOptions,
    /// How fresh the answer must be; the default is `linearizable`
    #[arg(long, value_enum, value_name = "LEVEL", help_heading = HEADING)]
    read: Option<ReadLevel>,
}

impl ReadOptions {
    /// [`ConnectionOptions::api`] with the read level.
    pub fn api(&self) -> Result<ApiClient, Failure> {
        Ok(self.with_level(self.connection.api()?))
    }

    /// Adds the read level to a client.
    pub fn with_level(&self, api: ApiClient) -> ApiClient {
        api.with_read_level(self.read.map(ReadLevel::name))
    }

    /// [`ConnectionOptions::locate`] with the read level.
    pub fn locate<'a>(&'a self, node: Option<&'a str>) -> BoxFuture<'a, Result<(ApiClient, NodeId), Failure>> {
        Box::pin(async move {
            let Some(node) = node else {
                return self.connection.locate(None).await.map(|(api, node)| (self.with_level(api), node));
            };
            let api = self.api()?;
            let node = resolve::node(&api, node).await?;
            Ok((api, node))
        })
    }

    /// The named node, or else the key of the follower of the config; for commands that list all nodes without one.
    /// In a node's folder, later reads go to its cluster.
    pub fn named_or_own(&mut self, node: Option<String>) -> Result<Option<String>, Failure> {
        self.use_own_folder();
        if node.is_some() { Ok(node) } else { Ok(self.connection.own_node()?.map(|node| node.to_string())) }
    }

    /// Asks the node of `./node.toml` if no address is given.
    pub fn use_own_folder(&mut self) {
        self.connection = self.connection.or_own_folder();
    }

    /// The read level as a parameter of a query; empty for the node's default.
    pub fn parameter(&self) -> String {
        self.read.map(|level| format!("&read={}", level.name())).unwrap_or_default()
    }

    pub const fn output(&self) -> OutputOptions {
        self.connection.output
    }

    /// Reads a route and prints it.
    pub async fn show<T: DeserializeOwned>(
        &self,
        route: &str,
        table: impl FnOnce(&T) -> String,
    ) -> Result<(), Failure> {
        self.show_from(&self.api()?, route, table).await
    }

    /// Like [`Self::show`], with a client that the command has already.
    pub async fn show_from<T: DeserializeOwned>(
        &self,
        api: &ApiClient,
        route: &str,
        table: impl FnOnce(&T) -> String,
    ) -> Result<(), Failure> {
        let answer = api.get(route).await?;
        self.output().show(&answer, table)?;
        if self.output().output == Format::Table {
            // The links of every list have these names, and all of them are optional.
            print_list_notes(&decode(&answer)?);
        }
        Ok(())
    }

    /// Shows a page of a list that has `--sort`. Without that option and a position, a table is sorted by name.
    pub async fn show_sorted<T: DeserializeOwned>(
        &self,
        route: &str,
        (page, sort): (&PageOptions, Option<&str>),
        table: impl FnOnce(&T) -> String,
    ) -> Result<(), Failure> {
        self.show_sorted_from(self.api()?, route, (page, sort), table).await
    }

    /// Like [`Self::show_sorted`], with a client that the command has already.
    pub async fn show_sorted_from<T: DeserializeOwned>(
        &self,
        api: ApiClient,
        route: &str,
        (page, sort): (&PageOptions, Option<&str>),
        table: impl FnOnce(&T) -> String,
    ) -> Result<(), Failure> {
        if sort.is_some() || page.has_position() || self.output().output == Format::Json {
            let sort = sort.map(|sort| format!("&sort={sort}")).unwrap_or_default();
            return self.show_from(&api, &format!("{route}{sort}"), table).await;
        }

        let (answer, option) = read_by_name(&api, route).await?;
        self.output().show(&answer, table)?;
        if let Some(next) = decode::<HistoryLinks>(&answer)?.next {
            note(&format!("there is more: add{option} --after {next}"));
        }
        Ok(())
    }
}

/// Reads a list sorted by name, or unsorted from an older super. Also returns the option that continues in this order.
pub(crate) async fn read_by_name(api: &ApiClient, route: &str) -> Result<(Value, &'static str), Failure> {
    match api.get(&format!("{route}&sort=name")).await {
        Err(failure) if is_bad_request(&failure) => Ok((api.get(route).await?, "")),
        answer => Ok((answer?, " --sort name")),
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
    /// Whether this is not the first page.
    pub const fn has_position(&self) -> bool {
        self.after.is_some() || self.before.is_some()
    }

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
