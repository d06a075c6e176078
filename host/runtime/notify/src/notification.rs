//! One notification, and the sentences about a node.

use std::borrow::Cow;

use api::members::{Cause, GroupCount, ListMembership, NodeState, OutageView};
use api::text::{after_standing, format_utc, node_page};
use config::Kind;
use kernel::base::plain;
use kernel::{Digest, NodeId, Standing};
use serde::{Deserialize, Serialize};

/// One change that a person should learn of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    /// The node's row, if it is from a list.
    pub list: Option<ListMembership>,
    /// The URL of the node's service, if the sender knows it.
    pub url: Option<String>,
    /// The node's groups on the first page, with their numbers in that round. Only supers know them.
    #[serde(default)]
    pub groups: Vec<GroupCount>,
    /// The node's state, if this is about an outage.
    pub state: Option<NodeState>,
    /// The outage that began or ended.
    pub outage: Option<Box<OutageView>>,
    /// Whether people need not read it, because the texts about the node's outage cover it.
    #[serde(skip)]
    pub is_symptom: bool,
    /// `None` if it never shares a text with others.
    #[serde(skip)]
    pub summary: Option<Summary>,
    /// The same for an alert and its end.
    #[serde(skip)]
    pub(crate) alert: Option<String>,
    /// The console that `link` leads to.
    #[serde(skip)]
    pub(crate) super_url: Option<String>,
    /// Whether it warns only of a failure and of its consequences.
    #[serde(skip)]
    pub(crate) warns_of_failure: bool,
    /// Whether it ends a warning about a certificate, which no text about an outage covers.
    #[serde(skip)]
    pub(crate) clears_certificate: bool,
    /// Whether it says that the node has left the network.
    #[serde(skip)]
    pub(crate) reports_leaving: bool,
    /// Whether it says that the node's probation begins.
    #[serde(skip)]
    pub(crate) begins_probation: bool,
    /// Whether the hook in whose queue it waits may have received it already.
    #[serde(skip)]
    pub(crate) may_have_arrived: bool,
    /// How often it has returned to that queue.
    #[serde(skip)]
    pub(crate) repeats: u32,
}

/// A notification in a sender's file, with the fields that its text needs and hooks do not get.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Stored {
    notification: Notification,
    is_symptom: bool,
    summary: Option<Summary>,
    alert: Option<String>,
    super_url: Option<String>,
}

impl From<Notification> for Stored {
    fn from(mut notification: Notification) -> Self {
        let summary = notification.summary.take();
        let alert = notification.alert.take();
        let super_url = notification.super_url.take();
        Self { is_symptom: notification.is_symptom, notification, summary, alert, super_url }
    }
}

impl From<Stored> for Notification {
    fn from(Stored { notification, is_symptom, summary, alert, super_url }: Stored) -> Self {
        Self { is_symptom, summary, alert, super_url, ..notification }
    }
}

/// A notification's part in a text about many nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// What follows "25 nodes"; `None` if their states do. Notifications with the same predicate share a text.
    pub predicate: Option<Cow<'static, str>>,
    /// The cause or reason under which the node is named; may be empty.
    pub detail: String,
    /// Equal for details that differ only in a time, such as "2 days behind" and "3 days behind".
    pub timed_reason: Option<u16>,
    /// The end of a ban that the detail names, ms since 1970.
    pub until_ms: Option<u64>,
    /// The detail without that end. Details that differ only in their ends share a line.
    pub detail_without_end: Option<String>,
    /// What the owner can do, in whole sentences; may be empty.
    pub advice: String,
}

impl Notification {
    /// Creates a notification that is not about one node.
    pub fn new(kind: Kind, time_ms: u64, text: &str) -> Self {
        let text = plain::line(text).into_owned();
        let id = Digest::of(format!("{time_ms} {text}").as_bytes()).to_string();

        Self {
            id,
            kind,
            time_ms,
            node: None,
            name: None,
            text,
            link: None,
            list: None,
            url: None,
            groups: Vec::new(),
            state: None,
            outage: None,
            is_symptom: false,
            summary: None,
            alert: None,
            super_url: None,
            warns_of_failure: false,
            clears_certificate: false,
            reports_leaving: false,
            begins_probation: false,
            may_have_arrived: false,
            repeats: 0,
        }
    }

    /// Marks it as the beginning or the end of the alert with this key.
    #[must_use]
    pub fn of_alert(self, key: String) -> Self {
        Self { alert: Some(key), ..self }
    }

    /// Whether it is the end of the alert that `earlier` reports.
    pub fn resolves(&self, earlier: &Self) -> bool {
        (earlier.kind, self.kind) == (Kind::Alert, Kind::Resolved)
            && self.alert.is_some()
            && self.alert == earlier.alert
    }

