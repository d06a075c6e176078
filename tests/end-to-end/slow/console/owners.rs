//! What owners do in the console, and what operators do for them.

use std::path::Path;

use cluster::kit::strikes::kill_until;
use cluster::kit::{Process, Site, get, start_followers, until, wait_for_standing};
use serde_json::json;

use super::tab::{Tab, finished_download};
use super::{MARKUP, admin_token, node_field};

/// A node that misses rounds stays warned for the whole test.
const ONLY_WARNINGS: &str =
    "[policy.ban]\ncomponent = \"builtin:ban-strikes\"\nconfig = { suspend = 900, ban = 901 }\n";
const TOTAL: &str = "document.querySelector('tfoot [data-label=Points]').textContent";

#[test]
fn console_leads_owners_from_a_warning_to_a_payout() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, ONLY_WARNINGS);
    site.add_config(&format!("[rest]\npublic_url = \"{}\"\n", site.api));
    let _process = site.start();
    let (followers, mut processes): (Vec<_>, Vec<_>) = start_followers(&site, folder.path(), 4).into_iter().unzip();

    let _restarted = a_warning_leads_to_advice(&mut tab, &site, &followers[0], processes.remove(0));
    maintenance_is_shown(&mut tab, &site, &followers[0]);
    tab.open(&site.api, "payouts");
    tab.see(".card", "No payout has been closed yet");
    tab.wait_for("!document.querySelector('main button')");
    tab.click("header button", "Sign in");
    tab.sign_in(&admin_token(&site.folder.join("data")));
    objections_are_answered(&mut tab, &site, &followers[2..]);
    earnings_are_added_up(&mut tab, &site.api, folder.path());
    a_payout_is_closed(&mut tab, &site, &followers[2]);
    a_retired_node_has_no_standing(&mut tab, &site, &followers[1]);
    bans_become_more_lenient(&mut tab, &site.api, folder.path());
    new_screens_fit_a_phone(&mut tab, &site.api);
}

#[test]
fn an_operator_declares_and_ends_maintenance_on_the_page_of_a_node() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, ONLY_WARNINGS);
    let _process = site.start();
    let _followers = start_followers(&site, folder.path(), 1);

    tab.open(&site.api, "nodes/f-1");
    tab.click("header button", "Sign in");
    tab.sign_in(&admin_token(&site.folder.join("data")));
    tab.click("button", "Declare maintenance…");
    tab.fill("[name=length]", "2");
    tab.press("Enter", "\r");
    tab.confirm("out of the pool", MARKUP);
    tab.see(".notice.info q", MARKUP);
    tab.see("button", "End maintenance…");

    tab.use_phone();
    tab.see_without_overflow(&site.api, "maintenance", "[data-label=By]", MARKUP);
    tab.see_without_overflow(&site.api, "nodes/f-1", "button", "End maintenance…");
    tab.click("button", "End maintenance…");
    tab.confirm(MARKUP, "done");
    tab.wait_for("!document.querySelector('.notice.info q')");

    let start = (std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() + 86_400_000).to_string();
    for reason in ["new disks", "new cables"] {
        site.run_ok(&["maintenance", "add", "f-1", "--start", &start, "--for", "1h", "--reason", reason]);
    }
    tab.open(&site.api, "maintenance");
    tab.see("[data-label=By]", "new disks");
    tab.open(&site.api, "nodes/f-1");
    tab.click("button", "Cancel maintenance…");
    tab.see(".preview", "new disks");
    tab.confirm("new cables", "postponed");
    tab.wait_for("!document.querySelector('.notice.info q')");
}

/// Runs a command as the owner does: with nothing but the node's config.
fn run_as_owner(follower: &Site, arguments: &[&str]) {
    follower.run_ok(&[arguments, &["--config", "node.toml"]].concat());
}

