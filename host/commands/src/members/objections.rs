//! `objections`: shows objections, and lets the operator answer them.

use api::members::{NodeDetail, ObjectionAnswerBody, ObjectionView};
use api::op;
use api::typed::Typed;
use clap::{Args, Subcommand};
use kernel::Standing;
use kernel::rules::members::owner::objection::ObjectionStatus;
use serde_json::Value;

use crate::block_on;
use crate::client::decode;
use crate::client::pages::List;
use crate::failure::Failure;
use crate::options::connection::ConnectionOptions;
use crate::options::pages::{Listing, PageOptions};
use crate::options::resolve;
use crate::options::source::ReadOptions;
use crate::options::values::public_text;
use crate::text::{Columns, field, pairs, short, time};

/// Show objections and their answers; accept or reject one
///
/// With a follower's --config, this shows the objections of that follower.
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  pingward objections --open
  pingward objections follower-1
  pingward objections --config node.toml
  pingward objections accept follower-1 --reason \"our uplink was down\" --config super-1/node.toml"
)]
pub struct Objections {
    /// Show this node's objections with their answers: its key, at least 8 digits of it, or its name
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
    /// Accept a node's objection, and end the decision that it contests; a later ban or suspension stays
    Accept(Answer),
    /// Reject a node's objection; its standing stays
    Reject(Answer),
}

#[derive(Debug, Args)]
struct Answer {
    /// The node's key, at least 8 digits of it, or its name
    node: String,
    /// The answer for the owner, at most 1,000 characters; anybody can read this
    #[arg(long, value_name = "TEXT", value_parser = public_text)]
    reason: String,
    /// The objection's number, if the node has several open ones; the default is the oldest
    #[arg(long, value_name = "N")]
    number: Option<u32>,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Objections {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(mut self) -> Result<(), Failure> {
        self.source.use_own_folder();
        let node = if self.decision.is_some() || self.open { None } else { self.source.named_or_own(self.node)? };

        match (self.decision, node) {
            (Some(Decision::Accept(answer)), _) => answer.send(true).await,
            (Some(Decision::Reject(answer)), _) => answer.send(false).await,
            (None, Some(node)) => {
                let api = self.source.api()?;
                let node = resolve::node(&api, &node).await?;
                let detail = api.get(op::Node(node)).await?;

                let NodeDetail { earlier_objections, objection, .. } = decode(&detail)?;
                let texts: Vec<_> = earlier_objections.iter().chain(&objection).map(objection_text).collect();
                let text = if texts.is_empty() { "the node has no objection\n".into() } else { texts.join("\n") };
                self.source.output().print(detail.get("objection").unwrap_or(&Value::Null), |_| text)
            }
            (None, None) => {
                let (filter, none) =
                    if self.open { ("&open=true", "no open objections") } else { ("", "no objections") };
                let api = self.source.api()?;
                let list = List::new(&api, op::Objections, "objections").with(filter);
                self.page.show(Listing::new(list, self.source.output()), |page| table(page).text(none)).await.map(drop)
            }
        }
    }
}

impl Answer {
    async fn send(self, accept: bool) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let node = resolve::node(&api, &self.node).await?;
        let body = ObjectionAnswerBody { accept, reason: self.reason, number: self.number };
        let answer = api.send(op::AnswerObjection(node), &body).await?;
        // The answer is given, so a failed read only shortens the message.
        let detail = api.read(op::Node(node)).await.ok();
        self.connection.output.show(&answer, |answer| answer_text(&self.node, answer, detail.as_ref()))
    }
}

/// Describes an answer and its effect. `detail` is the node after the answer.
fn answer_text(node: &str, answered: &ObjectionView, detail: Option<&NodeDetail>) -> String {
    let status = field(&answered.status);
    let Some(detail) = detail else { return format!("{status} the objection\n") };

    let effect = match &detail.node.standing {
        _ if answered.status != ObjectionStatus::Accepted => "keeps its standing".into(),
        Some(standing) if *standing == Standing::Good => "is in good standing".into(),
        standing => format!("keeps the standing `{}`, which comes from a later decision", field(standing)),
    };

    let mut text = format!("{status} the objection: {node} {effect}\n");
    for open in
        detail.earlier_objections.iter().chain(&detail.objection).filter(|other| other.status == ObjectionStatus::Open)
    {
        let number = field(&open.number);
        text.push_str(&format!(
            "the objection to {} is open; answer it with --number {number}\n",
            contested_text(open)
        ));
    }
    text
}

fn table(page: &api::members::Objections) -> Columns {
    let mut columns = Columns::new(&["name", "key", "number", "time", "status", "contests", "reason"]);
    for row in &page.objections {
        let reason = field(&row.reason);
        let name = field(&row.name);
        let key = short(&row.node);
        let status = field(&row.status);
        columns.row([name, key, field(&row.number), time(row.time_ms), status, contested_text(row), reason]);
    }
    columns
}

/// Names the decision that an objection contests.
fn contested_text(objection: &ObjectionView) -> String {
    let of_round = objection.contested_round.map_or_else(String::new, |round| format!(" of round {round}"));
    let decision = match (objection.contested_until_round, objection.contested_standing.as_ref().map(Typed::known)) {
        (Some(until), _) => format!("the ban through round {until}"),
        (None, Some(Some(Standing::Suspended))) => format!("the suspension{of_round}"),
        (None, Some(Some(Standing::Probation))) => format!("the past ban{of_round}"),
        (None, Some(_)) => format!("the past ban or suspension{of_round}"),
        (None, None) => "a ban or suspension".into(),
    };

    if objection.in_force == Some(false) { format!("{decision} (not in force)") } else { decision }
}

fn objection_text(objection: &ObjectionView) -> String {
    pairs(&[
        ("node", field(&objection.node)),
        ("name", field(&objection.name)),
        ("number", field(&objection.number)),
        ("contests", contested_text(objection)),
        ("decided because", field(&objection.contested_reason)),
        ("objected", time(objection.time_ms)),
        ("reason", field(&objection.reason)),
        ("status", field(&objection.status)),
        ("answered", time(objection.answered_ms)),
        ("answer", field(&objection.answer)),
    ])
}
