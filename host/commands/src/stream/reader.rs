//! Reads the server-sent events of one response.

use std::time::Duration;

use serde_json::Value;

use crate::client::{Download, printable};
use crate::failure::Failure;

/// Largest event. A node's events are short lines.
const EVENT_BYTES: usize = 1 << 20;
/// Longest time without data on a stream. The node sends keep-alives more often.
const STREAM_TIMEOUT: Duration = Duration::from_secs(60);

/// A server-sent event.
#[derive(Debug, PartialEq)]
pub struct Event {
    pub id: String,
    pub kind: String,
    pub data: Value,
}

/// Reads events from a stream.
pub(crate) struct EventReader {
    body: Download,
    parser: Parser,
}

impl EventReader {
    pub(crate) fn new(body: Download) -> Self {
        Self { body, parser: Parser::default() }
    }

    /// The id after which another response continues this one; `None` if the node has sent none.
    pub(super) fn into_position(self) -> Option<String> {
        self.parser.position
    }

    /// The next event; `None` at the end of the stream.
    pub(crate) async fn next_event(&mut self) -> Result<Option<Event>, Failure> {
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
    /// The last id. A node also sends ids without an event.
    position: Option<String>,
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

            if !event.id.is_empty() {
                self.position = Some(event.id.clone());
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
    use serde_json::json;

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
            assert_eq!(parser.position.as_deref(), Some("7-1"));
        }
    }

    #[test]
    fn an_event_that_is_too_long_is_an_error() {
        let mut parser = Parser::default();
        parser.push(&vec![b'x'; EVENT_BYTES + 1]);
        assert!(parser.event().is_err());
    }
}
