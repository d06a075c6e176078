//! Alerts: problems that an operator of the supers should notice before users do.
//!
//! A group continues to work while it loses its redundancy, so the loss is easy to miss. Each super compares the
//! cluster with its expected state. It logs each problem when it begins and when it ends, and lists the open ones in
//! `/v1/status`, beside those in the bulletins of the other supers. [`api::status::AlertCode`] lists all alerts.
//!
//! [`Health`] has the facts of one moment. `table` names the function that reads them for each code, and `wording` has
//! the sentences. `tracker` decides when an alert begins and ends.

mod attention;
mod backup;
mod clock;
mod cluster;
mod condition;
mod copies;
mod decisions;
mod expiry;
mod forgeries;
mod history;
mod hold;
mod idle_supers;
mod network;
mod outages;
mod series;
mod supers;
mod table;
#[cfg(test)]
mod tests;
mod tracker;
mod validators;
mod wording;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::status::{Alert, ClusterAlerts};
use kernel::model::policies::Slot;
use kernel::replay::history_reach::HistoryDemand;
use kernel::{NodeId, RoundId, RoundRecord, State};
use local::json_file::JsonFile;
use net::listen::certificate::ServedCertificate;
use notify::Sink;
use parking_lot::Mutex;
use prometheus_client::metrics::gauge::Gauge;
use rest::metrics::Series;
use store::{Seek, Store};
use tokio_util::sync::CancellationToken;
use wire::bulletin::{Bulletin, MemberFacts};

use crate::audit_reports::AuditReports;
use crate::checks::Checker;
use crate::checks::problems::CheckWatch;
use crate::connected_followers::ConnectedFollowers;
use crate::group::Group;
use crate::other_cluster::OtherCluster;
use crate::policy_manager::PolicyManager;
use crate::records::hub::Hub;
use crate::refused_members::{RefusedMembers, SilentFollowers};
use crate::rounds::link_watch::LinkWatch;
use crate::rounds::load_watch::LoadWatch;
use clock::TimeHealth;
use forgeries::ForgeryStatus;
use history::HistoryWatch;
use hold::PayoutHold;
use idle_supers::IdleSupers;
use outages::{OutageFacts, OutageWatch};
use tracker::ALERT_DELAY;
use validators::{RETURNS_WITHIN, ValidatorReadings};

pub(crate) use attention::{Attention, Leader};
pub use condition::Health;
pub(crate) use decisions::suspect_cause;
pub(crate) use tracker::AlertTracker;
#[cfg(test)]
pub(crate) use tracker::tests::TestSuper;
pub use wording::Wording;

/// Time between two checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The open alerts that a restart would forget. The names begin like those of the notifications, because the files must
/// move with them.
const OUTAGES_FILE: &str = "notified-outages.json";
const LINK_FILE: &str = "notified-link.json";

/// The alerts of one super, and the sources from which they are computed. Clones share them.
#[derive(Clone)]
pub struct Alerts {
    node: NodeId,
    group: Group,
    hub: Hub,
    followers: ConnectedFollowers,
    audit_reports: AuditReports,
    checker: Checker,
    policies: PolicyManager,
    /// Number of supers whose state differs from the majority. Only the leader measures it.
    diverged: Gauge,
    certificate: Option<ServedCertificate>,
    hooks: Option<Sink>,
    backup_max_age_hours: u64,
    history: HistoryWatch,
    refused_members: RefusedMembers,
    other_cluster: OtherCluster,
    link_watch: LinkWatch,
    load_watch: LoadWatch,
    store: Arc<Store>,
    state: Arc<Mutex<AlertState>>,
}

/// The parts of a super that [`Alerts`] watches.
pub struct AlertSources {
    pub node: NodeId,
    pub group: Group,
    pub store: Arc<Store>,
    pub hub: Hub,
    pub followers: ConnectedFollowers,
    pub audit_reports: AuditReports,
    pub checker: Checker,
    pub policies: PolicyManager,
    /// Number of supers whose state differs from the majority.
    pub diverged: Gauge,
    /// The certificate of the REST address; `None` without TLS.
    pub certificate: Option<ServedCertificate>,
    /// `None` if the config has no hook.
    pub hooks: Option<Sink>,
    /// 0 turns the alert about old backups off.
    pub backup_max_age_hours: u64,
}

