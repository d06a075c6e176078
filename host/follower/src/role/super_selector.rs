//! Chooses which super to dial next, and when. Supers are dialled in rendezvous order, one attempt at a time. After a
//! failure the next one is dialled at once; after all have failed, the follower waits.
//!
//! A follower cannot prefer a super: the order follows from the keys. The follower knows the supers of its config and
//! those that a welcome or a directory named. See `protocol.md#joining`.

use std::cmp::Reverse;
use std::time::Duration;

use config::{self, PeerAddress};
use kernel::base::id::{Digest, NodeId};
use kernel::base::random::Random;
use kernel::members::HelloRejection;
use net::dial;
use net::known_peers::KnownPeers;
use tokio::time::Instant;
use wire::message::{RefusalMessage, SuperAddress, Welcome};

use super::backoff::Backoff;
use super::{KnownSuper, OBSERVERS};

/// Maximum number of supers that a follower knows: those of its config, and those that a welcome or a directory names.
const MAX_KNOWN_SUPERS: usize = 32;

/// Minimum wait after a lost stream. After a connection is closed, its port stays blocked for a moment.
const PORT_RELEASE_DELAY: Duration = Duration::from_millis(250);

/// A super that a follower knows.
#[derive(Clone, Debug)]
struct DialTarget {
    to: PeerAddress,
    /// Another address of the same super, dialled after this one fails.
    fallback: Option<PeerAddress>,
    /// Whether the last attempt failed.
    has_failed: bool,
    /// The key of this super, once known.
    key: Option<NodeId>,
    /// Whether this super is in the config. It then stays known whatever a welcome contains.
    configured: bool,
    /// Whether a link is attached to it or dials it.
    in_use: bool,
    attached: bool,
    /// Whether this super was tried since the last wait.
    tried: bool,
}

impl DialTarget {
    /// Swaps the two addresses, if there are two.
    fn swap_addresses(&mut self) {
        if let Some(other) = &mut self.fallback {
            std::mem::swap(&mut self.to, other);
        }
    }
}

/// The known supers, and when to dial the next one.
#[derive(Debug)]
pub struct SuperSelector {
    me: NodeId,
    rows: Vec<DialTarget>,
    backoff: Backoff,
    rng: Random,
    due: Instant,
    /// Number of supers to attach to at once.
    observers: usize,
}

impl SuperSelector {
    /// Starts with the supers of the config; the first attempt is due at once.
    #[must_use]
    pub fn new(me: NodeId, supers: &[PeerAddress], known: &KnownPeers, rng: Random) -> Self {
        let row = |to: &PeerAddress| DialTarget {
            key: to.key.or_else(|| known.key(&dial::host_port(to))),
            to: to.clone(),
            fallback: None,
            has_failed: false,
            configured: true,
            in_use: false,
            attached: false,
            tried: false,
        };
        let rows = supers.iter().take(MAX_KNOWN_SUPERS).map(row).collect();
        let mut selector =
            Self { me, rows, backoff: Backoff::default(), rng, due: Instant::now(), observers: OBSERVERS };
        selector.sort();
        selector
    }

    /// When the next attempt may begin.
    #[must_use]
    pub const fn due(&self) -> Instant {
        self.due
    }

    /// Whether there is a known super that no link uses.
    #[must_use]
    pub fn has_others(&self) -> bool {
        self.rows.iter().any(|row| !row.in_use)
    }

    /// Takes the next super to dial; `None` if enough supers, or all of them, are in use.
    pub fn take_next(&mut self) -> Option<PeerAddress> {
        if self.rows.iter().filter(|row| row.in_use).count() >= self.observers {
            return None;
        }
        let row = self.rows.iter_mut().filter(|row| !row.in_use).min_by_key(|row| row.tried)?;
        row.in_use = true;
        Some(row.to.clone())
    }

    /// Records the key that a super presented.
    pub fn record_key(&mut self, to: &PeerAddress, key: NodeId) {
        if let Some(row) = self.row(to) {
            row.key = Some(key);
        }
    }

