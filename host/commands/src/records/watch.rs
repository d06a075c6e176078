//! `record watch`: prints records as they are sealed, or exports the existing ones.

use api::events::RecordsLaggedEvent;
use api::kinds::LAGGED;
use api::kinds::RecordState;
use api::op;
use api::operation::Read;
use api::records::RecordView;
use clap::Args;
use kernel::IdPrefix;
use kernel::base::plain;
use rest::paging::START;
use serde_json::{Value, json};

use super::record::{body_of, reason_of, without_body};
use crate::client::{ApiClient, decode, printable, query_parameters};
use crate::failure::Failure;
use crate::options::connection::ConnectionOptions;
use crate::options::output::Format;
use crate::stream::{Event, EventReader, LiveStream};
use crate::text::{field, note, pluralize, print_part, time};

/// Continuing after the last line could skip a gap, or append to half a line.
const RETRY_HINT: &str = "export again with the same --after, and replace this output";
/// A node names each cause once.
const MAX_FAULTS: usize = 8;

/// Show records as they are sealed, until Ctrl-C
///
/// With --output json, each line has a record with its certificate, which `pingward verify` can check, and its `place`
/// in the order in which records were sealed. To continue later, pass the last `place` to --after. `pingward record import`
/// reads such lines.
///
/// Without --once, the command reconnects after a lost connection, and continues after the last record. With several
/// --api, the next node is used when one fails.
///
/// With --once, exit code 0 means that the output has every record that was sealed when the command began.
/// Records that were deleted by storage limits or given up are named, and do not count.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward record watch --api http://127.0.0.1:8081
  pingward record watch --once --output json > all.new && mv all.new all.jsonl
  pingward record watch --author 8a88e3dd…")]
pub struct Watch {
    /// Start after this sequence number, or `place` of --output json; 0 starts with the oldest record that the node stores
    #[arg(long, value_name = "PLACE")]
    after: Option<String>,
    /// Show only records of this author: its key, or at least 8 digits of it
    #[arg(long, value_name = "KEY", value_parser = author)]
    author: Option<IdPrefix>,
    /// Exit after the existing records; without --after, these are all that the node stores
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    source: ConnectionOptions,
}

impl Watch {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let mut printer = Printer {
            watch: &self,
            place: self.after.clone().or_else(|| self.once.then(|| START.into())),
            printed: 0,
            lacks_bodies: false,
            faults: Vec::new(),
        };
        if self.once {
            return printer.export(&self.source.node_api()?).await;
        }

        let stream = LiveStream::new(self.source.node_apis()?, printer.call());
        Err(stream.follow(|event| printer.print_event(event)).await)
    }
}

/// Prints the records of a node, and remembers how far it got.
struct Printer<'a> {
    watch: &'a Watch,
    /// All records up to this place are printed, or are not wanted.
    place: Option<String>,
    printed: u64,
    lacks_bodies: bool,
    /// Why the output is not known to be whole.
    faults: Vec<String>,
}

impl Printer<'_> {
    async fn export(mut self, api: &ApiClient) -> Result<(), Failure> {
        let body = api.stored_events(self.call(), None).await?;
        if !body.has_end_mark() {
            self.faults
                .push("a proxy drops the header Pingward-End-Mark, so nothing shows that the answer is whole".into());
        }
        let result = self.print_all(EventReader::new(body)).await;

        if self.lacks_bodies {
            self.faults.push("this node is a super, which lacks the bodies of sealed records".into());
        }
        let hint = if self.faults.is_empty() {
            format!("check the node's log and the output's disk or pipe; then {RETRY_HINT}")
        } else {
            format!("choose the validator that stores most in `pingward validators list`; then {RETRY_HINT}")
        };

        // This includes a closed pipe, which is no failure for other commands.
        if let Err(failure) = result {
            self.faults.push(format!("records after place {} are missing: {}", field(&self.place), failure.message));
        }
        if self.faults.is_empty() {
            return Ok(());
        }

        let count = pluralize(&self.printed, "record", "records");
        let message = format!("the export of {count} is incomplete: {}", self.faults.join("; "));
        Err(Failure::new(message, hint).at(api.address()).with("records", self.printed))
    }

    fn call(&self) -> Read<String> {
        // The node selects by complete keys only.
        let author = self.watch.author.as_ref().map(IdPrefix::digits).filter(|digits| digits.len() == 64);
        let query = query_parameters(&[("after", &self.place), ("author", &author.map(Into::into))]);
        op::WatchRecords.with(&query)
    }

    async fn print_all(&mut self, mut events: EventReader) -> Result<(), Failure> {
        while let Some(event) = events.next_event().await? {
            self.print_event(event)?;
        }
        Ok(())
    }

    fn print_event(&mut self, Event { id, kind, data }: Event) -> Result<(), Failure> {
        if kind == LAGGED {
            self.report(decode(&data)?);
        } else if kind == "record" {
            self.print_record(&id, &data)?;
            self.place = Some(id);
        }
        Ok(())
    }

    fn report(&mut self, event: RecordsLaggedEvent) {
        let is_fault = event.incomplete || event.ends_at.is_some();
        let text = printable(&match event.ends_at {
            Some(end) => {
                format!("--after is beyond the last record, at {end}: it is not sealed yet, or this node is behind")
            }
            None => field(&event.hint),
        });

        if self.watch.once && is_fault && self.faults.len() < MAX_FAULTS {
            self.faults.push(text);
        } else {
            note(&format!("note: {text}"));
        }
    }

    fn print_record(&mut self, place: &str, data: &Value) -> Result<(), Failure> {
        let record: RecordView = decode(data)?;
        if self.watch.author.as_ref().is_some_and(|author| !record.author.starts_with(author.digits())) {
            return Ok(());
        }

        match self.watch.source.output.output {
            Format::Json => {
                self.lacks_bodies |= record.state == RecordState::Signed && record.body.is_none();
                print_part(&format!("{}\n", json!({ "place": place, "record": data })))?;
            }
            Format::Table => print_part(&record_line(&record))?,
        }
        self.printed += 1;
        Ok(())
    }
}

fn author(text: &str) -> Result<IdPrefix, String> {
    IdPrefix::parse(text).ok_or_else(|| format!("use the key, or at least {} digits of it", IdPrefix::MIN_DIGITS))
}

/// A sealed record as a line of text.
fn record_line(record: &RecordView) -> String {
    let reason = reason_of(record.certificate.as_ref());
    let description = match body_of(record) {
        _ if !reason.is_empty() => plain::line(reason).into_owned(),
        Some(body) => match std::str::from_utf8(&body) {
            Ok(text) if text.len() <= 80 => plain::line(text).into_owned(),
            Ok(_) | Err(_) => pluralize(&body.len(), "byte", "bytes"),
        },
        None => without_body(record).into(),
    };

    let digest = field(&record.digest);
    let author = crate::text::short(&record.author);
    let state = field(&record.state);
    format!(
        "{}  {:>8}  {digest}  {author}  {state:7}  {description}\n",
        time(record.ordered_ms),
        field(&record.sequence)
    )
}
