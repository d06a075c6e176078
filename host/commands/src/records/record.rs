//! Commands for users' records: get them, retry batches, and accept a loss.

use api::change::{Changed, Reason};
use api::envelope::from_base64;
use api::kinds::RecordState;
use api::op;
use api::operation::Call;
use api::records::{CertificateView, RecordView, RetryBody};
use api::typed::Typed;
use clap::{Args, Subcommand};

use super::import::Import;
use super::list::List;
use super::reader::ReaderOptions;
use super::saved::with_body;
use super::submit::Submit;
use super::watch::Watch;
use crate::block_on;
use crate::client::decode;
use crate::failure::Failure;
use crate::options::connection::ConnectionOptions;
use crate::options::resolve;
use crate::options::values::{optional_reason, reason};
use crate::text::{field, pairs, pluralize, print_bytes, time};

/// Submit, get and list records, which the validators sign
#[derive(Debug, Subcommand)]
pub enum RecordCommand {
    Submit(Submit),
    Get(Get),
    List(List),
    Watch(Watch),
    Import(Import),
    Retry(Retry),
    AcceptLoss(AcceptLoss),
}

impl RecordCommand {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        match self {
            Self::Submit(submit) => submit.run().await,
            Self::Get(get) => get.run().await,
            Self::List(list) => list.run().await,
            Self::Watch(watch) => watch.run().await,
            Self::Import(import) => import.run().await,
            Self::Retry(retry) => retry.run().await,
            Self::AcceptLoss(accept) => accept.run().await,
        }
    }
}

/// The decoded body of a record; `None` if the answer has none.
pub(super) fn body_of(record: &RecordView) -> Option<Vec<u8>> {
    record.body.as_deref().and_then(from_base64)
}

/// Why an answer has no body.
pub(super) fn without_body(record: &RecordView) -> &'static str {
    if record.state == RecordState::Refused {
        "not stored, because the record was refused"
    } else {
        "not stored by this node"
    }
}

/// Why a record was refused; empty if it was signed.
pub(super) fn reason_of(certificate: Option<&CertificateView>) -> &str {
    certificate.map_or("", |certificate| &certificate.reason)
}

/// The validators also sign a refusal, but a reader takes "signed" for an acceptance.
pub(super) fn signers_label(state: &Typed<RecordState>) -> &'static str {
    if *state == RecordState::Refused { "refused by" } else { "signed by" }
}

pub(super) fn signers(certificate: &CertificateView) -> String {
    pluralize(&certificate.signatures.len(), "validator", "validators")
}

/// Get a record and its certificate from any node
///
/// The body is checked against the digest. `pingward verify` also checks the signatures.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward record get sha256:8a88e3dd…
  pingward record get 8a88e3dd… --output json > record.new && mv record.new record.json
  pingward record get 8a88e3dd… --body > data.new && mv data.new data")]
pub struct Get {
    /// `sha256:` and 64 hex digits, or at least 8 of the digits
    #[arg(value_name = "DIGEST")]
    digest: String,
    /// Write only the body to standard output
    #[arg(long)]
    body: bool,
    #[command(flatten)]
    reader: ReaderOptions,
    #[command(flatten)]
    source: ConnectionOptions,
}

impl Get {
    async fn run(self) -> Result<(), Failure> {
        let api = self.source.node_api()?;
        let asked = resolve::record(&self.digest)?;
        let answer = self.reader.get(&api, Call::by_text::<op::Record>(&asked)).await?;

        let record: RecordView = decode(&answer)?;
        check_digest(&record, &asked).map_err(|why| {
            let message = format!("the node has sent a wrong record: {why}");
            Failure::new(message, "ask another node, and tell the operator of this one").at(api.address())
        })?;
        if !self.body {
            return self.source.output.show(&answer, record_text);
        }

        let body = body_of(&record).ok_or_else(|| {
            let hint = match record.state.known() {
                Some(RecordState::Refused) => "only validators have it, for an hour after the refusal",
                _ => "ask a follower or a validator",
            };
            Failure::new(format!("the body is {}", without_body(&record)), hint)
        })?;
        print_bytes(&body)
    }
}

