//! Merges the alerts in the supers' bulletins into one list. The same bulletins give the same list on every super.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use api::action::Hint;
use api::json::to_json_text;
use api::status::{Alert, AlertCode, AlertScope, ClusterAlert, ClusterAlerts};
use kernel::NodeId;
use raft::Member;
use wire::bulletin::{Bulletin, SharedAlert};

/// What tells problems apart: the code, the subject, and for an alert of each super its summary and hint.
type Key<'a> = (&'a str, &'a str, Option<(&'a str, &'a str)>);

pub(super) fn share(Alert { code, about, summary, hint, hint_parts, is_first_hand, .. }: Alert) -> SharedAlert {
    let hint_parts = hint_parts.as_ref().map(to_json_text).unwrap_or_default();
    SharedAlert { code: code.into(), about, summary, hint, hint_parts, is_first_hand }
}

/// Only the text of a hint was made plain, so the parts and their commands must spell that text. Otherwise the text stands
/// alone.
fn read_parts(alert: &SharedAlert) -> Option<Hint> {
    let parts: Hint = serde_json::from_str(&alert.hint_parts).ok()?;
    parts.spells(&alert.hint).then_some(parts)
}

/// `node` and `own_name` are those of this super, which may be no member. `fresh` has the bulletins by author.
pub(super) fn merge(
    node: NodeId,
    own_name: &str,
    members: &[Member],
    fresh: &BTreeMap<NodeId, Arc<Bulletin>>,
) -> ClusterAlerts {
    // If a key has two replicas, the newer one is running.
    let names: BTreeMap<NodeId, String> = members.iter().map(|member| (member.key, member.display_name())).collect();
    let mut authors: Vec<(&str, &Bulletin)> = fresh
        .iter()
        .map(|(author, bulletin)| (names.get(author).map_or(own_name, String::as_str), &**bulletin))
        .collect();
    authors.sort_by_key(|(name, bulletin)| (Reverse(bulletin.leading_term), *name));
    let has_leader = authors.first().is_some_and(|(_, bulletin)| bulletin.leading_term.is_some());

    let mut problems: BTreeMap<Key<'_>, ClusterAlert> = BTreeMap::new();
    for (position, (name, bulletin)) in authors.iter().enumerate() {
        for alert in &bulletin.alerts {
            let SharedAlert { code, about, summary, hint, is_first_hand, .. } = alert;
            let shown = ClusterAlert {
                code: code.clone(),
                summary: summary.clone(),
                hint: hint.clone(),
                hint_parts: read_parts(alert),
                supers: Vec::new(),
            };
            if !AlertCode::parse(code).is_some_and(|code| code.scope() == AlertScope::Cluster) {
                problems.entry((code, about, Some((summary, hint)))).or_insert(shown).supers.push(name.to_string());
                continue;
            }

            // Only the leader says which problems the cluster has, because the state of another super can be old.
            let key = (&**code, &**about, None);
            let is_wanted = if problems.contains_key(&key) { *is_first_hand } else { position == 0 || !has_leader };
            if is_wanted {
                problems.insert(key, ClusterAlert { supers: vec![name.to_string()], ..shown });
            }
        }
    }

    let omitted: usize = authors.iter().map(|(_, bulletin)| bulletin.omitted_alerts as usize).sum();
    let unheard = names.iter().filter(|(key, _)| **key != node && !fresh.contains_key(key));
    let mut unheard: Vec<String> = unheard.map(|(_, name)| name.clone()).collect();
    unheard.sort();

    ClusterAlerts {
        omitted: omitted + problems.len().saturating_sub(ClusterAlerts::MAX_LISTED),
        alerts: problems.into_values().take(ClusterAlerts::MAX_LISTED).collect(),
        own_view_only: !unheard.is_empty() && fresh.keys().all(|author| *author == node),
        unheard,
    }
}

#[cfg(test)]
mod tests {
    use kernel::Term;

    use super::*;
    use crate::alerts::condition::tests::member;

