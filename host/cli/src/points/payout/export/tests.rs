use api::points::{MembersAndPoints, PayoutView};
use clap::{Command, FromArgMatches as _};
use kernel::model::points::{Basis, Decimals, PayoutRow};
use kernel::{NodeId, Points};

use super::super::sheet::SAFE_HEADER;
use super::super::sheet::tests::{FIRST, SECOND, add, rows, sheet};
use super::super::tests::{payout, priced_payout};
use super::prices::Prices;
use super::*;

fn try_export(options: &str) -> Result<Export, clap::Error> {
    let words = ["export", "march"].into_iter().chain(options.split_whitespace());
    Export::from_arg_matches(&Export::augment_args(Command::new("export")).try_get_matches_from(words)?)
}

fn export(options: &str) -> Export {
    try_export(options).unwrap()
}

#[test]
fn other_kinds_of_address_are_left_out_only_on_request_and_keep_their_shares() {
    let sheet = sheet(&[(FIRST, 30), ("account 7", 10)], Some(100), 0);
    for format in ["safe", "merkle"] {
        let refusal = export(&format!("--format {format}")).contents(&sheet, false).unwrap_err();
        assert_eq!(
            refusal.message,
            "1 address is not Ethereum's, so nothing was exported:\n  account 7: 10 points, amount 25"
        );

        let Contents { files, left_out, .. } =
            export(&format!("--format {format} --ethereum-only")).contents(&sheet, false).unwrap();
        let file = String::from_utf8_lossy(&files[0]);
        assert!(file.contains(FIRST) && !file.contains("account"), "{file}");
        assert!(file.contains(",75,") || file.contains("\"75\""), "{file}");
        assert_eq!(to_json(&left_out), serde_json::json!([{ "address": "account 7", "points": 10, "amount": "25" }]));
    }
}

#[test]
fn an_empty_payout_has_only_a_csv_file() {
    let sheet = sheet(&[], Some(100), 0);
    assert_eq!(export("").contents(&sheet, false).unwrap().files, [b"address,points,nodes\n"]);
    for options in ["--format safe", "--format merkle"] {
        assert!(export(options).contents(&sheet, false).unwrap_err().message.contains("pays nothing"));
    }
}

#[test]
fn a_cumulative_tree_has_the_addresses_of_earlier_payouts() {
    let mut sheet = sheet(&[(FIRST, 3), (SECOND, 4)], Some(700), 2);
    add(&mut sheet, &[(SECOND, 5)], Some(500));
    let Contents { files, root, .. } = export("--format merkle --cumulative").contents(&sheet, false).unwrap();
    let tree: serde_json::Value = serde_json::from_slice(&files[0]).unwrap();
    assert_eq!([0, 1].map(|at| tree["values"][at]["value"][1].as_str().unwrap()), ["300", "900"]);
    assert_eq!(tree["tree"][0], root.unwrap());
}

#[test]
fn a_payout_with_other_decimals_is_rounded_as_it_was_paid_and_then_converted() {
    let address = PayoutAddress::parse(FIRST).unwrap();
    let node = NodeId([1; 32]);
    let name = String::new();
    let rows =
        [PayoutRow { node, name, owner: None, address: address.clone(), points: Points(3), points_before: None }];

    let mut sheet = Sheet::new(Decimals::new(2));
    for (rate, decimals, last, cumulative) in [("0.5", 0, 100, 100), ("0.5", 2, 150, 250), ("0.111", 6, 33, 283)] {
        let price = Price::new(Basis::Rate, rate, Decimals::new(decimals)).unwrap();
        sheet.add(&rows, Some(&price), |_| false).unwrap();
        let line = sheet.lines[&address];
        assert_eq!((line.nodes, line.last.amount, line.cumulative.amount), (1, last, cumulative));
        assert_eq!((sheet.last, sheet.cumulative), (line.last, line.cumulative));
    }
}

/// The value of each price; `-` for none.
fn prices(options: &str, payouts: &[PayoutView]) -> Result<String, Failure> {
    let each = export(&format!("--cumulative {options}")).prices(payouts)?.each;
    Ok(each.iter().map(|price| price.as_ref().map_or("-", |price| price.value.as_str())).collect::<Vec<_>>().join(" "))
}

#[test]
fn each_payout_with_points_and_no_price_needs_exactly_one_budget() {
    let payouts = [("january", 5), ("february", 0), ("march", 5)].map(|(name, points)| PayoutView {
        name: name.into(),
        points,
        ..payout()
    });
    let budgets = |options: &str| prices(&format!("--decimals 1 {options}"), &payouts);

    assert_eq!(budgets("").unwrap(), "- - -");
    assert_eq!(budgets("--budget 9 --earlier-budget January=0.5").unwrap(), "0.5 - 9");
    assert_eq!(budgets("--budget 9 --earlier-budget january=0").unwrap(), "0 - 9");

    assert_eq!(budgets("--budget 9").unwrap_err().hint.unwrap(), "add --earlier-budget january=TOKENS");
    assert_eq!(budgets("--rate 2").unwrap_err().hint.unwrap(), "add --earlier-budget january=TOKENS");
    assert!(
        budgets("--earlier-budget january=1").unwrap_err().hint.unwrap().starts_with("add --budget TOKENS; --rate")
    );
    for wrong in ["march=1", "january=1,000", "january=1 --earlier-budget january=1"] {
        assert!(budgets(&format!("--budget 9 --earlier-budget {wrong}")).unwrap_err().is_usage_error, "{wrong}");
    }
}