/// One step leads from the link in a message to the advice, and one from the node's own page to the evidence.
fn a_warning_leads_to_advice(tab: &mut Tab, site: &Site, follower: &Site, process: Process) -> Process {
    kill_until(&site.api, follower, process, |member| member["standing"] == "warned");
    tab.open(&site.api, "nodes/f-1");
    tab.see(".notice", "f-1 was not connected");
    tab.see(".advice", "Start the node.");
    tab.see(".advice code", "pingward doctor --config node.toml");
    tab.unfold("Explanation");
    tab.click("#explanation summary", "Evidence");
    tab.see("#explanation .recent [data-is=down]", "");
    tab.wait_for(r"!/`|\+x|\dZ/.test(document.querySelector('main').textContent)");
    tab.wait_for("document.title.startsWith('f-1 ·')");

    let process = follower.start();
    wait_for_standing(&site.api, "f-1", "good");
    tab.open(&follower.api, "");
    tab.see(".stat", "Stateup");
    let link = tab.0.wait_for("document.querySelector('.outages a').href").unwrap();
    tab.0.open(link.as_str().unwrap()).unwrap();
    tab.see("h2", "Latest outages");
    tab.see("#explanation", "Explanation of round");
    tab.wait_for("document.activeElement.id === 'explanation'");
    tab.assert_no_problems(&[]);
    process
}

fn maintenance_is_shown(tab: &mut Tab, site: &Site, follower: &Site) {
    run_as_owner(follower, &["maintenance", "declare", "--for", "30m"]);
    tab.open(&follower.api, "");
    tab.see(".notice.info", "aintenance");
    tab.open(&site.api, "");
    tab.click("header summary", "More");
    tab.click(".menu a", "Maintenance");
    tab.see("tr", "f-1");
    tab.see("[data-label=Length]", "30 min");
    tab.wait_for("!document.querySelector('header details').open");
}

/// Leaves both followers banned.
fn objections_are_answered(tab: &mut Tab, site: &Site, followers: &[Site]) {
    // A sentence of 150 characters has more than 200 bytes in this script.
    let reason = "я".repeat(150);
    for follower in followers {
        tab.open(&site.api, &format!("nodes/{}", follower.name));
        tab.see("h1", &follower.name);
        tab.click("button", "Ban…");
        tab.fill("[name=length]", "99999999");
        tab.press("Enter", "\r");
        tab.see("dialog [role=alert]", "");
        tab.fill("[name=length]", "2");
        tab.press("Enter", "\r");
        tab.confirm("2 h (14,400 rounds)", &reason);
        run_as_owner(follower, &["object", "--reason", MARKUP]);
    }
    status_page_shows_two_bans(tab, &site.api);
    tab.see(".notice", "2 objections wait for an answerThe oldest is from f-3");
    tab.click("a", "Show the objections");
    tab.see("h2", "2 open objections");
    tab.click(".objection button", "Reject…");
    tab.see("dialog h2", "f-3");
    tab.fill("[name=reason]", &"x".repeat(1_001));
    tab.see(".problem", "the limit is 1,000");
    let answer = format!("{MARKUP} {}", "x".repeat(300));
    tab.confirm(MARKUP, &answer);
    tab.see("h2", "1 open objection");
    tab.wait_for("document.activeElement.tagName === 'H1'");
    tab.click(".objection:has(.badge.plain) a", "Show the evidence");
    tab.see("h1", "f-3");
    tab.unfold("1 objection");
    tab.see(".objection q", &answer);
    tab.assert_no_problems(&["status of 4"]);
}

/// Two steps lead to the sums of a month: the names, and the period. Banned nodes earn nothing, so the sums stay.
fn earnings_are_added_up(tab: &mut Tab, api: &str, folder: &Path) {
    tab.click("header nav a", "My nodes");
    tab.fill("[name=nodes]", "f-3 f-9");
    tab.press("Enter", "\r");
    tab.see("[role=alert]", "No node has the name or key f-9");
    tab.fill("[name=nodes]", "f-3, f-4");
    tab.press("Enter", "\r");
    tab.choose("[aria-label=Period]", "12-months");
    tab.see("h2", "Points by month");
    let keys = ["f-3", "f-4"].map(|name| node_field(api, name, "node"));
    let earned: i64 = keys.iter().map(|key| get(api, &format!("/v1/nodes/{key}"))["earned"].as_i64().unwrap()).sum();
    let has_total = format!("{TOTAL}.replaceAll(',', '') === '+{earned}'");
    tab.wait_for(&has_total);
    tab.see(".chart canvas", "");
    tab.wait_for(&format!("location.hash.includes('keys={}') && location.hash.includes('tz=')", keys.join(",")));

    tab.call("Page.setDownloadBehavior", &json!({ "behavior": "allow", "downloadPath": folder.join("downloads") }));
    tab.click("a", "Download as CSV");
    let csv = until("the download", || {
        let file = folder.join("downloads").read_dir().ok()?.next()?.ok()?.path();
        (file.extension()? == "csv").then(|| finished_download(&file))?
    });
    let column = csv.lines().next().unwrap().split(',').position(|name| name == "points").unwrap();
    let points = csv.lines().skip(1).map(|line| line.split(',').nth(column).unwrap().parse::<i64>().unwrap());
    assert_eq!(points.sum::<i64>(), earned, "{csv}");

    tab.open(api, "my-nodes?keys=f-1&tz=UTC");
    tab.see("td a", "f-1");
    tab.click("a", "Show my list");
    tab.wait_for(&has_total);
    tab.click("[aria-label='Remove f-4']", "");
    tab.wait_for(&format!("Object.values(localStorage).join() === 'keys={}'", keys[0]));
    tab.wait_for(r"/from=\d{4}-\d\d-\d\d&to=\d{4}/.test(location.hash)");

    // A frame has its own window, so its changes reach this page as those of another tab do.
    let other_tab = "document.body.appendChild(document.createElement('iframe')).contentWindow.localStorage";
    tab.wait_for(&format!("({other_tab}.setItem(localStorage.key(0), 'keys={}'), true)", keys.join(",")));
    tab.see("td a", "f-4");
    tab.assert_no_problems(&[]);
}

