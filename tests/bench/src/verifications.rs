//! The baseline for signed requests: the rate that this machine would reach if it only verified authors' signatures.

use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use kernel::base::envelope::RECORD_TYPE;
use kernel::model::records::Record;
use net::keys::NodeKey;

/// The time of a verification depends on its signature, so the measurement uses several.
const AUTHORS: usize = 64;
const PAYLOAD_BYTES: usize = 256;

/// Verifies signatures on all cores for some time. Prints and returns the possible requests per second, if each needs
/// `per_request` verifications.
pub(crate) fn measure_limit(per_request: usize, time: Duration) -> Result<f64> {
    let sign = |_| {
        let (key, payload) = (NodeKey::generate()?, vec![b'x'; PAYLOAD_BYTES]);
        let signature = key.sign(RECORD_TYPE, &payload);
        Ok(Record::new(key.id(), payload, Some(signature)))
    };
    let records = (0..AUTHORS).map(sign).collect::<Result<Vec<_>>>()?;
    let (threads, began) = (std::thread::available_parallelism()?.get(), Instant::now());
    let verify = || {
        let mut count = 0;
        while began.elapsed() < time {
            ensure!(records.iter().all(Record::is_signed), "a valid signature was rejected");
            count += records.len();
        }
        Ok(count)
    };
    let count = std::thread::scope(|scope| {
        let running: Vec<_> = (0..threads).map(|_| scope.spawn(verify)).collect();
        let counts = running.into_iter().map(|thread| thread.join().map_err(|_| anyhow!("verifying panicked"))?);
        counts.sum::<Result<usize>>()
    })?;
    let per_second = count as f64 / began.elapsed().as_secs_f64();
    let limit = per_second / per_request as f64;
    println!("  {threads} threads verify {per_second:.0} signatures/s; {per_request} each would allow {limit:.0}/s");
    Ok(limit)
}