#[test]
fn a_stored_price_needs_no_option_and_yields_to_none() {
    let mut first = PayoutView { name: "january".into(), ..priced_payout() };
    first.terms.rate = None;
    first.terms.budget = Some("100".into());
    let mut payouts = [first, priced_payout()];

    for options in ["", "--rate 0.250", "--decimals 2 --earlier-budget january=100.00"] {
        assert_eq!(prices(options, &payouts).unwrap(), "100 0.25");
    }
    for options in ["--budget 5", "--rate 0.5", "--decimals 18", "--earlier-budget january=1000"] {
        assert!(prices(options, &payouts).unwrap_err().message.contains("was closed with"), "{options}");
    }

    payouts[0].terms.decimals = Some(0);
    assert_eq!(prices("", &payouts).unwrap(), "100 0.25");
    assert!(prices("--decimals 0", &payouts).unwrap_err().message.contains("--decimals 2, and this export has 0"));

    payouts[0].terms.decimals = Some(6);
    assert!(prices("", &payouts).unwrap_err().hint.unwrap().ends_with("--decimals 6 or --decimals 2"));
    for options in ["--decimals 6", "--decimals 2"] {
        assert_eq!(prices(options, &payouts).unwrap(), "100 0.25");
    }

    payouts[0].returned = MembersAndPoints { members: 2, points: 30 };
    assert_eq!(prices("", &payouts).unwrap(), "- 0.25", "a mistake that was returned is no obstacle");
}

#[test]
fn no_amount_rests_on_a_default() {
    let payouts = [payout()];
    for options in ["--format safe", "--format merkle", "--format merkle --decimals 18"] {
        let refusal = export(options).prices(&payouts).unwrap_err();
        assert!(refusal.is_usage_error && refusal.hint.unwrap().contains("--rate"), "{options}");
    }
    for options in ["--budget 5", "--rate 1", "--format safe --rate 1"] {
        assert!(export(options).prices(&payouts).unwrap_err().hint.unwrap().contains("--decimals"), "{options}");
    }

    assert_eq!(prices("--format json", &payouts).unwrap(), "-");
    assert_eq!(prices("--format merkle", &[priced_payout()]).unwrap(), "0.25");
    assert!(try_export("--rate 1 --budget 5 --decimals 0").is_err());
}

#[test]
fn a_rate_of_1_sends_one_token_for_each_point() {
    let command = export("--format safe --native --rate 1 --decimals 0");
    let Prices { decimals, each } = command.prices(&[payout()]).unwrap();
    let mut sheet = Sheet::new(decimals);
    sheet.add(&rows(&[(FIRST, 30)]), each[0].as_ref(), |_| false).unwrap();
    let files = command.contents(&sheet, true).unwrap().files;
    assert_eq!(files, [format!("{SAFE_HEADER}native,,{FIRST},30,\n").into_bytes()]);
}

#[test]
fn a_file_for_safe_needs_exactly_one_currency() {
    assert_eq!(export("--format safe").check_options().unwrap_err().message, "a file for Safe must name its currency");
    assert_eq!(export("--format safe --native").check_options(), Ok(()));
    assert_eq!(export(&format!("--format safe --erc20 {FIRST}")).check_options(), Ok(()));
    assert!(try_export(&format!("--format safe --native --erc20 {FIRST}")).is_err());
}

#[test]
fn options_that_would_pay_wrongly_are_refused() {
    for options in ["--format safe --native --cumulative", &format!("--erc20 {FIRST}"), "--native", "--ethereum-only"] {
        assert!(export(options).check_options().unwrap_err().is_usage_error, "{options}");
    }
    for options in ["--erc20 USDC", &format!("--erc20 {}", SECOND.replace('A', "a")), "--earlier-budget a=1"] {
        assert!(try_export(options).is_err(), "{options}");
    }
}

#[test]
fn several_files_are_numbered_and_replace_none() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let files = [b"a".to_vec(), b"b".to_vec()];
    assert!(export("").write(&files).unwrap_err().hint.unwrap().contains("--out-file"));

    std::fs::write(path("2027.01-2.csv"), "old").unwrap();
    let command = Export { out_file: Some(path("2027.01.csv")), ..export("") };
    assert_eq!(command.write(&files).unwrap_err().message, "the file exists already");
    assert!(!path("2027.01-1.csv").exists());

    let written = Export { force: true, ..command }.write(&files).unwrap().files;
    assert_eq!(written.iter().map(|path| std::fs::read(path).unwrap()).collect::<Vec<_>>(), files);
    assert!(written[1].ends_with("/2027.01-2.csv"), "{written:?}");
}

#[test]
fn no_file_of_an_earlier_export_for_safe_stays() {
    let folder = tempfile::tempdir().unwrap();
    let write = |count: usize, force| {
        let command = Export { out_file: Some(folder.path().join("pay.csv")), force, ..export("--format safe") };
        command.write(&vec![SAFE_HEADER.as_bytes().to_vec(); count]).map(|written| written.removed.len())
    };
    let others = [("pay-01.csv", SAFE_HEADER), ("pay-9.csv", "address,points,nodes\n"), ("payout-1.csv", SAFE_HEADER)];
    others.iter().for_each(|(name, text)| std::fs::write(folder.path().join(name), text).unwrap());

    assert_eq!(write(3, false), Ok(0));
    assert!(write(1, false).is_err());
    assert_eq!([2, 1, 2].map(|count| write(count, true).unwrap()), [1, 2, 1]);
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), others.len() + 2);

    let october = folder.path().join("pay-10.csv");
    std::fs::write(&october, SAFE_HEADER).unwrap();
    assert!(write(1, true).is_err() && october.exists());
}
