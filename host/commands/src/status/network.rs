//! What the status of a super says about the whole network: its health, the nodes in trouble, and the pay.

use api::members::{MemberSummary, NodeGroup, StateView, since_clause};
use api::op;
use api::operation::Read;
use api::points::Rewards;
use api::policies::PoliciesView;
use api::status::NetworkHealth;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::Rows;
use crate::client::ApiClient;
use crate::text::{Columns, field, name_or_key, note, pluralize, sentence, time};

/// More nodes in a list would push the first sentence off the screen.
const SHOWN_NODES: usize = 5;
/// Groups with at most this many troubled nodes in all do not replace the names.
const SMALL_GROUPS: u64 = 20;

#[derive(Default)]
pub(super) struct Network {
    /// The paragraphs above the rows.
    pub(super) opening: String,
    pub(super) pay: Rows,
}

/// The lists of the console's first page.
#[derive(Deserialize)]
struct Troubles {
    not_up: Vec<TroubledNode>,
    not_up_total: usize,
    idle: Vec<TroubledNode>,
    idle_total: usize,
    group_by: Option<String>,
    troubled_groups: Vec<NodeGroup>,
    troubled_groups_total: usize,
}

#[derive(Deserialize)]
struct TroubledNode {
    node: String,
    name: Option<String>,
    #[serde(flatten)]
    state: StateView,
}

impl Network {
    pub(super) async fn read(api: &ApiClient) -> Self {
        let summary =
            read::<MemberSummary, _>(api, op::MemberSummary.with("read=local"), "the health of the network").await;
        let Some(summary) = summary else { return Self::default() };

        let mut opening = health_text(&summary.health);
        if let Some(troubles) =
            read::<Troubles, _>(api, op::PageNodes.with("read=local"), "which nodes are not up").await
        {
            opening.push_str(&troubles.text());
        }

        let mut pay = Rows::new();
        if let Some(policies) = read::<PoliciesView, _>(api, op::Policies.with("read=local"), "the reward policy").await
        {
            let active = policies.slots.reward.active;
            pay.extend(active.map(|policy| ("reward policy", field(&policy.name))));
        }
        if let Some(rewards) = read::<Rewards, _>(api, op::Rewards.with("limit=1&read=local"), "the points").await {
            pay.push(("points earned", field(&rewards.total_issued)));
        }
        Self { opening, pay }
    }
}

/// The rows of a super matter most when it is in trouble, so a failure of another read is only a warning.
async fn read<T: DeserializeOwned, A>(api: &ApiClient, call: Read<A>, what: &str) -> Option<T> {
    api.read_if_offered(call).await.unwrap_or_else(|failure| {
        note(&format!("warning: cannot read {what}: {}", failure.message));
        None
    })
}

/// The paragraph on the health of the network.
fn health_text(health: &NetworkHealth) -> String {
    let lines: String = std::iter::once(&health.text).chain(&health.caveat).map(|line| sentence(line, 0)).collect();
    lines + "\n"
}

impl Troubles {
    fn text(&self) -> String {
        let lists = [
            ("not up", &self.not_up, self.not_up_total, "pingward nodes --state not_up"),
            ("without traffic", &self.idle, self.idle_total, "pingward nodes --state idle"),
        ];

        let names_fit = self.not_up_total.max(self.idle_total) <= SHOWN_NODES;
        let names: String =
            lists.iter().map(|(heading, nodes, total, command)| list_text(heading, nodes, *total, command)).collect();
        if names_fit || self.troubled_groups.is_empty() {
            return names;
        }

        let mut text = self.groups_text();
        if self.troubled_groups.iter().map(NodeGroup::troubled).sum::<u64>() <= SMALL_GROUPS {
            return format!("{text}\n{names}");
        }

        // A few names out of hundreds explain nothing, and would push the groups off the screen.
        for (heading, _, total, command) in lists.iter().filter(|(_, _, total, _)| *total > 0) {
            text += &format!("{} {heading}: see `{command}`\n", pluralize(total, "node is", "nodes are"));
        }
        text + "\n"
    }

