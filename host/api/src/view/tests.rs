//! Reads the answers of older and newer nodes.

use serde::de::DeserializeOwned;
use serde_json::json;

use super::*;

/// An answer with exactly the fields that the description of release 0.1.0 has. The values are placeholders.
fn old_answer(name: &str) -> Value {
    let answers: Value = serde_json::from_str(include_str!("tests/first_release.json")).unwrap();
    answers[name].clone()
}

#[track_caller]
fn read_old<T: DeserializeOwned>(name: &str) -> T {
    serde_json::from_value(old_answer(name)).unwrap()
}

#[test]
fn the_answers_of_the_first_release_can_be_read() {
    read_old::<Accepted>("Accepted");
    read_old::<AccountView>("AccountView");
    read_old::<Banned>("Banned");
    read_old::<Bans>("Bans");
    read_old::<Changed>("Changed");
    read_old::<Compensated>("Compensated");
    read_old::<DryRunView>("DryRunView");
    read_old::<Entries>("Entries");
    read_old::<MemberChanged>("MemberChanged");
    read_old::<Members>("Members");
    read_old::<NodeDetail>("NodeDetail");
    read_old::<Nodes>("Nodes");
    read_old::<Paid>("Paid");
    read_old::<PoliciesView>("PoliciesView");
    read_old::<Queue>("Queue");
    read_old::<RecordsPage>("RecordsPage");
    read_old::<Rewards>("Rewards");
    read_old::<RoundView>("RoundView");
    read_old::<Rounds>("Rounds");
    read_old::<ShadowOf>("ShadowOf");
    read_old::<StagedView>("StagedView");
    read_old::<Submitted>("Submitted");
    read_old::<TransferDone>("TransferDone");
    read_old::<ValidatorsView>("ValidatorsView");

    assert_eq!(read_old::<EffectiveFrom>("From").strikes_reset, 0);
    assert_eq!(read_old::<SettingsChanged>("From").applies_in_ms, None);
}

#[test]
fn a_status_has_the_parts_of_its_role() {
    for (role, parts) in [
        ("super", [true, false, false, false]),
        ("follower", [false, true, false, true]),
        ("validator", [false, false, true, true]),
        ("bootstrap", [false; 4]),
    ] {
        let Status { group, own, validator, kept, .. } = read_old(role);
        assert_eq!([group.is_some(), own.is_some(), validator.is_some(), kept.is_some()], parts, "{role}");
    }

    let group = read_old::<Status>("super").group.unwrap();
    assert_eq!((group.voters, group.validators_connected, group.alerts.len()), (None, None, 0));
}

#[test]
fn a_follower_keeps_the_field_that_a_super_has_too_and_unknown_fields_are_ignored() {
    let mut status = old_answer("follower");
    status["clock_off_ms"] = json!(-5_000);
    status["added_later"] = json!(1);
    assert_eq!(serde_json::from_value::<Status>(status).unwrap().own.unwrap().clock_off_ms, Some(-5_000));
}

#[test]
fn an_unreadable_part_of_a_status_is_an_error() {
    let mut status = old_answer("super");
    status.as_object_mut().unwrap().remove("storage");
    assert_eq!(serde_json::from_value::<Status>(status).unwrap_err().to_string(), "missing field `storage`");
}

#[test]
fn a_state_of_a_later_release_is_unknown_and_an_earlier_release_has_none() {
    assert_eq!(serde_json::from_value::<NodeState>(json!("asleep")).unwrap(), NodeState::Unknown);
    assert_eq!(read_old::<NodeDetail>("NodeDetail").node.state, StateView::default());
}
