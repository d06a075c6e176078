//! The API and the terminal say what was decided: points by reason, swaps, outages, states and redirects.

use std::net::Ipv4Addr;

use cluster::kit::{
    Site, WebServer, find_member, get, request, run, start_followers, start_super, try_get, until, wait_for_rounds,
    wait_until_paid,
};
use rustix::process::Signal;
use serde_json::{Value, json};

#[test]
fn points_are_counted_by_reason_with_each_swap() {
    let folder = tempfile::tempdir().unwrap();
    let (site, supernode) = start_super(folder.path(), "");
    let api = site.api.as_str();
    let _followers = start_followers(&site, folder.path(), 2);
    wait_until_paid(api, "f-1");
    site.add_config("[policy.reward]\ncomponent = \"builtin:reward-table\"\nconfig = { rules = [{ points = 77 }] }\n");
    supernode.signal(Signal::HUP);

    let both_paid = |decisions: &Value| (&decisions[0]["nodes"], &decisions[0]["points"]) == (&json!(2), &json!(154));
    let series = until("the new pay", || {
        let series = get(api, "/v1/policies/reward/decisions");
        both_paid(&series["buckets"].as_array()?.last()?["decisions"]).then_some(series)
    });
    let swap = series["swaps"].as_array().unwrap().last().unwrap();
    for bucket in series["buckets"].as_array().unwrap().iter().filter(|bucket| both_paid(&bucket["decisions"])) {
        assert!(bucket["round"].as_u64() >= swap["round"].as_u64(), "{series}");
    }
    let page = until("the first page", || {
        let page = get(api, "/v1/page/decisions");
        both_paid(&page["policies"][0]["decisions"]).then_some(page)
    });
    assert_eq!((&page["policies"][0]["name"], &swap["name"]), (&json!("reward-table"), &json!("reward-table")));
    assert_eq!(page["points"]["top"].as_array().unwrap().len(), 2);
    let ranked = get(api, "/v1/nodes?role=follower&sort=-points");
    assert!(ranked["nodes"][0]["points"].as_i64() >= ranked["nodes"][1]["points"].as_i64(), "{ranked}");

    for (name, field) in [("get_follower_queue", "queue"), ("node_info", "nodes"), ("get_rewards", "rewards")] {
        assert_eq!(get(api, &format!("/{name}?limit=1"))[field].as_array().unwrap().len(), 1, "{name}");
    }
}

#[test]
fn short_names_need_a_token_in_a_private_network() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, "[rest]\npublic = false\n");
    let _supernode = site.start();
    let status = |path| Some(request(&site.api, "GET", path, &[], &[]).ok()?.status);
    until("the API", || status("/v1/nodes").filter(|status| *status == 401));
    assert_eq!(["/get_follower_queue", "/node_info", "/get_rewards"].map(status), [Some(401); 3]);
}

#[test]
fn the_terminal_names_a_mirror_that_is_down_and_its_ban() {
    let folder = tempfile::tempdir().unwrap();
    let checks = "[checks]\nmode = \"enforce\"\nallow_networks = [\"127.0.0.1\"]\n\
                  [policy.check]\ncomponent = \"builtin:check-http\"\n\
                  [policy.ban]\nconfig = { ban_rounds = 100000 }\n";
    let (site, _supernode) = start_super(folder.path(), checks);
    let api = site.api.as_str();
    let [good, broken] = ["200 OK", "404 Not Found"].map(|head| WebServer::start(Ipv4Addr::LOCALHOST, head));
    let sync = |second: &WebServer| {
        let rows = format!("id,url\nworking,http://{}/a\nfailing,http://{}/b\n", good.address, second.address);
        std::fs::write(site.folder.join("list.csv"), rows).unwrap();
        site.run_ok(&["nodes", "sync", "list.csv", "--yes"]);
    };
    let wait_for_state = |state| until(state, || find_member(api, "failing").filter(|node| node["state"] == state));
    until("the API", || try_get(api, "/v1/pool"));
    sync(&good);
    wait_for_state("up");
    wait_for_rounds(api, 2);
    sync(&broken);
    until("the ban", || get(api, "/v1/bans")["bans"].get(0).map(drop));
    for words in
        [&["nodes", "--state", "down"][..], &["nodes", "--state", "banned"], &["status"], &["outages"], &["bans"]]
    {
        // A round in which the super is late has no result.
        let text =
            until(&format!("{words:?} to name it"), || Some(site.run_ok(words)).filter(|it| it.contains("failing")));
        assert!(!text.contains("working"), "{text}");
    }
    let buckets = get(api, "/v1/policies/ban/decisions?step=1000&limit=1")["buckets"].to_string();
    assert!(buckets.contains("\"outcome\":\"banned\""), "{buckets}");

    sync(&good);
    wait_for_state("banned");
    let idle = &get(api, "/v1/page/nodes")["idle"][0];
    assert!(idle["name"] == "failing" && idle["until_ms"].is_u64(), "{idle}");
    assert_eq!(get(api, "/v1/page/decisions")["points"], Value::Null);
}

#[test]
fn check_prints_the_redirect_that_it_follows() {
    let folder = tempfile::tempdir().unwrap();
    let target = WebServer::start(Ipv4Addr::LOCALHOST, "404 Not Found");
    let moved = format!("http://{}/moved/", target.address);
    let first = WebServer::start(Ipv4Addr::LOCALHOST, &format!("301 Moved\r\nlocation: {moved}"));
    let url = format!("http://{}/", first.address);
    let output = run(folder.path(), &["check", &url, "--policy-config", r#"{"redirects":"any-host"}"#]);
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains(&format!("301 to {moved}")) && text.contains("status 404"), "{text}");
}
