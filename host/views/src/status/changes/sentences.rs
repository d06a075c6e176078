//! Turns a row of the change log into a sentence.

use api::status::ChangeKind as Kind;
use kernel::base::format::pluralize;
use kernel::model::policies::{PolicyChangeKind, Slot};
use kernel::rules::policies::NEUTRAL;
use kernel::{ChangeLogEntry, ChangeSubject, PolicyStep};

/// A change in words. The text still has complete keys and digests.
pub(super) struct Sentence {
    pub(super) topic: &'static str,
    pub(super) kind: Kind,
    pub(super) text: String,
}

impl Sentence {
    pub(super) fn of(subject: Option<&ChangeSubject>, change: &ChangeLogEntry) -> Self {
        use ChangeSubject as S;

        let about = |topic| move |kind, text| Self { topic, kind, text };
        let [policies, settings, nodes, points, access, cluster] = api::status::CHANGE_TOPICS.map(about);

        let what = &change.subject;
        let from = &change.from;
        let to = &change.to;
        let Some(subject) = subject else {
            let text = if from.is_empty() { format!("{what}: {to}") } else { format!("{what}: {from} → {to}") };
            return cluster(Kind::Other, text);
        };

        match subject {
            S::Policy(slot, step) => {
                let (kind, text) = of_policy(*slot, *step, change);
                policies(kind, text)
            }
            S::Approvers => policies(Kind::Approvers, format!("changed the approvers: {from} → {to}")),
            S::RequestOpened(number) => access(Kind::Request, format!("asked for approvals of request {number}: {to}")),
            S::RequestApproved(number) => {
                access(Kind::Request, format!("stored an approval of request {number}: {to}"))
            }
            S::Setting(key) => settings(Kind::Setting, format!("set {key}: {from} → {to}")),

            S::Ban(node, until) => nodes(Kind::Ban, format!("banned {node} through round {until}")),
            S::BanSeveral { members, until } => {
                nodes(Kind::Ban, format!("banned {members} nodes through round {until}"))
            }
            S::Maintenance(node, Some(_)) => nodes(Kind::Maintenance, format!("declared maintenance for {node} {to}")),
            S::Maintenance(node, None) => nodes(Kind::Maintenance, format!("ended the maintenance of {node}")),
            S::MaintenanceOfSeveral(count, Some(_)) => {
                nodes(Kind::Maintenance, format!("declared maintenance for {count} nodes {to}"))
            }
            S::MaintenanceOfSeveral(count, None) => {
                nodes(Kind::Maintenance, format!("ended the maintenance of {count} nodes"))
            }
            S::LiftOne(node) => nodes(Kind::Lift, format!("restored the good standing of {node}")),
            S::LiftSeveral => nodes(Kind::Lift, format!("lifted bans and suspensions: {to}")),
            S::LiftByPolicy => nodes(Kind::Lift, format!("lifted the bans and suspensions {from}: {to}")),
            S::Objection(node) => nodes(Kind::Objection, format!("{to} the objection of {node}")),
            S::Removal(node) => nodes(Kind::Removal, format!("removed {node}: {from}")),
            S::RemovalOfAbsent(count) => nodes(Kind::Removal, format!("removed the nodes that were {from}: {count}")),
            S::Class(node) => nodes(Kind::Class, format!("changed the class of {node}: {from} → {to}")),
            S::Endpoint(node) if to.is_empty() => {
                nodes(Kind::Endpoint, format!("withdrew the endpoint {from} of {node}"))
            }
            S::Endpoint(node) => nodes(Kind::Endpoint, format!("approved the endpoint {to} for {node}")),
            S::Admission(node, terms) => nodes(Kind::Admission, format!("admitted {node}{terms}")),
            S::Expulsion(node) => nodes(Kind::Expulsion, format!("expelled {node}")),
            S::KeyReplaced(_) => nodes(Kind::KeyReplaced, format!("replaced the key of {from}, which is now {to}")),

            S::Compensation => points(Kind::Compensation, format!("paid a compensation of {to}")),
            S::PayoutReturn(name) => points(Kind::Payout, format!("returned rows of the payout {name}: {to}")),
            S::Payout(name) => points(Kind::Payout, format!("closed the payout {name}: {to}")),

            S::OperatorAdded(name) if !from.is_empty() => {
                access(Kind::Operator, format!("renewed the token of {name}"))
            }
            S::OperatorAdded(name) => access(Kind::Operator, format!("added the {to} {name}")),
            S::OperatorRevoked(name) => access(Kind::Operator, format!("revoked the {from} {name}")),
            S::Permit(digest) => access(Kind::Token, format!("join token {digest} was {to}")),
            S::PermitRevoked(digest) => access(Kind::Token, format!("revoked the join token {digest}")),

            S::SuperPromoted(name) => cluster(Kind::Super, format!("gave {to} to the super {name}")),
            S::SuperRemoved(name) => cluster(Kind::Super, format!("removed the super {name} from {from}")),
            S::Validator(node) if to.is_empty() => cluster(Kind::Validator, format!("removed the validator {node}")),
            S::Validator(node) if from.is_empty() => {
                cluster(Kind::Validator, format!("added the validator {node} at {to}"))
            }
            S::Validator(node) => cluster(Kind::Validator, format!("set the address of the validator {node} to {to}")),
            S::Equivocation(node) => cluster(Kind::Validator, format!("removed the validator {node} for equivocation")),
            S::TrustedPresence => cluster(Kind::Presence, format!("trusted the observations of {to}")),
            S::BatchRetried { .. } => cluster(Kind::Batch, format!("had the {what} judged by {to} in place of {from}")),
            S::BatchesRetried(_) => cluster(Kind::Batch, format!("had the {what} judged by {to}")),
            S::ImportedSets => {
                cluster(Kind::Records, format!("imported sets of validators from before a restore: {to}"))
            }
            S::SetWithdrawal { is_withdrawn: true, .. } => cluster(Kind::Validator, format!("withdrew the {what}")),
            S::SetWithdrawal { .. } => cluster(Kind::Validator, format!("undid the withdrawal of the {what}")),
            S::SetReopened(_) => cluster(Kind::Validator, format!("reopened the {what}")),
            S::IncarnationEnd(_) => cluster(Kind::Validator, format!("set the {what} to {to}")),
            S::SetKeys(_) => cluster(Kind::Validator, format!("replaced the {what}: {from} → {to}")),
            S::RecordLoss => cluster(Kind::Records, format!("accepted the loss of sealed records: {to}")),
            S::Forgery(..) => cluster(Kind::Forgery, format!("refused a {what}")),
            S::TimeSet => cluster(Kind::Time, format!("set the cluster's time {to}")),
            S::TimeConfirmed => cluster(Kind::Time, "confirmed the cluster's time".into()),
            S::FeatureLevel => cluster(Kind::FeatureLevel, format!("raised the feature level from {from} to {to}")),
            S::List(name) => nodes(Kind::List, format!("synced the list {name}: {to}")),
            S::FirstOwner(node) => nodes(Kind::Owner, format!("verified {to} as the owner of {node}")),
            S::Labels(node) if to.is_empty() => nodes(Kind::Labels, format!("removed the labels {from} of {node}")),
            S::Labels(node) if from.is_empty() => nodes(Kind::Labels, format!("set the labels of {node} to {to}")),
            S::Labels(node) => nodes(Kind::Labels, format!("changed the labels of {node}: {from} → {to}")),
            S::LabelTable { keys, members } => {
                nodes(Kind::Labels, format!("set {} for {}", keys.join(", "), pluralize(members, "node", "nodes")))
            }
            S::PayPause => points(Kind::PayPause, "accepted that the reward policy pays nothing for now".into()),
            S::Deductions => points(Kind::Deductions, format!("accepted that the reward policy has taken {to} points")),
            S::Page(name) if to.is_empty() => cluster(Kind::Page, format!("cleared the {name} of the first page")),
            S::Page(name) => cluster(Kind::Page, format!("set the {name} of the first page to: {to}")),
            S::RestoreConfirmed => cluster(Kind::Restore, "confirmed the restore from a backup".into()),
            S::MissingRounds(node) => cluster(
                Kind::Restore,
                format!("held payouts in round {from}: {node} knows history that the cluster lacks"),
            ),
            S::SuperGivenUp(name) => {
                cluster(Kind::Restore, format!("gave up the super {name}, which had not rejoined"))
            }
            S::Restore => cluster(Kind::Restore, format!("restored the cluster {from} from a backup, as {to}")),
        }
    }
}