    /// Lets it share a text with others that have this predicate, which follows "25 nodes".
    #[must_use]
    pub fn in_plural(self, predicate: &'static str, detail: &str) -> Self {
        let summary = Summary { predicate: Some(predicate.into()), detail: detail.into(), ..Summary::default() };
        Self { summary: Some(summary), ..self }
    }

    /// Sets [`Summary::until_ms`] and [`Summary::detail_without_end`].
    pub(crate) fn lasting_until(self, until_ms: Option<u64>, detail_without_end: String) -> Self {
        let detail_without_end = until_ms.map(|_| detail_without_end);
        Self { summary: self.summary.map(|summary| Summary { until_ms, detail_without_end, ..summary }), ..self }
    }

    /// The page that shows this node with others: the outages since its own began, or else all nodes.
    pub fn overview_link(&self) -> Option<String> {
        let url = self.super_url.as_ref()?;
        Some(match &self.outage {
            Some(outage) => format!("{url}/#/outages?from={}", format_utc(outage.from_ms).replace(' ', "T")),
            None => format!("{url}/#/nodes"),
        })
    }

    /// Adds the link to the console at `super_url`: to the node's page, or else to the first page.
    #[must_use]
    pub fn linked_to(self, super_url: Option<&str>) -> Self {
        let link = |url: &str| self.node.as_ref().map_or_else(|| format!("{url}/"), |node| node_page(url, node));
        Self { link: super_url.map(link), super_url: super_url.map(Into::into), ..self }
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

        let node = Some(self.node.to_string());
        let name = self.name.map(Into::into);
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
        let why = after_standing(standing.name(), reason);
        let report = |kind, plural, consequence: &str| {
            let detail = with_cause(&format!("{standing}{why}{consequence}"), cause);
            self.caused(kind, &format!("is {standing}{why}{consequence}"), cause).in_plural(plural, &detail)
        };
        let recovered = |singular, plural| self.notification(Kind::Recovered, singular, None).in_plural(plural, "");

        match standing {
            Standing::Good => recovered("is in good standing again", "are in good standing again"),
            Standing::Probation => {
                let back = recovered("is back after its ban, on probation", "are back after their bans, on probation");
                Notification { begins_probation: true, ..back }
            }
            Standing::Warned => report(Kind::Warned, "are warned", ""),
            Standing::Suspended => report(Kind::Suspended, "are suspended", " (not paid meanwhile)"),
            Standing::Banned => {
                let until = until_ms.map(|ms| format!(" (until about {})", format_utc(ms))).unwrap_or_default();
                let without_end = with_cause(&format!("{standing}{why}"), cause);
                report(Kind::Banned, "are banned", &until).lasting_until(until_ms, without_end)
            }
        }
    }

    /// Reports a warning that the owner should act on.
    pub fn warning(self, warning: &str, cause: Option<&Cause>) -> Notification {
        self.caused(Kind::Warning, &format!("needs attention: {warning}"), cause)
            .in_plural("need attention", &with_cause(warning, cause))
    }

    /// Reports a warning that is only about a failure and its consequences, such as a coming ban.
    pub fn failure_warning(self, warning: &str, cause: Option<&Cause>) -> Notification {
        Notification { warns_of_failure: true, ..self.warning(warning, cause) }
    }

    /// Reports the end of the node's warnings.
    pub fn cleared(self) -> Notification {
        self.notification(Kind::Cleared, "no longer needs attention", Some("its warning has ended"))
            .in_plural("no longer need attention", "")
    }

    /// Reports the end of all warnings but that about a certificate, which can last for days.
    pub fn cleared_except_certificate(self) -> Notification {
        let rest = "only the warning about a certificate remains";
        self.notification(Kind::Cleared, "is fine again", Some(rest)).in_plural("are fine again", rest)
    }

    /// Reports an operator's answer to the owner's objection.
    pub fn answer(self, status: &str, answer: Option<&str>) -> Notification {
        self.notification(Kind::Answer, &format!("had its objection {status}"), answer)
    }

    /// Reports that the owner has retired the node.
    pub fn retired(self, reason: Option<&str>) -> Notification {
        Notification { reports_leaving: true, ..self.notification(Kind::Retired, "was retired by its owner", reason) }
            .in_plural("were retired by their owners", reason.unwrap_or_default())
    }
}

fn with_cause(text: &str, cause: Option<&Cause>) -> String {
    cause.map_or_else(|| text.into(), |cause| format!("{}; {text}", cause.text))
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
