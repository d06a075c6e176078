//! A closed network with private reads, named operators, approvers and an owner.

use std::path::Path;

use cluster::kit::strikes::LENIENT;
use cluster::kit::{Process, Site, request, run_ok, until};
use serde_json::{Value, json};

use super::tab::{Tab, finished_download};
use super::{MARKUP, ROW, admin_token};

const ACTIONS: &str =
    "[...document.querySelectorAll('main button')].map(e => e.textContent).filter(e => e.endsWith('…')).join()";

struct Network {
    site: Site,
    auditor: String,
    operator: String,
    admin: String,
}

impl Network {
    /// Runs a command in the super's folder, where it finds the admin socket.
    fn run(&self, command: &str) -> String {
        self.site.run_ok(&command.split(' ').collect::<Vec<_>>())
    }

    /// Runs a command that signs a request. Such commands use the REST API.
    fn submit(&self, command: &str) {
        self.run(&format!("{command} --api {} --token-file data/admin.token", self.site.api));
    }

    fn new_key(&self, file: &str) -> String {
        self.run(&format!("key new {file}"));
        public_key(&self.site.folder, file)
    }
}

fn read(site: &Site, token: &str, path: &str) -> Value {
    request(&site.api, "GET", path, &[("authorization", &format!("Bearer {token}"))], b"").unwrap().json
}

fn public_key(folder: &Path, file: &str) -> String {
    run_ok(folder, &["key", "show", file]).trim().to_owned()
}

#[test]
fn console_of_a_closed_network_follows_roles_and_approvals() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, &format!("[rest]\npublic = false\n{LENIENT}"));
    site.edit_config("[cluster]\n", "[cluster]\nadmission = \"invited\"\n");
    let _process = site.start();
    let token = admin_token(&site.folder.join("data"));
    until("a settled round", || (read(&site, &token, "/v1/status")["round"].as_u64() > Some(1)).then_some(()));
    let [auditor, operator, admin] = [("ann", "auditor"), ("otto", "operator"), ("ada", "admin")]
        .map(|(name, role)| site.run_ok(&["operators", "add", name, "--role", role]).trim().to_owned());
    let network = Network { site, auditor, operator, admin };

    tab.open(&network.site.api, "");
    tab.see("main h1", "Sign in");
    tab.sign_in(&network.auditor);
    tab.see(".identity", "annauditor");
    tab.see("[role=status]", "Live");
    tab.click("header nav a", "Activity");
    tab.see(".page-head", "The network is closed");

    let follower = Site::of_follower(folder.path(), "follower-1", &network.site);
    let process = follower.start();
    let key = public_key(&follower.folder, "node.key");
    tab.open(&follower.api, "");
    tab.see(".notice", "admits only invited nodes");
    tab.see("code", &format!("pingward nodes admit {key}"));
    // The follower's page would report the restart below, at a time that the test cannot know.
    tab.open(&network.site.api, "");
    tab.see("[role=status]", "Live");
    let owner = network.new_key("owner.key");
    network.run(&format!("nodes admit {key} --owner {owner}"));
    // A refused follower waits before it tries again.
    process.kill();
    let _process = follower.start();
    until("the follower to join", || {
        read(&network.site, &token, &format!("/v1/nodes/{key}"))["owner"].as_str().map(drop)
    });
    tab.assert_no_problems(&["net::ERR_"]);

    a_download_sends_the_token(&mut tab, &network, &key, folder.path());
    each_role_sees_its_buttons(&mut tab, &network, &key);
    only_an_approved_policy_can_be_activated(&mut tab, &network);
    a_replaced_key_leads_to_its_successor(&mut tab, &network, &key, &owner);
    an_operator_expels_and_is_revoked(&mut tab, &network);
    let token = an_admin_adds_an_operator(&mut tab, &network);
    an_operator_invites(&mut tab, &network, &token, folder.path());
}

fn switch_to(tab: &mut Tab, token: &str) {
    tab.click("header button", "Sign out");
    tab.sign_in(token);
    // A read of several steps can continue after the sign-out.
    tab.assert_no_problems(&["status of 403"]);
}

fn a_download_sends_the_token(tab: &mut Tab, network: &Network, key: &str, folder: &Path) {
    tab.open(&network.site.api, &format!("nodes/{key}"));
    tab.call("Page.setDownloadBehavior", &json!({ "behavior": "allow", "downloadPath": folder }));
    tab.unfold("Earnings");
    tab.click("button", "All entries as CSV");
    let file = folder.join(format!("entries-{}.csv", &key[..8]));
    assert!(until("the download", || finished_download(&file)).starts_with("time_utc,"));
    let has_token = |event: &Value| event["params"]["request"]["url"].to_string().contains(&network.auditor);
    assert!(!tab.0.events.iter().any(has_token), "a URL contains the token");
}

