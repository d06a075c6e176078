//! Types the commands of `reference/stolen-secrets.md`. For each section, the test copies the secret, shows that the
//! copy works, types the commands, and shows that the copy is useless.

use cluster::kit::{free_address, repository};
use serde_json::json;

use crate::lab::{Lab, SUPERS, column};
use crate::manual::blocks;

const ADMIN: &str = "--config super-1/node.toml";

/// The page's sections that have commands, which the test's steps take in turn.
struct Sections(std::vec::IntoIter<String>);

impl Sections {
    fn read() -> Self {
        let page = std::fs::read_to_string(repository().join("host/docs/reference/stolen-secrets.md")).unwrap();
        let mut parts: Vec<String> = page.split("\n## ").map(String::from).collect();
        assert!(blocks(&parts.remove(0)).is_empty(), "this test types only the commands of sections");
        parts.retain(|section| !blocks(section).is_empty());
        Self(parts.into_iter())
    }

    /// Types the commands of the next section. Returns their output.
    fn type_next(&mut self, lab: &mut Lab, heading: &str) -> String {
        let section = self.0.next().unwrap();
        assert_eq!(section.lines().next(), Some(heading));
        blocks(&section).iter().flat_map(|block| &block.lines).map(|line| lab.run(line)).collect()
    }
}

fn node_key(lab: &mut Lab, page: &mut Sections) {
    lab.run("cp follower-1/node.key stolen-node.key && cp follower-2/node.key lost-node.key");
    lab.wait_for_points("follower-1", 1);
    lab.run("pingward claim --yes --key stolen-node.key --amount 1");
    lab.wait_for_points("follower-2", 1);
    lab.run("pingward owner set --key lost-node.key --owner-key thief.key");

    page.type_next(lab, "A node's key");
    let new_key = lab.key("follower-1/node.key");
    lab.wait_for(&format!("pingward nodes {new_key}"), |member| member["node"] == new_key);
    lab.stop("follower-1");
    lab.start("follower-1");

    for request in
        ["claim --yes --amount all", "retire --yes", "maintenance declare --for 1h", "owner set --owner-key thief.key"]
    {
        lab.refused_by_supers(&format!("{request} --key stolen-node.key"), "key_replaced");
    }
    let thief = lab.key("thief.key");
    lab.refused(&format!("pingward transfer --key stolen-node.key --amount 1 --to {new_key}"), "insufficient");
    lab.start_with_key("copy", "stolen-node.key");
    lab.wait_for_log("copy", "key_replaced");
    lab.kill("copy");
    assert_eq!(lab.wait_for_points("follower-1", 20)["wallet"], 1);

    // The thief owns the second node, but cannot make it earn again.
    lab.wait_for("pingward nodes follower-2", |member| {
        member["owner"] == thief && member["expelled"] == true && member["queued"] == false
    });
    lab.refused("pingward owner replace-key follower-2 --owner-key thief.key --new-key unused.key", "expelled");
}

fn owner_key(lab: &mut Lab, page: &mut Sections) {
    lab.run("cp owner.key stolen-owner.key");
    lab.run("pingward claim --yes --owner-key stolen-owner.key --node follower-1 --amount 20");

    page.type_next(lab, "An owner key");

    let node = lab.key("follower-1/node.key");
    for request in [
        format!("claim --yes --amount all --node {node} --owner-key"),
        format!("retire --yes --node {node} --owner-key"),
        format!("owner set --node {node} --owner-key thief.key --key"),
        format!("owner replace-key {node} --new-key unused.key --owner-key"),
    ] {
        lab.refused_by_supers(&format!("{request} stolen-owner.key"), "wrong_signer");
    }
    lab.refused("pingward transfer --key stolen-owner.key --amount 1 --to follower-1", "insufficient");
    lab.wait_for_points("follower-1", 1);
    lab.run("pingward claim --yes --owner-key next-owner.key --amount all");
}

