//! Chooses which super to dial next, and when. Supers are dialled in rendezvous order. The next attempt starts when the
//! last one has ended, or after 250 ms. Each address has its own backoff, so a dead one delays no other.
//!
//! A follower runs several *links*: tasks that each hold at most one stream to a super. They share one selector. A link
//! takes an address with [`SuperSelector::take_next`], and reports each step. The address thus passes through the
//! [stages](Stage) idle, dialing, hello sent and attached. It is idle again when the attempt or the stream ends.
//!
//! `observers` is the number of supers to attach to at once; each welcome carries the cluster's setting. More links than
//! that may dial, but only the fastest ones send a hello.
//!
//! A follower cannot prefer a super: the order follows from the keys. See `protocol.md#joining`.

use std::cmp::Reverse;
use std::time::Duration;

use config::PeerAddress;
use kernel::base::random::Random;
use kernel::model::members::HelloRejection;
use kernel::{Digest, NodeId};
use net::dial;
use net::known_peers::KnownPeers;
use tokio::time::Instant;
use wire::message::{RefusalMessage, Welcome};
use wire::stagger::NEXT_ATTEMPT_AFTER;

use super::backoff::Backoff;
use super::{KnownSuper, OBSERVERS};

/// Maximum number of addresses that a follower dials: those of its config, and those of the newest list.
const MAX_ADDRESSES: usize = 40;

/// Minimum wait after a lost stream. After a connection is closed, its port stays blocked for a moment.
const PORT_RELEASE_DELAY: Duration = Duration::from_millis(250);

/// How far a link has got with an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Idle,
    Dialing,
    HelloSent,
    Attached,
}

/// Why an attempt failed at one address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AttemptFailure {
    /// No super of this node's cluster answered there.
    NoSuper,
    /// A super of this node's cluster refused the node, but another one may accept it.
    Refused,
}

/// One address of a super.
#[derive(Clone, Debug)]
struct DialTarget {
    to: PeerAddress,
    /// The key of the super, once known.
    key: Option<NodeId>,
    stage: Stage,
    /// Whether the node still knows this address. Otherwise it stays only until its link releases it.
    is_current: bool,
    /// When the last attempt began.
    began: Instant,
    /// When the next attempt may begin.
    due: Instant,
    backoff: Backoff,
    /// When the last attempt failed; `None` if none has failed since the last welcome of any super.
    failed_at: Option<Instant>,
    /// Whether the last attempt ended in [`AttemptFailure::NoSuper`]. The node follows a restored cluster only if this
    /// holds for all other supers.
    found_no_super: bool,
    /// Number of attempts in a row that the super accepted, but did not answer in time.
    stalls: u32,
}

impl DialTarget {
    fn is_same_super(&self, other: &Self) -> bool {
        self.to == other.to || self.key.is_some() && self.key == other.key
    }
}

/// The result of [`SuperSelector::take_next`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    Dial(PeerAddress),
    WaitUntil(Instant),
    /// Enough supers, or all of them, are in use.
    WaitForChange,
}

/// The known supers, and when to dial the next one.
#[derive(Debug)]
pub struct SuperSelector {
    me: NodeId,
    rows: Vec<DialTarget>,
    /// The waits that apply to all supers: after a lost stream, and after a refusal that each of them would repeat.
    backoff: Backoff,
    due: Instant,
    rng: Random,
    /// Number of supers to attach to at once.
    observers: usize,
    /// Whether a super has announced a restored cluster since the last welcome.
    has_restore_offer: bool,
}

impl SuperSelector {
    /// Starts with the supers that the node knows; the first attempt is due at once.
    pub fn new(me: NodeId, known: &KnownPeers, rng: Random) -> Self {
        let backoff = Backoff::new(known.timing());
        let due = Instant::now();
        let mut selector =
            Self { me, rows: Vec::new(), backoff, due, rng, observers: OBSERVERS, has_restore_offer: false };
        selector.update_addresses(known);
        selector
    }

    /// Takes over the addresses that the node knows now. A new one is due at once.
    pub fn update_addresses(&mut self, known: &KnownPeers) {
        let mut supers = known.supers();
        let now = Instant::now();
        // The cluster's own list comes last, and a long config must not displace it.
        supers.drain(..supers.len().saturating_sub(MAX_ADDRESSES));

        for to in &supers {
            if self.row(to).is_none() {
                self.rows.push(DialTarget {
                    to: to.clone(),
                    key: None,
                    stage: Stage::Idle,
                    is_current: true,
                    began: now,
                    due: now,
                    backoff: self.backoff,
                    failed_at: None,
                    found_no_super: false,
                    stalls: 0,
                });
            }
        }

        for row in &mut self.rows {
            row.key = known.expected_key(&row.to);
            row.is_current = supers.contains(&row.to);
        }
        self.rows.retain(|row| row.is_current || row.stage != Stage::Idle);

        let me = self.me;
        self.rows.sort_by_cached_key(|row| Reverse(rank(me, row.key, &row.to)));
    }

