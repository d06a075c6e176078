//! `objections`: shows objections, and lets the operator answer them.

use api::request::ObjectionAnswerBody;
use api::view::{self, NodeDetail, ObjectionView};
use clap::{Args, Subcommand};
use http::Method;
use serde_json::Value;

use crate::block_on;
use crate::client::{decode, printable};
use crate::failure::Failure;
use crate::options::admin::AdminOptions;
use crate::options::resolve;
use crate::options::source::{PageOptions, ReadOptions};
use crate::text::{Columns, field, pairs, short, time};

/// Show objections to bans and their answers; accept or reject one as the operator
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  pingward objections --open
  pingward objections follower-1
  pingward objections accept follower-1 --reason \"our uplink was down\" --config super-1/node.toml"
)]
pub struct Objections {
    /// Show this node's objection with its answer: its key, at least 8 digits of it, or its name
    node: Option<String>,
    /// Show only objections without an answer
    #[arg(long, conflicts_with = "node")]
    open: bool,
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
    #[command(subcommand)]
    decision: Option<Decision>,
}

#[derive(Debug, Subcommand)]
enum Decision {
    /// Accept a node's objection, and restore the node to good standing
    Accept(Answer),
    /// Reject a node's objection; its standing stays
    Reject(Answer),
}

#[derive(Debug, Args)]
struct Answer {
    /// The node's key, at least 8 digits of it, or its name
    node: String,
    /// The answer for the owner, at most 1,000 bytes; anybody can read this
    #[arg(long, value_name = "TEXT")]
    reason: String,
    #[command(flatten)]
    admin: AdminOptions,
}

impl Objections {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        match (self.decision, self.node) {
            (Some(Decision::Accept(answer)), _) => answer.send(true).await,
            (Some(Decision::Reject(answer)), _) => answer.send(false).await,
            (None, Some(node)) => {
                let api = self.source.api()?;
                let node = resolve::node(&api, &node).await?;
                let detail = api.get(&format!("/v1/nodes/{node}")).await?;
                let text = objection_text(decode::<NodeDetail>(&detail)?.objection.as_ref());
                self.source.output().print(detail.get("objection").unwrap_or(&Value::Null), |_| text)
            }
            (None, None) => {
                let (filter, none) =
                    if self.open { ("&open=true", "no open objections") } else { ("", "no objections") };
                self.source.show(&(self.page.route("/v1/objections")? + filter), |page| table(page).text(none)).await
            }
        }
    }
}

impl Answer {
    async fn send(self, accept: bool) -> Result<(), Failure> {
        let api = self.admin.client()?;
        let route = format!("/v1/objections/{}/answer", resolve::node(&api, &self.node).await?);
        let body = ObjectionAnswerBody { accept, reason: one_line(&self.reason) };
        let effect = if accept { "is in good standing" } else { "keeps its standing" };
        let message =
            |answer: &ObjectionView| format!("{} the objection: {} {effect}", field(&answer.status), self.node);
        self.admin.send_change(&api, (Method::POST, &route), &body, message).await
    }
}

/// Joins the lines of a pasted text, because the cluster accepts only one.
pub(super) fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn table(page: &view::Objections) -> Columns {
    let mut columns = Columns::new(&["name", "key", "time", "status", "reason"]);
    for row in &page.objections {
        let reason = printable(&field(&row.reason));
        columns.row([field(&row.name), short(&row.node), time(row.time_ms), field(&row.status), reason]);
    }
    columns
}

fn objection_text(objection: Option<&ObjectionView>) -> String {
    let Some(objection) = objection else { return "the node has no objection\n".into() };
    pairs(&[
        ("node", field(&objection.node)),
        ("name", field(&objection.name)),
        ("objected", time(objection.time_ms)),
        ("reason", printable(&field(&objection.reason))),
        ("status", field(&objection.status)),
        ("answered", time(objection.answered_ms)),
        ("answer", printable(&field(&objection.answer))),
    ])
}
