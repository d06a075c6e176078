//! A pool of mirrors with three supers pays its members, with the command line only.
//!
//! One owner has `home-1` and `home-2`. `solo` names its address only after the first payout, and the mirror of `broken`
//! answers 404.

use std::net::Ipv4Addr;

use cluster::kit::{WebServer, free_address};
use serde_json::{Value, json};

use crate::lab::{Lab, SUPERS, column};

const WORKING: [&str; 3] = ["home-1", "home-2", "solo"];
/// An example of EIP-55.
const HOME_ADDRESS: &str = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed";
const SOLO_ADDRESS: &str = "account-7";

fn create_pool(lab: &mut Lab) {
    let heads = ["200 OK", "200 OK", "200 OK", "404 Not Found"];
    let ports = heads.map(|head| WebServer::start(Ipv4Addr::LOCALHOST, head).address.port());
    lab.start_supers(&format!(
        "--set checks.mode=enforce --set policy.check.component=builtin:check-http --set statements.rounds=2 \
         --set 'checks.allow_networks=[\"127.0.0.1\"]' --set 'checks.allow_ports={ports:?}'"
    ));
    lab.run("pingward operators add treasurer --role admin --config super-1/node.toml >admin.token");
    lab.run("pingward token create validator --token-file admin.token >validator.token");
    lab.join("validator-1", "validator.token", &format!("--grpc {}", free_address()));
    lab.run("pingward token create follower --token-file admin.token >public.token");
    for (name, port) in WORKING.into_iter().chain(["broken"]).zip(ports) {
        lab.join(name, "public.token", &format!("--service-port {port}"));
    }
    for name in WORKING {
        lab.wait_for(&format!("pingward nodes {name}"), |node| node["earned"].as_i64() > Some(0));
    }
    lab.wait_for("pingward nodes broken", |node| {
        node["check"]["text"].as_str().is_some_and(|text| text.contains("404"))
    });
}

fn name_addresses(lab: &mut Lab) {
    let owner = lab.new_key("owner.key");
    for name in ["home-1", "home-2"] {
        lab.run(&format!("pingward owner set --key {name}/node.key --owner-key owner.key"));
    }
    lab.refused_by_supers("owner payout-address thief --key home-1/node.key", "wrong_signer");
    let typed = HOME_ADDRESS.to_lowercase();
    lab.run(&format!("pingward owner payout-address {typed} --owner-key {owner} --sign-only address.json"));
    assert_eq!(lab.run("pingward sign address.json --key owner.key").matches(HOME_ADDRESS).count(), 2);
    lab.run("pingward submit address.json");
    lab.run(&format!("pingward owner payout-address {HOME_ADDRESS} --key broken/node.key"));
}

fn number(value: &Value) -> i64 {
    value.as_i64().unwrap_or_else(|| panic!("{value} is no number"))
}

/// Kills the leader at the moment at which the command has shown its preview, and sends the real request.
fn close_while_the_leader_is_killed(lab: &mut Lab) {
    let group = lab.json("pingward cluster members --token-file admin.token");
    let leads = |member: &&Value| member["leader"] == true;
    let leader = group["members"].as_array().unwrap().iter().find(leads).unwrap()["name"].as_str().unwrap();
    let survivors: Vec<_> = SUPERS.iter().filter(|name| **name != leader).map(|name| lab.url(name)).collect();
    let close =
        |url: &str| format!("pingward payout close 2027-01 --after none --yes --token-file admin.token --api {url}");

    lab.run(&format!("exec 3< <({} 2>&1); read -r first_line <&3", close(&survivors[0])));
    lab.kill(leader);
    lab.run("cat <&3 >first-attempt.log");
    let first = lab.wait_for(&close(&survivors[0]), |_| true);
    lab.start(leader);
    lab.wait_for_points("home-1", 1);
    for at in SUPERS {
        let repeat = lab.wait_for(&close(&lab.url(at)), |_| true);
        assert!(repeat["repeated"] == true && repeat["payout"] == first["payout"], "{repeat} after {first}");
        let export = "pingward payout export 2027-01 --token-file admin.token --read local";
        let file = lab.run(&format!("{export} --api {} 2>/dev/null", lab.url(at)));
        assert_eq!(file, format!("address,points,nodes\n{HOME_ADDRESS},{},2\n", first["payout"]["points"]));
    }
    assert_eq!(column(&lab.json("pingward payout list")["payouts"], "name"), ["2027-01"]);
}

fn close_after_the_last_point(lab: &mut Lab) {
    lab.run(&format!("pingward owner payout-address {SOLO_ADDRESS} --key solo/node.key"));
    lab.wait_for_points("home-2", 1);
    for name in WORKING {
        lab.stop(name);
    }
    lab.wait_for_rounds(3);
    let close = "pingward payout close 2027-02 --after 2027-01 --yes --token-file admin.token";
    let preview = lab.json(&format!("{close} --dry-run"))["preview"].take();
    let payout = lab.json(close)["payout"].take();
    assert!(payout["rows"] == 3 && payout["points"] == preview["paid"]["points"], "{payout} after {preview}");
}

