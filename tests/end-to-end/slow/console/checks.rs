//! The screens of service checks. In the steps on the demo, the operator is signed in, and the three mirrors are fresh.

use std::net::Ipv4Addr;

use cluster::kit::{Process, Site, WebServer, get, start_super, until, wait_until_paid};

use super::tab::Tab;
use super::{MARKUP, NAMES, ROW, admin_token, api_of, node_field};

const STALE: &str = "3 days behind, limit 6 h";

fn preview_notice(tab: &mut Tab) -> String {
    tab.see(".preview .notice", "");
    let text = tab.0.evaluate("document.querySelector('.preview').textContent").unwrap().to_string();
    // If a wait for another text fails, the output shows why.
    eprintln!("the preview: {text}");
    text
}

#[test]
fn a_new_cluster_gets_an_enforced_check_by_clicks() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "[checks]\ntimeout_ms = 250\nallow_networks = ['127.0.0.1']\n");
    let _followers = [("fresh", "synced"), ("empty", "")].map(|(name, page)| {
        let port = WebServer::with_body(Ipv4Addr::LOCALHOST, "200 OK", page).address.port();
        let follower = Site::of_follower(folder.path(), name, &site);
        follower.add_config(&format!("[service]\nport = {port}\n"));
        let process = follower.start();
        wait_until_paid(&site.api, name);
        process
    });
    tab.open(&site.api, "settings?q=checks.mode");
    tab.click("header button", "Sign in");
    tab.sign_in(&admin_token(&site.folder.join("data")));
    tab.see(".setting a", "Choose a check first");
    tab.wait_for("!document.querySelector('.setting button')");
    tab.open(&site.api, "nodes?state=in-pool");
    tab.click(".notice a", "Set up checks");

    tab.click(".steps button", "Choose…");
    tab.choose("[name=source]", "check-ntp");
    tab.see(".config-key", "max_offset");
    tab.choose("[name=source]", "check-http");
    tab.fill("[name='config.contains']", "synced");
    tab.click("dialog button", "Preview");
    for (node, result) in [("fresh", "fresh passed"), ("empty", "The body lacks")] {
        // On a loaded machine, a trial can time out.
        until(result, || {
            tab.fill("[list=trial-nodes]", node);
            tab.click(".preview button", "Try");
            preview_notice(&mut tab).contains(result).then_some(())
        });
    }
    assert!(get(&site.api, "/v1/policies")["slots"]["check"].is_null(), "a trial stages nothing");
    tab.click("dialog button", "Stage");
    tab.click("dialog button", "Activate…");
    tab.confirm("It becomes active", "test the mirrors");

    tab.click(".steps button", "Observe…");
    tab.confirm("checks.mode: off → observe", "look first");
    tab.see(".steps", "1 passed, 1 failed");
    // The preview counts only the results of trusted rounds, and it does not change while it is open.
    let count = "1 of 2 nodes would no longer be up: 1 failed its last check";
    until(count, || {
        tab.click(".steps button", "Enforce…");
        if preview_notice(&mut tab).contains(count) {
            return Some(());
        }
        tab.click("dialog button", "Cancel");
        tab.wait_for("!document.querySelector('dialog')");
        None
    });
    tab.confirm(count, "pay for service");
    tab.see("h2", "Checks are enforced");
    tab.assert_no_problems(&[]);
}