/// The files in which sources keep their open alerts.
pub(crate) struct AlertFiles {
    outages: JsonFile,
    link: JsonFile,
}

struct AlertState {
    is_watching: bool,
    /// The last settled round, and when this super first saw it.
    settled: (RoundId, Instant),
    firing: AlertTracker,
    checks: CheckWatch,
    outages: OutageWatch,
    idle_supers: IdleSupers,
}

impl Alerts {
    /// Starts without alerts.
    pub fn new(sources: AlertSources) -> Self {
        let AlertSources {
            node,
            group,
            store,
            hub,
            followers,
            audit_reports,
            checker,
            policies,
            diverged,
            certificate,
            hooks,
            backup_max_age_hours,
        } = sources;
        let state = AlertState {
            is_watching: false,
            settled: (RoundId(0), Instant::now()),
            firing: AlertTracker::default(),
            checks: CheckWatch::default(),
            outages: OutageWatch::default(),
            idle_supers: IdleSupers::default(),
        };
        let other_cluster = hub.other_cluster().clone();
        let history = HistoryWatch::new(Arc::clone(&store));
        let state = Arc::new(Mutex::new(state));

        Self {
            node,
            group,
            hub,
            followers,
            audit_reports,
            checker,
            policies,
            diverged,
            certificate,
            hooks,
            backup_max_age_hours,
            history,
            refused_members: RefusedMembers::default(),
            other_cluster,
            link_watch: LinkWatch::default(),
            load_watch: LoadWatch::default(),
            store,
            state,
        }
    }

    /// The members without a place, which the super's loop records.
    pub const fn refused_members(&self) -> &RefusedMembers {
        &self.refused_members
    }

    /// The doubts about this super's link, which its loop records.
    pub const fn link_watch(&self) -> &LinkWatch {
        &self.link_watch
    }

    /// The delays of this super, which its loop records.
    pub const fn load_watch(&self) -> &LoadWatch {
        &self.load_watch
    }

    /// Whether the super has finished its start. Until then it raises no alert, and knows of none that has ended.
    pub fn is_watching(&self) -> bool {
        self.lock().is_watching
    }

    /// Ends the start.
    pub(crate) fn begin_watching(&self) {
        let mut state = self.lock();
        (state.is_watching, state.settled.1) = (true, Instant::now());
    }

    /// Continues the open alerts of the previous process run. Returns their files, for [`Self::run`].
    pub(crate) fn resume(&self, folder: Option<&Path>) -> AlertFiles {
        let (outages, open) = JsonFile::open(folder.map(|folder| folder.join(OUTAGES_FILE)));
        self.lock().outages = OutageWatch::resume(open);

        let (link, open) = JsonFile::open::<Vec<_>>(folder.map(|folder| folder.join(LINK_FILE)));
        self.link_watch.resume(&open);
        AlertFiles { outages, link }
    }

    /// Whether the alert's problem is over, and the alert only waits to see if it returns.
    pub(crate) fn is_ending(&self, alert: &Alert) -> bool {
        self.lock().outages.is_ending(alert)
    }

    /// Updates the measurement behind [`Health::history`]. It reads the disk.
    pub fn measure_history(&self) {
        // The next write or request reports a failing disk. Until then, the last measurement applies.
        if let Err(error) = self.history.measure(self.group.read(|state| state.rounds.settled)) {
            tracing::debug!(%error, "cannot measure history");
        }
    }

    /// The open alerts, ordered by kind.
    pub fn firing(&self) -> Vec<Alert> {
        self.lock().firing.alerts()
    }

    /// The open alerts of all supers. `name` is that of this one, and `members` are those of [`Health::members`].
    pub fn of_cluster(&self, name: &str, members: &[raft::Member]) -> ClusterAlerts {
        cluster::merge(self.node, name, members, &self.hub.bulletins().fresh())
    }

