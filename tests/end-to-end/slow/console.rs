//! The console in a real browser, over plain HTTP.

mod access;
mod checks;
mod conflicts;
mod decisions;
mod dialogs;
mod group;
mod history;
mod owners;
mod proxy;
pub mod tab;
mod transport;
mod visitors;

use std::path::Path;

use api::action::{Action, ActionKind, Machine};
use api::hint;
use api::records::CertificateView;
use cluster::kit::strikes::LENIENT;
use cluster::kit::{
    Process, Site, find_member, get, repository_file, request, run, run_ok, start_demo, start_super, until,
    wait_for_round,
};
use kernel::model::records::certificate::leaves;
use kernel::model::records::{Attestation, Certificate, Proof, Tree, Verdict};
use kernel::{ClusterId, Digest};
use net::keys::NodeKey;
use serde_json::json;

use tab::Tab;

/// A text of another person, which must stay text.
const MARKUP: &str = "<img src=x><b>bold</b>";
const ROW: &str = "[role=rowgroup] [role=row]";
/// The names in the table of nodes, from the top.
const NAMES: &str = "[...document.querySelectorAll('[role=cell][data-column=name]')].map(e => e.textContent)";

/// A demo in which slow followers get no strikes that matter, and validators refuse long records.
fn start_lenient_demo(folder: &Path) -> (Process, String) {
    let options = r#"--data-dir data --followers 3 --flaky 0
        --policy-config ban={"warn":900,"suspend":901,"ban":902} --policy-config signing={"max_bytes":200}"#;
    let (demo, api) = start_demo(folder, options);
    demo.wait_for_line("the token's file", |line| line.contains("data/super-1/admin.token"));
    demo.wait_for_line("all followers", |line| line.contains("3 of 3 followers running"));
    (demo, api)
}

/// A field of a node, once the super knows it.
fn node_field(api: &str, name: &str, field: &str) -> String {
    until(field, || get(api, &format!("/v1/nodes?name={name}"))["nodes"][0][field].as_str().map(str::to_owned))
}

fn admin_token(data_dir: &Path) -> String {
    std::fs::read_to_string(data_dir.join("admin.token")).unwrap().trim().to_owned()
}

fn api_of(api: &str, name: &str) -> String {
    format!("http://{}", node_field(api, name, "rest").trim_start_matches("http://"))
}

#[test]
fn console_shows_and_changes_a_running_demo() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let (mut demo, api) = start_lenient_demo(folder.path());
    every_screen_fits_a_phone(&mut tab, &api);
    nodes_are_found_by_keyboard(&mut tab, &api);
    policy_is_changed(&mut tab, &api, &folder.path().join("data/super-1"));
    gaps_of_a_comparison_are_explained(&mut tab);
    a_full_plot_moves_its_labels(&mut tab);
    setting_is_changed(&mut tab, &api);
    checks::a_broken_service_is_shown_everywhere(&mut tab, &api, &mut demo);
    checks::endpoint_is_approved_and_withdrawn(&mut tab, &api, &mut demo);
    checks::a_wrong_check_is_rolled_back(&mut tab, &api);
    proof_is_checked(&mut tab, &api, folder.path());
    paths_and_large_numbers_agree_with_the_kernel(
        &mut tab,
        &get(&api, "/v1/status")["cluster"].as_str().unwrap().parse().unwrap(),
    );
    tab.assert_no_problems(&[]);
}