fn a_payout_is_closed(tab: &mut Tab, site: &Site, follower: &Site) {
    let address = "<b>IBAN</b>";
    run_as_owner(follower, &["owner", "payout-address", address]);
    let earned = get(&site.api, "/v1/nodes/f-3")["earned"].as_i64().unwrap();
    let close = |tab: &mut Tab, after: &str| {
        tab.open(&site.api, "payouts");
        tab.click("button", "Close a payout…");
        tab.fill("[name=name]", "2027.01");
        tab.wait_for("document.querySelector('[name=after]').value === ''");
        tab.fill("[name=after]", after);
        tab.fill("[name=decimals]", "0");
        tab.fill("[name=price]", "2");
        tab.press("Enter", "\r");
    };
    close(tab, "2026.12");
    tab.see("dialog [role=alert]", "may have lost the payout");
    tab.click("dialog button", "Cancel");
    close(tab, "none");
    tab.see(".preview tr", "no payout address3");

    // Three nodes have no address, so a budget needs its own confirmation.
    let preview_with = |tab: &mut Tab, basis: &str| {
        tab.click("dialog button", "Edit the input");
        tab.wait_for(&format!("document.querySelector('[name=basis]').value = '{basis}'"));
        tab.click("dialog button", "Preview");
    };
    preview_with(tab, "budget");
    tab.see(".preview .notice", "per point covers all points");
    tab.wait_for("!document.querySelector('[name=despite]').checkValidity()");
    preview_with(tab, "rate");
    tab.see(".preview", "2 per point");
    tab.confirm(address, "the first month");
    tab.see("h1", "Payout 2027.01");
    tab.wait_for(&format!(
        "document.querySelector('tbody').textContent.replaceAll(',', '') === 'f-3{address}{earned}{}'",
        2 * earned
    ));
    close(tab, "none");
    tab.see("dialog [role=alert]", "2027.01");
    tab.click("dialog button", "Cancel");
    let payment = "tr:has([href='#/payouts/2027.01'])";
    tab.open(&site.api, "my-nodes");
    tab.see(payment, address);
    tab.open(&site.api, "my-nodes?keys=f-3&tz=UTC&from=2020-01-01&to=2020-01-31");
    tab.see(".stat", "Points earned02020-01-01");
    tab.wait_for("!document.querySelector('[data-label=Payout]')");
    tab.open(&site.api, "nodes/f-3");
    tab.see(".stat", "paid out");
    tab.unfold("Earnings");
    tab.see(payment, address);
    tab.open(&site.api, "changes?topic=points");
    tab.click("td a", "payout");
    tab.see("h1", "Payout 2027.01");
    tab.click("button", "Return rows…");
    tab.fill("[name=address]", address);
    tab.press("Enter", "\r");
    tab.confirm("at the same address again", "the transfer failed");
    tab.see("td .badge", "returned");
    tab.fill("[type=search]", "f-4");
    tab.see(".card", "No row matches");
    tab.assert_no_problems(&["409"]);
}

fn a_retired_node_has_no_standing(tab: &mut Tab, site: &Site, follower: &Site) {
    run_as_owner(follower, &["retire", "--yes"]);
    tab.open(&site.api, "");
    tab.see(".health", "1 of 3 nodes is up");
    tab.see("h2", "2 nodes are not up");
    tab.open(&site.api, "nodes/f-2");
    tab.see(".stat", "Stateretired");
    tab.wait_for("!document.querySelector('main').textContent.includes('Ban…')");
}

