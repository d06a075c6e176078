//! The baseline for signed records: the rate that this machine would reach if it only verified authors' signatures.
//!
//! Only verifications that a guarantee needs are counted. A quorum of validators must verify, because nobody has to trust
//! a super, or a third of the validators. One super must verify before it orders a record, because validators would
//! never seal the batch of a forged one. The other validators verify too, so that no batch waits for a failed one.
//! That work, the signatures over whole batches, and the authors' signing count against the result.

use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use kernel::base::envelope::RECORD_TYPE;
use kernel::records::record::Record;
use net::keys::NodeKey;

use super::BODY_BYTES;

/// The time of a verification depends on its signature, so the measurement uses several.
const AUTHORS: usize = 64;

pub(super) struct NecessaryVerifications {
    quorum: usize,
    threads: usize,
    /// Verifications of all threads together.
    per_second: f64,
}

impl NecessaryVerifications {
    /// Verifies signatures on all cores for some time.
    pub(super) fn measure(quorum: usize, time: Duration) -> Result<Self> {
        let sign = |_| {
            let (key, payload) = (NodeKey::generate()?, vec![b'x'; BODY_BYTES]);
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
        Ok(Self { quorum, threads, per_second: count as f64 / began.elapsed().as_secs_f64() })
    }

    const fn per_record(&self) -> usize {
        1 + self.quorum
    }

    pub(super) fn records_per_second(&self) -> f64 {
        self.per_second / self.per_record() as f64
    }
}

impl fmt::Display for NecessaryVerifications {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { quorum, threads, per_second } = self;
        let (necessary, records) = (self.per_record(), self.records_per_second());
        writeln!(
            f,
            "  a record needs {necessary} verifications: by one super, and by a quorum of {quorum} validators"
        )?;
        write!(f, "  {threads} threads verify {per_second:.0} signatures/s, which would allow {records:.0} records/s")
    }
}
