//! Reads statements from a super.

use api::op;
use api::points::{HoldingView, StatementView, StatementsView};
use clap::{Args, Subcommand};

use crate::block_on;
use crate::client::printable;
use crate::failure::Failure;
use crate::options::source::ReadOptions;
use crate::records::verify::Verify;
use crate::text::{Columns, field, pairs, pluralize, short, time};

/// Get balances and standings that the validators have signed
#[derive(Debug, Subcommand)]
pub enum StatementCommand {
    Get(GetStatement),
    Status(StatementStatus),
    Verify(Verify),
}

impl StatementCommand {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        match self {
            Self::Get(get) => get.run().await,
            Self::Status(status) => {
                let answer = status.reading.api()?.get_even_without_leader(op::Statements).await?;
                status.reading.output().show(&answer, status_text)
            }
            Self::Verify(verify) => verify.run(),
        }
    }
}

/// Show a node's balances and standing in a signed statement
///
/// With --output json, the output contains the proof. Save it: `pingward verify` checks it offline, also after the
/// cluster has deleted that part of its history.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward statement get follower-1
  pingward statement get follower-1 --round 720 --json > round.new && mv round.new statement.json")]
pub struct GetStatement {
    /// The node's key, at least 8 digits of it, or its name; or the key of a wallet. The default is the follower of
    /// --config
    node: Option<String>,
    /// Show the newest statement of this round or an earlier one; the default is the latest statement
    #[arg(long, value_name = "N")]
    round: Option<u64>,
    #[command(flatten)]
    reading: ReadOptions,
}

impl GetStatement {
    async fn run(self) -> Result<(), Failure> {
        let (api, node) = self.reading.locate(self.node.as_deref()).await?;
        let query = self.round.map(|round| format!("round={round}")).unwrap_or_default();
        self.reading.show_from(&api, op::NodeStatement(node).with(&query), holding_text).await
    }
}

/// Show the latest statement, and how far each validator has checked the rounds
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward statement status")]
pub struct StatementStatus {
    #[command(flatten)]
    reading: ReadOptions,
}

fn statement_text(statement: &StatementView) -> String {
    let signers = pluralize(&statement.signatures.len(), "validator", "validators");
    format!("after round {}, {}, signed by {signers}", field(&statement.round), time(statement.time_ms))
}

/// The values of one key in a statement.
pub fn holding_text(holding: &HoldingView) -> String {
    let statement = &holding.statement;
    let until = holding.until_round.map(|round| format!(" through round {round}")).unwrap_or_default();
    let rows = [
        ("node", field(&holding.node)),
        ("cluster", field(&statement.cluster)),
        ("statement", statement_text(statement)),
        ("root", field(&statement.root)),
        ("standing", field(&holding.standing) + &until),
        ("strikes", field(&holding.strikes)),
        ("balance", field(&holding.earned)),
        ("claimed or paid out", field(&holding.claimed)),
        ("penalties", field(&holding.penalties)),
        ("wallet", field(&holding.wallet)),
    ];
    pairs(&rows)
}

fn status_text(status: &StatementsView) -> String {
    let mut rows = vec![("latest", status.latest.as_ref().map_or_else(|| "none".into(), statement_text))];
    let Some(next) = status.next_round else {
        rows.push(("next", format!("this cluster makes no statements: {}", field(&status.off_reason))));
        return pairs(&rows);
    };
    rows.push(("next", format!("after round {next}; round {} is settled", field(&status.round))));
    rows.push(("quorum", field(&status.quorum)));

    let mut columns = Columns::new(&["name", "key", "checked round", "problem"]);
    for validator in status.validators.iter().flatten() {
        let problem = match (&validator.problem, validator.checked_round) {
            (None, None) => "no result yet: it is starting or offline".into(),
            (problem, _) => printable(&field(problem)),
        };
        columns.row([field(&validator.name), short(&validator.node), field(&validator.checked_round), problem]);
    }

    format!("{}\n{}", pairs(&rows), columns.text("only the leader knows the progress of the validators"))
}
