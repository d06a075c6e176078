//! "Why do I get nothing?" Several nodes have one ordinary fault each, side by side, and their owners ask every super.
//!
//! The explanation, the detail and the row must name the cause and agree. Each advised command must parse, and the cure
//! must end all of it. The tests of the API cover certificates and wallets.

use std::io::{BufRead as _, BufReader};
use std::net::IpAddr;

use anyhow::{Context as _, Result, ensure};
use api::members::explanation::Explanation;
use api::members::{CauseKind, NodeDetail};
use cluster::kit::{
    Site, get, in_own_network, member_key, request, run, send_request, try_get, wait_for_rounds, wait_for_standing,
    wait_until_paid,
};
use cluster::supers::FAKETIME;
use kernel::Standing;
use kernel::model::rounds::Condition;
use rustix::process::Signal;

use super::causes::list_mirrors;
use super::eventually;
use super::lab::Role::{Leader, Other, Witness};
use super::lab::{Lab, NETWORK};
use super::web::Fault;

struct NodeCause {
    node: &'static str,
    inject: fn(&mut Lab),
    /// Words of the explanation without its evidence. `OTHER` stands for the name of that super.
    explained: &'static [&'static str],
    /// Words of the column `cause`.
    listed: &'static str,
    cure: fn(&mut Lab),
}

const CAUSES: [NodeCause; 7] = [
    NodeCause {
        node: "f-2",
        inject: |lab| lab.kill_node("f-2"),
        explained: &["was not connected", "Start the node", "whether it restarts", "In the node's folder"],
        listed: "was not connected",
        cure: |lab| {
            lab.site(Leader).run_ok(&["bans", "lift", "f-2", "--reason", "repaired"]);
            lab.restart_follower("f-2", &[]);
        },
    },
    NodeCause {
        node: "f-3",
        inject: |lab| lab.add_follower("copy", Some("f-3")),
        explained: &["a second machine connects"],
        listed: "same key",
        cure: |lab| lab.kill_node("copy"),
    },
    NodeCause {
        node: "f-4",
        inject: |lab| {
            let config = r#"{"rules":[{"labels":{"region":"eu"},"points":10}]}"#;
            let site = lab.site(Leader);
            for name in ["f-1", "f-2", "f-3", "f-5"] {
                site.run_ok(&["nodes", "set", name, "--label", "region=eu"]);
            }
            site.run_ok(&[
                "policy",
                "stage",
                "reward",
                "builtin:reward-table",
                "--policy-config",
                config,
                "--activate",
                "--yes",
            ]);
        },
        explained: &["gives it no points", "region"],
        listed: "no points",
        cure: |lab| _ = lab.site(Leader).run_ok(&["nodes", "set", "f-4", "--label", "region=eu"]),
    },
    NodeCause {
        node: "m1",
        inject: |lab| lab.web.add_fault(Fault { mirror: mirror(1), status: 503, ..Fault::default() }),
        explained: &["its latest failed check was", "503", "Repair"],
        listed: "503",
        cure: |lab| {
            lab.web.repair(mirror(1));
            lab.site(Leader).run_ok(&["bans", "lift", "m1", "--reason", "repaired"]);
        },
    },
    NodeCause {
        node: "m2",
        inject: |lab| {
            lab.web.add_fault(Fault { mirror: mirror(2), client: Some(lab.ip(Other)), status: 403, path: None })
        },
        explained: &["that of OTHER", "403", "Repair what"],
        listed: "403",
        cure: |lab| lab.web.repair(mirror(2)),
    },
    NodeCause {
        node: "m3",
        inject: |lab| {
            lab.web.add_fault(Fault { mirror: mirror(3), client: None, status: 404, path: Some("/package-1.deb") })
        },
        explained: &["404 for /package-1.deb", "failed several times", "repair what"],
        listed: "has failed repeatedly",
        cure: |lab| lab.web.repair(mirror(3)),
    },
    NodeCause {
        node: "m4",
        inject: |lab| {
            lab.site(Leader).run_ok(&["maintenance", "add", "m4", "--for", "1h", "--reason", "new disks"]);
            for _ in 0..3 {
                wait_for_rounds(&lab.site(Witness).api, 2);
                lab.web.add_fault(Fault { mirror: mirror(4), status: 503, ..Fault::default() });
                wait_for_rounds(&lab.site(Witness).api, 2);
                lab.web.repair(mirror(4));
            }
        },
        explained: &["not in the pool during its maintenance"],
        listed: "maintenance",
        cure: |lab| {
            assert!(explain(lab.site(Witness), "m4").unwrap().now.pool_return_round.is_none());
            lab.site(Leader).run_ok(&["maintenance", "lift", "m4", "--reason", "done"]);
        },
    },
];

