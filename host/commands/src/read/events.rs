//! `pingward events`: shows a node's events, and reads streams of server-sent events.

mod sentences;

use std::time::Duration;

use api::events::EventKind;
use clap::Args;
use clap::builder::PossibleValuesParser;
use futures_util::future::BoxFuture;
use rest::bus::STORED_EVENTS;
use sentences::line;
pub use sentences::{author, change_text};
use serde_json::{Value, json};

use crate::block_on;
use crate::client::{Download, printable};
use crate::failure::Failure;
use crate::options::connection::ConnectionOptions;
use crate::options::output::Format;
use crate::options::pages::note_shortened;
use crate::text::{note, print};

/// Largest event. A node's events are short lines.
const EVENT_BYTES: usize = 1 << 20;
/// Longest time without data on a stream. The node sends keep-alives more often.
const STREAM_TIMEOUT: Duration = Duration::from_secs(60);

/// Number of past events in a terminal, and before new ones.
const RECENT: usize = 20;

/// Show recent events, and with --follow also new ones
///
/// Events report rounds, changes of standing, bans, claims, records, policies, leaders and operators' changes. A
/// follower's events show only its own results. With --output json, each event is one line of JSON.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward events
  pingward events --kinds ban,change --limit 5
  pingward events --follow --output json | jq .")]
pub struct Watch {
    /// Continue with new events until Ctrl-C
    #[arg(long, short)]
    follow: bool,
    /// Start with the last N events of the chosen kinds; without it, JSON and pipes get all that the node has, and a
    /// terminal or --follow 20
    #[arg(long, alias = "last", value_name = "N")]
    limit: Option<u16>,
    /// Show only these kinds of events, separated by commas
    #[arg(long, value_name = "KIND,...", value_delimiter = ',', value_parser = kind_names())]
    kinds: Vec<String>,
    #[command(flatten)]
    source: ConnectionOptions,
}

impl Watch {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        let api = self.source.node_api()?;
        let output = self.source.output;
        let asked = self.limit.map(usize::from);
        let limit = if self.follow { asked.or(Some(RECENT)) } else { output.limit(asked, RECENT) };

        // A table reads all events, to say how many there are.
        let is_counting = !self.follow && output.output == Format::Table;
        let recent = limit.filter(|_| !is_counting).unwrap_or(STORED_EVENTS);
        let mut route = format!("/v1/events?recent={recent}&follow={}", self.follow);
        if !self.kinds.is_empty() {
            route.push_str("&kinds=");
            route.push_str(&self.kinds.join(","));
        }

        let mut reader = EventReader::new(api.stream(&route).await?);
        let mut is_empty = true;
        let mut lines = Vec::new();
        while let Some(event) = reader.next_event().await? {
            is_empty = false;
            let text = match self.source.output.output {
                Format::Json => format!("{}\n", json!({ "id": event.id, "event": event.kind, "data": event.data })),
                Format::Table => line(&event.kind, &event.data),
            };
            if is_counting { lines.push(text) } else { print(&text)? }
        }

        let left_out = lines.len().saturating_sub(limit.unwrap_or(usize::MAX));
        lines.iter().skip(left_out).try_for_each(|line| print(line))?;
        if left_out > 0 {
            note_shortened(lines.len() - left_out, &lines.len());
        }

        if self.follow {
            return Err(Failure::new(
                "the node closed the stream",
                "the node is stopping: restart it, then run this command again",
            )
            .at(api.address()));
        }
        if is_empty && self.source.output.output == Format::Table {
            note("no events since the node started");
        }
        Ok(())
    }
}

fn kind_names() -> PossibleValuesParser {
    PossibleValuesParser::new(EventKind::ALL.map(EventKind::name))
}

/// A server-sent event.
#[derive(Debug, PartialEq)]
pub struct Event {
    pub id: String,
    pub kind: String,
    pub data: Value,
}

/// Reads events from a stream.
pub struct EventReader {
    body: Download,
    parser: Parser,
}

impl EventReader {
    pub fn new(body: Download) -> Self {
        Self { body, parser: Parser::default() }
    }

    /// The next event; `None` at the end of the stream. Dropping the future loses no event.
    pub fn next_event(&mut self) -> BoxFuture<'_, Result<Option<Event>, Failure>> {
        Box::pin(self.read_event())
    }

    async fn read_event(&mut self) -> Result<Option<Event>, Failure> {
        loop {
            if let Some(event) = self.parser.event()? {
                return Ok(Some(event));
            }

            let chunk = tokio::time::timeout(STREAM_TIMEOUT, self.body.next_chunk()).await.map_err(|_| {
                Failure::new(
                    format!("no data for {} s", STREAM_TIMEOUT.as_secs()),
                    "the node or the network may be down; retry",
                )
            })?;
            match chunk? {
                Some(bytes) => self.parser.push(&bytes),
                None if self.parser.bytes.is_empty() => return Ok(None),
                None => {
                    return Err(Failure::new(
                        "the answer is incomplete: it ends within an event",
                        "the node may have stopped; retry",
                    ));
                }
            }
        }
    }
}

/// Parses server-sent events from chunks of any size.
#[derive(Default)]
struct Parser {
    bytes: Vec<u8>,
}

impl Parser {
    fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// The next complete event, if there is one. Comments (keep-alives) are skipped.
    fn event(&mut self) -> Result<Option<Event>, Failure> {
        while let Some(end) = self.bytes.windows(2).position(|pair| pair == b"\n\n") {
            let block: Vec<u8> = self.bytes.drain(..end + 2).collect();
            let mut event = Event { id: String::new(), kind: String::new(), data: Value::Null };
            for line in String::from_utf8_lossy(&block).lines() {
                let (name, value) = line.split_once(':').unwrap_or((line, ""));
                let value = value.strip_prefix(' ').unwrap_or(value);
                match name {
                    "id" => event.id = printable(value),
                    "event" => event.kind = printable(value),
                    "data" => event.data = serde_json::from_str(value).unwrap_or_else(|_| printable(value).into()),
                    _ => {}
                }
            }

            if !event.kind.is_empty() {
                return Ok(Some(event));
            }
        }

        if self.bytes.len() > EVENT_BYTES {
            return Err(Failure::new("an event is too long", "check the address: the API is the node's `listen.rest`"));
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_parsed_from_chunks_of_any_size() {
        let text = ": alive\n\nid: 7-1\nevent: round\ndata: {\"round\":1}\n\nevent: x\ndata: no json\n\n";
        for size in [1, 3, 7, text.len()] {
            let mut parser = Parser::default();
            let mut events = Vec::new();
            for piece in text.as_bytes().chunks(size) {
                parser.push(piece);
                while let Some(event) = parser.event().unwrap() {
                    events.push(event);
                }
            }

            assert_eq!(events.len(), 2);
            assert_eq!(events[0], Event { id: "7-1".into(), kind: "round".into(), data: json!({ "round": 1 }) });
            assert_eq!(events[1].data, json!("no json"));
        }
    }

    #[test]
    fn an_event_that_is_too_long_is_an_error() {
        let mut parser = Parser::default();
        parser.push(&vec![b'x'; EVENT_BYTES + 1]);
        assert!(parser.event().is_err());
    }
}