fn tokens(lab: &mut Lab, page: &mut Sections) {
    lab.run(&format!("pingward operators add alice --role admin {ADMIN} >stolen-alice.token"));
    lab.run(&format!("pingward token create follower --uses 5 {ADMIN} >invitation.txt"));
    lab.run("cp super-1/data/admin.token stolen-admin.token");
    let set_class = |lab: &Lab, token: &str, at: &str| {
        format!("pingward nodes set follower-1 --class 9 --reason theft --api {} --token-file {token}", lab.url(at))
    };
    lab.run(&set_class(lab, "stolen-alice.token", "super-2"));
    lab.run(&set_class(lab, "stolen-admin.token", "super-1"));
    let join = lab.join_command("early-guest", "invitation.txt");
    lab.run(&join);

    let printed = page.type_next(lab, "A token");
    assert!(printed.lines().any(|line| line.contains("alice") && line.contains("theft")), "{printed}");
    lab.reload("super-1");
    lab.wait_for_log("super-1", "loaded a new admin token");

    for at in SUPERS {
        lab.refused(&set_class(lab, "stolen-alice.token", at), "bad_token");
        lab.refused(&set_class(lab, "stolen-admin.token", at), "bad_token");
    }
    lab.run(&set_class(lab, "super-1/data/admin.token", "super-1"));
    let join = lab.join_command("late-guest", "invitation.txt");
    lab.refused(&join, "revoked");
    // This node has its files from before the revocation.
    lab.start("early-guest");
    lab.wait_for_log("early-guest", "unknown_invitation");
    lab.kill("early-guest");
}

fn validator_key(lab: &mut Lab, page: &mut Sections) {
    let key = lab.key("validator-1/node.key");
    lab.wait_for("pingward validators list", |set| column(&set["validators"], "node") == [&key]);

    page.type_next(lab, "A validator's key");

    // The thief has the whole folder, and tries its token again.
    lab.kill("validator-1");
    lab.run("cp validator.token validator-1/data/join.token");
    lab.start("validator-1");
    lab.wait_for_log("validator-1", "was used already");
    lab.wait_for_log("validator-1", "not_a_validator");
    assert_eq!(lab.json("pingward validators list")["validators"], json!([]));
    lab.kill("validator-1");
}

fn super_key(lab: &mut Lab, page: &mut Sections) {
    let set_class = |class| format!("pingward nodes set follower-1 --class {class} --config super-3/node.toml");
    lab.run(&set_class(1));
    // The thief's copy of the data does not contain the removal.
    lab.kill("super-3");
    lab.wait_for_rounds(2);

    let printed = page.type_next(lab, "A super's key");
    assert!(printed.contains("confirmed: no difference"), "{printed}");

    lab.start("super-3");
    // The others refuse its key, so it is alone.
    lab.wait_for_log("super-3", "1 of 3 supers answer");
    lab.wait_for_success(&format!("pingward health started --api {}", lab.url("super-3")));
    lab.run(&format!("{} 2>&1 | grep no_leader", set_class(2)));
    assert_eq!(lab.wait_for_points("follower-1", 1)["class"], 1);
    let group = lab.json(&format!("pingward cluster members {ADMIN}"));
    assert_eq!(column(&group["members"], "name"), ["super-1", "super-2"]);
}

#[test]
fn each_stolen_secret_is_useless_after_the_commands_of_the_manual() {
    let (mut lab, mut page) = (Lab::new("http"), Sections::read());
    lab.start_supers("");
    lab.run(&format!("pingward token create follower {ADMIN} >public.token && pingward key new thief.key"));
    lab.join("follower-1", "public.token", "");
    lab.join("follower-2", "public.token", "");
    node_key(&mut lab, &mut page);

    // The validator starts while the next steps run.
    lab.run(&format!("pingward token create validator {ADMIN} >validator.token"));
    lab.join("validator-1", "validator.token", &format!("--grpc {}", free_address()));
    for step in [owner_key, tokens, validator_key, super_key] {
        step(&mut lab, &mut page);
    }
    assert_eq!(page.0.next(), None, "no step types this section");
}
