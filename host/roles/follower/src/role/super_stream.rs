//! A follower's stream to a super, from the hello to its end.

use std::time::Duration;

use config::PeerAddress;
use kernel::base::format::format_duration;
use kernel::model::members::{Intent, Reported};
use kernel::model::rounds::Presence;
use kernel::model::time::offset_ms;
use kernel::{ClusterId, Genesis, NodeId, RoundId, Standing};
use net::dial::{self, DialError};
use net::joining::token::{read_invitation, remove_token};
use net::known_peers::{KnownPeersError, RoundTiming, SuperList};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};
use wire::message::{
    FollowerStatus, FromFollower, Hello, Ping, Pong, RefusalMessage, Role, SuperAddress, ToFollower, Welcome,
};
use wire::{Io, convert, pb, version};

use super::absence::PauseDetector;
use super::link::SharedState;
use super::transport::Transport;
use super::waits::Waits;
use super::{goodbye, messages};
use crate::checks;

/// Capacity of the channel for messages to the super.
const OUTBOUND_CAPACITY: usize = 16;
/// Rounds after a ping in which the next one must arrive, or the follower reconnects. This wait need not be shorter than
/// the grace period. A super that answers heartbeats but pings nobody is in its grace period all that time, and two pings
/// can be two rounds apart.
const ROUNDS_AFTER_PING: u32 = 3;
/// The same after a welcome. It is longer, because a new follower must first enter the queue.
const ROUNDS_AFTER_WELCOME: u32 = 5;
/// Lower limit of that wait for short rounds.
pub const MIN_UNPINGED_WAIT: Duration = Duration::from_secs(5);
/// How often the wait may double while no ping arrives after reconnecting.
pub const MAX_UNPINGED_DOUBLINGS: u32 = 4;
/// If the process wakes up later than planned by more than this, it was stopped, or its machine slept.
const PAUSE_THRESHOLD: Duration = Duration::from_secs(5);
/// Rounds between two log lines about the points.
const POINTS_EVERY_ROUNDS: u64 = 10;

/// How a stream ended.
pub enum StreamEnd {
    /// This node was stopped. If it was attached, it has said goodbye.
    Stopped,
    /// This node disconnected because of its `offline` fault.
    Offline,
    /// The super refused this node, at the hello or later.
    Refused(RefusalMessage),
    /// A trusted super announces this cluster, which was restored from one of these incarnations.
    Restored(ClusterId, Vec<Genesis>),
    /// Other attempts were faster, so this one sent no hello.
    Needless,
    /// No connection was possible.
    Unreachable(DialError),
    /// The super accepted the connection, but did not answer in time. The text says at which step.
    Stalled(String),
    /// The super belongs to another cluster than this node.
    OtherCluster(KnownPeersError),
    /// This machine or process was paused for this time.
    Paused(Duration),
    /// The stream ended for another reason, such as a broken connection or missing pings.
    Lost {
        /// The reason, as far as it is known.
        why: String,
        /// Whether the super had sent a welcome.
        welcomed: bool,
    },
}

/// Sends hello on a connection and answers pings until the stream ends. `key` is the key that the super has proved.
pub async fn run(shared: &SharedState, to: &PeerAddress, key: NodeId, connection: Box<dyn Io>, port: u16) -> StreamEnd {
    let lost = |why: String| StreamEnd::Lost { why, welcomed: false };
    let (out, outbound) = mpsc::channel(OUTBOUND_CAPACITY);
    let mut stream = SuperStream { shared, to, key, is_welcomed: false, waits: shared.waits(), out };
    let intent = if shared.view.borrow().is_attached() { Intent::Additional } else { Intent::First };
    stream.send(FromFollower::Hello(hello(shared, port, intent)));

    let mut inbound = Transport::open(connection, outbound, shared.settings.known.time());
    let has_others = shared.lock_selector().has_others();
    let stalls = shared.lock_selector().stalls(to);
    let within = shared.waits().welcome(has_others, stalls);

    let answer = tokio::select! {
        biased;
        answer = timeout(within, inbound.message()) => answer,
        () = shared.stop.cancelled() => {
            // The super may be committing the join.
            shared.goodbye.require();
            return StreamEnd::Stopped;
        }
    };

    let first = match answer {
        Ok(Ok(Some(first))) => first,
        Ok(Ok(None)) => return lost("the super closed the stream without an answer".into()),
        Ok(Err(why)) => return lost(why.to_string()),
        Err(_) => return StreamEnd::Stalled(format!("no answer to the hello within {} ms", within.as_millis())),
    };
    if shared.settings.known.is_removed(key) {
        return StreamEnd::Needless;
    }

    match convert::read_super_message(first, shared.settings.key.id()) {
        Ok(ToFollower::Welcome(welcome)) => {
            if let Err(error) = stream.handle_welcome(welcome) {
                return StreamEnd::OtherCluster(error);
            }
        }
        Ok(ToFollower::Refused(refusal)) => return StreamEnd::Refused(refusal),
        Ok(
            ToFollower::Ping(_)
            | ToFollower::Pong { .. }
            | ToFollower::Status(_)
            | ToFollower::Alive
            | ToFollower::Goodbye(_),
        ) => {
            return lost("the super answered the hello with an unexpected message".into());
        }
        Err(malformed) => return lost(format!("the super sent an invalid message: {malformed}")),
    }

    stream.serve(&mut inbound).await
}