fn each_role_sees_its_buttons(tab: &mut Tab, network: &Network, key: &str) {
    let invitations = "Invite…,Admit a key…";
    for (token, on_node, on_invitations, is_admin) in [
        (&network.auditor, "", "", false),
        (&network.operator, "Declare maintenance…,Ban…,Expel…", invitations, false),
        (&network.admin, "Declare maintenance…,Ban…,Expel…,Approve an endpoint…", invitations, true),
    ] {
        switch_to(tab, token);
        tab.open(&network.site.api, &format!("nodes/{key}"));
        tab.unfold("Service");
        tab.see(".fold p", "Checks are off");
        tab.wait_for(&format!("{ACTIONS} === '{on_node}'"));
        tab.open(&network.site.api, "invitations");
        tab.see(".card", "There is no valid invitation");
        tab.wait_for(&format!("{ACTIONS} === '{on_invitations}'"));
        for (screen, selector, text, for_admins) in [
            ("settings?q=cluster.admission", ".setting strong", "invited", "Change…"),
            ("payouts", ".card", "No payout", "Close a payout…"),
            ("operators", "td", "otto", "Add…,Revoke…,Revoke…,Revoke…"),
        ] {
            tab.open(&network.site.api, screen);
            tab.see(selector, text);
            tab.wait_for(&format!("{ACTIONS} === '{}'", if is_admin { for_admins } else { "" }));
            let has_note = "document.querySelector('.page-head').textContent.includes('need the role admin')";
            tab.wait_for(&format!("{has_note} !== {is_admin}"));
        }
    }
    tab.assert_no_problems(&[]);
}

fn only_an_approved_policy_can_be_activated(tab: &mut Tab, network: &Network) {
    let [alice, bob] = ["alice.key", "bob.key"].map(|file| network.new_key(file));
    network.run(&format!("policy approvers set --threshold 2 alice={alice} bob={bob} --key alice.key --key bob.key"));
    tab.open(&network.site.api, "policies/reward");
    tab.click("button", "Stage…");
    tab.fill("[name='config.points_per_round']", "25");
    tab.click("dialog button", "Preview");
    tab.click("dialog button", "Stage");
    tab.see("dialog", "It needs 2 approvals");
    tab.close_dialog();

    let staged = ".card:has(h2 .info)";
    tab.see(staged, "0 of 2");
    let command = format!("document.querySelector('{staged} dd:last-child code').textContent");
    let command = tab.0.evaluate(&command).unwrap();
    let approve = |file| network.submit(&command.as_str().unwrap().replace("pingward ", "").replace("FILE", file));
    approve("alice.key");
    tab.see(staged, "Approved byaliceMissingbob");
    tab.wait_for(&format!("!{ACTIONS}.includes('Activate')"));
    approve("bob.key");
    tab.click(&format!("{staged} button"), "Activate…");
    // If no node was up in the last round, the console asks.
    tab.see(".preview", "It replaces");
    tab.wait_for("(document.querySelector('[name=despite]')?.click(), true)");
    tab.confirm("It replaces", "pay more");
    tab.assert_no_problems(&[]);
}

fn a_replaced_key_leads_to_its_successor(tab: &mut Tab, network: &Network, key: &str, owner: &str) {
    tab.open(&network.site.api, &format!("nodes/{key}"));
    tab.unfold("Keys");
    tab.see(".facts", owner);
    let next = network.new_key("next.key");
    network.submit(&format!("owner replace-key {key} --owner-key owner.key --new-key next.key --yes"));
    tab.see(".notice", &format!("The key {} was replaced", &key[..8]));
    tab.see(".page-head", &next[..8]);
    tab.unfold("Keys");
    tab.see(".facts", &format!("Former keys{key}"));
    tab.click("a", "Nodes of this owner");
    tab.see(".page-head", "1 of 1 node");
    tab.click(&format!("{ROW} a"), "follower-1");
    tab.assert_no_problems(&["status of 410", "status of 404"]);
}

