//! Tests when alerts end, and a super whose time and condition a test controls.

use kernel::{NodeId, RoundId};
use rest::metrics::Format;

use super::*;
use crate::alerts::condition::tests::member;

/// One of three supers, which checks the cluster once a second.
pub(crate) struct TestSuper {
    pub tracker: AlertTracker,
    pub health: Health,
    now: Instant,
}

impl TestSuper {
    pub fn new(leader: Leader) -> Self {
        let members = (1..=3).map(|number| member(number, Some(true))).collect();
        let health = Health { members, ..Health::default() };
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

        let tracker = &mut self.tracker;
        tracker.attention.update(self.now, &self.health);
        tracker.findings = table::findings(&self.health, &tracker.attention);
        for alert in problems {
            tracker.findings.get_mut(&*alert.code).unwrap().add(&alert.about, Answer::Present(alert.clone()));
        }
        tracker.follow_findings(self.now)
    }

    /// Lets ten seconds pass. Returns the alerts that end.
    pub fn run(&mut self, problems: &[Alert]) -> Vec<Alert> {
        (0..10).flat_map(|_| self.check(problems).1).collect()
    }

    fn samples(&self, code: AlertCode) -> Vec<String> {
        samples(&self.tracker, code)
    }
}

/// The exported samples with this code. The one without further labels is the last.
pub(crate) fn samples(tracker: &AlertTracker, code: AlertCode) -> Vec<String> {
    samples_of("pingward_alerts", tracker, code)
}

fn samples_of(metric: &str, tracker: &AlertTracker, code: AlertCode) -> Vec<String> {
    let mut series = Series::default();
    tracker.add_to(&mut series);
    let start = format!("{metric}{{code=\"{}\"", code.name());
    let text = series.text(Format::OpenMetrics);
    let mut samples: Vec<String> = text.lines().filter_map(|line| line.strip_prefix(&start)).map(Into::into).collect();
    samples.sort();
    samples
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
    let code = AlertCode::MovesHeld;
    let problem = [code.alert("summary", "hint")];
    let mut node = TestSuper::new(Leader::This);
    node.run(&problem);
    assert_eq!(node.samples(code), ["} 1"]);

    node.set_leader(Leader::Unknown);
    assert_eq!(node.run(&[]), []);
    assert_eq!(node.tracker.alerts(), problem);
    assert!(node.samples(code).is_empty());

    node.set_leader(Leader::This);
    assert_eq!(node.run(&[]), problem);
    assert_eq!(node.samples(code), ["} 0"]);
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
fn each_subject_has_a_series_of_its_own() {
    let code = AlertCode::ChecksExcused;
    let mut leader = TestSuper::new(Leader::This);
    leader.run(&["/a", "/\"b"].map(|path| code.alert("", "").about(path)));
    assert_eq!(leader.samples(code), [r#",about="/\"b"} 1"#, r#",about="/a"} 1"#, "} 0"]);
}

#[test]
fn the_metrics_name_the_subjects_whose_alerts_must_not_end() {
    let unknown = |node: &TestSuper, code| samples_of("pingward_alerts_unknown", &node.tracker, code);
    let code = AlertCode::ChecksVoid;
    let mut leader = TestSuper::new(Leader::This);
    leader.health.members[2].reachable = Some(false);
    leader.run(&[]);
    assert!(unknown(&leader, AlertCode::SuperBehind).contains(&r#",subject="super-3"} 1"#.into()));

    let problem = [code.alert("", "").about("super-1")];
    leader.check(&problem);
    assert_eq!(unknown(&leader, code), [r#",subject="super-1"} 1"#, "} 0"], "it is not announced yet");

    leader.run(&problem);
    assert_eq!(leader.run(&[]), problem);
    leader.tracker.findings.get_mut(code.name()).unwrap().add("super-3", Answer::Unknown);
    assert!(leader.samples(code).is_empty());
    assert_eq!(unknown(&leader, code), [r#",subject="super-3"} 1"#, "} 0"]);

    for other in [Leader::Unknown, Leader::Other] {
        leader.set_leader(other);
        leader.run(&[]);
        assert!(unknown(&leader, code).is_empty());
    }
}

#[test]
fn a_silent_super_does_not_recover_by_being_excluded() {
    let mut leader = TestSuper::new(Leader::This);
    leader.health.members[2].reachable = Some(false);
    leader.run(&[]);

    leader.health.members[2].diverged = true;
    assert_eq!(leader.run(&[]), []);
    assert_eq!(leader.tracker.alerts().len(), 2);
}

#[test]
fn a_super_that_is_behind_does_not_recover_by_falling_silent() {
    let problem = [AlertCode::SuperBehind.alert("", "").about(3)];
    let mut leader = TestSuper::new(Leader::This);
    leader.run(&problem);

    leader.health.members[2].reachable = Some(false);
    assert_eq!(leader.run(&[]), []);
    leader.health.members[2].reachable = Some(true);
    let ended: Vec<_> = leader.run(&[]).into_iter().map(|alert| alert.code).collect();
    assert_eq!(ended, ["super_behind", "super_silent"]);
}

#[test]
fn a_new_leader_waits_for_the_batches_and_the_reports_that_it_lacks() {
    let mut leader = TestSuper::new(Leader::This);
    leader.health.unsealed_batches = Some((7, 8));
    leader.health.unreported_validators = vec!["silent".into()];
    leader.run(&[]);
    assert!(!leader.tracker.has_ended("batch_stuck", "", 0));
    assert!(!leader.tracker.has_ended("statement_refused", "silent", 0));
    assert!(leader.tracker.has_ended("statement_refused", "another", 0));
    assert!(leader.samples(AlertCode::StatementRefused).is_empty());

    leader.health.unsealed_batches = Some((9, 9));
    leader.check(&[]);
    assert!(leader.tracker.has_ended("batch_stuck", "", 0));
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
        assert_eq!(leader.tracker.has_ended("validator_disk_low", "", 0), !has_unknown_disk);
    }
}
