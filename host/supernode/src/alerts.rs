//! Alerts: problems that an operator of the supers should notice before users do.
//!
//! A group continues to work while it loses its redundancy, so the loss is easy to miss. Each super compares the
//! cluster with its expected state. It logs each problem when it begins and when it ends, and lists the open ones in
//! `/v1/status`.

pub(crate) mod divergence;
pub(crate) mod forgeries;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use api::view::Alert;
use kernel::base::id::{NodeId, RoundId};
use kernel::policies::decide::Slot;
use kernel::replay::reach::{HistoryDemand, Reach};
use prometheus_client::metrics::gauge::Gauge;
use raft::Member;
use store::Store;
use tokio_util::sync::CancellationToken;
use wire::statements::AuditReport;

use crate::checks::Checker;
use crate::checks::health::{CheckHealth, CheckWatch};
use crate::clock_alerts::TimeHealth;
use crate::group::Group;
use crate::policy_manager::{PolicyManager, Unapproved};
use crate::records::hub::Hub;
use crate::statements::AuditReports;

mod decisions;
mod history;

use decisions::{FailingPolicy, UnreadyPolicy};
use forgeries::SuperForgeries;
use history::HistoryWatch;

/// Time between two checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Problems that last for less than this time cause no alert, such as a change of leader or a restart.
pub(crate) const ALERT_DELAY: Duration = Duration::from_secs(4);
/// Number of rounds that may pass without a settlement before this is a problem, in addition to [`ALERT_DELAY`].
const LATE_ROUNDS: u32 = 3;

/// The alerts of one super, and the sources from which they are computed. Clones share them.
#[derive(Clone)]
pub struct Alerts {
    node: NodeId,
    group: Group,
    hub: Hub,
    audit_reports: AuditReports,
    checker: Checker,
    policies: PolicyManager,
    /// Number of supers whose state differs from the majority. Only the leader measures it.
    diverged: Gauge,
    history: HistoryWatch,
    state: Arc<Mutex<AlertState>>,
}

/// The parts of a super that [`Alerts`] watches.
pub struct AlertSources {
    pub node: NodeId,
    pub group: Group,
    pub store: Arc<Store>,
    pub hub: Hub,
    pub audit_reports: AuditReports,
    pub checker: Checker,
    pub policies: PolicyManager,
    /// Number of supers whose state differs from the majority.
    pub diverged: Gauge,
}

struct AlertState {
    /// The last settled round, and when this super first saw it.
    settled: (RoundId, Instant),
    firing: AlertTracker,
    checks: CheckWatch,
}

/// The cluster's condition at one moment, as one super knows it.
#[derive(Clone, Debug, Default)]
pub struct Health {
    /// The supers of the group.
    pub members: Vec<Member>,
    /// The leader; `None` if there is none, or if it does not answer.
    pub leader: Option<NodeId>,
    /// Whether this super leads.
    pub leads: bool,
    /// Time since this super first saw the last settled round.
    pub settled_ago: Duration,
    /// Length of a round.
    pub interval: Duration,
    /// The set of validators: the display name of each, and whether it is connected to this super.
    pub validators: Vec<(String, bool)>,
    /// Number of signatures that seal a batch.
    pub quorum: usize,
    /// Batches without enough signatures; only the leader knows them.
    pub stuck_batches: Vec<u64>,
    /// The display name and the last report of each validator that checks rounds for statements.
    pub audit_reports: Vec<(String, AuditReport)>,
    /// Difference between this machine's clock and the cluster's time, ms; negative = the clock is behind. `None` =
    /// within the tolerance.
    pub clock_off_ms: Option<i64>,
    /// What the supers know about the cluster's time.
    pub time: TimeHealth,
    /// Slots whose changes of standing are paused until an operator approves them.
    pub held_slots: Vec<Slot>,
    /// Number of suspect rounds in a row; `None` while they are too few to ask the operator.
    pub suspect_rounds: Option<u32>,
    /// Active and scheduled policies that a super or validator cannot run.
    pub unready_policies: Vec<UnreadyPolicy>,
    /// Active policies whose latest calls all failed.
    pub failing_policies: Vec<FailingPolicy>,
    /// Policies of this super's config file that wait for approvals.
    pub unapproved_policies: Vec<Unapproved>,
    /// Each super with a seat, and the forged commands that it has proposed.
    pub forgeries: Vec<SuperForgeries>,
    /// Number of supers whose state differed from that of the others in the last reports; only the leader knows it.
    pub diverged: i64,
    /// Whether this super has found that the states differ, and that none has a majority.
    pub is_disputed: bool,
    /// Whether this super is excluded, because its state differs from that of the majority.
    pub has_wrong_state: bool,
    pub checks: CheckHealth,
    /// How far back history reaches; `None` until this super has a cluster and has measured its history.
    pub history: Option<Reach>,
}

