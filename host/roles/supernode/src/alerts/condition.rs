//! The cluster's condition at one moment, and the problems that it shows.

use std::collections::BTreeMap;
use std::time::Duration;

use api::view::{Alert, AlertCode};
use kernel::history_reach::Reach;
use kernel::policies::interface::Slot;
use kernel::time::clock::OwnClock;
use kernel::{NodeId, RoundId};
use notify::delivery::HookState;
use raft::{DistantMember, Member};
use wire::statements::AuditReport;

use super::clock::TimeHealth;
use super::copies::CopiesHealth;
use super::decisions::{FailingPolicy, StoppedPay, SuspectRounds, UnreadyPolicy};
use super::forgeries::SuperForgeries;
use super::{Attention, Leader, history, hooks};
use crate::checks::problems::CheckHealth;
use crate::findings::Findings;
use crate::other_cluster::OtherCluster;
use crate::policy_manager::FileAlerts;
use crate::refused_members::SilentFollowers;

/// The cluster's condition at one moment, as one super knows it.
#[derive(Clone, Debug, Default)]
pub struct Health {
    /// The supers of the group.
    pub members: Vec<Member>,
    /// The supers whose reports are missing although they could take part, and whether that has lasted.
    pub idle_supers: BTreeMap<NodeId, bool>,
    pub distant_member: Option<DistantMember>,
    /// Whether this process knows its round trip to each other voter.
    pub has_measured_voters: bool,
    pub overload: Findings,
    /// The leader; `None` if there is none, or if it does not answer.
    pub leader: Option<NodeId>,
    /// Whether this super leads.
    pub leads: bool,
    /// The last settled round.
    pub settled_round: RoundId,
    /// Time since this super first saw the last settled round.
    pub settled_ago: Duration,
    /// Length of a round.
    pub interval: Duration,
    /// The set of validators: the display name of each, and whether it is connected to this super.
    pub validators: Vec<(String, bool)>,
    /// The names of those whose key two machines seem to use.
    pub twin_validators: Vec<String>,
    /// The number of validators that are connected to the leader; `None` if this super leads, or has no fresh word of it.
    pub leaders_validators: Option<usize>,
    /// Whether this super votes, and any super has a quorum of validators.
    pub has_other_super_quorum: bool,
    /// Number of signatures that seal a batch.
    pub quorum: usize,
    pub copies: CopiesHealth,
    /// The names of the validators that need more disk space.
    pub low_disks: Vec<String>,
    /// Whether a validator of the set has not told this process about its disk.
    pub has_unknown_disk: bool,
    /// Batches without enough signatures, as the leader has found them.
    pub stuck_batches: Vec<u64>,
    /// The oldest and the newest batch that is ordered but not sealed.
    pub unsealed_batches: Option<(u64, u64)>,
    /// Whether the cluster must be restored, which comes before any other advice about validators.
    pub has_lost_history: bool,
    /// The display name and the last report of each validator that checks rounds for statements; only the leader has
    /// them, and only those of its term.
    pub audit_reports: Vec<(String, AuditReport)>,
    /// The display names of the other validators that check rounds.
    pub unreported_validators: Vec<String>,
    pub clock: OwnClock,
    /// What the supers know about the cluster's time.
    pub time: TimeHealth,
    /// Why payouts wait for an admin.
    pub payout_hold: Option<Alert>,
    pub other_cluster: Option<Alert>,
    /// Whether a member that is not from a list answered in the last round.
    pub has_answering_follower: bool,
    pub silent_followers: SilentFollowers,
    /// Slots whose changes of standing are paused until an operator approves them.
    pub held_slots: Vec<Slot>,
    /// The nodes whose moves are held, in words; empty if none is known.
    pub held_nodes: String,
    /// Number of suspect rounds in a row; `None` while they are too few to ask the operator.
    pub suspect_rounds: Option<SuspectRounds>,
    /// One alert for each outage of many members.
    pub large_outages: Vec<Alert>,
    /// Active and scheduled policies that a super or validator cannot run.
    pub unready_policies: Vec<UnreadyPolicy>,
    /// Slots in which a policy has failed recently.
    pub failing_policies: Vec<FailingPolicy>,
    pub stopped_pay: Option<StoppedPay>,
    pub config_files: FileAlerts,
    /// Each super with a seat, and the forged commands that it has proposed.
    pub forgeries: Vec<SuperForgeries>,
    /// Number of supers whose state differed from that of the others in the last reports; only the leader knows it.
    pub diverged: i64,
    /// Whether this super has found that the states differ, and that none has a majority.
    pub is_disputed: bool,
    /// Whether this super is excluded, because its state differs from that of the majority.
    pub has_wrong_state: bool,
    /// Why this super is excluded from its group, with the cure.
    pub exclusion: Option<String>,
    /// The number of members that are refused, and the alert about them.
    pub refused_members: Option<(usize, Alert)>,
    /// One alert for each path of this super's link that is in doubt.
    pub doubted_paths: Findings,
    /// Time since an operator last accepted the missing nodes.
    pub accepted_ago: Option<Duration>,
    pub checks: CheckHealth,
    /// How far back history reaches; `None` until this super has a cluster and has measured its history.
    pub history: Option<Reach>,
    /// Whether this super can tell if the limit of its history is too low.
    pub is_history_judged: bool,
    pub expiring_certificate: Option<Alert>,
    pub expiring_tokens: Vec<Alert>,
    /// The kind of each hook, and how its deliveries go.
    pub hooks: Vec<(&'static str, HookState)>,
}

impl Health {
    /// The number of voting supers, and how many of them answer; the second is `None` if this super does not know.
    pub fn voters(&self) -> (usize, Option<usize>) {
        let voters = || self.members.iter().filter(|member| member.voter);
        let known: Option<Vec<bool>> = voters().map(|member| member.reachable).collect();
        (voters().count(), known.map(|known| known.into_iter().filter(|answers| *answers).count()))
    }

