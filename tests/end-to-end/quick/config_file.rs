//! What an operator learns about a config file that differs from the running super.

use cluster::kit::{Site, run_err, start_super, try_get, until};
use rustix::process::Signal;

/// Waits until the only alert about the config file contains these words, or until there is none.
fn wait_for_alert(site: &Site, words: Option<&str>) {
    until(&format!("the alert {words:?}"), || {
        let status = try_get(&site.api, "/v1/status")?;
        let alerts = status["alerts"].as_array()?.iter().map(ToString::to_string);
        let alerts: Vec<String> = alerts.filter(|alert| alert.contains("config file")).collect();
        words.map_or(alerts.is_empty(), |words| alerts.len() == 1 && alerts[0].contains(words)).then_some(())
    });
}

#[test]
fn an_alert_lasts_until_the_edit_has_applied_and_doctor_lists_other_differences() {
    let folder = tempfile::tempdir().unwrap();
    let check = "[policy.check]\ncomponent = \"builtin:check-tcp\"\n";
    let (site, process) = start_super(folder.path(), &format!("[checks]\nmode = \"observe\"\n{check}"));
    for (old, new, words) in
        [("\"super-1\"", "\"renamed", "would not start"), ("\"renamed", "\"renamed\"", "node.name")]
    {
        site.edit_config(old, new);
        process.signal(Signal::HUP);
        wait_for_alert(&site, Some(words));
    }
    process.stop();
    site.edit_config(check, "");
    let _process = site.start();
    wait_for_alert(&site, None);
    site.run_ok(&["cluster", "set", "checks.mode", "off"]);

    let report = site.doctor();
    assert!(report.contains("checks.mode differs: the file has observe, the cluster has off"), "{report}");
    assert!(report.contains("[policy.check] is not in the file; the cluster has check-tcp"), "{report}");
    assert!(!report.contains("policy.ban") && !report.contains("round.interval_ms"), "{report}");
}

#[test]
fn config_check_refuses_what_the_next_start_refuses() {
    let folder = tempfile::tempdir().unwrap();
    let (site, process) = start_super(folder.path(), "");
    let (valid, role) = (site.config(), "role = \"super\"");
    let files = [
        (valid.replace("[cluster]", "[cluster]\nid = \"other\""), "correct cluster.id"),
        (valid.replace(role, "role = \"validator\""), "correct node.role"),
        (valid.replace(role, &format!("{role}\nkey_file = \"other.key\"")), "other.key"),
        (valid.replace(role, &format!("{role}\ndata_dir = \"other\"")), "contains no state"),
    ];
    let refusals = |command: &[&str]| {
        files.each_ref().map(|(text, words)| {
            site.write_config(text);
            let (code, stderr) = run_err(&site.folder, command);
            assert!(stderr.contains(words), "{stderr}");
            (code, stderr.lines().find(|line| line.starts_with("error")).unwrap().to_owned())
        })
    };
    site.run_ok(&["config", "check"]);
    let predicted = refusals(&["config", "check"]);
    process.signal(Signal::HUP);
    wait_for_alert(&site, Some("would not start with it (it changes node.data_dir)"));
    process.stop();
    assert_eq!(refusals(&["run"]), predicted);
}
