//! The nodes that a command about bans or maintenance changes, and the preview of that change.

use std::collections::BTreeSet;

use api::members::NodeView;
use api::op;
use api::standing::{BanView, MoveView};
use api::typed::Typed;
use clap::Args;
use commands::client::pages::List;
use commands::client::{ApiClient, query_parameters};
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::output::OutputOptions;
use commands::options::resolve;
use commands::text::{Columns, field, name_or_key, pluralize, short, time};
use kernel::NodeId;
use kernel::base::limits::SELECTED_NODES;
use kernel::model::members::LabelFilter;

/// Number of nodes that a preview names.
const PREVIEWED_NODES: usize = 10;
/// The order of a preview.
const STANDINGS: [&str; 5] = ["banned", "suspended", "warned", "probation", "good"];

#[derive(Debug, Args)]
pub(crate) struct Selection {
    /// The nodes: each one's key, at least 8 digits of it, or its name
    #[arg(value_name = "NODE", required_unless_present_any = ["label", "list"], conflicts_with_all = ["label", "list"])]
    nodes: Vec<String>,
    /// Select all nodes of this list; with --label, only those that have the label
    #[arg(long, value_name = "NAME")]
    list: Option<String>,
    /// Select all nodes with this label, as `pingward nodes` does; if you repeat the option, all must match
    #[arg(long, value_name = "KEY=VALUE")]
    label: Vec<LabelFilter>,
    /// Show what would change, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmOptions,
}

/// What a command does to the bans of the nodes. A preview warns before it replaces those by operators.
#[derive(Clone, Copy)]
pub(crate) enum Bans {
    Change,
    Stay,
}

/// The selected nodes, as the fields of a request.
#[derive(Default)]
pub(crate) struct Keys {
    pub node: Option<Typed<NodeId>>,
    pub nodes: Option<Vec<Typed<NodeId>>>,
}

impl Selection {
    /// The name as it was typed, if the selection is one named node.
    pub(crate) fn only_name(&self) -> Option<&str> {
        if let [name] = self.nodes.as_slice() { Some(name) } else { None }
    }

    /// Finds the nodes. Unless one node is named, it shows them, and asks the question about their number.
    pub(crate) async fn confirm(
        &self,
        api: &ApiClient,
        output: OutputOptions,
        bans: Bans,
        question: impl FnOnce(&str) -> String,
    ) -> Result<Keys, Failure> {
        if let Some(name) = self.only_name() {
            return Ok(Keys { node: Some(resolve::node(api, name).await?.into()), nodes: None });
        }

        let nodes = self.find(api).await?;
        let by_operators = match bans {
            Bans::Change => bans_by_operators(api, &nodes).await?,
            Bans::Stay => Vec::new(),
        };
        let preview = preview_text(&nodes) + &operators_text(&by_operators);
        if self.dry_run {
            output.explain(&preview)?;
        } else {
            self.confirm.preview(output, &preview)?;
            let question = question(&pluralize(&nodes.len(), "node", "nodes"));
            let warning = if by_operators.is_empty() { "" } else { "This replaces the bans by an operator. " };
            self.confirm.ask(&format!("{warning}{question}"))?;
        }

        // The request names the nodes of the preview, so a node that gets the label meanwhile is not changed.
        Ok(Keys { node: None, nodes: Some(nodes.into_iter().map(|node| node.node).collect()) })
    }

    async fn find(&self, api: &ApiClient) -> Result<Vec<NodeView>, Failure> {
        let label = LabelFilter::parameter(&self.label);
        let nodes = if label.is_some() || self.list.is_some() {
            let list =
                List::new(api, op::Nodes, "nodes").with(&query_parameters(&[("label", &label), ("list", &self.list)]));
            list.read_all::<NodeView>().await?.0
        } else {
            resolve::nodes(api, &self.nodes).await?
        };

        if nodes.is_empty() {
            let labels = self.label.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ");
            let message = match &self.list {
                None => format!("no node has the label {labels}"),
                Some(list) if labels.is_empty() => format!("no node is on the list {}", field(list)),
                Some(list) => format!("no node of the list {} has the label {labels}", field(list)),
            };
            return Err(Failure::new(message, "`pingward nodes NODE` shows the list and the labels of a node"));
        }
        if nodes.len() > SELECTED_NODES {
            let message =
                format!("{} nodes are selected, and one command changes at most {SELECTED_NODES}", nodes.len());
            return Err(Failure::new(message, "select fewer nodes, for example with another --label"));
        }
        Ok(nodes)
    }
}