/// Compares the rows of both payouts with the earnings, the balances and a signed statement. Returns the points of a node.
fn points_paid_once(lab: &mut Lab, name: &str) -> i64 {
    let mut paid = 0;
    for payout in ["2027-01", "2027-02"] {
        let rows = lab.json(&format!("pingward payout show {payout}"))["rows"].take();
        let own = rows.as_array().unwrap().iter().filter(|row| row["name"] == name);
        paid += own.map(|row| number(&row["points"])).sum::<i64>();
    }
    let earnings = lab.json(&format!("pingward earnings {name} --by month"));
    assert_eq!((number(&earnings["total"]["points"]), number(&earnings["nodes"][0]["earned"])), (paid, 0), "{name}");
    let statement = lab.wait_for(&format!("pingward statement get {name}"), |statement| statement["claimed"] == paid);
    assert!(statement["earned"] == 0 && statement["wallet"] == 0, "{statement}");
    lab.run("cp answer.json statement.json; pingward validators keys >keys.json");
    lab.run("pingward verify statement.json --keys keys.json");
    paid
}

fn wait_for(question: &str) -> String {
    format!("timeout 60 sh -c 'until grep -qs {question} terminal.log; do sleep 0.1; done'")
}

/// `script` provides the terminal. The command must ask both questions although its output goes to a pipe.
fn change_the_address_during_the_question(lab: &mut Lab, address: &str) {
    let change = format!("pingward owner payout-address {address} --key solo/node.key >change.log 2>&1");
    let close = "pingward payout close 2027-03 --token-file admin.token | cat";
    let printed = lab.run(&format!(
        "{{ {}; echo 2027-02; {}; {change}; echo y; }} | script -qfc '{close}' terminal.log",
        wait_for("books"),
        wait_for("y/N")
    ));
    assert!(printed.find("books") < printed.find("2027-02"), "the question suggests a name: {printed}");
    assert!(printed.contains(SOLO_ADDRESS) && printed.contains("nothing was closed"), "{printed}");
}

/// The transfer to `solo` has failed. Its points go back, and a payout with a price pays them to another address.
fn return_and_pay_again(lab: &mut Lab, points: i64) {
    let command = format!("pingward payout return 2027-02 {SOLO_ADDRESS} --token-file admin.token --yes");
    assert_eq!([points, 0], [(); 2].map(|()| number(&lab.json(&command)["returned"]["points"])));
    assert!(!lab.run("pingward payout export 2027-02 --token-file admin.token").contains(SOLO_ADDRESS));
    change_the_address_during_the_question(lab, "+4915112345678");
    let closed_ms = number(&lab.json("pingward payout show 2027-02")["payout"]["time_ms"]);
    let until = format!("$(date -u -d @{} +%FT%TZ)", closed_ms / 1_000 + 1);
    let close = format!("pingward payout close 2027-03 --until {until} --rate 2 --decimals 2 --token-file admin.token");
    lab.misused(&format!("{close} --yes"), "--after NAME");
    let close = format!("{close} --after 2027-02 --yes");
    lab.wait_for(&close, |_| true);
    let line = json!({ "address": "+4915112345678", "points": points, "nodes": 1, "amount": (2 * points).to_string() });
    assert_eq!(lab.json("pingward payout export 2027-03 --token-file admin.token --format json"), json!([line]));
    assert_eq!(lab.json("pingward earnings solo")["total"]["points"], points);
}

#[test]
fn every_point_is_paid_out_once_although_the_leader_is_killed() {
    let mut lab = Lab::new("http");
    create_pool(&mut lab);
    name_addresses(&mut lab);
    close_while_the_leader_is_killed(&mut lab);
    close_after_the_last_point(&mut lab);

    let [first, second, solo] = WORKING.map(|name| points_paid_once(&mut lab, name));
    assert_eq!(points_paid_once(&mut lab, "broken"), 0);
    let home = first + second;
    assert_eq!(lab.json("pingward earnings --owner owner.key --tz Asia/Kolkata")["total"]["points"], home);
    assert_eq!(lab.json("pingward payout list")["total_points"], home + solo);

    let export =
        "pingward payout export 2027-02 --token-file admin.token --cumulative --format merkle --out-file tree.json";
    lab.misused(export, "--earlier-budget 2027-01=TOKENS");
    let earlier = lab.json("pingward payout show 2027-01")["payout"]["points"].take();
    let export = format!("{export} --rate 1 --decimals 0 --earlier-budget 2027-01={earlier}");
    lab.refused(&export, SOLO_ADDRESS);
    assert_eq!(lab.json(&format!("{export} --ethereum-only"))["left_out"][0]["points"], solo);
    let tree: Value = serde_json::from_slice(&std::fs::read(lab.path("tree.json")).unwrap()).unwrap();
    assert_eq!(tree["values"], json!([{ "value": [HOME_ADDRESS, home.to_string()], "treeIndex": 0 }]));

    return_and_pay_again(&mut lab, solo);
    let report = lab.json("pingward audit --token-file admin.token");
    assert_eq!(report["result"], "confirmed", "{report}");
}
