//! Texts about a follower, for its log and its status.

use api::action::{Action, ActionKind, Hint, Machine};
use api::hint;
use api::text::{after_standing, format_utc};
use kernel::Standing;
use kernel::base::format::{format_duration, rounds};
use kernel::model::members::{AdmissionError, HelloRejection};
use wire::message::{FollowerStatus, PolicyName, ScheduledKind};
use wire::version::OURS;

use crate::announced_policies::{NoticePeriod, PolicyChange, PolicyChangeKind};

pub const RETIRED: &str = "the owner has retired this node";
pub const RETIRED_REMEDY: &str =
    "disable its service, and keep its key for the wallet; a new node needs another node.key_file";

/// An explanation in two sentences.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// What happened.
    pub what: String,
    /// What to do about it.
    pub remedy: Hint,
}

/// Explains a refusal and its remedy.
pub fn explain_rejection(refusal: &HelloRejection) -> Explanation {
    let join_again = hint!["stop the node, and run ", ActionKind::Join, " in its folder with a new token"];
    let (what, remedy) = match refusal {
        HelloRejection::WrongCluster { ours, ancestors } if !ancestors.is_empty() => (
            format!(
                "the super has restored a backup as {ours}, but it is not a current super of this node's cluster, or \
                 that incarnation does not continue this node's"
            ),
            hint!["if the operator confirms the restore, ", join_again],
        ),
        HelloRejection::WrongCluster { ours, .. } => (
            format!("the super belongs to the cluster {ours}, which is not this node's"),
            hint!["set cluster.id and cluster.supers; if that cluster was created again on purpose, ", join_again],
        ),
        HelloRejection::Outdated { accept } => (
            format!("this release speaks protocol {OURS}, the cluster accepts {accept}"),
            "install a release that speaks one of those versions; this node loses nothing meanwhile and gets no \
             strike"
                .into(),
        ),
        HelloRejection::Banned { until, until_ms, reason } => (
            format!("banned through round {until}, about until {}: {}", format_utc(*until_ms), or_none(reason)),
            "wait: the node comes back automatically, on probation; an operator may lift the ban earlier".into(),
        ),
        HelloRejection::PortMismatch { declared, seen } => (
            format!("this node declared port {declared}, but the super sees port {seen}"),
            "a router in between rewrites ports: let it keep source ports, or ask the operator to set \
             round.require_declared_port = false"
                .into(),
        ),
        HelloRejection::PortTaken => (
            "another node is connected from this address and port".into(),
            "give each node behind one address its own follower.connect_port".into(),
        ),
        // Supers of every release send this one refusal for all of these causes.
        HelloRejection::Busy { .. } => (
            "the super cannot accept this node now: the supers have no leader, or this super is catching up or has no \
             free capacity"
                .into(),
            hint![
                "wait: the node retries automatically; if this lasts, ask the operator to run ",
                Action::from(ActionKind::ShowStatus).on(Machine::Super),
                " on a super",
            ],
        ),
        HelloRejection::Full { what, .. } => (
            format!("the cluster is at capacity: {what}"),
            "ask the operator to raise guardrails.members or the limits beside it; the node retries \
             automatically"
                .into(),
        ),
        HelloRejection::SlowDown { .. } => (
            "the node must wait for the next round: its new key applies only then, or this round has too many joins"
                .into(),
            "wait: the node retries automatically".into(),
        ),
        HelloRejection::WrongRole => (
            "this node's key belongs to a super or a validator".into(),
            "a key has one role: name another file in node.key_file; the next start creates it".into(),
        ),
        HelloRejection::Retired => (RETIRED.into(), RETIRED_REMEDY.into()),
        HelloRejection::NotAdmitted(error) => return explain_admission(*error),
        HelloRejection::SameKey { from } => (
            format!("the same key also connects from {from}: two machines use it, and the other one connected first"),
            "stop one of the two; a second node needs a key of its own: start it with an empty data folder, without a \
             copy of node.key"
                .into(),
        ),
        HelloRejection::Malformed { what } => {
            (format!("the super rejects this node's details: {what}"), "correct it in the config".into())
        }
    };
    Explanation { what, remedy }
}

