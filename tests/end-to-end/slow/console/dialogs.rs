//! All changing dialogs, on a slow line and against a second operator. `dialogs.js` has the steps.

use cluster::kit::strikes::LENIENT;
use cluster::kit::{start_followers, start_super};
use serde_json::json;

use super::tab::Tab;

#[test]
fn every_dialog_shows_its_result_and_refuses_a_stale_preview() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), LENIENT);
    let followers = start_followers(&site, folder.path(), 2);
    let [ada, rival, deputy] = ["ada", "rival", "deputy"].map(|name| {
        site.run_ok(&["operators", "add", name, "--role", "admin", "--valid-for", "90d"]).trim().to_owned()
    });
    site.run_ok(&["key", "new", "stranger.key"]);
    let stranger = site.run_ok(&["key", "show", "stranger.key"]);
    let as_owner =
        |words: &[&str]| followers[1].0.run_ok(&[words, &["--config", "node.toml", "--api", &site.api]].concat());
    as_owner(&["owner", "payout-address", "an IBAN"]);

    tab.open(&site.api, "");
    tab.click("header button", "Sign in");
    tab.sign_in(&ada);
    let inputs = json!({ "rivalToken": rival, "deputyToken": deputy, "strangerKey": stranger.trim() });
    tab.0.evaluate(&format!("window.steps = ({})({inputs}), true", include_str!("dialogs.js"))).unwrap();

    walk(&mut tab, "page previewWithoutTag invitations operators endpoints");
    walk(&mut tab, "maintenance payouts settings policies faults bans");
    as_owner(&["object", "--reason", "it was up"]);
    walk(&mut tab, "objections expulsions lostAnswer typedConfig");
    tab.sign_in(&rival);
    walk(&mut tab, "afterSignIn");
    // The supers refuse the revoked token.
    tab.assert_no_problems(&["status of 401", "status of 403", "net::ERR_"]);
}

fn walk(tab: &mut Tab, steps: &str) {
    for step in steps.split(' ') {
        let result = tab.0.evaluate(&format!("steps.{step}()"));
        assert!(result.is_ok(), "{step}: {result:?}");
    }
}
