//! A new cluster is closed and hides payout addresses. An older one hides them too, and stays open with a warning.

use cluster::kit::formats::start_in_cluster_of_four;
use cluster::kit::{Site, get, run_ok, start_followers, start_super, wait_for_rounds, wait_until_paid};
use serde_json::{Value, json};

const KEYS: [&str; 2] = ["cluster.admission", "payouts.hide_addresses"];
const ACCOUNT: &str = "DE89370400440532013000";

fn in_cluster(site: &Site) -> Value {
    let settings = get(&site.api, "/v1/settings");
    KEYS.map(|key| settings["settings"][key].clone()).into()
}

fn json_of(site: &Site, arguments: &[&str]) -> Value {
    serde_json::from_str(&site.run_ok(&[arguments, &["--json"]].concat())).unwrap()
}

#[test]
fn a_new_cluster_has_the_private_values_as_its_defaults() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    assert_eq!(in_cluster(&site), json!(["local", true]));

    let shown = json_of(&site, &["config", "show"]);
    assert_eq!(KEYS.map(|key| shown[key]["json"].clone()), [json!("local"), json!(true)]);
    let changed = site.run_ok(&["cluster", "settings", "--changed"]);
    assert!(KEYS.iter().all(|key| !changed.contains(key)), "{changed}");

    // On loopback, any number of followers can use one token.
    assert_eq!(json_of(&site, &["token", "create", "follower"])["uses"], Value::Null);
    site.run_ok(&["cluster", "set", "cluster.admission=invited"]);
    assert_eq!(json_of(&site, &["token", "create", "follower"])["uses"], 1);
}

#[test]
fn a_refused_follower_whose_config_has_no_key_of_a_super_joins_by_the_hint() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    site.run_ok(&["cluster", "set", "cluster.admission=invited"]);
    let follower = Site::of_follower(folder.path(), "late", &site);
    let refused = follower.start();
    refused.wait_for_line("the hint", |line| line.contains("--no-run"));

    let token = site.run_ok(&["token", "create", "follower"]);
    follower.run_ok(&["join", token.trim(), "--no-run"]);
    wait_until_paid(&site.api, "late");
}

#[test]
fn a_visitor_reads_no_payout_address_and_its_owner_does() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let followers = start_followers(&site, folder.path(), 1);
    let (follower, _) = &followers[0];
    wait_until_paid(&site.api, &follower.name);
    follower.run_ok(&["owner", "payout-address", ACCOUNT, "--api", &site.api]);

    assert_eq!(get(&site.api, &format!("/v1/nodes/{}", follower.name))["payout_address"], "hidden");
    let visitor = run_ok(folder.path(), &["nodes", "--json", "--api", &site.api]);
    assert!(!visitor.contains(ACCOUNT), "{visitor}");
    for reader in [follower, &site] {
        let nodes = reader.run_ok(&["nodes", "--json", "--config", "node.toml"]);
        assert!(nodes.contains(ACCOUNT), "{}: {nodes}", reader.name);
    }
}

#[test]
fn an_older_cluster_hides_its_addresses_once_and_is_reported_as_open() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, "");
    let upgraded = start_in_cluster_of_four(&site);
    wait_for_rounds(&site.api, 4);
    assert_eq!(in_cluster(&site), json!(["open", true]));
    assert!(site.doctor().contains("the network is open"));
    site.run_ok(&["cluster", "set", "payouts.hide_addresses", "false"]);
    wait_for_rounds(&site.api, 3);

    site.run_ok(&["cluster", "backup", "lab.backup", "--no-records"]);
    upgraded.stop();
    std::fs::remove_dir_all(site.folder.join("data")).unwrap();
    site.run_ok(&["cluster", "restore", "lab.backup", "--no-previous"]);
    let _restored = site.start();
    wait_for_rounds(&site.api, 4);
    assert_eq!(in_cluster(&site), json!(["open", false]));

    // The steps of `releases.md`.
    site.run_ok(&["cluster", "set", "cluster.admission", "local"]);
    assert!(!site.doctor().contains("the network is open"));
}

#[test]
fn a_config_file_keeps_a_cluster_open_and_its_addresses_public() {
    for is_upgrade in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let site = Site::of_super(folder.path(), "super-1", 500, "[payouts]\nhide_addresses = false\n");
        site.edit_config("[cluster]\n", "[cluster]\nadmission = \"open\"\n");
        let _super = if is_upgrade { start_in_cluster_of_four(&site) } else { site.start() };
        wait_for_rounds(&site.api, 6);

        assert_eq!(in_cluster(&site), json!(["open", false]), "{is_upgrade}");
        assert!(!site.doctor().contains("the network is open"));
    }
}

#[test]
fn a_super_that_advertises_no_loopback_address_admits_only_invited_followers() {
    for is_named in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let (site, first) = start_super(folder.path(), "");
        first.stop();
        let port = site.grpc.rsplit_once(':').unwrap().1;
        if is_named {
            site.edit_config("[listen]\n", &format!("[listen]\nadvertise = \"super.invalid:{port}\"\n"));
        } else {
            site.edit_config("grpc = \"127.0.0.1", "grpc = \"0.0.0.0");
        }
        site.edit_config(&format!("supers = [\"{}\"]\n", site.grpc), "");
        let _super = site.start();

        let follower = Site::of_follower(folder.path(), "stranger", &site);
        follower.start().wait_for_line("the refusal", |line| line.contains("only invited"));
        assert_eq!(get(&site.api, "/v1/status")["admits_loopback"], false);
        assert_eq!(json_of(&site, &["token", "create", "follower"])["uses"], 1);
    }
}
