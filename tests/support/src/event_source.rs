//! Reads server-sent events as a browser's `EventSource` does: see section 9.2 of the HTML standard.

/// What a browser remembers of an event source between two connections.
#[derive(Clone, Debug, Default)]
pub struct EventSource {
    last_event_id: String,
}

/// An event that the page receives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// Its type, `message` if the server sent none.
    pub kind: String,
    pub data: String,
    /// Its `lastEventId`.
    pub id: String,
}

impl EventSource {
    /// A browser that has received this id.
    pub fn after(id: &str) -> Self {
        Self { last_event_id: id.to_owned() }
    }

    /// The header that the browser adds when it connects.
    pub fn header(&self) -> Option<(&str, &str)> {
        Some(("last-event-id", self.last_event_id.as_str())).filter(|(_, id)| !id.is_empty())
    }

    /// Starts reading the response of a new connection.
    pub fn connect(&mut self) -> Connection<'_> {
        Connection { source: self, unread: Vec::new(), id: String::new(), kind: String::new(), data: String::new() }
    }
}

/// A connection. An incomplete event is dropped with it.
pub struct Connection<'a> {
    source: &'a mut EventSource,
    unread: Vec<u8>,
    id: String,
    kind: String,
    data: String,
}

impl Connection<'_> {
    /// Reads bytes of the response, and returns the events that they complete.
    pub fn read(&mut self, bytes: &[u8]) -> Vec<Message> {
        self.unread.extend_from_slice(bytes);
        let mut messages = Vec::new();
        while let Some(line) = self.next_line() {
            messages.extend(if line.is_empty() { self.dispatch() } else { self.field(&line) });
        }
        messages
    }

    /// The next complete line. Lines end with CR, LF or both.
    fn next_line(&mut self) -> Option<String> {
        let end = self.unread.iter().position(|byte| b"\r\n".contains(byte))?;
        let length = match self.unread[end..] {
            // The next bytes may begin with LF.
            [b'\r'] => return None,
            [b'\r', b'\n', ..] => 2,
            _ => 1,
        };
        let line: Vec<u8> = self.unread.drain(..end + length).collect();
        Some(String::from_utf8_lossy(&line[..end]).into_owned())
    }

    fn field(&mut self, line: &str) -> Option<Message> {
        let (name, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match name {
            "event" => self.kind = value.to_owned(),
            "data" => self.data.extend([value, "\n"]),
            "id" if !value.contains('\0') => self.id = value.to_owned(),
            _ => {}
        }
        None
    }

    /// Ends an event. Its id is remembered even if it has no data, but then the page does not receive the event.
    fn dispatch(&mut self) -> Option<Message> {
        self.source.last_event_id.clone_from(&self.id);
        let (kind, mut data) = (std::mem::take(&mut self.kind), std::mem::take(&mut self.data));
        data.pop()?;
        let kind = if kind.is_empty() { "message".to_owned() } else { kind };
        Some(Message { kind, data, id: self.id.clone() })
    }
}

#[test]
fn events_are_read_as_in_the_standard() {
    let stream =
        b": comment\nretry: 1000\nid: 1\n\ndata:a\r\ndata: b\r\n\r\nevent: x\rdata\r\rid\ndata:  c\n\nid: 9\ndata: cut";
    for size in [1, 2, 5, stream.len()] {
        let mut source = EventSource::after("0");
        let mut connection = source.connect();
        let messages: Vec<_> = stream.chunks(size).flat_map(|bytes| connection.read(bytes)).collect();
        let message =
            |kind: &str, data: &str, id: &str| Message { kind: kind.into(), data: data.into(), id: id.into() };
        assert_eq!(messages, [message("message", "a\nb", "1"), message("x", "", "1"), message("message", " c", "")]);
        assert_eq!(source.header(), None);
    }
}
