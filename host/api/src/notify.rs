//! Notifications: the changes that a person should learn of, each with a sentence. See `docs/notifications.md`.
//!
//! The leading super reports on all members, and a follower on itself. Both pass their notifications to a [`Sink`].
//! The program that runs the node delivers them to the hooks of its config.

use std::sync::Arc;

use crate::text::format_utc;
use crate::view::Cause;
pub use config::Kind;
use kernel::base::plain;
use kernel::{Digest, NodeId, Standing};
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
    /// The page of a super's console that explains it; `None` if no super's URL is known.
    pub link: Option<String>,
}

impl Notification {
    /// Creates a notification that is not about one node.
    pub fn new(kind: Kind, time_ms: u64, text: &str) -> Self {
        let text = plain::line(text).into_owned();
        let id = Digest::of(format!("{time_ms} {text}").as_bytes()).to_string();
        Self { id, kind, time_ms, node: None, name: None, text, link: None }
    }

    /// Adds the link to the console at `super_url`: to the node's page, or else to the first page.
    #[must_use]
    pub fn linked_to(self, super_url: Option<&str>) -> Self {
        let link = |url: &str| self.node.as_ref().map_or_else(|| format!("{url}/"), |node| node_page(url, node));
        Self { link: super_url.map(link), ..self }
    }
}

/// The page with a node's explanation in the console at `super_url`.
pub fn node_page(super_url: &str, node: &str) -> String {
    format!("{super_url}/#/nodes/{node}")
}

/// The rest of a reason that begins with the standing, as those of policies often do. It continues "is warned" without
/// repeating it: " after 2 misses" for "warned after 2 misses".
pub fn without_standing<'a>(standing: &str, reason: &'a str) -> Option<&'a str> {
    reason.strip_prefix(standing).filter(|rest| rest.is_empty() || rest.starts_with([' ', ':', ',', ';']))
}

/// A reason as it follows "is warned" or another standing: [`without_standing`], or else after a colon.
pub fn after_standing(standing: &str, reason: Option<&str>) -> String {
    let Some(reason) = reason.filter(|reason| !reason.is_empty()) else { return String::new() };
    without_standing(standing, reason).map_or_else(|| format!(": {reason}"), Into::into)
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

    /// Begins with what failed and ends with its cure, if the cause is known.
    fn caused(self, kind: Kind, predicate: &str, cause: Option<&Cause>) -> Notification {
        let Some(Cause { text, cure, .. }) = cause else { return self.notification(kind, predicate, None) };
        self.notification(kind, &format!("{text}. It {predicate}. {cure}"), None)
    }

    /// Reports the node's new standing.
    pub fn standing(
        self,
        standing: Standing,
        reason: Option<&str>,
        until_ms: Option<u64>,
        cause: Option<&Cause>,
    ) -> Notification {
        let report = |kind, consequence: &str| {
            let why = after_standing(standing.name(), reason);
            self.caused(kind, &format!("is {standing}{why}{consequence}"), cause)
        };
        match standing {
            Standing::Good => self.notification(Kind::Recovered, "is in good standing again", None),
            Standing::Probation => self.notification(Kind::Recovered, "is back after its ban, on probation", None),
            Standing::Warned => report(Kind::Warned, ""),
            Standing::Suspended => report(Kind::Suspended, " (not paid meanwhile)"),
            Standing::Banned => {
                let until = until_ms.map(|ms| format!(" (until about {})", format_utc(ms))).unwrap_or_default();
                report(Kind::Banned, &until)
            }
        }
    }

    /// Reports a warning that the owner should act on.
    pub fn warning(self, warning: &str, cause: Option<&Cause>) -> Notification {
        self.caused(Kind::Warning, &format!("needs attention: {warning}"), cause)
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

#[cfg(test)]
mod tests {
    use super::*;

    const ATTIC: Subject<'static> = Subject { node: NodeId([0; 32]), name: Some("attic"), time_ms: 0 };

    #[test]
    fn a_standing_is_named_once() {
        for (standing, reason, text) in [
            (Standing::Warned, "warned after 2 misses in a row", "is warned after 2 misses in a row"),
            (Standing::Warned, "missed a round", "is warned: missed a round"),
            (Standing::Warned, "warnedly", "is warned: warnedly"),
            (Standing::Warned, "", "is warned"),
            (Standing::Suspended, "suspended after 3 misses", "is suspended after 3 misses (not paid meanwhile)"),
            (Standing::Banned, "banned for 5 rounds", "is banned for 5 rounds (until about 1970-01-01 00:00:01Z)"),
        ] {
            assert_eq!(
                ATTIC.standing(standing, Some(reason), Some(1_000), None).text,
                format!("attic (00000000) {text}")
            );
        }
    }

    #[test]
    fn a_link_leads_to_the_node_or_else_to_the_first_page() {
        let url = Some("https://a.example/ward");
        let page = format!("https://a.example/ward/#/nodes/{}", "0".repeat(64));
        assert_eq!(ATTIC.warning("late", None).linked_to(url).link, Some(page));
        assert_eq!(ATTIC.warning("late", None).linked_to(None).link, None);
        let alert = Notification::new(Kind::Alert, 0, "no leader");
        assert_eq!(alert.linked_to(url).link.as_deref(), Some("https://a.example/ward/"));
    }
}
