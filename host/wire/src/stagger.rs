//! Tries several ways to a peer with staggered starts, as in RFC 8305. An address that drops packets then costs a moment
//! instead of a timeout.

use std::net::SocketAddr;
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
    race(attempts, NEXT_ATTEMPT_AFTER).await
}

/// Like [`first_success`], for the addresses of one host. Nodes, commands, webhooks and checks all dial through this.
///
/// It tries at most `limit` addresses. `within` is the time limit that the attempts enforce. If it is below a second, the
/// next address starts after a quarter of it, so that this address still has time to answer.
pub async fn dial<T, E, F: Future<Output = Result<T, E>>>(
    addresses: &[SocketAddr],
    limit: usize,
    within: Duration,
    attempt: impl Fn(SocketAddr) -> F,
) -> Result<T, Vec<E>> {
    let attempts = alternate_families(addresses, limit).into_iter().map(attempt).collect();
    race(attempts, NEXT_ATTEMPT_AFTER.min(within / 4)).await
}

/// Lets IPv6 and IPv4 alternate, because all addresses of a family tend to fail together. The system's first choice
/// stays first.
fn alternate_families(addresses: &[SocketAddr], limit: usize) -> Vec<SocketAddr> {
    let prefers_ipv4 = addresses.first().is_some_and(SocketAddr::is_ipv4);
    let (preferred, others): (Vec<SocketAddr>, Vec<SocketAddr>) =
        addresses.iter().partition(|to| to.is_ipv4() == prefers_ipv4);
    let pairs = (0..limit).flat_map(|at| [preferred.get(at), others.get(at)]);
    pairs.flatten().copied().take(limit).collect()
}

async fn race<T, E, F: Future<Output = Result<T, E>>>(attempts: Vec<F>, delay: Duration) -> Result<T, Vec<E>> {
    let mut waiting = attempts.into_iter();
    let mut running = FuturesUnordered::new();
    let mut errors = Vec::new();

    loop {
        running.extend(waiting.next());
        tokio::select! {
            biased;
            ended = running.next() => match ended {
                Some(Ok(value)) => return Ok(value),
                Some(Err(error)) => errors.push(error),
                None => return Err(errors),
            },
            () = sleep(delay), if waiting.len() > 0 => {}
        }
    }
}
