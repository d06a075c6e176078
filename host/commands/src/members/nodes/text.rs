//! The table of nodes, and the details of one node.

use std::collections::BTreeMap;

use api::members::{NodeDetail, NodeState, NodeView, Percent, UptimeShare};
use api::typed::Typed;
use kernel::Standing;
use serde::Deserialize;

use crate::checks;
use crate::members::figures::known_figures;
use crate::members::state;
use crate::text::{Columns, NONE, duration_text, field, pairs, rtt, short, time};

const UNCLAIMED: &str = "none; `pingward nodes verify --help` says how to prove ownership";

/// The uptimes of the members, by key.
#[derive(Default, Deserialize)]
pub(super) struct Uptimes {
    pub(super) uptimes: BTreeMap<String, Percent>,
}

pub fn nodes_text(nodes: &[NodeView]) -> String {
    sorted_nodes_text(nodes, None, None)
}

fn state_word(node: &NodeView) -> Option<String> {
    node.state.state.map(|state| state.to_string())
}

/// The API gives a node from a list the role `follower`, although it runs none.
fn role_text(node: &NodeView) -> String {
    if node.list.is_some() { "listed".into() } else { field(&node.role) }
}

/// Listed nodes on one host can share their name. Their URLs tell them apart, and commands accept those too.
fn name_text(node: &NodeView, name_counts: &BTreeMap<&str, usize>) -> String {
    let is_shared = node.name.as_deref().and_then(|name| name_counts.get(name)).is_some_and(|count| *count > 1);
    field(if is_shared && node.list.is_some() && node.endpoint.is_some() { &node.endpoint } else { &node.name })
}

fn standing_text(node: &NodeView) -> String {
    let standing = node.standing.as_ref().and_then(Typed::known);
    if node.state.state.is_some_and(|state| state.hides_standing(standing, node.last_served_ms.is_some())) {
        return NONE.into();
    }

    match (node.ban_ended, node.banned) {
        (true, _) => "ban ended".into(),
        (false, true) => "banned".into(),
        (false, false) => field(&node.standing),
    }
}

fn labels_text(node: &NodeView) -> String {
    let labels: Vec<String> = node.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    field(&labels)
}

fn readings_text(node: &NodeView) -> String {
    let readings = node.reported.readings.as_ref().filter(|readings| !readings.is_empty());
    field(&readings.map(api::members::readings_text))
}

/// What is wrong with a node, with a standing that its state does not show.
fn cause_text(node: &NodeView) -> String {
    let Some(standing) = &node.standing else {
        return if node.connected { NONE.into() } else { "is not connected".into() };
    };

    let cause = match &node.state.state_cause {
        Some(cause) if node.banned && node.state.state == Some(NodeState::Down) => Some(format!("{cause}; is banned")),
        Some(cause) => Some(cause.clone()),
        None if *standing == Standing::Probation => Some("is on probation".into()),
        None if *standing == Standing::Warned => Some("is warned".into()),
        None => None,
    };
    let warnings = node.warnings.iter().filter(|warning| !warning.detail).map(|warning| field(&warning.text));
    let all: Vec<String> = cause.into_iter().chain(warnings).collect();
    if all.is_empty() { NONE.into() } else { all.join("; ") }
}

/// The table of nodes. It has the most useful figure of the forecast, and the one that it is sorted by.
pub(super) fn sorted_nodes_text(nodes: &[NodeView], uptimes: Option<&Uptimes>, sort: Option<&str>) -> String {
    let sort = sort.unwrap_or_default().trim_start_matches('-');
    let mut name_counts = BTreeMap::new();
    for name in nodes.iter().filter_map(|node| node.name.as_deref()) {
        *name_counts.entry(name).or_default() += 1;
    }

    let mut headings = Vec::new();
    let mut rows = vec![Vec::new(); nodes.len()];
    let mut add = |heading: &'static str, cell: &dyn Fn(&NodeView) -> String| {
        headings.push(heading);
        for (row, node) in rows.iter_mut().zip(nodes) {
            row.push(cell(node));
        }
    };

    add("name", &|node| name_text(node, &name_counts));
    add("key", &|node| short(&node.node));
    add("role", &role_text);
    if nodes.iter().any(|node| state_word(node).is_some()) {
        add("state", &|node| field(&state_word(node)));
    }
    if sort == "standing" {
        add("standing", &standing_text);
    }

    if let Some(Uptimes { uptimes }) = uptimes {
        add("uptime", &|node| field(&uptimes.get(node.node.as_str()).map(ToString::to_string)));
    }
    // Most networks of listed nodes pay nothing.
    let may_earn = |node: &NodeView| node.points.is_some_and(|points| points != 0 || node.list.is_none());
    if sort == "points" || nodes.iter().any(may_earn) {
        add("points", &|node| field(&node.points));
    }
    if sort == "last_answer_ago_ms" {
        add("last pong", &|node| duration_text(node.last_answer_ago_ms));
    }
    for figure in known_figures(nodes, |name| name == sort || name == "down_6h_percent") {
        add(figure.heading, &|node| field(&figure.text(node)));
    }

    if nodes.iter().any(|node| node.list.is_some()) {
        add("list", &|node| field(&node.list.as_ref().map(|list| list.name.clone())));
    }
    if nodes.iter().any(|node| !node.labels.is_empty()) {
        add("labels", &labels_text);
    }
    if nodes.iter().any(|node| readings_text(node) != NONE) {
        add("readings", &readings_text);
        if nodes.iter().any(|node| node.reported.data.as_deref().is_some_and(|data| data != "0")) {
            add("data", &|node| field(&node.reported.data));
        }
    }
    add("cause", &cause_text);

    let mut columns = Columns::new(&headings);
    for row in rows {
        columns.row(row);
    }
    columns.text("no nodes")
}

