//! Tracks what an HTTP connection waits for, and decides when it has waited too long for its client.
//!
//! The rules are the same for HTTP/1 and HTTP/2. The body of a request is no concern of the connection: the routes
//! limit it, because they can answer with an error.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::http_gate::HttpLimits;
use crate::progress::{Allowance, Metered, STALL_TIMEOUT, Transfer};
use crate::share::IdleMark;

/// The bytes that extend the wait for a request: enough for a TLS handshake and the largest head. Without a limit, pings
/// would keep a connection open for ever.
const BYTES_BEFORE_REQUEST: usize = 48 << 10;

/// Why a connection has waited too long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Expiry {
    /// The first request has not arrived.
    Silent,
    /// No further request has arrived.
    Idle,
    /// The client does not read, or too slowly.
    Unread,
}

/// Work that keeps a connection from being idle.
#[derive(Clone, Copy, Debug)]
pub(super) enum Work {
    /// A request, until the server has taken the last bytes from its answer.
    Call,
    /// Bytes of an answer that are not written yet. In HTTP/2, they can wait for the client while the socket is free.
    Unsent,
}

#[derive(Debug)]
struct State {
    calls: usize,
    unsent: usize,
    is_blocked: bool,
    has_had_request: bool,
    /// Runs while bytes wait for the client.
    reading: Allowance,
    /// Runs while the connection has nothing to do.
    next_request: Allowance,
    /// The bytes that can still extend `next_request`.
    awaited_bytes: usize,
    idle_timeout: Duration,
    idle_mark: Option<IdleMark>,
    /// When [`Activity::expired`] looks at the deadline again, unless it is woken.
    next_check: Option<Instant>,
}

impl State {
    const fn count(&mut self, work: Work) -> &mut usize {
        match work {
            Work::Call => &mut self.calls,
            Work::Unsent => &mut self.unsent,
        }
    }

    const fn is_sending(&self) -> bool {
        self.is_blocked || self.unsent > 0
    }

    const fn is_idle(&self) -> bool {
        self.has_had_request && self.calls == 0 && !self.is_sending()
    }

    fn deadline(&self) -> Option<(Instant, Expiry)> {
        if !self.has_had_request {
            Some((self.next_request.deadline()?, Expiry::Silent))
        } else if self.is_idle() {
            Some((self.next_request.deadline()?, Expiry::Idle))
        } else {
            Some((self.reading.deadline()?, Expiry::Unread))
        }
    }

    fn count_transfer(&mut self, transfer: Transfer) {
        match transfer {
            Transfer::Received(bytes) => self.extend_wait(bytes),
            Transfer::Sent(bytes) => {
                self.is_blocked = false;
                self.reading.earn(bytes);
                // The client needs the node's part of the TLS handshake before it can send a request.
                if !self.has_had_request {
                    self.extend_wait(bytes);
                }
            }
            Transfer::Blocked => self.is_blocked = true,
        }
    }

    fn extend_wait(&mut self, bytes: usize) {
        self.next_request.earn(bytes.min(self.awaited_bytes));
        self.awaited_bytes = self.awaited_bytes.saturating_sub(bytes);
    }

    /// Makes a change, and starts or stops the allowances to match it.
    fn apply(&mut self, change: impl FnOnce(&mut Self)) {
        let was_idle = self.is_idle();
        change(self);
        self.reading.set_waiting(self.is_sending());
        if self.is_idle() == was_idle {
            return;
        }

        if self.is_idle() {
            self.next_request = Allowance::running(self.idle_timeout);
            self.awaited_bytes = BYTES_BEFORE_REQUEST;
            self.reading.renew();
        }
        if let Some(mark) = &self.idle_mark {
            mark.set(self.is_idle());
        }
    }
}

/// The activity of one connection. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Activity(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    has_earlier_deadline: Notify,
}

impl Activity {
    /// Starts the time for the first request. `idle_mark` belongs to the connection's share, if it has one.
    pub(super) fn new(limits: &HttpLimits, idle_mark: Option<IdleMark>) -> Self {
        let state = Mutex::new(State {
            calls: 0,
            unsent: 0,
            is_blocked: false,
            has_had_request: false,
            reading: Allowance::new(STALL_TIMEOUT),
            next_request: Allowance::running(limits.first_request_timeout),
            awaited_bytes: BYTES_BEFORE_REQUEST,
            idle_timeout: limits.idle_timeout,
            idle_mark,
            next_check: None,
        });
        Self(Arc::new(Shared { state, has_earlier_deadline: Notify::new() }))
    }

    /// Wraps the connection's socket. It belongs below TLS, whose buffers would hide the progress.
    pub(super) fn meter<I>(self, socket: I) -> Metered<I, impl Fn(Transfer) + Send + Unpin> {
        Metered::new(socket, move |transfer| self.update(|state| state.count_transfer(transfer)))
    }

    /// Counts work until the guard is dropped.
    pub(super) fn start(&self, work: Work) -> WorkGuard {
        self.update(|state| {
            state.has_had_request = true;
            *state.count(work) += 1;
        });
        WorkGuard { activity: self.clone(), work }
    }

    /// Replaces the time that is left for the next request.
    pub(super) fn expect_request_within(&self, timeout: Duration) {
        self.update(|state| state.next_request = Allowance::running(timeout));
    }

    pub(super) fn idle_timeout(&self) -> Duration {
        self.0.state.lock().idle_timeout
    }

    /// How long the client may still need for the bytes that are written.
    pub(super) fn time_to_read(&self) -> Duration {
        self.0.state.lock().reading.left()
    }

    /// Waits until the connection has waited too long.
    pub(super) async fn expired(&self) -> Expiry {
        loop {
            let deadline = {
                let mut state = self.0.state.lock();
                state.next_check = state.deadline().map(|(at, _)| at);
                state.deadline()
            };
            let woken = self.0.has_earlier_deadline.notified();
            match deadline {
                Some((at, expiry)) if at <= Instant::now() => return expiry,
                Some((at, _)) => drop(timeout_at(at, woken).await),
                None => woken.await,
            }
        }
    }

    /// Wakes [`Self::expired`] only if its next check would be too late. So a busy connection rarely sets a timer.
    fn update(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.0.state.lock();
        state.apply(change);
        if state.deadline().is_some_and(|(at, _)| state.next_check.is_none_or(|check| at < check)) {
            self.0.has_earlier_deadline.notify_one();
        }
    }
}

#[derive(Debug)]
pub(super) struct WorkGuard {
    pub(super) activity: Activity,
    work: Work,
}

impl Drop for WorkGuard {
    fn drop(&mut self) {
        self.activity.update(|state| *state.count(self.work) -= 1);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{sleep, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn pings_do_not_keep_a_connection_without_a_request_for_ever() {
        let activity = Activity::new(&HttpLimits::REST, None);
        let pinging = async {
            loop {
                activity.update(|state| state.count_transfer(Transfer::Received(600)));
                sleep(Duration::from_secs(1)).await;
            }
        };

        tokio::select! {
            expiry = timeout(Duration::from_secs(300), activity.expired()) => assert_eq!(expiry, Ok(Expiry::Silent)),
            () = pinging => {}
        }
    }
}
