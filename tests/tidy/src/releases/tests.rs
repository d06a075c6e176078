//! Breaks a copy of today's product, and expects the guards to notice.

use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;

fn check_after(change: impl FnOnce(&mut Sources)) -> Result<(), String> {
    let mut sources = Sources::read();
    change(&mut sources);
    check_compatibility(&Release::last(), &sources.surface())
}

#[track_caller]
fn assert_breach(expected: &str, change: impl FnOnce(&mut Sources)) {
    let found = check_after(change).unwrap_err();
    assert!(found.contains(expected), "expected {expected}, found: {found}");
}

fn remove(object: &mut Value, name: &str) {
    object.as_object_mut().unwrap().remove(name).unwrap();
}

fn add_feature(sources: &mut Sources, level: u32) {
    let (head, table) = sources.features.split_once("\nfeatures! {\n").unwrap();
    let table = table.replacen("\n}\n", &format!("\n    /// New.\n    Added = {level},\n}}\n"), 1);
    sources.features = format!("{head}\nfeatures! {{\n{table}");
}

#[test]
fn a_removed_option_or_alias_is_a_breach() {
    for line in ["pingward payout close --yes", "pingward record watch --no-follow", "pingward-follower records"] {
        assert_breach(&format!("`{line}` is gone"), |sources| {
            sources.commands = sources.commands.replace(&format!("\n{line}\n"), "\n");
        });
    }
}

#[test]
fn a_removed_route_or_parameter_is_a_breach() {
    assert_breach("`POST /v1/payouts id ", |sources| remove(&mut sources.api["paths"]["/v1/payouts"], "post"));
    assert_breach("`POST /v1/records query wait: string` is gone", |sources| {
        remove(&mut sources.api["paths"]["/v1/records"]["post"], "parameters");
    });
}

#[test]
fn a_removed_or_retyped_field_is_a_breach() {
    let lost = "`Submitted.expires_ms: integer` is gone";
    let path = "/components/schemas/Submitted/properties";
    assert_breach(lost, |sources| remove(sources.api.pointer_mut(path).unwrap(), "expires_ms"));
    assert_breach(lost, |sources| sources.api.pointer_mut(path).unwrap()["expires_ms"]["type"] = json!("string"));
}

#[test]
fn a_renamed_key_is_a_breach() {
    assert_breach("`records.raw` is gone", |sources| {
        sources.settings_page = sources.settings_page.replace("| `records.raw` |", "| `records.unsigned` |");
    });
}

#[test]
fn a_frozen_level_neither_gains_nor_loses_a_feature() {
    assert_breach("level 8 has changed", |sources| add_feature(sources, 8));
    assert_breach("`8 PageLink` is gone", |sources| {
        sources.features = sources.features.replace("    PageLink = 8,\n", "")
    });
}

#[test]
fn additions_are_allowed_but_only_one_open_level() {
    let open_level = levels(&Release::last().surface).keys().last().unwrap() + 1;
    let result = check_after(|sources| {
        add_feature(sources, open_level);
        sources.commands.push_str("pingward added\n");
        sources.api["components"]["schemas"]["Submitted"]["properties"]["added"] = json!({ "type": "string" });
    });
    assert_eq!(result, Ok(()));
    assert_breach("only one level can be open", |sources| add_feature(sources, open_level + 1));
}

#[test]
fn a_version_cannot_skip_a_release() {
    let follows = |version| check_version(Version(0, 9, 0), Version::parse(version)).is_ok();
    assert_eq!(["0.9.0", "0.9.1", "0.10.0", "0.10.0-rc.1", "1.0.0"].map(follows), [true; 5]);
    assert_eq!(["0.8.0", "0.9.2", "0.10.1", "0.11.0", "1.1.0"].map(follows), [false; 5]);
}

fn release(version: &str, keys: &[&str]) -> Release {
    let keys = keys.iter().copied().map(String::from).collect();
    let surface = Surface::from([("keys.txt".into(), keys), (FEATURES.into(), vec!["1 First".into()])]);
    Release { version: Version::parse(version), surface }
}

fn folder_with(release: &Release) -> TempDir {
    let folder = TempDir::new().unwrap();
    release.write(folder.path());
    folder
}

#[test]
fn a_new_release_replaces_the_last() {
    let folder = folder_with(&release("0.9.0", &["old"]));
    let new = release("0.10.0", &["added", "old"]);
    assert_eq!(freeze(folder.path(), &new), Ok(()));
    assert!(!folder.path().join("0.9.0").exists());
    assert_eq!(freeze(folder.path(), &new), Ok(()), "a second run has nothing to do");
    assert_eq!(Release::read(folder.path()), new);
}

#[test]
fn a_refused_release_leaves_the_last_unchanged() {
    let last = release("0.9.0", &["first", "second"]);
    let folder = folder_with(&last);
    for (new, expected) in [
        (release("0.10.0", &["added", "first"]), "keys.txt: `second` is gone"),
        (release("0.9.0", &["added", "first", "second"]), "raise the version"),
        (release("0.11.0", &["first", "second"]), "does not directly follow"),
        (release("0.8.0", &["first", "second"]), "does not directly follow"),
    ] {
        let why = freeze(folder.path(), &new).unwrap_err();
        assert!(why.contains(expected), "expected {expected}, found: {why}");
        assert_eq!(Release::read(folder.path()), last);
    }
}

#[test]
#[should_panic(expected = "must have only the last release")]
fn a_deleted_release_is_not_taken_for_an_empty_one() {
    let folder = TempDir::new().unwrap();
    freeze(folder.path(), &release("0.10.0", &["added"])).unwrap();
}
