//! The open streams of a super. Each key has one stream, the newest; each (ip, port) belongs to one key.
//!
//! Two machines with one key would replace each other's stream forever. `duplicate_keys` detects this, and rejects the
//! second one.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use kernel::{NodeId, ProtocolVersion};
use wire::message::{FollowerStatus, Ping, ToFollower};

use crate::connected_followers::{ConnectedFollowers, ConnectionInfo};
use crate::mailbox::{FollowerSender, StreamId};

mod duplicate_keys;

use duplicate_keys::DuplicateKey;

/// A follower's stream.
#[derive(Debug)]
pub struct FollowerLink {
    /// Identifies the stream.
    pub stream: StreamId,
    /// Sends to the follower. Dropping it ends the stream.
    pub out: FollowerSender,
    /// The follower's IP address.
    pub ip: IpAddr,
    /// The follower's source port.
    pub port: u16,
    /// The port that the follower declares. It stays the same after a reconnect, even if a router rewrites source
    /// ports.
    pub declared_port: u16,
    /// The protocol version that the follower speaks.
    pub version: ProtocolVersion,
    /// When the last ping was sent, µs of the loop's clock.
    pub pinged_us: u64,
    /// When the follower last answered or attached, µs of the loop's clock.
    pub answered_us: u64,
    /// Whether the follower said goodbye on this stream. A second goodbye counts as an unsolicited message.
    pub goodbye: bool,
    /// When the follower last checked whether this super is alive, µs of the loop's clock.
    pub alive_us: Option<u64>,
    /// The version of the last welcome that this super sent to the follower: see
    /// [`FollowerLinks::update_welcome_version`].
    pub welcome_version: u64,
    /// Whether the last status on this stream was [routine](FollowerStatus::is_routine).
    pub has_routine_status: bool,
}

/// All attached followers.
#[derive(Debug, Default)]
pub struct FollowerLinks {
    links: BTreeMap<NodeId, FollowerLink>,
    ports: BTreeMap<(IpAddr, u16), NodeId>,
    /// Followers whose join is in progress, with the stream that waits for the result.
    joining: BTreeMap<NodeId, StreamId>,
    duplicate_keys: BTreeMap<NodeId, DuplicateKey>,
    streams: ConnectedFollowers,
}

impl FollowerLinks {
    /// Starts without followers. `streams` is updated with each change.
    pub fn new(streams: ConnectedFollowers) -> Self {
        Self { streams, ..Self::default() }
    }

    /// The number of attached followers.
    pub fn count(&self) -> usize {
        self.links.len()
    }

    /// Whether another key uses the address and port.
    pub fn is_port_taken(&self, node: &NodeId, ip: IpAddr, port: u16) -> bool {
        self.ports.get(&(ip, port)).is_some_and(|holder| holder != node)
    }

    /// Registers the stream that waits for the result of its node's join. It replaces an earlier stream of the node.
    pub fn begin_join(&mut self, node: NodeId, stream: StreamId) {
        self.joining.insert(node, stream);
    }

    /// The number of joins in progress.
    pub fn joins_in_progress(&self) -> usize {
        self.joining.len()
    }

    /// Ends the join of this stream. Returns `false` if the stream has ended, or a newer one waits for the result.
    pub fn finish_join(&mut self, node: &NodeId, stream: StreamId) -> bool {
        let current = self.joining.get(node) == Some(&stream);
        if current {
            self.joining.remove(node);
        }
        current
    }

    /// Adds a stream. An older stream of the same key ends, because its sender is dropped.
    pub fn attach(&mut self, node: NodeId, link: FollowerLink, now_ms: u64) {
        if let Some(before) = self.detach(&node) {
            self.record_replacement((node, &before), (link.ip, link.declared_port), link.answered_us);
        }

        let ip = link.ip;
        let port = link.port;
        let connected = ConnectionInfo { since_ms: now_ms, last_pong_ms: None, rtt_us: None, ip, port, same_key: None };
        self.streams.write(|all| all.insert(node, connected));
        self.ports.insert((ip, port), node);
        self.links.insert(node, link);
    }

    /// Removes a node's stream. When the returned link is dropped, the stream ends after its last message.
    pub fn detach(&mut self, node: &NodeId) -> Option<FollowerLink> {
        let link = self.links.remove(node)?;
        let endpoint = (link.ip, link.port);
        if self.ports.get(&endpoint) == Some(node) {
            self.ports.remove(&endpoint);
        }
        self.streams.write(|all| all.remove(node));
        Some(link)
    }