    /// Handles a super's welcome: stores the waits that it requests, and merges its list of supers.
    pub fn handle_welcome(&mut self, to: &PeerAddress, welcome: &Welcome) {
        self.backoff.reset(welcome);
        // Supers of an earlier release do not send the number.
        if welcome.observers > 0 {
            self.observers = usize::try_from(welcome.observers).unwrap_or(usize::MAX);
        }
        self.rows.iter_mut().for_each(|row| row.tried = false);
        if let Some(row) = self.row(to) {
            (row.attached, row.has_failed) = (true, false);
        }
        self.merge(&welcome.supers);
    }

    /// Handles a lost stream. The next attempt is at a random time, so that a super's followers do not all reconnect at
    /// once.
    pub fn handle_loss(&mut self, to: &PeerAddress) -> Duration {
        self.release(to);
        let wait = self.backoff.after_loss(&mut self.rng).max(PORT_RELEASE_DELAY);
        self.schedule_next(wait)
    }

    /// Handles a failed attempt. `needs_operator`: only an operator can fix it.
    pub fn handle_failure(&mut self, to: &PeerAddress, needs_operator: bool) -> Duration {
        let has_untried = self.release_failed(to);
        if let Some(row) = self.row(to) {
            row.has_failed = true;
            row.swap_addresses();
        }
        if has_untried {
            return self.schedule_next(Duration::ZERO);
        }
        let wait = if needs_operator {
            self.backoff.after_error(&mut self.rng)
        } else {
            self.backoff.after_failure(&mut self.rng)
        };
        self.schedule_next(wait)
    }

    /// Handles a refusal. If it concerns only this super, the next one is dialled at once.
    pub fn handle_rejection(&mut self, to: &PeerAddress, refused: &RefusalMessage) -> Duration {
        let can_try_others = matches!(
            refused.refusal,
            HelloRejection::Busy { .. }
                | HelloRejection::PortTaken
                | HelloRejection::WrongCluster { .. }
                | HelloRejection::SameKey { .. }
        );
        if can_try_others && self.release_failed(to) {
            return self.schedule_next(Duration::ZERO);
        }
        if !can_try_others {
            self.release(to);
            self.rows.iter_mut().for_each(|row| row.tried = false);
        }
        let wait = self.backoff.after_refusal(refused, &mut self.rng);
        self.schedule_next(wait)
    }

    /// Marks a super as unused, so that a link may dial it again.
    pub fn release(&mut self, to: &PeerAddress) {
        if let Some(row) = self.row(to) {
            row.in_use = false;
            row.attached = false;
        }
    }

    /// All known supers, in the order in which they are dialled.
    #[must_use]
    pub fn links(&self) -> Vec<KnownSuper> {
        let link =
            |row: &DialTarget| KnownSuper { address: dial::host_port(&row.to), key: row.key, attached: row.attached };
        self.rows.iter().map(link).collect()
    }

    /// Adds the supers of a newer directory. If no super is attached, they are dialled at once.
    pub fn add_from_directory(&mut self, supers: &[PeerAddress]) {
        let mut has_new = false;
        for to in supers.iter().filter(|to| !is_listen_only(to)) {
            has_new |= self.add_address(to);
        }
        self.sort();
        if has_new && !self.rows.iter().any(|row| row.attached) {
            self.due = Instant::now();
        }
    }

    /// Adds the address of a super; returns whether it is new.
    fn add_address(&mut self, to: &PeerAddress) -> bool {
        let is_at = |at: &PeerAddress| (&at.host, at.port) == (&to.host, to.port);
        if let Some(row) = self.rows.iter_mut().find(|row| row.key.is_some() && row.key == to.key) {
            if is_at(&row.to) || row.fallback.as_ref().is_some_and(is_at) {
                return false;
            }
            row.fallback = Some(to.clone());
            // The configured address may be the only one that works from here, so it is replaced only after a failure.
            if row.has_failed && !row.in_use {
                row.swap_addresses();
            }
            return true;
        }
        if let Some(row) = self.rows.iter_mut().find(|row| row.key.is_none() && is_at(&row.to)) {
            row.key = to.key;
            return false;
        }
        if self.rows.len() >= MAX_KNOWN_SUPERS {
            return false;
        }
        self.rows.push(DialTarget {
            to: to.clone(),
            fallback: None,
            has_failed: false,
            key: to.key,
            configured: false,
            in_use: false,
            attached: false,
            tried: false,
        });
        true
    }