pub fn node_text(detail: &NodeDetail, uptime: Option<UptimeShare>) -> String {
    let node = &detail.node;
    let is_unclaimed = node.list.is_some() && node.owner.is_none();
    let has_never_served = node.condition.is_some() && node.last_served_ms.is_none();
    let excuse = node.excuse.as_ref().map(|excuse| {
        let until = excuse.until_round.map(|round| format!(", until round {round}")).unwrap_or_default();
        format!("{}{until}", field(&excuse.kind))
    });

    let mut rows = vec![
        ("node", field(&node.node)),
        ("name", field(&node.name)),
        ("role", role_text(node)),
        ("list", field(&node.list.as_ref().map(|list| format!("{}, with the id {}", list.name, list.id)))),
        ("labels", labels_text(node)),
    ];

    rows.extend(state::rows(&node.state));
    if has_never_served {
        rows.push(("last up", "never".into()));
    }

    rows.extend([
        ("cure", field(&detail.cause.as_ref().map(|cause| cause.cure.clone()).or(node.state.state_cure.clone()))),
        ("excuse", field(&excuse)),
        ("standing", standing_text(node)),
        ("reason", field(&detail.reason)),
        ("strikes", field(&detail.strikes)),
    ]);
    rows.extend(node.warnings.iter().map(|warning| ("warning", field(&warning.text))));
    if let Some(ban) = &detail.ban {
        let end = if ban.over {
            let event = if node.list.is_some() { "passes a check" } else { "connects" };
            format!("over: the node returns on probation when it {event}")
        } else {
            format!("about {}", time(ban.until_ms))
        };
        rows.push(("banned until", format!("round {}, {end}", ban.until_round)));
    }

    rows.extend([
        ("ip", field(&node.ip)),
        ("port", field(&node.port)),
        ("address", field(&node.address)),
        ("rest", field(&node.rest)),
        ("version", field(&node.software)),
        ("protocol", field(&node.version)),
        ("stream open", if node.list.is_none() { field(&node.connected) } else { NONE.into() }),
        ("in the queue", field(&node.queued)),
        ("joined in round", field(&node.joined_round)),
        ("last answer", duration_text(node.last_answer_ago_ms)),
        ("rtt", rtt(node.rtt_us)),
        ("readings", readings_text(node)),
        ("data", field(&node.reported.data)),
        ("class", field(&detail.class)),
        ("owner", if is_unclaimed { UNCLAIMED.into() } else { field(&node.owner) }),
        ("balance", field(&detail.earned)),
    ]);

    rows.extend(detail.paid_out.filter(|points| *points > 0).map(|points| ("paid out", field(&points))));
    let refusal = if node.payout_address_refused { " (not paid: it must be an Ethereum address)" } else { "" };
    rows.extend(node.payout_address.as_ref().map(|address| ("payout address", field(address) + refusal)));

    rows.extend(checks::node_rows(detail));
    rows.extend(uptime.map(|share| ("uptime", share.to_string())));
    let figures = known_figures(std::slice::from_ref(node), |name| name != "failures_7d");
    rows.extend(figures.into_iter().map(|figure| (figure.heading, field(&figure.text(node)))));
    rows.extend(rare_rows(detail));

    rows.retain(|(_, value)| value != NONE);
    pairs(&rows)
}