impl Alerts {
    /// Starts without alerts.
    #[must_use]
    pub fn new(sources: AlertSources) -> Self {
        let AlertSources { node, group, store, hub, audit_reports, checker, policies, diverged } = sources;
        let state = AlertState {
            settled: (RoundId(0), Instant::now()),
            firing: AlertTracker::default(),
            checks: CheckWatch::default(),
        };
        let (history, state) = (HistoryWatch::new(store), Arc::new(Mutex::new(state)));
        Self { node, group, hub, audit_reports, checker, policies, diverged, history, state }
    }

    /// Updates the measurement behind [`Health::history`]. It reads the disk.
    pub fn measure_history(&self) {
        // The next write or request reports a failing disk. Until then, the last measurement applies.
        if let Err(error) = self.history.measure(self.group.read(|state| state.meta.settled)) {
            tracing::debug!(%error, "cannot measure history");
        }
    }

    /// The open alerts, ordered by kind.
    #[must_use]
    pub fn firing(&self) -> Vec<Alert> {
        self.lock().firing.alerts()
    }

    /// The cluster's current condition, as this super knows it.
    #[must_use]
    pub fn health(&self) -> Health {
        // A super that waits to be added to a group knows no members.
        let members = self.group.members().unwrap_or_default();
        let leader = self.group.leadership().borrow().leader;
        let is_silent =
            |key: &NodeId| members.iter().any(|member| member.key == *key && member.reachable == Some(false));
        let streams = self.hub.streams();
        let health = self.group.read(|state| {
            let settled_ago = self.settled_ago(state.meta.settled);
            let name = |name: &str, key: &NodeId| if name.is_empty() { key.to_string() } else { name.to_owned() };
            let set = state.validators.set.iter();
            let checking = set.clone().filter(|_| state.statement_rounds().is_some());
            let reports =
                checking.filter_map(|row| Some((name(&row.name, &row.node), self.audit_reports.get(&row.node)?)));
            Health {
                settled_ago,
                interval: Duration::from_millis(state.meta.settings.interval_ms),
                validators: set.map(|row| (name(&row.name, &row.node), streams.contains(&row.node))).collect(),
                quorum: state.quorum(),
                time: TimeHealth::of(&state.meta),
                audit_reports: reports.collect(),
                held_slots: Slot::ALL.into_iter().filter(|slot| state.slot(*slot).row.has_held_moves).collect(),
                suspect_rounds: decisions::suspect_rounds(state),
                unready_policies: decisions::unready_policies(state, self.node),
                failing_policies: decisions::failing_policies(state),
                forgeries: SuperForgeries::of_all(state),
                checks: self.lock().checks.update(state, self.checker.latest().as_deref()),
                history: state.is_created().then(|| self.history.reach(&HistoryDemand::of(state))).flatten(),
                ..Health::default()
            }
        });
        Health {
            leader: leader.filter(|leader| !is_silent(leader)),
            leads: leader == Some(self.node),
            unapproved_policies: self.policies.unapproved(),
            stuck_batches: self.hub.stuck(),
            clock_off_ms: self.group.stamp().off_ms,
            diverged: self.diverged.get(),
            is_disputed: self.group.is_disputed(),
            has_wrong_state: self.group.divergence().is_some(),
            members,
            ..health
        }
    }

