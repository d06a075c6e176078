//! How far back history reaches.

use cluster::kit::{get, start_super, wait_for_round};

use super::tab::Tab;

#[test]
fn console_shows_the_reach_of_history_and_warns_about_a_low_limit() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    // With this component, history uses a tenth of its limit, below which it gets no warning.
    let config = "[policy.check]\ncomponent = \"builtin:check-http\"\n[history]\nmax_bytes = 1048576\n";
    let (site, _running) = start_super(folder.path(), config);
    wait_for_round(&site.api, 8);
    // This read makes the super write its rounds to the file before the next checkpoint.
    get(&site.api, "/v1/rounds?limit=1");
    tab.open(&site.api, "supers");
    for text in ["to the first round", "Oldest round1, at", "Limit1 MiB", "The limit holds about", "(257 rounds)"] {
        tab.see(".facts", text);
    }
    tab.wait_for("!document.querySelector('.card .notice')");

    site.run_ok(&["payout", "close", "first", "--after", "none", "--yes"]);
    // The number of rounds follows from their measured rate.
    tab.wait_for("/A payout period needs3[45] d/.test(document.querySelector('main').textContent)");
    tab.see(".card .notice", "Set history.max_bytes = ");
    tab.use_phone();
    tab.see_without_overflow(&site.api, "activity", ".notice", "its first rounds cannot be audited");
    tab.assert_no_problems(&[]);
}
