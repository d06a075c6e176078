//! Tries several ways to a peer with staggered starts, as in RFC 8305. An address that drops packets then costs a moment
//! instead of a timeout.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::sleep;

/// Time without a result after which the next attempt starts in parallel.
pub const NEXT_ATTEMPT_AFTER: Duration = Duration::from_millis(250);

/// Returns the first success, and cancels the other attempts. Each attempt starts [`NEXT_ATTEMPT_AFTER`] after the one
/// before it, or as soon as one fails.
///
/// # Errors
/// The errors of all attempts, in the order in which they failed; empty if there was no attempt.
pub async fn first_success<T, E, F: Future<Output = Result<T, E>>>(attempts: Vec<F>) -> Result<T, Vec<E>> {
    let (mut waiting, mut running, mut errors) = (attempts.into_iter(), FuturesUnordered::new(), Vec::new());
    loop {
        running.extend(waiting.next());
        tokio::select! {
            biased;
            ended = running.next() => match ended {
                Some(Ok(value)) => return Ok(value),
                Some(Err(error)) => errors.push(error),
                None => return Err(errors),
            },
            () = sleep(NEXT_ATTEMPT_AFTER), if waiting.len() > 0 => {}
        }
    }
}
