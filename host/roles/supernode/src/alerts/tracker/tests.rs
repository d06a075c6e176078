//! Tests when alerts end, and a super whose time and condition a test controls.

use kernel::base::limits::REFUSED_WAIT_MS;
use kernel::{NodeId, RoundId};
use rest::metrics::Format;

use super::*;
use crate::alerts::health::tests::member;

/// One of three supers, which checks the cluster once a second.
pub(crate) struct TestSuper {
    pub tracker: AlertTracker,
    pub health: Health,
    now: Instant,
}

impl TestSuper {
    pub fn new(leader: Leader) -> Self {
        let members = (1..=3).map(|number| member(number, Some(true))).collect();
        let health = Health { members, has_answering_follower: true, ..Health::default() };
        let mut new = Self { tracker: AlertTracker::default(), health, now: Instant::now() };
        new.set_leader(leader);
        new
    }

    pub fn set_leader(&mut self, leader: Leader) {
        self.health.leader = (leader != Leader::Unknown).then_some(NodeId([1; 32]));
        self.health.leads = leader == Leader::This;
    }

    /// Lets a second pass, with a round if there is a leader. Returns the alerts that begin and those that end.
    pub fn check(&mut self, problems: &[Alert]) -> (Vec<Alert>, Vec<Alert>) {
        self.now += Duration::from_secs(1);
        if self.health.leader.is_some() {
            self.health.settled_round = RoundId(self.health.settled_round.0 + 1);
        }
        self.tracker.update(self.now, &self.health, problems.to_vec())
    }

    /// Lets ten seconds pass. Returns the alerts that end.
    pub fn run(&mut self, problems: &[Alert]) -> Vec<Alert> {
        (0..10).flat_map(|_| self.check(problems).1).collect()
    }

    /// The exported samples with this code. The one without further labels is the last.
    fn samples(&self, code: AlertCode) -> Vec<String> {
        let mut series = Series::default();
        self.tracker.add_to(&mut series);
        let start = format!("pingward_alerts{{code=\"{}\"", code.name());
        let text = series.text(Format::OpenMetrics);
        let mut samples: Vec<String> =
            text.lines().filter_map(|line| line.strip_prefix(&start)).map(Into::into).collect();
        samples.sort();
        samples
    }
}

#[test]
fn an_alert_is_reported_when_it_lasts_and_when_it_ends() {
    let mut leader = TestSuper::new(Leader::This);
    let both = [1, 2].map(|batch: u64| AlertCode::BatchStuck.alert("stuck", "retry").about(batch));
    let nothing = (vec![], vec![]);

    assert_eq!(leader.check(&both), nothing, "the problem may be temporary");
    assert_eq!(leader.run(&[]), []);
    for _ in 0..ALERT_DELAY.as_secs() {
        assert_eq!(leader.check(&both), nothing, "the delay starts again");
    }
    assert_eq!(leader.check(&both), (both.to_vec(), vec![]));

    assert_eq!(leader.check(&both[1..]), (vec![], both[..1].to_vec()));
    assert_eq!(leader.tracker.alerts(), both[1..]);
}

#[test]
fn without_a_leader_no_alert_ends_in_the_status_or_in_the_metric() {
    for code in AlertCode::ALL.iter().copied().filter(|code| *code != AlertCode::ChangesLost) {
        let problem = [code.alert("summary", "hint")];
        let mut node = TestSuper::new(Leader::This);
        node.run(&problem);
        assert_eq!(node.samples(code).pop().unwrap(), "} 1", "{code:?}");

        node.set_leader(Leader::Unknown);
        assert_eq!(node.run(&[]), []);
        assert_eq!(node.tracker.alerts(), problem);
        assert!(node.samples(code).is_empty(), "{code:?}");

        node.set_leader(Leader::This);
        assert_eq!(node.run(&[]), problem);
        assert_eq!(node.samples(code).pop().unwrap(), "} 0", "{code:?}");
    }
}

#[test]
fn only_the_leader_exports_an_alert_about_the_cluster() {
    let problems = [AlertCode::MovesHeld.alert("", "").label("slot", "ban"), AlertCode::ClockOff.alert("", "")];
    for (leader, expected) in [(Leader::This, &[",slot=\"ban\"} 1"][..]), (Leader::Other, &[])] {
        let mut node = TestSuper::new(leader);
        node.run(&problems);
        assert_eq!(node.samples(AlertCode::MovesHeld), expected);
        assert_eq!(node.samples(AlertCode::ClockOff), ["} 1"]);
    }
}

#[test]
fn a_super_that_is_behind_does_not_recover_by_falling_silent() {
    let problem = [AlertCode::SuperBehind.alert("", "").about(3)];
    let mut leader = TestSuper::new(Leader::This);
    leader.run(&problem);

    leader.health.members[2].reachable = Some(false);
    assert_eq!(leader.run(&[]), []);
    leader.health.members[2].reachable = Some(true);
    assert_eq!(leader.run(&[]), problem);
}

#[test]
fn a_new_leader_waits_for_the_batches_and_the_reports_that_it_lacks() {
    let mut leader = TestSuper::new(Leader::This);
    leader.health.unsealed_batches = Some((7, 8));
    leader.health.unreported_validators = vec!["silent".into()];
    leader.run(&[]);
    assert!(!leader.tracker.has_ended("batch_stuck", ""));
    assert!(!leader.tracker.has_ended("statement_refused", "silent"));
    assert!(leader.tracker.has_ended("statement_refused", "another"));
    assert!(leader.samples(AlertCode::StatementRefused).is_empty());

    leader.health.unsealed_batches = Some((9, 9));
    leader.check(&[]);
    assert!(leader.tracker.has_ended("batch_stuck", ""));
}

#[test]
fn each_super_has_a_sample_of_its_own_unless_it_is_unheard() {
    let mut leader = TestSuper::new(Leader::This);
    leader.health.members[2].reachable = Some(false);
    leader.run(&[AlertCode::SuperSilent.alert("", "").about(3).label("name", "super-3")]);

    let silent = [",name=\"super-1\"} 0", ",name=\"super-2\"} 0", ",name=\"super-3\"} 1", "} 0"];
    assert_eq!(leader.samples(AlertCode::SuperSilent), silent);
    assert_eq!(leader.samples(AlertCode::SuperBehind), silent[..2]);
}

#[test]
fn an_absent_validator_hides_a_repaired_disk_only_if_its_own_is_unknown() {
    let mut leader = TestSuper::new(Leader::This);
    leader.health.validators = vec![("absent".into(), false)];
    for has_unknown_disk in [true, false] {
        leader.health.has_unknown_disk = has_unknown_disk;
        leader.run(&[]);
        assert_eq!(leader.tracker.has_ended("validator_disk_low", ""), !has_unknown_disk);
    }
}

#[test]
fn after_a_start_a_super_waits_for_the_nodes_that_it_may_have_refused() {
    let mut leader = TestSuper::new(Leader::This);
    leader.health.has_answering_follower = false;
    let ended =
        |leader: &TestSuper| ["members_refused", "other_cluster"].map(|code| leader.tracker.has_ended(code, ""));

    leader.run(&[]);
    assert_eq!(ended(&leader), [false, false]);
    leader.run(&[]);
    assert_eq!(ended(&leader), [true, false]);

    leader.now += Duration::from_millis(REFUSED_WAIT_MS);
    leader.check(&[]);
    assert_eq!(ended(&leader), [true, true]);
}
