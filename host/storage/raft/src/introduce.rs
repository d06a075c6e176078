//! The introductions that two replicas exchange: see [`Introduction`]. Every vote request and the first append of a
//! stream contain one, and so do their answers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use kernel::{FeatureLevel, NodeId};
use parking_lot::Mutex;
use store::{Exclusion, Identity};
use tokio::time::Instant;
use tonic::{Code, Status};
use wire::message::Malformed;
use wire::pb::{Introduction, MemberHealth, Route};

use crate::dial::Dialer;
use crate::fence::Fence;
use crate::log::LogView;
use crate::messages;
use crate::progress::ProgressTable;

/// The details of the status with which a replica refuses calls after [`Exclusion::WrongState`].
pub(crate) const WRONG_STATE: &[u8] = b"wrong state";

/// Builds this replica's introductions, and handles those of the other replicas.
#[derive(Debug)]
pub(crate) struct Introducer {
    own_id: u64,
    /// See [`Route::incarnation`].
    incarnation: u64,
    address: String,
    log: LogView,
    dialer: Dialer,
    pub(crate) progress: Arc<ProgressTable>,
    pub(crate) fence: Fence,
    /// Index of the last entry that changed the members; `u64::MAX` until it is known.
    membership_index: AtomicU64,
    contacts: Mutex<Contacts>,
}

#[derive(Debug, Default)]
struct Contacts {
    others: BTreeMap<u64, Contact>,
    /// What this replica reports about the members while it leads; empty otherwise.
    health: Vec<MemberHealth>,
    /// The last report of a leader: its replica id, when it arrived, and the members.
    leader_report: Option<(u64, Instant, Vec<MemberHealth>)>,
}

/// The latest exchange with another replica.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contact {
    /// When its last message or answer arrived.
    pub(crate) last_message: Option<Instant>,
    /// Why the other replica refuses to take part, or is rejected; `None` if it takes part.
    pub(crate) refusal: Option<String>,
    /// Whether it refuses because its state differs from that of the majority.
    pub(crate) diverged: bool,
}

impl Introducer {
    pub(crate) fn new(
        identity: &Identity,
        address: String,
        log: LogView,
        dialer: Dialer,
        progress: Arc<ProgressTable>,
        fence: Fence,
    ) -> Self {
        let membership_index = AtomicU64::new(u64::MAX);
        let [a, b, c, d, e, f, g, h, ..] = identity.cluster.genesis.0;
        let own_id = identity.replica;
        let incarnation = u64::from_be_bytes([a, b, c, d, e, f, g, h]);
        Self {
            own_id,
            incarnation,
            address,
            log,
            dialer,
            progress,
            fence,
            membership_index,
            contacts: Mutex::default(),
        }
    }

    /// Sets the index of the entry that last changed the members.
    pub(crate) fn set_membership_index(&self, at: u64) {
        self.membership_index.store(at, Ordering::Release);
    }

    /// This replica's introduction. `removed_at`: see [`Introduction::removed_at`].
    pub(crate) fn build_introduction(&self, removed_at: Option<u64>) -> Introduction {
        let progress = self.progress.report(self.log.durable_position());
        Introduction {
            address: self.address.clone(),
            members_at: self.membership_index.load(Ordering::Acquire),
            progress: progress.into_iter().map(messages::write_progress).collect(),
            removed_at,
            health: self.contacts.lock().health.clone(),
        }
    }

    /// Handles another replica's introduction. Returns the index of the last membership change in the sender's log.
    ///
    /// # Errors
    /// This replica or the sender is excluded from the group, or the introduction is invalid.
    pub(crate) fn handle_introduction(
        &self,
        from: u64,
        key: NodeId,
        introduction: Option<Introduction>,
    ) -> Result<u64, ExchangeError> {
        self.contacts.lock().others.insert(from, Contact { last_message: Some(Instant::now()), ..Contact::default() });
        let introduction =
            introduction.ok_or(ExchangeError::Malformed(Malformed("a first message without an introduction")))?;
        let progress = messages::check_introduction(&introduction).map_err(ExchangeError::Malformed)?;

        self.dialer.set_reported_address(key, introduction.address);
        let progress_check = self.progress.merge_reports(from, progress);
        if let Some(at) = introduction.removed_at {
            self.progress.exclude(Exclusion::Removed { at, reason: String::new() });
        }

        if let Some(why) = self.progress.exclusion() {
            return Err(ExchangeError::SelfExcluded(why));
        }
        if let Err(why) = progress_check {
            self.record_refusal(from, &why.to_string(), false);
            return Err(ExchangeError::PeerExcluded(why));
        }

        if !introduction.health.is_empty() {
            self.contacts.lock().leader_report = Some((from, Instant::now(), introduction.health));
        }
        Ok(introduction.members_at)
    }

    /// Records that another replica refuses to take part, or is rejected.
    pub(crate) fn record_refusal(&self, replica: u64, why: &str, diverged: bool) {
        let before = {
            let mut contacts = self.contacts.lock();
            let contact = contacts.others.entry(replica).or_default();
            contact.diverged = diverged;
            contact.refusal.replace(why.to_owned())
        };

        if before.as_deref() != Some(why) {
            tracing::error!(replica, why, "a super of the group cannot take part");
        }
    }

    /// Sets this leader's view of the members; empty where this replica does not lead.
    pub(crate) fn set_health(&self, health: Vec<MemberHealth>) {
        self.contacts.lock().health = health;
    }

    /// The members as the leader reported them, if that is not older than `within`.
    pub(crate) fn leader_health(&self, leader: u64, within: Duration) -> Option<Vec<MemberHealth>> {
        let contacts = self.contacts.lock();
        let report = contacts.leader_report.as_ref().filter(|(by, at, _)| *by == leader && at.elapsed() < within);
        report.map(|(_, _, health)| health.clone())
    }

    /// The latest exchange with another replica.
    pub(crate) fn contact(&self, replica: u64) -> Contact {
        self.contacts.lock().others.get(&replica).cloned().unwrap_or_default()
    }

    pub(crate) fn route(&self, to: u64) -> Route {
        let level = FeatureLevel::NEWEST.0;
        self.fence.protect(Route { from: self.own_id, to, incarnation: self.incarnation, level, fenced_to: None })
    }

    /// Whether a message names another incarnation than this replica's.
    pub(crate) const fn is_foreign(&self, route: Route) -> bool {
        route.incarnation != self.incarnation
    }
}

/// Why two replicas stop exchanging messages.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum ExchangeError {
    /// This replica is excluded.
    #[error("{0}")]
    SelfExcluded(Exclusion),
    /// The other replica is excluded.
    #[error("the other replica is refused: {0}")]
    PeerExcluded(Exclusion),
    /// The other replica's introduction is invalid.
    #[error("{0}")]
    Malformed(Malformed),
}

impl From<ExchangeError> for Status {
    fn from(refused: ExchangeError) -> Self {
        match refused {
            ExchangeError::SelfExcluded(why @ Exclusion::WrongState { .. }) => {
                Self::with_details(Code::FailedPrecondition, why.to_string(), WRONG_STATE.into())
            }
            ExchangeError::SelfExcluded(why) => Self::failed_precondition(why.to_string()),
            ExchangeError::PeerExcluded(why) => {
                Self::permission_denied(format!("the sender must not take part: {why}"))
            }
            ExchangeError::Malformed(why) => why.into(),
        }
    }
}
