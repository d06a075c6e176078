//! The report of an audit, as text and as JSON.

use std::collections::BTreeMap;

use api::action::ActionKind;
use api::json::{non_empty, nonzero_round};
use api::points::{PayoutTerms, PayoutView};
use commands::client::printable;
use commands::restore::backup_contents::BackupContents;
use commands::text::{Columns, field, pairs, pluralize, time};
use kernel::MemberNumber;
use kernel::model::points::Payout;
use kernel::replay::audit::Totals;
use kernel::replay::audit::summary::{Grant, PointFlows, RestoreSummary};
use node::audit::AuditResult;
use serde_json::{Value, json};

use crate::points::payout::price_text;

/// A restore issues points to every node that earned since the backup, and a grant stands out among the largest sums.
const SHOWN_REISSUED: usize = 20;

pub(super) fn to_json(result: &AuditResult, records: Option<&BackupContents>, verdict: &str) -> Value {
    let totals = result.totals;
    let difference = result.difference.as_ref().map(|found| {
        json!({
            "round": found.round.0, "log_index": found.index.0, "node": found.node.map(|node| node.to_string()),
            "name": result.name, "subject": found.subject, "recorded": found.recorded, "derived": found.derived,
        })
    });

    let mut report = json!({
        "result": verdict, "difference": difference, "cluster": result.cluster.to_string(),
        "trusted_round": nonzero_round(result.trusted_until), "last_round": result.last_round.0,
        "rounds": totals.rounds, "commands": totals.commands, "operator_commands": totals.operator_commands,
        "reports": totals.reports, "missing_reports": totals.missing_reports, "policy_calls": totals.policy_calls,
        "faults": totals.faults, "skipped_rounds": totals.skipped_rounds, "statements": totals.statements,
        "unchecked_claims": totals.claims, "unchecked_transfers": totals.transfers,
        "unchecked_owner_requests": totals.owner_requests, "signed_requests": totals.signed_requests,
        "forgeries": totals.forgeries, "payouts": totals.payouts, "restores": totals.restores,
        "members": result.members, "wallets": result.wallets,
        "records": records.map(|records| json!({ "saved": records.intact.len(), "lacking": records.lacking.len() })),
    });
    if let (Some(report), Value::Object(books)) = (report.as_object_mut(), books_json(result)) {
        report.extend(books);
    }
    report
}

fn books_json(result: &AuditResult) -> Value {
    let summary = &result.summary;
    let points: serde_json::Map<_, _> =
        flows(&summary.flows).map(|(key, _, points)| (key.into(), points.into())).into_iter().collect();
    let grant = |grant: &Grant| json!({ "node": grant.node.to_string(), "name": non_empty(&grant.name), "points": grant.points.0 });
    let payout = |payout: &Payout| json!({ "payout": PayoutView::of(payout), "derived_points": summary.derived_points(payout).0 });
    let restore = |restore: &RestoreSummary| {
        let lost: serde_json::Map<_, _> =
            restore.lost.iter().map(|(kind, count)| (kind.name().into(), (*count).into())).collect();
        json!({
            "round": restore.round.0, "backup_ms": restore.backup_ms, "restored_ms": restore.restored_ms,
            "recovered_until_ms": restore.recovered_until_ms, "lost": lost,
        })
    };
    let statement = result.statement.as_ref().map(|statement| {
        json!({
            "cluster": statement.cluster.to_string(), "round": statement.round.0, "time_ms": statement.time_ms,
            "root": statement.root.to_string(), "derived": statement.round > result.trusted_until,
        })
    });

    json!({
        "from_ms": summary.from_ms, "to_ms": result.to_ms, "points": points,
        "grants": largest_first(&summary.grants).into_iter().map(grant).collect::<Vec<_>>(),
        "reissued": largest_first(&summary.reissued).into_iter().map(grant).collect::<Vec<_>>(),
        "all_payouts": result.payouts.iter().map(payout).collect::<Vec<_>>(),
        "all_restores": summary.restores.iter().map(restore).collect::<Vec<_>>(),
        "last_statement": statement, "not_derived": reservations(result),
    })
}

/// The key in JSON, the label and the signed points of each line of the account.
fn flows(flows: &PointFlows) -> [(&'static str, &'static str, i64); 9] {
    [
        ("opening", "in balances and wallets at the start", flows.opening.0),
        ("rewards", "rewards", flows.rewards.0),
        ("grants", "grants by operators", flows.grants.0),
        ("restored", "issued again by restores", flows.restored.0),
        ("returned", "returned from payouts", flows.returned.0),
        ("taken", "deductions and penalties", -flows.taken.0),
        ("fees", "fees", -flows.fees.0),
        ("paid_out", "paid out", -flows.paid_out.0),
        ("closing", "in balances and wallets at the end", flows.closing().0),
    ]
}

