//! Events as sentences.

use api::events::{
    ClaimEvent, ClockEvent, EventKind, LaggedEvent, LeaderEvent, OwnRoundEvent, PayoutEvent, PolicyEvent, RecordEvent,
    ShadowEvent, SuspectEvent, WarningEvent,
};
use api::kinds::{LAGGED, OwnerEventKind, RecordEventKind};
use api::members::{NodeState, OwnerEvent};
use api::rounds::RoundSummary;
use api::standing::MoveView;
use api::status::ChangeKind;
use api::status::ChangeView;
use kernel::PolicyEventKind;
use serde_json::Value;

use crate::client::{decode, printable};
use crate::text::{duration_text, field, pluralize, sentence, short, time};

/// The field that events of all kinds have, including kinds that this release does not know.
const TIME_FIELD: &str = "time_ms";

/// One event as a line of text.
pub(super) fn line(kind: &str, data: &Value) -> String {
    let description = describe(kind, data).unwrap_or_else(|| fields(data));
    sentence(&format!("{}  {kind:8}  {description}", time(data.get(TIME_FIELD).and_then(Value::as_u64))), 4)
}

/// `None` if this release does not know the event.
fn describe(kind: &str, data: &Value) -> Option<String> {
    if kind == LAGGED {
        return Some(match decode::<LaggedEvent>(data).ok()?.missed {
            Some(count) => format!("this command has missed {}", pluralize(&count, "event", "events")),
            None => {
                "this command may have missed events: the node has restarted, is another one, or no longer has them"
                    .into()
            }
        });
    }

    match EventKind::parse(kind)? {
        EventKind::Round if data.get("standing").is_some() => Some(own_round(&decode(data).ok()?)),
        EventKind::Round => {
            let RoundSummary { round, nodes, issued, suspect, causes, .. } = decode(data).ok()?;
            let causes = if suspect { format!(", suspect: {}", field(&causes)) } else { String::new() };
            Some(format!("round {round}: {nodes}, earned {issued}{causes}"))
        }
        EventKind::Warning => {
            let WarningEvent { node, name, warning, .. } = decode(data).ok()?;
            Some(format!("{}: {warning}", label(name.as_deref(), &node)))
        }
        EventKind::Standing | EventKind::Ban => {
            let MoveView { node, name, from, to, reason, .. } = decode(data).ok()?;
            Some(format!("{} went from {from} to {to}{}", label(name.as_deref(), &node), detail(reason.as_deref())))
        }
        EventKind::Claim => claim(&decode(data).ok()?),
        EventKind::Record => record(&decode(data).ok()?),
        EventKind::Policy => policy(&decode(data).ok()?),
        EventKind::Shadow => Some(shadow(&decode(data).ok()?)),
        EventKind::Leader => {
            let LeaderEvent { term, leader, .. } = decode(data).ok()?;
            Some(format!("the super {} is the leader in term {term}", short(&leader)))
        }
        EventKind::Settings | EventKind::Change => {
            let change: ChangeView = decode(data).ok()?;
            Some(format!("{}; by {}", change_text(&change), change.author))
        }
        EventKind::Owner => owner(&decode(data).ok()?),
        EventKind::Payout => {
            let PayoutEvent { name, members, points: paid, .. } = decode(data).ok()?;
            let paid = pluralize(&paid, "point", "points");
            let nodes = pluralize(&members, "node", "nodes");
            Some(format!("the payout {name} is closed, with {paid} for {nodes}"))
        }
        EventKind::Suspect => {
            let SuspectEvent { round, suspect_rounds, hint, .. } = decode(data).ok()?;
            Some(format!(
                "the {} up to round {round} were suspect; {hint}",
                pluralize(&suspect_rounds, "round", "rounds")
            ))
        }
        EventKind::Clock => {
            let ClockEvent { off_ms, hint, .. } = decode(data).ok()?;
            Some(format!("the leader's clock is off by {}; {hint}", duration_text(off_ms.unsigned_abs())))
        }
    }
}

fn label(name: Option<&str>, key: &str) -> String {
    name.map_or_else(|| format!("{key:.8}"), |name| format!("{name} ({key:.8})"))
}

/// A text after a colon; empty without one.
fn detail(text: Option<&str>) -> String {
    text.filter(|text| !text.is_empty()).map(|text| format!(": {text}")).unwrap_or_default()
}

fn points(count: i64) -> String {
    pluralize(&count, "point", "points")
}

/// An entry of the change log with its reason.
pub fn change_text(change: &ChangeView) -> String {
    let text = &change.text;
    // The text of a setting is its difference already.
    let further =
        change.diff.iter().filter(|_| change.kind != ChangeKind::Setting).map(|difference| difference.text.as_str());
    let parts: Vec<&str> = std::iter::once(text.as_str()).chain(further).collect();
    let reason = change.reason.as_ref().map(|reason| format!("; reason: {reason}")).unwrap_or_default();
    parts.join("; ") + &reason
}

