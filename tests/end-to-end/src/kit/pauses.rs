//! Tells a failure of the product from one that a pause of the machine has caused.

use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use anyhow::Result;

use super::until;

/// Interval at which a thread reads the clock.
const TICK: Duration = Duration::from_millis(50);
/// Time between two readings that counts as a pause. A machine that is only busy wakes a sleeping thread sooner.
const SHORTEST_PAUSE: Duration = Duration::from_millis(500);

/// Repeats an attempt that fails while this process is paused. A failure without a pause fails the test.
///
/// This process measures the pause itself, because the fault that a test looks for could also make a node report lag.
#[track_caller]
pub fn repeat_if_paused<T>(what: &str, mut attempt: impl FnMut() -> Result<T>) -> T {
    until(&format!("{what} without a pause"), || {
        let (result, was_paused) = std::thread::scope(|scope| {
            let (running, end) = channel();
            let watch = scope.spawn(move || is_paused_before(&end));
            let result = attempt();
            drop(running);
            (result, watch.join().unwrap())
        });
        match result {
            Ok(value) => Some(value),
            Err(error) if was_paused => {
                eprintln!("repeating {what} after a pause: {error:#}");
                None
            }
            Err(error) => panic!("{error:#}"),
        }
    })
}

/// Whether this process is paused before the sender of `end` is dropped.
fn is_paused_before(end: &Receiver<()>) -> bool {
    let mut last = Instant::now();
    loop {
        let has_ended = end.recv_timeout(TICK) != Err(RecvTimeoutError::Timeout);
        let now = Instant::now();
        if now - last >= SHORTEST_PAUSE {
            return true;
        }
        if has_ended {
            return false;
        }
        last = now;
    }
}
