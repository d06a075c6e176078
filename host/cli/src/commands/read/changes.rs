//! `changes`: shows the change log.

use api::view::{self, ChangeView};
use clap::Args;
use commands::failure::Failure;
use commands::options::source::{PageOptions, ReadOptions};
use commands::text::{Columns, field, short, time};

/// Show the change log: what changed, who changed it at which super, when and why
///
/// The column `by` says how the change was made: with a token, over the admin socket, by a config file, in the demo's
/// console, or by the cluster itself. `operator` is the name of the token, if it has one.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward changes --limit 20
  pingward changes --output json | jq '.changes[] | select(.operator == \"alice\")'")]
pub struct Changes {
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
}

impl Changes {
    pub async fn run(self) -> Result<(), Failure> {
        self.source.show(&self.page.route("/v1/changes")?, changes_text).await
    }
}

fn changes_text(answer: &view::Changes) -> String {
    let mut columns = Columns::new(&["time", "by", "operator", "super", "change"]);
    for change in &answer.changes {
        let ChangeView { time_ms, by, operator, via, .. } = change;
        columns.row([time(*time_ms), field(by), field(operator), short(via), change_text(change)]);
    }
    columns.text("the change log is empty")
}

/// One text for the last column: keys and digests are so long that a column for each part would fit no screen.
fn change_text(change: &ChangeView) -> String {
    let values = match (&change.from, &change.to) {
        (None, None) => String::new(),
        (None, Some(to)) => format!(": {to}"),
        (Some(from), to) => format!(": {from} -> {}", field(to)),
    };
    let reason = change.reason.as_ref().map(|reason| format!(" ({reason})")).unwrap_or_default();
    format!("{}{values}{reason}", change.what)
}

#[cfg(test)]
mod tests {
    use commands::client::decode;
    use serde_json::json;

    use super::*;
    use crate::testing::{KEY, check};

    #[test]
    fn a_change_names_its_operator_and_super() {
        let answer = json!({ "changes": [
            { "index": 4, "part": 0, "time_ms": 0, "by": "token", "operator": "alice", "super": KEY,
              "what": "round.interval_ms", "from": "500", "to": "900", "reason": "slower" },
            { "index": 5, "part": 0, "time_ms": 0, "by": "cluster", "what": "feature level", "to": "5" },
        ] });
        check(
            &changes_text(&decode(&answer).unwrap()),
            "
time                  by       operator  super     change
1970-01-01 00:00:00Z  token    alice     8a88e3dd  round.interval_ms: 500 -> 900 (slower)
1970-01-01 00:00:00Z  cluster  -         -         feature level: 5
",
        );
    }
}