fn every_screen_fits_a_phone(tab: &mut Tab, api: &str) {
    tab.use_phone();
    let (follower, validator) = (api_of(api, "follower-1"), api_of(api, "validator-1"));
    let node = format!("nodes/{}", node_field(api, "follower-1", "node"));
    for (api, screen, selector, text) in [
        (api, "", ".health", "nodes are up"),
        (api, "activity", ".chart", "Unknown"),
        (api, "nodes?role=validator", ROW, "validator-4"),
        (api, &node, ".stat", "Uptime"),
        (api, "policies/reward", ".card", "points_per_round"),
        (api, "policies/check", ".card", "/lastsync"),
        (api, "nodes?state=in-pool", ROW, "follower-1"),
        (api, "outages", "h1", "Outages"),
        (api, "supers", "td", "leader"),
        (api, "records", "td", "signed"),
        (api, "settings", ".setting", "Length of a round"),
        (api, "changes?topic=all", "td", "validator"),
        (&follower, "", ".notice", "Your node is doing well"),
        (&follower, "records", "td", "signed"),
        (&follower, "settings", "h1", "Not found"),
        (&validator, "", "td", "in the certificate"),
        (&validator, "", ".stat", "Signatures needed"),
        (&validator, "", ".notice", "does not show whether the other validators are up"),
    ] {
        tab.see_without_overflow(api, screen, selector, text);
    }
    tab.call("Emulation.clearDeviceMetricsOverride", &json!({}));

    let quote = "import('./console/parts/node-state.js').then(({ standingReason }) => ['up', 'down']
        .map(state => standingReason({ state, standing: 'probation', reason: 'the ban is over' })))";
    assert_eq!(tab.0.evaluate(quote).unwrap(), json!(["the ban is over", false]), "it explains no failure");

    let hint = "import('./console/parts/node-state.js')
        .then(({ returnHint }) => returnHint({ ban: { over: true }, list: { name: 'default' } }))";
    assert_eq!(
        tab.0.evaluate(hint).unwrap(),
        "Its last ban has ended. It returns on probation when it passes a check."
    );
    tab.assert_no_problems(&[]);
}

/// The tab must show a super.
fn actions_are_links_or_commands(tab: &mut Tab) {
    let doctor = Action::from(ActionKind::Doctor).on_node(Machine::Super, "s-2");
    let parts = json!(hint!["see ", ActionKind::ListNodes, hint![", add ", ActionKind::Force], ", or run ", doctor]);
    let shown = format!(
        "Promise.all([import('./console/vendor/preact.js'), import('./console/parts/basics.js')])
        .then(([{{ html, render }}, {{ Notice }}]) => {{
            const box = document.createElement('div');
            render(html`<${{Notice}} hint='text' parts=${{{parts}}} />`, box);
            return [box.querySelector('p').textContent, box.querySelector('a').hash, box.querySelector('[title]').title];
        }})"
    );
    let expected = ["See Nodes, or run pingward doctor", "#/nodes", "Run it on the machine of s-2"];
    assert_eq!(tab.0.evaluate(&shown).unwrap(), json!(expected));
}

fn nodes_are_found_by_keyboard(tab: &mut Tab, api: &str) {
    tab.open(api, "nodes?sort=-name");
    tab.see("[aria-rowindex='2']", "follower-3");
    actions_are_links_or_commands(tab);
    tab.click("[role=columnheader] button", "Node");
    tab.see("[aria-rowindex='2']", "follower-1");
    tab.press("/", "/");
    tab.call("Input.insertText", &json!({ "text": "follower-2" }));
    tab.see(".page-head", "1 of 3 nodes");
    tab.click(&format!("{ROW} a"), "follower-2");
    // The oldest rounds leave the strip, and take the focus with them.
    tab.wait_for("(document.querySelector('.strip button + button:last-of-type').focus(), true)");
    tab.press("ArrowLeft", "");
    tab.press("Enter", "\r");
    let first_round = find_member(api, "follower-2").unwrap()["joined_round"].as_u64().unwrap() + 1;
    tab.wait_for(&format!("Number(location.hash.split('round=')[1]) >= {first_round}"));
    tab.see("h3", "Explanation of round");
}

/// Waits until the active reward policy pays this much for a round.
fn wait_for_points(api: &str, points: u64) {
    until("the policy to be active", || {
        let active = get(api, "/v1/policies")["slots"]["reward"]["active"].take();
        (active["config"]["points_per_round"] == points).then_some(())
    });
}

