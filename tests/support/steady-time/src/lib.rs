//! Keeps the timeouts of a test from expiring while its process does not run.
//!
//! A test with sockets or threads cannot use `start_paused`: tokio would skip to the next timeout whenever the test
//! waits for them. In real time, a stopped process or a busy machine lets all short timeouts expire at once.
#![forbid(unsafe_code)]

use std::cell::Cell;
use std::time::{Duration, Instant};

use tokio::runtime::{Handle, Id};
use tokio::sync::mpsc;

/// Interval at which the clock advances.
const TICK: Duration = Duration::from_millis(5);
/// The most by which it advances at a time, however long the test has not run.
const MAX_STEP: Duration = Duration::from_millis(20);

thread_local! {
    /// The runtime for which [`start`] was last called. A thread can run several tests, one after the other.
    static STARTED: Cell<Option<Id>> = const { Cell::new(None) };
}

/// Lets tokio's clock follow real time for the rest of the test, but without jumps. Further calls have no effect.
///
/// The clocks of `std` are not affected.
///
/// # Panics
/// The runtime has several threads, or its time is paused already.
pub fn start() {
    let runtime = Some(Handle::current().id());
    if STARTED.replace(runtime) == runtime {
        return;
    }
    tokio::time::pause();

    // While a blocking task runs, tokio does not advance a paused clock. This one ends with the runtime's tasks.
    let (tick, mut ticks) = mpsc::channel(1);
    tokio::task::spawn_blocking(move || {
        while tick.blocking_send(()).is_ok() {
            std::thread::sleep(TICK);
        }
    });

    tokio::spawn(async move {
        let mut last = Instant::now();
        while ticks.recv().await.is_some() {
            let step = last.elapsed().min(MAX_STEP);
            last = Instant::now();
            tokio::time::advance(step).await;
        }
    });
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;
    use tokio::time::{sleep, timeout};

    use super::*;

    #[tokio::test]
    async fn time_passes_but_not_while_the_runtime_is_stopped() {
        start();
        start();
        sleep(TICK).await;

        let before = tokio::time::Instant::now();
        std::thread::sleep(10 * MAX_STEP);
        sleep(TICK).await;
        assert!(before.elapsed() < 5 * MAX_STEP, "{:?}", before.elapsed());
    }

    #[tokio::test]
    async fn a_wait_for_another_thread_does_not_skip_to_its_timeout() {
        start();
        let (answer, answered) = oneshot::channel();
        std::thread::spawn(move || {
            std::thread::sleep(MAX_STEP);
            answer.send(())
        });
        assert_eq!(timeout(Duration::from_secs(3_600), answered).await, Ok(Ok(())));
    }
}
