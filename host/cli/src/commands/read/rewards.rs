//! `rewards`: shows the points of all nodes.

use api::view;
use clap::Args;
use commands::failure::Failure;
use commands::options::source::{PageOptions, ReadOptions};
use commands::text::{Columns, field, short};

/// Show what each node has earned, claimed and lost to penalties
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward rewards --output json")]
pub struct Rewards {
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
}

impl Rewards {
    pub async fn run(self) -> Result<(), Failure> {
        self.source.show(&self.page.route("/v1/rewards")?, rewards_text).await
    }
}

fn rewards_text(answer: &view::Rewards) -> String {
    let mut columns = Columns::new(&["name", "key", "earned", "claimed", "penalties", "address"]);
    for row in &answer.rewards {
        columns.row([
            field(&row.name),
            short(&row.node),
            field(&row.earned),
            field(&row.claimed),
            field(&row.penalties),
            field(&row.address),
        ]);
    }
    format!("{}total issued: {}\n", columns.text("no node has earned points"), field(&answer.total_issued))
}

#[cfg(test)]
mod tests {
    use crate::testing::{KEY, check};
    use commands::client::decode;
    use serde_json::json;

    use super::*;

    #[test]
    fn rewards_end_with_the_total() {
        let answer = json!({ "rewards": [{ "node": KEY, "name": "a", "address": null, "earned": 30, "claimed": 5, "penalties": 1 }], "total_issued": 36 });
        check(
            &rewards_text(&decode(&answer).unwrap()),
            "
name  key       earned  claimed  penalties  address
a     8a88e3dd  30      5        1          -
total issued: 36
",
        );
    }
}
