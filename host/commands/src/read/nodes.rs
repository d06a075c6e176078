//! `pingward nodes`: shows the nodes of the network and their states.

mod remove;
mod set;
mod text;

use api::view::{self, NodeState, NodeView, StateFilter, UptimeShare};
use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand};
use kernel::members::labels::LabelFilter;
use kernel::members::list::is_member_name;
use remove::RemoveNodes;
use serde::Deserialize;
use set::SetNode;
use text::{Uptimes, sorted_nodes_text};
pub use text::{node_text, nodes_text};

use crate::block_on;
use crate::client::{ApiClient, decode, query_parameters};
use crate::failure::Failure;
use crate::options::output::Format;
use crate::options::source::{PageOptions, ReadOptions, read_by_name};
use crate::text::{note, print};

/// Show the nodes, or one of them with its strikes and checks
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  pingward nodes
  pingward nodes follower-1
  pingward nodes --state not_up
  pingward nodes --open --standing warned
  pingward nodes --role validator
  pingward nodes --list mirrors --label country=DE
  pingward nodes --sort=-joined_round
  pingward nodes --sort=-down_6h_percent
  pingward nodes set follower-1 --class 2
  pingward nodes remove --absent-for 7d --dry-run"
)]
pub struct Nodes {
    /// The node's key, at least 8 digits of it, or its name
    node: Option<String>,
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
    /// Show only connected nodes, or with --open=false only the others. The default lists connected nodes first
    #[arg(
        long,
        visible_alias = "connected",
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    open: Option<bool>,
    /// Show only nodes in this state; not_up shows all that do not serve
    #[arg(long, value_name = "STATE", value_parser = PossibleValuesParser::new(StateFilter::codes()))]
    state: Option<String>,
    /// Show only nodes with this standing
    #[arg(long, value_name = "STANDING", value_parser = ["good", "warned", "suspended", "banned", "probation"])]
    standing: Option<String>,
    /// Show only nodes with this role
    #[arg(long, value_name = "ROLE", value_parser = config::Role::NAMES)]
    role: Option<String>,
    /// Show only nodes with this display name; several nodes can have the same
    #[arg(long, value_name = "NAME", value_parser = display_name)]
    name: Option<String>,
    /// Show only the nodes of this list, also the dropped ones
    #[arg(long, value_name = "NAME")]
    list: Option<String>,
    /// Show only nodes with this label; if you repeat the option, all must match
    #[arg(long, value_name = "KEY=VALUE")]
    label: Vec<LabelFilter>,
    /// Sort by a field such as name, points, failures_7d or down_6h_percent; with a `-` before it, in reverse
    #[arg(long, value_name = "FIELD", allow_hyphen_values = true, value_parser = sort_field)]
    sort: Option<String>,
    #[command(subcommand)]
    change: Option<NodesChange>,
}

#[derive(Debug, Subcommand)]
enum NodesChange {
    Set(SetNode),
    Remove(RemoveNodes),
}

#[derive(Deserialize)]
struct Days {
    total: Option<UptimeShare>,
}

impl Nodes {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    /// The options that select nodes, as parameters of a query.
    fn filters(&self, state: Option<&str>) -> String {
        let labels = LabelFilter::parameter(&self.label);
        query_parameters(&[
            ("state", &state.map(String::from)),
            ("standing", &self.standing),
            ("role", &self.role),
            ("name", &self.name),
            ("list", &self.list),
            ("label", &labels),
        ])
    }

    async fn execute(mut self) -> Result<(), Failure> {
        match (self.change.take(), self.node.take()) {
            (Some(NodesChange::Set(set)), _) => set.run().await,
            (Some(NodesChange::Remove(remove)), _) => remove.run().await,
            (None, Some(node)) => {
                let (api, node) = self.source.locate(Some(&node)).await?;
                let days = api.read::<Days>(&format!("/v1/nodes/{node}/days")).await;
                let (uptime, failure) = match days {
                    Ok(days) => (days.total, None),
                    // Only members have days, and only at a super of this release.
                    Err(failure) if failure.is_refusal() => (None, None),
                    Err(failure) => (None, Some(failure)),
                };

                self.source.show_from(&api, &format!("/v1/nodes/{node}"), |detail| node_text(detail, uptime)).await?;
                if let Some(failure) = failure {
                    note(&format!("warning: cannot read the node's daily uptime: {}", failure.message));
                }
                Ok(())
            }
            (None, None) => self.list().await,
        }
    }

