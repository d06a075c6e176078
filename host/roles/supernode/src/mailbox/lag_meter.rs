//! Measures how long a stream's task waits for the processor.
//!
//! On a saturated super, the main loop can be on time while a ping waits to be written, or an answer waits in its
//! socket. In both cases the stream's task was woken and has not done its work yet. A follower cannot prolong that
//! time, so it cannot make its own pings void.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Measures the time from each wake-up of a future to the end of the poll that follows.
#[derive(Debug, Default)]
pub struct LagMeter(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    task: Option<Waker>,
    /// The first wake-up since the last poll began.
    woken: Option<Instant>,
    /// The wake-up that caused the poll in progress.
    serving: Option<Instant>,
    longest: Duration,
}

impl LagMeter {
    /// Runs `future` with this meter as its waker.
    pub async fn measure<T>(self: &Arc<Self>, mut future: Pin<&mut impl Future<Output = T>>) -> T {
        let waker = Waker::from(Arc::clone(self));
        poll_fn(|cx| {
            let mut state = self.0.lock();
            state.task = Some(cx.waker().clone());
            state.serving = state.woken.take();
            drop(state);

            let result = future.as_mut().poll(&mut Context::from_waker(&waker));

            let mut state = self.0.lock();
            if let Some(woken) = state.serving.take() {
                state.longest = state.longest.max(woken.elapsed());
            }
            result
        })
        .await
    }

    /// The longest lag since the last [`Self::reset`], including one that still lasts.
    pub fn longest(&self) -> Duration {
        let state = self.0.lock();
        state.serving.or(state.woken).map_or(state.longest, |woken| state.longest.max(woken.elapsed()))
    }

    /// Forgets the lags that have ended.
    pub fn reset(&self) {
        self.0.lock().longest = Duration::ZERO;
    }
}

impl Wake for LagMeter {
    fn wake(self: Arc<Self>) {
        let mut state = self.0.lock();
        state.woken.get_or_insert_with(Instant::now);
        let task = state.task.take();
        drop(state);
        task.into_iter().for_each(Waker::wake);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;
    use tokio::sync::Notify;
    use tokio::time::advance;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn only_the_time_after_a_wake_up_is_lag() {
        let meter = Arc::new(LagMeter::default());
        let notify = Notify::new();
        let waiting = pin!(notify.notified());
        let mut measured = pin!(meter.measure(waiting));
        assert!(measured.as_mut().now_or_never().is_none());
        advance(60 * SECOND).await;
        assert_eq!(meter.longest(), Duration::ZERO);

        notify.notify_one();
        advance(SECOND).await;
        meter.reset();
        assert_eq!(meter.longest(), SECOND, "the lag still lasts");

        measured.await;
        advance(SECOND).await;
        assert_eq!(meter.longest(), SECOND, "the lag has ended");

        meter.reset();
        assert_eq!(meter.longest(), Duration::ZERO);
    }
}