/// Checks that a record is the one with this digest, or with these first digits of it.
fn check_digest(record: &RecordView, asked: &str) -> Result<(), String> {
    let digits = |digest: &str| digest.trim_start_matches("sha256:").to_owned();
    if !digits(&record.digest).starts_with(&digits(asked)) {
        return Err("it has another digest".into());
    }
    if record.body.is_some() { with_body(record).map(drop) } else { Ok(()) }
}

fn record_text(record: &RecordView) -> String {
    let mut rows = vec![
        ("digest", field(&record.digest)),
        ("author", field(&record.author)),
        ("sequence", field(&record.sequence)),
        ("state", field(&record.state)),
        ("ordered", time(record.ordered_ms)),
    ];
    rows.extend(record.batch.map(|batch| ("batch", batch.to_string())));
    rows.extend(record.unsealed_reason.clone().map(|reason| ("not sealed", reason)));

    if let Some(certificate) = &record.certificate {
        let reason = reason_of(Some(certificate));
        if !reason.is_empty() {
            rows.push(("reason", reason.to_owned()));
        }
        rows.push(("batch", field(&certificate.batch)));
        rows.push((signers_label(&record.state), signers(certificate)));
        rows.push(("policy", field(&certificate.policy)));
    }

    match body_of(record) {
        Some(body) => match std::str::from_utf8(&body) {
            Ok(text) if text.len() <= 200 => rows.push(("body", text.into())),
            Ok(_) | Err(_) => {
                rows.push(("body", format!("{}; show them with --body", pluralize(&body.len(), "byte", "bytes"))))
            }
        },
        None => rows.push(("body", without_body(record).into())),
    }

    pairs(&rows)
}

/// Retry batches that no quorum has signed, under the active signing policy
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward records retry --all --reason 'the policy trapped on two validators'")]
pub struct Retry {
    /// The batch's number, which `pingward validators list` shows
    #[arg(value_name = "BATCH", required_unless_present = "all")]
    batch: Option<u64>,
    /// Retry every batch that is not sealed
    #[arg(long, conflicts_with = "batch")]
    all: bool,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_name = "TEXT", default_value = "", value_parser = optional_reason)]
    reason: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Retry {
    async fn run(self) -> Result<(), Failure> {
        let body = RetryBody { batch: self.batch, all: self.all, reason: self.reason };
        let answer = self.connection.operator_api()?.send(op::RetryRecords, &body).await?;
        self.connection.output.show(&answer, |retried: &Changed| match self.batch {
            Some(batch) => format!("retrying batch {batch}\n"),
            None if retried.changed == 0 => "all batches are sealed; nothing to retry\n".into(),
            None => format!("retrying {}\n", pluralize(&retried.changed, "batch", "batches")),
        })
    }
}

/// Give up the sealed records that no validator stores
///
/// The alert `records_few_copies` then ends, and nodes stop looking for these records. `pingward validators list` shows
/// how many they are. They can still be imported if a copy is found later.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward record accept-loss --reason 'all disks failed, and there is no export'")]
pub struct AcceptLoss {
    /// Reason for the change log; anybody can read it
    #[arg(long, value_name = "TEXT", value_parser = reason)]
    reason: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl AcceptLoss {
    async fn run(self) -> Result<(), Failure> {
        let body = Reason { reason: self.reason };
        let answer = self.connection.operator_api()?.send(op::AcceptLoss, &body).await?;
        self.connection.output.show(&answer, |accepted: &Changed| match accepted.changed {
            0 => "no record is lost; nothing to accept\n".into(),
            count => format!("accepted the loss of {}\n", pluralize(&count, "record", "records")),
        })
    }
}