fn policy_is_changed(tab: &mut Tab, api: &str, data_dir: &Path) {
    tab.open(api, "policies/reward");
    tab.see(".card", "points_per_round");
    tab.wait_for("!document.querySelector('main button')");
    tab.click("header button", "Sign in");
    tab.send_token(&"0".repeat(64));
    tab.see("dialog [role=alert]", "token");
    tab.sign_in(&admin_token(data_dir));
    tab.see(".identity", "admin token");
    tab.wait_for("sessionStorage.length === 1 && localStorage.length === 0 && !document.cookie");
    tab.assert_no_problems(&["status of 403"]);

    tab.click("button", "Stage…");
    tab.click("dialog button", "Edit as JSON");
    tab.fill("textarea", r#"{"points_per_round": 25}"#);
    tab.click("dialog button", "Preview");
    tab.see(".preview td", "follower-1");
    tab.click("dialog button", "Stage");
    tab.close_dialog();
    tab.see(".card:has(h2 .info)", "super-1 ready");
    tab.see(".card:has(h2 .info)", "points_per_round: 10 → 25");
    tab.click("button", "Run as shadow…");
    tab.confirm("No node is affected", "try it");
    tab.see(".card td a", "follower-1");
    tab.click("button", "Activate…");
    tab.confirm("follower-1", "pay more");
    wait_for_points(api, 25);
    tab.see("h2", "previous");
    tab.click("button", "Roll back…");
    tab.confirm("replaces reward-flat", "too much");
    wait_for_points(api, 10);
    tab.open(api, "supers");
    tab.see("th", "Lag");
}

fn gaps_of_a_comparison_are_explained(tab: &mut Tab) {
    let script = "Promise.all([import('./console/vendor/preact.js'), import('./console/parts/differences.js')])
        .then(([{ html, render }, { Differences }]) => [9, 0].map(rounds => {
            const member = { node: 'ab', standing: 'banned', shadow_standing: 'good', points: 0, shadow_points: 0 };
            const report = { rounds, members_otherwise: 1, members: [{ ...member, unseen_rounds: 4 }],
                active: { banned: 1 }, shadow: { banned: 0 }, stopped: { round: 12, message: 'the time is over' } };
            const box = document.createElement('div');
            render(html`<${Differences} report=${report} showNode=${({ node }) => node} />`, box);
            const text = box.textContent;
            render(null, box);
            return text;
        }))";
    let texts = tab.0.evaluate(script).unwrap();
    let [with_rounds, without_rounds] = [0, 1].map(|at: usize| texts[at].as_str().unwrap());

    for expected in ["Unknown in 4 rounds: the node was banned, and so not pinged", "might give more points and bans"] {
        assert!(with_rounds.contains(expected), "{with_rounds}");
    }
    for text in [with_rounds, without_rounds] {
        assert!(text.contains("The comparison ends with round 12") && text.contains("The time is over"), "{text}");
    }
}

fn a_full_plot_moves_its_labels(tab: &mut Tab) {
    let script = "Promise.all([import('./console/vendor/preact.js'), import('./console/parts/chart.js')])
        .then(async ([{ html, render }, { BarChart }]) => {
            const box = document.body.appendChild(document.createElement('div'));
            const { fillText } = CanvasRenderingContext2D.prototype;
            const lines = [{ label: 'Points', color: 'good', value: () => 1 }];
            // A new plot is resized once, which also draws its labels again.
            for (const period of ['first', 'second', 'third', 'fourth']) {
                await new Promise(resolve => {
                    CanvasRenderingContext2D.prototype.fillText = text => text === period && resolve();
                    render(html`<${BarChart} rows=${[{ period }, { period }]} lines=${lines} />`, box);
                });
            }
            CanvasRenderingContext2D.prototype.fillText = fillText;
            render(null, box);
            box.remove();
        })";
    tab.0.evaluate(script).expect("the axis never got the new labels");
}

fn setting_is_changed(tab: &mut Tab, api: &str) {
    tab.open(api, "settings?q=points_member");
    tab.click("button", "Change…");
    tab.fill("[name=text]", "900");
    tab.press("Enter", "\r");
    tab.confirm("guardrails.points_member: 1000 → 900", MARKUP);
    tab.see(".setting", "900");
    tab.open(api, "changes");
    tab.see("td", MARKUP);
    tab.see("td", "pay more");
}

fn proof_is_checked(tab: &mut Tab, api: &str, folder: &Path) {
    let follower = api_of(api, "follower-1");
    request(&follower, "POST", "/v1/records", &[], &[b'x'; 201]).unwrap();
    std::fs::write(folder.join("note.txt"), format!("\u{202e}{MARKUP}")).unwrap();
    run_ok(folder, &["key", "new", "author.key"]);
    let receipt = run_ok(folder, &["record", "submit", "note.txt", "--key", "author.key", "--api", &follower]);
    let digest = &receipt[receipt.find("sha256:").unwrap()..][..71];

    tab.open(api, "records");
    tab.see("[data-label=Reason]", "more than 200 bytes");
    let summary = get(api, "/v1/records/summary");
    assert!(summary["refusals"][0]["records"] == 1 && summary["sealed_per_second"].as_f64() > Some(0.0), "{summary}");
    tab.fill("[name=digest]", &digest[7..15]);
    tab.press("Enter", "\r");
    tab.see(".notice", "The proof is valid");
    tab.see(".notice", get(api, &format!("/v1/records/{digest}"))["author"].as_str().unwrap());

    // A super outside of the demo has no content.
    tab.wait_for(
        "Response.prototype.json = async function () { return { ...JSON.parse(await this.text()), body: null } }, true",
    );
    tab.open(api, &format!("records/{digest}"));
    tab.see(".notice", "The proof is only partly checked");

    tab.open(&follower, &format!("records/{digest}"));
    tab.wait_for("crypto.subtle === undefined");
    tab.see(".notice", "The proof is valid");
    tab.see("pre", &format!("\\u202e{MARKUP}"));
    let missed = tab.0.evaluate(&format!("({})('{digest}')", include_str!("console/tamper.js"))).unwrap();
    assert_eq!(missed, json!([]));

    // The page gets another body from now on, as from a node that lies.
    tab.wait_for(
        "Response.prototype.json = async function () { return { ...JSON.parse(await this.text()), body: 'bGll' } }, true",
    );
    tab.open(&follower, &format!("records/{}", &digest[7..]));
    tab.see(".notice", "The proof is invalid");
}

/// The demo's batches have one record and small numbers, so this builds a batch of seven with all sizes of numbers.
fn paths_and_large_numbers_agree_with_the_kernel(tab: &mut Tab, cluster: &ClusterId) {
    let (key, digest, first_sequence) = (NodeKey::generate().unwrap(), Digest::of(b"record"), 1 << 40);
    let verdict = Verdict::Refused("zu groß".into());
    let tree = Tree::new(leaves(first_sequence, [(digest, &verdict); 7]));
    let attestation = Attestation {
        cluster: cluster.clone(),
        batch: 65_536,
        attempt: 24,
        set_version: 256,
        policy: digest,
        first_sequence,
        count: 7,
        root: tree.root(),
    };
    let signatures = vec![(key.id(), key.sign(kernel::base::envelope::ATTESTATION_TYPE, &attestation.payload()))];
    let certificate = Certificate { attestation, signatures, times: None };
    for index in 0..7 {
        let proof = Proof {
            certificate: certificate.clone(),
            index,
            verdict: verdict.clone(),
            path: tree.path(index as usize).unwrap(),
        };
        let (sequence, view) = (proof.sequence(), CertificateView::of(&proof));
        let record =
            json!({ "digest": digest.to_string(), "sequence": sequence, "state": "refused", "certificate": view });
        let check = format!("import('./console/lib/proof.js').then(proof => proof.checkProof({record}, null, ''))");
        let checks = tab.0.evaluate(&check).unwrap();
        assert_eq!([&checks[2]["result"], &checks[3]["result"]], ["passed"; 2], "{checks}");
    }
}

#[test]
fn console_shows_a_ban_live_and_reconnects() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let (site, process) = start_super(folder.path(), LENIENT);
    wait_for_round(&site.api, 1);
    tab.open(&site.api, "");
    tab.see(".health", "The network has no nodes");
    tab.click("header nav a", "Activity");
    tab.see(".notice", "No node has joined yet");
    let follower = Site::of_follower(folder.path(), "follower-1", &site);
    let follower_process = start_after_a_failing_health_command(&mut tab, &follower);
    tab.open(&site.api, "nodes");
    tab.see(ROW, "follower-1");
    tab.wait_for("!document.querySelector('[data-column=check]')");
    tab.assert_no_problems(&[]);

    process.kill();
    tab.see("[role=status]", "Offline");
    tab.wait_for("document.title.startsWith('Offline · Nodes')");
    tab.see(ROW, "follower-1");
    let _process = site.start();
    tab.see("[role=status]", "Live");
    tab.use_phone();
    site.run_ok(&["bans", "add", "follower-1", "--rounds", "10000", "--reason", MARKUP]);
    tab.see("[role=cell] .badge", "banned");
    tab.call("Emulation.clearDeviceMetricsOverride", &json!({}));

    tab.open(&follower.api, "");
    tab.see(".notice", MARKUP);
    tab.assert_no_problems(&["net::ERR_"]);
    tab.open(&site.api, "");
    tab.see(".node-rows li", "follower-1banned");
    tab.open(&site.api, "activity");
    tab.see("td", MARKUP);
    tab.click("header button", "Sign in");
    tab.sign_in(&admin_token(&site.folder.join("data")));
    tab.click("button", "Lift…");
    tab.confirm("follower-1", "a mistake");
    tab.click("td a", "follower-1");
    tab.unfold("Changes of standing");
    tab.see("td", "banned → good");

    // A tab in the background closes its stream.
    tab.call("Target.createTarget", &json!({ "url": "about:blank" }));
    tab.wait_for("document.hidden");
    tab.see("[role=status]", "Connecting");
    tab.call("Page.bringToFront", &json!({}));
    tab.see("[role=status]", "Live");

    follower_process.kill();
    site.run_ok(&["bans", "add", "follower-1", "--rounds", "1", "--reason", "test"]);
    tab.see(".stat", "its ban has ended");
    tab.open(&site.api, "nodes");
    tab.see(ROW, "absent");
    let question = String::from_utf8(run(&site.folder, &["nodes", "expel", "follower-1", "--reason", "test"]).stderr);
    assert!(question.as_ref().unwrap().contains("Expel follower-1 ("), "{question:?}");

    let (api, _bootstrap) = start_bootstrap(folder.path(), &site);
    tab.open(&api, "");
    tab.see("td", &site.grpc);
    tab.assert_no_problems(&[]);
}