    fn settled_ago(&self, settled: RoundId) -> Duration {
        let mut state = self.lock();
        if state.settled.0 != settled {
            state.settled = (settled, Instant::now());
        }
        state.settled.1.elapsed()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, AlertState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Checks the cluster each second until `stop`, and logs each alert when it begins and when it ends.
    pub async fn run(self, stop: CancellationToken) {
        let watching = async {
            loop {
                tokio::time::sleep(CHECK_INTERVAL).await;
                let alerts = self.clone();
                let current = tokio::task::spawn_blocking(move || alerts.health().alerts()).await;
                let Ok(problems) = current else { continue };
                let (begun, resolved) = self.lock().firing.update(Instant::now(), problems);
                for Alert { code, summary, hint, .. } in begun {
                    tracing::warn!(alert = code.as_ref(), hint, "{summary}");
                }
                for Alert { code, summary, .. } in resolved {
                    tracing::info!(alert = code.as_ref(), "resolved: {summary}");
                }
            }
        };
        let measuring = async {
            loop {
                let alerts = self.clone();
                let _measured = tokio::task::spawn_blocking(move || alerts.measure_history()).await;
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        };
        stop.run_until_cancelled(async { tokio::join!(watching, measuring) }).await;
    }
}

impl Health {
    /// The number of voting supers, and how many of them answer; the second is `None` if this super does not know.
    #[must_use]
    pub fn voters(&self) -> (usize, Option<usize>) {
        let voters = || self.members.iter().filter(|member| member.voter);
        let known: Option<Vec<bool>> = voters().map(|member| member.reachable).collect();
        (voters().count(), known.map(|known| known.into_iter().filter(|answers| *answers).count()))
    }

    /// Describes the loss of the majority, if fewer supers answer than are needed.
    #[must_use]
    pub fn lost_majority(&self) -> Option<String> {
        let (all, answer) = self.voters();
        // A super that waits to be added to a group knows no voters.
        let answer = answer.filter(|answer| all > 0 && *answer <= all / 2)?;
        Some(format!("{answer} of {all} supers answer, {} are needed", all / 2 + 1))
    }

    /// All problems that exist now.
    pub fn alerts(&self) -> Vec<Alert> {
        let mut all = Vec::new();
        for member in self.members.iter().filter(|member| member.reachable == Some(false) && !member.diverged) {
            let name = if member.name.is_empty() { member.key.to_string() } else { member.name.clone() };
            let hint = format!(
                "start it again; if it is lost permanently, `pingward cluster remove {name}`. `pingward cluster members` \
                 shows all"
            );
            let alert =
                Alert::new("super_silent", format!("the super {name} at {} does not answer", member.address), hint);
            all.push(alert.about(member.replica));
        }
        if let Some(lost) = self.lost_majority() {
            all.push(Alert::new(
                "no_majority",
                format!("{lost}: rounds are not settled, and no change is possible"),
                "start a majority of the supers again; if they are lost permanently, `pingward cluster backup FILE \
                 --read local` on this super and `pingward cluster restore FILE` create a new cluster from its \
                 state",
            ));
        } else if !self.members.is_empty() && self.settled_ago > self.interval * LATE_ROUNDS + ALERT_DELAY {
            let hint = if self.leads {
                "this super is the leader: check its log for errors, and its disk"
            } else {
                "`pingward cluster members` shows who leads and how far this super is behind"
            };
            all.push(Alert::new("no_rounds", "rounds are not being settled", hint));
        }
        all.extend(self.divergence_alerts());
        all.extend(self.forgeries.iter().filter_map(SuperForgeries::alert));
        // Validators connect to all supers, but only the leader needs them.
        let missing: Vec<&str> =
            self.validators.iter().filter(|(_, connected)| !connected).map(|(name, _)| name.as_str()).collect();
        if self.leads && !missing.is_empty() {
            let connected = self.validators.len() - missing.len();
            let effect = if connected < self.quorum { "no record is signed" } else { "records are still signed" };
            all.push(Alert::new(
                "validators_missing",
                format!(
                    "validators without a connection: {}; {connected} are connected, {} are needed: {effect}",
                    missing.join(", "),
                    self.quorum
                ),
                "start them again, or `pingward validators remove NODE`; `pingward validators list` shows all",
            ));
        }
        // Validators report only to the leader, so the reports on another super are outdated.
        for (name, report) in self.audit_reports.iter().filter(|_| self.leads) {
            let Some(problem) = &report.problem else { continue };
            let (code, hint) = if report.is_difference {
                (
                    "statement_refused",
                    "`pingward audit` repeats the check; `pingward statement status` shows all validators",
                )
            } else {
                ("statement_unchecked", "see that validator's log; `pingward statement status` shows all validators")
            };
            all.push(
                Alert::new(code, format!("the validator {name} signs no statements: {problem}"), hint).about(name),
            );
        }
        for batch in &self.stuck_batches {
            let hint = format!("check the validators' logs for the reason; then `pingward record retry {batch}`");
            let alert =
                Alert::new("batch_stuck", format!("batch {batch} of the records does not get enough signatures"), hint);
            all.push(alert.about(batch));
        }
        all.extend(self.time.alerts(self.clock_off_ms, self.voters().0));
        for slot in &self.held_slots {
            let hint = format!(
                "`pingward policy accept {slot}` approves them, `pingward policy rollback {slot}` restores the \
                 previous policy"
            );
            let alert = Alert::new(
                "moves_held",
                format!("changes of standing by the {slot} policy wait for an operator's approval"),
                hint,
            );
            all.push(alert.about(slot));
        }
        all.extend(self.decision_alerts());
        all.extend(self.unapproved_policies.iter().map(Unapproved::alert));
        all.extend(self.checks.alerts.iter().cloned());
        all.extend(self.history.as_ref().and_then(history::alert));
        all
    }
}

/// Tracks when problems begin and end.
#[derive(Debug, Default)]
struct AlertTracker {
    /// The current problems, each with its start and whether it was reported as an alert.
    active: BTreeMap<(Cow<'static, str>, String), (Instant, bool, Alert)>,
}

impl AlertTracker {
    fn alerts(&self) -> Vec<Alert> {
        self.active.values().filter(|(_, reported, _)| *reported).map(|(.., alert)| alert.clone()).collect()
    }

    /// Updates the tracker with the current problems. Returns the alerts that begin and those that end.
    fn update(&mut self, now: Instant, problems: Vec<Alert>) -> (Vec<Alert>, Vec<Alert>) {
        let mut before = std::mem::take(&mut self.active);
        let mut begun = Vec::new();
        for alert in problems {
            let key = (alert.code.clone(), alert.about.clone());
            let (since, reported) = before.remove(&key).map_or((now, false), |(since, reported, _)| (since, reported));
            let is_due = now.duration_since(since) >= ALERT_DELAY;
            if is_due && !reported {
                begun.push(alert.clone());
            }
            self.active.insert(key, (since, is_due || reported, alert));
        }
        // `no_majority` hides `no_rounds`. The rounds have not resumed, so an alert about them must not be resolved.
        if self.active.contains_key(&("no_majority".into(), String::new())) {
            self.active.extend(before.remove_entry(&("no_rounds".into(), String::new())));
        }
        let resolved = before.into_values().filter(|(_, reported, _)| *reported).map(|(.., alert)| alert).collect();
        (begun, resolved)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(number: u8, reachable: Option<bool>) -> Member {
        Member {
            replica: number.into(),
            key: NodeId([number; 32]),
            name: format!("super-{number}"),
            address: format!("10.0.0.{number}:7001"),
            seat: None,
            voter: true,
            leader: number == 1,
            lag: None,
            reachable,
            since_answer: None,
            problem: None,
            diverged: false,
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
        health.validators[1].1 = false;
        assert!(
            health.alerts()[0].summary.contains("a, b") && health.alerts()[0].summary.ends_with("no record is signed")
        );
        assert_eq!(codes(&Health { leads: false, ..health }), [""; 0], "only the leader reports missing validators");
        let held =
            Health { held_slots: vec![Slot::Ban], stuck_batches: vec![7], clock_off_ms: Some(-90_000), ..healthy() };
        assert_eq!(codes(&held), ["batch_stuck", "clock_off", "moves_held"]);
        assert!(held.alerts()[1].summary.contains("1 min 30 s behind"), "{:?}", held.alerts());
    }

    #[test]
    fn a_super_that_does_not_know_who_answers_reports_no_alert() {
        let members = vec![member(1, None), member(2, None), member(3, None)];
        let health = Health { members, ..healthy() };
        assert_eq!((health.voters(), health.lost_majority()), ((3, None), None));
        assert_eq!(codes(&health), [""; 0]);
    }

    #[test]
    fn an_alert_is_reported_when_it_lasts_and_when_it_ends() {
        let (mut firing, start) = (AlertTracker::default(), Instant::now());
        let alert = |batch: u64| Alert::new("batch_stuck", "stuck", "retry").about(batch);
        let nothing = (vec![], vec![]);
        assert_eq!(firing.update(start, vec![alert(1)]), nothing, "the problem may be temporary");
        assert_eq!(firing.update(start + ALERT_DELAY / 2, vec![]), nothing);
        assert_eq!(firing.update(start + ALERT_DELAY, vec![alert(1)]), nothing, "the delay starts again");
        assert!(firing.alerts().is_empty());
        assert_eq!(firing.update(start + ALERT_DELAY * 2, vec![alert(1), alert(2)]), (vec![alert(1)], vec![]));
        assert_eq!(firing.update(start + ALERT_DELAY * 3, vec![alert(1), alert(2)]), (vec![alert(2)], vec![]));
        assert_eq!(firing.alerts(), [alert(1), alert(2)]);
        assert_eq!(firing.update(start + ALERT_DELAY * 4, vec![alert(2)]), (vec![], vec![alert(1)]));
        assert_eq!(firing.alerts(), [alert(2)]);
    }

    #[test]
    fn a_lost_majority_does_not_resolve_late_rounds() {
        let (mut tracker, start) = (AlertTracker::default(), Instant::now());
        let only = |code| vec![Alert::new(code, "", "")];
        tracker.update(start, only("no_rounds"));
        tracker.update(start + ALERT_DELAY, only("no_rounds"));
        assert!(tracker.update(start + ALERT_DELAY, only("no_majority")).1.is_empty());
        assert_eq!(tracker.update(start + ALERT_DELAY, Vec::new()).1, only("no_rounds"));
    }
}
