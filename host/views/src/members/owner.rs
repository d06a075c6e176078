//! Maintenance, objections and other events for owners.

use api::json::{non_empty, nonzero_round};
use api::kinds::{OwnerEventKind, WindowStatus};
use api::members::{MaintenanceView, MaintenanceWindow, ObjectionView, OwnerEvent};
use kernel::model::members::{Member, Objection, OwnerChange, Window};
use kernel::rules::members::owner::maintenance;
use kernel::{NodeId, State};

use crate::name_of;

fn maintenance_window((window, reason): (Window, Option<&str>), now_ms: u64, state: &State) -> MaintenanceWindow {
    MaintenanceWindow {
        reason: reason.map(Into::into),
        ..MaintenanceWindow::new(window, now_ms, window.is_active(&state.clock, now_ms))
    }
}

/// A member's active and planned windows, in ascending order of start.
pub fn open_windows(member: &Member, now_ms: u64, state: &State) -> Vec<MaintenanceWindow> {
    let all = member.all_windows().into_iter().map(|window| maintenance_window(window, now_ms, state));
    all.filter(|window| window.status != WindowStatus::Over).collect()
}

/// A member's active window that ends last, or else its next one.
pub fn next_maintenance(member: &Member, now_ms: u64, state: &State) -> Option<MaintenanceWindow> {
    member.next_window(state, now_ms).map(|window| maintenance_window(window, now_ms, state))
}

/// Describes a member's maintenance at a time.
pub fn maintenance_view(node: &NodeId, member: &Member, now_ms: u64, state: &State) -> MaintenanceView {
    let windows = maintenance::counted(member.windows(), maintenance::quota_time_ms(state, now_ms));
    let quota_ms = state.settings.active.maintenance_quota_ms();

    let all = member.all_windows().into_iter();
    let counted = all.filter(|(window, reason)| reason.is_some() || windows.contains(window));
    let views = counted.map(|window| maintenance_window(window, now_ms, state));

    MaintenanceView {
        node: node.into(),
        name: non_empty(&member.profile.name),
        windows: views.filter(|view| !view.is_by_operator() || view.status != WindowStatus::Over).collect(),
        quota_ms,
        available_ms: maintenance::available_ms(windows, now_ms, quota_ms),
    }
}

/// Converts an objection.
pub fn objection_view(node: &NodeId, objection: &Objection, state: &State) -> ObjectionView {
    let contested = objection.contested.as_ref();
    let member = state.members.get(node);
    let reason = contested.map(|contested| contested.reason.clone());

    ObjectionView {
        node: node.into(),
        name: name_of(state, node),
        time_ms: objection.time_ms,
        round: nonzero_round(objection.round),
        reason: objection.reason.clone(),
        status: objection.status().into(),
        answer: objection.answer.as_ref().map(|answer| answer.reason.clone()),
        answered_ms: objection.answer.as_ref().map(|answer| answer.time_ms),
        number: Some(objection.number()),
        contested_standing: contested.map(|contested| contested.standing.into()),
        contested_round: contested.and_then(|contested| nonzero_round(contested.round?)),
        contested_until_round: objection.ban_until.map(|until| until.0),
        contested_reason: reason.filter(|reason| !reason.is_empty()),
        in_force: member.map(|member| member.is_restricted_by(objection)),
    }
}

/// Converts an event of the cluster.
pub fn owner_event(node: &NodeId, time_ms: u64, change: &OwnerChange, state: &State) -> OwnerEvent {
    let mut owner = None;
    let mut next_key = None;
    let mut former_key = None;
    let mut payout_address = None;

    let (what, window, reason) = match change {
        OwnerChange::MaintenanceDeclared(window) => (OwnerEventKind::Maintenance, Some(window), ""),
        OwnerChange::MaintenanceEnded(window) => (OwnerEventKind::MaintenanceEnded, Some(window), ""),
        OwnerChange::OperatorMaintenanceDeclared(it) => {
            (OwnerEventKind::Maintenance, Some(&it.window), it.reason.as_str())
        }
        OwnerChange::OperatorMaintenanceEnded(it) => {
            (OwnerEventKind::MaintenanceEnded, Some(&it.window), it.reason.as_str())
        }
        OwnerChange::Retired(retirement) => (OwnerEventKind::Retired, None, retirement.reason.as_str()),
        OwnerChange::Objection(objection) => match &objection.answer {
            None => (OwnerEventKind::Objection, None, objection.reason.as_str()),
            Some(answer) if answer.accepted => (OwnerEventKind::Accepted, None, answer.reason.as_str()),
            Some(answer) => (OwnerEventKind::Rejected, None, answer.reason.as_str()),
        },
        OwnerChange::OwnerSet(key) => {
            owner = Some(key.into());
            (OwnerEventKind::OwnerSet, None, "")
        }
        OwnerChange::PayoutAddressSet(address) => {
            payout_address = address.as_ref().map(|address| address.shown(!state.hides_payout_addresses()));
            (OwnerEventKind::PayoutAddress, None, "")
        }
        OwnerChange::KeyAnnounced(key) => {
            next_key = Some(key.into());
            (OwnerEventKind::KeyAnnounced, None, "")
        }
        OwnerChange::KeyReplaced { old } => {
            former_key = Some(old.into());
            (OwnerEventKind::KeyReplaced, None, "")
        }
    };

    let (start_ms, end_ms) = window.map(|window| (window.start_ms, window.end_ms)).unzip();
    OwnerEvent {
        time_ms,
        node: node.into(),
        name: name_of(state, node),
        what: what.into(),
        start_ms,
        end_ms,
        reason: non_empty(reason),
        owner,
        next_key,
        former_key,
        payout_address,
    }
}