#[test]
fn a_secret_is_refused_until_the_operator_declares_it_public() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    tab.open(&site.api, "policies/check");
    tab.click("header button", "Sign in");
    tab.sign_in(&admin_token(&site.folder.join("data")));

    tab.click(".steps button", "Choose…");
    tab.click("dialog button", "Edit as JSON");
    tab.fill("dialog textarea", r#"{"headers":{"x-api-key":"demo"}}"#);
    tab.click("dialog button", "Preview");
    tab.see("dialog", "seems to contain a credential");
    tab.choose("[name=declare_public]", "true");
    tab.click("dialog button", "Preview");
    tab.click("dialog button", "Stage");
    tab.see("dialog", "is staged");
    tab.close_dialog();

    tab.open(&site.api, "invitations");
    for (declaration, answer) in [("true", "Copy it now"), ("", "seems to contain a key")] {
        tab.click("button", "Invite…");
        tab.fill("[name=endpoint]", &format!("127.0.0.1:80/0123456789abcdef0123456789abcdef{}", declaration.len()));
        tab.choose("[name=declare_public]", declaration);
        tab.click("dialog button", "Preview");
        tab.fill("[name=reason]", "a new mirror");
        tab.press("Enter", "\r");
        tab.see("dialog", answer);
        if !declaration.is_empty() {
            tab.close_dialog();
        }
    }
}

pub fn a_broken_service_is_shown_everywhere(tab: &mut Tab, api: &str, demo: &mut Process) {
    tab.open(api, "");
    tab.see(".stat", "checks: enforce");
    tab.click(".stat a", "In the pool");
    tab.see(ROW, "follower-3");
    demo.type_line("break follower-3");
    tab.wait_for(&format!("{NAMES}.sort().join() === 'follower-1,follower-2'"));
    tab.open(api, "nodes?sort=check");
    tab.see("[aria-rowindex='2']", STALE);
    tab.see("[aria-rowindex='2'] .badge", "down");
    tab.click(&format!("{ROW} a"), "follower-3");
    tab.unfold("Explanation");
    tab.unfold("Service");
    let reason_and_round_are_shown = |tab: &mut Tab| {
        tab.see(".notice", STALE);
        tab.see("tr:has([data-label=Duration])", &format!("super-1failed{STALE}"));
        tab.see(".strip [data-is=down]", "");
    };
    reason_and_round_are_shown(tab);
    tab.see(".chart[aria-label*='Ping: '][aria-label*='Check: '][aria-label*='Down in '] canvas", "");
    tab.see(".facts", "In the poolno");
    tab.wait_for(
        "/^follower-3 failed its check(?!.*(miss|next answer))/.test(document.querySelector('.notice').textContent)",
    );
    tab.open(&api_of(api, "follower-3"), "");
    tab.see("h2", "Your service");
    reason_and_round_are_shown(tab);
    tab.assert_no_problems(&[]);
}

pub fn endpoint_is_approved_and_withdrawn(tab: &mut Tab, api: &str, demo: &mut Process) {
    demo.type_line("repair follower-3");
    let declared = node_field(api, "follower-3", "endpoint");
    tab.open(api, &format!("nodes/{}", node_field(api, "follower-3", "node")));
    tab.unfold("Service");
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
    tab.fill("[name='config.contains']", MARKUP);
    tab.click("dialog button", "Preview");
    tab.see(".preview .changed-values", MARKUP);
    tab.click("dialog button", "Stage");
    tab.close_dialog();
    tab.see(".card:has(h2 .info)", "super-1 ready");
    tab.wait_for("!/shadow|Fuel/.test(document.querySelector('main').textContent)");
    tab.click("button", "Activate…");
    tab.see(".preview [role=alert]", "the check would fail every node");
    tab.wait_for("!document.querySelector('[name=despite]').form.checkValidity()");
    tab.click(".preview label", "Activate the policy despite the warning");
    tab.confirm("It replaces check-http", "a mistake");

    tab.open(api, "");
    tab.see(".notice", "fail together");
    tab.click(".notice a", "Show the reasons");
    tab.see(ROW, MARKUP);
    tab.see(".notice", "The pool is old");
    tab.open(api, "nodes?state=in-pool");
    tab.see(".notice", "The pool is old");
    tab.see(ROW, "follower-1");

    tab.open(api, "policies/check");
    tab.click("button", "Roll back…");
    tab.confirm("replaces check-http", "it was wrong");
    until("a trusted round", || (get(api, "/v1/status")["suspect_rounds"] == 0).then_some(()));
    tab.assert_no_problems(&[]);
}