/// Starts a follower whose health command fails at first, and passes once its page has shown why.
fn start_after_a_failing_health_command(tab: &mut Tab, follower: &Site) -> Process {
    let healthy = follower.folder.join("healthy");
    let command = json!(["sh", "-c", format!("test -e {} || {{ echo '{MARKUP}' >&2; exit 1; }}", healthy.display())]);
    follower.add_config(&format!("health_command = {command}\nhealth_interval_ms = 200\n"));
    let process = follower.start();
    tab.open(&follower.api, "");
    tab.see(".notice:has(q)", "answers no pings");
    tab.see(".notice q", "exited with code 1");
    tab.wait_for("!document.body.textContent.includes('bold')");
    std::fs::write(healthy, "").unwrap();
    process
}

#[test]
fn console_shows_faults_of_a_policy_and_a_missing_leader() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let (mut demo, api) = start_demo(folder.path(), "--supers 3 --followers 4 --flaky 0 --validators 0");
    demo.wait_for_line("all followers", |line| line.contains("4 of 4 followers running"));
    tab.open(&api, "policies/ban");
    tab.see(".card", "No fault");
    std::fs::copy(repository_file("tests/support/misbehave/misbehave.wasm"), folder.path().join("bad.wasm")).unwrap();
    demo.type_line(r#"swap ban bad.wasm {"act":"refuse"}"#);
    tab.see("td", "it does not want to");
    tab.assert_no_problems(&[]);

    demo.type_line("partition super-1");
    tab.see(".notice", "The data on this page may be old");
    tab.open(&api, "");
    tab.see(".health .plain", "The state of the network is unknown");
}

fn start_bootstrap(folder: &Path, to: &Site) -> (String, Process) {
    let site = Site::new(folder, "bootstrap");
    site.configure("bootstrap", std::slice::from_ref(&to.grpc));
    let process = site.start();
    (site.api, process)
}
