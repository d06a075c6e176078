//! Measures a start with the usual amount of history or records, and with ten times as much. The files are in the
//! system's cache.

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Args;
use kernel::records::certificate::{Attestation, Certificate, Verdict};
use kernel::records::record::Record;
use kernel::records::sealed_batch::SealedBatch;
use kernel::{ClusterId, Digest, Genesis, LogIndex, NodeId};
use local::files::{RECORDS_FILE, STATE_FILE};
use rustix::process::Signal;
use store::{Disk, KEEP_SIGNED_ROOTS, Records, Store};
use test_cluster::kit::TIMEOUT;

use crate::cluster::{BenchCluster, DefaultPolicies, founder};
use crate::figures::{Samples, print_head, print_target};
use crate::process::SuperProcess;

const STARTS: usize = 7;
pub(crate) const BATCH_RECORDS: u32 = 256;
pub(crate) const GENESIS: Genesis = Genesis([1; 16]);

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// The usual size of history, in MiB. Writing ten times the default takes about ten minutes.
    #[arg(long, default_value_t = 50)]
    history_mib: u64,
    /// The usual size of the records, in MiB.
    #[arg(long, default_value_t = 100)]
    records_mib: u64,
    /// Number of members.
    #[arg(long, default_value_t = 10_000)]
    members: u32,
}

/// Runs the benchmark. Returns whether the targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let (policies, dir) = (DefaultPolicies::admit()?, tempfile::tempdir()?);
    let (state, records) = (dir.path().join(STATE_FILE), dir.path().join(RECORDS_FILE));
    let store = Store::open(&Disk::file(&state), u64::MAX)?;
    let mut cluster = BenchCluster::new(store, options.members, &policies.initial_policies())?;
    let names = ["a super after a stop", "a super after a kill", "opening the records"];
    let mut medians = Vec::new();
    for factor in [1, 10] {
        let (history_mib, records_mib) = (options.history_mib * factor, options.records_mib * factor);
        while cluster.store.history_bytes()? < history_mib << 20 {
            (0..20).try_for_each(|_| cluster.settle(&policies))?;
            cluster.commit()?;
        }
        let [first, stopped, killed] = start_super(&state)?;
        let samples = [stopped, killed, open_records(&records, records_mib << 20)?];
        print_head(&format!("{history_mib} MiB of history, {records_mib} MiB of records"));
        first.print("a super without checksums and cached policies");
        samples.iter().zip(names).for_each(|(samples, name)| samples.print(name));
        medians.push(samples.map(|samples| samples.ms(50)));
    }
    println!("\ntargets, with ten times the size");
    let [usual, large] = <[_; 2]>::try_from(medians).unwrap_or_default();
    let ratios = large.into_iter().zip(usual).map(|(large, usual)| large / usual);
    Ok(ratios.zip(names).fold(true, |met, (ratio, name)| met & print_target(name, ratio, 2.0, "x")))
}

/// Starts a super on a copy of the file. Returns the times until it is ready: at first, after stops and after kills.
fn start_super(state: &Path) -> Result<[Samples; 3]> {
    let dir = tempfile::tempdir()?;
    local::data_dir::create_data_dir(&dir.path().join("data"))?;
    std::fs::copy(state, dir.path().join("data").join(STATE_FILE))?;
    founder().save(&dir.path().join("node.key"))?;
    let [mut first, mut stopped, mut killed] = <[Samples; 3]>::default();
    let limit = "[history]\nmax_bytes = 1_000_000_000_000\n";
    let mut node = first.time(|| SuperProcess::alone(None, dir.path(), 10_000, limit))?;
    for (samples, signal) in [(&mut stopped, Signal::TERM), (&mut killed, Signal::KILL)] {
        for _ in 0..STARTS {
            node.process.signal(signal);
            node.process.wait_for_exit();
            samples.time(|| node.start_again(None).and_then(|()| wait_until_ready(&node)))?;
        }
    }
    Ok([first, stopped, killed])
}

/// The usual waits ask too rarely to measure a start.
fn wait_until_ready(node: &SuperProcess) -> Result<()> {
    let began = std::time::Instant::now();
    while node.json("/readyz").is_err() {
        ensure!(began.elapsed() < TIMEOUT, "the super is not ready: {}", node.process.last_lines());
        std::thread::sleep(Duration::from_millis(2));
    }
    Ok(())
}

/// Adds records up to this size, and opens them as a node does. A start also reads the records that are not yet
/// indexed, so some are added in between.
fn open_records(file: &Path, bytes: u64) -> Result<Samples> {
    let open = || -> Result<Records> {
        let mut records = Records::open(&Disk::large_file(file), GENESIS)?;
        records.shrink(None, None)?;
        Ok(records)
    };
    let add = |records: &Records, count: u64| -> Result<()> {
        let last = records.complete_to()?.0;
        (last + 1..=last + count)
            .try_for_each(|number| Ok(records.seal(&[batch(number)], KEEP_SIGNED_ROOTS).map(drop)?))
    };
    let (mut records, mut samples) = (open()?, Samples::default());
    while records.totals()?.bytes < bytes {
        add(&records, 10)?;
    }
    for _ in 0..STARTS {
        add(&records, (bytes >> 22).min(37))?;
        drop(records);
        records = samples.time(open)?;
    }
    Ok(samples)
}

pub(crate) fn batch(number: u64) -> SealedBatch {
    let (count, digest) = (BATCH_RECORDS, Digest([2; 32]));
    let first_sequence = (number - 1) * u64::from(count) + 1;
    let record = |sequence: u64| Record::new(NodeId([4; 32]), sequence.to_be_bytes().repeat(32), None);
    let attestation = Attestation {
        cluster: ClusterId { id: "bench".into(), genesis: GENESIS },
        batch: number,
        attempt: 0,
        set_version: 1,
        policy: digest,
        first_sequence,
        count,
        root: digest,
    };
    SealedBatch {
        log_index: LogIndex(number),
        previous: LogIndex(number - 1),
        ordered_ms: number,
        certificate: Certificate { attestation, signatures: Vec::new(), times: None },
        verdicts: vec![Verdict::Signed; count as usize],
        records: (first_sequence..).take(count as usize).map(record).map(Into::into).collect(),
    }
}