fn mirror(number: u8) -> Option<IpAddr> {
    Some([10, 2, 0, 10 + number].into())
}

#[test]
fn every_super_tells_each_owner_why_the_node_gets_nothing() {
    in_own_network(NETWORK, || {
        let mut lab = Lab::start();
        list_mirrors(&lab);
        CAUSES.iter().for_each(|cause| (cause.inject)(&mut lab));

        for cause in &CAUSES {
            let explanation = eventually(|| grade(&lab, cause));
            for command in explanation.advice.iter().filter_map(|advice| advice.command.as_ref()) {
                assert_parses(lab.site(Witness), command);
            }
        }
        for (name, words) in [("f-3", "same key"), ("copy", "same key"), ("f-4", "no points")] {
            eventually(|| has_words(&Lab::run_at(lab.follower(name), "doctor"), words));
        }

        CAUSES.iter().for_each(|cause| (cause.cure)(&mut lab));
        // A super remembers the second machine of `f-3` for five minutes.
        for cause in CAUSES.iter().filter(|cause| cause.node != "f-3") {
            eventually(|| is_cured(&lab, cause.node));
        }
    });
}

/// The supers see the same for all three causes: first no answer, and later no connection.
#[test]
fn the_advice_for_a_silence_fits_its_process_its_network_and_its_load() {
    in_own_network(NETWORK, || {
        let mut lab = Lab::start();
        for name in ["frozen", "cut-off", "starved"] {
            lab.add_follower(name, None);
            wait_until_paid(&lab.site(Witness).api, name);
        }

        lab.signal_node("frozen", Signal::STOP);
        assert_advice(&lab, "frozen", "banned", &["hangs", "process"], || ());

        lab.cut_off("cut-off");
        assert_advice(&lab, "cut-off", "banned", &["network"], || ());

        // It gets the processor only for moments, so it may answer too often for a ban.
        assert_advice(&lab, "starved", "warned", &["load"], || {
            lab.signal_node("starved", Signal::CONT);
            lab.signal_node("starved", Signal::STOP);
        });
    });
}

/// Until a node has a standing or is banned, its first advice must have one of the words whenever it is surely down.
/// `disturb` runs before each question.
fn assert_advice(lab: &Lab, name: &str, standing: &str, words: &[&str], disturb: impl Fn()) {
    eventually(|| {
        disturb();
        let Explanation { now, cause, advice, .. } = explain(lab.site(Witness), name)?;
        let cause = cause.context("no cause")?;
        ensure!(
            now.condition != Condition::Doubtful && cause.kind != CauseKind::RunsAgain,
            "{name} is not surely down"
        );

        assert!(words.iter().any(|word| advice[0].text.contains(word)), "{name} {}: {advice:?}", cause.text);
        ensure!(now.standing.as_str() == standing || now.standing == Standing::Banned, "{name} is {}", now.standing);
        Ok(())
    });
}

fn explain(site: &Site, name: &str) -> Result<Explanation> {
    let key = member_key(&site.api, name).context("no such member")?;
    Ok(serde_json::from_value(try_get(&site.api, &format!("/v1/nodes/{key}/explain")).context("no explanation")?)?)
}

