//! Reads the answers of nodes, also those of the previous release and of later ones.

use serde_json::{Value, json};

use super::health::Conditions;
use super::node::{GroupStatus, OwnStatus, Status};
use crate::json::to_json;
use crate::members::{Lists, NodeState, UptimeShare};
use crate::typed::Typed;

/// The status of a node with this role. It has the fields of all roles.
fn status_of(role: &'static str) -> Value {
    let mut status = to_json(&Status {
        role: Typed::read(role.into()),
        group: Some(GroupStatus::default()),
        own: Some(OwnStatus::default()),
        ..Status::default()
    });
    status["clock_off_ms"] = json!(-5_000);
    status
}

fn read(status: Value) -> Status {
    serde_json::from_value(status).unwrap()
}

#[test]
fn a_status_has_the_parts_of_its_role() {
    for (role, parts) in [
        ("super", [true, false, false, false]),
        ("follower", [false, true, false, true]),
        ("validator", [false, false, true, true]),
        ("bootstrap", [false; 4]),
    ] {
        let Status { group, own, validator, kept, .. } = read(status_of(role));
        assert_eq!([group.is_some(), own.is_some(), validator.is_some(), kept.is_some()], parts, "{role}");
    }
}

#[test]
fn a_follower_keeps_the_field_that_a_super_has_too_and_unknown_fields_are_ignored() {
    let mut status = status_of("follower");
    status["added_later"] = json!(1);
    assert_eq!(read(status).own.unwrap().clock_off_ms, Some(-5_000));
}

#[test]
fn an_unreadable_part_of_a_status_is_an_error() {
    for field in ["storage", "feature_level", "voters", "alerts", "cluster_alerts"] {
        let mut status = status_of("super");
        status.as_object_mut().unwrap().remove(field);
        let error = serde_json::from_value::<Status>(status).unwrap_err();
        assert_eq!(error.to_string(), format!("missing field `{field}`"));
    }
}

#[test]
fn the_answers_of_the_previous_release_can_be_read() {
    let mut status = status_of("super");
    assert!(status.as_object_mut().unwrap().remove("admits_loopback").is_some());
    assert!(!read(status).group.unwrap().admits_loopback);

    let uptime =
        json!({ "days": 1, "rounds_up": 3, "rounds": 6, "percent": 50, "suspect": 0, "maintenance": 0, "unknown": 0 });
    assert_eq!(serde_json::from_value::<UptimeShare>(uptime).unwrap().weights, Conditions::default());
    assert!(serde_json::from_value::<Lists>(json!({ "lists": [] })).unwrap().policy_label_keys.is_empty());
}

#[test]
fn a_state_of_a_later_release_is_unknown() {
    assert_eq!(serde_json::from_value::<NodeState>(json!("asleep")).unwrap(), NodeState::Unknown);
}
