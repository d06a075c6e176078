//! The screens of service checks. The operator is signed in, and the demo's three mirrors are fresh.

use cluster::kit::{Process, get, until};

use super::tab::Tab;
use super::{MARKUP, ROW, api_of, node_field};

const STALE: &str = "3 days behind, limit 6 h";

pub fn a_broken_service_is_shown_everywhere(tab: &mut Tab, api: &str, demo: &mut Process) {
    tab.open(api, "");
    tab.see(".stat", "checks: enforce");
    tab.click("header nav a", "Pool");
    tab.see("td", "follower-3");
    demo.type_line("break follower-3");
    tab.wait_for("[...document.querySelectorAll('[data-label=Node]')].map(e => e.textContent).join() === 'follower-1,follower-2'");
    tab.click("a", "Show the reasons");
    tab.see("[aria-rowindex='2']", STALE);
    tab.see("[aria-rowindex='2']", "check failed");
    tab.click(&format!("{ROW} a"), "follower-3");
    let reason_and_round_are_shown = |tab: &mut Tab| {
        tab.see(".notice", STALE);
        tab.see("tr:has([data-label=Duration])", &format!("super-1failed{STALE}"));
        tab.see(".strip [data-is='check failed']", "");
    };
    reason_and_round_are_shown(tab);
    tab.see(".facts", "In the poolno");
    tab.wait_for(
        "/^follower-3 failed its check(?!.*(miss|next answer))/.test(document.querySelector('.notice').textContent)",
    );
    tab.open(&api_of(api, "follower-3"), "");
    tab.see("h2", "Your service");
    reason_and_round_are_shown(tab);
    tab.assert_no_problems(&[]);
}

/// The preview of `enforce` counts the broken mirror.
pub fn mode_is_changed(tab: &mut Tab, api: &str) {
    tab.open(api, "settings?q=checks.mode");
    tab.see(".setting", "default off");
    let choose = |tab: &mut Tab, mode: &str, preview: &str| {
        tab.click("button", "Change…");
        tab.wait_for(&format!("(document.querySelector('dialog select').value = '{mode}', true)"));
        tab.click("dialog button", "Preview");
        tab.confirm(preview, "a trial");
        tab.see(".setting strong", mode);
    };
    choose(tab, "observe", "checks.mode: enforce → observe");
    until("all followers to be up", || (get(api, "/v1/rounds?limit=1")["rounds"][0]["up"] == 3).then_some(()));
    choose(tab, "enforce", "1 of 3 members would no longer be up");
}

pub fn endpoint_is_approved_and_withdrawn(tab: &mut Tab, api: &str, demo: &mut Process) {
    demo.type_line("repair follower-3");
    let declared = node_field(api, "follower-3", "endpoint");
    tab.open(api, &format!("nodes/{}", node_field(api, "follower-3", "node")));
    tab.click("button", "Approve an endpoint…");
    tab.fill("[name=endpoint]", &format!("{declared}/debian"));
    tab.press("Enter", "\r");
    tab.confirm("/debian", "it has moved");
    tab.see(".facts", &format!("{declared}/debian approved by an operatorIn the poolyes"));
    tab.click("button", "Withdraw…");
    tab.confirm("at the node's own address", "it is back");
    tab.see(".facts", &format!("{declared} declared by the nodeIn the poolyes"));
}

pub fn a_wrong_check_is_rolled_back(tab: &mut Tab, api: &str) {
    tab.open(api, "policies/check");
    tab.see(".facts", "TransportHTTP");
    tab.click("button", "Stage…");
    tab.fill("[name=config]", &format!(r#"{{"contains": "{MARKUP}"}}"#));
    tab.click("dialog button", "Preview");
    tab.see(".preview", "A check has no dry run");
    tab.see(".preview .changed-values", MARKUP);
    tab.click("dialog button", "Stage");
    tab.close_dialog();
    tab.see(".card:has(h2 .info)", "super-1 ready");
    tab.wait_for("!/shadow|Fuel/.test(document.querySelector('main').textContent)");
    tab.click("button", "Activate…");
    tab.confirm("It replaces check-http", "a mistake");

    tab.open(api, "");
    tab.see(".notice", "Nearly all checks of a super fail at once");
    tab.click(".notice a", "Show the reasons");
    tab.see(ROW, MARKUP);
    tab.open(api, "pool");
    tab.see(".notice", "This list is old");
    tab.see("td", "follower-1");

    tab.open(api, "policies/check");
    tab.click("button", "Roll back…");
    tab.confirm("replaces check-http", "it was wrong");
    until("a trusted round", || (get(api, "/v1/status")["suspect_rounds"] == 0).then_some(()));
    tab.assert_no_problems(&[]);
}
