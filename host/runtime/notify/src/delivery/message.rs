//! What a hook receives: some notifications, as JSON for programs and as text for chats.

use std::ops::AddAssign;

use kernel::base::format::pluralize;
use serde::{Deserialize, Serialize};

use super::text::{self, Paragraphs};
use crate::Notification;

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
    /// The notifications that were lost since the last delivery.
    pub dropped: Dropped,
    /// Whether the body has only the shortest text, because the receiver has refused the whole.
    pub is_text_alone: bool,
}

/// Numbers of notifications that a hook will never get. The JSON has their sum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dropped {
    /// Those that people would have read. The text reports them too.
    pub news: usize,
    /// Those that only a program misses: symptoms, outdated alerts, and the objects of a text that went alone.
    pub details: usize,
}

impl Dropped {
    pub(super) const fn count(&mut self, notification: &Notification) {
        if notification.is_symptom {
            self.details += 1;
        } else {
            self.news += 1;
        }
    }
}

impl AddAssign for Dropped {
    fn add_assign(&mut self, other: Self) {
        self.news += other.news;
        self.details += other.details;
    }
}

/// Slack and the chats that follow its format show `text`; Discord shows `content`.
#[derive(Serialize)]
struct Body<'a> {
    text: String,
    content: String,
    notifications: &'a [Notification],
    dropped: usize,
}

impl Message {
    /// The text for people, with as many names as fit; empty if the message has only symptoms.
    pub fn text(&self, max_bytes: usize) -> String {
        let news = self.notifications.iter().filter(|notification| !notification.is_symptom);
        let mut text = Paragraphs::of(news).text(max_bytes.saturating_sub(DROPPED_BYTES));
        if self.dropped.news > 0 {
            let count = pluralize(&self.dropped.news, "earlier notification", "earlier notifications");
            text += &format!("\n{count} could not be delivered");
        }
        text
    }

    /// The body.
    pub fn to_json(&self) -> String {
        let body = Body {
            // Both texts together then fit into the 4,096 bytes of ntfy.
            text: self.text(if self.is_text_alone { CONTENT_BYTES } else { TEXT_BYTES }),
            content: self.text(CONTENT_BYTES),
            notifications: if self.is_text_alone { &[] } else { &self.notifications },
            dropped: self.dropped.news + self.dropped.details,
        };
        serde_json::to_string(&body).expect("a message has only strings, numbers and lists")
    }
}