fn an_operator_expels_and_is_revoked(tab: &mut Tab, network: &Network) {
    switch_to(tab, &network.operator);
    tab.click("button", "Expel…");
    tab.confirm("Only an admin can take it back", "it left the consortium");
    tab.see(".notice", "it left the consortium");
    tab.see(".stat", "Stateexpelled");
    tab.wait_for(&format!("{ACTIONS} === ''"));
    tab.open(&network.site.api, "changes");
    tab.see("tr", "ottoon super-1it left the consortium");
    tab.see("tr", "adaon super-1pay more");
    tab.assert_no_problems(&[]);

    network.run("operators revoke otto --yes");
    tab.see(".sign-in [role=alert]", "revoked");
    tab.wait_for("sessionStorage.length === 0 && !document.querySelector('table')");
    tab.assert_no_problems(&["status of 403", "net::ERR_"]);
}

/// Confirms the open dialog, and returns the secret that it shows. No request may have contained that.
fn confirm_and_copy(tab: &mut Tab, preview: &str) -> String {
    tab.see(".preview", preview);
    tab.fill("[name=reason]", MARKUP);
    tab.press("Enter", "\r");
    let shown = tab.0.wait_for("document.querySelector('.secret code').textContent").unwrap();
    let secret = shown.as_str().unwrap().trim_start_matches("pingward join ").to_owned();
    tab.close_dialog();
    assert!(!tab.0.events.iter().any(|event| event.to_string().contains(&secret)), "the page has sent the secret");
    secret
}

fn an_admin_adds_an_operator(tab: &mut Tab, network: &Network) -> String {
    tab.sign_in(&network.admin);
    tab.open(&network.site.api, "operators");
    tab.click("[title='Revoke the token of ann']", "");
    tab.confirm("stops working", "the audit is over");
    assert_eq!(read(&network.site, &network.auditor, "/v1/status")["code"], "bad_token");
    tab.click("button", "Add…");
    tab.fill("[name=name]", "olga");
    tab.choose("[name=role]", "operator");
    tab.fill("[name=length]", "7");
    tab.press("Enter", "\r");
    let token = confirm_and_copy(tab, "for 7 d");
    tab.see("tr", "olgaoperator");
    token
}

/// The page encodes the join token itself, so a real follower must accept it.
fn an_operator_invites(tab: &mut Tab, network: &Network, token: &str, folder: &Path) {
    switch_to(tab, token);
    tab.open(&network.site.api, "invitations");
    tab.click("button", "Invite…");
    tab.fill("[name=uses]", "2");
    tab.fill("[name=class]", "3");
    tab.press("Enter", "\r");
    let invitation = confirm_and_copy(tab, "2 nodes");
    let _guest = Process::start("guest", folder, &["join", &invitation, "--dir", "guest", "--rest", "127.0.0.1:0"]);
    tab.see("[data-label=Used]", "1 of 2");
    tab.see("[data-label=Terms]", "class 3");
    tab.click("button", "Revoke…");
    tab.confirm("Nodes that have joined stay", "one is enough");
    tab.see(".card", "There is no valid invitation");

    let key = network.new_key("friend.key");
    tab.click("button", "Admit a key…");
    tab.fill("[name=key]", &key);
    tab.press("Enter", "\r");
    tab.confirm(&key, "a friend");
    tab.see("tr", &format!("{} admitted", &key[..8]));
    tab.open(&network.site.api, "changes?operator=olga");
    tab.see("td", MARKUP);
    tab.assert_no_problems(&[]);
}

#[test]
fn an_owner_reads_in_a_private_network_with_the_key_of_its_node() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, "[rest]\npublic = false\n");
    let _process = site.start();
    let follower = Site::of_follower(folder.path(), "follower-1", &site);
    let _follower = follower.start();
    let (token, key) = (admin_token(&site.folder.join("data")), public_key(&follower.folder, "node.key"));
    until("points", || (read(&site, &token, &format!("/v1/nodes/{key}"))["earned"].as_u64() > Some(0)).then_some(()));
    let as_owner = |words: &[&str]| follower.run_ok(&[words, &["--config", "node.toml", "--api", &site.api]].concat());
    assert!(as_owner(&["explain", "follower-1"]).contains("follower-1"));
    let token = as_owner(&["owner", "token"]);

    let Some(mut tab) = Tab::start() else { return };
    tab.open(&site.api, "");
    tab.sign_in(token.trim());
    tab.see(".identity", "own nodes");
    tab.click("main td a", "follower-1");
    tab.unfold("Earnings");
    tab.see(".facts", "Payout address");
    // This token cannot read whether checks are on, nor any payout.
    tab.unfold("Service");
    tab.see(".fold p", "no result of a check");
    tab.open(&site.api, "payouts/first");
    tab.see("main p", "your token shows only your own nodes");
    tab.assert_no_problems(&[]);
}