/// The kind and the text of a change of policies.
fn of_policy(slot: Slot, step: PolicyStep, change: &ChangeLogEntry) -> (Kind, String) {
    let from = change.from.as_str();
    let to = change.to.as_str();
    let noun = if slot == Slot::Check { "check".to_owned() } else { format!("{slot} policy") };
    let [old, new] = [from, to].map(|policy| if policy == NEUTRAL { "none" } else { policy });

    match step {
        PolicyStep::Staged => (Kind::Staged, format!("staged the {noun} {new}")),
        PolicyStep::Approved => (Kind::Approved, format!("approved the {noun} {new}")),
        PolicyStep::Shadow if to.is_empty() => (Kind::Shadow, format!("ended the shadow of the {noun} {old}")),
        PolicyStep::Shadow => (Kind::Shadow, format!("started a shadow of the {noun} {new}")),
        PolicyStep::Scheduled { round, .. } if change.policy_change == Some(PolicyChangeKind::Rollback) => {
            (Kind::Rollback, format!("rolled the {noun} back from {old} to {new}, from round {round}"))
        }
        PolicyStep::Scheduled { round, emergency } => {
            let replaced = if from == NEUTRAL { String::new() } else { format!(" in place of {old}") };
            let notice = if emergency { ", as an emergency without notice" } else { "" };
            (Kind::Activation, format!("activated the {noun} {new}{replaced}, from round {round}{notice}"))
        }
        PolicyStep::Returned(round) => {
            (Kind::AutomaticRollback, format!("rolled the failing {noun} back from {old} to {new}, from round {round}"))
        }
        PolicyStep::Cancelled(round) => {
            (Kind::Cancelled, format!("cancelled the change of the {noun} to {old}, which was due in round {round}"))
        }
        PolicyStep::MovesAccepted => (Kind::MovesAccepted, format!("accepted the {noun}'s held {to}")),
        PolicyStep::Builtin => (Kind::Builtin, format!("made {new} the {noun} of last resort")),
        PolicyStep::InFile => (Kind::FilePolicy, format!("read the {noun} {new} from the config file")),
    }
}