    /// Releases a super after a failed attempt. Returns whether there is another super to try before the next wait.
    fn release_failed(&mut self, to: &PeerAddress) -> bool {
        self.release(to);
        if let Some(row) = self.row(to) {
            row.tried = true;
        }
        let has_untried = self.rows.iter().any(|row| !row.in_use && !row.tried);
        if !has_untried {
            self.rows.iter_mut().for_each(|row| row.tried = false);
        }
        has_untried
    }

    fn schedule_next(&mut self, wait: Duration) -> Duration {
        self.due = Instant::now() + wait;
        wait
    }

    fn row(&mut self, to: &PeerAddress) -> Option<&mut DialTarget> {
        self.rows.iter_mut().find(|row| row.to == *to)
    }

    /// Adds the supers that a welcome names, and removes the others unless they are configured or in use.
    fn merge(&mut self, supers: &[SuperAddress]) {
        if supers.is_empty() {
            return;
        }
        self.rows.retain(|row| row.configured || row.in_use || supers.iter().any(|at| Some(at.key) == row.key));
        for at in supers {
            let Ok(to) = config::parse_address(&at.address) else { continue };
            if !is_listen_only(&to) {
                self.add_address(&PeerAddress { key: Some(at.key), ..to });
            }
        }
        self.sort();
    }

    fn sort(&mut self) {
        let me = self.me;
        self.rows.sort_by_cached_key(|row| Reverse(rank(me, row.key, &row.to)));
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

/// Whether an address is only for listening and cannot be dialled.
fn is_listen_only(to: &PeerAddress) -> bool {
    to.port == 0 || to.host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_unspecified())
}

#[cfg(test)]
mod tests {
    use kernel::base::id::{ClusterId, RoundId};
    use net::keys::NodeKey;

    use super::*;

    fn id(seed: u8) -> NodeId {
        NodeKey::from_seed(&[seed; 32]).id()
    }

    fn at(seed: u8) -> PeerAddress {
        PeerAddress { key: Some(id(seed)), host: format!("10.0.0.{seed}"), port: 7001 }
    }

    fn selector(supers: &[PeerAddress]) -> SuperSelector {
        SuperSelector::new(id(99), supers, &KnownPeers::in_memory(), Random::new(1))
    }

    fn welcome(seeds: &[u8]) -> Welcome {
        let supers = seeds.iter().map(|seed| SuperAddress { key: id(*seed), address: format!("10.0.0.{seed}:7001") });
        Welcome {
            cluster: ClusterId::default(),
            leader: None,
            interval_ms: 1_000,
            timeout_ms: 250,
            settings_version: 1,
            reconnect_spread_ms: 1_000,
            backoff_cap_ms: 1_500,
            supers: supers.collect(),
            observers: 2,
            validator_set_version: 0,
            policies: None,
            time_ms: None,
        }
    }

