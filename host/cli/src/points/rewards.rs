//! `rewards`: shows the points of all nodes.

use api::op;
use clap::Args;
use commands::client::pages::List;
use commands::failure::Failure;
use commands::options::pages::{Listing, PageOptions};
use commands::options::source::ReadOptions;
use commands::text::{Columns, field, short};

/// Show each node's balance, claims, payouts, penalties and deductions
///
/// The balance is the earned points that are neither claimed nor paid out. JSON and --sort call it `earned`.
/// Penalties follow claims that were too high, and deductions are the points that a reward policy has taken.
/// `pingward earnings` shows what a node earned in a period.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward rewards --sort=-earned
  pingward rewards --output json")]
pub struct Rewards {
    /// Sort by this field; with a `-` before it, in reverse. The default for tables is the name
    #[arg(long, value_name = "FIELD", allow_hyphen_values = true, value_parser = ["name", "earned", "-earned"])]
    sort: Option<String>,
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
}

impl Rewards {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.source.api()?;
        let listing = Listing::new(List::new(&api, op::Rewards, "rewards"), self.source.output());
        self.page.show(listing.sorted(self.sort.as_deref(), "name"), rewards_text).await.map(drop)
    }
}

fn rewards_text(answer: &api::points::Rewards) -> String {
    // Only operators see addresses, unless the supers publish them.
    let has_addresses = answer.rewards.iter().any(|row| row.address.is_some());
    let has_payouts = answer.rewards.iter().any(|row| row.paid_out > 0);

    let mut headings = vec!["name", "key", "balance", "claimed", "penalties", "deductions"];
    if has_payouts {
        headings.push("paid out");
    }
    if has_addresses {
        headings.push("address");
    }

    let mut columns = Columns::new(&headings);
    for row in &answer.rewards {
        let claimed = row.claimed.saturating_sub(row.paid_out);
        let mut cells = vec![field(&row.name), short(&row.node)];
        cells.extend([row.earned, claimed, row.penalties, row.deductions].iter().map(field));
        if has_payouts {
            cells.push(field(&row.paid_out));
        }
        if has_addresses {
            cells.push(field(&row.address));
        }
        columns.row(cells);
    }

    format!("{}total earned: {}\n", columns.text("no node has earned points"), field(&answer.total_issued))
}

#[cfg(test)]
mod tests {
    use commands::client::decode;
    use serde_json::json;

    use super::*;
    use crate::testing::{KEY, check};

    #[test]
    fn rewards_end_with_the_total() {
        let answer = json!({ "rewards": [{ "node": KEY, "name": "a", "address": null, "earned": 30, "claimed": 14, "penalties": 1, "deductions": 4,
            "claimed_to_wallets": 5, "paid_out": 9 }], "total_issued": 45 });
        check(
            &rewards_text(&decode(&answer).unwrap()),
            "
name  key       balance  claimed  penalties  deductions  paid out
a     8a88e3dd  30       5        1          4           9
total earned: 45
",
        );
    }
}
