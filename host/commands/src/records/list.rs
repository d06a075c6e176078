//! `record list`: shows a page of sealed records, or searches them.

use std::path::PathBuf;

use api::op;
use api::records::{MissingRecords, RecordsPage};
use clap::Args;
use kernel::{Digest, NodeId};
use serde::Deserialize;

use super::reader::ReaderOptions;
use super::record::{body_of, reason_of};
use super::submit::{LONG_FILE_HINT, read_body};
use crate::client::{decode, pages, query_parameters};
use crate::failure::Failure;
use crate::options::output::Format;
use crate::options::pages::{Listing, PageOptions};
use crate::options::source::ReadOptions;
use crate::options::values::{public_key, time_text};
use crate::text::{Columns, NONE, field, note, short, time};

/// List sealed records: all, or those of an author, a period or a file
///
/// The list includes records from before a restore of the cluster. For a search, a follower or validator also asks the
/// validators if it lacks records.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward record list --api http://127.0.0.1:8081
  pingward record list --output json
  pingward record list --author 8a88e3dd… --from 2026-01-31T12:00:00Z
  pingward record list --file release.sha256")]
pub struct List {
    /// Show only records of this author: a key of 64 hex digits; the default is that of --key
    #[arg(long, value_name = "KEY", value_parser = public_key)]
    author: Option<NodeId>,
    /// Show only records that were ordered at this time or later: a date in UTC, or a time as in RFC 3339
    #[arg(long, value_name = "TIME", value_parser = time_text)]
    from: Option<String>,
    /// Show only records that were ordered before this time; a date includes the whole day
    #[arg(long, value_name = "TIME", value_parser = time_text)]
    to: Option<String>,
    /// Show only signed records whose body is the content of this file; only its SHA-256 is sent
    #[arg(long, value_name = "FILE|-")]
    file: Option<PathBuf>,
    /// Show only records of one incarnation of the cluster: `id#genesis`, or the genesis alone
    #[arg(long, value_name = "GENESIS")]
    cluster: Option<String>,
    #[command(flatten)]
    reader: ReaderOptions,
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
}

/// What a node says about the records that it could not search.
#[derive(Deserialize)]
struct Gaps {
    complete: Option<bool>,
    missing: Option<MissingRecords>,
}

impl List {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let body = self.file.as_deref().map(|file| read_body(file, LONG_FILE_HINT)).transpose()?;
        let author = self.author.or(self.reader.signer()?.map(|signer| signer.id()));
        let query = query_parameters(&[
            ("author", &author.map(|author| author.to_string())),
            ("from", &self.from),
            ("to", &self.to),
            ("body", &body.map(|body| Digest::of(&body).to_string())),
            ("cluster", &self.cluster),
        ]);

        let api = self.source.with_level(self.source.connection.node_api()?);
        let reading = self.reader.client(&api)?;
        let listing =
            Listing::new(pages::List::new(&reading, op::Records, "records").with(&query), self.source.output());

        let none = |is_complete| match (query.is_empty(), is_complete) {
            (true, _) => "no sealed records",
            (false, true) => "no sealed record matches",
            (false, false) => "no match among the records that could be searched",
        };
        let text = |page: &RecordsPage| table(page).text(none(page.complete != Some(false)));
        let shown = self.page.show(listing, text).await.map_err(|failure| self.reader.explain(failure))?;
        let Gaps { complete, missing } = decode(&shown.fields.into())?;

        // A script must not take this for proof that no such record exists.
        if !query.is_empty() && shown.count == 0 && missing == Some(MissingRecords::Unreachable) {
            let hint = "retry later, or ask a validator; `pingward validators list` shows which ones have all records";
            return Err(
                Failure::new("a matching record may exist, but some records cannot be reached", hint).at(api.address())
            );
        }

        if self.source.output().output == Format::Table {
            if missing == Some(MissingRecords::Deleted) {
                note("records that the cluster has deleted or given up are left out; an earlier export may have them");
            } else if complete == Some(false) {
                note("records may be missing here, because this node does not have all; a validator may have more");
            }
        }
        Ok(())
    }
}

fn table(page: &RecordsPage) -> Columns {
    let headings = ["sequence", "digest", "author", "state", "bytes", "ordered", "reason"];
    let mut columns = Columns::new(&headings);
    for record in &page.records {
        columns.row([
            field(&record.sequence),
            field(&record.digest),
            short(&record.author),
            field(&record.state),
            body_of(record).map_or_else(|| NONE.into(), |body| body.len().to_string()),
            time(record.ordered_ms),
            reason_of(record.certificate.as_ref()).to_owned(),
        ]);
    }
    columns
}