pub fn hello(shared: &SharedState, port: u16, intent: Intent) -> Hello {
    let settings = &shared.settings;
    let faults = settings.faults.current();
    // If the config names another cluster than the remembered one, the config applies.
    let known = settings.known.cluster().filter(|known| known.id == settings.cluster);

    Hello {
        cluster: known.map_or_else(|| settings.cluster.clone(), |known| known.to_string()),
        role: Role::Follower,
        name: settings.name.clone(),
        version: faults.version.unwrap_or(version::OURS),
        software: version::SOFTWARE.to_owned(),
        port: faults.port.unwrap_or(port),
        rest: settings.rest.clone(),
        service: settings.service.clone(),
        // The file is read each time, so that a waiting follower uses a new token without a restart.
        invitation: settings.token_file.as_ref().and_then(|file| read_invitation(file, &settings.cluster)),
        intent,
    }
}

fn super_list(welcome: &Welcome) -> SuperList {
    let address =
        |at: &SuperAddress| Some(PeerAddress { key: Some(at.key), ..config::parse_address(&at.address).ok()? });
    SuperList {
        cluster: welcome.cluster.to_string(),
        index: welcome.policies.as_ref().map(|policies| policies.as_of.0),
        supers: welcome.supers.iter().filter_map(address).collect(),
        is_live: true,
    }
}

/// The heartbeat with which a follower checks a silent super, and the time of the last check.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Probe {
    NotSent,
    Sent(Instant),
    Unanswered(Instant),
}

/// A stream on which the hello was sent.
struct SuperStream<'a> {
    shared: &'a SharedState,
    to: &'a PeerAddress,
    key: NodeId,
    is_welcomed: bool,
    /// From this super's last welcome. Other supers learn of a new interval at other moments.
    waits: Waits,
    out: mpsc::Sender<pb::FromFollower>,
}

