//! Checks with real processes that a killed follower is banned and can return, and that no points are lost or paid
//! twice when the super is killed.

use rustix::process::Signal;
use serde_json::Value;

use crate::support::{Site, find_member, get, get_round, last_round, run, until, wait_for_round, wait_for_standing};

const POLICY: &str = "[policy.ban]\ncomponent = \"builtin:ban-strikes\"\n\
                    config = { warn = 2, suspend = 3, ban = 4, ban_rounds = 6 }\n[guardrails]\nprobation_rounds = 3\n";

/// A member's changes of standing from the super's log, as (round, new standing).
fn standing_changes(log: &[String], key: &str) -> Vec<(u64, String)> {
    let field = |line: &str, name: &str| {
        let (_, rest) = line.split_once(&format!(" {name}="))?;
        Some(rest.split(' ').next()?.trim_matches('"').to_string())
    };
    log.iter()
        .filter(|line| line.contains(": standing ") && field(line, "node").as_deref() == Some(key))
        .map(|line| (field(line, "round").unwrap().parse().unwrap(), field(line, "to").unwrap()))
        .collect()
}

/// A member's presence in a round: `up`, `down`, or null if no super could observe the member.
fn presence(api: &str, number: u64, name: &str) -> Value {
    let members = get(api, &format!("/v1/rounds/{number}/members?limit=1000"));
    let member = members["members"].as_array().unwrap().iter().find(|member| member["name"] == name).cloned();
    member.map(|member| member["presence"].clone()).unwrap_or_default()
}

#[test]
fn killed_follower_is_banned_by_its_policy_and_returns_on_probation() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 1_000, &format!("ping_timeout_ms = 500\n{POLICY}"));
    let (steady, victim) =
        (Site::of_follower(folder.path(), "steady", &site), Site::of_follower(folder.path(), "victim", &site));
    let super_process = site.start();
    let _steady = steady.start();
    let victim_process = victim.start();
    wait_for_standing(&site.api, "victim", "good");
    until("the victim to be paid", || find_member(&site.api, "victim").filter(|m| m["earned"].as_i64() > Some(0)));

    victim_process.kill();
    let died = last_round(&site.api);
    wait_for_standing(&site.api, "victim", "warned");
    wait_for_standing(&site.api, "victim", "suspended");
    let banned = wait_for_standing(&site.api, "victim", "banned");
    let until_round = banned["ban"]["until_round"].as_u64().unwrap();
    let changes = until("the ban in the log", || {
        let moves = standing_changes(&super_process.printed(), banned["node"].as_str().unwrap());
        moves.iter().any(|(_, to)| to == "banned").then_some(moves)
    });
    let at =
        |wanted: &str| changes.iter().find(|(_, s)| s == wanted).unwrap_or_else(|| panic!("{wanted}: {changes:?}")).0;
    // Rounds in which the super itself was late do not count as missed.
    let missed: Vec<u64> = (died + 1..=at("banned"))
        .filter(|number| {
            let round = get_round(&site.api, *number);
            round["suspect"] == false && presence(&site.api, *number, "victim") == "down"
        })
        .collect();
    let expected = [("warned", missed[1]), ("suspended", missed[2]), ("banned", missed[3])];
    assert_eq!(changes, expected.map(|(standing, round)| (round, standing.to_string())), "missed {missed:?}");
    assert_eq!(until_round, at("banned") + 6);

    // The follower restarts during its ban. It is rejected, logs the end of the ban, and waits.
    let victim_process = victim.start();
    victim_process
        .wait_for_line("that it is banned, and until when", |line| line.contains("banned") && line.contains("round"));
    assert_eq!(find_member(&site.api, "victim").unwrap()["standing"], "banned");
    let status = get(&victim.api, "/v1/status");
    assert_eq!(status["standing"], "banned", "{status}");
    assert!(status["earliest_return"].is_number(), "{status}");

    wait_for_standing(&site.api, "victim", "probation");
    assert!(last_round(&site.api) >= until_round, "the follower returned before the end of its ban");
    wait_for_standing(&site.api, "victim", "good");
    until("the follower's own status to change", || {
        (get(&victim.api, "/v1/status")["standing"] == "good").then_some(())
    });

    // Since its first payment, the other follower was paid for every round in which its presence is known.
    let last = last_round(&site.api);
    let steady_key = find_member(&site.api, "steady").unwrap()["node"].as_str().unwrap().to_string();
    let paid = get(&site.api, &format!("/v1/accounts/{steady_key}/entries?limit=1000"));
    let rounds: Vec<u64> = paid["entries"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|entry| entry["kind"] == "reward")
        .map(|entry| entry["round"].as_u64().unwrap())
        .collect();
    let first = *rounds.iter().min().unwrap();
    for number in first..=last {
        let unseen = presence(&site.api, number, "steady") == Value::Null;
        assert!(unseen || rounds.contains(&number), "no pay for round {number}: {}", get_round(&site.api, number));
    }
    assert_eq!(find_member(&site.api, "steady").unwrap()["standing"], "good");
}