fn has_words(text: &str, words: &str) -> Result<()> {
    ensure!(text.to_lowercase().contains(&words.to_lowercase()), "no `{words}` in: {text}");
    Ok(())
}

/// Returns the last super's explanation.
fn grade(lab: &Lab, cause: &NodeCause) -> Result<Explanation> {
    let mut all = Vec::new();
    for site in lab.asked() {
        let explanation = explain(site, cause.node)?;
        let shown = explanation.text.iter().filter(|paragraph| !paragraph.evidence);
        let text = shown.flat_map(|paragraph| paragraph.sentences.clone()).collect::<Vec<_>>().join(" ");
        for words in cause.explained {
            has_words(&text, &words.replace("OTHER", &lab.site(Other).name))?;
        }

        let detail: NodeDetail = serde_json::from_value(get(&site.api, &format!("/v1/nodes/{}", explanation.node)))?;
        ensure!(detail.node.warnings == explanation.now.warnings, "the detail differs: {:?}", detail.node.warnings);
        all.push(explanation);
    }
    ensure!(all.iter().all(|it| it.now.warnings == all[0].now.warnings), "the supers disagree about {}", cause.node);

    let table = lab.site(Witness).run_ok(&["nodes"]);
    has_words(table.lines().find(|row| row.starts_with(cause.node)).context("no row")?, cause.listed)?;
    all.pop().context("no super")
}

/// The program reads all options before it prints its help.
#[track_caller]
fn assert_parses(site: &Site, command: &str) {
    let filled = command
        .replace("PUBLIC_KEY", &member_key(&site.api, "f-1").unwrap())
        .replace(" URL", &format!(" {}", site.api));
    let words: Vec<&str> = filled.split(' ').skip(1).chain(["--help"]).collect();
    assert!(run(&site.folder, &words).status.success(), "{command}");
}

fn is_cured(lab: &Lab, name: &str) -> Result<()> {
    for site in lab.asked() {
        let Explanation { now, advice, .. } = explain(site, name)?;
        ensure!(
            now.warnings.is_empty() && now.state.state_cause.is_none(),
            "{name} still has {:?}, {:?}",
            now.state,
            now.warnings
        );
        // The followers of the lab have no service, so the advice to name one stays.
        let repairs = if now.list.is_some() { ["failed_check", "maintenance"] } else { ["no_connection", "left"] };
        let is_repair = advice.iter().any(|it| repairs.contains(&&*it.cause));
        ensure!(!is_repair, "{name} is still told to repair: {advice:?}");
    }
    Ok(())
}

#[test]
fn a_node_tells_its_owner_and_its_application_what_it_cannot_do() {
    in_own_network(NETWORK, || {
        let mut lab = Lab::start();
        lab.follower("f-2").add_config("keep = \"none\"\n");
        lab.restart_follower("f-2", &[]);
        let stream = send_request(&lab.follower("f-2").api, "GET", "/v1/records/watch", &[], b"").unwrap();
        assert!(BufReader::new(stream).lines().any(|line| line.unwrap().contains("stores_none")));

        lab.site(Leader).run_ok(&["bans", "add", "f-3", "--for", "1h", "--reason", "too slow"]);
        wait_for_standing(&lab.site(Witness).api, "f-3", "banned");
        let headers = [("content-type", "application/octet-stream")];
        eventually(|| {
            let answer = request(&lab.follower("f-3").api, "POST", "/v1/records", &headers, b"invoice")?;
            has_words(&format!("{answer:?}"), "this follower is banned")
        });

        lab.restart_follower(
            "f-4",
            &[("LD_PRELOAD", FAKETIME), ("FAKETIME", "+10m"), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")],
        );
        eventually(|| has_words(&Lab::run_at(lab.follower("f-4"), "status"), "clock off"));
        wait_until_paid(&lab.site(Witness).api, "f-4");

        lab.block("iif lo", Other);
        has_words(&Lab::run_at(lab.follower("f-5"), "doctor"), "firewall").unwrap();
    });
}