/// The rows that most nodes do not have, such as those of a replaced key or a retirement.
fn rare_rows(detail: &NodeDetail) -> Vec<(&'static str, String)> {
    let node = &detail.node;
    let mut rows = Vec::new();

    if let Some(accepted) = &node.outdated {
        let version = field(&node.version);
        rows.push((
            "outdated",
            format!("the node has protocol {version}, the cluster accepts {accepted}: update the node"),
        ));
    }
    if node.expelled {
        rows.push(("expelled", "yes: the supers refuse this key".into()));
    }

    rows.extend(node.next_key.iter().map(|key| ("next key", format!("{key}, from the next settlement on"))));
    let former_keys = node.former_keys.iter().rev();
    rows.extend(
        former_keys.map(|former| ("former key", format!("{}, until {}", former.key, time(former.replaced_ms)))),
    );

    if let Some(window) = &detail.maintenance {
        let reason = window.reason.as_ref().map(|reason| format!(", by an operator: {}", field(reason)));
        let text = format!("{} to {}{}", time(window.start_ms), time(window.end_ms), reason.unwrap_or_default());
        rows.push(("maintenance", text));
    }
    if let Some(objection) = &detail.objection {
        rows.push(("objection", format!("{}; see `pingward objections {}`", objection.status, short(&node.node))));
    }
    if let Some(retirement) = &detail.retirement {
        rows.extend([("retired", time(retirement.time_ms)), ("retired because", field(&retirement.reason))]);
    }

    rows
}

#[cfg(test)]
mod tests {
    use api::members::explanation::RoundExcuse;
    use api::members::{BanNow, Cause, CauseKind, ListMembership, StateView};
    use config::Role;
    use kernel::model::rounds::ExcuseKind;

    use super::*;
    use crate::client::decode;
    use crate::text::testing::{KEY, check};

    #[test]
    fn readings_and_data_are_shown_if_a_node_has_them() {
        let reported =
            decode(&serde_json::json!({ "readings": { "temp": -3.5, "pm25": 7 }, "data": "18446744073709551615" }));
        let table = nodes_text(&[NodeView { reported: reported.unwrap(), ..NodeView::default() }]);
        assert!(table.contains("pm25 7, temp -3.5  18446744073709551615"), "{table}");
        assert!(!nodes_text(&[follower()]).contains("readings"));
    }

    fn in_state(state: NodeState) -> StateView {
        StateView { state: Some(state), ..StateView::default() }
    }

    fn follower() -> NodeView {
        NodeView {
            node: KEY.into(),
            name: Some("follower-1".into()),
            role: Role::Follower.into(),
            standing: Some(Standing::Good.into()),
            ..NodeView::default()
        }
    }

    #[test]
    fn nodes_fit_eighty_columns() {
        let dead = StateView { state_cause: Some("was not connected".into()), ..in_state(NodeState::Banned) };
        let nodes = [
            NodeView {
                node: "1073a03e".into(),
                name: Some("super-1".into()),
                role: Role::Super.into(),
                ..NodeView::default()
            },
            NodeView { state: dead, banned: true, points: Some(40), ..follower() },
        ];
        let uptimes: Uptimes = decode(&serde_json::json!({ "uptimes": { KEY: 75 } })).unwrap();

        let text = sorted_nodes_text(&nodes, Some(&uptimes), None);
        check(
            &text,
            "
name        key       role      state   uptime  points  cause
super-1     1073a03e  super     -       -       -       is not connected
follower-1  8a88e3dd  follower  banned  75 %    40      was not connected
",
        );
        assert!(text.lines().all(|line| line.len() <= 80));
    }

    #[test]
    fn a_listed_node_shows_its_list_and_labels_and_nothing_about_pings() {
        let listed = |dropped| NodeView {
            name: Some("a.org".into()),
            list: Some(ListMembership { name: "mirrors".into(), id: "a.org/debian".into(), dropped }),
            labels: [("country".into(), "DE".into())].into(),
            state: in_state(if dropped { NodeState::Dropped } else { NodeState::Up }),
            last_served_ms: Some(1),
            ..follower()
        };

        check(
            &nodes_text(&[listed(false), listed(true)]),
            "
name   key       role    state    list     labels      cause
a.org  8a88e3dd  listed  up       mirrors  country=DE  -
a.org  8a88e3dd  listed  dropped  mirrors  country=DE  -
",
        );

        let text = node_text(&NodeDetail { node: listed(false), ..NodeDetail::default() }, None);
        for row in ["mirrors, with the id a.org/debian", "country=DE", "how to prove ownership"] {
            assert!(text.contains(row), "{text}");
        }
        assert!(!text.contains("stream") && !text.contains("follower"), "{text}");

        let ban = Some(BanNow { until_round: 9, until_ms: 0, reason: None, over: true, missing: true });
        let text = node_text(&NodeDetail { node: listed(false), ban, ..NodeDetail::default() }, None);
        assert!(text.contains("round 9, over: the node returns on probation when it passes a check\n"), "{text}");
    }

