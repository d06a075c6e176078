//! Notifications: the changes that a person should learn of, each with a sentence. See `docs/notifications.md`.
//!
//! The leading super reports on all members, and a follower on itself. Both pass their notifications to a [`Sink`].
//! The program that runs the node delivers them to the hooks of its config.

use std::sync::Arc;

pub use config::Kind;
use config::text::format_utc;
use kernel::base::id::{Digest, NodeId};
use kernel::base::plain;
use kernel::base::standing::Standing;
use serde::Serialize;

pub mod condition;

/// Receives notifications. It must not block.
pub type Sink = Arc<dyn Fn(Notification) + Send + Sync>;

/// One change that a person should learn of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Notification {
    /// The same in each attempt to deliver it, so that a receiver can drop duplicates.
    pub id: String,
    /// What it reports.
    pub kind: Kind,
    /// When the change happened or was noticed, ms since 1970.
    pub time_ms: u64,
    /// Key of the node that it is about; `None` if it is about the cluster.
    pub node: Option<String>,
    /// Display name of that node, if it has one.
    pub name: Option<String>,
    /// One line for people. It can contain the text of other people.
    pub text: String,
}

impl Notification {
    /// Creates a notification that is not about one node.
    #[must_use]
    pub fn new(kind: Kind, time_ms: u64, text: &str) -> Self {
        let text = plain::line(text).into_owned();
        let id = Digest::of(format!("{time_ms} {text}").as_bytes()).to_string();
        Self { id, kind, time_ms, node: None, name: None, text }
    }
}

/// The node and the time of notifications.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    /// The node's key.
    pub node: NodeId,
    /// Its display name, if it has one.
    pub name: Option<&'a str>,
    /// The time, ms since 1970.
    pub time_ms: u64,
}

impl Subject<'_> {
    /// A sentence that begins with the node. Names are not unique, so it has the first digits of the key too.
    pub fn notification(self, kind: Kind, predicate: &str, detail: Option<&str>) -> Notification {
        let detail = detail.filter(|detail| !detail.is_empty()).map(|detail| format!(": {detail}")).unwrap_or_default();
        let text = format!("{} ({}) {predicate}{detail}", self.name.unwrap_or("node"), self.node.short());
        let (node, name) = (Some(self.node.to_string()), self.name.map(Into::into));
        Notification { node, name, ..Notification::new(kind, self.time_ms, &text) }
    }

    /// Reports the node's new standing.
    pub fn standing(self, standing: Standing, reason: Option<&str>, until_ms: Option<u64>) -> Notification {
        match standing {
            Standing::Good => self.notification(Kind::Recovered, "is in good standing again", None),
            Standing::Probation => self.notification(Kind::Recovered, "is back after its ban, on probation", None),
            Standing::Warned => self.notification(Kind::Warned, "is warned", reason),
            Standing::Suspended => self.notification(Kind::Suspended, "is suspended and not paid", reason),
            Standing::Banned => {
                let until = until_ms.map(|ms| format!(" until about {}", format_utc(ms))).unwrap_or_default();
                self.notification(Kind::Banned, &format!("is banned{until}"), reason)
            }
        }
    }

    /// Reports a warning that the owner should act on.
    pub fn warning(self, warning: &str) -> Notification {
        self.notification(Kind::Warning, "needs attention", Some(warning))
    }

    /// Reports an operator's answer to the owner's objection.
    pub fn answer(self, status: &str, answer: Option<&str>) -> Notification {
        self.notification(Kind::Answer, &format!("had its objection {status}"), answer)
    }

    /// Reports that the owner has retired the node.
    pub fn retired(self, reason: Option<&str>) -> Notification {
        self.notification(Kind::Retired, "was retired by its owner", reason)
    }
}

/// Reads the name of a standing, as the API writes it.
pub fn parse_standing(name: &str) -> Option<Standing> {
    Standing::ALL.into_iter().find(|standing| standing.name() == name)
}