    fn groups_text(&self) -> String {
        let label = self.group_by.as_deref().unwrap_or_default();
        let line = |group: &NodeGroup| {
            let idle = if group.idle > 0 { format!(", {} without traffic", group.idle) } else { String::new() };
            Some(sentence(&format!("{}{idle}{}", group.count(label)?, since_clause(group.since_ms)), 2))
        };
        let lines: String = self.troubled_groups.iter().filter_map(line).collect();

        match self.troubled_groups_total.saturating_sub(self.troubled_groups.len()) {
            0 => lines,
            count => format!("{lines}and {}\n", pluralize(&count, "other group", "other groups")),
        }
    }
}

/// The first of `total` nodes. `command` shows all of them.
fn list_text(heading: &str, nodes: &[TroubledNode], total: usize, command: &str) -> String {
    if nodes.is_empty() {
        return String::new();
    }

    let mut columns = Columns::new(&[heading, "state", "since", "cause"]);
    for TroubledNode { node, name, state } in nodes.iter().take(SHOWN_NODES) {
        let word = field(&state.state.map(|state| state.to_string()));
        columns.row([name_or_key(name.as_ref(), node), word, time(state.state_since_ms), field(&state.state_cause)]);
    }

    let more = match total.saturating_sub(SHOWN_NODES) {
        0 => String::new(),
        count => format!("and {}: see `{command}`\n", pluralize(&count, "other", "others")),
    };
    format!("{}{more}\n", columns.text(""))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::client::decode;

    #[test]
    fn the_health_is_a_paragraph_of_its_own() {
        let health = |text: &str, caveat: Option<&str>| {
            health_text(&NetworkHealth { text: text.into(), caveat: caveat.map(Into::into), ..Default::default() })
        };
        assert_eq!(health("It seems to be down.", Some("It is suspect.")), "It seems to be down.\nIt is suspect.\n\n");
        assert_eq!(health("It is healthy.", None), "It is healthy.\n\n");
    }

    #[test]
    fn a_long_list_names_the_first_nodes_and_counts_the_others() {
        let nodes = vec![json!({ "node": "8a", "state": "banned", "state_cause": "was not connected" }); 20];
        let page = json!({
            "not_up": nodes, "not_up_total": 36, "idle": [], "idle_total": 0, "troubled_groups": [], "troubled_groups_total": 0,
        });
        let text = decode::<Troubles>(&page).unwrap().text();

        assert_eq!(text.matches("was not connected").count(), SHOWN_NODES);
        assert!(text.ends_with("and 31 others: see `pingward nodes --state not_up`\n\n"), "{text}");
    }

    #[test]
    fn a_small_group_hides_no_name() {
        let conditions = json!({ "up": 1, "down": 2, "doubtful": 0, "maintenance": 0, "unobserved": 0, "out": 0 });
        let page = json!({
            "not_up": [{ "node": "8a", "name": "attic", "state": "down" }], "not_up_total": 6, "group_by": "country",
            "troubled_groups": [{ "value": "is", "conditions": conditions, "idle": 0, "health": "down" }],
            "troubled_groups_total": 1, "idle": [], "idle_total": 0,
        });

        let text = decode::<Troubles>(&page).unwrap().text();
        assert!(text.starts_with("country is: 1 of 3 up\n") && text.contains("attic"), "{text}");
    }

    #[test]
    fn groups_replace_the_names_that_do_not_fit() {
        let text = |not_up_total: usize, idle_total: usize| {
            let conditions =
                json!({ "up": 0, "down": 490, "doubtful": 0, "maintenance": 0, "unobserved": 10, "out": 0 });
            let group =
                json!({ "value": "host07", "conditions": conditions, "idle": 0, "health": "down", "since_ms": 0 });
            let page = json!({
                "not_up": [{ "node": "8a", "name": "attic", "state": "down" }], "not_up_total": not_up_total, "idle": [],
                "idle_total": idle_total, "group_by": "provider", "troubled_groups": [group], "troubled_groups_total": 3,
            });
            decode::<Troubles>(&page).unwrap().text()
        };

        let expected = "provider host07: 0 of 500 up (since 1970-01-01 00:00:00Z)
and 2 other groups
823 nodes are not up: see `pingward nodes --state not_up`
1 node is without traffic: see `pingward nodes --state idle`

";
        assert_eq!(text(823, 1), expected);
        assert!(text(SHOWN_NODES, 0).contains("attic") && !text(SHOWN_NODES, 0).contains("host07"));
    }
}