    #[test]
    fn an_excused_dead_node_is_not_just_good() {
        let node = NodeView {
            state: StateView { state_since_ms: Some(1_000), ..in_state(NodeState::Doubtful) },
            excuse: Some(RoundExcuse {
                kind: ExcuseKind::Reconnecting.into(),
                reason: "".into(),
                end: "".into(),
                until_round: Some(9),
                until_ms: None,
            }),
            last_served_ms: Some(1_000),
            ..follower()
        };

        let table = nodes_text(std::slice::from_ref(&node));
        assert!(table.contains("follower  doubtful") && !table.contains("good"), "{table}");

        let text = node_text(&NodeDetail { node, ..NodeDetail::default() }, None);
        let rows =
            "state         doubtful\nsince         1970-01-01 00:00:01Z\nexcuse        reconnecting, until round 9\n";
        assert!(text.contains(rows), "{text}");
    }

    #[test]
    fn a_node_that_is_excluded_for_its_version_is_outdated_and_not_good() {
        let node = NodeView {
            state: in_state(NodeState::Outdated),
            version: Some("0.1".into()),
            outdated: Some(">=0.2, <0.3".into()),
            ..follower()
        };
        let table = nodes_text(std::slice::from_ref(&node));
        assert!(table.contains("outdated") && !table.contains("good"), "{table}");
        let text = node_text(&NodeDetail { node, ..NodeDetail::default() }, None);
        assert!(text.contains("the node has protocol 0.1, the cluster accepts >=0.2, <0.3: update the node"), "{text}");
    }

    #[test]
    fn a_node_that_never_worked_or_is_expelled_is_not_good() {
        let never = NodeView { state: in_state(NodeState::Down), ..follower() };
        let expelled = NodeView { state: in_state(NodeState::Expelled), last_served_ms: Some(1), ..follower() };
        let table = sorted_nodes_text(&[never, expelled], None, Some("standing"));
        assert!(table.contains(" down ") && table.contains(" expelled ") && !table.contains("good"), "{table}");
    }

    #[test]
    fn the_table_does_not_call_a_node_banned_after_the_end_of_its_ban() {
        let node = NodeView { standing: Some(Standing::Banned.into()), ban_ended: true, ..follower() };
        let table = sorted_nodes_text(&[node], None, Some("standing"));
        assert!(table.contains("ban ended") && !table.contains("banned"), "{table}");
    }

    #[test]
    fn a_banned_node_begins_with_the_cause_and_has_no_empty_rows() {
        let reason = Some(String::from("4 strikes"));
        let reliability = decode(&serde_json::json!({ "uptime_day_percent": 75 })).unwrap();
        let version = Some("0.1".into());
        let software = Some("0.6.0".into());
        let detail = NodeDetail {
            node: NodeView {
                node: "8a".into(),
                state: StateView {
                    state_cause: Some("failed its check: answered 404".into()),
                    ..in_state(NodeState::Banned)
                },
                standing: Some(Standing::Banned.into()),
                version,
                software,
                reliability,
                ..follower()
            },
            ban: Some(BanNow { until_round: 9, until_ms: 0, reason: reason.clone(), over: false, missing: false }),
            cause: Some(Cause::new(CauseKind::FailedCheck, Some("answered 404"))),
            reason,
            ..NodeDetail::default()
        };
        let uptime = serde_json::json!({ "days": 1, "rounds_up": 3, "rounds": 6, "percent": 50,
            "suspect": 0, "maintenance": 0, "unknown": 0 });

        check(
            &node_text(&detail, Some(decode(&uptime).unwrap())),
            "
node          8a
name          follower-1
role          follower
state         banned
cause         failed its check: answered 404
cure          Repair the node's service, and then let a super check it again.
standing      banned
reason        4 strikes
banned until  round 9, about 1970-01-01 00:00:00Z
version       0.6.0
protocol      0.1
stream open   no
in the queue  no
uptime        50 % (up in 3 of 6 rounds on 1 day)
",
        );
    }
}
