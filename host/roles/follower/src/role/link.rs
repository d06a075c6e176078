//! One link of a follower: dials a super, attaches, and waits after the stream has ended before it dials again.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use api::events::EventKind;
use config::PeerAddress;
use kernel::base::format::format_duration;
use kernel::model::members::{HelloRejection, ReadingNames, Reported};
use kernel::{ClusterId, Genesis};
use net::dial;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use wire::message::{Policies, RefusalMessage};

use super::absence::Absence;
use super::goodbye::Goodbye;
use super::super_selector::{Next, SuperSelector};
use super::super_stream::{self, StreamEnd};
use super::waits::Waits;
use super::{FollowerError, FollowerSettings, FollowerView, RejectionInfo, messages};
use crate::announced_policies::KnownPolicies;
use crate::checks::CheckLog;
use crate::health::Health;

/// The state that all links of a follower share.
pub struct SharedState {
    pub settings: FollowerSettings,
    pub dialer: dial::Dialer,
    pub view: watch::Sender<FollowerView>,
    pub stop: CancellationToken,
    pub started: Instant,
    pub selector: Mutex<SuperSelector>,
    /// The policies that supers have sent.
    pub policies: Mutex<KnownPolicies>,
    /// Wakes the links after each change of the selector.
    pub selector_changes: watch::Sender<()>,
    /// The port from which the follower connects.
    pub port: watch::Sender<u16>,
    /// Since when no super pings this node, and which reasons were logged.
    pub absence: Mutex<Absence>,
    pub check_log: Mutex<CheckLog>,
    /// How often in a row the follower reconnected because no ping arrived.
    pub missed_pings: AtomicU32,
    pub goodbye: Goodbye,
}

impl SharedState {
    /// For reading the selector. Changes go through [`Self::update_selector`].
    pub fn lock_selector(&self) -> MutexGuard<'_, SuperSelector> {
        self.selector.lock()
    }

    /// Changes the selector, and publishes its supers.
    pub fn update_selector<T>(&self, change: impl FnOnce(&mut SuperSelector) -> T) -> T {
        let mut selector = self.lock_selector();
        let changed = change(&mut selector);
        let links = selector.links();
        drop(selector);

        self.selector_changes.send_replace(());
        self.view.send_if_modified(|view| {
            let has_changed = view.supers != links;
            view.supers = links;
            has_changed
        });
        changed
    }

    /// Stores and publishes the policies that a super sent, and reports what changed.
    pub fn update_policies(&self, received: Policies, interval_ms: u64) {
        // The lock is held until everything is reported, so that changes from another link are reported later.
        let mut policies = self.policies.lock();
        let changes = policies.update(received, interval_ms);
        self.view.send_modify(|view| view.policies = Some(policies.clone()));

        for change in changes {
            let event = change.event(self.time_ms());
            self.settings.events.publish(EventKind::Policy, event.time_ms, event);
            let slot = change.slot.name();
            let round = change.round.map(|round| round.0);
            tracing::info!(slot, round, what = change.name(), "{}", messages::describe_policy_change(&change));
        }
    }

    pub fn update_absence<T>(&self, change: impl FnOnce(&mut Absence) -> T) -> T {
        change(&mut self.absence.lock())
    }

    /// Whether to log now why no super pings this node.
    fn is_due(&self, reason: &str) -> bool {
        let is_attached = self.view.borrow().is_attached();
        self.update_absence(|absence| {
            if !is_attached {
                absence.begin();
            }
            absence.is_due(reason)
        })
    }

    /// How long to wait for a ping before reconnecting. This is `first`, doubled for each reconnect in a row after
    /// which no ping arrived.
    pub fn ping_timeout(&self, first: Duration) -> Duration {
        let times = self.missed_pings.load(Ordering::Relaxed).min(super_stream::MAX_UNPINGED_DOUBLINGS);
        first.max(super_stream::MIN_UNPINGED_WAIT) * 2_u32.saturating_pow(times)
    }

    /// Records that no ping arrived before that timeout.
    pub fn record_missed_ping(&self) {
        self.missed_pings.fetch_add(1, Ordering::Relaxed);
    }

    /// Records that a ping arrived in rounds of this length.
    pub fn record_ping(&self, interval: Duration) {
        self.missed_pings.store(0, Ordering::Relaxed);
        self.settings.metrics.record_ping(Instant::now().into_std(), interval);
    }

    /// This machine's wall clock, ms since 1970.
    pub fn time_ms(&self) -> u64 {
        self.settings.platform.time_ms()
    }

    /// The content of a pong. Without a health command, `data` is how long the follower has been running, s.
    /// `None` if the follower must not answer.
    pub fn reported(&self, kept: &ReadingNames) -> Option<Reported> {
        let reported = match self.settings.health.as_ref().map(|health| health.borrow()).as_deref() {
            Some(Health::Passing(output)) => output.reported(kept),
            Some(Health::Pending | Health::Failing(_)) => return None,
            None => Reported { data: self.started.elapsed().as_secs(), ..Reported::default() },
        };
        Some(self.settings.faults.reported().unwrap_or(reported))
    }

    /// Waits for the first pass of the health command. A node that has said goodbye gets neither strikes nor points until
    /// its next hello, so its service may take any time to start.
    async fn until_first_pass(&self) {
        if let Some(mut health) = self.settings.health.clone() {
            // The sender is dropped only when the node stops.
            let _has_passed = health.wait_for(Health::is_passing).await.is_ok();
        }
    }

    pub fn waits(&self) -> Waits {
        Waits::of(self.settings.known.timing())
    }

    /// Waits until an attempt may begin, and takes the next super.
    async fn next_super(&self) -> PeerAddress {
        loop {
            let mut changes = self.selector_changes.subscribe();
            let next = self.lock_selector().take_next();
            // `self` owns the sender, so waiting cannot fail.
            match next {
                Next::Dial(to) => return to,
                Next::WaitUntil(due) => drop(timeout_at(due, changes.changed()).await),
                Next::WaitForChange => drop(changes.changed().await),
            }
        }
    }

    /// Waits until other attempts have made a dial needless.
    async fn until_needless(&self, to: &PeerAddress) {
        let _needless =
            self.selector_changes.subscribe().wait_for(|()| !self.lock_selector().is_dial_needed(to)).await.is_ok();
    }
}

