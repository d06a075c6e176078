//! The cluster's condition at one moment: the facts that alerts, metrics and the status read.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::members::HeldMember;
use api::status::Alert;
use kernel::model::policies::Slot;
use kernel::model::records::Validator;
use kernel::model::rounds::LargeDeductions;
use kernel::replay::history_reach::Reach;
use kernel::rules::time::clock::OwnClock;
use kernel::{NodeId, RoundId};
use notify::delivery::HookState;
use raft::{DistantMember, Exclusion, Member};
use wire::statements::AuditReport;

use super::backup::OldBackup;
use super::clock::TimeHealth;
use super::copies::CopiesHealth;
use super::decisions::{FailingPolicy, HighFuel, StoppedPay, SuspectRounds, UnreadyPolicy};
use super::expiry::{ExpiringCertificate, ExpiringToken};
use super::forgeries::ForgeryStatus;
use super::hold::PayoutHold;
use super::outages::OutageFacts;
use super::supers::LostMajority;
use super::{Attention, Leader, table};
use crate::checks::problems::CheckHealth;
use crate::findings::{Answer, Answers};
use crate::other_cluster::ExpectedCluster;
use crate::policy_manager::FileAlerts;
use crate::records::hub::SelfChecks;
use crate::refused_members::{SilentFollowers, WaitingMembers};
use crate::rounds::link_watch::LinkTrouble;
use crate::rounds::load_watch::Overload;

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
    pub overload: Answer<Overload>,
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
    /// The names of those that this super refuses for their release.
    pub old_validators: Vec<String>,
    /// The set again, with the self-checks of those that are connected.
    pub self_checks: Vec<(Validator, Option<SelfChecks>)>,
    /// Those whose last message is so recent that they may only be restarting.
    pub recent_validators: BTreeSet<NodeId>,
    /// The validators that are connected to the leader; `None` if this super leads, or has no fresh word of it.
    pub leaders_validators: Option<BTreeSet<NodeId>>,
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
    pub payout_hold: Option<PayoutHold>,
    pub other_cluster: Option<ExpectedCluster>,
    /// Whether a member that is not from a list answered in the last round.
    pub has_answering_follower: bool,
    pub silent_followers: SilentFollowers,
    /// Slots whose changes of standing are paused until an operator approves them.
    pub held_slots: Vec<Slot>,
    /// The first of the members whose moves are held, and the number of all.
    pub held_members: (Vec<HeldMember>, usize),
    /// Number of suspect rounds in a row; `None` while they are too few to ask the operator.
    pub suspect_rounds: Option<SuspectRounds>,
    pub large_outages: Vec<OutageFacts>,
    /// Active and scheduled policies that a super or validator cannot run.
    pub unready_policies: Vec<UnreadyPolicy>,
    /// Slots in which a policy has failed recently.
    pub failing_policies: Vec<FailingPolicy>,
    pub high_fuel: Vec<HighFuel>,
    pub stopped_pay: Option<StoppedPay>,
    pub large_deductions: Vec<LargeDeductions>,
    pub config_files: FileAlerts,
    /// Each super with a seat, and the forged commands that it has proposed.
    pub forgeries: Vec<ForgeryStatus>,
    /// Number of supers whose state differed from that of the others in the last reports; only the leader knows it.
    pub diverged: i64,
    /// Whether this super has found that the states differ, and that none has a majority.
    pub is_disputed: bool,
    /// Why this super is excluded from its group.
    pub exclusion: Option<Exclusion>,
    pub refused_members: Option<WaitingMembers>,
    pub doubted_paths: Answers<LinkTrouble>,
    /// Time since an operator last accepted the missing nodes.
    pub accepted_ago: Option<Duration>,
    pub checks: CheckHealth,
    /// How far back history reaches; `None` until this super has a cluster and has measured its history.
    pub history: Option<Reach>,
    /// Whether this super can tell if the limit of its history is too low.
    pub is_history_judged: bool,
    pub old_backup: Option<OldBackup>,
    pub expiring_certificate: Option<ExpiringCertificate>,
    pub expiring_tokens: Vec<ExpiringToken>,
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

    /// The number of voters that answer, but have long taken no part in rounds.
    pub fn idle_voters(&self) -> usize {
        let answering = self.members.iter().filter(|member| member.voter && member.reachable == Some(true));
        answering.filter(|member| self.idle_supers.get(&member.key) == Some(&true)).count()
    }

    /// The number of validators that are connected to this super.
    pub fn connected_validators(&self) -> usize {
        self.validators.iter().filter(|(_, is_connected)| *is_connected).count()
    }

    /// The validators that are connected, but cannot write their records.
    pub(super) fn unwritable_validators(&self) -> impl Iterator<Item = &Validator> {
        let all = self.self_checks.iter();
        all.filter(|(_, checks)| checks.as_ref().is_some_and(|it| it.cannot_write)).map(|(validator, _)| validator)
    }

    /// The number of validators that can sign: they are connected to the leader, and can write their records.
    pub fn signing_validators(&self) -> usize {
        let unwritable = self.unwritable_validators();
        match &self.leaders_validators {
            Some(connected) => connected.len() - unwritable.filter(|it| connected.contains(&it.node)).count(),
            None => self.connected_validators() - unwritable.count(),
        }
    }

    pub fn lost_majority(&self) -> Option<LostMajority> {
        let (voters, answering) = self.voters();
        // A super that waits to be added to a group knows no voters.
        let answering = answering.filter(|answering| voters > 0 && *answering <= voters / 2)?;
        Some(LostMajority { voters, answering })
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

    /// The number of supers whose state is known to be wrong or in doubt.
    pub fn diverged_supers(&self) -> i64 {
        self.diverged.max(self.excluded_supers())
    }

    pub(super) fn excluded_supers(&self) -> i64 {
        self.members.iter().map(|member| i64::from(member.diverged)).sum()
    }

    /// All problems that exist now, ordered by their codes' names.
    pub fn alerts(&self) -> Vec<Alert> {
        table::findings(self, &Attention::default()).values().flat_map(Answers::present).cloned().collect()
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
        assert_eq!(codes(&health), ["state_diverged", "super_silent"]);

        health.diverged = 0;
        health.members[1].reachable = Some(false);
        health.settled_ago = Duration::from_secs(60);
        assert_eq!(
            codes(&health),
            ["no_majority", "super_silent", "super_silent"],
            "late rounds are not reported in addition"
        );
        assert!(health.alerts()[0].summary.starts_with("1 of 3 supers answer, 2 are needed"), "{:?}", health.alerts());

        let late = Health { settled_ago: Duration::from_secs(60), ..healthy() };
        assert_eq!(codes(&late), ["no_rounds"]);

        let mut health = healthy();
        health.validators[0].1 = false;
        assert!(health.alerts()[0].summary.ends_with("3 can sign, and the quorum is 3: records are still signed"));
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
    fn a_voter_is_idle_only_if_it_answers_and_has_long_missed_rounds() {
        let idle_voters = |reachable, has_lasted| {
            let mut health = Health { idle_supers: [(NodeId([3; 32]), has_lasted)].into(), ..healthy() };
            health.members[2].reachable = Some(reachable);
            health.idle_voters()
        };
        assert_eq!([idle_voters(true, true), idle_voters(true, false), idle_voters(false, true)], [1, 0, 0]);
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
        let excluded = |why| Health { exclusion: Some(why), ..Health::default() };
        let removed = excluded(Exclusion::Removed { at: 1, reason: String::new() });
        assert_eq!(codes(&removed), ["super_excluded"]);
        assert!(removed.alerts()[0].hint.ends_with("empty its data_dir"));
        assert_eq!(codes(&excluded(Exclusion::WrongState { round: 1 })), ["state_diverged"]);
        assert_eq!(codes(&excluded(Exclusion::FileGone { file: "super.redb".into() })), ["super_file_gone"]);
    }

    #[test]
    fn a_super_that_does_not_know_who_answers_reports_no_alert() {
        let members = vec![member(1, None), member(2, None), member(3, None)];
        let health = Health { members, ..healthy() };
        assert_eq!((health.voters(), health.lost_majority()), ((3, None), None));
        assert_eq!(codes(&health), [""; 0]);
    }
}