    /// The number of validators that are connected to this super.
    pub fn connected_validators(&self) -> usize {
        self.validators.iter().filter(|(_, is_connected)| *is_connected).count()
    }

    /// Describes the loss of the majority, if fewer supers answer than are needed.
    pub fn lost_majority(&self) -> Option<String> {
        let (all, answer) = self.voters();
        // A super that waits to be added to a group knows no voters.
        let answer = answer.filter(|answer| all > 0 && *answer <= all / 2)?;
        Some(format!("{answer} of {all} supers answer, {} are needed", all / 2 + 1))
    }

    /// A leader that is cut off does not count: it sees every other node as lost, while the rest may work.
    pub(crate) fn leadership(&self) -> Leader {
        if self.leader.is_none() || self.lost_majority().is_some() {
            Leader::Unknown
        } else if self.leads {
            Leader::This
        } else {
            Leader::Other
        }
    }

    /// All problems that exist now.
    pub fn alerts(&self) -> Vec<Alert> {
        self.findings(&Attention::default()).alerts().to_vec()
    }

    /// The answers of all sources.
    pub(super) fn findings(&self, attention: &Attention) -> Findings {
        let mut all = Findings::default();
        self.push_super_alerts(&mut all);
        self.push_group_alerts(&mut all, attention);
        all.extend(self.divergence_alerts());
        // The supers compare their states in each round, and a dispute stops the rounds.
        all.rule_out_others(AlertCode::StateDiverged, attention.has_leader_settled_round());
        // A super that has restarted learns of another's exclusion only from that one.
        for member in self.members.iter().filter(|member| member.reachable != Some(true)) {
            all.note_unknown(AlertCode::StateDiverged, member.replica);
        }
        all.report_all(AlertCode::ForgedCommand, self.forgeries.iter().filter_map(SuperForgeries::alert));
        self.push_validator_alerts(&mut all, attention);
        all.merge(&self.time.findings(self.clock, self.voters().0));
        self.push_approval_alerts(&mut all);

        all.report_all(AlertCode::LargeOutage, self.large_outages.iter().cloned());
        all.merge(&self.decision_findings());
        all.merge(&self.doubted_paths);
        self.push_avoided_alert(&mut all, attention);
        all.extend(self.refused_members.iter().map(|(_, alert)| alert.clone()));
        all.rule_out_others(AlertCode::MembersRefused, attention.retries.is_over());
        all.extend(self.other_cluster.clone());
        all.rule_out_others(
            AlertCode::OtherCluster,
            OtherCluster::is_complete(attention.time, self.has_answering_follower),
        );

        all.merge(&self.config_files.findings());
        all.merge(&self.checks.findings());
        all.extend(self.history.as_ref().and_then(history::alert));
        all.rule_out_others(AlertCode::HistoryShort, self.is_history_judged);
        all.report_all(AlertCode::TokenExpiring, self.expiring_tokens.iter().cloned());
        // The sender of notifications raises this alert for the moment in which it loses events.
        all.rule_out_others(AlertCode::ChangesLost, true);

        // The sources above rely on the state. A super that waits to be added to a group has none that could be old.
        if !attention.is_steady() {
            all.doubt_absences();
            all.rule_out_others(AlertCode::ConfigNotLoaded, self.members.is_empty());
        }
        all.rule_out_others(AlertCode::NoMajority, self.leadership() != Leader::Unknown);
        all.report_all(AlertCode::CertificateExpiring, self.expiring_certificate.clone());
        all.merge(&hooks::findings(&self.hooks));
        all
    }