/// The preview, the confirmation and the change log all say what changes.
fn bans_become_more_lenient(tab: &mut Tab, api: &str, folder: &Path) {
    let (forwards, back) = ("ban: 901 → 1200 (7 min 30.5 s → 10 min)", "ban: 1200 → 901 (10 min → 7 min 30.5 s)");
    tab.open(api, "settings?q=ban");
    tab.click(".card:has([href='#/policies/ban']) button", "Stage…");
    tab.see(".config-key", "Misses in a row after which a node is banned");
    tab.fill("[name='config.ban']", "1200");
    tab.press("Enter", "\r");
    tab.see(".preview", forwards);
    tab.click("dialog button", "Stage");
    until("the policy to be ready", || {
        let staged = get(api, "/v1/policies")["slots"]["ban"]["staged"].take();
        let policy = staged.as_array()?.iter().find(|policy| policy["config"]["ban"] == 1200)?;
        (policy["replicas"][0]["state"] == "ready").then_some(())
    });
    tab.click("dialog button", "Activate…");
    tab.see(".preview", "It replaces");
    tab.confirm(forwards, "homes have outages");
    tab.open(api, "policies/ban");
    tab.see(".card:has(h2 .plain)", back);
    tab.click("button", "Roll back…");
    tab.confirm(back, "too lenient");

    tab.open(api, "changes?topic=policies");
    tab.see("tr:has(> [data-label=Kind] a)", forwards);
    tab.fill("input[type=search]", "too lenient");
    tab.wait_for("[...document.querySelectorAll('[data-label=Kind]')].map(e => e.textContent).join() === 'rollback'");
    tab.see("td", back);
    tab.open(api, "changes?node=f-4");
    tab.click("[data-label=Change] a", "f-4");
    tab.see("h1", "f-4");

    let file = folder.join("other.wasm");
    std::fs::write(&file, "").unwrap();
    tab.open(api, "policies/ban");
    tab.click("button", "Stage…");
    tab.choose("[name=source]", "(file)");
    tab.choose_file("[name=file]", &file);
    tab.wait_for("document.querySelector('textarea').value === '{}'");
    tab.click("dialog button", "Cancel");
    tab.assert_no_problems(&[]);
}

fn new_screens_fit_a_phone(tab: &mut Tab, api: &str) {
    tab.use_phone();
    for (screen, selector, text) in [
        ("my-nodes", "td", "f-3"),
        ("objections", "q", MARKUP),
        ("maintenance", "td", "f-1"),
        ("payouts", "td", "2027.01"),
        ("payouts/2027.01", "td", "f-3"),
        ("statements", "h2", "Latest statement"),
        ("invitations", "h2", "Valid tokens"),
        ("operators", ".card", "No operator"),
    ] {
        tab.see_without_overflow(api, screen, selector, text);
    }
    tab.wait_for("document.querySelector('header nav').offsetHeight < 60");

    let narrow = json!({ "width": 320, "height": 740, "deviceScaleFactor": 1, "mobile": false });
    tab.call("Emulation.setDeviceMetricsOverride", &narrow);
    tab.see_without_overflow(api, "my-nodes", "td", "f-3");
    tab.wait_for(
        "(cell => cell.offsetWidth === cell.parentNode.offsetWidth)(document.querySelector('[data-label=Node]'))",
    );
    tab.assert_no_problems(&[]);
}

/// Two of the four followers are banned, and the others are up.
fn status_page_shows_two_bans(tab: &mut Tab, api: &str) {
    tab.open(api, "");
    tab.see(".health .warn", "degraded: 2 of 4 nodes are up.");
    tab.see("h2", "2 nodes are not up");
    tab.see(".node-rows li:has([data-is=absent]):has([data-standing=banned])", "f-3");
    tab.see(".outages [data-label=Nodes] a", "");
    tab.open(api, "activity");
    tab.see(".u-legend", "Up2Down2Doubtful0Maintenance0Unknown0");
    tab.open(api, "nodes/f-3");
    tab.see(".first-day, .days-text", "absent");
    tab.see(".page-head + .card .strip [data-standing=banned]", "");
    tab.unfold("Embed a badge");
    tab.see(".embed code", "/badge.svg)](http://");
    tab.wait_for("document.querySelector('.embed img').naturalWidth > 100");
    tab.open(api, "");
}
