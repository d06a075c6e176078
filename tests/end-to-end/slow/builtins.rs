//! Compiles every built-in policy, which takes too long for the quick tests.

use cluster::kit::run_ok;

#[test]
fn every_builtin_is_admitted_with_the_defaults_under_its_own_name() {
    let folder = tempfile::tempdir().unwrap();
    for builtin in &config::builtin::ALL {
        let component = format!("builtin:{}", builtin.name);
        run_ok(folder.path(), &["policy", "check", &component]);
        let inspected = run_ok(folder.path(), &["policy", "inspect", &component, "-o", "json"]);
        let inspected: serde_json::Value = serde_json::from_str(&inspected).unwrap();
        assert_eq!(inspected["describes"]["name"], builtin.name);
        assert_eq!(inspected["slot"], builtin.slot.name());
    }
}