/// Runs one link until the follower stops. If `stop_at_first_failure` is set, it returns the first failure.
pub async fn run(shared: Arc<SharedState>) -> Result<(), FollowerError> {
    tokio::select! {
        biased;
        () = shared.stop.cancelled() => return Ok(()),
        () = shared.until_first_pass() => {}
    }

    loop {
        let faults = &shared.settings.faults;
        tokio::select! {
            biased;
            () = shared.stop.cancelled() => return Ok(()),
            () = faults.until_offline(false) => {}
        }
        let to = tokio::select! {
            biased;
            () = shared.stop.cancelled() => return Ok(()),
            () = faults.until_offline(true) => continue,
            next = shared.next_super() => next,
        };

        let address = dial::host_port(&to);
        let ended = tokio::select! {
            biased;
            // `attempt` handles the stop itself, because an attached follower says goodbye first.
            ended = attempt(&shared, &to) => ended,
            () = faults.until_offline(true) => StreamEnd::Offline,
        };
        let is_stalled = matches!(ended, StreamEnd::Stalled(_));
        shared.view.send_if_modified(|view| std::mem::replace(&mut view.is_stalled, is_stalled) != is_stalled);

        match ended {
            StreamEnd::Stopped => {
                shared.update_selector(|selector| selector.release(&to));
                return Ok(());
            }
            StreamEnd::Needless => shared.update_selector(|selector| selector.release(&to)),
            StreamEnd::Offline => {
                shared.update_selector(|selector| selector.release(&to));
                tracing::info!(%address, "disconnected: the `offline` fault is set");
            }
            StreamEnd::Restored(restored, ancestors) => {
                if let Err(why) = follow_restored(&shared, &to, &restored, &ancestors) {
                    let wait = shared.update_selector(|selector| selector.handle_failure(&to));
                    report_failure(&shared, &address, why, wait);
                    continue;
                }
                shared.update_selector(|selector| selector.release(&to));
                if shared.settings.known.is_restarting() {
                    // The node restarts: its state belongs to the earlier cluster incarnation.
                    shared.stop.cancelled().await;
                    return Ok(());
                }
            }
            StreamEnd::Refused(answer) => {
                let wait = shared.update_selector(|selector| selector.handle_rejection(&to, &answer));
                report_rejection(&shared, &answer.refusal, wait)?;
            }
            StreamEnd::Unreachable(error) => {
                let is_port_taken = matches!(error, dial::DialError::Port { .. });
                let is_own_connection = is_port_taken && shared.lock_selector().may_have_alias_in_use(&to);
                let wait = shared.update_selector(|selector| selector.handle_failure(&to));
                if is_own_connection {
                    continue;
                }

                // If the port was chosen automatically, another one may replace it.
                let needs_new_port = is_port_taken && shared.settings.connect_port == 0;
                let why = with_source(&error);
                if shared.settings.stop_at_first_failure {
                    return Err(FollowerError::Unreachable(Box::new(error)));
                }
                if needs_new_port {
                    shared.port.send_replace(shared.settings.platform.free_port().map_err(FollowerError::System)?);
                }
                report_failure(&shared, &address, why, wait);
            }
            StreamEnd::Stalled(why) => {
                let wait = shared.update_selector(|selector| selector.handle_stall(&to));
                if shared.settings.stop_at_first_failure {
                    return Err(FollowerError::Lost { address, why });
                }
                report_failure(&shared, &address, why, wait);
            }
            StreamEnd::OtherCluster(error) => {
                let wait = shared.update_selector(|selector| selector.handle_failure(&to));
                if shared.settings.stop_at_first_failure {
                    return Err(FollowerError::OtherCluster(Box::new(error)));
                }
                report_failure(&shared, &address, error.to_string(), wait);
            }
            StreamEnd::Paused(slept) => {
                shared.update_selector(|selector| selector.handle_loss(&to));
                shared.update_absence(Absence::begin);
                let slept = format_duration(millis(slept));
                tracing::warn!(slept, "this machine slept, or this process was stopped; reconnecting");
            }
            StreamEnd::Lost { why, welcomed } => {
                let wait = shared.update_selector(|selector| {
                    if welcomed { selector.handle_loss(&to) } else { selector.handle_failure(&to) }
                });
                if shared.settings.stop_at_first_failure {
                    return Err(FollowerError::Lost { address, why });
                }
                report_failure(&shared, &address, format!("the stream ended: {why}"), wait);
            }
        }
    }
}

