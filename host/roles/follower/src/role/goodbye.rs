//! The goodbye of a follower that stops. It is sent on each stream, and then on new connections until a super answers.

use std::time::Duration;

use config::PeerAddress;
use kernel::model::members::{HelloRejection, Intent};
use net::dial::LocalEndpoint;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use wire::message::{FromFollower, GoodbyeAnswer, ToFollower};
use wire::stagger::first_success;
use wire::{convert, pb};

use super::link::SharedState;
use super::super_stream::hello;
use super::transport::Transport;

/// Pause before all supers are dialled again. The port of a closed connection is free by then.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// How far the goodbye has got. A later state replaces an earlier one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Progress {
    /// This process has not made the node a member of the queue.
    #[default]
    Needless,
    Unanswered,
    OverLimit,
    Accepted,
}

impl From<GoodbyeAnswer> for Progress {
    fn from(answer: GoodbyeAnswer) -> Self {
        match answer {
            GoodbyeAnswer::Accepted => Self::Accepted,
            GoodbyeAnswer::OverLimit => Self::OverLimit,
        }
    }
}

/// The goodbye that all links share.
#[derive(Debug, Default)]
pub struct Goodbye(watch::Sender<Progress>);

impl Goodbye {
    /// Notes that the node may be in the queue.
    pub fn require(&self) {
        self.advance(Progress::Unanswered);
    }

    fn advance(&self, to: Progress) {
        self.0.send_modify(|progress| *progress = to.max(*progress));
    }
}

/// Says goodbye on an open stream. Waits for the answer on this or another one, but leaves time for other supers.
pub async fn say_on_stream(shared: &SharedState, out: &mpsc::Sender<pb::FromFollower>, inbound: &mut Transport) {
    let mut progress = shared.goodbye.0.subscribe();
    tokio::select! {
        biased;
        said = timeout(shared.waits().goodbye() / 2, say(shared, out, inbound)) => {
            shared.goodbye.advance(said.ok().flatten().unwrap_or(Progress::Unanswered));
        }
        _ = progress.wait_for(|progress| *progress > Progress::Unanswered) => {}
    }
}

/// Retries the goodbye if no stream has delivered it, and logs the result. The follower began to stop at `stopped`.
pub async fn finish(shared: &SharedState, stopped: Instant) {
    // The goodbye of a second machine with the same key would remove the first one.
    let is_duplicate = shared
        .view
        .borrow()
        .refused
        .as_ref()
        .is_some_and(|last| matches!(last.refusal, HelloRejection::SameKey { .. }));
    if is_duplicate || shared.settings.known.is_restarting() || shared.settings.faults.current().offline {
        return;
    }

    let mut progress = *shared.goodbye.0.borrow();
    if progress == Progress::Unanswered {
        progress = timeout_at(stopped + shared.waits().goodbye(), retry(shared)).await.unwrap_or(progress);
    }

    match progress {
        Progress::Needless => {}
        Progress::Accepted => tracing::info!("said goodbye; this node leaves the queue without a strike"),
        Progress::OverLimit => tracing::warn!(
            cure = "start the node again soon, or run `pingward maintenance declare`",
            "goodbye rejected: this node has used up its goodbyes for 24 hours, so its absence counts"
        ),
        Progress::Unanswered => tracing::warn!(
            "no super confirmed the goodbye; unless the supers have an outage, this node's absence may count"
        ),
    }
}

async fn retry(shared: &SharedState) -> Progress {
    loop {
        let addresses = shared.lock_selector().addresses();
        let attempts = addresses.iter().map(|to| async move { say_in_hello(shared, to).await.ok_or(()) });
        if let Ok(progress) = first_success(attempts.collect()).await {
            return progress;
        }
        sleep(RETRY_DELAY).await;
    }
}

async fn say_in_hello(shared: &SharedState, to: &PeerAddress) -> Option<Progress> {
    let settings = &shared.settings;
    let port = *shared.port.borrow();
    let within = shared.waits().goodbye() / 2;
    let from = LocalEndpoint { address: settings.connect_from, port };
    let (connection, key) = settings.platform.dial_for_stream(&shared.dialer, to, from, within).await.ok()?;
    if settings.known.is_removed(key) {
        return None;
    }

    let (out, outbound) = mpsc::channel(2);
    out.try_send(convert::write_follower_message(FromFollower::Hello(hello(shared, port, Intent::Leave)))?).ok()?;
    let mut inbound = Transport::open(connection, outbound, settings.known.time());

    let first = timeout(within, inbound.message()).await.ok()?.ok()??;
    match convert::read_super_message(first, settings.key.id()).ok()? {
        ToFollower::Goodbye(answer) => Some(answer.into()),
        ToFollower::Welcome(_)
        | ToFollower::Refused(_)
        | ToFollower::Ping(_)
        | ToFollower::Pong { .. }
        | ToFollower::Status(_)
        | ToFollower::Alive => None,
    }
}

/// Sends the goodbye; `None` if the stream ends without an answer.
async fn say(shared: &SharedState, out: &mpsc::Sender<pb::FromFollower>, inbound: &mut Transport) -> Option<Progress> {
    out.try_send(convert::write_follower_message(FromFollower::Goodbye)?).ok()?;
    while let Some(message) = inbound.message().await.ok()? {
        if let Ok(ToFollower::Goodbye(answer)) = convert::read_super_message(message, shared.settings.key.id()) {
            return Some(answer.into());
        }
    }
    None
}