    /// Adds the alerts about decisions that wait for an operator.
    fn push_approval_alerts(&self, all: &mut Findings) {
        all.report_all(AlertCode::RestoreUnconfirmed, self.payout_hold.clone());

        all.rule_out_others(AlertCode::MovesHeld, true);
        for slot in &self.held_slots {
            let hint = format!(
                "`pingward policy accept {slot}` approves them, up to the guardrails' limit, and with --dry-run lists them; if a new policy is the cause, \
                 `pingward policy rollback {slot}` restores the previous one, and `pingward bans lift --policy DIGEST` \
                 ends its bans"
            );
            let nodes = if self.held_nodes.is_empty() { String::new() } else { format!(": {}", self.held_nodes) };
            let summary = format!("changes of standing by the {slot} policy wait for an operator's approval{nodes}");
            let alert = AlertCode::MovesHeld.alert(summary, hint);
            all.push(alert.about(slot).label("slot", slot));
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::borrow::Cow;

    use super::*;
    use crate::alerts::supers::MAX_LAG;

    pub fn member(number: u8, reachable: Option<bool>) -> Member {
        Member {
            replica: number.into(),
            key: NodeId([number; 32]),
            name: format!("super-{number}"),
            address: format!("10.0.0.{number}:7001"),
            seat: None,
            voter: true,
            leader: number == 1,
            lag: Some(0),
            reachable,
            since_answer: None,
            problem: None,
            diverged: false,
            copying: false,
            snapshot_failure: None,
        }
    }

    fn codes(health: &Health) -> Vec<Cow<'static, str>> {
        health.alerts().into_iter().map(|alert| alert.code).collect()
    }

    fn healthy() -> Health {
        Health {
            members: vec![member(1, Some(true)), member(2, Some(true)), member(3, Some(true))],
            leads: true,
            interval: Duration::from_secs(1),
            validators: ["a", "b", "c", "d"].map(|name| (name.to_owned(), true)).into(),
            quorum: 3,
            ..Health::default()
        }
    }

    #[test]
    fn a_distant_super_raises_an_alert_that_names_the_setting() {
        let replica = store::Replica { key: NodeId([2; 32]), address: "far:7001".into(), name: String::new() };
        let round_trip = Duration::from_millis(600);
        let needed_heartbeat = Duration::from_millis(300);
        let health =
            Health { distant_member: Some(DistantMember { replica, round_trip, needed_heartbeat }), ..healthy() };
        assert_eq!(codes(&health), ["super_distant"]);
        assert!(health.alerts()[0].hint.contains("cluster.heartbeat_ms = 300"));
    }

    #[test]
    fn a_healthy_cluster_has_no_alerts_and_each_problem_has_its_own_code() {
        assert_eq!(codes(&healthy()), [""; 0]);
        assert_eq!(codes(&Health::default()), [""; 0], "a super that is not in a group yet");

        let mut health = healthy();
        health.members[2].reachable = Some(false);
        assert_eq!(codes(&health), ["super_silent"]);
        assert!(health.alerts()[0].summary.contains("super-3 at 10.0.0.3:7001"), "{:?}", health.alerts());

        health.diverged = 1;
        assert_eq!(codes(&health), ["super_silent", "state_diverged"]);

        health.diverged = 0;
        health.members[1].reachable = Some(false);
        health.settled_ago = Duration::from_secs(60);
        assert_eq!(
            codes(&health),
            ["super_silent", "super_silent", "no_majority"],
            "late rounds are not reported in addition"
        );
        assert!(health.alerts()[2].summary.starts_with("1 of 3 supers answer, 2 are needed"), "{:?}", health.alerts());

        let late = Health { settled_ago: Duration::from_secs(60), ..healthy() };
        assert_eq!(codes(&late), ["no_rounds"]);

        let mut health = healthy();
        health.validators[0].1 = false;
        assert!(health.alerts()[0].summary.ends_with("3 are connected, 3 are needed: records are still signed"));
        assert_eq!(health.alerts()[0].labels, [("quorum", "at_risk".to_owned())]);
        health.validators[1].1 = false;
        assert_eq!(health.alerts()[0].labels, [("quorum", "lost".to_owned())]);
        assert!(
            health.alerts()[0].summary.contains("a, b") && health.alerts()[0].summary.ends_with("no record is signed")
        );
        assert_eq!(codes(&Health { leads: false, ..health }), [""; 0], "only the leader reports missing validators");

        let held = Health {
            held_slots: vec![Slot::Ban],
            stuck_batches: vec![7, 8],
            clock: OwnClock::Off(-90_000),
            ..healthy()
        };
        assert_eq!(codes(&held), ["batch_stuck", "clock_off", "moves_held"]);
        assert!(held.alerts()[1].summary.contains("1 min 30 s behind"), "{:?}", held.alerts());
    }

    #[test]
    fn a_voter_that_answers_but_stays_behind_causes_an_alert() {
        let codes_with = |voter, reachable, lag| {
            let mut health = healthy();
            health.members[2] = Member { voter, lag: Some(lag), ..member(3, Some(reachable)) };
            codes(&health)
        };

        assert_eq!(codes_with(true, true, MAX_LAG + 1), ["super_behind"]);
        assert_eq!(codes_with(true, false, MAX_LAG + 1), ["super_silent"]);
        for (voter, lag) in [(true, MAX_LAG), (true, u64::MAX), (false, MAX_LAG + 1)] {
            assert_eq!(codes_with(voter, true, lag), [""; 0], "{voter} {lag}");
        }
    }

    #[test]
    fn a_super_that_copies_a_snapshot_is_not_silent() {
        let mut health = healthy();
        health.members[2] = Member { copying: true, ..member(3, Some(false)) };
        assert_eq!(codes(&health), ["super_behind"]);
        assert!(health.alerts()[0].hint.starts_with("leave it running"));

        health.members[2].voter = false;
        assert_eq!(codes(&health), [""; 0]);
    }

    #[test]
    fn an_excluded_super_has_one_alert() {
        let excluded = Health { exclusion: Some("empty its data_dir".into()), ..Health::default() };
        assert_eq!(codes(&excluded), ["super_excluded"]);
        assert_eq!(excluded.alerts()[0].hint, "empty its data_dir");
        assert_eq!(codes(&Health { has_wrong_state: true, ..excluded }), ["state_diverged"]);
    }

    #[test]
    fn a_super_that_does_not_know_who_answers_reports_no_alert() {
        let members = vec![member(1, None), member(2, None), member(3, None)];
        let health = Health { members, ..healthy() };
        assert_eq!((health.voters(), health.lost_majority()), ((3, None), None));
        assert_eq!(codes(&health), [""; 0]);
    }
}
