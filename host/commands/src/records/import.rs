//! `record import`: sends the records of an export to a node, which checks and stores them.

use std::collections::BTreeMap;
use std::io::BufReader;
use std::path::PathBuf;

use api::view::{ImportedRecords, RecordView};
use clap::Args;
use config::input;
use kernel::LogIndex;
use kernel::records::record_set::RecordSet;
use kernel::records::sealed_batch::SealedBatch;
use rest::watch::RecordPosition;
use serde::Deserialize;
use wire::records::{RecordWithProof, write_import};

use super::saved::rebuild;
use crate::client::{ApiClient, decode, printable};
use crate::failure::Failure;
use crate::files::{TextStream, read_failure};
use crate::options::connection::ConnectionOptions;
use crate::text::pluralize;

/// Maximum size of a line. The largest record needs about 130 KB with its certificate.
const LINE_BYTES: u64 = 1 << 20;
/// Maximum size of a request with more than one batch.
const REQUEST_BYTES: usize = 2 << 20;
const HINT: &str = "use the unchanged output of `pingward record watch --after 0 --once --output json`";

/// Store the records of an export on a validator or follower
///
/// FILE is the output of `pingward record watch --output json` from any node, also from before a restore. The node checks
/// each certificate, and stores the records that it lacks. The other nodes copy them from a validator, so import them
/// there. Running the command again is safe.
///
/// --config and --api select that validator or follower, not a super. The command needs the rights of its operator.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward record watch --after 0 --once --output json --api http://10.0.0.7:8080 > records.jsonl
  pingward record import records.jsonl --config validator-1/node.toml")]
pub struct Import {
    /// The export: one record on each line
    #[arg(value_name = "FILE")]
    file: PathBuf,
    #[command(flatten)]
    connection: ConnectionOptions,
}

/// A line of an export.
#[derive(Deserialize)]
struct Line {
    place: String,
    record: RecordView,
}

impl Import {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let api = self.connection.node_operator_api()?;
        let mut upload = Upload { api: &api, waiting: Vec::new(), bytes: 0, total: ImportedRecords::default() };
        let read = self.read_into(&mut upload).await;
        // The batches before a damaged line are as good as any.
        upload.send().await?;
        if read.is_ok() || upload.total != ImportedRecords::default() {
            self.connection.output.show(&api::view::to_json(&upload.total), summary)?;
        }
        read
    }

    async fn read_into(&self, upload: &mut Upload<'_>) -> Result<(), Failure> {
        let name = self.file.display().to_string();
        let unreadable = |error| read_failure(&error, "the export", HINT).at(name.clone());
        let mut text = BufReader::new(TextStream::open(&self.file, u64::MAX).map_err(unreadable)?);
        let mut batches = Batches::default();
        for number in 1_u64.. {
            let line = input::read_line(&mut text, LINE_BYTES).map_err(unreadable)?;
            if line.is_empty() {
                break;
            }
            if line.trim().is_empty() {
                continue;
            }
            let invalid = |why: String| Failure::new(printable(&why), HINT).at(format!("{name}, line {number}"));
            if let Some(batch) = batches.add(parse_line(&line).map_err(invalid)?) {
                upload.add(batch).await?;
            }
        }
        batches.finish().map_err(|failure| failure.at(name))
    }
}

fn parse_line(text: &str) -> Result<RecordWithProof, String> {
    let line: Line = serde_json::from_str(text).map_err(|error| format!("this is not a line of an export: {error}"))?;
    let place: RecordPosition = line.place.parse().map_err(|()| format!("`{}` is not a place", line.place))?;
    rebuild(&line.record, place.sealed_at).map_err(|why| format!("the record is invalid: {why}"))
}

/// Joins the records of an export into batches, which are what nodes store.
#[derive(Default)]
struct Batches {
    /// The records of the batch that is being read, by index.
    open: BTreeMap<u32, RecordWithProof>,
    read: RecordSet,
    joined: RecordSet,
}

impl Batches {
    /// Returns the record's batch if that is now whole.
    fn add(&mut self, record: RecordWithProof) -> Option<SealedBatch> {
        let (certificate, ordered_ms, log_index) = (record.proof.certificate.clone(), record.ordered_ms, record.at);
        let signed = &certificate.attestation;
        self.read.insert(signed.cluster.genesis, record.proof.sequence()..=record.proof.sequence());
        if self.open.values().next().is_some_and(|first| first.proof.certificate.attestation != *signed) {
            self.open.clear();
        }
        self.open.insert(record.proof.index, record);
        if self.open.len() < signed.count as usize {
            return None;
        }
        let whole = std::mem::take(&mut self.open).into_values();
        let (verdicts, records) = whole.map(|sealed| (sealed.proof.verdict, sealed.record)).unzip();
        // The node finds the previous seal.
        let batch = SealedBatch { log_index, previous: LogIndex(0), ordered_ms, certificate, verdicts, records };
        self.joined.insert(batch.genesis(), batch.sequences());
        Some(batch)
    }

    fn finish(self) -> Result<(), Failure> {
        if self.read.is_empty() {
            return Err(Failure::new("the file has no records", HINT));
        }
        let left_out = self.read.without(&self.joined).len();
        if left_out > 0 {
            let count = pluralize(&left_out, "record is", "records are");
            return Err(Failure::new(
                format!("{count} not imported, because the file lacks others of the same batch"),
                "export them without --author; if the export has several parts, join them in their order",
            ));
        }
        Ok(())
    }
}

/// Collects batches into requests.
struct Upload<'a> {
    api: &'a ApiClient,
    waiting: Vec<SealedBatch>,
    bytes: usize,
    total: ImportedRecords,
}

impl Upload<'_> {
    async fn add(&mut self, batch: SealedBatch) -> Result<(), Failure> {
        let bytes = write_import(std::slice::from_ref(&batch)).len();
        if self.bytes + bytes > REQUEST_BYTES {
            self.send().await?;
        }
        self.bytes += bytes;
        self.waiting.push(batch);
        Ok(())
    }

    async fn send(&mut self) -> Result<(), Failure> {
        let batches = std::mem::take(&mut self.waiting);
        self.bytes = 0;
        if !batches.is_empty() {
            let part: ImportedRecords =
                decode(&self.api.post_bytes("/v1/records/import", write_import(&batches)).await?)?;
            self.total.imported += part.imported;
            self.total.already_stored += part.already_stored;
            self.total.beyond_limits += part.beyond_limits;
        }
        Ok(())
    }
}

fn summary(total: &ImportedRecords) -> String {
    let mut text = format!("imported {}", pluralize(&total.imported, "record", "records"));
    if total.already_stored > 0 {
        text.push_str(&format!("; the node had {} already", total.already_stored));
    }
    if total.beyond_limits > 0 {
        let count = pluralize(&total.beyond_limits, "record is", "records are");
        text.push_str(&format!("; {count} beyond its records.keep_bytes or records.keep_days"));
    }
    text + "\n"
}
