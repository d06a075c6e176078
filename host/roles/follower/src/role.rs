//! The follower: the role that an owner runs to show that a machine is online.
//!
//! The follower dials the supers, so it needs no open port for pings. It is *attached* to a super once that super has
//! answered its hello with a welcome. The same stream then carries every round:
//!
//! ```text
//! follower                super
//!    | ------ hello ------> |
//!    | <----- welcome ----- |   or a refusal
//!    | <----- ping -------- |   in each round, at a secret moment
//!    | ------ pong -------> |   repeats the ping's nonce
//!    | <----- status ------ |   after the round: standing and points
//! ```
//!
//! A follower attaches to several supers at once: to [`OBSERVERS`] of them, until a welcome contains the cluster's
//! setting. Each attached super has its own link. A link dials, sends hello, answers pings, and waits before it
//! retries. The wait is long enough not to overload the super, and short enough to reconnect before the super's grace
//! period ends. If a super is gone or slow, another link dials the next one. Each problem is logged with a remedy.
//!
//! A follower cannot prefer a super, on purpose: the order follows from the keys (`super_selector`).
//!
//! Invariant: the simulation runs this code, and a seed must repeat. So the role is one future that spawns no task, each
//! `select!` is `biased`, and timers are those of tokio. Wall clock, random numbers and connections come from the
//! [`Platform`].

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use api::members::{IncidentView, NodeState, OutageView, StateView};
use config::PeerAddress;
use futures_util::future::try_join_all;
use kernel::base::random::Random;
use kernel::model::checks::Service;
use kernel::model::members::{HelloRejection, ReadingNames, Reported};
use kernel::{ClusterId, NodeId, ProtocolVersion, RoundId};
use net::dial;
use net::keys::NodeKey;
use net::known_peers::{KnownPeers, KnownPeersError};
use net::network_faults::NetworkFaults;
use net::platform::Platform;
use parking_lot::Mutex;
use rest::bus::Events;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use wire::message::{FollowerStatus, OwnChecks, SUPERS};

use crate::announced_policies::KnownPolicies;
use crate::health::Health;
use crate::metrics::FollowerMetrics;
use super_selector::SuperSelector;

mod absence;
mod backoff;
mod discovery;
mod goodbye;
mod link;
pub mod messages;
mod standing;
mod startup;
mod super_selector;
mod super_stream;
mod transport;
mod waits;

pub(crate) use backoff::MAX_SPREAD_MS;
pub use discovery::discover_supers;
pub use net::dial::DialError;
pub use startup::PreparedFollower;

/// Supers that a follower attaches to at once, until a welcome contains the cluster's setting.
pub const OBSERVERS: usize = 2;

/// The configuration and shared parts of a follower.
#[derive(Debug)]
pub struct FollowerSettings {
    pub key: NodeKey,
    /// What the node remembers: keys, its cluster, the newest list of supers, and the timing of rounds.
    pub known: KnownPeers,
    /// The cluster's name, without a genesis.
    pub cluster: String,
    /// Its display name.
    pub name: String,
    /// The supers of the config.
    pub supers: Vec<PeerAddress>,
    /// The port from which the follower connects; 0 = the follower chooses a free one.
    pub connect_port: u16,
    /// The address from which the follower connects; `None` = the system chooses.
    pub connect_from: Option<IpAddr>,
    /// The address that its pongs contain.
    pub address: String,
    /// Its own REST address, which its hello contains.
    pub rest: Option<String>,
    /// The service that its hello declares.
    pub service: Option<Service>,
    /// A file that may hold a join token. Each hello has its invitation, and the first welcome deletes the file.
    pub token_file: Option<PathBuf>,
    /// The latest result of the health command; `None` = the follower answers every ping.
    pub health: Option<watch::Receiver<Health>>,
    /// Whether the follower stops at the first refusal or failure.
    pub stop_at_first_failure: bool,
    /// Simulated network faults, for the demo and for tests.
    pub network_faults: NetworkFaults,
    /// The clocks and the network of the machine.
    pub platform: Arc<dyn Platform>,
    /// Receives events about policies.
    pub events: Events,
    /// Counts pings and refusals.
    pub metrics: FollowerMetrics,
    /// Deliberate faults, for the demo and for tests.
    pub faults: Arc<FollowerFaults>,
}

