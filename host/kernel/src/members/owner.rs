//! Requests that the owner of a member signs with its key: [`maintenance`], retirement and an [`objection`]. See
//! `protocol.md#requests-of-owners`.
//!
//! Invariants: a request takes effect at most once. A refused request changes nothing and uses up no sequence.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::base::id::{Digest, NodeId, RoundId};
use crate::base::limits::{OWNER_REQUESTS_ROUND, REASON_BYTES};
use crate::base::units::Points;
use crate::machine::features::FeatureLevel;
use crate::machine::outcome::{ClusterEvent, Rejection, Reply};
use crate::machine::state::{Effects, State};
use crate::members::{Member, QueueState};
use crate::points::receipts::{Receipts, SignedRequest, content_digest};

pub mod maintenance;
pub mod objection;

use maintenance::Window;
use objection::Objection;

/// See [`Command::Owner`](crate::machine::command::Command::Owner). The signature was verified before the command was
/// proposed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OwnerRequest {
    /// The member that signed it.
    #[n(0)]
    pub node: NodeId,
    /// Rises with each such request of the member; gaps are allowed.
    #[n(1)]
    pub sequence: u64,
    /// When it expires, ms since 1970.
    #[n(2)]
    pub expires_ms: u64,
    /// What the owner asks for.
    #[n(3)]
    pub action: OwnerAction,
    /// Time set by the leader, ms since 1970.
    #[n(4)]
    pub now_ms: u64,
    /// Digest of the request's idempotency key; ignored below feature level 5.
    #[n(5)]
    pub key: Option<Digest>,
}

impl OwnerRequest {
    fn signed(&self) -> SignedRequest {
        let content = content_digest(&self.action);
        SignedRequest { sequence: self.sequence, expires_ms: self.expires_ms, key: self.key, content }
    }
}

/// What an owner can ask for.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum OwnerAction {
    /// Declares a maintenance window.
    #[n(0)]
    DeclareMaintenance {
        /// Its start, ms since 1970; `None` = as early as possible.
        #[n(0)]
        start_ms: Option<u64>,
        /// Its length, ms.
        #[n(1)]
        duration_ms: u64,
    },
    /// Ends a window early, or cancels one that has not begun.
    #[n(1)]
    EndMaintenance {
        /// Start of the window, ms since 1970; `None` = the first window that is not over.
        #[n(0)]
        start_ms: Option<u64>,
    },
    /// Takes the member out of the network, and moves its earned points to its wallet.
    #[n(2)]
    Retire {
        /// The owner's reason; may be empty.
        #[n(0)]
        reason: String,
    },
    /// Objects to the member's last ban or suspension.
    #[n(3)]
    Object {
        /// Why the owner considers the decision wrong.
        #[n(0)]
        reason: String,
    },
}

/// The stored results of an owner's requests.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct OwnerData {
    /// Sequence of the last request.
    #[n(0)]
    pub sequence: u64,
    /// Digest of the last request's action, which identifies a retry.
    #[n(1)]
    pub action: Digest,
    /// The latest expiry of all requests, ms since 1970.
    #[n(2)]
    pub expires_ms: u64,
    /// The last settled round at the last request, and the number of requests since that settlement.
    #[n(3)]
    pub requests: (RoundId, u32),
    /// Maintenance windows, in ascending order and without overlaps. Past ones count towards the quota.
    #[n(4)]
    pub windows: Vec<Window>,
    /// Set once the owner has retired the member.
    #[n(5)]
    pub retirement: Option<Retirement>,
    /// The latest objection, with its answer.
    #[n(6)]
    pub objection: Option<Objection>,
    /// The objections that were still open when the latest one was made, oldest first.
    #[n(7)]
    pub earlier_objections: Option<Vec<Objection>>,
    /// The latest requests.
    #[n(8)]
    pub receipts: Option<Receipts<()>>,
}

/// The retirement of a member.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Retirement {
    /// When the member was retired, ms since 1970.
    #[n(0)]
    pub time_ms: u64,
    /// The owner's reason; may be empty.
    #[n(1)]
    pub reason: String,
    /// The earned points that went to the member's wallet.
    #[n(2)]
    pub paid: Points,
}

/// The effect of an owner's request, or of an operator's answer to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OwnerChange {
    /// This window was declared.
    MaintenanceDeclared(Window),
    /// This window, as it was declared, was ended early or cancelled.
    MaintenanceEnded(Window),
    /// The member was retired.
    Retired(Retirement),
    /// An objection was made or, if it has an answer, answered.
    Objection(Box<Objection>),
}

impl Member {
    /// The member's retirement; `None` if it is not retired.
    #[must_use]
    pub fn retirement(&self) -> Option<&Retirement> {
        self.profile.owner()?.retirement.as_ref()
    }

    /// The lowest sequence that the owner's next request can have.
    #[must_use]
    pub fn next_owner_sequence(&self) -> u64 {
        self.profile.owner.as_ref().map_or(0, |owner| owner.sequence.saturating_add(1))
    }

    /// Whether a request of the owner has not expired yet. If the member were forgotten and joined again, anybody could
    /// replay that request.
    pub(crate) fn has_unexpired_request(&self, now_ms: u64) -> bool {
        self.profile.owner.as_ref().is_some_and(|owner| owner.expires_ms > now_ms)
    }

    fn requests_since(&self, settled: RoundId) -> u32 {
        self.profile.owner.as_ref().filter(|owner| owner.requests.0 == settled).map_or(0, |owner| owner.requests.1)
    }
}