fn largest_first(all: &BTreeMap<MemberNumber, Grant>) -> Vec<&Grant> {
    let mut grants: Vec<&Grant> = all.values().collect();
    grants.sort_by_key(|grant| std::cmp::Reverse(grant.points));
    grants
}

/// What the audit has taken on trust.
fn reservations(result: &AuditResult) -> Vec<String> {
    let mut all = Vec::new();
    if result.trusted_until.0 > 0 {
        all.push(format!("the rounds up to {}, whose history is deleted", result.trusted_until));
    }
    if result.totals.skipped_rounds > 0 {
        all.push(format!("a policy in {}", pluralize(&result.totals.skipped_rounds, "round", "rounds")));
    }
    if result.totals.restores > 0 {
        let restores = pluralize(&result.totals.restores, "restore", "restores");
        all.push(format!("what {restores} lost, and what returned from a super's files without signatures"));
    }

    let missing = |ms: &u64| {
        let is_restored = result.summary.restores.iter().any(|restore| restore.restored_ms >= *ms);
        let cure = if is_restored { String::new() } else { format!(" (the cure is {})", ActionKind::RestoreGroup) };
        format!("lost rounds, which a validator reported at {}, and any payouts in them{cure}", time(*ms))
    };
    all.extend(result.summary.missing_rounds_ms.iter().map(missing));

    let mut partial = result.payouts.iter().filter(|payout| result.summary.derived_points(payout) < payout.paid.points);
    if let Some(latest) = partial.next_back() {
        let others = Some(partial.count()).filter(|count| *count > 0);
        let others = others.map(|count| format!(", and of {}", pluralize(&count, "earlier one", "earlier ones")));
        all.push(format!("points of the payout {}{}", latest.name, others.unwrap_or_default()));
    }
    all
}

fn books_text(result: &AuditResult) -> String {
    let mut points = Columns::new(&["points", "sum"]);
    for (_, label, sum) in flows(&result.summary.flows) {
        points.row([label.into(), field(&sum)]);
    }
    let mut parts = vec![points.text("")];

    parts.extend(receivers_text("grants to", &result.summary.grants, usize::MAX));
    parts.extend(receivers_text("issued again to", &result.summary.reissued, SHOWN_REISSUED));
    parts.extend(result.summary.restores.iter().map(restore_text));
    parts.extend(result.payouts.iter().map(|payout| payout_text(payout, result.summary.derived_points(payout).0)));
    parts.join("\n")
}

fn receivers_text(heading: &str, all: &BTreeMap<MemberNumber, Grant>, limit: usize) -> Option<String> {
    let mut receivers = Columns::new(&[heading, "points", "key"]);
    for Grant { node, name, points } in largest_first(all).into_iter().take(limit) {
        receivers.row([field(&non_empty(name)), field(&points.0), node.to_string()]);
    }

    let more = match all.len().saturating_sub(limit) {
        0 => String::new(),
        count => format!("and {}; --json lists all\n", pluralize(&count, "other", "others")),
    };
    (!all.is_empty()).then(|| receivers.text("") + &more)
}

fn restore_text(restore: &RestoreSummary) -> String {
    let RestoreSummary { round, backup_ms, restored_ms, recovered_until_ms, lost } = restore;
    let mut rows = vec![
        ("restore", format!("at {}, of the state of {}", time(*restored_ms), time(*backup_ms))),
        ("lost", format!("the rounds after {round} until then, with their strikes and uptime")),
    ];
    rows.extend(lost.iter().map(|(kind, count)| ("", format!("{} ({count})", kind.name().replace('_', " ")))));

    let known_until = time(recovered_until_ms.unwrap_or(*backup_ms));
    rows.push(("unknown", format!("any points, payouts and other changes between {known_until} and the restore")));
    pairs(&rows)
}

fn payout_text(payout: &Payout, derived: i64) -> String {
    let all = payout.paid.points.0;
    let share = match i128::from(derived).saturating_mul(1_000).checked_div(all.into()) {
        Some(share) if derived < all => format!("only {}.{} %: {derived} of {all} points", share / 10, share % 10),
        Some(_) | None => "100 % of its points".into(),
    };

    let members = pluralize(&payout.paid.members, "node", "nodes");
    let mut rows = vec![
        ("payout", format!("{}, closed at {}", payout.name, time(payout.time_ms))),
        ("points", format!("{all} to {members}")),
        ("price", price_text(&PayoutTerms::of(payout)).unwrap_or_else(|| "none".into())),
        ("digest", payout.digest.to_string()),
        ("audited", share),
    ];
    rows.extend(
        payout.returned.is_some().then(|| ("returned", pluralize(&payout.returned_share().points, "point", "points"))),
    );
    pairs(&rows)
}