/// The follower's state, for its log, its API and the demo's screen.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FollowerView {
    /// Its cluster, once a super has welcomed it.
    pub cluster: Option<ClusterId>,
    /// The leading super, as of the last welcome.
    pub leader: Option<NodeId>,
    /// The known supers, in the order in which they are dialled.
    pub supers: Vec<KnownSuper>,
    /// The last report about this node. Its standing may be outdated.
    pub status: Option<FollowerStatus>,
    /// Whether the node has been without a super since `status` arrived.
    pub is_status_old: bool,
    /// The round of the last status before a super refused this node as banned, expelled or replaced.
    pub outdated_round: Option<RoundId>,
    /// Version of the set of validators, as of the last welcome; 0 = there is none.
    pub set_version: u64,
    /// See [`Welcome::keys_changed_at`](kernel::rules::rounds::welcome::Welcome::keys_changed_at).
    pub keys_changed_at: kernel::LogIndex,
    /// Whether the cluster has ever had validators, also before a restore, as of the last welcome.
    pub may_have_records: bool,
    /// The time over which followers spread new connections to a super, as of the last welcome, ms.
    pub reconnect_spread_ms: u64,
    /// The active and scheduled policies; `None` until a super has sent them.
    pub policies: Option<KnownPolicies>,
    /// The last refusal; `None` after the next welcome.
    pub refused: Option<RejectionInfo>,
    /// The last refusal that waiting does not end, which explains a later ban; `None` after the next welcome.
    pub obstacle: Option<messages::Explanation>,
    /// The last other failure, as a sentence; `None` after the next welcome.
    pub failed: Option<String>,
    /// Whether the last attempt that ended found a super that accepts connections, but does not answer in time.
    pub is_stalled: bool,
    /// The difference between this machine's clock and the super's, ms; negative: this clock is behind. `None` if the
    /// difference is small.
    pub clock_off_ms: Option<i64>,
    /// The service that it declares.
    pub service: Option<Service>,
    /// The latest result of the health command; `None` if there is no such command.
    pub health: Option<Health>,
    /// The readings that the supers keep, as of the last welcome; `None` before the first one.
    pub reading_names: Option<ReadingNames>,
    /// The public URLs that supers have announced, with their keys.
    pub super_urls: Vec<(NodeId, String)>,
    /// Its current or latest incident.
    pub last_incident: Option<IncidentView>,
    /// Its latest outages, the newest first.
    pub outages: Vec<OutageView>,
    /// Its state when it last asked for its outages. A node that is refused gets no status, so it has only this one.
    pub asked_state: StateView,
}

impl server::SuperLinks for FollowerView {
    fn leader(&self) -> Option<NodeId> {
        self.leader
    }
}

impl FollowerView {
    /// Whether this node is attached to at least one super.
    pub fn is_attached(&self) -> bool {
        self.supers.iter().any(|link| link.attached)
    }

    /// The view with addresses in its texts, for the node's owner. Without this call, the texts are fit for anybody.
    #[must_use]
    pub fn with_addresses(mut self) -> Self {
        if let Some(status) = &mut self.status {
            status.reveal_addresses();
        }
        if let Some(refused) = &mut self.refused {
            refused.explanation = messages::explain_rejection(&refused.refusal);
        }
        self
    }

    /// The state for which the supers refuse this node.
    pub(crate) fn refused_as(&self) -> Option<NodeState> {
        NodeState::of_refusal(&self.refused.as_ref()?.refusal)
    }

