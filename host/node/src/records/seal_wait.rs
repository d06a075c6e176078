//! Decides how long an ordered batch counts as in flight.
//!
//! A batch is in flight until it is sealed, so that busy validators get few large batches instead of many small ones.
//! But missing validators must not stop the ordering. So the wait has a limit, which follows the time of the last seal.

use std::pin::pin;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, timeout, timeout_at};

/// The limit while seals are quick, and while there are none.
const SHORTEST: Duration = Duration::from_millis(50);
/// A batch that is not sealed within this time is no sign of load, but of missing validators.
const LONGEST: Duration = Duration::from_millis(500);

/// The state that the batches of one super share.
#[derive(Debug, Default)]
pub(super) struct SealWait {
    /// The time from order to seal of the last batch; zero if it was not sealed within [`LONGEST`].
    last: Mutex<Duration>,
}

impl SealWait {
    /// Keeps `permit` until `sealed` has finished, or the limit has passed.
    pub(super) async fn hold<T>(&self, permit: T, sealed: impl Future<Output = ()>) {
        let last = || self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let (began, mut sealed) = (Instant::now(), pin!(sealed));
        let limit = (*last() * 2).clamp(SHORTEST, LONGEST);
        let is_in_time = timeout(limit, &mut sealed).await.is_ok();
        drop(permit);
        let is_sealed = is_in_time || timeout_at(began + LONGEST, sealed).await.is_ok();
        *last() = if is_sealed { began.elapsed() } else { Duration::ZERO };
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_limit_grows_with_slow_seals_and_falls_without_seals() {
        let wait = SealWait::default();
        let never = 3_600_000;
        let steps = [(10, 10), (200, 50), (300, 300), (never, 500), (never, 50), (40, 40), (never, 80)];
        for (sealed_after_ms, held_ms) in steps {
            let ((permit, dropped), began) = (oneshot::channel::<()>(), Instant::now());
            let held = async { dropped.await.map_err(|_| began.elapsed().as_millis()) };
            let ((), held) = tokio::join!(wait.hold(permit, sleep(Duration::from_millis(sealed_after_ms))), held);
            assert_eq!(held, Err(held_ms), "sealed after {sealed_after_ms} ms");
        }
    }
}
