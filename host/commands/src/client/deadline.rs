//! Time limits that follow the [progress](net::progress) of the connections that are opened within them.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use net::progress::{Allowance, Metered, Transfer};
use parking_lot::Mutex;
use tokio::time::timeout;

tokio::task_local! {
    /// The limits around the current request. A request and its repetitions each have one.
    static LIMITS: Vec<Arc<Mutex<Allowance>>>;
}

/// Runs `work`; `None` if it takes longer than `time_limit` and the time that its transfers have earned.
pub async fn while_progressing<T>(time_limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    let allowance = Arc::new(Mutex::new(Allowance::running(time_limit)));
    let mut limits = LIMITS.try_with(Vec::clone).unwrap_or_default();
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

/// Lets the transfers of a connection extend the limits around the current request.
pub(super) fn meter<I>(connection: I) -> Metered<I, impl Fn(Transfer) + Send + Unpin> {
    let limits = LIMITS.try_with(Vec::clone).unwrap_or_default();
    Metered::new(connection, move |transfer| {
        if let Transfer::Received(bytes) | Transfer::Sent(bytes) = transfer {
            limits.iter().for_each(|allowance| allowance.lock().earn(bytes));
        }
    })
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_exchange_at_8_kbit_ends_and_one_that_trickles_or_stalls_does_not() {
        const LIMIT: Duration = Duration::from_secs(30);
        const BYTES: usize = 200_000;

        for (bytes_per_s, expected) in [(1_000, Some(BYTES)), (100, None), (0, None)] {
            let (near, mut far) = duplex(32 << 10);
            tokio::spawn(async move {
                let mut piece = vec![0; bytes_per_s];
                for second in 0..2 * BYTES / 1_000 {
                    sleep(Duration::from_secs(1)).await;
                    let is_request = second < BYTES / 1_000;
                    if is_request { far.read_exact(&mut piece).await.map(drop)? } else { far.write_all(&piece).await? }
                }
                std::io::Result::Ok(())
            });

            let exchange = async {
                let mut connection = meter(near);
                connection.write_all(&vec![0; BYTES]).await.unwrap();
                connection.read_to_end(&mut Vec::new()).await.unwrap()
            };
            let received = while_progressing(LIMIT, while_progressing(LIMIT, exchange)).await;
            assert_eq!(received.flatten(), expected, "{bytes_per_s} bytes per second");
        }
    }
}