async fn attempt(shared: &SharedState, to: &PeerAddress) -> StreamEnd {
    let FollowerSettings { known, platform, connect_from, .. } = &shared.settings;
    let port = *shared.port.borrow();
    let restore_signers = known.restore_signers();
    let from = dial::LocalEndpoint { address: *connect_from, port };
    let stalls = shared.lock_selector().stalls(to);

    let dialled = tokio::select! {
        biased;
        () = shared.stop.cancelled() => return StreamEnd::Stopped,
        () = shared.until_needless(to) => return StreamEnd::Needless,
        dialled = platform.dial_for_stream(&shared.dialer, to, from, shared.waits().dial(stalls)) => dialled,
    };
    let (connection, key) = match dialled {
        Ok(dialled) => dialled,
        Err(error @ dial::DialError::Stalled { .. }) => return StreamEnd::Stalled(error.to_string()),
        Err(error) => return StreamEnd::Unreachable(error),
    };

    // The dial may have pinned a new key, which can be that of an attached super or of a removed one.
    let may_send_hello = shared.update_selector(|selector| {
        selector.update_addresses(known);
        selector.begin_hello(to)
    });
    if !may_send_hello {
        return StreamEnd::Needless;
    }

    let ended = super_stream::run(shared, to, key, connection, port).await;
    if let StreamEnd::Refused(RefusalMessage { refusal: HelloRejection::WrongCluster { ours, ancestors }, .. }) = &ended
        && restore_signers.contains(&key)
        && known.restore_signers().contains(&key)
        && let Ok(restored) = ours.parse::<ClusterId>()
        // Another link may have followed the restore since this hello was sent.
        && (known.may_follow(&restored, ancestors) || !ancestors.is_empty() && known.cluster().as_ref() == Some(&restored))
    {
        return StreamEnd::Restored(restored, ancestors.clone());
    }
    ended
}

