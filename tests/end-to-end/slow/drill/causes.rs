//! The table of causes.

use std::fs;

use cluster::kit::{free_port, get, request, until, wait_for_rounds, wait_until_paid_again};
use cluster::supers::FAKETIME;
use kernel::Digest;
use rustix::process::Signal;

use super::Cause;
use super::lab::Role::{Fourth, Leader, Other, Third, Validator, Witness};
use super::lab::{Lab, NODES};
use super::web::Fault;

/// Selects the packets of the followers and validators.
const FROM_NODES: &str = "iif lo";

pub const KILLED_LEADER: Cause = Cause {
    inject: |lab| lab.kill(Leader),
    records: "ok",
    machine: Some(Leader),
    alert: ("super_silent", "LEADER does not answer"),
    also: &[],
    clue: Some((Leader, "not running")),
    cure: |lab| lab.restart(Leader, &[]),
};

pub const FROZEN_SUPER: Cause = Cause {
    inject: |lab| {
        lab.signal(Other, Signal::STOP);
        lab.unasked.push(lab.site(Other).name.clone());
    },
    records: "ok",
    machine: Some(Other),
    alert: ("super_silent", "OTHER does not answer"),
    also: &[],
    clue: Some((Leader, "OTHER accepts connections, but does not answer")),
    cure: |lab| {
        lab.signal(Other, Signal::CONT);
        lab.unasked.clear();
    },
};

pub const CUT_LINK: Cause = Cause {
    inject: |lab| {
        lab.block(&format!("from {}", lab.ip(Leader)), Other);
        lab.block(&format!("from {}", lab.ip(Other)), Leader);
    },
    records: "ok",
    machine: Some(Other),
    alert: ("super_silent", "OTHER does not answer"),
    also: &["no_rounds"],
    clue: Some((Other, "LEADER cannot be reached")),
    cure: Lab::unblock,
};

pub const MUTE_SUPER: Cause = Cause {
    inject: |lab| [Leader, Witness].into_iter().for_each(|to| lab.block(&format!("from {}", lab.ip(Other)), to)),
    records: "ok",
    machine: Some(Other),
    alert: ("super_behind", "OTHER answers, but takes no part in rounds"),
    also: &[],
    clue: Some((Other, "LEADER cannot be reached")),
    cure: Lab::unblock,
};

