//! `pingward nodes`: shows the nodes of the network and their states.

mod remove;
mod set;
mod text;

use api::members::{NodeState, NodeView, StateFilter, UptimeShare};
use api::op;
use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand};
use kernel::model::members::LabelFilter;
use kernel::model::members::list::is_member_name;
use serde::Deserialize;

use crate::block_on;
use crate::client::pages::List;
use crate::client::{ApiClient, decode, key_batches, query_parameters};
use crate::failure::Failure;
use crate::options::output::Format;
use crate::options::pages::{Listing, PageOptions};
use crate::options::source::ReadOptions;
use crate::text::{note, print_part};
use remove::RemoveNodes;
use set::SetNode;
use text::{Uptimes, sorted_nodes_text};

pub use set::LabelFile;
pub use text::{node_text, nodes_text};

/// A table with more nodes than one can count at a glance ends with their number.
const COUNTABLE_NODES: usize = 20;
/// A longer table reads all uptimes with one request, instead of naming its nodes in many.
const NAMED_UPTIMES: usize = 1_000;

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
  pingward nodes --name '*.example.org'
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
    /// Show only nodes in this state; not_up shows all that do not serve, idle all that serve without traffic, and banned all whose ban is in force
    #[arg(long, value_name = "STATE", value_parser = PossibleValuesParser::new(StateFilter::codes()))]
    state: Option<String>,
    /// Show only nodes with this standing
    #[arg(long, value_name = "STANDING", value_parser = ["good", "warned", "suspended", "banned", "probation"])]
    standing: Option<String>,
    /// Show only nodes with this role
    #[arg(long, value_name = "ROLE", value_parser = config::Role::NAMES)]
    role: Option<String>,
    /// Show only nodes with this display name; a `*` at its start or end stands for any text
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
    Set(Box<SetNode>),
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
    fn filters(&self) -> String {
        let labels = LabelFilter::parameter(&self.label);
        query_parameters(&[
            ("open", &self.open.map(|open| open.to_string())),
            ("state", &self.state),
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
                let days = api.read_part::<Days, _>(op::NodeDays(node)).await;
                let (uptime, failure) = match days {
                    Ok(days) => (days.total, None),
                    // Only members have days.
                    Err(failure) if failure.is_refusal() => (None, None),
                    Err(failure) => (None, Some(failure)),
                };

                self.source.show_from(&api, op::Node(node), |detail| node_text(detail, uptime)).await?;
                if let Some(failure) = failure {
                    note(&format!("warning: cannot read the node's daily uptime: {}", failure.message));
                }
                Ok(())
            }
            (None, None) => self.list().await,
        }
    }

    async fn list(&self) -> Result<(), Failure> {
        let api = self.source.api()?;
        let output = self.source.output();

        // Nodes that left long ago must not hide the connected ones.
        let order = if self.open.is_some() { "name" } else { "connected_first" };
        let sort = self.sort.as_deref();
        let listing =
            Listing::new(List::new(&api, op::Nodes, "nodes").with(&self.filters()), output).sorted(sort, order);
        if output.output == Format::Json {
            return self.page.show(listing, |page: &api::members::Nodes| nodes_text(&page.nodes)).await.map(drop);
        }

        let (nodes, shown) = self.page.read_rows::<NodeView>(listing).await?;
        let answer = read_uptimes(&api, &nodes).await;
        print_part(&sorted_nodes_text(&nodes, answer.as_ref().ok().and_then(Option::as_ref), sort))?;
        shown.print_notes();

        if shown.is_whole() && shown.count > COUNTABLE_NODES {
            note(&format!("{} nodes", shown.count));
        }
        if shown.count == 0
            && let Some(name) = self.name.as_ref().filter(|name| !name.contains('*'))
        {
            note(&format!("to find a part of a name, use `--name '*{name}*'`"));
        }

        // A dead follower is soon `banned`, so this state alone can look like good news.
        if self.state.as_deref().and_then(StateFilter::parse) == Some(StateFilter::Is(NodeState::Down)) {
            note("nodes that are banned or absent have other states; `--state not_up` shows all that do not serve");
        }
        if let Err(failure) = answer {
            note(&format!("warning: cannot read the uptimes: {}", failure.message));
        }
        Ok(())
    }
}

/// The uptimes of the nodes in a table; `None` if the node offers none to this client.
async fn read_uptimes(api: &ApiClient, nodes: &[NodeView]) -> Result<Option<Uptimes>, Failure> {
    if nodes.len() > NAMED_UPTIMES {
        return api.read_if_offered(op::PageUptimes).await;
    }

    let batches = key_batches(nodes, |node| node.node.to_string());
    let mut all = Uptimes::default();
    for (_, keys) in batches {
        match api.get(op::PageUptimes.with(&keys)).await {
            Err(failure) if failure.is_refusal() => return Ok(None),
            answer => all.uptimes.extend(decode::<Uptimes>(&answer?)?.uptimes),
        }
    }
    Ok(Some(all))
}

fn display_name(text: &str) -> Result<String, String> {
    let part = text.trim_matches('*');
    let is_in_names = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-.".contains(&byte);
    let is_pattern = part != text && part.bytes().all(is_in_names);

    let hint = "a name has at most 32 of a-z, 0-9 and -, or is a host name in lower case; a `*` can begin or end it";
    if is_pattern || is_member_name(text) { Ok(text.into()) } else { Err(hint.into()) }
}

/// Parses a field to sort by. The node knows which ones are possible.
fn sort_field(text: &str) -> Result<String, String> {
    let is_field =
        !text.is_empty() && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b"-_".contains(&b));
    if is_field { Ok(text.into()) } else { Err("use a field such as `name` or `joined_round`".into()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_can_begin_or_end_with_a_wildcard() {
        assert!(["home-1", "home-*", "*.org", "*07*"].iter().all(|text| display_name(text).is_ok()));
        assert!(["a*b", "*A*", "a b*"].iter().all(|text| display_name(text).is_err()));
    }

    #[test]
    fn filters_are_escaped_for_the_query() {
        #[derive(clap::Parser)]
        struct Line {
            #[command(flatten)]
            nodes: Nodes,
        }
        let words = ["nodes", "--name", "a.org", "--list", "m", "--label", "Country=DE", "--label", "host=A & B"];
        let line = <Line as clap::Parser>::parse_from(words);
        assert_eq!(line.nodes.filters(), "&name=a.org&list=m&label=country%3DDE%3Bhost%3DA%20%26%20B");
    }
}
