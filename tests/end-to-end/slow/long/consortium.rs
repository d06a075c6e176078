//! A closed consortium runs three supers with TLS and private reads, and does everything with the command line.
//!
//! Alice is an admin at `super-1`, Bob an operator at `super-2`, and Carol an auditor at `super-3`. Commands without a
//! token of their own read with that of a second auditor.

use serde_json::Value;

use crate::lab::{Lab, SUPERS, column};

const PRIVATE: &str = "--set rest.tls_cert=../tls.pem --set rest.tls_key=../tls.key --set rest.public=false \
                       --set rest.admin_token=false";
/// What a member keeps when its key is replaced.
const KEPT: [&str; 8] = ["name", "joined_round", "joined_ms", "class", "standing", "earned", "wallet", "owner"];

/// Starts the supers. `$alice`, `$bob` and `$carol` then have the options of each operator.
fn create_cluster(lab: &mut Lab) {
    let certified = rcgen::generate_simple_self_signed(["127.0.0.1".to_string()]).unwrap();
    std::fs::write(lab.path("tls.pem"), certified.cert.pem()).unwrap();
    std::fs::write(lab.path("tls.key"), certified.signing_key.serialize_pem()).unwrap();
    lab.run("chmod 600 tls.key; export SSL_CERT_FILE=$PWD/tls.pem");
    lab.start_supers(PRIVATE);
    lab.run("pingward operators add alice --role admin --config super-1/node.toml >alice.token");
    for (name, at) in ["alice", "bob", "carol"].iter().zip(SUPERS) {
        lab.run(&format!("{name}='--api {} --token-file {name}.token'", lab.url(at)));
    }
    lab.run("pingward operators add bob --role operator $alice >bob.token");
    lab.run("pingward operators add carol --role auditor --valid-for 30d $alice >carol.token");
    lab.run("pingward operators add reader --role auditor $alice >reader.token");

    lab.refused("pingward nodes", "no_token");
    lab.refused("SSL_CERT_FILE=/dev/null pingward nodes $carol", "certificate");
    lab.refused(&format!("pingward nodes --api {}", lab.url("super-3").replace("https", "http")), "https");
    lab.run("export PINGWARD_TOKEN=$(cat reader.token)");
}

fn admit_only_invited_nodes(lab: &mut Lab) {
    lab.run("pingward token create follower $alice >public.token");
    lab.refused("pingward cluster set cluster.admission invited $bob", "forbidden");
    lab.run("pingward cluster set cluster.admission invited --reason 'members only' $alice");

    let owner = lab.new_key("owner.key");
    lab.refused("pingward token create follower --uses 2 $carol", "forbidden");
    lab.run(&format!("pingward token create follower --uses 2 --class 2 --owner {owner} $bob >invitation"));
    lab.join("stranger", "public.token", "");
    lab.wait_for_log("stranger", "not_invited");
    for name in ["library", "museum"] {
        lab.join(name, "invitation", "");
    }
    for name in ["library", "museum"] {
        let member = lab.wait_for_points(name, 1);
        assert!(member["class"] == 2 && member["owner"] == owner, "{member}");
    }
    let third = lab.join_command("third", "invitation");
    lab.refused(&third, "used_invitation");
    assert!(!column(&lab.json("pingward nodes")["nodes"], "name").contains(&"stranger"));
    lab.kill("stranger");
}

fn expel_a_member(lab: &mut Lab) {
    lab.run("pingward nodes expel museum --reason 'left the consortium' --yes $bob");
    lab.wait_for_log("museum", "expelled");
    lab.kill("museum");
    let earned = lab.wait_for("pingward nodes museum", |member| member["queued"] == false)["earned"].clone();

    // A new invitation does not bring it back.
    lab.run("pingward token create follower $bob >second-invitation");
    let again = lab.join_command("museum-2", "second-invitation");
    lab.run(&format!("{again} && cp museum/node.key museum-2/node.key"));
    lab.start("museum-2");
    lab.wait_for_log("museum-2", "expelled");
    lab.kill("museum-2");
    assert_eq!(lab.json("pingward claim --yes --owner-key owner.key --node museum --amount all")["paid"], earned);
}

fn keep_the_points_from_a_copy_of_the_key(lab: &mut Lab) {
    lab.run("cp library/node.key copy.key && pingward key new thief.key");
    for request in ["claim --yes --amount all", "retire --yes", "owner set --owner-key thief.key"] {
        lab.refused_by_supers(&format!("{request} --key copy.key"), "wrong_signer");
    }
    // The owner key stays on a machine without a connection.
    let owner = lab.key("owner.key");
    lab.run(&format!("pingward claim --owner-key {owner} --node library --amount 5 --sign-only claim.json"));
    lab.run("pingward sign claim.json --key owner.key --yes");
    let line = format!("pingward accounts {owner}");
    let wallet = |lab: &mut Lab| lab.json(&line)["account"]["wallet"].as_i64().unwrap();
    let before = wallet(lab);
    for at in ["super-2", "super-3"] {
        lab.run(&format!("env -u PINGWARD_TOKEN pingward submit claim.json --api {}", lab.url(at)));
    }
    assert_eq!(wallet(lab), before + 5);
}

