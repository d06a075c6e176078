//! The rows about a service and its checks, for `nodes NODE` and `status`.

use api::checks::{ChecksStatus, HealthView, MemberChecks, ServiceView};
use api::members::{NodeDetail, readings_text};

use crate::text::{field, pluralize};

type Rows = Vec<(&'static str, String)>;

/// No rows for a node without a service in a cluster without checks.
pub(super) fn node_rows(detail: &NodeDetail) -> Rows {
    let node = &detail.node;
    let mut rows = Vec::new();
    if let Some(endpoint) = &node.endpoint {
        let origin = if node.list.is_some() {
            "from its list"
        } else if detail.endpoint_approved {
            "approved by an operator"
        } else {
            "declared by the node"
        };
        rows.push(("endpoint", format!("{endpoint}, {origin}")));
    }
    rows.extend(detail.server_name.clone().map(|name| ("server name", name)));

    if node.endpoint.is_some() || detail.checks.is_some() {
        rows.push(("in the pool", field(&node.in_pool)));
    }
    rows.extend(detail.checks.iter().flat_map(|checks| result_rows(checks, node.list.is_some())));
    rows
}

pub(super) fn result_rows(checks: &MemberChecks, is_listed: bool) -> Rows {
    let effect = match (checks.is_enforced(is_listed), checks.excused == Some(true)) {
        (true, true) => "enforced, without a strike in this round",
        (true, false) => "enforced",
        (false, _) => "not enforced",
    };
    let when = match checks.spot_ms {
        Some(ms) => format!("in a spot check at {}", crate::text::time(ms)),
        None => format!("in round {}, {effect}", checks.round),
    };

    let mut rows = vec![("checks", format!("{} {when}", checks.outcome))];
    rows.extend(checks.supers.iter().map(|check| ("", format!("{} {}", check.observer, check.summary()))));
    rows
}

pub(super) fn service_text(service: &ServiceView) -> String {
    let path = service.path.as_ref().map(|path| format!(", path {path}")).unwrap_or_default();
    let name = service.name.as_ref().map(|name| format!(", name {name}")).unwrap_or_default();
    format!("port {}{}{path}{name}", service.port, if service.tls { " with TLS" } else { "" })
}

pub(super) fn health_rows(health: &HealthView) -> Rows {
    let mut rows = vec![("health", health_text(health))];
    let readings = health.readings.as_ref().filter(|readings| !readings.is_empty());
    rows.extend(readings.map(|readings| ("readings", field(&readings_text(readings)))));
    rows.extend(health.warnings.iter().map(|warning| ("health output", field(warning))));
    rows
}

fn health_text(health: &HealthView) -> String {
    match (&health.why, health.data) {
        (Some(why), _) => format!("answering no pings: {why}"),
        (None, Some(data)) => format!("passes, with data {data}"),
        (None, None) => "passes".into(),
    }
}

pub(super) fn cluster_rows(checks: &ChecksStatus) -> Rows {
    let policy = checks.policy_name.as_deref().unwrap_or("no component");
    let counts = checks
        .last
        .as_ref()
        .map(|last| format!("; last round: {} passed, {} failed, {} unknown", last.passed, last.failed, last.unknown));

    // A new node is checked between rounds, and an old entry stays without a pass.
    let exceeds_passes = checks.last.as_ref().is_some_and(|last| checks.pool > last.passed as usize);
    let remark = if exceeds_passes { "; some passed at another time" } else { "" };

    vec![
        ("checks", format!("{}, with {policy}{}", checks.mode, counts.unwrap_or_default())),
        ("pool", pluralize(&checks.pool, "endpoint", "endpoints") + remark),
    ]
}

#[cfg(test)]
mod tests {
    use api::checks::{CheckView, RoundChecks};
    use api::members::NodeView;
    use kernel::model::checks::{CheckMode, CheckOutcome};

    use super::*;
    use crate::text::pairs;
    use crate::text::testing::check;

    #[test]
    fn a_node_shows_its_endpoint_and_the_result_of_each_super() {
        assert_eq!(node_rows(&NodeDetail::default()), []);

        let result = |observer: &str, text: &str| CheckView {
            observer: observer.into(),
            outcome: CheckOutcome::Failed.into(),
            text: Some(text.into()),
            ..CheckView::default()
        };
        let supers = vec![result("super-1", "answered 404"), result("super-2", "\u{1b}[2J")];
        let detail = NodeDetail {
            node: NodeView { endpoint: Some("192.0.2.1:80/debian".into()), ..NodeView::default() },
            checks: Some(MemberChecks {
                round: 7,
                spot_ms: None,
                mode: CheckMode::Enforce.into(),
                outcome: CheckOutcome::Failed.into(),
                excused: None,
                supers,
            }),
            ..NodeDetail::default()
        };

        check(
            &pairs(&node_rows(&detail)),
            "
endpoint     192.0.2.1:80/debian, declared by the node
in the pool  no
checks       failed in round 7, enforced
             super-1 failed: answered 404
             super-2 failed: \\u001b[2J
",
        );
    }

    #[test]
    fn a_pool_that_is_larger_than_the_passes_of_the_last_round_says_why() {
        let text = |passed| {
            let last = Some(RoundChecks { mode: CheckMode::Observe.into(), passed, failed: 2, unknown: 0 });
            let policy_name = Some("check-http".into());
            pairs(&cluster_rows(&ChecksStatus { mode: CheckMode::Observe.into(), policy_name, last, pool: 1 }))
        };

        check(
            &text(0),
            "
checks  observe, with check-http; last round: 0 passed, 2 failed, 0 unknown
pool    1 endpoint; some passed at another time
",
        );
        assert!(text(1).ends_with("1 endpoint\n"));
    }
}
