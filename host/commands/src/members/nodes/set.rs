//! `pingward nodes set`: changes what an operator has assigned to a node.

mod file;
mod table;

use std::collections::BTreeMap;

use api::change::{Changed, Reason};
use api::checks::EndpointBody;
use api::members::{ClassBody, LabelsBody};
use api::op;
use clap::{ArgGroup, Args};
use kernel::NodeId;
use kernel::base::plain;
use kernel::model::checks::{Endpoint, ServiceError};
use kernel::model::members::LabelFilter;
use kernel::model::members::labels::Labels;
use serde::de::IgnoredAny;

use self::table::TableOptions;
use crate::failure::Failure;
use crate::options::connection::ConnectionOptions;
use crate::options::publicity::PublicityOptions;
use crate::options::resolve;
use crate::options::values::{reason, server_name};

pub use self::file::LabelFile;

/// Set a node's class or labels, or approve the endpoint of its service
///
/// The class is a number that policies can use. Supers check a service at the address from which its follower connects.
/// An approved endpoint replaces that address and the service that the follower declares, so first make sure that it
/// belongs to the node's owner.
///
/// Labels are public, and filter the pool and the list of nodes. They override those of the node's list.
///
/// --from sets the labels of many nodes in one decision, for example the bytes that each has served. The command shows
/// the changes, and asks first. It takes the columns that --labels names, that a node has as a label, or that an active
/// policy reads. If it leaves out a column or a row, the exit code is 1. An unreadable number in a label that a policy
/// reads stops the whole file.
#[derive(Debug, Args)]
#[command(
    group = ArgGroup::new("change").required(true).multiple(true),
    mut_arg("declare_public", |option| option.conflicts_with_all(["class", "labels", "removed_labels", "from"])),
    after_help = "Examples:
  pingward nodes set follower-1 --class 2 --reason \"new hardware\"
  pingward nodes set follower-1 --label country=DE --label weight=10
  pingward nodes set follower-1 --remove-label weight
  pingward nodes set follower-1 --endpoint https://mirror.example.org/debian
  pingward nodes set follower-1 --endpoint none
  pingward nodes set --from work.csv --labels bytes,stake --remove-others --yes

Example of a CSV file:
  node,bytes,stake
  follower-1,6000000000,1000
  8a88e3dd,2000000000,"
)]
pub struct SetNode {
    /// The node's key, at least 8 digits of it, or its name
    #[arg(required_unless_present = "from")]
    node: Option<String>,
    /// The new class
    #[arg(long, value_name = "N", group = "change", conflicts_with = "endpoint")]
    class: Option<u32>,
    /// Where supers check the node's service: a URL, or HOST:PORT[/PATH] for the check's own scheme; `none` withdraws the approval
    #[arg(long, value_name = "URL", group = "change", value_parser = approval)]
    endpoint: Option<Approval>,
    /// DNS name for the header Host and for TLS; the default is the endpoint's host
    #[arg(long, value_name = "NAME", conflicts_with_all = ["class", "labels", "removed_labels"], value_parser = server_name)]
    endpoint_name: Option<String>,
    #[command(flatten)]
    publicity: PublicityOptions,
    /// Set a label, whose value may be a list with commas; repeatable
    #[arg(long = "label", value_name = "KEY=VALUE", group = "change", conflicts_with_all = ["class", "endpoint"], value_parser = label)]
    labels: Vec<(String, String)>,
    /// Remove a label that was set with --label; repeatable
    #[arg(long = "remove-label", value_name = "KEY", group = "change", conflicts_with_all = ["class", "endpoint"])]
    removed_labels: Vec<String>,
    #[command(flatten)]
    table: TableOptions,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason, default_value = "set by hand")]
    reason: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

#[derive(Clone, Debug)]
enum Approval {
    Of(Endpoint),
    Withdrawn,
}

fn approval(text: &str) -> Result<Approval, ServiceError> {
    if text == "none" { Ok(Approval::Withdrawn) } else { Endpoint::parse(text.trim(), "").map(Approval::Of) }
}

fn label(text: &str) -> Result<(String, String), String> {
    if text.split_once('=').is_some_and(|(_, value)| value.trim().is_empty()) {
        return Err("the value is missing; to remove a label, use --remove-label KEY".into());
    }
    let checked = |LabelFilter { key, value }| Labels::new([(&key, &value)]).map(|_| (key, value));
    text.parse().and_then(checked).map_err(|error| error.to_string())
}

/// The new value of each key; `None` removes the label.
fn label_changes(
    set: Vec<(String, String)>,
    removed: Vec<String>,
) -> Result<BTreeMap<String, Option<String>>, Failure> {
    let set = set.into_iter().map(|(key, value)| (key, Some(value)));
    let mut changes = BTreeMap::new();
    for (key, value) in set.chain(removed.into_iter().map(|key| (key, None))) {
        if changes.insert(key.clone(), value).is_some() {
            let hint = format!("name it once; for several values, write --label {key}=A,B");
            return Err(Failure::usage(format!("the label `{key}` is named twice"), hint));
        }
    }
    Ok(changes)
}

fn labels_message(node: NodeId, answer: &Changed) -> String {
    let mut lines: Vec<String> = answer.notes.iter().map(|note| format!("note: {}", plain::line(note))).collect();
    lines.push(match answer.changed {
        0 => "nothing changed: the labels are set like that already; those of a list change with its file".into(),
        _ => format!("changed the labels of {node}"),
    });
    lines.join("\n")
}

impl SetNode {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let Self { node, class, endpoint, endpoint_name, publicity, labels, removed_labels, table, reason, connection } =
            self;
        if let Some(file) = &table.from {
            return table.run(LabelFile::read(file)?, reason, &connection).await;
        }

        let node = node.unwrap_or_default();
        let labels = label_changes(labels, removed_labels)?;
        if endpoint_name.is_some() && matches!(endpoint, Some(Approval::Withdrawn)) {
            return Err(Failure::usage("--endpoint none takes no --endpoint-name", "leave it out"));
        }

        let api = connection.operator_api()?;
        let node = resolve::node(&api, &node).await?;
        if !labels.is_empty() {
            let call = op::SetLabels(node);
            let message = |answer: &Changed| labels_message(node, answer);
            return connection.send_change(&api, call, &LabelsBody { labels, reason }, message).await;
        }

        let (sent, done) = match (endpoint, class) {
            (Some(Approval::Of(endpoint)), _) => {
                let body = EndpointBody {
                    endpoint: endpoint.to_string(),
                    server_name: endpoint_name,
                    declare_public: publicity.declare_public,
                    reason,
                };
                (api.send(op::ApproveEndpoint(node), &body), format!("has the endpoint {endpoint}"))
            }
            (Some(Approval::Withdrawn), _) => {
                (api.send(op::WithdrawEndpoint(node), &Reason { reason }), "has no approved endpoint".into())
            }
            (None, Some(class)) => {
                (api.send(op::SetClass(node), &ClassBody { class, reason }), format!("has class {class}"))
            }
            (None, None) => return Err(Failure::usage("nothing to set", "add --class, --label or --endpoint")),
        };
        connection.output.show(&sent.await?, |_: &IgnoredAny| format!("{node} {done}\n"))
    }
}