    /// Handles the end of a stream. Returns whether it was the node's newest stream.
    pub fn handle_end(&mut self, node: &NodeId, stream: StreamId) -> bool {
        self.finish_join(node, stream);
        let current = self.is_current(node, stream);
        if current {
            self.detach(node);
        }
        current
    }

    /// Whether this is the node's newest stream.
    pub fn is_current(&self, node: &NodeId, stream: StreamId) -> bool {
        self.version(node, stream).is_some()
    }

    /// The protocol version in the hello of a stream; `None` unless it is the node's newest stream.
    pub fn version(&self, node: &NodeId, stream: StreamId) -> Option<ProtocolVersion> {
        self.links.get(node).filter(|link| link.stream == stream).map(|link| link.version)
    }

    /// The address from which a node's stream comes.
    pub fn ip(&self, node: &NodeId) -> Option<IpAddr> {
        self.links.get(node).map(|link| link.ip)
    }

    /// The longest lag of a node's stream while its pings were open.
    pub fn lag(&self, node: &NodeId) -> Option<Duration> {
        self.links.get(node).map(|link| link.out.lag().longest())
    }

    /// Whether the node has a stream.
    pub fn is_attached(&self, node: &NodeId) -> bool {
        self.links.contains_key(node)
    }

    /// Whether the node has a stream on which it was pinged.
    pub fn was_pinged(&self, node: &NodeId) -> bool {
        self.links.get(node).is_some_and(|link| link.pinged_us != 0)
    }

    /// Sends a message to a node. Returns `false` if the node has no stream or its message queue is full. A full queue
    /// closes the stream.
    pub fn send(&self, node: &NodeId, message: ToFollower) -> bool {
        self.links.get(node).is_some_and(|link| link.out.send(message).is_ok())
    }

    /// Sends a ping, and stores when it was sent, to compute the round-trip time. Returns the same as [`Self::send`].
    pub fn ping(&mut self, node: &NodeId, ping: Ping, now_us: u64, timeout_us: u64) -> bool {
        self.links.get_mut(node).is_some_and(|link| {
            // While the previous ping is open, it needs the lag so far.
            if now_us.saturating_sub(link.pinged_us) > timeout_us {
                link.out.lag().reset();
            }
            link.pinged_us = now_us;
            link.out.send(ToFollower::Ping(ping)).is_ok()
        })
    }

    /// Sends a status. If it has only new numbers, it travels with the next ping, which saves a write. Returns the same
    /// as [`Self::send`].
    pub fn send_status(&mut self, node: &NodeId, status: FollowerStatus) -> bool {
        self.links.get_mut(node).is_some_and(|link| {
            let was_routine = std::mem::replace(&mut link.has_routine_status, status.is_routine());
            let may_wait = was_routine && link.has_routine_status;
            let send = if may_wait { FollowerSender::send_with_next } else { FollowerSender::send };
            send(&link.out, ToFollower::Status(status)).is_ok()
        })
    }

    /// Records a valid pong that arrived at `at_us`.
    pub fn record_pong(&mut self, node: &NodeId, now_ms: u64, at_us: u64) {
        let Some(link) = self.links.get_mut(node) else { return };
        link.answered_us = at_us;
        let rtt_us = u32::try_from(at_us.saturating_sub(link.pinged_us)).unwrap_or(u32::MAX).max(1);

        self.streams.write(|all| {
            if let Some(connected) = all.get_mut(node) {
                connected.last_pong_ms = Some(now_ms);
                connected.rtt_us = Some(rtt_us);
            }
        });
    }

    /// Records a goodbye. Returns whether it is the stream's first.
    pub fn record_goodbye(&mut self, node: &NodeId) -> bool {
        self.links.get_mut(node).is_some_and(|link| !std::mem::replace(&mut link.goodbye, true))
    }

    /// Records that the follower checked whether this super is alive. Returns `false` if its previous check was less
    /// than `min_interval_us` ago.
    pub fn record_alive_check(&mut self, node: &NodeId, at_us: u64, min_interval_us: u64) -> bool {
        self.links.get_mut(node).is_some_and(|link| {
            let before = link.alive_us.replace(at_us);
            before.is_none_or(|before_us| at_us.saturating_sub(before_us) >= min_interval_us)
        })
    }

    /// The version of the last welcome that a node received; `None` when it has no stream.
    pub fn welcome_version(&self, node: &NodeId) -> Option<u64> {
        self.links.get(node).map(|link| link.welcome_version)
    }