fn own_round(event: &OwnRoundEvent) -> String {
    let state = event.state.state.unwrap_or(NodeState::Unknown).name();
    let cause = event.state.state_cause.as_ref().map(|cause| format!(" (it {cause})")).unwrap_or_default();
    let warning = event.warning.as_ref().map(|warning| format!("; {warning}")).unwrap_or_default();

    let round = event.round;
    let standing = &event.standing;
    let earned = points(event.earned);
    format!("round {round}: {state}{cause}, with the standing {standing} and {earned}{warning}")
}

fn claim(event: &ClaimEvent) -> Option<String> {
    let node = label(event.name.as_deref(), &event.node);
    Some(match event.paid {
        Some(paid) => format!("{node} claimed {}, and has {} left", points(paid), event.earned),
        None => format!("{node} claimed more than it had earned, and lost {}", points(event.penalty?)),
    })
}

fn record(event: &RecordEvent) -> Option<String> {
    match event.what.known()? {
        RecordEventKind::Sealed => {
            let records = pluralize(&event.count?, "record", "records");
            let refused = event.refused?;
            Some(format!("batch {} is sealed, with {records}; {refused} refused", event.batch?))
        }
        RecordEventKind::Stuck => {
            Some(format!("batch {} gets no quorum{}", event.batch?, detail(event.detail.as_deref())))
        }
        RecordEventKind::Validators => {
            let validators = pluralize(&event.validators?, "validator", "validators");
            Some(format!("the set has {validators}, and the quorum is {}", event.quorum?))
        }
    }
}

fn policy(event: &PolicyEvent) -> Option<String> {
    let subject = match &event.policy {
        Some(digest) => format!("the {} policy {}", event.slot, label(event.name.as_deref(), &short(digest))),
        None => format!("the {} slot", event.slot),
    };
    let round =
        |before: &str, after: &str| event.round.map(|n| format!(" {before} round {n}{after}")).unwrap_or_default();
    let from = round("from", " on");

    let predicate = match event.what.known()? {
        PolicyEventKind::Staged => return Some(format!("{subject} is staged")),
        PolicyEventKind::Approved => "got an approval".into(),
        PolicyEventKind::Ready => return Some(format!("{subject} is ready on {}", event.detail)),
        PolicyEventKind::Unready => "cannot run on a node".into(),
        PolicyEventKind::Scheduled | PolicyEventKind::Returned if event.policy.is_none() => {
            format!("will have no policy{from}")
        }
        PolicyEventKind::Scheduled => format!("will decide{from}"),
        PolicyEventKind::Emergency => format!("will decide{from}, in an emergency"),
        PolicyEventKind::Returned => format!("returns{from}, because its successor failed"),
        PolicyEventKind::Cancelled => "will not be activated".into(),
        PolicyEventKind::Active => format!("is active{from}"),
        PolicyEventKind::Neutral => format!("has no policy{from}"),
        PolicyEventKind::Shadow => "runs as a shadow".into(),
        PolicyEventKind::ShadowEnded => "has no shadow any more".into(),
        PolicyEventKind::Fault => format!("had a fault{}", round("in", "")),
        PolicyEventKind::Held => format!("has paused decisions{}", round("since", "")),
    };

    let hint = event.hint.as_ref().map(|hint| format!("; {hint}")).unwrap_or_default();
    Some(format!("{subject} {predicate}{}{hint}", detail(Some(&event.detail))))
}

fn shadow(event: &ShadowEvent) -> String {
    let subject = format!("in round {}, the shadow {} policy {}", event.round, event.slot, short(&event.policy));
    if let Some(fault) = &event.fault {
        return format!("{subject} had a fault: {fault}");
    }
    let paid = pluralize(&event.paid_otherwise, "node", "nodes");
    format!("{subject} gave {paid} other points, and {} another standing", event.placed_otherwise)
}

fn owner(event: &OwnerEvent) -> Option<String> {
    let predicate = match event.what.known()? {
        OwnerEventKind::Maintenance => {
            format!("has maintenance from {} to {}", time(event.start_ms), time(event.end_ms))
        }
        OwnerEventKind::MaintenanceEnded if event.reason.is_some() => "no longer has an operator's maintenance".into(),
        OwnerEventKind::MaintenanceEnded => "has ended its maintenance".into(),
        OwnerEventKind::Retired => "is retired".into(),
        OwnerEventKind::OwnerSet => format!("has the owner {}", short(&event.owner)),
        OwnerEventKind::KeyAnnounced => format!("gets the key {} at the next settlement", short(&event.next_key)),
        OwnerEventKind::KeyReplaced => format!("has a new key; the old one was {}", short(&event.former_key)),
        OwnerEventKind::Objection => "objects".into(),
        OwnerEventKind::Accepted | OwnerEventKind::Rejected => format!("had its objection {}", event.what),
        OwnerEventKind::PayoutAddress => match &event.payout_address {
            Some(address) => format!("has the payout address {address}"),
            None => "has no payout address any more".into(),
        },
    };

    Some(format!("{} {predicate}{}", label(event.name.as_deref(), &event.node), detail(event.reason.as_deref())))
}

