//! Turns a row of the change log into a sentence. The rows of all releases are texts, so their subjects are parsed here.

use kernel::machine::outcome::ChangeLogEntry;
use kernel::policies::change::PolicyChangeKind;

/// A change in words. The text still has complete keys and digests.
pub(super) struct Sentence<'a> {
    pub(super) topic: &'static str,
    pub(super) kind: &'static str,
    pub(super) text: String,
    pub(super) slot: Option<&'a str>,
}

impl<'a> Sentence<'a> {
    pub(super) fn of(change: &'a ChangeLogEntry) -> Self {
        let (subject, suffix) = change.subject.split_once("; ").unwrap_or((&change.subject, ""));
        let words: Vec<&str> = subject.split(' ').collect();
        let (words, from, to) = (words.as_slice(), change.from.as_str(), change.to.as_str());
        let about = |topic| move |(kind, text)| Self { topic, kind, text, slot: None };
        if let ["policy", slot, rest @ ..] = words
            && let Some((kind, text)) = of_policy(slot, rest, suffix, change)
        {
            return Self { topic: "policies", kind, text, slot: Some(slot) };
        }
        let known = match words {
            ["setting", key] => Some(about("settings")(("setting", format!("set {key}: {from} → {to}")))),
            ["approvers"] => Some(about("policies")(("approvers", format!("changed the approvers: {from} → {to}")))),
            _ => None,
        };
        known
            .or_else(|| of_nodes(words, from, to).map(about("nodes")))
            .or_else(|| of_points(words, to).map(about("points")))
            .or_else(|| of_access(words, from, to).map(about("access")))
            .unwrap_or_else(|| about("cluster")(of_cluster(&change.subject, words, from, to)))
    }
}