    /// Its state as the supers have reported it.
    pub fn state(&self) -> StateView {
        let refusal = self.refused.as_ref().map(|refused| format!("is refused: {}", refused.explanation.what));
        if let Some(state) = self.refused_as() {
            let mut view = if self.asked_state.state == Some(state) {
                self.asked_state.clone()
            } else {
                StateView { state: Some(state), state_cause: refusal, ..StateView::default() }
            };

            // The supers' state only has the missed rounds, and the ban now hides the refusal that caused them.
            if let Some(obstacle) = self.obstacle.as_ref().filter(|_| state == NodeState::Banned) {
                view.state_cause = Some(format!("was refused before its ban: {}", obstacle.what));
                view.state_cure = Some(format!("Correct that before the ban ends: {}.", obstacle.remedy));
            }
            return view;
        }

        if !self.is_attached() {
            return StateView::unknown(refusal.as_deref().unwrap_or("has no contact with a super"));
        }
        match &self.status {
            Some(status) if !self.is_status_old => status.state.as_deref().map(StateView::from).unwrap_or_default(),
            Some(_) | None => StateView::unknown("has just connected, and waits for the end of the round"),
        }
    }

    /// The URL of a super's API and console. A super that this node is attached to is preferred, because it is up.
    pub fn super_url(&self) -> Option<&str> {
        let is_attached = |key: NodeId| self.supers.iter().any(|link| link.attached && link.key == Some(key));
        let preferred = self.super_urls.iter().find(|(key, _)| is_attached(*key));
        preferred.or(self.super_urls.first()).map(|(_, url)| url.as_str())
    }

    /// The last reported checks of its service; `None` if checks are off.
    pub fn checks(&self) -> Option<&OwnChecks> {
        self.status.as_ref()?.checks.as_ref()
    }
}

/// A super that a follower knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownSuper {
    /// `host:port`.
    pub address: String,
    /// Its key, once known.
    pub key: Option<NodeId>,
    /// Whether the node is attached to this super.
    pub attached: bool,
}

/// A refusal, its explanation and the next attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RejectionInfo {
    /// The refusal as the super sent it.
    pub refusal: HelloRejection,
    /// The explanation and the remedy, as sentences.
    pub explanation: messages::Explanation,
    /// Time of the next attempt, ms since 1970.
    pub retry_ms: u64,
}

/// Deliberate faults of a follower, for the demo and for tests. All are off at first.
#[derive(Debug, Default)]
pub struct FollowerFaults {
    current: watch::Sender<Faults>,
    reported: Mutex<Option<Reported>>,
}

/// The faults of [`FollowerFaults`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Faults {
    /// The follower receives pings and does not answer.
    pub mute: bool,
    /// The follower disconnects without a goodbye and does not reconnect.
    pub offline: bool,
    /// The follower declares this protocol version instead of its own.
    pub version: Option<ProtocolVersion>,
    /// The follower declares this port, but connects from its own.
    pub port: Option<u16>,
}

impl FollowerFaults {
    /// Changes the faults; this takes effect at once.
    pub fn change(&self, change: impl FnOnce(&mut Faults)) {
        self.current.send_modify(change);
    }

    pub fn current(&self) -> Faults {
        *self.current.borrow()
    }

    /// Changes the `data` and the readings of all further pongs. They replace the uptime, and the output of a health
    /// command. At first, `data` is 0 and there are no readings.
    pub fn change_reported(&self, change: impl FnOnce(&mut Reported)) {
        change(self.reported.lock().get_or_insert_default());
    }

    /// `None` until [`Self::change_reported`] is called.
    pub fn reported(&self) -> Option<Reported> {
        self.reported.lock().clone()
    }

    /// Waits until the `offline` fault has this value.
    async fn until_offline(&self, offline: bool) {
        // `self` owns the sender, so waiting cannot fail.
        let _changed = self.current.subscribe().wait_for(|faults| faults.offline == offline).await.is_ok();
    }
}

