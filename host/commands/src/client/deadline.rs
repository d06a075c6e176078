//! Time limits that follow the [progress](net::progress) of the requests and answers within them.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream;
use http_body_util::StreamBody;
use hyper::body::Frame;
use net::progress::Allowance;
use parking_lot::Mutex;
use reqwest::Body;
use tokio::time::timeout;

/// A connection takes up to 16 pieces before it has written the first, so small ones show its progress sooner.
const PIECE_BYTES: usize = 4 << 10;
/// The most time that an upload can save. The client sees only that buffers have taken its bytes, and 600 kB of them
/// need this long at 8 kbit/s.
const MAX_SAVED_BY_UPLOAD: Duration = Duration::from_secs(600);

tokio::task_local! {
    /// The limits around the current request. A request and its repetitions each have one.
    static LIMITS: Vec<Arc<Mutex<Allowance>>>;
}

/// Runs `work`; `None` if it takes longer than `time_limit` and the time that its transfers have earned.
pub async fn while_progressing<T>(time_limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    let allowance = Arc::new(Mutex::new(Allowance::running(time_limit)));
    let mut limits = current_limits();
    limits.push(Arc::clone(&allowance));

    let mut work = pin!(LIMITS.scope(limits, work));
    loop {
        let left = allowance.lock().left();
        if left.is_zero() {
            return None;
        }
        if let Ok(done) = timeout(left, &mut work).await {
            return Some(done);
        }
    }
}

fn current_limits() -> Vec<Arc<Mutex<Allowance>>> {
    LIMITS.try_with(Vec::clone).unwrap_or_default()
}

/// A body that extends the limits around the current request while the connection takes it.
pub(super) fn metered_body(bytes: Bytes) -> Body {
    let limits = current_limits();
    let pieces = (0..bytes.len()).step_by(PIECE_BYTES).map(move |start| {
        let piece = bytes.slice(start..bytes.len().min(start + PIECE_BYTES));
        limits.iter().for_each(|allowance| allowance.lock().earn_up_to(piece.len(), MAX_SAVED_BY_UPLOAD));
        Ok::<_, Infallible>(Frame::data(piece))
    });
    Body::wrap(StreamBody::new(stream::iter(pieces)))
}

/// Extends the limits around the current request for a part of its answer.
pub(super) fn note_received(bytes: usize) {
    current_limits().iter().for_each(|allowance| allowance.lock().earn(bytes));
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt as _;
    use tokio::time::sleep;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(30);
    const BYTES: usize = 2_000_000;

    fn time_for(bytes: usize, bytes_per_s: usize) -> Duration {
        Duration::from_secs_f64(bytes as f64 / bytes_per_s as f64)
    }

    /// The buffers take their bytes at once, and send them after the connection has taken the last piece.
    async fn upload(bytes_per_s: usize) -> usize {
        const BUFFERED: usize = 500_000;

        let mut body = metered_body(vec![0; BYTES].into());
        let mut taken = 0;
        while let Some(frame) = body.frame().await {
            let length = frame.unwrap().into_data().unwrap().len();
            taken += length;
            if taken > BUFFERED {
                sleep(time_for(length, bytes_per_s)).await;
            }
        }
        sleep(time_for(BUFFERED, bytes_per_s)).await;
        taken
    }

    async fn download(bytes_per_s: usize) {
        for _ in 0..BYTES / 1_000 {
            sleep(time_for(1_000, bytes_per_s)).await;
            note_received(1_000);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_transfer_at_8_kbit_ends_and_one_that_trickles_or_stalls_does_not() {
        for (bytes_per_s, ends) in [(1_000, true), (100, false), (1, false)] {
            let sent = while_progressing(LIMIT, while_progressing(LIMIT, upload(bytes_per_s))).await;
            assert_eq!(sent.flatten(), ends.then_some(BYTES), "{bytes_per_s} bytes per second");
            let received = while_progressing(LIMIT, while_progressing(LIMIT, download(bytes_per_s))).await;
            assert_eq!(received.flatten().is_some(), ends, "{bytes_per_s} bytes per second");
        }
    }
}
