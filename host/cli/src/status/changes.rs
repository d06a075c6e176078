//! `changes`: shows the change log.

use api::op;
use api::status::CHANGE_TOPICS;
use clap::Args;
use commands::client::pages::List;
use commands::client::query_parameters;
use commands::failure::Failure;
use commands::options::output::Format;
use commands::options::pages::{Listing, PageOptions};
use commands::options::resolve;
use commands::options::source::ReadOptions;
use commands::status::events::change_text;
use commands::text::{Columns, name_or_key, time};

/// Show the change log: what changed, by whom, when and why
///
/// The column `by` has the name of an operator's token, or else says how the change was made. `super` is the super that
/// received the request. Lines about operators and join tokens need --token-file or the super's --config.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward changes --limit 20
  pingward changes --topic policies
  pingward changes --node follower-3 --kind ban
  pingward changes --operator alice --output json")]
pub struct Changes {
    /// Show only changes that concern this node: its key, at least 8 digits of it, or its name
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// Show only changes of this operator
    #[arg(long, value_name = "NAME")]
    operator: Option<String>,
    /// Show only changes with this topic
    #[arg(long, value_parser = CHANGE_TOPICS)]
    topic: Option<String>,
    /// Show only changes of this kind, such as activation, rollback, setting, ban, lift or payout
    #[arg(long)]
    kind: Option<String>,
    /// Show only changes whose text or reason has these words
    #[arg(long, value_name = "WORDS")]
    search: Option<String>,
    /// Also show the bookkeeping of supers that start; JSON always has it
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
}

impl Changes {
    pub async fn run(self) -> Result<(), Failure> {
        let filters = query_parameters(&[
            ("node", &self.node),
            ("operator", &self.operator),
            ("topic", &self.topic),
            ("kind", &self.kind),
            ("search", &self.search),
        ]);
        let none = if filters.is_empty() { "nobody has changed anything yet" } else { "no change matches" };
        let text = |answer: &api::status::Changes| table(answer).text(none);

        // In a super's folder, this shows the cluster that an operator's commands change.
        let api = self.source.api()?;
        let output = self.source.output();
        let hides_routine = !self.all && self.kind.is_none() && output.output == Format::Table;
        let routine = if hides_routine { "&routine=false" } else { "" };
        let list = List::new(&api, op::Changes, "changes").with(&(filters + routine));
        let Err(failure) = self.page.show(Listing::new(list, output), text).await else { return Ok(()) };
        Err(resolve::suggest_name(&api, self.node.as_deref().as_slice(), failure).await)
    }
}

fn table(answer: &api::status::Changes) -> Columns {
    let mut columns = Columns::new(&["time", "by", "super", "change"]);
    for change in &answer.changes {
        let via = name_or_key(change.super_name.as_ref(), &change.via);
        columns.row([time(change.time_ms), change.author.clone(), via, change_text(change)]);
    }
    columns
}

#[cfg(test)]
mod tests {
    use commands::client::decode;
    use serde_json::json;

    use super::*;
    use crate::testing::{KEY, check};

    #[test]
    fn a_change_has_names_and_says_what_changed() {
        let answer = json!({ "changes": [
            { "index": 4, "part": 0, "time_ms": 0, "by": "token", "author": "alice", "super": KEY,
              "super_name": "super-1", "what": "policy ban", "text": "activated ban-strikes", "reason": "milder",
              "topic": "policies", "kind": "activation", "routine": false, "nodes": [],
              "diff": [{ "key": "ban", "old": 5, "new": 40, "text": "ban: 5 → 40 (50 s → 6 min 40 s)" }] },
            { "index": 5, "part": 0, "time_ms": 0, "by": "cluster", "author": "cluster", "what": "feature level",
              "text": "raised the feature level from 14 to 15", "topic": "cluster", "kind": "feature_level",
              "routine": false, "nodes": [], "diff": [] },
        ] });
        check(
            &table(&decode(&answer).unwrap()).text(""),
            "
time                  by       super    change
1970-01-01 00:00:00Z  alice    super-1  activated ban-strikes; ban: 5 → 40 (50 s → 6 min 40 s); reason: milder
1970-01-01 00:00:00Z  cluster  -        raised the feature level from 14 to 15
",
        );
    }
}