#[test]
fn regular_shutdown_and_return_cause_no_strikes() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 1_000, POLICY);
    let leaver = Site::of_follower(folder.path(), "leaver", &site);
    let _super = site.start();
    let process = leaver.start();
    until("the follower to be paid", || find_member(&site.api, "leaver").filter(|m| m["earned"].as_i64() > Some(0)));
    let (status, printed) = process.stop();
    assert!(status.success(), "{status}\n{}", printed.join("\n"));
    let left = last_round(&site.api);
    wait_for_round(&site.api, left + 7);
    let after = find_member(&site.api, "leaver").unwrap();
    assert_eq!((after["standing"].as_str(), after["strikes"].as_u64()), (Some("good"), Some(0)), "{after}");
    let earned = after["earned"].as_i64().unwrap();
    let _process = leaver.start();
    until("the follower to be paid again", || {
        find_member(&site.api, "leaver").filter(|m| m["earned"].as_i64() > Some(earned))
    });
}

/// Claims one point with the given sequence number. `Some(true)` if it was paid, `Some(false)` if the sequence number
/// was already used, `None` if the result is unknown. When the limit of claims in a round is reached, retries in the
/// next round.
fn claim(claimer: &Site, api: &str, sequence: u64) -> Option<bool> {
    let sequence = sequence.to_string();
    let arguments =
        ["claim", "--key", "node.key", "--amount", "1", "--sequence", &sequence, "--api", api, "--output", "json"];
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
    let site = Site::of_super(folder.path(), "super-1", 500, POLICY);
    let claimers: Vec<Site> =
        (1..=2).map(|i| Site::of_follower(folder.path(), &format!("claimer-{i}"), &site)).collect();
    let mut process = site.start();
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
    let now = last_round(&site.api);
    wait_for_round(&site.api, now + 2);
    for claimer in &claimers {
        let shown = find_member(&site.api, &claimer.name).unwrap();
        assert_eq!(shown["wallet"], 20 * CLAIMS, "one point for each sequence: {shown}");
        assert_eq!((shown["standing"].as_str(), shown["strikes"].as_u64()), (Some("good"), Some(0)), "{shown}");
    }
    assert!(answered > 10 && unanswered > 10, "{answered} claims were answered, {unanswered} were not");
    assert_accounts_balance(&site.api);
    drop(followers);
}

/// Asserts that treasury, earned points and wallets sum to zero.
pub fn assert_accounts_balance(api: &str) {
    let status = get(api, "/v1/accounts/treasury");
    let treasury = status["balance"].as_i64().unwrap();
    let rewards = get(api, "/v1/rewards?limit=1000");
    let mut sum = treasury;
    for line in rewards["rewards"].as_array().unwrap() {
        sum += line["earned"].as_i64().unwrap();
        let key = line["node"].as_str().unwrap();
        sum += get(api, &format!("/v1/accounts/{key}"))["wallet"].as_i64().unwrap_or(0);
    }
    assert_eq!(sum, 0, "the sum of all accounts is not zero");
}