    #[test]
    fn the_order_follows_from_the_keys_and_not_from_the_config() {
        let orders = [[1, 2, 3, 4], [4, 3, 2, 1], [2, 4, 1, 3]].map(|seeds| {
            let mut selector = selector(&seeds.map(at));
            [selector.take_next().unwrap(), selector.take_next().unwrap()]
        });
        assert!(orders.iter().all(|order| *order == orders[0]));
        let firsts: std::collections::BTreeSet<String> = (100..120)
            .map(|me| {
                let mut own = SuperSelector::new(id(me), &[1, 2, 3].map(at), &KnownPeers::in_memory(), Random::new(1));
                own.take_next().unwrap().host
            })
            .collect();
        assert_eq!(firsts.len(), 3, "followers spread over the supers");
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_failure_the_next_super_is_due_at_once_and_all_of_them_after_a_wait() {
        let mut selector = selector(&[1, 2, 3].map(at));
        let first = selector.take_next().unwrap();
        selector.handle_welcome(&first, &welcome(&[1, 2, 3]));
        let second = selector.take_next().unwrap();
        assert_eq!(selector.handle_failure(&second, false), Duration::ZERO);
        let third = selector.take_next().unwrap();
        assert!(third != second && third != first);
        let wait = selector.handle_failure(&third, false);
        assert!(wait >= Duration::from_millis(250), "{wait:?}");
        assert_eq!(selector.take_next().unwrap(), second, "starts again from the first");
        assert!(selector.take_next().is_none(), "two are in use");
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusal_of_the_follower_causes_a_wait_and_one_that_concerns_the_super_does_not() {
        let mut selector = selector(&[1, 2].map(at));
        let first = selector.take_next().unwrap();
        let busy = HelloRejection::Busy { retry_ms: 5_000 }.into();
        assert_eq!(selector.handle_rejection(&first, &busy), Duration::ZERO);
        let second = selector.take_next().unwrap();
        assert_ne!(first, second);
        assert!(selector.handle_rejection(&second, &busy) >= Duration::from_secs(5));
        let first = selector.take_next().unwrap();
        let why = HelloRejection::Banned { until: RoundId(9), until_ms: 7_000, reason: String::new() };
        let banned = RefusalMessage { refusal: why, retry_ms: Some(14_000) };
        assert!(
            selector.handle_rejection(&first, &banned) >= Duration::from_secs(7),
            "every super would answer the same"
        );
    }

    #[test]
    fn the_welcome_sets_the_number_of_supers_to_attach_to() {
        let mut selector = selector(&[1, 2, 3, 4].map(at));
        let first = selector.take_next().unwrap();
        assert!(
            selector.take_next().is_some() && selector.take_next().is_none(),
            "two until a welcome contains another number"
        );
        selector.handle_welcome(&first, &Welcome { observers: 3, ..welcome(&[1, 2, 3, 4]) });
        assert!(selector.take_next().is_some() && selector.take_next().is_none());
        selector.release(&first);
        selector.handle_welcome(&first, &Welcome { observers: 0, ..welcome(&[]) });
        assert!(selector.take_next().is_some(), "a missing number changes nothing");
    }

    #[tokio::test(start_paused = true)]
    async fn a_super_that_moved_is_dialled_at_the_address_in_the_directory() {
        let mut selector = selector(&[at(1)]);
        let old = selector.take_next().unwrap();
        assert!(selector.handle_failure(&old, false) > Duration::ZERO);
        let moved = PeerAddress { port: 7011, ..at(1) };
        selector.add_from_directory(std::slice::from_ref(&moved));
        assert!(selector.due() <= Instant::now(), "at once");
        assert_eq!(selector.take_next().unwrap(), moved);
        assert!(selector.take_next().is_none(), "both addresses belong to one super");
        selector.handle_failure(&moved, false);
        assert_eq!(selector.take_next().unwrap(), old, "the super may have moved back");
        selector.handle_failure(&old, false);
        assert_eq!(selector.take_next().unwrap(), moved);
        selector.handle_welcome(&moved, &welcome(&[1]));
        selector.release(&moved);
        selector.add_from_directory(&[PeerAddress { port: 7021, ..at(1) }]);
        assert_eq!(selector.take_next().unwrap(), moved, "a working address stays");
        assert_eq!(selector.links().len(), 1);
    }

    #[test]
    fn a_welcome_adds_new_supers_and_removes_old_ones() {
        let unpinned = PeerAddress { key: None, ..at(1) };
        let mut selector = selector(&[unpinned]);
        let first = selector.take_next().unwrap();
        selector.record_key(&first, id(1));
        selector.handle_welcome(&first, &welcome(&[1, 2, 3]));
        let keys = |selector: &SuperSelector| {
            let mut keys: Vec<_> = selector.links().iter().filter_map(|link| link.key).collect();
            keys.sort_unstable();
            keys
        };
        let all = |seeds: &[u8]| {
            let mut keys: Vec<_> = seeds.iter().map(|seed| id(*seed)).collect();
            keys.sort_unstable();
            keys
        };
        assert_eq!(keys(&selector), all(&[1, 2, 3]), "the configured super is not listed twice");
        selector.handle_welcome(&first, &welcome(&[2, 4]));
        assert_eq!(keys(&selector), all(&[1, 2, 4]), "the configured super stays");
        assert!(selector.links().iter().filter(|link| link.attached).count() == 1);
        let nowhere = SuperAddress { key: id(5), address: "0.0.0.0:7001".into() };
        selector.handle_welcome(&first, &Welcome { supers: vec![nowhere], ..welcome(&[]) });
        assert_eq!(keys(&selector), all(&[1]), "an unspecified address cannot be dialled");
    }
}
