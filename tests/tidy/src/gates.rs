//! Product code asks for a named `Feature`, and never for the number of a feature level. Only the code that applies or
//! reads stored data asks for a feature that every live cluster has.
//!
//! The numbered constants need the kernel's feature `testing`, but a build of the whole workspace turns that on.

use test_support::files;

use crate::features::{Levels, levels, oldest_live_level};
use crate::root;

/// These crates apply and read the data of every level.
const STORED_DATA: [&str; 2] = ["host/kernel/", "host/storage/store/"];

/// The lines of the host without its tests, each after its place in the form `path:number`.
fn product_lines() -> Vec<(String, String)> {
    let test_code = ["/tests", "_tests.rs", "/testing", "/test_cluster.rs", "/transcripts", "/fixture.rs"];
    let mut lines = Vec::new();
    for path in files(&root().join("host"), ".rs") {
        let name = path.strip_prefix(root()).unwrap().to_str().unwrap();
        if !name.contains("/src/") || test_code.iter().any(|part| name.contains(part)) {
            continue;
        }
        let text = std::fs::read_to_string(&path).unwrap();
        for (number, line) in (1..).zip(text.lines().take_while(|line| !line.ends_with("mod tests {"))) {
            lines.push((format!("{name}:{number}"), line.to_owned()));
        }
    }
    lines
}

fn has_numbered_level(line: &str) -> bool {
    let after = |text| line.split(text).skip(1);
    let is_number = |text: &str| text.starts_with(|c: char| c.is_ascii_digit());
    let is_comparison = |text: &str| is_number(text.trim_start_matches([' ', '<', '>', '=', '!']));
    let is_bound = |name: &str| name.starts_with("NEWEST") || name.starts_with("OLDEST_LIVE");
    after("FeatureLevel::").any(|name| name.starts_with(char::is_uppercase) && !is_bound(name))
        || after("FeatureLevel(").any(is_number)
        || ["level.0 ", "level().0 ", "feature_level "].into_iter().flat_map(after).any(is_comparison)
}

/// The features of `last_level` or a lower one that a line names. A comment may name any feature.
fn features_up_to<'a>(line: &'a str, levels: &Levels, last_level: u32) -> Vec<&'a str> {
    if line.trim_start().starts_with("//") {
        return Vec::new();
    }
    let names = line.split("Feature::").skip(1).filter_map(|rest| rest.split(|c: char| !c.is_alphanumeric()).next());
    names.filter(|name| levels.range(..=last_level).flat_map(|(_, known)| known).any(|known| known == *name)).collect()
}

#[test]
fn a_gate_names_its_feature() {
    let mut findings = Vec::new();
    for (place, line) in product_lines() {
        if has_numbered_level(&line) {
            findings.push(format!("{place}: ask for a feature, as in `state.has(Feature::Checks)`"));
        }
    }
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

#[test]
fn only_the_kernel_and_the_store_ask_for_a_feature_that_every_live_cluster_has() {
    let (levels, oldest_live) = (levels(), oldest_live_level());
    let mut findings = Vec::new();
    for (place, line) in product_lines() {
        if STORED_DATA.iter().any(|folder| place.starts_with(folder)) {
            continue;
        }
        for name in features_up_to(&line, &levels, oldest_live) {
            findings.push(format!("{place}: every live cluster has `{name}`; delete the code for clusters without it"));
        }
    }
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

#[test]
fn the_features_up_to_a_level_are_recognised() {
    let levels = levels();
    let line = "state.has(kernel::Feature::Checks) && level.has(Feature::Tenures)";
    assert_eq!(features_up_to(line, &levels, 4), [""; 0]);
    assert_eq!(features_up_to(line, &levels, 5), ["Checks"]);
    assert_eq!(features_up_to(line, &levels, 14), ["Checks", "Tenures"]);
    assert_eq!(features_up_to("    /// Rows from before [`Feature::Checks`] have none.", &levels, 14), [""; 0]);
}

#[test]
fn numbered_levels_are_recognised() {
    for line in ["level >= FeatureLevel::FIVE", "FeatureLevel(5)", "meta.level.0 < 5", "group.feature_level >= 6"] {
        assert!(has_numbered_level(line), "{line}");
    }
    for line in [
        "FeatureLevel::NEWEST",
        "FeatureLevel::OLDEST_LIVE",
        "FeatureLevel::default()",
        "FeatureLevel(hello.level)",
        "meta.level.0,",
    ] {
        assert!(!has_numbered_level(line), "{line}");
    }
}