    /// Whether there is a known super to which no link has sent a hello.
    pub fn has_others(&self) -> bool {
        self.rows.iter().any(|row| !self.has_reached(row, Stage::HelloSent))
    }

    /// Takes the next super to dial, if one is needed and due.
    pub fn take_next(&mut self) -> Next {
        let candidates = || {
            let idle = self.rows.iter().filter(|row| row.stage == Stage::Idle);
            idle.filter(|row| self.is_wanted(row, Stage::HelloSent))
        };
        let Some(first_due) = candidates().map(|row| row.due).min() else { return Next::WaitForChange };
        let in_progress = self.rows.iter().filter(|row| matches!(row.stage, Stage::Dialing | Stage::HelloSent));
        let due = in_progress.map(|row| row.began + NEXT_ATTEMPT_AFTER).fold(first_due.max(self.due), Instant::max);
        let now = Instant::now();
        if due > now {
            return Next::WaitUntil(due);
        }

        // The address whose failure is longest ago comes first, so that several dead ones cannot starve a live one.
        let next = candidates().filter(|row| row.due <= now).min_by_key(|row| row.failed_at).map(|row| row.to.clone());
        let Some(row) = next.and_then(|to| self.row(&to)) else { return Next::WaitForChange };
        row.stage = Stage::Dialing;
        row.began = now;
        Next::Dial(row.to.clone())
    }

    /// Whether a dial should go on. Other attempts may have attached the follower meanwhile.
    pub fn is_dial_needed(&self, to: &PeerAddress) -> bool {
        self.rows.iter().any(|row| row.to == *to && self.is_wanted(row, Stage::Attached))
    }

    /// Handles a connection that is open. Returns whether the link may send its hello, which it may not if faster
    /// attempts have taken all places.
    pub fn begin_hello(&mut self, to: &PeerAddress) -> bool {
        let is_wanted = self.rows.iter().any(|row| row.to == *to && self.is_wanted(row, Stage::HelloSent));
        if let Some(row) = self.row(to).filter(|_| is_wanted) {
            (row.stage, row.found_no_super) = (Stage::HelloSent, false);
        }
        is_wanted
    }

    /// Whether another link may use the same connection, under another name of the same super. The system then refuses
    /// this one's port.
    pub fn may_have_alias_in_use(&self, to: &PeerAddress) -> bool {
        let key = self.rows.iter().find(|row| row.to == *to).and_then(|row| row.key);
        let in_use = self.rows.iter().filter(|row| row.to != *to && row.stage != Stage::Idle);
        in_use.filter(|row| row.to.port == to.port).any(|row| row.key.zip(key).is_none_or(|(one, other)| one == other))
    }

    /// Handles a super's welcome, and stores the waits that it requests.
    pub fn handle_welcome(&mut self, to: &PeerAddress, welcome: &Welcome) {
        self.backoff.reset(welcome);
        // With 0, the follower would never dial again, and no later welcome could correct the number.
        self.observers = usize::try_from(welcome.observers).unwrap_or(usize::MAX).max(1);

        self.has_restore_offer = false;
        for row in &mut self.rows {
            row.backoff = self.backoff;
            row.failed_at = None;
            if row.to == *to {
                row.stage = Stage::Attached;
                row.stalls = 0;
            }
        }
    }

    /// Handles a lost stream. The next attempt is at a random time, so that a super's followers do not all reconnect at
    /// once.
    pub fn handle_loss(&mut self, to: &PeerAddress) -> Duration {
        self.release(to);
        if self.rows.iter().all(|row| row.stage != Stage::Attached) {
            // A full super that has refused an additional stream may accept the only one.
            self.rows.iter_mut().for_each(|row| row.due = row.due.min(Instant::now() + PORT_RELEASE_DELAY));
        }
        let wait = self.backoff.after_loss(&mut self.rng).max(PORT_RELEASE_DELAY);
        self.due = Instant::now() + wait;
        wait
    }

    /// Handles a failed attempt, and returns the wait for this address. The time of the attempt is part of the backoff,
    /// because a timeout and a backoff together could outlast the grace period.
    pub fn handle_failure(&mut self, to: &PeerAddress) -> Duration {
        self.release_failed(to, AttemptFailure::NoSuper, |row, rng| {
            row.stalls = 0;
            row.began + row.backoff.after_failure(rng)
        })
    }

    /// Handles an attempt that the super accepted, but did not answer in time. It may be overloaded, so the whole
    /// backoff follows. The attempt itself missed no chance: a super that had recovered would have answered it.
    pub fn handle_stall(&mut self, to: &PeerAddress) -> Duration {
        self.release_failed(to, AttemptFailure::NoSuper, |row, rng| {
            row.stalls = row.stalls.saturating_add(1);
            Instant::now() + row.backoff.after_failure(rng)
        })
    }