pub(super) fn text(result: &AuditResult, records: Option<&BackupContents>, verdict: &str) -> String {
    let totals = result.totals;
    let start = match result.trusted_until.0 {
        0 => "the creation of the cluster".into(),
        round => format!("the state after round {round}, which is trusted: earlier history is deleted"),
    };

    let mut rows = vec![
        ("cluster", printable(&result.cluster.to_string())),
        ("period", format!("{} to {}", time(result.summary.from_ms), time(result.to_ms))),
        ("start", start),
        ("rounds", format!("{} derived again; history ends with round {}", totals.rounds, result.last_round)),
        ("commands", format!("{} applied, {} of them changes by operators", totals.commands, totals.operator_commands)),
    ];
    rows.extend(author_rows(&totals));
    rows.extend([
        ("signed reports", format!("{} verified, {} missing", totals.reports, totals.missing_reports)),
        ("policy calls", format!("{} repeated, {} recorded as faults", totals.policy_calls, totals.faults)),
        ("statements", format!("{} confirmed", totals.statements)),
    ]);

    rows.extend(records.filter(|records| !records.due().is_empty()).map(|records| {
        let remark = if records.is_state_only { "; the backup was made without records" } else { "" };
        ("sealed records", format!("{} of {} are intact{remark}", records.intact.len(), records.due().len()))
    }));

    if let Some(statement) = &result.statement {
        let remark = if statement.round > result.trusted_until { "" } else { ", not derived" };
        rows.push((
            "last statement",
            format!("after round {}, at {}{remark}", statement.round, time(statement.time_ms)),
        ));
        rows.push(("its root", statement.root.to_string()));
    }

    let Some(found) = &result.difference else {
        let members = pluralize(&result.members, "node", "nodes");
        let wallets = pluralize(&result.wallets, "wallet", "wallets");
        let reservations = reservations(result);
        let but = if reservations.is_empty() { "" } else { ", but not all was derived" };

        // The result is last, because the lists can be long.
        let reservations = reservations.into_iter().zip(std::iter::once("not derived").chain(std::iter::repeat("")));
        let mut end: Vec<_> = reservations.map(|(text, label)| (label, text)).collect();
        end.push(("result", format!("{verdict}: no difference for {members} and {wallets}{but}")));
        return [pairs(&rows), books_text(result), pairs(&end)].join("\n");
    };

    rows.push(("first difference", format!("round {}, log index {}", found.round, found.index)));
    let name = result.name.as_ref().map(|name| format!(" ({})", printable(name))).unwrap_or_default();
    rows.extend(found.node.map(|node| ("node", format!("{node}{name}"))));
    let values = [("value", &found.subject), ("recorded", &found.recorded), ("derived", &found.derived)];
    rows.extend(values.map(|(label, text)| (label, printable(text))));
    pairs(&rows)
}

/// What the audit knows about the authors of signed requests.
fn author_rows(totals: &Totals) -> Vec<(&'static str, String)> {
    let mut rows = vec![("signed requests", format!("{} verified", totals.signed_requests))];
    if [totals.claims, totals.transfers, totals.owner_requests] != [0; 3] {
        let claims = pluralize(&totals.claims, "claim", "claims");
        let transfers = pluralize(&totals.transfers, "transfer", "transfers");
        let requests = pluralize(&totals.owner_requests, "owner's request", "owners' requests");
        let text = format!("the authors of {claims}, {transfers} and {requests} from before feature level 5");
        rows.push(("not checked", text));
    }

    let forgeries = match totals.forgeries {
        0 => "none".into(),
        count => format!("{count} refused, without effect; `pingward changes` names the super that proposed them"),
    };
    rows.push(("forgeries", forgeries));
    rows
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::check;

    #[test]
    fn verified_unchecked_and_forged_requests_are_counted_apart() {
        let honest = Totals { signed_requests: 7, ..Totals::default() };
        check(&pairs(&author_rows(&honest)), "signed requests  7 verified\nforgeries        none\n");
        check(
            &pairs(&author_rows(&Totals { claims: 2, owner_requests: 1, forgeries: 3, ..honest })),
            "
signed requests  7 verified
not checked      the authors of 2 claims, 0 transfers and 1 owner's request from before feature level 5
forgeries        3 refused, without effect; `pingward changes` names the super that proposed them
",
        );
    }
}