    /// The nodes that people expect under `down` or `banned`, although they have another state. A dead follower is
    /// soon `banned`, and a banned service that still fails is `down`.
    async fn related_nodes(&self, api: &ApiClient) -> Result<Vec<NodeView>, Failure> {
        let filter = self.state.as_deref().and_then(StateFilter::parse);
        let Some(StateFilter::Is(wanted @ (NodeState::Down | NodeState::Banned))) = filter else {
            return Ok(Vec::new());
        };

        let route = format!("/v1/nodes?limit={}{}", self.page.limit, self.filters(Some(StateFilter::NOT_UP)));
        let Some(view::Nodes { mut nodes, .. }) = api.read_if_offered(&route).await? else { return Ok(Vec::new()) };

        nodes.retain(|node| node.state.state != Some(wanted) && (wanted == NodeState::Down || node.banned));
        nodes.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(nodes)
    }

    async fn list(&self) -> Result<(), Failure> {
        let api = self.source.api()?;
        let filters = self.filters(self.state.as_deref());
        let is_table = self.source.output().output == Format::Table;

        let answer = if is_table { api.read_if_offered::<Uptimes>("/v1/page/uptimes").await } else { Ok(None) };
        let uptimes = answer.as_ref().ok().and_then(Option::as_ref);

        if is_table && self.open.is_none() && self.sort.is_none() && !self.page.has_position() {
            let limit = usize::try_from(self.page.limit).unwrap_or(usize::MAX);
            let (nodes, more) = connected_first(&api, &filters, limit).await?;
            let related = self.related_nodes(&api).await?;

            if !nodes.is_empty() || related.is_empty() {
                print(&sorted_nodes_text(&nodes, uptimes, None))?;
            }
            if !related.is_empty() {
                let table = sorted_nodes_text(&related, uptimes, None);
                print(&format!("Not up, but in another state (--state not_up shows all):\n{table}"))?;
            }

            if let Some(options) = more {
                note(&format!("there are more: add {options}"));
            }
        } else {
            let open = self.open.map(|open| format!("&open={open}")).unwrap_or_default();
            let route = format!("{}{open}{filters}", self.page.route("/v1/nodes")?);
            let sort = self.sort.as_deref();
            let text = |page: &view::Nodes| sorted_nodes_text(&page.nodes, uptimes, sort);
            self.source.show_sorted_from(api, &route, (&self.page, sort), text).await?;
        }

        if let Err(failure) = answer {
            note(&format!("warning: cannot read the uptimes: {}", failure.message));
        }
        Ok(())
    }
}

fn display_name(text: &str) -> Result<String, String> {
    let hint = "a name has at most 32 of a-z, 0-9 and -, or is a host name in lower case";
    if is_member_name(text) { Ok(text.into()) } else { Err(hint.into()) }
}

/// Parses a field to sort by. The node knows which ones are possible.
fn sort_field(text: &str) -> Result<String, String> {
    let is_field =
        !text.is_empty() && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b"-_".contains(&b));
    if is_field { Ok(text.into()) } else { Err("use a field such as `name` or `joined_round`".into()) }
}

/// Lists nodes by name, and connected ones first, because nodes that left long ago must not hide them. Returns at most `limit` nodes. If
/// there are more, also returns the command-line options that continue the list.
async fn connected_first(
    api: &ApiClient,
    filter: &str,
    limit: usize,
) -> Result<(Vec<NodeView>, Option<String>), Failure> {
    let mut nodes: Vec<NodeView> = Vec::new();
    let mut more = None;

    for (open, option) in [(true, "--open"), (false, "--open=false")] {
        let mut after = None;
        while more.is_none() {
            let remaining = limit.saturating_sub(nodes.len());
            let from = after.as_ref().map(|after| format!("&after={after}")).unwrap_or_default();
            // At the limit, request one more node to see whether there are more.
            let route = format!("/v1/nodes?limit={}&open={open}{from}{filter}", remaining.max(1));
            let (answer, sort) = read_by_name(api, &route).await?;
            let page: view::Nodes = decode(&answer)?;

            if remaining == 0 && !page.nodes.is_empty() {
                let from = after.as_ref().map(|after| format!(" --after {after}")).unwrap_or_default();
                more = Some(format!("{option}{sort}{from}"));
                break;
            }

            nodes.extend(page.nodes);
            match page.links.next {
                Some(next) => after = Some(next),
                None => break,
            }
        }
    }
    Ok((nodes, more))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_are_escaped_for_the_query() {
        #[derive(clap::Parser)]
        struct Line {
            #[command(flatten)]
            nodes: Nodes,
        }
        let words = ["nodes", "--name", "a.org", "--list", "m", "--label", "Country=DE", "--label", "host=A & B"];
        let line = <Line as clap::Parser>::parse_from(words);
        assert_eq!(line.nodes.filters(None), "&name=a.org&list=m&label=country%3DDE%3Bhost%3DA%20%26%20B");
    }
}