impl State {
    /// The effect that a request would have; `None` if it repeats an earlier one. Supers call this before they propose a
    /// request, so that requests without effect stay out of the log.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check_owner_request(&self, request: &OwnerRequest) -> Result<Option<OwnerChange>, Rejection> {
        if !self.has_level(FeatureLevel::THREE) {
            return Err(Rejection::Malformed { what: "the request: it needs feature level 3".into() });
        }
        let now_ms = self.meta.stamp_ms.max(request.now_ms);
        let member = self.members.get(&request.node).ok_or(Rejection::UnknownNode)?;
        let (signed, owner) = (request.signed(), member.profile.owner());
        let receipts = owner.and_then(|owner| owner.receipts.as_ref());
        if let Some(first) = signed.first_answer(receipts, &self.meta, now_ms) {
            return first.map(|_| None);
        }
        if let Some(last) = owner.filter(|last| request.sequence <= last.sequence) {
            let is_retry = (last.sequence, last.action) == (request.sequence, signed.content);
            return if is_retry {
                Ok(None)
            } else {
                Err(Rejection::StaleSequence { next: member.next_owner_sequence() })
            };
        }
        signed.check_validity(owner.map_or(0, |owner| owner.sequence), receipts, self.meta.level, now_ms)?;
        if member.retirement().is_some() {
            return Err(Rejection::Retired);
        }
        self.check_owner_texts(&request.action)?;
        let change = match &request.action {
            OwnerAction::DeclareMaintenance { start_ms, duration_ms } => {
                let window = maintenance::plan(member.windows(), *start_ms, *duration_ms, now_ms, &self.meta);
                OwnerChange::MaintenanceDeclared(window.map_err(Rejection::Maintenance)?)
            }
            OwnerAction::EndMaintenance { start_ms } => {
                let window = maintenance::find_open(member.windows(), *start_ms, now_ms);
                OwnerChange::MaintenanceEnded(window.map_err(Rejection::Maintenance)?)
            }
            OwnerAction::Retire { reason } => {
                check_text("the reason", reason, REASON_BYTES)?;
                OwnerChange::Retired(Retirement { time_ms: now_ms, reason: reason.clone(), paid: member.hot.earned })
            }
            OwnerAction::Object { reason } => {
                OwnerChange::Objection(Box::new(member.new_objection(reason, &self.meta, now_ms)?))
            }
        };
        if member.requests_since(self.meta.settled) >= OWNER_REQUESTS_ROUND {
            return Err(Rejection::SlowDown);
        }
        Ok(Some(change))
    }

    pub(crate) fn apply_owner_request(&mut self, request: &OwnerRequest, fx: &mut Effects) -> Result<Reply, Rejection> {
        let now_ms = self.advance_time(request.now_ms);
        let Some(change) = self.check_owner_request(request)? else { return Ok(Reply::Done) };
        let (node, settled) = (request.node, self.meta.settled);
        let quota_time_ms = maintenance::quota_time_ms(&self.meta, now_ms);
        let member = self.members.get_mut(&node).ok_or(Rejection::UnknownNode)?;
        let requests = (settled, member.requests_since(settled) + 1);
        let owner = member.profile.owner.get_or_insert_default();
        let signed = request.signed();
        (owner.sequence, owner.action, owner.requests) = (request.sequence, signed.content, requests);
        owner.receipts = signed.add_receipt(owner.receipts.take(), (), &self.meta, now_ms);
        owner.expires_ms = owner.expires_ms.max(request.expires_ms);
        match &change {
            OwnerChange::MaintenanceDeclared(window) => maintenance::insert(&mut owner.windows, *window, quota_time_ms),
            OwnerChange::MaintenanceEnded(window) => maintenance::end(&mut owner.windows, *window, now_ms),
            OwnerChange::Retired(retirement) => {
                owner.windows.retain(|window| window.end_ms <= now_ms);
                owner.retirement = Some(retirement.clone());
            }
            OwnerChange::Objection(objection) => owner.add_objection((**objection).clone()),
        }
        fx.store_profile(node, member);
        if matches!(change, OwnerChange::Retired(_)) {
            self.dequeue_retired(node, fx);
            self.pay_out_earned(node, "the node was retired", fx);
        }
        fx.events.push(ClusterEvent::Owner { node, now_ms, change });
        Ok(Reply::Done)
    }

    /// Takes a member out of the queue as a goodbye does, but without the limit of goodbyes.
    fn dequeue_retired(&mut self, node: NodeId, fx: &mut Effects) {
        let Some(member) = self.members.get_mut(&node) else { return };
        if member.hot.queue_state == QueueState::Entering {
            self.meta.release_join(member);
        }
        member.hot.queue_state = if member.hot.queue_state.is_queued() { QueueState::Leaving } else { QueueState::Out };
        member.hot.left_at = self.meta.settled;
        fx.store_hot(member.profile.number);
        fx.events.push(ClusterEvent::Disconnect(Vec::from([node])));
    }
}

/// Checks a text that other people read in terminals, logs and chats.
fn check_text(name: &str, text: &str, max_bytes: usize) -> Result<(), Rejection> {
    // History of feature levels 3 and 4 replays with this set. Later levels refuse more: see `machine::texts`.
    let changes_layout = |c: char| c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let what = if text.len() > max_bytes {
        format!("{name} has {} bytes: use at most {max_bytes}", text.len())
    } else if text.contains(changes_layout) {
        format!("{name}: use one line without control characters")
    } else {
        return Ok(());
    };
    Err(Rejection::Malformed { what })
}

#[cfg(test)]
mod tests;
