//! What a hook receives: some notifications, as JSON for programs and as text for chats.

use api::notify::Notification;
use serde::Serialize;

use super::text::{self, Paragraphs};
use crate::text::pluralize;

/// Limit of `content`, which is that of Discord.
pub const CONTENT_BYTES: usize = 2_000;
/// Limit of `text`. Slack splits a longer one, and Google Chat refuses it.
pub const TEXT_BYTES: usize = 4_000;
/// Limit of the text for a command. Linux allows 128 KiB for a variable.
pub const MAIL_BYTES: usize = 100_000;
/// The part of a text that is reserved for the number of lost notifications.
const DROPPED_BYTES: usize = 100;
const _: () = assert!(text::MIN_BYTES + DROPPED_BYTES <= CONTENT_BYTES);

/// The content of one delivery.
#[derive(Clone, Debug, Default)]
pub struct Message {
    /// The notifications, oldest first.
    pub notifications: Vec<Notification>,
    /// Number of notifications that were lost since the last delivery.
    pub dropped: usize,
    /// Number of the last notifications that only the text covers. Later messages have their JSON.
    pub deferred: usize,
}

/// Slack and the chats that follow its format show `text`; Discord shows `content`.
#[derive(Serialize)]
struct Body<'a> {
    text: String,
    content: String,
    notifications: Vec<&'a Notification>,
    dropped: usize,
}

impl Message {
    /// The text for people, with as many names as fit; empty if the message has only symptoms.
    pub fn text(&self, max_bytes: usize) -> String {
        let news = self.notifications.iter().filter(|notification| !notification.is_symptom);
        let mut text = Paragraphs::of(news).text(max_bytes.saturating_sub(DROPPED_BYTES));
        if self.dropped > 0 {
            let count = pluralize(&self.dropped, "earlier notification", "earlier notifications");
            text += &format!("\n{count} could not be delivered");
        }
        text
    }

    /// The body.
    pub fn to_json(&self) -> String {
        let count = self.notifications.len().saturating_sub(self.deferred);
        let body = Body {
            text: self.text(TEXT_BYTES),
            content: self.text(CONTENT_BYTES),
            notifications: self.notifications.iter().take(count).collect(),
            dropped: self.dropped,
        };
        // Serialising plain structs cannot fail.
        serde_json::to_string(&body).unwrap_or_default()
    }
}