    /// Each alert is a code, its subject and its summary.
    fn bulletin(leads: bool, alerts: &[[&str; 3]]) -> Arc<Bulletin> {
        let alerts = alerts.iter().map(|[code, about, summary]| SharedAlert {
            code: code.to_string(),
            about: about.to_string(),
            summary: summary.to_string(),
            hint: String::new(),
            hint_parts: String::new(),
            is_first_hand: summary.contains("own file"),
        });
        Arc::new(Bulletin { leading_term: leads.then_some(Term(1)), alerts: alerts.collect(), ..Bulletin::default() })
    }

    fn merged(at: u8, bulletins: &[(u8, Arc<Bulletin>)]) -> ClusterAlerts {
        let members: Vec<Member> = (1..=3).map(|number| member(number, Some(true))).collect();
        let fresh = bulletins.iter().map(|(number, bulletin)| (NodeId([*number; 32]), Arc::clone(bulletin))).collect();
        merge(NodeId([at; 32]), "own", &members, &fresh)
    }

    #[test]
    fn every_super_lists_each_problem_once_with_its_super() {
        let bulletins = [
            (1, bulletin(false, &[["moves_held", "ban", "stale words"], ["hook_failing", "webhook", "no delivery"]])),
            (2, bulletin(true, &[["moves_held", "ban", "held"], ["clock_off", "", "1 min"]])),
            (
                3,
                bulletin(
                    false,
                    &[["hook_failing", "webhook", "no delivery"], ["clock_off", "", "5 min"], ["later", "", "new"]],
                ),
            ),
        ];

        let all = merged(1, &bulletins);
        let lines: Vec<String> =
            all.alerts.iter().map(|it| format!("{}: {}", it.supers.join(", "), it.summary)).collect();
        let expected =
            ["super-2: 1 min", "super-3: 5 min", "super-1, super-3: no delivery", "super-3: new", "super-2: held"];
        assert_eq!(lines, expected);
        assert!(all.unheard.is_empty() && !all.own_view_only);
        assert!([2, 3].into_iter().all(|at| merged(at, &bulletins) == all));
    }

    #[test]
    fn the_leader_names_the_problems_of_the_cluster_in_the_words_of_who_knows_best() {
        let leader = (1, bulletin(true, &[["config_not_applied", "", "rejected somewhere"]]));
        let other = (
            2,
            bulletin(false, &[["config_not_applied", "", "its own file has a typo"], ["rounds_suspect", "", "old"]]),
        );

        let all = merged(3, &[leader, other.clone()]).alerts;
        assert!(matches!(&all[..], [only] if only.summary.contains("typo") && only.supers == ["super-2"]), "{all:?}");
        assert_eq!(merged(2, &[other]).alerts.len(), 2, "without a leader, each super speaks for itself");
    }

    #[test]
    fn a_super_says_whose_word_it_lacks() {
        let partial = merged(1, &[(1, bulletin(false, &[])), (2, bulletin(true, &[]))]);
        assert_eq!((partial.unheard, partial.own_view_only), (vec!["super-3".into()], false));
        assert!(merged(1, &[(1, bulletin(false, &[]))]).own_view_only);
        assert!(
            !merge(NodeId([1; 32]), "own", &[member(1, None)], &BTreeMap::new()).own_view_only,
            "it is the only super"
        );
    }

    #[test]
    fn the_actions_of_a_hint_reach_the_other_supers_if_they_match_its_text() {
        let alert = AlertCode::NoRounds.alert("", api::hint!["run ", api::action::ActionKind::Doctor]);
        let shared = share(alert.clone());
        assert!(alert.hint_parts.is_some() && read_parts(&shared) == alert.hint_parts);
        assert_eq!(read_parts(&SharedAlert { hint: "wait".into(), ..shared }), None);
    }

    #[test]
    fn the_list_is_bounded() {
        let subjects: Vec<String> = (0..180).map(|number| number.to_string()).collect();
        let bulletins = subjects.chunks(60).zip(1..).map(|(subjects, number)| {
            let alerts: Vec<[&str; 3]> = subjects.iter().map(|about| ["token_expiring", about, ""]).collect();
            (number, Arc::new(Bulletin::clone(&bulletin(false, &alerts)).limited()))
        });

        let all = merged(1, &bulletins.collect::<Vec<_>>());
        assert_eq!((all.alerts.len(), all.omitted), (100, 80));
    }
}
