//! `status` and `doctor` say how far back history reaches, and their advice ends the warning.

use cluster::kit::{Site, get, request, until, wait_for_round};

const SMALLEST_LIMIT: u64 = 1 << 20;

/// The lines of `doctor` about history, each with the hint below it.
fn doctor(site: &Site) -> String {
    let text = site.doctor();
    let lines: Vec<String> = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    lines
        .into_iter()
        .filter(|line| line.contains("history ") || line.contains("set history"))
        .collect::<Vec<_>>()
        .join("\n")
}

/// Waits until `status` shows a text. Returns its whole output.
fn wait_for_status(site: &Site, wanted: &str) -> String {
    until(wanted, || {
        // This read makes the super write its rounds to the file before the next checkpoint.
        get(&site.api, "/v1/rounds?limit=1");
        Some(site.run_ok(&["status", "--config", "node.toml"])).filter(|text| text.contains(wanted))
    })
}

#[test]
fn a_limit_that_cannot_hold_a_payout_period_is_reported_before_the_loss() {
    let folder = tempfile::tempdir().unwrap();
    // A large component fills history faster than rounds do.
    let site = Site::of_super(folder.path(), "super-1", 500, "[policy.check]\ncomponent = \"builtin:check-http\"\n");
    let config = site.config();
    let set_limit = |bytes: u64| site.write_config(&format!("{config}[history]\nmax_bytes = {bytes}\n"));

    let running = site.start();
    wait_for_round(&site.api, 8);
    site.run_ok(&["payout", "close", "first", "--after", "none", "--yes"]);
    let status = wait_for_status(&site, "the limit holds about");
    assert!(status.contains("complete, ") && !status.contains("history.max_bytes"), "{status}");
    let findings = doctor(&site);
    assert!(findings.starts_with("ok history complete, ") && !findings.contains("warning"), "{findings}");
    until("history to use a tenth of the smallest limit", || {
        get(&site.api, "/v1/rounds?limit=1");
        let metrics = request(&site.api, "GET", "/metrics", &[], b"").ok()?.text;
        let bytes = metrics.lines().find_map(|line| line.strip_prefix("pingward_history_bytes ")?.parse::<u64>().ok());
        bytes.filter(|bytes| *bytes > SMALLEST_LIMIT / 10)
    });
    running.stop();

    set_limit(SMALLEST_LIMIT);
    let assert_warns = |text: &str| {
        let parts = [
            "complete, ",
            "at the present rate, history.max_bytes holds only about",
            "a payout period needs 34 d 21 h, or its first rounds cannot be audited or explained",
            "set history.max_bytes = ",
        ];
        assert!(parts.iter().all(|part| text.matches(part).count() == 1), "{text}");
    };
    assert_warns(&doctor(&site));

    let running = site.start();
    running.wait_for_line("the alert", |line| line.contains("history_short"));
    assert_warns(&doctor(&site));
    let status = wait_for_status(&site, "\nalert ");
    assert_warns(&status);
    running.stop();

    let advice = status.split("set history.max_bytes = ").nth(1).unwrap();
    set_limit(advice.split(' ').next().unwrap().parse().unwrap());
    let findings = doctor(&site);
    assert!(findings.starts_with("ok history complete, ") && !findings.contains("warning"), "{findings}");
}