fn replace_a_key_across_a_leader_change(lab: &mut Lab) {
    // A banned member earns nothing, so its points must stay exactly the same.
    lab.run("pingward bans add library --rounds 100000 --reason 'its key was copied' $bob");
    lab.wait_for("pingward nodes library", |member| member["standing"] == "banned" && member["queued"] == false);
    let before = lab.json("pingward nodes library");
    let group = lab.json("pingward cluster members $carol");
    let leads = |member: &&Value| member["leader"] == true;
    let leader = group["members"].as_array().unwrap().iter().find(leads).unwrap()["name"].as_str().unwrap();

    lab.run("pingward owner replace-key library --owner-key owner.key --new-key new.key");
    lab.kill(leader);
    let new_key = lab.key("new.key");
    let assert_kept = |lab: &mut Lab, at: &str| {
        let line = format!("pingward nodes {new_key} --api {} --read local", lab.url(at));
        let after = lab.wait_for(&line, |member| member["node"] == new_key);
        for field in KEPT {
            assert!(!before[field].is_null() && after[field] == before[field], "{field} at {at}: {before} {after}");
        }
        assert!(after["age_rounds"].as_u64() >= before["age_rounds"].as_u64(), "{before} {after}");
        assert_eq!(after["ban"]["until_round"], before["ban"]["until_round"]);
        assert_eq!(after["former_keys"][0]["key"], before["node"]);
    };
    for at in SUPERS.iter().filter(|name| **name != leader) {
        assert_kept(lab, at);
    }
    // After its second start, the former leader has the replacement only from its own disk.
    lab.start(leader);
    assert_kept(lab, leader);
    lab.stop(leader);
    lab.start(leader);
    assert_kept(lab, leader);
    lab.wait_for_success(&format!("pingward health --api {}", lab.url(leader)));

    lab.stop("library");
    lab.run("mv new.key library/node.key && pingward bans lift library --reason 'it has a new key' $bob");
    lab.start("library");
    lab.start_with_key("copy", "copy.key");
    lab.wait_for_log("copy", "key_replaced");
    lab.kill("copy");
    assert_eq!(lab.wait_for_points("library", 1)["node"], new_key);
}

fn run_only_approved_policies(lab: &mut Lab) {
    let approvers =
        ["alice", "bob", "carol"].map(|name| format!("{name}={}", lab.new_key(&format!("{name}.key")))).join(" ");
    lab.run(&format!("pingward policy approvers set --threshold 2 {approvers} --key alice.key --key bob.key $alice"));
    lab.refused("pingward policy approvers none --key alice.key $alice", "not_approved");

    let policy = r#"reward builtin:reward-flat --policy-config '{"points_per_round":7}'"#;
    let staged = lab.json(&format!("pingward policy stage {policy} --wait $alice"));
    let digest = staged["digest"].as_str().unwrap();
    lab.run(&format!("pingward policy approve {policy} --key alice.key"));
    lab.refused(&format!("pingward policy approve {policy} --key thief.key"), "not_an_approver");
    for options in ["", "--emergency"] {
        lab.refused(&format!("pingward policy activate {digest} {options} $alice"), "not_approved");
    }
    lab.run(&format!("pingward policy approve {policy} --key carol.key"));
    lab.run(&format!("pingward policy activate {digest} $alice"));
    let policies = lab.wait_for("pingward policy list", |all| all["slots"]["reward"]["active"]["digest"] == digest);
    assert_eq!(column(&policies["slots"]["reward"]["active"]["approvals"]["signed"], "name"), ["alice", "carol"]);

    // Nobody has approved the policy from before the list, nor the one that the owner of a super writes into its file.
    lab.refused("pingward policy rollback reward $alice", "not_approved");
    let file = lab.path("super-2/node.toml");
    let config = std::fs::read_to_string(&file).unwrap();
    std::fs::write(file, config + "[policy.reward]\nconfig = { points_per_round = 999 }\n").unwrap();
    lab.wait_for_log("super-2", "has 0 of 2 approvals");
    lab.wait_for_rounds(3);
    let slot = &lab.json("pingward policy list")["slots"]["reward"];
    assert!(slot["active"]["digest"] == digest && slot["scheduled"].is_null(), "{slot}");
}

fn attribute_changes_and_audit(lab: &mut Lab) {
    lab.run("cp alice.token old.token; pingward operators add alice --role admin $alice >alice.new && mv alice.new alice.token");
    lab.refused(&format!("pingward operators list --api {} --token-file old.token", lab.url("super-1")), "bad_token");

    lab.run("pingward operators add dave --role operator $alice >dave.token");
    let as_dave = |lab: &Lab, at: &str| format!("--api {} --token-file dave.token", lab.url(at));
    lab.run(&format!("pingward nodes set library --class 3 --reason 'a faster line' {}", as_dave(lab, "super-3")));
    lab.refused("pingward operators revoke dave $bob", "forbidden");
    lab.run("pingward operators revoke dave --reason 'left the team' $alice");
    for at in SUPERS {
        lab.refused(&format!("pingward nodes {}", as_dave(lab, at)), "bad_token");
    }

    let changes = lab.json("pingward changes --limit 200 $carol");
    for (reason, operator, at) in [
        ("members only", "alice", "super-1"),
        ("left the consortium", "bob", "super-2"),
        ("a faster line", "dave", "super-3"),
    ] {
        let change = changes["changes"].as_array().unwrap().iter().find(|change| change["reason"] == reason).unwrap();
        assert!(change["operator"] == operator && change["super"] == lab.key(&format!("{at}/node.key")), "{change}");
    }

    lab.refused("pingward bans add library --rounds 1 --reason curious $carol", "forbidden");
    lab.run("pingward cluster backup consortium.backup $carol");
    let report = lab.json("pingward audit consortium.backup");
    assert_eq!(report["result"], "confirmed", "{report}");
}

#[test]
fn a_closed_consortium_controls_who_joins_who_decides_and_whose_points_they_are() {
    let mut lab = Lab::new("https");
    create_cluster(&mut lab);
    admit_only_invited_nodes(&mut lab);
    expel_a_member(&mut lab);
    keep_the_points_from_a_copy_of_the_key(&mut lab);
    replace_a_key_across_a_leader_change(&mut lab);
    run_only_approved_policies(&mut lab);
    attribute_changes_and_audit(&mut lab);
}
