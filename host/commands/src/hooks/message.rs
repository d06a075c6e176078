//! What a hook receives: some notifications, as JSON for programs and as text for chats.

use std::collections::BTreeMap;

use api::notify::Notification;
use kernel::base::plain;
use serde_json::{Value, json};

use crate::text::pluralize;

/// Length of the lines of notifications in a text, in UTF-16 units. With the summary after them, a text stays within
/// the 2,000 that Discord accepts.
const LINES_LENGTH: usize = 1_600;

/// The content of one delivery.
#[derive(Debug, Default)]
pub struct Message {
    /// The notifications, oldest first.
    pub notifications: Vec<Notification>,
    /// Number of notifications that were lost since the last delivery.
    pub dropped: usize,
}

impl Message {
    /// A line for each notification. Those that do not fit are only counted.
    pub fn text(&self) -> String {
        let (mut lines, mut length, mut omitted) = (Vec::new(), 0, BTreeMap::<_, usize>::new());
        for notification in &self.notifications {
            // The prefix also keeps a name that begins with `-` from becoming an option in the user's script.
            // The link stays clickable. It is built from a checked URL and a key, so it needs no filter.
            let link = notification.link.as_ref().map(|link| format!(" {link}")).unwrap_or_default();
            let line = format!("pingward: {}{link}", plain::for_chat(&notification.text));
            length += line.encode_utf16().count() + 1;
            if length <= LINES_LENGTH {
                lines.push(line);
            } else {
                *omitted.entry(notification.kind).or_default() += 1;
            }
        }
        if !omitted.is_empty() {
            let counts: Vec<String> = omitted.iter().map(|(kind, count)| format!("{count} {}", kind.name())).collect();
            lines.push(format!("and more: {}", counts.join(", ")));
        }
        if self.dropped > 0 {
            let count = pluralize(&self.dropped, "earlier notification", "earlier notifications");
            lines.push(format!("{count} could not be delivered"));
        }
        lines.join("\n")
    }

    /// The body. Slack and the chats that follow its format show `text`; Discord shows `content`.
    pub fn to_json(&self) -> Value {
        let text = self.text();
        json!({ "text": text, "content": text, "notifications": self.notifications, "dropped": self.dropped })
    }
}
