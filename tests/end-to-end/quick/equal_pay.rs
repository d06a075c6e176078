//! A budget, a claim or a refused transfer must not cost an owner any pay.

use cluster::kit::{Site, get, run, run_err, start_followers, start_super, wait_for_rounds, wait_until_paid};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// The exit code and the error of a command, in one line.
fn refusal(site: &Site, line: &str) -> (i32, String) {
    let done = run(&site.folder, &words(line));
    let text = String::from_utf8(done.stderr).unwrap();
    (done.status.code().unwrap(), text.split_whitespace().collect::<Vec<_>>().join(" "))
}

fn word_after<'a>(text: &'a str, before: &str) -> &'a str {
    text.split_once(before).expect(text).1.split([' ', '`']).next().unwrap()
}

#[test]
fn a_budget_waits_for_all_addresses() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let followers = start_followers(&site, folder.path(), 2);
    followers.iter().for_each(|(follower, _)| drop(wait_until_paid(&site.api, &follower.name)));
    followers[0].0.run_ok(&["owner", "payout-address", "account-1", "--api", &site.api]);

    let (code, text) = refusal(&site, "payout close a --after none --budget 900 --decimals 2 --yes");
    assert!(code == 1 && text.contains("wait for an address") && text.contains("--accept-warnings"), "{text}");
    assert_eq!(get(&site.api, "/v1/payouts")["payouts"], serde_json::json!([]));
    assert_eq!(refusal(&site, "payout close a --after none --budget 900 --decimals 2 --dry-run").0, 1);

    // The hint keeps its promise although more points are earned meanwhile.
    wait_for_rounds(&site.api, 3);
    let terms = &format!("--rate {} --until {}", word_after(&text, "--rate "), word_after(&text, "--until "));
    site.run_ok(&words(&format!("payout close a --after none {terms} --decimals 2 --yes")));
    let closed = get(&site.api, "/v1/payouts/a");
    let points = closed["points"].as_f64().unwrap() + closed["points_without_row"].as_f64().unwrap();
    assert!(points * word_after(terms, "--rate ").parse::<f64>().unwrap() < 900.01, "{closed}");

    wait_for_rounds(&site.api, 2);
    site.run_ok(&words("payout close b --after a --budget 900 --decimals 2 --accept-warnings"));
    assert!(site.run_ok(&words("payout export b")).contains(",900"));

    wait_for_rounds(&site.api, 2);
    site.run_ok(&words("payout close c --after b --yes"));
    let (code, text) = refusal(&site, "payout export c --budget 900 --decimals 2");
    assert!(code == 0 && text.contains("had no address"), "{text}");
    site.run_ok(&words(&format!("payout export c --rate {} --decimals 2", word_after(&text, "--rate "))));

    assert_eq!(run_err(&site.folder, &words("payout return c --yes")).0, 2, "an empty variable returns no row");
}

#[test]
fn a_claim_always_asks_and_a_refusal_prints_the_command_that_pays_once() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let followers = start_followers(&site, folder.path(), 2);
    let [(payer, _), (shop, _)] = &followers[..] else { panic!("two followers") };
    wait_until_paid(&site.api, &payer.name);
    let as_payer = format!("--key ../{}/node.key --api {}", payer.name, site.api);

    let (code, text) = refusal(&site, &format!("claim {as_payer}"));
    assert!(code == 2 && text.contains("no payout will pay for them"), "{text}");
    site.run_ok(&words(&format!("claim --amount 5 {as_payer} --yes")));

    let (_, text) = refusal(&site, &format!("transfer --amount 20 --to {} {as_payer} --yes", shop.name));
    assert!(text.contains("[insufficient]") && text.contains("same sequence"), "{text}");
    let repetition = text.split_once("repeats it: `pingward ").unwrap().1.split('`').next().unwrap();

    wait_for_rounds(&site.api, 4);
    site.run_ok(&words(&format!("claim {as_payer} --yes")));
    for _ in 0..2 {
        site.run_ok(&words(repetition));
    }
    assert_eq!(get(&site.api, &format!("/v1/accounts/{}", shop.name))["wallet"], 19);
}

#[test]
fn a_refused_claim_keeps_its_sequence_also_with_an_owner_key_or_in_a_file() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(
        folder.path(),
        "[guardrails]\nwallet_fee = 1000\n[policy.reward]\nconfig = { points_per_round = 1 }\n",
    );
    let followers = start_followers(&site, folder.path(), 1);
    let (node, _) = &followers[0];
    wait_until_paid(&site.api, &node.name);
    let api = format!("--api {}", site.api);

    // The node's points do not cover the fee of a new wallet.
    node.run_ok(&words("key new shop.key"));
    let to = format!("--to {}", node.run_ok(&words("key show shop.key")).trim());

    let repeats_itself = |keys: &str| {
        let (_, first) = refusal(node, &format!("claim {keys} {to} {api} --yes"));
        assert!(first.contains("[nothing_to_pay]") && first.contains("--sequence"), "{first}");
        let repetition = first.split_once("repeats it: `pingward ").unwrap().1.split('`').next().unwrap();
        let (_, second) = refusal(node, repetition);
        assert!(second.contains("[nothing_to_pay]") && second.contains(repetition), "{second}");
    };
    repeats_itself("--key node.key");

    node.run_ok(&words(&format!("claim --key node.key {to} {api} --sign-only claim.json")));
    let (_, text) = refusal(node, &format!("submit claim.json {api} --yes"));
    assert!(text.contains("submit the same file again") && text.contains("same --sequence"), "{text}");

    node.run_ok(&words("key new owner.key"));
    node.run_ok(&words(&format!("owner set --key node.key --owner-key owner.key {api} --yes")));
    repeats_itself(&format!("--owner-key owner.key --node {}", node.name));
}
