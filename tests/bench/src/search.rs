//! Measures searches in a store of records, and in one with ten times as many. The files are in the system's cache.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};
use clap::Args;
use kernel::base::random::Random;
use kernel::records::filter::RecordFilter;
use kernel::records::record::Record;
use kernel::records::sealed_batch::SealedBatch;
use kernel::{Digest, NodeId};
use store::{Disk, KEEP_SIGNED_ROOTS, Records, Seek};

use crate::figures::{Samples, print_target};
use crate::process::peak_mib;
use crate::start::{BATCH_RECORDS, GENESIS, batch};

const AUTHORS: u64 = 1_000;
const QUERIES: usize = 200;
const PAGE: usize = 20;
const FIGURES: [&str; 6] = [
    "a file by its digest, ms",
    "the newest page of an author, ms",
    "an author in a period, ms",
    "a period, ms",
    "an author without records, ms",
    "peak memory of opening and searching, MiB",
];

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// The usual number of records.
    #[arg(long, default_value_t = 100_000)]
    count: u64,
    /// Searches this file and prints the figures. A process of its own has no memory left over from writing it.
    #[arg(long, hide = true)]
    file: Option<PathBuf>,
}

/// Runs the benchmark. Returns whether the targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    if let Some(file) = &options.file {
        println!("{}", serde_json::to_string(&measure(file)?)?);
        return Ok(true);
    }
    let folder = tempfile::tempdir()?;
    let file = folder.path().join(local::files::RECORDS_FILE);
    let mut figures: Vec<Vec<f64>> = Vec::new();
    for count in [options.count, 10 * options.count] {
        fill(&file, count)?;
        let output = Command::new(std::env::current_exe()?).args(["search", "--file"]).arg(&file).output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        figures.push(serde_json::from_slice(
            output.stdout.trim_ascii().rsplit(|byte| *byte == b'\n').next().unwrap_or_default(),
        )?);
    }
    let [usual, large] = <[_; 2]>::try_from(figures).unwrap_or_default();
    let rows: Vec<_> = FIGURES.into_iter().zip(usual.into_iter().zip(large)).collect();
    println!("\n{:<48} {:>9} {:>9}", "medians, by number of records", options.count, 10 * options.count);
    rows.iter().for_each(|(name, (usual, large))| println!("  {name:<46} {usual:>9.3} {large:>9.3}"));
    println!("\ntargets, with ten times the records");
    Ok(rows.into_iter().fold(true, |met, (name, (usual, large))| {
        let (name, unit) = name.rsplit_once(", ").unwrap_or_default();
        met & print_target(name, large / usual, if unit == "ms" { 2.0 } else { 1.25 }, "x")
    }))
}

fn author(number: u64) -> NodeId {
    NodeId(Digest::of(&number.to_be_bytes()).0)
}

fn body(sequence: u64) -> Vec<u8> {
    format!("{sequence:0100}").into_bytes()
}

/// Adds batches until the file has this number of records. A batch's `ordered_ms` is its number.
fn fill(file: &Path, count: u64) -> Result<()> {
    let records = Records::open(&Disk::large_file(file), GENESIS)?;
    let record = |sequence: u64| Record::new(author(sequence % AUTHORS), [b"{}\n", &*body(sequence)].concat(), None);
    for number in records.complete_to()?.0 + 1..=count.div_ceil(BATCH_RECORDS.into()) {
        let batch = batch(number);
        let batch = SealedBatch { records: batch.sequences().map(record).map(Into::into).collect(), ..batch };
        records.seal(&[batch], KEEP_SIGNED_ROOTS)?;
    }
    Ok(())
}

/// Returns the [`FIGURES`].
fn measure(file: &Path) -> Result<Vec<f64>> {
    let records = Records::open(&Disk::large_file(file), GENESIS)?;
    let (totals, mut random) = (records.totals()?, Random::new(1));
    let mut samples = <[Samples; 5]>::default();
    for _ in 0..QUERIES {
        let (all, from_ms) = (RecordFilter::default(), 1 + random.below(totals.batches.saturating_sub(20).max(1)));
        let period = RecordFilter { from_ms: Some(from_ms), to_ms: Some(from_ms + 20), ..all };
        let someone = Some(author(random.below(AUTHORS)));
        let filters = [
            RecordFilter { body: Some(Digest::of(&body(1 + random.below(totals.records)))), ..all },
            RecordFilter { author: someone, ..all },
            RecordFilter { author: someone, ..period },
            period,
            RecordFilter { author: Some(author(AUTHORS + random.below(AUTHORS))), ..all },
        ];
        for ((filter, samples), must_find) in filters.iter().zip(&mut samples).zip([true, true, true, true, false]) {
            let found = samples.time(|| newest_page(&records, filter))?;
            ensure!((found > 0) == must_find, "{found} records for {filter:?}");
        }
    }
    Ok(samples.iter().map(|samples| samples.ms(50)).chain([peak_mib(std::process::id())?]).collect())
}

fn newest_page(records: &Records, filter: &RecordFilter) -> Result<usize> {
    let mut found = 0;
    records.search(filter, Seek::Before(u64::MAX), &mut |_, _| {
        found += 1;
        if found < PAGE { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(found)
}