/// Makes this node part of a cluster that was restored from its own. The error says why it stays.
fn follow_restored(
    shared: &SharedState,
    to: &PeerAddress,
    restored: &ClusterId,
    ancestors: &[Genesis],
) -> Result<(), String> {
    if !shared.update_selector(|selector| selector.handle_restore_offer(to)) {
        return Err("the super has restored a backup; this node follows it once the other supers are stopped".into());
    }
    match shared.settings.known.follow_restored(restored, ancestors) {
        Ok(true) => Ok(()),
        Ok(false) => Err(format!("the super has restored {restored}, which is not this node's cluster")),
        Err(error) => Err(format!("this node cannot follow the restored cluster: {}", with_source(&error))),
    }
}

fn report_rejection(shared: &SharedState, refusal: &HelloRejection, wait: Duration) -> Result<(), FollowerError> {
    let mut explanation = messages::explain_rejection(refusal);
    let code = refusal.code();
    shared.settings.metrics.count_refusal(code);

    // A retired node that kept retrying would join as a new member once the cluster has forgotten it.
    if *refusal == HelloRejection::Retired {
        shared.settings.known.set_retired(shared.settings.key.id());
        return Err(FollowerError::Retired);
    }
    if shared.settings.stop_at_first_failure {
        return Err(FollowerError::Refused { code, what: explanation.what, cure: explanation.remedy.to_string() });
    }

    // A node that is attached elsewhere is still pinged, so one busy super is not worth a warning.
    if shared.view.borrow().is_attached() && matches!(refusal, HelloRejection::Busy { .. }) {
        tracing::debug!(code, why = explanation.what, retry_in_s = whole_seconds(wait), "refused");
        return Ok(());
    }

    if shared.is_due(&rejection_key(refusal)) {
        let away = shared.update_absence(|absence| absence.duration()).map(|away| format_duration(millis(away)));
        tracing::warn!(
            code,
            why = explanation.what,
            cure = explanation.remedy.to_string(),
            retry_in_s = whole_seconds(wait),
            away,
            "refused"
        );
    } else {
        tracing::debug!(code, why = explanation.what, retry_in_s = whole_seconds(wait), "refused again");
    }

    // Anybody may read the texts of the view.
    if matches!(refusal, HelloRejection::SameKey { .. }) {
        explanation.what = "two machines use the same key, and the other one connected first".into();
    }

    let retry_ms = shared.time_ms().saturating_add(millis(wait));
    shared.view.send_modify(|view| view.set_refused(RejectionInfo { refusal: refusal.clone(), explanation, retry_ms }));
    Ok(())
}

/// Identifies a refusal in the log. Times are left out, because these estimates change with each refusal.
fn rejection_key(refusal: &HelloRejection) -> String {
    match refusal {
        HelloRejection::Banned { until, reason, .. } => format!("banned {until} {reason}"),
        HelloRejection::Busy { .. } | HelloRejection::SlowDown { .. } | HelloRejection::Full { .. } => {
            refusal.code().to_owned()
        }
        HelloRejection::WrongCluster { .. }
        | HelloRejection::Outdated { .. }
        | HelloRejection::PortMismatch { .. }
        | HelloRejection::PortTaken
        | HelloRejection::WrongRole
        | HelloRejection::SameKey { .. }
        | HelloRejection::Retired
        | HelloRejection::NotAdmitted(_)
        | HelloRejection::Malformed { .. } => format!("{refusal:?}"),
    }
}

fn report_failure(shared: &SharedState, address: &str, why: String, wait: Duration) {
    if shared.is_due(&format!("{address} {why}")) {
        let away = shared.update_absence(|absence| absence.duration()).map(|away| format_duration(millis(away)));
        tracing::warn!(%address, why, retry_in_s = whole_seconds(wait), away, "not attached");
    } else {
        tracing::debug!(%address, why, retry_in_s = whole_seconds(wait), "not attached");
    }

    shared.view.send_if_modified(|view| {
        let has_changed = view.failed.as_ref() != Some(&why);
        view.failed = Some(why);
        has_changed
    });
}

fn with_source(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text = format!("{text} ({cause})");
        source = cause.source();
    }
    text
}

/// Rounded up, so that the log never shows less than the wait.
fn whole_seconds(time: Duration) -> u64 {
    millis(time).div_ceil(1_000)
}

pub fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_are_logged_in_whole_seconds() {
        for (ms, seconds) in [(0, 0), (1, 1), (999, 1), (1_000, 1), (1_001, 2), (100_200, 101)] {
            assert_eq!(whole_seconds(Duration::from_millis(ms)), seconds, "{ms}");
        }
    }
}