pub const WRONG_CLOCK: Cause = Cause {
    inject: |lab| {
        lab.restart(Other, &[("LD_PRELOAD", FAKETIME), ("FAKETIME", "+5m"), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")]);
    },
    records: "ok",
    machine: Some(Other),
    alert: ("clock_off", "ahead of the cluster's time"),
    also: &[],
    clue: None,
    cure: |lab| lab.restart(Other, &[]),
};

pub const FULL_SUPER: Cause = Cause {
    inject: |lab| {
        lab.fill_disk(Other);
        lab.unasked.push(lab.site(Other).name.clone());
        submit_large(lab, 200);
    },
    records: "ok",
    machine: Some(Other),
    alert: ("super_silent", "OTHER does not answer"),
    also: &[],
    clue: Some((Other, "0 MiB free")),
    cure: |lab| {
        lab.free_disk(Other);
        lab.restart(Other, &[]);
    },
};

pub const TYPO: Cause = Cause {
    inject: |lab| {
        lab.site(Other).edit_config("ping_timeout_ms", "ping_timeuot_ms");
        lab.signal(Other, Signal::HUP);
    },
    records: "ok",
    machine: Some(Other),
    alert: ("config_not_loaded", "config"),
    also: &[],
    clue: Some((Other, "ping_timeuot_ms")),
    cure: |lab| {
        lab.site(Other).edit_config("ping_timeuot_ms", "ping_timeout_ms");
        lab.signal(Other, Signal::HUP);
    },
};

pub const DEAD_HOOK: Cause = Cause {
    inject: |lab| {
        lab.web.set_hook_dead(true);
        lab.kill_node("f-5");
    },
    records: "ok",
    machine: Some(Leader),
    alert: ("hook_failing", "notify.webhook"),
    also: &[],
    clue: Some((Leader, "503")),
    cure: |lab| {
        let status = get(&lab.site(Witness).api, "/v1/status").to_string();
        assert!(!status.contains(&format!("{NODES}:{}", lab.web.port)), "alerts are public: {status}");
        lab.web.set_hook_dead(false);
    },
};

pub const KILLED_VALIDATOR: Cause = Cause {
    inject: |lab| lab.kill(Fourth),
    records: "ok",
    machine: Some(Fourth),
    alert: ("validators_missing", "records are still signed"),
    also: &[],
    clue: Some((Fourth, "not running")),
    cure: |lab| {
        // It returns at another port, as after a move.
        let old = lab.site(Fourth).grpc.clone();
        let new = format!("{NODES}:{}", free_port());
        lab.site(Fourth).edit_config(&old, &new);
        lab.restart(Fourth, &[]);
        let key = lab.site(Fourth).run_ok(&["key", "show", "node.key"]);
        lab.site(Leader).run_ok(&["validators", "add", &format!("{}@{new}", key.trim())]);
        assert!(lab.site(Leader).run_ok(&["validators", "list"]).contains(&lab.site(Fourth).name));
    },
};

pub const CLONED_VALIDATOR: Cause = Cause {
    inject: |lab| lab.clone_validator(Fourth),
    records: "ok",
    machine: Some(Fourth),
    alert: ("validators_missing", "two machines seem to use the key"),
    also: &[],
    clue: Some((Witness, "validator-4")),
    cure: |lab| lab.kill_node("clone"),
};

pub const WALLED_VALIDATOR: Cause = Cause {
    inject: |lab| lab.block_validator(Fourth),
    records: "ok",
    machine: Some(Fourth),
    alert: ("validator_unreachable", "cannot reach it"),
    also: &[],
    clue: Some((Validator, "the validator validator-4 at")),
    cure: Lab::unblock,
};

pub const DELETED_RECORDS: Cause = Cause {
    inject: |lab| lab.change_data(Fourth, "rm records.redb"),
    records: "ok",
    machine: Some(Fourth),
    alert: ("validator_file_gone", "was deleted or replaced"),
    also: &[],
    clue: Some((Witness, "validator-4")),
    cure: |lab| lab.restart(Fourth, &[]),
};

/// Without its segments, the next write fails, and the validator tries to reopen its records.
pub const EMPTIED_VALIDATOR: Cause = Cause {
    inject: |lab| {
        lab.change_data(Fourth, "rm -r records*");
        submit_large(lab, 1);
    },
    alert: ("validator_file_gone", "so it signs no records"),
    also: &["validators_missing", "statement_unchecked", "records_few_copies"],
    ..DELETED_RECORDS
};

/// The others go on without it, and it returns with its own data.
pub const MOVED_STATE: Cause = Cause {
    inject: |lab| {
        lab.change_data(Leader, "mv super.redb moved");
        lab.unasked.push(lab.site(Leader).name.clone());
    },
    records: "ok",
    machine: Some(Leader),
    alert: ("super_silent", "super.redb was deleted or replaced"),
    also: &["super_file_gone"],
    clue: Some((Leader, "cluster backup FILE --read local")),
    cure: |lab| {
        lab.kill(Leader);
        lab.change_data(Leader, "mv moved super.redb");
        lab.restart(Leader, &[]);
    },
};

pub const FIREWALL: Cause = Cause {
    inject: |lab| lab.block(FROM_NODES, Other),
    records: "ok",
    machine: Some(Other),
    alert: ("link_doubted", "this super"),
    also: &[],
    clue: Some((Validator, "OTHER cannot be reached")),
    cure: Lab::unblock,
};

/// Records are sealed again only if it hands over.
pub const CUT_OFF_LEADER: Cause = Cause {
    inject: |lab| cut_off_leader(lab, FROM_NODES),
    machine: Some(Leader),
    clue: Some((Validator, "LEADER cannot be reached")),
    ..FIREWALL
};

pub const CLOSED_PORT: Cause = Cause {
    inject: |lab| cut_off_leader(lab, "from all"),
    records: "ok",
    machine: Some(Leader),
    alert: ("super_silent", "LEADER does not answer"),
    also: &["link_doubted", "no_rounds"],
    clue: Some((Witness, "LEADER cannot be reached")),
    cure: Lab::unblock,
};

pub const GUARDRAIL: Cause = Cause {
    inject: |lab| _ = lab.site(Leader).run_ok(&["cluster", "set", "guardrails.points_member", "1", "--yes"]),
    records: "ok",
    machine: None,
    alert: ("policy_failing", "the reward policy"),
    also: &["pay_stopped"],
    clue: Some((Witness, "guardrails.points_member")),
    cure: |lab| _ = lab.site(Leader).run_ok(&["cluster", "set", "guardrails.points_member", "1000000", "--yes"]),
};

pub const FULL_VALIDATORS: Cause = Cause {
    inject: |lab| {
        [Third, Fourth].into_iter().for_each(|role| lab.fill_disk(role));
        submit_large(lab, 10);
    },
    records: "stuck",
    machine: Some(Third),
    alert: ("validators_missing", "2 can sign, and the quorum is 3: no record is signed"),
    also: &["batch_stuck", "validator_disk_low", "statement_unchecked", "records_few_copies"],
    clue: Some((Third, "no records are stored")),
    cure: |lab| [Third, Fourth].into_iter().for_each(|role| lab.free_disk(role)),
};

/// The removal starts new turns at the waiting batch, which must not count as a recovery.
pub const LOST_QUORUM: Cause = Cause {
    inject: |lab| {
        [Third, Fourth].into_iter().for_each(|role| lab.kill(role));
        submit_large(lab, 1);
        until("the stuck batch", || get(&lab.site(Witness).api, "/v1/validators")["stuck"].get(0).cloned());
        lab.site(Leader).run_ok(&["validators", "remove", &lab.site(Fourth).name]);
    },
    records: "stuck",
    machine: Some(Third),
    alert: ("validators_missing", "no record is signed"),
    also: &[],
    clue: Some((Third, "not running")),
    cure: |lab| {
        [Third, Fourth].into_iter().for_each(|role| lab.restart(role, &[]));
        lab.site(Leader).add_validator(lab.site(Fourth));
    },
};

pub const REFUSED_SUPER: Cause = Cause {
    inject: |lab| {
        list_mirrors(lab);
        lab.web.add_fault(Fault { client: Some(lab.ip(Other)), status: 403, ..Fault::default() });
    },
    records: "ok",
    machine: Some(Other),
    alert: ("checks_disagree", "the files that other supers get"),
    also: &[],
    clue: None,
    cure: |lab| lab.web.repair(None),
};

/// The group no longer knows the removed super, so only that one is asked.
pub const REMOVED_SUPER: Cause = Cause {
    inject: |lab| {
        lab.kill(Other);
        let name = lab.site(Other).name.clone();
        lab.site(Leader).run_ok(&["cluster", "remove", &name, "--yes"]);
        // Otherwise their configs would let it call them.
        for role in [Leader, Witness] {
            lab.site(role).edit_config(&format!("{:?}", lab.site(Other).grpc), &format!("{:?}", lab.site(role).grpc));
            lab.restart(role, &[]);
        }
        wait_until_paid_again(&lab.site(Witness).api, "f-1");

        lab.restart(Other, &[]);
        lab.unasked = [Leader, Witness].map(|role| lab.site(role).name.clone()).into();
    },
    records: "",
    machine: Some(Other),
    alert: ("super_excluded", "excluded from its group"),
    also: &[],
    clue: None,
    cure: |lab| {
        lab.unasked.clear();
        lab.kill(Other);
        lab.web.forget_alerts_of(&lab.site(Other).name);
    },
};

/// Waits until the leader has handed over.
fn cut_off_leader(lab: &Lab, from: &str) {
    let api = &lab.site(Witness).api;
    let leader = get(api, "/v1/status")["leader"].take();
    lab.block(from, Leader);
    until("another leader", || get(api, "/v1/status")["leader"].as_str().filter(|now| *now != leader).map(drop));
}

/// Small records would still fit into the free pages of a file on a full disk.
fn submit_large(lab: &Lab, count: u8) {
    let headers = [("content-type", "application/octet-stream")];
    for number in 0..count {
        request(&lab.site(Validator).api, "POST", "/v1/records", &headers, &vec![number; 60_000]).unwrap();
    }
}

/// Lists six mirrors, from which the supers sample eight files. The followers have no service, so checks only observe.
pub fn list_mirrors(lab: &Lab) {
    let site = lab.site(Leader);
    let rows: String = (1..=6).map(|number| format!("m{number},http://10.2.0.1{number}:{}/\n", lab.web.port)).collect();
    fs::write(site.folder.join("list.csv"), format!("id,url\n{rows}")).unwrap();

    let paths = (1..=8).map(|number| format!("/package-{number}.deb"));
    let files: serde_json::Map<_, _> = paths
        .map(|path| (path.clone(), Digest::of(path.as_bytes()).to_string().replace("sha256:", "").into()))
        .collect();
    let config = serde_json::json!({ "files": files }).to_string();

    site.run_ok(&[
        "policy",
        "stage",
        "check",
        "builtin:check-http",
        "--policy-config",
        &config,
        "--activate",
        "--accept-warnings",
    ]);
    site.run_ok(&["cluster", "set", "checks.mode", "observe", "--yes"]);
    site.run_ok(&["nodes", "sync", "list.csv", "--yes"]);
    until("the pool", || get(&site.api, "/v1/pool")["entries"].get(5).cloned());
    wait_for_rounds(&site.api, 2);
}
