//! Windows of maintenance.

use kernel::NodeId;
use kernel::model::members::Window;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::kinds::WindowStatus;
use crate::paging::PageLinks;
use crate::typed::Typed;

/// A maintenance window.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MaintenanceWindow {
    /// Its start, ms since 1970.
    pub start_ms: u64,
    /// Its end, ms since 1970.
    pub end_ms: u64,
    /// `planned`, `active` or `over`.
    #[schema(value_type = String)]
    pub status: Typed<WindowStatus>,
    /// The reason of the operator who has declared it; null for a window of the owner, and in a follower's own status.
    pub reason: Option<String>,
}

impl MaintenanceWindow {
    /// Whether the window has begun, and is not over.
    pub fn is_active(&self) -> bool {
        self.status == WindowStatus::Active
    }

    /// Whether an operator has declared the window, so that the owner cannot end it.
    pub const fn is_by_operator(&self) -> bool {
        self.reason.is_some()
    }

    /// Converts a window on a node that has no state of the cluster.
    pub fn at(window: Window, now_ms: u64) -> Self {
        Self::new(window, now_ms, (window.start_ms..window.end_ms).contains(&now_ms))
    }

    /// Converts a window. Only the cluster knows whether one that has begun `is_active`.
    pub fn new(Window { start_ms, end_ms }: Window, now_ms: u64, is_active: bool) -> Self {
        let status = if is_active {
            WindowStatus::Active
        } else if now_ms < start_ms {
            WindowStatus::Planned
        } else {
            WindowStatus::Over
        };
        Self { start_ms, end_ms, status: status.into(), reason: None }
    }
}

/// The result of an operator's declaration of maintenance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MaintenanceAdded {
    /// Number of members that did not have this maintenance already.
    pub changed: u64,
    /// Start of the window, ms since 1970.
    pub start_ms: u64,
    /// End of the window, ms since 1970.
    pub end_ms: u64,
}

/// The maintenance of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MaintenanceView {
    /// The member's public key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// The active and planned windows, and the owner's of the last 30 days, in ascending order of start.
    pub windows: Vec<MaintenanceWindow>,
    /// Maintenance that a member may have in any 30 days, ms.
    pub quota_ms: u64,
    /// The part of the quota that is left for a window that starts now, ms.
    pub available_ms: u64,
}

/// The active or next maintenance window of a member.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NextMaintenance {
    /// The member's public key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// The window.
    #[serde(flatten)]
    pub window: MaintenanceWindow,
    /// Its other active and planned windows, in ascending order of start. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<MaintenanceWindow>,
}

/// A page of members with active or planned maintenance.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct MaintenanceList {
    /// One window for each member, in ascending order of key unless the client chose another order.
    pub windows: Vec<NextMaintenance>,
    /// Number of windows on all pages; null without `sort`.
    pub total: Option<u64>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: PageLinks,
}

/// An operator's maintenance window for `node` or `nodes`, with `end_ms` or `duration_ms`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddMaintenanceBody {
    /// Public key of the member, 64 hex digits.
    #[schema(value_type = Option<String>)]
    pub node: Option<Typed<NodeId>>,
    /// Public keys of several members, at most 10,000. All get the window, or none.
    #[schema(value_type = Option<Vec<String>>)]
    pub nodes: Option<Vec<Typed<NodeId>>>,
    /// Start, ms since 1970: between one round and 90 days ahead. The default is the earliest.
    pub start_ms: Option<u64>,
    /// End, ms since 1970.
    pub end_ms: Option<u64>,
    /// Length, ms: from one round to 30 days.
    pub duration_ms: Option<u64>,
    /// Reason for the change log and for everybody who may read about the members, at most 200 characters.
    pub reason: String,
    /// Only check the request, and return the window.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// The end of operators' maintenance windows for `node` or `nodes`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LiftMaintenanceBody {
    /// Public key of the member, 64 hex digits.
    #[schema(value_type = Option<String>)]
    pub node: Option<Typed<NodeId>>,
    /// Public keys of several members, at most 10,000.
    #[schema(value_type = Option<Vec<String>>)]
    pub nodes: Option<Vec<Typed<NodeId>>>,
    /// Start of the window, ms since 1970. Without a start or an end, the window is active or starts within a round.
    pub start_ms: Option<u64>,
    /// End of the window, ms since 1970.
    pub end_ms: Option<u64>,
    /// Reason for the change log, at most 200 characters.
    pub reason: String,
    /// Only check the request, and return the number of members that would change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}