    /// Tells the other supers what this one knows after a check.
    fn post_bulletin(&self, health: &Health) {
        let term = self.group.leadership().borrow().term;
        let (cluster, is_compiling) =
            self.group.read(|state| (state.group.cluster.to_string(), self.policies.is_compiling_active(state)));
        let quorum_for = self.lock().firing.attention().quorum_for();

        let bulletin = Bulletin {
            leading_term: (health.leadership() == Leader::This).then_some(term),
            can_lead: !is_compiling && health.exclusion.is_none(),
            alerts: self.firing().into_iter().map(cluster::share).collect(),
            validators: self.hub.streams(),
            quorum_for_ms: quorum_for.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX)),
            stuck: health.stuck_batches.clone(),
            unsealed: self.hub.unsealed(),
            members: self.member_facts(),
            ..Bulletin::default()
        };
        self.hub.bulletins().post(cluster, health.members.iter().map(|member| member.key).collect(), bulletin);
    }

    fn member_facts(&self) -> BTreeMap<NodeId, MemberFacts> {
        let mut all: BTreeMap<NodeId, MemberFacts> = BTreeMap::new();
        for (node, from) in self.followers.same_keys() {
            all.entry(node).or_default().same_key = Some(from);
        }

        let room = wire::bulletin::MEMBERS.saturating_sub(all.len());
        for (node, refusal) in self.group.read(|state| self.refused_members.to_share(state, room)) {
            all.entry(node).or_default().refusal = Some(refusal);
        }
        all
    }

    /// The alerts after the last check, with what this super knew then.
    pub(crate) fn tracker(&self) -> AlertTracker {
        self.lock().firing.clone()
    }

    /// Adds the series of the open alerts.
    pub fn add_to(&self, series: &mut Series) {
        self.lock().firing.add_to(series);
    }

    /// The cluster's current condition, as this super knows it.
    pub fn health(&self) -> Health {
        // A super that waits to be added to a group knows no members.
        let members = self.group.members().unwrap_or_default();
        let raft::Leadership { term, leader, .. } = *self.group.leadership().borrow();
        let is_silent =
            |key: &NodeId| members.iter().any(|member| member.key == *key && member.reachable == Some(false));

        let connected = self.hub.self_checks();
        let recent_validators = self.hub.heard_within(RETURNS_WITHIN);
        let too_old = self.hub.too_old();
        let count_copies = self.hub.copy_counter();
        let is_disk_low = self.hub.is_disk_low_by_validator();
        let now_ms = self.group.now_ms();
        let causes = self.suspect_causes();
        let faulty_rounds = self.faulty_rounds();
        let fresh = self.hub.bulletins().fresh();

        let health = self.group.read(|state| {
            let settled_ago = self.settled_ago(state.rounds.settled);
            let large_outages = self.large_outages(state);
            // A faulty link can pass heartbeats, but no bulletins. So only a bulletin excuses a super that answers.
            let idle_supers = self.lock().idle_supers.update(state, |node| {
                fresh.get(node).map_or_else(|| *node != self.node && !is_silent(node), |it| it.can_lead)
            });
            let validators = ValidatorReadings {
                connected,
                too_old,
                twins: self.hub.twins(),
                is_disk_low,
                copies: count_copies(state),
                audit_reports: &self.audit_reports,
                own_term: (leader == Some(self.node)).then_some(term),
            };

            Health {
                settled_ago,
                other_cluster: self.other_cluster.expected(state),
                old_backup: backup::old_backup(state, now_ms, self.backup_max_age_hours),
                large_outages,
                idle_supers,
                recent_validators,
                refused_members: self.refused_members.waiting(state),
                checks: self.lock().checks.update(state, self.checker.latest().as_deref()),
                history: if state.is_created() { self.history.reach(&HistoryDemand::of(state)) } else { None },
                ..Health::of_state(state, self.node, causes, &faulty_rounds, now_ms).with_validators(state, &validators)
            }
        });

        let is_voter = members.iter().any(|member| member.key == self.node && member.voter);
        Health {
            has_other_super_quorum: is_voter && fresh.values().any(|it| it.quorum_for_ms.is_some()),
            leaders_validators: self.hub.bulletins().of_other_leader().map(|leader| leader.validators.clone()),
            hooks: self.hooks.iter().flat_map(Sink::hook_states).collect(),
            leader: leader.filter(|leader| !is_silent(leader)),
            leads: leader == Some(self.node),
            config_files: self.policies.file_alerts(),
            distant_member: self.group.distant_member(),
            has_measured_voters: self.group.has_measured_voters(),
            overload: self.load_watch.overload(),
            doubted_paths: self.link_watch.troubles(),
            accepted_ago: self.link_watch.accepted_ms().map(|ms| Duration::from_millis(now_ms.saturating_sub(ms))),
            stuck_batches: self.hub.stuck(),
            clock: self.group.own_clock(),
            is_history_judged: self.history.is_judged(),
            diverged: self.diverged.get(),
            is_disputed: self.group.is_disputed(),
            exclusion: self.group.exclusion(),
            expiring_certificate: self.certificate.as_ref().and_then(expiry::certificate),
            members,
            ..health
        }
    }

    /// Why the last round is suspect; 0 if it is not, or if its record cannot be read.
    fn suspect_causes(&self) -> u8 {
        let (is_suspect, round) = self.group.read(|state| (state.rounds.suspect, state.rounds.settled));
        if is_suspect && let Ok(Some(record)) = self.store.round(round) { record.guard_result.causes } else { 0 }
    }

    /// The records of the rounds with recent faults, without their columns. One that cannot be read is skipped, so
    /// that the alert still appears. `policy list`, which its hint advises, reports the failed read.
    fn faulty_rounds(&self) -> Vec<RoundRecord> {
        let rounds = self.group.read(decisions::rounds_of_faults).into_iter();
        let pages = rounds.filter_map(|round| self.store.rounds(Some(Seek::Before(round.next())), 1).ok());
        pages.flat_map(|page| page.items).collect()
    }

    fn large_outages(&self, cluster: &State) -> Vec<OutageFacts> {
        let mut state = self.lock();
        // A super that starts applies old rounds again.
        if state.is_watching { state.outages.update(cluster) } else { Vec::new() }
    }

    fn settled_ago(&self, settled: RoundId) -> Duration {
        let mut state = self.lock();
        if state.settled.0 != settled {
            state.settled = (settled, Instant::now());
        }
        state.settled.1.elapsed()
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, AlertState> {
        self.state.lock()
    }

    /// Checks the cluster each second until `stop`, and logs each alert when it begins and when it ends.
    pub(crate) async fn run(self, mut files: AlertFiles, stop: CancellationToken) {
        let watching = async {
            loop {
                tokio::time::sleep(CHECK_INTERVAL).await;
                if !self.is_watching() {
                    continue;
                }

                let alerts = self.clone();
                let current = tokio::task::spawn_blocking(move || alerts.health()).await;
                let Ok(health) = current else { continue };
                let outages = self.lock().outages.open().to_vec();
                files.outages.store(&outages).await;
                files.link.store(&self.link_watch.open()).await;

                let (begun, resolved) = self.lock().firing.update(Instant::now(), &health);
                self.post_bulletin(&health);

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

        stop.run_until_cancelled(Box::pin(async { tokio::join!(watching, measuring) })).await;
    }
}

impl Health {
    /// What the replicated state alone shows to this super. `causes` are those of the last round, if it is suspect.
    /// `faulty_rounds` have the messages of recent faults.
    fn of_state(state: &State, node: NodeId, causes: u8, faulty_rounds: &[RoundRecord], now_ms: u64) -> Self {
        let unsealed = &state.records.index.pending;

        Self {
            settled_round: state.rounds.settled,
            interval: Duration::from_millis(state.settings.active.interval_ms),
            quorum: state.quorum(),
            time: TimeHealth::of(state),
            payout_hold: PayoutHold::of(state),
            has_answering_follower: state.members.values().any(|member| !member.is_listed() && member.has_answered()),
            silent_followers: SilentFollowers::of(state),
            has_lost_history: state.has_lost_history(),
            unsealed_batches: unsealed.first().copied().zip(unsealed.last().copied()),
            held_slots: Slot::ALL.into_iter().filter(|slot| state.slot(*slot).row.has_held_moves).collect(),
            held_members: (views::first_held_members(state), state.held_members().len()),
            suspect_rounds: decisions::suspect_rounds(state, causes),
            unready_policies: decisions::unready_policies(state, node),
            failing_policies: decisions::failing_policies(state, faulty_rounds),
            high_fuel: decisions::high_fuel(state),
            stopped_pay: decisions::stopped_pay(state),
            large_deductions: state.large_deductions().to_vec(),
            forgeries: ForgeryStatus::of_all(state),
            expiring_tokens: state.operators().filter_map(|operator| expiry::token(operator, now_ms)).collect(),
            ..Self::default()
        }
    }
}
