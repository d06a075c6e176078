//! The cluster changes between the preview of a policy's switch and its confirmation.

use cluster::kit::{Site, get, until};

use super::admin_token;
use super::tab::Tab;

const REWARD: &str = "[policy.reward]\ncomponent = \"builtin:reward-flat\"\nconfig = { points_per_round = 15 }\n";
/// Holds back the page's next conditional request, until the test calls `release`.
const HOLD_NEXT_CHANGE: &str = "{
    const send = fetch;
    window.release = null;
    window.fetch = (url, options) => {
        if (!options.headers['if-match']) return send(url, options);
        window.fetch = send;
        return new Promise(resolve => window.release = resolve).then(() => send(url, options));
    };
}";

#[test]
fn a_switch_is_refused_only_if_its_slot_has_changed_since_the_preview() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, REWARD);
    let _process = site.start();
    stage_reward(&site, 20, "--wait");
    tab.open(&site.api, "policies/reward");
    tab.click("header button", "Sign in");
    tab.sign_in(&admin_token(&site.folder.join("data")));

    // A new candidate of another slot changes the tag of the policies, as a fault or a switch's first round does.
    for (card, button, strikes, points) in [(".info", "Activate…", 6, 20), (".plain", "Roll back…", 7, 15)] {
        tab.click(&format!(".card:has(h2 {card}) button"), button);
        confirm_and_hold(&mut tab);
        site.run_ok(&["policy", "stage", "ban", "--policy-config", &format!(r#"{{"ban":{strikes}}}"#)]);
        tab.wait_for("(release(), true)");
        tab.close_dialog();
        wait_for_points(&site, points);
    }

    // Another operator is quicker, so the rollback would undo a policy that the preview did not show.
    stage_reward(&site, 30, "--activate");
    wait_for_points(&site, 30);
    tab.click("button", "Roll back…");
    confirm_and_hold(&mut tab);
    stage_reward(&site, 40, "--activate");
    wait_for_points(&site, 40);
    let slot = get(&site.api, "/v1/policies")["slots"]["reward"].take();
    tab.wait_for("(release(), true)");
    tab.see("dialog [role=alert]", "The cluster changed after this preview");

    let after = get(&site.api, "/v1/policies")["slots"]["reward"].take();
    assert_eq!(after["active"]["digest"], slot["active"]["digest"]);
    assert!(after["scheduled"].is_null(), "{after}");
    tab.assert_no_problems(&[]);
}

/// Confirms the open dialog, and returns while its request is held back.
fn confirm_and_hold(tab: &mut Tab) {
    tab.see(".preview", "points_per_round");
    tab.0.evaluate(HOLD_NEXT_CHANGE).unwrap();
    tab.fill("[name=reason]", "a test");
    tab.press("Enter", "\r");
    tab.wait_for("Boolean(release)");
}

fn stage_reward(site: &Site, points: u64, option: &str) {
    let config = format!(r#"{{"points_per_round":{points}}}"#);
    site.run_ok(&["policy", "stage", "reward", "--policy-config", &config, option, "--yes"]);
}

fn wait_for_points(site: &Site, points: u64) {
    until("the policy to be active", || {
        let active = get(&site.api, "/v1/policies")["slots"]["reward"]["active"].take();
        (active["config"]["points_per_round"] == points).then_some(())
    });
}
