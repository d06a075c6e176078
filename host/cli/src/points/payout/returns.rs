//! `payout return`: moves the points of a payout back to the nodes that earned them.

use api::op;
use api::points::{ReturnAnswer, ReturnPayoutBody};
use clap::Args;
use commands::client::decode;
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::values::reason;
use commands::text::{field, sentence};

use super::{PREVIEW_ROWS, first_rows_text, payout_name, points_to_nodes, repeatable, warnings_text};

/// Give the points of a payout back to their nodes, for a later payout
///
/// Use this if a transfer failed, or if the payout was a mistake. The rows stay, marked as returned, and exports leave
/// them out. The name stays closed. A row is returned only once, so you can safely repeat the command.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward payout return 2027-01 account-7 --reason \"the account is closed\"
  pingward payout return 2027-01 --all --dry-run")]
pub struct Return {
    /// The payout's name
    #[arg(value_parser = payout_name)]
    name: String,
    /// Return the rows with this payout address
    #[arg(required_unless_present = "all")]
    address: Option<String>,
    /// Return all rows
    #[arg(long, conflicts_with = "address")]
    all: bool,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason)]
    reason: Option<String>,
    /// Only show the preview
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Return {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let output = self.connection.output;
        let call = op::ReturnPayout(self.name.clone());
        let body = ReturnPayoutBody { address: self.address, dry_run: true, reason: self.reason.unwrap_or_default() };
        let mut answer = api.send(call.clone(), &body).await?;

        if !self.dry_run {
            let preview: ReturnAnswer = decode(&answer)?;
            if preview.returned.members > 0 {
                self.confirm.preview(output, &format!("{}\n", preview_text(&preview)))?;
                let points = points_to_nodes(preview.returned.points, preview.returned.members);
                self.confirm
                    .ask(&format!("Return {points}? If you have sent the money, a later payout pays it again."))?;
            }

            let body = ReturnPayoutBody { dry_run: false, ..body };
            answer = api.send(call, &body).await.map_err(repeatable)?;
        }

        output.show(&answer, answer_text)
    }
}

fn preview_text(answer: &ReturnAnswer) -> String {
    let rows = first_rows_text(&answer.largest_rows, answer.returned.members, PREVIEW_ROWS, "");
    format!("{rows}{}", warnings_text(&answer.warnings))
}

fn answer_text(answer: &ReturnAnswer) -> String {
    let name = field(&answer.payout.name);
    let points = points_to_nodes(answer.returned.points, answer.returned.members);

    if answer.returned.members == 0 {
        return sentence(&format!("nothing was changed: the payout {name} has no such rows left to return"), 0);
    }
    if answer.dry_run {
        return format!("{}\nthis would return {points}; nothing was changed\n", preview_text(answer));
    }
    format!("returned {points}\n{}", sentence(&format!("files that you exported of {name} still have these rows"), 0))
}
