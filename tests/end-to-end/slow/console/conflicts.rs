//! The cluster changes between the preview of a policy's switch and its confirmation.

use cluster::kit::{Site, get};

use super::tab::Tab;
use super::{admin_token, wait_for_points};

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
/// Gives every conditional request an outdated tag, until the test sets `isOutdated` to false.
const OUTDATE_TAGS: &str = "{
    const send = fetch;
    window.isOutdated = true;
    window.fetch = (url, options) => {
        if (isOutdated && options.headers['if-match']) options.headers['if-match'] = '\"outdated\"';
        return send(url, options);
    };
}";
const REFUSAL: &str = "The cluster changed after this preview";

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
        wait_for_points(&site.api, points);
    }

    // Another operator is quicker, so the rollback would undo a policy that the preview did not show.
    stage_reward(&site, 30, "--activate");
    wait_for_points(&site.api, 30);
    tab.click("button", "Roll back…");
    confirm_and_hold(&mut tab);
    stage_reward(&site, 40, "--activate");
    wait_for_points(&site.api, 40);
    let slot = get(&site.api, "/v1/policies")["slots"]["reward"].take();
    tab.wait_for("(release(), true)");
    tab.see("dialog [role=alert]", REFUSAL);

    let after = get(&site.api, "/v1/policies")["slots"]["reward"].take();
    assert_eq!(after["active"]["digest"], slot["active"]["digest"]);
    assert!(after["scheduled"].is_null(), "{after}");

    // The page gives up if the tag never stops changing.
    start_rollback_again(&mut tab);
    tab.see(".preview", "points_per_round: 40 → 30");
    tab.0.evaluate(OUTDATE_TAGS).unwrap();
    tab.fill("[name=reason]", "a test");
    tab.press("Enter", "\r");
    tab.see("dialog [role=alert]", REFUSAL);
    tab.0.evaluate("isOutdated = false").unwrap();

    start_rollback_again(&mut tab);
    tab.confirm("points_per_round: 40 → 30", "a test");
    wait_for_points(&site.api, 30);
    tab.assert_no_problems(&[]);
}

#[test]
fn the_console_asks_before_it_replaces_a_scheduled_change() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, REWARD);
    let _process = site.start();
    let announced = r#"{"points_per_round":30}"#;
    site.run_ok(&["policy", "stage", "reward", "--policy-config", announced, "--activate", "--in", "7d"]);
    stage_reward(&site, 20, "--wait");
    tab.open(&site.api, "policies/reward");
    tab.click("header button", "Sign in");
    tab.sign_in(&admin_token(&site.folder.join("data")));

    tab.click(".card:has(h2 .info) button", "Activate…");
    let digest = get(&site.api, "/v1/policies")["slots"]["reward"]["scheduled"]["digest"].take();
    let digits = &digest.as_str().unwrap()["sha256:".len()..][..8];
    tab.see(".preview [role=alert]", &format!("would cancel the change to reward-flat ({digits}) that is scheduled"));
    tab.fill("[name=reason]", "a test");
    tab.wait_for("!document.querySelector('[name=despite]').form.checkValidity()");
    tab.click(".preview label", "Activate the policy despite the warning");
    tab.confirm("points_per_round: 15 → 20", "a test");
    wait_for_points(&site.api, 20);
    tab.assert_no_problems(&[]);
}

/// Confirms the open dialog, and returns while its request is held back.
pub fn confirm_and_hold(tab: &mut Tab) {
    tab.see(".preview", "points_per_round");
    tab.0.evaluate(HOLD_NEXT_CHANGE).unwrap();
    tab.fill("[name=reason]", "a test");
    tab.press("Enter", "\r");
    tab.wait_for("Boolean(release)");
}

/// Follows the hint of a refusal.
fn start_rollback_again(tab: &mut Tab) {
    tab.see("dialog [role=alert]", "Preview it again");
    tab.click("dialog button", "Preview again");
    tab.see("dialog button", "Roll back");
}

pub fn stage_reward(site: &Site, points: u64, option: &str) {
    let config = format!(r#"{{"points_per_round":{points}}}"#);
    site.run_ok(&["policy", "stage", "reward", "--policy-config", &config, option, "--accept-warnings"]);
}