/// Explains why a key may not be a member, and the remedy.
pub fn explain_admission(error: AdmissionError) -> Explanation {
    let new_token = hint![
        "ask the operator for a join token and run ",
        ActionKind::Join,
        " in the node's folder, or send the operator this node's key for ",
        ActionKind::AdmitKey,
        "; a running node retries automatically",
    ];
    let (what, remedy) = match error {
        AdmissionError::NotInvited => ("this network admits only invited nodes".into(), new_token),
        AdmissionError::UnknownInvitation => ("the invitation has expired or was revoked".into(), new_token),
        AdmissionError::UsedInvitation => ("the invitation is used up".into(), new_token),
        AdmissionError::Expelled => (
            "an operator has expelled this node's key".into(),
            "stop the node, unless an admin admits the key again; its earned points can still be claimed".into(),
        ),
        AdmissionError::Replaced(by) => (
            format!("the owner has replaced this node's key by {by}"),
            "stop the node, move the new key file over its node.key (`node.key_file`), and start it again".into(),
        ),
    };
    Explanation { what, remedy }
}

/// Explains that this machine's clock differs from a super's by `off_ms`, and from the cluster's time by
/// `cluster_off_ms`; negative: it is behind.
pub fn describe_clock(off_ms: i64, cluster_off_ms: i64) -> String {
    let side = if off_ms < 0 { "behind" } else { "ahead of" };
    let off = format_duration(off_ms.unsigned_abs());
    let hint = if cluster_off_ms.unsigned_abs() < off_ms.unsigned_abs() / 2 {
        "the super's clock is wrong, because the cluster's time agrees with this one"
    } else {
        "switch on time synchronisation; if it is on, the super's clock is wrong, so tell the operator"
    };
    format!("this machine's clock is {off} {side} the super's: {hint}; pings and points are not affected")
}

/// Describes a change of standing in one line.
pub fn describe_standing(report: &FollowerStatus) -> String {
    let why = after_standing(report.status.standing.name(), Some(&report.status.reason));
    let earliest_return = match (report.status.until, report.until_ms) {
        (Some(round), Some(ms)) => format!("; earliest return after round {round}, about {}", format_utc(ms)),
        (Some(round), None) => format!("; earliest return after round {round}"),
        (None, _) => String::new(),
    };

    match report.status.standing {
        Standing::Good => "in good standing".into(),
        Standing::Warned => format!("warned{why}; no consequences yet"),
        Standing::Suspended => format!("suspended{why}; pinged and not paid{earliest_return}"),
        Standing::Banned => format!("banned{why}{earliest_return}"),
        Standing::Probation => "back on probation: paid, with stricter limits".into(),
    }
}

/// Describes a policy change in one line.
pub fn describe_policy_change(change: &PolicyChange) -> String {
    let PolicyChange { slot, policy, round, kind } = change;
    let rule = policy.as_ref().map_or_else(|| "none, the slot is neutral".into(), policy_text);
    let from = round.map_or_else(String::new, |round| format!(" from round {round} on"));

    match kind {
        PolicyChangeKind::Scheduled(scheduled_kind, NoticePeriod { rounds: in_rounds, ms }) => {
            let how = match scheduled_kind {
                None | Some(ScheduledKind::Scheduled) => "changes",
                Some(ScheduledKind::Returned) => "failed too often and changes automatically",
                Some(ScheduledKind::Emergency) => "changes in an emergency",
            };
            format!("the {slot} rule {how}{from} (in {}, about {}): {rule}", rounds(*in_rounds), format_duration(*ms))
        }
        PolicyChangeKind::Cancelled => format!("the change of the {slot} rule{from} was cancelled: {rule}"),
        PolicyChangeKind::Active if round.is_some() => format!("the {slot} rule applies{from}: {rule}"),
        PolicyChangeKind::Active => format!("the {slot} rule has changed meanwhile to: {rule}"),
    }
}

fn policy_text(policy: &PolicyName) -> String {
    let digest = policy.digest.to_string();
    let words = [&policy.name, &policy.version, &digest].map(String::as_str);
    words.into_iter().filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}

fn or_none(reason: &str) -> &str {
    if reason.is_empty() { "no reason given" } else { reason }
}

#[cfg(test)]
mod tests {
    use kernel::model::policies::Slot;
    use kernel::model::rounds::Presence;
    use kernel::{Digest, MemberStatus, NodeId, Points, RoundId};

    use super::*;

