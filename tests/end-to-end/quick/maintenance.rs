//! An operator declares maintenance for a mirror that has no owner.

use std::net::Ipv4Addr;

use cluster::kit::strikes::assert_no_strike;
use cluster::kit::{Content, Website, get, heard, member_key, run_err, start_group, try_get, until};
use serde_json::Value;

const CONFIG: &str = "[checks]\nmode = \"enforce\"\nallow_networks = [\"127.0.0.1\"]\n\
                      [policy.check]\ncomponent = \"builtin:check-http\"\nconfig = { path = \"/file\" }\n\
                      [notify]\nkinds = [\"down\"]\ncommand = [\"tee\", \"-a\", \"../heard\"]\n";
/// The length of a round in [`start_group`].
const ROUND_MS: u64 = 1_000;

#[test]
fn a_mirror_that_is_down_in_an_operators_window_gets_no_strike_and_returns_to_the_pool() {
    let folder = tempfile::tempdir().unwrap();
    let ([site, second, _third], _supers) = start_group(folder.path(), CONFIG);
    let api = site.api.as_str();
    let ok = |line: &str| site.run_ok(&line.split(' ').collect::<Vec<_>>());

    let rows = ["berlin", "paris", "rome"].map(|name| {
        let root = folder.path().join(name);
        std::fs::create_dir(&root).unwrap();
        std::fs::write(root.join("file"), "x").unwrap();
        let server = Website::new(Content::Files(root)).start(Ipv4Addr::LOCALHOST);
        format!("{name},http://{}/,{name}", server.address)
    });
    let sync = |rows: &[String]| {
        std::fs::write(site.folder.join("list.csv"), format!("id,url,city\n{}", rows.join("\n"))).unwrap();
        ok("nodes sync list.csv --list mirrors --labels city --yes");
    };
    let wait_for_pool = |size: usize| {
        let has_size = |pool: &Value| pool["entries"].as_array().unwrap().len() == size;
        until(&format!("{size} mirrors in the pool"), || try_get(api, "/v1/pool").filter(has_size));
    };
    sync(&rows);
    wait_for_pool(3);
    let berlin = member_key(api, "berlin").unwrap();

    for (options, words) in [
        ("berlin --start 2020-01-01T00:00Z --for 1h", "the start must be after"),
        ("berlin --end 2020-01-01T00:00Z", "must end after its start"),
        ("berlin --for 31d", "at most"),
        ("berlin nobody --for 1h", "nobody"),
        ("--list mirrors --label city=oslo --for 1h", "no node of the list mirrors has the label city=oslo"),
        ("--list others --for 1h", "others"),
    ] {
        let line = format!("maintenance add {options} --reason reboot --yes");
        let (code, text) = run_err(&site.folder, &line.split(' ').collect::<Vec<_>>());
        assert!(code == 1 && text.contains(words), "{line}: {text}");
    }
    assert!(ok("maintenance add --list mirrors --for 1h --reason reboot --dry-run").contains("for 3 nodes"));
    assert!(ok("maintenance").contains("no maintenance is planned"));

    ok("maintenance add --list mirrors --label city=berlin --for 1h --reason reboot --yes");
    wait_for_pool(2);
    let node = || get(api, &format!("/v1/nodes/{berlin}"));
    until("the window", || (node()["maintenance"]["status"] == "active").then_some(()));

    // The mirror fails for ten rounds, and a sync changes its row meanwhile.
    let file = folder.path().join("berlin/file");
    std::fs::remove_file(&file).unwrap();
    until("the failure", || (node()["state"] == "maintenance").then_some(()));
    sync(&rows.map(|row| row.replace("/,berlin", "/,potsdam")));
    let history = || get(api, &format!("/v1/nodes/{berlin}/rounds"))["rounds"].as_array().unwrap().clone();
    let is_excused_failure = |row: &Value| row["condition"] == "maintenance" && row["check_outcome"] == "failed";
    until("ten failures", || history().into_iter().filter(is_excused_failure).nth(9));

    assert!(second.run_ok(&["maintenance"]).contains("operator: reboot"));
    assert!(ok("explain berlin").contains("An operator has declared maintenance (reboot)"));
    assert!(ok("changes").contains("declared maintenance for berlin"));
    assert_eq!(node()["outage"]["maintenance"], true);

    std::fs::write(&file, "x").unwrap();
    ok("maintenance lift berlin --reason done");
    let mut last_round_outside = 0;
    until("the return to the pool", || {
        let pool = try_get(api, "/v1/pool")?;
        let is_back = pool["entries"].as_array().unwrap().iter().any(|entry| entry["node"] == berlin);
        if !is_back {
            last_round_outside = pool["round"].as_u64().unwrap();
        }
        is_back.then_some(())
    });

    let changes = get(api, "/v1/changes");
    let of_window = changes["changes"].as_array().unwrap().iter().filter(|change| change["kind"] == "maintenance");
    let end_ms = of_window.map(|change| change["time_ms"].as_u64().unwrap()).max().unwrap();
    let is_later_pass =
        |row: &Value| row["check_outcome"] == "passed" && row["time_ms"].as_u64() >= Some(end_ms + ROUND_MS);
    let pass = until("the first pass after the window", || history().into_iter().find(is_later_pass));
    assert!(last_round_outside < pass["round"].as_u64().unwrap(), "outside in round {last_round_outside}: {pass}");

    // An outage without a window shows that the hook works, and that it has got all earlier notifications.
    std::fs::remove_file(folder.path().join("rome/file")).unwrap();
    assert_eq!(heard(&folder.path().join("heard"), 1), ["down rome"]);
    assert_no_strike(api, "berlin", ..);
    ok("audit");
}