    /// The number of stalled attempts in a row at this address.
    pub fn stalls(&self, to: &PeerAddress) -> u32 {
        self.rows.iter().find(|row| row.to == *to).map_or(0, |row| row.stalls)
    }

    /// All addresses, in the order in which they are dialled.
    pub fn addresses(&self) -> Vec<PeerAddress> {
        self.rows.iter().map(|row| row.to.clone()).collect()
    }

    /// Handles a refusal. If it concerns only this super, the next one is dialled at once.
    pub fn handle_rejection(&mut self, to: &PeerAddress, refused: &RefusalMessage) -> Duration {
        let failure_of_this_super = match refused.refusal {
            HelloRejection::WrongCluster { .. } => Some(AttemptFailure::NoSuper),
            HelloRejection::Busy { .. } | HelloRejection::PortTaken | HelloRejection::SameKey { .. } => {
                Some(AttemptFailure::Refused)
            }
            _ => None,
        };
        if let Some(failure) = failure_of_this_super {
            return self
                .release_failed(to, failure, |row, rng| Instant::now() + row.backoff.after_refusal(refused, rng));
        }

        self.release(to);
        let wait = self.backoff.after_refusal(refused, &mut self.rng);
        self.due = Instant::now() + wait;
        wait
    }

    /// Handles a super that announces a restored cluster. Returns whether the node may follow it: only after all other
    /// supers were tried again in vain. One of them may know that this super was removed while the node was away.
    pub fn handle_restore_offer(&mut self, to: &PeerAddress) -> bool {
        if !std::mem::replace(&mut self.has_restore_offer, true) {
            self.rows.iter_mut().for_each(|row| (row.found_no_super, row.due) = (false, Instant::now()));
        }
        let Some(offering) = self.rows.iter().find(|row| row.to == *to) else { return false };
        self.rows.iter().all(|row| row.found_no_super || row.is_same_super(offering))
    }

    /// Marks an address as unused, so that a link may dial it again.
    pub fn release(&mut self, to: &PeerAddress) {
        if let Some(row) = self.row(to) {
            (row.stage, row.due) = (Stage::Idle, Instant::now() + PORT_RELEASE_DELAY);
        }
        self.rows.retain(|row| row.is_current || row.stage != Stage::Idle);
    }

    /// All known supers, in the order in which they are dialled. Of a super's addresses, this shows the attached one.
    pub fn links(&self) -> Vec<KnownSuper> {
        let mut shown: Vec<&DialTarget> = Vec::new();
        for row in &self.rows {
            match shown.iter_mut().find(|other| other.is_same_super(row)) {
                Some(other) if row.stage == Stage::Attached => *other = row,
                Some(_) => {}
                None => shown.push(row),
            }
        }

        let link = |row: &DialTarget| KnownSuper {
            address: dial::host_port(&row.to),
            key: row.key,
            attached: row.stage == Stage::Attached,
        };
        shown.into_iter().map(link).collect()
    }

    /// Whether the follower needs this address, if every link that has reached `stage` stays.
    fn is_wanted(&self, row: &DialTarget, stage: Stage) -> bool {
        let taken = self.rows.iter().filter(|other| other.is_current && other.stage >= stage).count();
        row.is_current && taken < self.observers && !self.has_reached(row, stage)
    }

    /// Whether a link has reached `stage` with this super, at any of its addresses.
    fn has_reached(&self, row: &DialTarget, stage: Stage) -> bool {
        self.rows.iter().any(|other| other.stage >= stage && other.is_same_super(row))
    }

    fn release_failed(
        &mut self,
        to: &PeerAddress,
        failure: AttemptFailure,
        next_attempt: impl FnOnce(&mut DialTarget, &mut Random) -> Instant,
    ) -> Duration {
        self.release(to);
        let Some(row) = self.rows.iter_mut().find(|row| row.to == *to) else { return Duration::ZERO };
        let now = Instant::now();
        row.due = next_attempt(row, &mut self.rng);
        row.failed_at = Some(now);
        row.found_no_super = failure == AttemptFailure::NoSuper;
        row.due.saturating_duration_since(now)
    }

    fn row(&mut self, to: &PeerAddress) -> Option<&mut DialTarget> {
        self.rows.iter_mut().find(|row| row.to == *to)
    }
}

/// Rendezvous order: the keys alone determine the supers of a follower. A super without a known key is ranked by its
/// address.
fn rank(me: NodeId, key: Option<NodeId>, to: &PeerAddress) -> Digest {
    match key {
        Some(key) => Digest::of_parts(&[&me.0, &key.0]),
        None => Digest::of_parts(&[&me.0, dial::host_port(to).as_bytes()]),
    }
}

#[cfg(test)]
mod tests;