/// The bans in force that an operator gave to these nodes. Only history knows who decided a ban.
async fn bans_by_operators(api: &ApiClient, nodes: &[NodeView]) -> Result<Vec<MoveView>, Failure> {
    let mut sought: BTreeSet<&str> = nodes.iter().filter(|node| node.banned).map(|node| node.node.as_str()).collect();
    let mut found = Vec::new();
    if sought.is_empty() {
        return Ok(found);
    }

    let take = |ban: BanView| {
        if sought.remove(ban.began.node.as_str()) && ban.began.policy.is_none() {
            found.push(ban.began);
        }
        !sought.is_empty()
    };
    List::new(api, op::Bans, "bans").read_back_while(take).await?;
    Ok(found)
}

/// A change for a whole group would otherwise end or shorten these bans unnoticed.
fn operators_text(bans: &[MoveView]) -> String {
    if bans.is_empty() {
        return String::new();
    }

    let line = |ban: &MoveView| {
        let name = name_or_key(ban.name.as_ref(), &ban.node);
        format!("  {name} until {}: {}\n", time(ban.until_ms), field(&ban.reason))
    };
    let lines: String = bans.iter().take(PREVIEWED_NODES).map(line).collect();
    format!("an operator banned {} of them:\n{lines}{}", bans.len(), more_line(bans.len()))
}

fn more_line(count: usize) -> String {
    match count.saturating_sub(PREVIEWED_NODES) {
        0 => String::new(),
        more => format!("and {more} more\n"),
    }
}

/// The standing by which `nodes --standing` selects a node; `None` if it is no member.
fn standing(node: &NodeView) -> Option<&str> {
    match (node.ban_ended, node.banned) {
        (true, _) => Some("probation"),
        (false, true) => Some("banned"),
        (false, false) => node.standing.as_deref(),
    }
}

/// The first nodes, those with the worst standing first, and the number of all nodes in each standing.
fn preview_text(nodes: &[NodeView]) -> String {
    let mut sorted = api::text::by_name(nodes, |node| node.name.as_deref());
    sorted.sort_by_key(|node| STANDINGS.iter().position(|it| standing(node) == Some(*it)));

    let mut columns = Columns::new(&["name", "key", "standing"]);
    for node in sorted.iter().take(PREVIEWED_NODES) {
        columns.row([field(&node.name), short(&node.node), field(&standing(node).map(String::from))]);
    }
    let more = more_line(nodes.len());

    let count_text = |name: &str| {
        let count = nodes.iter().filter(|node| standing(node) == Some(name)).count();
        (count > 0).then(|| format!("{count} {name}"))
    };
    let counts: Vec<String> = STANDINGS.into_iter().filter_map(count_text).collect();
    format!("{}{more}{}: {}\n", columns.text(""), pluralize(&nodes.len(), "node", "nodes"), counts.join(", "))
}

#[cfg(test)]
mod tests {
    use kernel::Standing;

    use super::*;

    #[test]
    fn a_preview_is_short_and_ends_with_the_number_in_each_standing() {
        // A listed member serves its ban as a suspension.
        let node = |number: usize| NodeView {
            node: format!("{number:08}").into(),
            name: Some(format!("m{number}")),
            standing: Some(if number < 20 { Standing::Good } else { Standing::Suspended }.into()),
            banned: number >= 20,
            ..NodeView::default()
        };
        let text = preview_text(&(0..500).map(node).collect::<Vec<_>>());

        assert_eq!(text.lines().count(), PREVIEWED_NODES + 3);
        assert!(text.lines().skip(1).take(PREVIEWED_NODES).all(|line| line.ends_with("banned")), "{text}");
        assert!(text.ends_with("and 490 more\n500 nodes: 480 banned, 20 good\n"), "{text}");
    }
}
