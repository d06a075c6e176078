//! Product code asks for a named `Feature`, and never for the number of a feature level.
//!
//! The numbered constants need the kernel's feature `testing`, but a build of the whole workspace turns that on.

use test_support::files;

use crate::root;

fn has_numbered_level(line: &str) -> bool {
    let after = |text| line.split(text).skip(1);
    let is_number = |text: &str| text.starts_with(|c: char| c.is_ascii_digit());
    let is_comparison = |text: &str| is_number(text.trim_start_matches([' ', '<', '>', '=', '!']));
    after("FeatureLevel::").any(|name| name.starts_with(char::is_uppercase) && !name.starts_with("NEWEST"))
        || after("FeatureLevel(").any(is_number)
        || ["level.0 ", "level().0 ", "feature_level "].into_iter().flat_map(after).any(is_comparison)
}

#[test]
fn a_gate_names_its_feature() {
    let mut findings = Vec::new();
    for path in files(&root().join("host"), ".rs") {
        let name = path.strip_prefix(root()).unwrap().to_str().unwrap();
        if !name.contains("/src/") || ["/test", "/transcripts", "/fixture.rs"].iter().any(|part| name.contains(part)) {
            continue;
        }
        let text = std::fs::read_to_string(&path).unwrap();
        for (number, line) in (1..).zip(text.lines().take_while(|line| !line.ends_with("mod tests {"))) {
            if has_numbered_level(line) {
                findings.push(format!("{name}:{number}: ask for a feature, as in `state.has(Feature::Checks)`"));
            }
        }
    }
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

#[test]
fn numbered_levels_are_recognised() {
    for line in ["level >= FeatureLevel::FIVE", "FeatureLevel(5)", "meta.level.0 < 5", "group.feature_level >= 6"] {
        assert!(has_numbered_level(line), "{line}");
    }
    for line in ["FeatureLevel::NEWEST", "FeatureLevel::default()", "FeatureLevel(hello.level)", "meta.level.0,"] {
        assert!(!has_numbered_level(line), "{line}");
    }
}