    /// Stores which version of the welcome a node gets next. Returns `false` if the node already has this version.
    pub fn update_welcome_version(&mut self, node: &NodeId, version: u64) -> bool {
        self.links.get_mut(node).is_some_and(|link| std::mem::replace(&mut link.welcome_version, version) != version)
    }

    /// All attached keys, ascending.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.links.keys().copied().collect()
    }

    /// All streams.
    pub fn iter(&self) -> impl Iterator<Item = (&NodeId, &FollowerLink)> {
        self.links.iter()
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use futures_util::FutureExt as _;
    use kernel::model::members::{Warning, WarningCause};
    use kernel::model::rounds::Presence;
    use kernel::{MemberStatus, Points, RoundId, Standing};

    use super::*;
    use crate::mailbox::{LagMeter, Outbox};

    pub(super) fn link(stream: u64, port: u16) -> (FollowerLink, Outbox) {
        let (out, end) = FollowerSender::new();
        let ip = IpAddr::from([127, 0, 0, 1]);
        let stream = StreamId(stream);
        let version = ProtocolVersion::OURS;
        let link = FollowerLink {
            stream,
            out,
            ip,
            port,
            declared_port: port,
            version,
            pinged_us: 0,
            answered_us: 0,
            goodbye: false,
            alive_us: None,
            welcome_version: 0,
            has_routine_status: false,
        };
        (link, end)
    }

    #[test]
    fn the_newest_stream_of_a_key_closes_the_older_one() {
        let node = NodeId([1; 32]);
        let mut attached = FollowerLinks::default();
        let (first, first_end) = link(1, 7101);
        let (second, _second_end) = link(2, 7101);
        attached.attach(node, first, 1);
        attached.attach(node, second, 2);

        assert!(first_end.poll_closed(&Context::from_waker(Waker::noop())).is_ready());
        assert!(!attached.handle_end(&node, StreamId(1)), "the end of the old stream does not detach the node");
        assert!(attached.is_attached(&node));
        assert!(attached.handle_end(&node, StreamId(2)) && !attached.is_attached(&node));
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_routine_status_after_a_routine_one_waits() {
        let node = NodeId([1; 32]);
        let mut attached = FollowerLinks::default();
        let (link, outbox) = link(1, 7101);
        attached.attach(node, link, 1);

        let good = Standing::Good;
        let up = Presence::Up;
        for (standing, presence, warning, waits) in [
            (good, up, None, false),
            (good, up, None, true),
            (Standing::Warned, up, None, false),
            (good, up, None, false),
            (good, Presence::Down, None, false),
            (good, up, None, false),
            (good, up, Some(Warning::new(WarningCause::Outdated, "soon outdated".into())), false),
        ] {
            // A meter shows whether the stream's task was woken.
            let meter = std::sync::Arc::new(LagMeter::default());
            let session = std::pin::pin!(std::future::poll_fn(|cx| outbox.poll_closed(cx)));
            assert!(meter.measure(session).now_or_never().is_none());

            let round = RoundId(1);
            let reason = String::new();
            let earned = Points::ZERO;
            let wallet = Points::ZERO;
            let status = MemberStatus { node, round, presence, standing, reason, earned, wallet, until: None };
            let status =
                FollowerStatus { status, until_ms: None, warning, checks: None, maintenance: None, state: None };

            assert!(attached.send_status(&node, status.clone()));
            tokio::time::advance(Duration::from_secs(1)).await;
            assert_eq!(meter.longest().is_zero(), waits, "{status:?}");
        }
    }

    #[test]
    fn a_port_belongs_to_one_key_until_its_stream_ends() {
        let a = NodeId([1; 32]);
        let b = NodeId([2; 32]);
        let ip = IpAddr::from([127, 0, 0, 1]);
        let mut attached = FollowerLinks::default();
        let (first, _end) = link(1, 7101);
        attached.attach(a, first, 1);

        assert!(attached.is_port_taken(&b, ip, 7101));
        assert!(!attached.is_port_taken(&a, ip, 7101), "a node may reconnect from its own port");

        attached.detach(&a);
        assert!(!attached.is_port_taken(&b, ip, 7101));
    }

    #[test]
    fn a_join_belongs_to_the_newest_waiting_stream() {
        let node = NodeId([1; 32]);
        let mut attached = FollowerLinks::default();
        attached.begin_join(node, StreamId(1));
        attached.begin_join(node, StreamId(2));
        assert!(!attached.finish_join(&node, StreamId(1)));
        assert!(attached.finish_join(&node, StreamId(2)));
        assert_eq!(attached.joins_in_progress(), 0);
    }
}