    #[test]
    fn every_refusal_has_a_cause_and_a_remedy() {
        let all = [
            HelloRejection::WrongCluster { ours: "lab#00".into(), ancestors: Vec::new() },
            HelloRejection::Outdated { accept: ">=0.2".into() },
            HelloRejection::Banned { until: RoundId(7), until_ms: 1_000, reason: String::new() },
            HelloRejection::PortMismatch { declared: 1, seen: 2 },
            HelloRejection::PortTaken,
            HelloRejection::Busy { retry_ms: 1 },
            HelloRejection::Full { what: "the queue: 20000 members".into(), retry_ms: 1 },
            HelloRejection::SlowDown { retry_ms: 1 },
            HelloRejection::WrongRole,
            HelloRejection::SameKey { from: "10.0.0.1:7".into() },
            HelloRejection::Retired,
            HelloRejection::NotAdmitted(AdmissionError::NotInvited),
            HelloRejection::NotAdmitted(AdmissionError::UnknownInvitation),
            HelloRejection::NotAdmitted(AdmissionError::UsedInvitation),
            HelloRejection::NotAdmitted(AdmissionError::Expelled),
            HelloRejection::NotAdmitted(AdmissionError::Replaced(NodeId([1; 32]))),
            HelloRejection::Malformed { what: "the name".into() },
        ];
        assert_eq!(all.each_ref().map(HelloRejection::code), HelloRejection::CODES);
        for why in all {
            let explanation = explain_rejection(&why);
            assert!(!explanation.what.is_empty() && !explanation.remedy.is_empty(), "{}", why.code());
        }

        let banned = HelloRejection::Banned { until: RoundId(7), until_ms: 1_000, reason: "missed 4 in a row".into() };
        assert_eq!(
            explain_rejection(&banned).what,
            "banned through round 7, about until 1970-01-01 00:00:01Z: missed 4 in a row"
        );
    }

    #[test]
    fn a_busy_super_may_lack_a_leader() {
        let what = explain_rejection(&HelloRejection::Busy { retry_ms: 1 }).what;
        assert!(what.contains("no leader") && !what.contains("overloaded"), "{what}");
    }

    #[test]
    fn the_text_says_whose_clock_is_off_and_by_how_much() {
        assert!(describe_clock(-3 * 3_600_000, 0).starts_with("this machine's clock is 3 h behind the super's"));
        assert!(!describe_clock(3_600_000, 20).contains("switch on"));
        assert!(describe_clock(3_600_000, 3_600_020).contains("switch on"));
        assert!(describe_clock(20 * 3_600_000, 0).starts_with("this machine's clock is 20 h ahead of the super's"));
    }

    #[test]
    fn a_suspension_names_its_reason_and_its_end() {
        let status = MemberStatus {
            node: NodeId([0; 32]),
            round: RoundId(3),
            presence: Presence::Down,
            standing: Standing::Suspended,
            reason: "missed 3 in a row".into(),
            earned: Points(0),
            wallet: Points(0),
            until: Some(RoundId(9)),
        };
        let report =
            FollowerStatus { status, until_ms: Some(0), warning: None, checks: None, maintenance: None, state: None };

        assert_eq!(
            describe_standing(&report),
            "suspended: missed 3 in a row; pinged and not paid; earliest return after round 9, about \
             1970-01-01 00:00:00Z"
        );
    }

    #[test]
    fn each_policy_change_is_one_line() {
        let policy_2 = PolicyName { digest: Digest([2; 32]), name: "ban-strikes".into(), version: "0.2.0".into() };
        let rule = format!("ban-strikes 0.2.0 sha256:{}", "02".repeat(32));
        let change = |policy, round: Option<u64>, kind| PolicyChange {
            slot: Slot::Ban,
            policy,
            round: round.map(RoundId),
            kind,
        };
        let scheduled = |kind, rounds| PolicyChangeKind::Scheduled(kind, NoticePeriod { rounds, ms: rounds * 10_000 });
        let some = Some(policy_2);

        for (change, line) in [
            (
                change(some.clone(), Some(40), scheduled(Some(ScheduledKind::Scheduled), 12)),
                format!("the ban rule changes from round 40 on (in 12 rounds, about 2 min): {rule}"),
            ),
            (
                change(some.clone(), Some(40), scheduled(Some(ScheduledKind::Emergency), 1)),
                format!("the ban rule changes in an emergency from round 40 on (in 1 round, about 10 s): {rule}"),
            ),
            (
                change(None, Some(40), scheduled(Some(ScheduledKind::Returned), 2)),
                "the ban rule failed too often and changes automatically from round 40 on (in 2 rounds, about 20 \
                 s): none, the slot is neutral"
                    .into(),
            ),
            (
                change(some.clone(), Some(40), PolicyChangeKind::Cancelled),
                format!("the change of the ban rule from round 40 on was cancelled: {rule}"),
            ),
            (
                change(some.clone(), Some(40), PolicyChangeKind::Active),
                format!("the ban rule applies from round 40 on: {rule}"),
            ),
            (change(some, None, PolicyChangeKind::Active), format!("the ban rule has changed meanwhile to: {rule}")),
        ] {
            assert_eq!(describe_policy_change(&change), line);
        }
    }
}
