//! Clients that each wait for an answer before their next request.

use std::time::{Duration, Instant};

use anyhow::Result;
use kernel::base::random::Random;
use tokio::task::JoinSet;

use crate::figures::Samples;
use crate::process::Usage;

/// The result of a measurement.
#[derive(Clone, Debug, Default)]
pub(crate) struct Throughput {
    pub(crate) per_second: f64,
    /// The duration of each request.
    pub(crate) times: Samples,
    /// The cores that this process used meanwhile. Servers in other processes lack them.
    pub(crate) client_cores: f64,
}

/// Incompressible bytes for the request with this number.
pub(crate) fn random_bytes(number: usize, len: usize) -> Vec<u8> {
    let mut random = Random::new(number as u64);
    let words: Vec<[u8; 8]> = (0..len.div_ceil(8)).map(|_| random.next_u64().to_le_bytes()).collect();

    let mut bytes = words.into_flattened();
    bytes.truncate(len);
    bytes
}

/// Sends requests for some time. Each request gets a number of its own.
pub(crate) async fn run_clients<F>(
    clients: usize,
    time: Duration,
    request: impl Fn(usize) -> F + Clone + Send + 'static,
) -> Result<Throughput>
where
    F: Future<Output = Result<()>> + Send,
{
    let used_before = Usage::of(std::process::id())?.cpu_seconds();
    let (began, mut tasks) = (Instant::now(), JoinSet::new());
    for client in 0..clients {
        let request = request.clone();
        tasks.spawn(async move {
            let mut times = Vec::new();
            while began.elapsed() < time {
                let started = Instant::now();
                request(client + times.len() * clients).await?;
                times.push(started.elapsed());
            }
            anyhow::Ok(times)
        });
    }
    let all = tasks.join_all().await.into_iter().collect::<Result<Vec<_>>>()?.concat();

    let seconds = began.elapsed().as_secs_f64();
    let client_cores = (Usage::of(std::process::id())?.cpu_seconds() - used_before) / seconds;
    let mut result = Throughput { per_second: all.len() as f64 / seconds, client_cores, times: Samples::default() };
    all.into_iter().for_each(|time| result.times.push(time));
    Ok(result)
}
