//! No points are lost or paid twice when the super is killed.

use cluster::kit::strikes::assert_no_strike;
use cluster::kit::{
    Site, assert_accounts_balance, find_member, get, last_round, run, start_super, until, wait_for_rounds,
};
use rustix::process::Signal;
use serde_json::Value;

const POLICY: &str = "[policy.ban]\ncomponent = \"builtin:ban-strikes\"\n\
                    config = { warn = 2, suspend = 3, ban = 4, ban_rounds = 6 }\n[guardrails]\nprobation_rounds = 3\n";

/// Claims one point with the given sequence number. `Some(true)` if it was paid, `Some(false)` if the sequence number
/// was already used, `None` if the result is unknown. When the limit of claims in a round is reached, retries in the
/// next round.
fn claim(claimer: &Site, api: &str, sequence: u64) -> Option<bool> {
    let sequence = sequence.to_string();
    let arguments = [
        "claim",
        "--yes",
        "--key",
        "node.key",
        "--amount",
        "1",
        "--sequence",
        &sequence,
        "--api",
        api,
        "--output",
        "json",
    ];
    until("a claim to be allowed in this round", || {
        let output = run(&claimer.folder, &arguments);
        let answer: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let refusal = String::from_utf8_lossy(&output.stderr);
        match answer["paid"] == 1 {
            true => Some(Some(true)),
            false if refusal.contains("slow_down") => None,
            false => Some(refusal.contains("stale_sequence").then_some(false)),
        }
    })
}

#[test]
fn twenty_kills_during_claims_lose_and_duplicate_nothing() {
    const CLAIMS: u64 = 4;
    let folder = tempfile::tempdir().unwrap();
    let (site, mut process) = start_super(folder.path(), POLICY);
    let claimers: Vec<Site> =
        (1..=2).map(|i| Site::of_follower(folder.path(), &format!("claimer-{i}"), &site)).collect();
    let followers: Vec<_> = claimers.iter().map(Site::start).collect();
    for claimer in &claimers {
        // Enough points for all claims, so that none is an over-claim.
        until("enough points", || find_member(&site.api, &claimer.name).filter(|m| m["earned"].as_i64() >= Some(80)));
    }
    let (mut answered, mut unanswered) = (0, 0);
    for kill in 0..20 {
        // Send claims while the process is killed.
        let first = kill * CLAIMS + 1;
        let (report_answer, answers) = std::sync::mpsc::channel();
        let clients: Vec<_> = claimers
            .iter()
            .map(|claimer| {
                let (claimer, api, report_answer) = (claimer.clone(), site.api.clone(), report_answer.clone());
                std::thread::spawn(move || {
                    let claims = (first..first + CLAIMS).map(|sequence| (sequence, claim(&claimer, &api, sequence)));
                    claims.inspect(|_| report_answer.send(()).unwrap()).collect::<Vec<_>>()
                })
            })
            .collect();
        drop(report_answer);
        let before = last_round(&site.api);
        // Kill the super at different times: after a settlement, after some answers, or before the first one.
        match kill % 3 {
            0 => until("a settlement", || (last_round(&site.api) > before).then_some(())),
            1 => assert_eq!(answers.iter().take(2).count(), 2),
            _ => {}
        }
        process.signal(Signal::KILL);
        process.wait_for_exit();
        let outcomes: Vec<_> = clients.into_iter().map(|thread| thread.join().unwrap()).collect();
        process = site.start();
        let after = get(&site.api, "/v1/status")["round"].as_u64().unwrap();
        assert!(after >= before, "round {before} was settled before kill {kill}, and the last one is {after} after it");
        for (claimer, outcomes) in claimers.iter().zip(outcomes) {
            for (sequence, outcome) in outcomes {
                match outcome {
                    Some(paid) => {
                        assert!(paid, "{}: sequence {sequence} was rejected as already used", claimer.name);
                        answered += 1;
                        // Repeat the claim. If it is the newest one, the super returns the same answer, otherwise it
                        // rejects the old sequence number. The balances below show that no claim was paid twice.
                        assert!(claim(claimer, &site.api, sequence).is_some(), "{}: {sequence}", claimer.name);
                    }
                    // The result is unknown. Repeating the claim clarifies it, and pays only once in either case.
                    None => {
                        unanswered += 1;
                        claim(claimer, &site.api, sequence).unwrap();
                    }
                }
            }
        }
    }
    wait_for_rounds(&site.api, 2);
    for claimer in &claimers {
        let shown = find_member(&site.api, &claimer.name).unwrap();
        assert_eq!(shown["wallet"], 20 * CLAIMS, "one point for each sequence: {shown}");
        assert_no_strike(&site.api, &claimer.name, ..);
    }
    assert!(answered > 10 && unanswered > 10, "{answered} claims were answered, {unanswered} were not");
    assert_accounts_balance(&site.api);
    drop(followers);
}