impl SuperStream<'_> {
    /// Sends without waiting: a delayed message would be too late. Returns whether the message was sent.
    fn send(&self, payload: FromFollower) -> bool {
        let Some(message) = convert::write_follower_message(payload) else { return false };
        let is_sent = self.out.try_send(message).is_ok();
        if !is_sent {
            tracing::debug!("the super does not read its stream");
        }
        is_sent
    }

    fn handle_welcome(&mut self, welcome: Welcome) -> Result<(), KnownPeersError> {
        let shared = self.shared;
        let known = &shared.settings.known;
        known.pin_cluster(&welcome.cluster)?;
        if let Some(ancestors) = &welcome.ancestors {
            known.learn_ancestors(&welcome.cluster, ancestors);
        }

        shared.goodbye.require();
        known.learn_supers(&super_list(&welcome));
        known.learn_url(self.key, welcome.public_url.as_deref());

        let timing = RoundTiming { interval_ms: welcome.interval_ms, backoff_cap_ms: welcome.backoff_cap_ms };
        known.learn_timing(timing);
        self.waits = Waits::of(Some(timing));
        shared.settings.metrics.record_interval(self.waits.interval);

        let off_ms = welcome
            .time_ms
            .and_then(|theirs_ms| shared.update_absence(|absence| absence.compare_clocks(shared.time_ms(), theirs_ms)));
        if let Some(off_ms) = off_ms {
            let cluster_off_ms = offset_ms(shared.settings.known.time().now_ms(), shared.time_ms());
            tracing::warn!("{}", messages::describe_clock(off_ms, cluster_off_ms));
        }

        let was_refused = shared.view.borrow().refused.is_some();
        if !shared.view.borrow().is_attached() {
            shared.view.send_modify(|view| view.is_status_old = true);
        }
        shared.update_selector(|selector| {
            selector.update_addresses(known);
            selector.handle_welcome(self.to, &welcome);
        });

        let address = dial::host_port(self.to);
        let interval_ms = welcome.interval_ms;
        if std::mem::replace(&mut self.is_welcomed, true) {
            tracing::debug!(address, interval_ms, "the super sent an update");
        } else {
            // A member needs no invitation, and its secret may still admit others.
            if let Some(file) = &shared.settings.token_file {
                remove_token(file);
            }
            let away = shared
                .update_absence(super::absence::Absence::end)
                .map(|away| format_duration(super::link::millis(away)));
            tracing::info!(address, cluster = %welcome.cluster, interval_ms, away, "attached; pinged once per round");
        }

        shared.view.send_modify(|view| {
            view.cluster = Some(welcome.cluster);
            view.leader = welcome.leader;
            view.super_urls = known.super_urls();
            view.set_version = welcome.validator_set_version;
            view.keys_changed_at = welcome.keys_changed_at;
            view.may_have_records = welcome.validator_set_version > 0 || welcome.had_validators;
            view.reconnect_spread_ms = welcome.reconnect_spread_ms;
            view.reading_names = Some(welcome.reading_names);
            view.refused = None;
            view.obstacle = None;
            view.failed = None;
            view.clock_off_ms = shared.update_absence(|absence| absence.clock_off_ms());
        });
        if let Some(policies) = welcome.policies {
            shared.update_policies(policies, welcome.interval_ms);
        }

        // The refusal may have been a ban. `Return` asks to return from it.
        if was_refused {
            self.send(FromFollower::Return);
        }
        Ok(())
    }

    /// The deadline for the next ping. It is fixed when a ping or a welcome arrives, because an interval does not apply to
    /// the time before it was announced.
    fn ping_deadline(&self, rounds: u32) -> Instant {
        Instant::now() + self.shared.ping_timeout(self.waits.interval * rounds)
    }

    async fn serve(mut self, inbound: &mut Transport) -> StreamEnd {
        let lost = |why: String| StreamEnd::Lost { why, welcomed: true };
        let mut last_message = Instant::now();
        let mut probe = Probe::NotSent;
        let mut last_ping = Instant::now();
        let mut ping_deadline = self.ping_deadline(ROUNDS_AFTER_WELCOME);
        let mut next_ping_within = Duration::ZERO;

        loop {
            let waits = self.waits;
            let silence_deadline = last_message + waits.max_silence();
            let due = match probe {
                Probe::NotSent => {
                    let since_ping = last_message.saturating_duration_since(last_ping);
                    last_message + waits.before_heartbeat(next_ping_within.saturating_sub(since_ping))
                }
                Probe::Sent(at) => at + waits.heartbeat(),
                Probe::Unanswered(at) => (at + waits.heartbeat()).min(silence_deadline),
            };
            let due = due.min(ping_deadline);

            let pause =
                PauseDetector::before(&*self.shared.settings.platform, due.saturating_duration_since(Instant::now()));
            let next = tokio::select! {
                biased;
                () = self.shared.stop.cancelled() => {
                    goodbye::say_on_stream(self.shared, &self.out, inbound).await;
                    return StreamEnd::Stopped;
                }
                next = inbound.message() => Some(next),
                () = sleep_until(due) => None,
            };

            let delay = pause.delay();
            if delay > PAUSE_THRESHOLD {
                // Waiting messages are as old as the pause, and the super has given up on this stream.
                return StreamEnd::Paused(delay);
            }

            let Some(next) = next else {
                if Instant::now() >= ping_deadline {
                    self.shared.record_missed_ping();
                    return lost(format!("no ping for {}", format_duration(super::link::millis(last_ping.elapsed()))));
                }

                let now = Instant::now();
                probe = if probe == Probe::NotSent {
                    self.send(FromFollower::Alive);
                    Probe::Sent(now)
                } else if now >= silence_deadline || self.shared.lock_selector().has_others() {
                    return lost("the super stopped answering".into());
                } else {
                    // There is no other super to dial, so this one gets more time.
                    Probe::Unanswered(now)
                };
                continue;
            };

            last_message = Instant::now();
            probe = Probe::NotSent;
            let message = match next {
                Ok(Some(message)) => message,
                Ok(None) => return lost("the super closed it".into()),
                Err(why) => return lost(why.to_string()),
            };

            match convert::read_super_message(message, self.shared.settings.key.id()) {
                Ok(ToFollower::Ping(ping)) => {
                    last_ping = Instant::now();
                    next_ping_within = Duration::from_millis(ping.next_within_ms);
                    self.shared.record_ping(waits.interval);
                    ping_deadline = self.ping_deadline(ROUNDS_AFTER_PING);
                    self.answer(ping);
                }
                Ok(ToFollower::Status(report)) => self.handle_status(report),
                // These only answer a message of this node. Their arrival shows that the super is alive.
                Ok(ToFollower::Pong { .. } | ToFollower::Alive | ToFollower::Goodbye(_)) => {}
                // A removed super may finish its round, but it decides nothing about this node.
                Ok(ToFollower::Welcome(_) | ToFollower::Refused(_))
                    if self.shared.settings.known.is_removed(self.key) => {}
                // The settings, the supers, the leader or the policies changed.
                Ok(ToFollower::Welcome(welcome)) => {
                    if let Err(error) = self.handle_welcome(welcome) {
                        return StreamEnd::OtherCluster(error);
                    }
                    ping_deadline = self.ping_deadline(ROUNDS_AFTER_WELCOME);
                }
                Ok(ToFollower::Refused(refusal)) => return StreamEnd::Refused(refusal),
                Err(malformed) => return lost(format!("the super sent an invalid message: {malformed}")),
            }
        }
    }

    fn answer(&self, ping: Ping) {
        let settings = &self.shared.settings;
        let faults = settings.faults.current();
        let kept = self.shared.view.borrow().reading_names.clone().unwrap_or_default();
        let Some(Reported { data, readings }) = self.shared.reported(&kept) else { return };
        if faults.mute {
            return;
        }

        let is_answered = self.send(FromFollower::Pong(Pong {
            round: ping.round,
            term: ping.term,
            nonce: ping.nonce,
            version: faults.version.unwrap_or(version::OURS),
            data,
            readings,
            address: settings.address.clone(),
        }));
        if is_answered {
            settings.metrics.pings_answered.inc();
        }
    }

    /// Stores a report about this node for the API, and logs what changed.
    fn handle_status(&self, report: FollowerStatus) {
        let status = &report.status;
        let (last_standing, last_warning, round) = {
            let view = self.shared.view.borrow();
            let last = view.status.as_ref();
            (
                last.map_or(Standing::Good, |last| last.status.standing),
                last.and_then(|last| last.warning.clone()),
                last.map_or(RoundId(0), |last| last.status.round),
            )
        };
        // Each attached super reports the status. The report of a slow super may be older than the stored one.
        if status.round < round {
            return;
        }

        let at = status.round.0;
        let earned = status.earned.0;
        let wallet = status.wallet.0;
        let mut logged = report.clone();
        logged.reveal_addresses();
        self.shared.check_log.lock().report(status.round, logged.checks.as_ref());
        if status.standing != last_standing {
            let text = messages::describe_standing(&report);
            if status.standing.is_excluded() || status.standing == Standing::Warned {
                tracing::warn!(round = at, standing = %status.standing, earned, "{text}");
            } else {
                tracing::info!(round = at, standing = %status.standing, earned, "{text}");
            }
        }

        if let Some(warning) = logged.warning.filter(|_| report.warning != last_warning) {
            tracing::warn!(round = at, "{}", warning.text);
        }
        if status.round != round && at.is_multiple_of(POINTS_EVERY_ROUNDS) {
            tracing::info!(round = at, standing = %status.standing, earned, wallet, "points");
        }

        if status.standing == Standing::Suspended && status.until.is_none_or(|until| until <= status.round) {
            self.send(FromFollower::Return);
        }

        self.shared.view.send_modify(|view| {
            // Each attached super reports the same round, so count it only once.
            let last = view.status.as_ref().map(|last| last.status.round);
            let has_failed =
                report.checks.as_ref().is_some_and(|own| own.is_enforced && checks::failure(own).is_some());
            if report.status.presence == Presence::Down
                && !has_failed
                && last.is_none_or(|last| last < report.status.round)
            {
                self.shared.settings.metrics.rounds_missed.inc();
            }

            view.status = Some(report);
            view.is_status_old = false;
        });
    }
}
