//! Outages as JSON.

use kernel::NodeId;
use kernel::base::format::format_duration;
use kernel::model::members::{Outage, OutageKind};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Cause;
use crate::paging::PageLinks;
use crate::text::format_utc;
use crate::typed::Typed;

/// A time in which a node did not serve, with or without a strike.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OutageView {
    /// Its first round. The node's explanation of that round has the evidence.
    pub round: u64,
    /// The start of that round, ms since 1970.
    pub from_ms: u64,
    /// The end of its last failed round, ms since 1970; null while the outage lasts.
    pub until_ms: Option<u64>,
    /// The time without service, up to the last settled round, ms.
    pub duration_ms: u64,
    /// What failed at its beginning.
    pub cause: Cause,
    /// What fails now, if the outage lasts and that is something else; otherwise null.
    pub present_cause: Option<Cause>,
    /// Whether the supers may have been the cause in each of its rounds.
    pub doubtful: bool,
    /// Whether the owner or an operator had declared maintenance.
    pub maintenance: bool,
    /// Whether the node had never served before.
    pub never_served: bool,
    /// Number of outages that this one stands for. After a node's 20th outage of a day in UTC, the others are joined.
    pub count: u32,
}

impl OutageView {
    /// Describes an outage as of `now_ms`, the time of the last settlement.
    pub fn of(outage: &Outage, now_ms: u64) -> Self {
        Self {
            round: outage.round.0,
            from_ms: outage.from_ms,
            until_ms: outage.until_ms,
            duration_ms: outage.duration_ms(now_ms),
            cause: Cause::of_outage(&outage.cause),
            present_cause: None,
            doubtful: outage.kind == OutageKind::Doubtful,
            maintenance: outage.kind == OutageKind::Maintenance,
            never_served: outage.has_never_served,
            count: outage.count,
        }
    }

    /// What failed, as it follows the node's name. It names both causes if they differ.
    pub fn cause_text(&self) -> String {
        match &self.present_cause {
            Some(present) => format!("{}; most recently, it {}", self.cause.text, present.text),
            None => self.cause.text.clone(),
        }
    }

    /// Time, length and cause, such as `from 2026-01-31 02:10:00Z for 5 min, it was not connected`.
    pub fn text(&self) -> String {
        format!("from {} {}", format_utc(self.from_ms), self.course())
    }

    /// The part of [`Self::text`] that follows the time.
    pub fn course(&self) -> String {
        let length = format_duration(self.duration_ms);
        let time = match self.until_ms {
            None => format!("until now, for {length}"),
            Some(_) if self.count > 1 => format!("on, {} times and for {length} in all", self.count),
            Some(_) => format!("for {length}"),
        };
        format!("{time}, it {}{}", self.cause_text(), self.note())
    }

    /// What follows the cause.
    pub fn note(&self) -> &'static str {
        match (self.maintenance, self.doubtful) {
            (true, _) => " (maintenance)",
            // Services also fail together when their origin changes, and an outage does not store who was the cause.
            (false, true) if self.cause.is_failed_check() => " (doubtful: the service may not be at fault)",
            (false, true) => " (doubtful: the supers may be the cause)",
            (false, false) => "",
        }
    }
}

/// An outage with its node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeOutage {
    /// The node's present key, or its last one if the cluster has forgotten it.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// The outage.
    #[serde(flatten)]
    pub outage: OutageView,
}

/// A page of outages.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct OutageList {
    /// In the order in which they ended. Those that last come at the end, in the order in which they began.
    pub outages: Vec<NodeOutage>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: PageLinks,
}

/// The outages that began or ended in the last 24 hours.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RecentOutages {
    /// The start of the time that this covers, ms since 1970. It is later than a day ago if more than 20,000 outages
    /// have ended since.
    pub since_ms: u64,
    /// Up to 10 groups: the five largest, and those with the most time without service. The newest comes first.
    pub groups: Vec<OutageGroup>,
    /// Number of all groups.
    pub groups_total: u64,
}

/// Outages that began together.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct OutageGroup {
    /// When the first one began, ms since 1970.
    pub from_ms: u64,
    /// When the last one ended; null while one lasts.
    pub until_ms: Option<u64>,
    /// Number of nodes.
    pub nodes: u64,
    /// Number of those whose outage lasts.
    pub lasting: u64,
    /// Whether most of the outages are doubtful.
    pub doubtful: bool,
    /// Whether they are maintenance, which never shares a group with other outages.
    pub maintenance: bool,
    /// Up to 3 causes, the most frequent one first.
    pub causes: Vec<CauseCount>,
    /// Number of the outages with further causes.
    pub other_causes: u64,
    /// The outages of up to 5 of the nodes, by name.
    pub outages: Vec<NodeOutage>,
}

/// The outages of a group that have a like cause.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CauseCount {
    /// The cause of one of them, as it follows a node's name.
    pub text: String,
    /// Number of outages.
    pub count: u64,
}