/// The kind and the text of a change.
type Words = (&'static str, String);

fn of_policy(slot: &str, words: &[&str], suffix: &str, change: &ChangeLogEntry) -> Option<Words> {
    let (from, to) = (change.from.as_str(), change.to.as_str());
    let noun = if slot == "check" { "check".to_owned() } else { format!("{slot} policy") };
    let [old, new] = [from, to].map(|policy| if policy == "neutral" { "none" } else { policy });
    Some(match words {
        ["staged"] => ("staged", format!("staged the {noun} {new}")),
        ["approved"] => ("approved", format!("approved the {noun} {new}")),
        ["shadow"] if to.is_empty() => ("shadow", format!("ended the shadow of the {noun} {old}")),
        ["shadow"] => ("shadow", format!("started a shadow of the {noun} {new}")),
        ["from", "round", round] if change.policy_change == Some(PolicyChangeKind::Rollback) => {
            ("rollback", format!("rolled the {noun} back from {old} to {new}, from round {round}"))
        }
        ["from", "round", round] => {
            let replaced = if from == "neutral" { String::new() } else { format!(" in place of {old}") };
            let notice = if suffix.starts_with("emergency") { ", as an emergency without notice" } else { "" };
            ("activation", format!("activated the {noun} {new}{replaced}, from round {round}{notice}"))
        }
        ["returned", "from", "round", round] => {
            ("automatic_rollback", format!("rolled the failing {noun} back from {old} to {new}, from round {round}"))
        }
        ["from", "round", round, "cancelled"] => {
            ("cancelled", format!("cancelled the change of the {noun} to {old}, which was due in round {round}"))
        }
        ["accepted"] => ("moves_accepted", format!("accepted the {noun}'s held {to}")),
        ["builtin"] => ("builtin", format!("made {new} the {noun} of last resort")),
        ["in", "the", "file"] => ("file_policy", format!("read the {noun} {new} from the config file")),
        _ => return None,
    })
}

fn of_nodes(words: &[&str], from: &str, to: &str) -> Option<Words> {
    Some(match words {
        ["member", node] if to == "removed" => ("removal", format!("removed {node}: {from}")),
        ["member", node] => ("ban", format!("banned {node}{}", to.strip_prefix("banned")?)),
        ["members"] => ("removal", format!("removed the nodes that were {from}: {}", to.strip_suffix(" removed")?)),
        ["bans", "lifted"] => match (from, to.strip_suffix(" is good")) {
            ("", Some(node)) => ("lift", format!("restored the good standing of {node}")),
            ("", None) => ("lift", format!("lifted bans and suspensions: {to}")),
            _ => ("lift", format!("lifted the bans and suspensions {from}: {to}")),
        },
        ["objection", "of", node] => ("objection", format!("{to} the objection of {node}")),
        ["class", "of", node] => ("class", format!("changed the class of {node}: {from} → {to}")),
        ["endpoint", "of", node] if to.is_empty() => ("endpoint", format!("withdrew the endpoint {from} of {node}")),
        ["endpoint", "of", node] => ("endpoint", format!("approved the endpoint {to} for {node}")),
        ["key", node] if to == "expelled" => ("expulsion", format!("expelled {node}")),
        ["key", node] => ("admission", format!("admitted {node}{}", to.strip_prefix("admitted")?)),
        ["key", "of", "member", _] => ("key_replaced", format!("replaced the key of {from}, which is now {to}")),
        _ => return None,
    })
}

fn of_points(words: &[&str], to: &str) -> Option<Words> {
    Some(match words {
        ["compensation"] => ("compensation", format!("paid a compensation of {to}")),
        ["payout", name] => ("payout", format!("closed the payout {name}: {to}")),
        _ => return None,
    })
}

fn of_access(words: &[&str], from: &str, to: &str) -> Option<Words> {
    Some(match words {
        ["operator", name] if to == "revoked" => ("operator", format!("revoked the {from} {name}")),
        ["operator", name] => ("operator", format!("added the {to} {name}")),
        ["join", "token", digest] if to == "revoked" => ("token", format!("revoked the join token {digest}")),
        ["join", "token", digest] => ("token", format!("join token {digest} was {to}")),
        _ => return None,
    })
}

fn of_cluster(subject: &str, words: &[&str], from: &str, to: &str) -> Words {
    match words {
        ["super", name @ .., "removed"] => ("super", format!("removed the super {} from {from}", name.join(" "))),
        ["super", ..] => ("super", format!("gave {to} to the {}", subject.trim_end_matches(" promoted"))),
        ["validator", node, "removed", ..] => ("validator", format!("removed the validator {node} for equivocation")),
        ["validator", node] if to.is_empty() => ("validator", format!("removed the validator {node}")),
        ["validator", node] if from.is_empty() => ("validator", format!("added the validator {node} at {to}")),
        ["validator", node] => ("validator", format!("set the address of the validator {node} to {to}")),
        ["trusted", "presence"] => ("presence", format!("trusted the observations of {to}")),
        ["records", "of", "batch", ..] => ("batch", format!("had the {subject} judged by {to} in place of {from}")),
        ["forged", ..] => ("forgery", format!("refused a {subject}")),
        ["cluster", "time"] if to == "confirmed" => ("time", "confirmed the cluster's time".into()),
        ["cluster", "time"] => ("time", format!("set the cluster's time {to}")),
        ["feature", "level"] => ("feature_level", format!("raised the feature level from {from} to {to}")),
        ["cluster", "restored", ..] => ("restore", format!("restored the cluster {from} from a backup, as {to}")),
        _ if from.is_empty() => ("other", format!("{subject}: {to}")),
        _ => ("other", format!("{subject}: {from} → {to}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_become_sentences() {
        // subject | from | to | kind | text
        let rows = "\
            policy ban from round 9|A|B|activation|activated the ban policy B in place of A, from round 9
            policy check from round 1|neutral|B|activation|activated the check B, from round 1
            policy ban from round 9; emergency: no notice|A|B|activation|activated the ban policy B in place of A, from round 9, as an emergency without notice
            policy ban returned from round 9|B|neutral|automatic_rollback|rolled the failing ban policy back from B to none, from round 9
            policy ban from round 9 cancelled|B|A|cancelled|cancelled the change of the ban policy to B, which was due in round 9
            policy ban in the file||A|file_policy|read the ban policy A from the config file
            policy ban shadow|A||shadow|ended the shadow of the ban policy A
            member N|good|banned through round 599|ban|banned N through round 599
            members|absent for 3 days|2 removed|removal|removed the nodes that were absent for 3 days: 2
            bans lifted||N is good|lift|restored the good standing of N
            objection of N|open|rejected|objection|rejected the objection of N
            key N||expelled|expulsion|expelled N
            payout may||30 points to 2 members|payout|closed the payout may: 30 points to 2 members
            operator ops||auditor|operator|added the auditor ops
            super a b removed|seat 1||super|removed the super a b from seat 1
            something new|1|2|other|something new: 1 → 2";
        for row in rows.lines() {
            let [subject, from, to, kind, text] = row.trim().split('|').collect::<Vec<_>>()[..] else {
                panic!("{row}")
            };
            let change =
                ChangeLogEntry { subject: subject.into(), from: from.into(), to: to.into(), ..Default::default() };
            let sentence = Sentence::of(&change);
            assert_eq!((sentence.kind, sentence.text.as_str()), (kind, text));
        }
    }
}
