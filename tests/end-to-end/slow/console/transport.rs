//! What a browser sends over plain HTTP, and under which names it can read a node on loopback.

use cluster::kit::browser::REBOUND_HOST;
use cluster::kit::start_super;

use super::admin_token;
use super::tab::Tab;

#[test]
fn the_console_asks_before_it_sends_a_token_to_another_machine_without_encryption() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let (site, _node) = start_super(folder.path(), "");
    let token = admin_token(&site.folder.join("data"));
    let was_sent = |tab: &Tab| tab.0.events.iter().any(|event| event.to_string().contains(token.trim()));

    tab.open(&site.api, "");
    tab.click("header button", "Sign in");
    tab.see("dialog .notice", "This connection is not encrypted");
    tab.fill("[name=token]", &token);
    tab.press("Enter", "\r");
    tab.wait_for("document.activeElement.name === 'allow_http'");
    assert!(!was_sent(&tab));

    tab.click("dialog label", "Send the token without encryption");
    tab.click("dialog button", "Sign in");
    tab.see("header button", "Sign out");
    assert!(was_sent(&tab));

    tab.open(&site.api.replace("127.0.0.1", "localhost"), "");
    tab.click("header button", "Sign in");
    tab.fill("[name=token]", &token);
    tab.wait_for("!document.querySelector('[name=allow_http]')");
    tab.press("Enter", "\r");
    tab.see("header button", "Sign out");
}

#[test]
fn a_website_whose_name_leads_to_loopback_reads_nothing() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let (site, _node) = start_super(folder.path(), "");

    tab.open(&site.api.replace("127.0.0.1", REBOUND_HOST), "");
    tab.see("body", "rest.public_url");
    tab.wait_for("fetch('/v1/nodes').then(answer => answer.json()).then(answer => answer.code === 'unknown_host')");
}
