//! `queue`: shows the order in which the last settled round pinged the followers.

use api::op;
use clap::Args;
use commands::client::pages::List;
use commands::failure::Failure;
use commands::options::pages::{Listing, PageOptions};
use commands::options::source::ReadOptions;
use commands::text::{Columns, field, pluralize, short};

/// Show the order in which the last round pinged the followers
///
/// The order of the current round is secret: a node that knew its turn could be up only at that moment.
/// Nodes from a list are in the queue too, but get only checks and no pings.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward queue --limit 1000")]
pub struct Queue {
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
}

impl Queue {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.source.api()?;
        let list = List::new(&api, op::Queue, "queue");
        self.page.show(Listing::new(list, self.source.output()), queue_text).await.map(drop)
    }
}

fn queue_text(answer: &api::members::Queue) -> String {
    let mut columns = Columns::new(&["turn", "name", "key", "standing", "address"]);
    for entry in &answer.queue {
        columns.row([
            field(&entry.position),
            field(&entry.name),
            short(&entry.node),
            field(&entry.standing),
            field(&entry.address),
        ]);
    }

    let empty = match &answer.outdated {
        Some(outdated) => {
            let members = pluralize(&outdated.members, "node", "nodes");
            let range = field(&outdated.accept_versions);
            format!("the queue is empty: the cluster accepts only versions {range}, which excludes {members}")
        }
        None => "the queue is empty: no follower has joined yet, and no list has a node".into(),
    };
    columns.text(&empty)
}

#[cfg(test)]
mod tests {
    use commands::client::decode;
    use serde_json::json;

    use super::*;
    use crate::testing::{KEY, check};

    #[test]
    fn the_queue_shows_each_turn() {
        let answer = json!({ "round": 3, "queue": [
        { "position": 1, "node": KEY, "name": "follower-2", "address": "127.0.0.1:8081", "standing": "good" },
        { "position": 2, "node": KEY, "name": null, "address": null, "standing": "probation" },
    ] });
        check(
            &queue_text(&decode(&answer).unwrap()),
            "
turn  name        key       standing   address
1     follower-2  8a88e3dd  good       127.0.0.1:8081
2     -           8a88e3dd  probation  -
",
        );

        check(
            &queue_text(&decode(&json!({ "round": 3, "queue": [] })).unwrap()),
            "the queue is empty: no follower has joined yet, and no list has a node\n",
        );

        let outdated =
            json!({ "round": 3, "queue": [], "outdated": { "members": 5, "accept_versions": ">=0.2, <0.3" } });
        check(
            &queue_text(&decode(&outdated).unwrap()),
            "the queue is empty: the cluster accepts only versions >=0.2, <0.3, which excludes 5 nodes\n",
        );
    }
}