/// The fields of an event of a later release.
fn fields(data: &Value) -> String {
    let Some(object) = data.as_object() else { return printable(&data.to_string()) };
    let known = object.iter().filter(|(name, value)| *name != TIME_FIELD && !value.is_null());
    known.map(|(name, value)| format!("{name}={}", field(value))).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use api::members::NodeCounts;
    use serde_json::json;

    use super::*;
    use crate::text::testing::KEY;

    /// Events with their sentences. `time_ms`, and the name and key of a node, are added to each.
    fn samples() -> Vec<(&'static str, Value, &'static str)> {
        let moved =
            json!({ "from": "good", "to": "warned", "reason": "1 miss", "index": 1, "strikes": 1, "by": "policy" });
        let changed = json!(ChangeView {
            author: "alice".into(),
            text: "set a.b: 1 → 2".into(),
            reason: Some("why not".into()),
            ..ChangeView::default()
        });
        let nodes = NodeCounts { up: 2, down: 1, ..NodeCounts::default() };
        let digest = format!("sha256:{KEY}");

        vec![
            (
                "round",
                json!(RoundSummary { round: 3, nodes, issued: 20, ..RoundSummary::default() }),
                "round 3: up 2, down 1, unknown 0, earned 20",
            ),
            (
                "round",
                json!({ "round": 3, "state": "up", "standing": "good", "earned": 1, "wallet": 0 }),
                "round 3: up, with the standing good and 1 point",
            ),
            (
                "round",
                json!({ "round": 3, "state": "down", "state_cause": "failed", "standing": "good", "earned": 1, "wallet": 0 }),
                "round 3: down (it failed), with the standing good and 1 point",
            ),
            ("standing", moved.clone(), "f (8a88e3dd) went from good to warned: 1 miss"),
            ("ban", moved, "f (8a88e3dd) went from good to warned: 1 miss"),
            ("warning", json!({ "round": 1, "warning": "banned soon" }), "f (8a88e3dd): banned soon"),
            (
                "claim",
                json!({ "result": "paid", "paid": 5, "earned": 2 }),
                "f (8a88e3dd) claimed 5 points, and has 2 left",
            ),
            (
                "record",
                json!({ "what": "sealed", "batch": 7, "count": 2, "refused": 0 }),
                "batch 7 is sealed, with 2 records; 0 refused",
            ),
            (
                "policy",
                json!({ "slot": "ban", "policy": digest, "what": "active", "round": 9, "detail": "" }),
                "the ban policy f (8a88e3dd) is active from round 9 on",
            ),
            (
                "shadow",
                json!({ "slot": "ban", "policy": digest, "round": 9, "paid_otherwise": 1, "placed_otherwise": 2,
                    "points": 0, "shadow_points": 0 }),
                "in round 9, the shadow ban policy 8a88e3dd gave 1 node other points, and 2 another standing",
            ),
            ("leader", json!({ "term": 2, "leader": KEY }), "the super 8a88e3dd is the leader in term 2"),
            ("settings", changed.clone(), "set a.b: 1 → 2; reason: why not; by alice"),
            ("change", changed, "set a.b: 1 → 2; reason: why not; by alice"),
            (
                "owner",
                json!({ "what": "maintenance", "start_ms": 0, "end_ms": 60_000 }),
                "f (8a88e3dd) has maintenance from 1970-01-01 00:00:00Z to 1970-01-01 00:01:00Z",
            ),
            (
                "suspect",
                json!({ "round": 9, "suspect_rounds": 3, "hint": "look" }),
                "the 3 rounds up to round 9 were suspect; look",
            ),
            ("payout", json!({ "members": 2, "points": 30 }), "the payout f is closed, with 30 points for 2 nodes"),
            ("clock", json!({ "off_ms": -500, "hint": "look" }), "the leader's clock is off by 500 ms; look"),
        ]
    }

    #[test]
    fn every_kind_of_event_is_a_sentence() {
        for (kind, mut data, expected) in samples() {
            (data[TIME_FIELD], data["node"], data["name"]) = (json!(0), json!(KEY), json!("f"));
            assert_eq!(line(kind, &data), format!("1970-01-01 00:00:00Z  {kind:8}  {expected}\n"));
        }
        for kind in EventKind::ALL {
            assert!(samples().iter().any(|(name, ..)| *name == kind.name()), "{kind:?} has no sample");
        }
    }

    #[test]
    fn an_event_of_a_later_release_shows_its_fields() {
        assert_eq!(line("new", &json!({ "a": 2, "b": null, "time_ms": 0 })), "1970-01-01 00:00:00Z  new       a=2\n");
    }
}