#[cfg(test)]
mod tests {

    use kernel::{Digest, NodeId, State};

    use super::*;
    use crate::change_view;
    use crate::status::changes::ChangeContext;

    #[test]
    fn typed_and_untyped_rows_become_the_same_sentences() {
        // subject | from | to | kind | text
        let rows = "\
            policy ban staged||A|staged|staged the ban policy A
            policy ban approved||A|approved|approved the ban policy A
            policy ban from round 9|A|B|activation|activated the ban policy B in place of A, from round 9
            policy check from round 1|neutral|B|activation|activated the check B, from round 1
            policy ban from round 9; emergency: without the notice that the settings ask for|A|B|activation|activated the ban policy B in place of A, from round 9, as an emergency without notice
            policy ban returned from round 9|B|neutral|automatic_rollback|rolled the failing ban policy back from B to none, from round 9
            policy ban from round 9 cancelled|B|A|cancelled|cancelled the change of the ban policy to B, which was due in round 9
            policy ban accepted|held|moves up to round 9|moves_accepted|accepted the ban policy's held moves up to round 9
            policy ban builtin||A|builtin|made A the ban policy of last resort
            policy ban in the file||A|file_policy|read the ban policy A from the config file
            policy ban shadow|A||shadow|ended the shadow of the ban policy A
            approvers|none|1 of ann|approvers|changed the approvers: none → 1 of ann
            setting round.grace_rounds|3|5|setting|set round.grace_rounds: 3 → 5
            member N|good|banned through round 599|ban|banned N through round 599
            member N|good, absent for 9 rounds|removed|removal|removed N: good, absent for 9 rounds
            members|absent for 3 days|2 removed|removal|removed the nodes that were absent for 3 days: 2
            bans lifted||N is good|lift|restored the good standing of N
            bans lifted||2 members are good|lift|lifted bans and suspensions: 2 members are good
            bans lifted|by A since round 9|1 members are good, 0 were held|lift|lifted the bans and suspensions by A since round 9: 1 members are good, 0 were held
            objection of N|open|rejected|objection|rejected the objection of N
            class of N|0|2|class|changed the class of N: 0 → 2
            endpoint of N||a:1|endpoint|approved the endpoint a:1 for N
            key N||admitted, class 2|admission|admitted N, class 2
            key N||expelled|expulsion|expelled N
            key of member 7|A|B|key_replaced|replaced the key of A, which is now B
            compensation||5 points in 1 line|compensation|paid a compensation of 5 points in 1 line
            payout may||30 points to 2 members|payout|closed the payout may: 30 points to 2 members
            operator ops||auditor|operator|added the auditor ops
            operator ops|auditor|revoked|operator|revoked the auditor ops
            join token D||used by N|token|join token D was used by N
            join token D||revoked|token|revoked the join token D
            super a promoted||seat 1|super|gave seat 1 to the super a
            super a b removed|seat 1||super|removed the super a b from seat 1
            validator N||a:1|validator|added the validator N at a:1
            validator N removed by evidence|a:1||validator|removed the validator N for equivocation
            trusted presence|round 1|round 9: 1 of 2 up|presence|trusted the observations of round 9: 1 of 2 up
            records of batch 4, attempt 1|A|B|batch|had the records of batch 4, attempt 1 judged by B in place of A
            forged list of approvers from super N||refused|forgery|refused a forged list of approvers from super N
            cluster time||1 h back|time|set the cluster's time 1 h back
            cluster time|unconfirmed|confirmed|time|confirmed the cluster's time
            feature level|4|5|feature_level|raised the feature level from 4 to 5
            cluster restored from a backup|A|B|restore|restored the cluster A from a backup, as B
            something new|1|2|other|something new: 1 → 2";
        let rows = rows.replace('N', &NodeId([7; 32]).to_string()).replace('D', &Digest([8; 32]).to_string());
        let context = ChangeContext::read(&[], &State::default());

        for row in rows.lines() {
            let [subject, from, to, kind, text] = row.trim().split('|').collect::<Vec<_>>()[..] else {
                panic!("{row}")
            };
            let untyped =
                ChangeLogEntry { subject: subject.into(), from: from.into(), to: to.into(), ..Default::default() };
            let sentence = Sentence::of(untyped.about().as_ref(), &untyped);
            assert_eq!((sentence.kind.name(), sentence.text.as_str()), (kind, text));

            if let Some(subject) = untyped.about() {
                let typed = ChangeLogEntry::new(subject, from.into(), to.into());
                assert_eq!(change_view(&typed, &context), change_view(&untyped, &context));
            }
        }
    }
}