/// Why a follower stopped.
#[derive(Debug, thiserror::Error)]
pub enum FollowerError {
    /// No super is configured.
    #[error("cluster.supers is empty; name at least one super as \"host:port\"")]
    NoSupers,
    /// The system has no free port or no random bytes.
    #[error("cannot start: {0}")]
    System(std::io::Error),
    /// The owner has retired the node, so it must not start again.
    #[error("{}; {}", messages::RETIRED, messages::RETIRED_REMEDY)]
    Retired,
    /// A super refused the node, and `stop_at_first_failure` is set.
    #[error("refused ({code}): {what}; {cure}")]
    Refused {
        /// The refusal's code.
        code: &'static str,
        /// What happened.
        what: String,
        /// What to do about it.
        cure: String,
    },
    /// A super could not be reached, and `stop_at_first_failure` is set.
    #[error("{0}")]
    Unreachable(Box<DialError>),
    /// The super belongs to another cluster, and `stop_at_first_failure` is set.
    #[error("{0}")]
    OtherCluster(Box<KnownPeersError>),
    /// The stream ended, and `stop_at_first_failure` is set.
    #[error("the stream to {address} ended: {why}")]
    Lost {
        /// The super's `host:port`.
        address: String,
        /// The reason, as far as it is known.
        why: String,
    },
}

/// Runs a follower until `stop` is cancelled. It then says goodbye.
///
/// # Errors
/// [`FollowerError`]: a missing requirement at the start, or the first failure if `stop_at_first_failure` is set.
pub async fn run(
    settings: FollowerSettings,
    view: watch::Sender<FollowerView>,
    stop: CancellationToken,
) -> Result<(), FollowerError> {
    settings.known.set_configured(&settings.supers);
    let mut changes = settings.known.changes();
    if settings.known.supers().is_empty() {
        return Err(FollowerError::NoSupers);
    }

    let port = match settings.connect_port {
        0 => settings.platform.free_port().map_err(FollowerError::System)?,
        port => port,
    };
    let rng = Random::new(settings.platform.random_seed().map_err(FollowerError::System)?);
    let selector = SuperSelector::new(settings.key.id(), &settings.known, rng);

    view.send_modify(|view| {
        view.cluster = settings.known.cluster();
        view.supers = selector.links();
        view.super_urls = settings.known.super_urls();
        view.service.clone_from(&settings.service);
        view.health = settings.health.as_ref().map(|health| health.borrow().clone());
    });

    let dialer = dial::Dialer {
        key: settings.key.clone(),
        known: settings.known.clone(),
        network_faults: settings.network_faults.clone(),
    };
    let shared = Arc::new(link::SharedState {
        settings,
        dialer,
        view,
        stop,
        started: Instant::now(),
        selector: Mutex::new(selector),
        policies: Mutex::default(),
        selector_changes: watch::Sender::new(()),
        port: watch::Sender::new(port),
        absence: Mutex::default(),
        check_log: Mutex::default(),
        missed_pings: AtomicU32::new(0),
        goodbye: goodbye::Goodbye::default(),
    });

    // One link for each possible super. The selector limits how many of them dial. If one link fails, this function
    // returns and drops the others.
    let mut links = try_join_all((0..SUPERS).map(|_| link::run(Arc::clone(&shared))));
    let mut health = shared.settings.health.clone();
    let mut stopped = None;
    loop {
        tokio::select! {
            biased;
            () = shared.stop.cancelled(), if stopped.is_none() => stopped = Some(Instant::now()),
            Some(latest) = next_health(health.as_mut()) => shared.view.send_modify(|view| view.health = Some(latest)),
            Ok(()) = changes.changed() => {
                shared.update_selector(|selector| selector.update_addresses(&shared.settings.known));
            }
            ended = &mut links => break ended.map(drop)?,
        }
    }

    // The box keeps the future of a running follower small.
    Box::pin(goodbye::finish(&shared, stopped.unwrap_or_else(Instant::now))).await;
    Ok(())
}

/// Waits for a change of the health. Returns `None` if there will be none.
async fn next_health(health: Option<&mut watch::Receiver<Health>>) -> Option<Health> {
    let health = health?;
    health.changed().await.ok()?;
    Some(health.borrow_and_update().clone())
}

#[cfg(test)]
mod tests;
