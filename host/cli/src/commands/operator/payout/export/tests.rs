use clap::{Command, FromArgMatches as _};

use super::super::sheet::tests::{FIRST, SECOND, rows, sheet};
use super::super::tests::payout;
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
        let refusal = export(&format!("--format {format}")).contents(&sheet).unwrap_err();
        assert_eq!(
            refusal.message,
            "1 address is not Ethereum's, so nothing was exported:\n  account 7: 10 points, amount 25"
        );

        let Contents { files, left_out, .. } =
            export(&format!("--format {format} --ethereum-only")).contents(&sheet).unwrap();
        let file = String::from_utf8_lossy(&files[0]);
        assert!(file.contains(FIRST) && !file.contains("account"), "{file}");
        assert!(file.contains(",75,") || file.contains("\"75\""), "{file}");
        assert_eq!(to_json(&left_out), serde_json::json!([{ "address": "account 7", "points": 10, "amount": "25" }]));
    }
}

#[test]
fn an_empty_payout_has_only_a_csv_file() {
    let sheet = sheet(&[], Some(100), 0);
    assert_eq!(export("").contents(&sheet).unwrap().files, [b"address,points,nodes\n"]);
    for options in ["--format safe", "--format merkle"] {
        assert!(export(options).contents(&sheet).unwrap_err().message.contains("pays nothing"));
    }
}

#[test]
fn a_cumulative_tree_has_the_addresses_of_earlier_payouts() {
    let mut sheet = sheet(&[(FIRST, 3), (SECOND, 4)], None, 2);
    sheet.add(&rows(&[(SECOND, 5)]), None).unwrap();
    let Contents { files, root, .. } = export("--format merkle --cumulative").contents(&sheet).unwrap();
    let tree: serde_json::Value = serde_json::from_slice(&files[0]).unwrap();
    assert_eq!([0, 1].map(|at| tree["values"][at]["value"][1].as_str().unwrap()), ["300", "900"]);
    assert_eq!(tree["tree"][0], root.unwrap());
}

#[test]
fn each_earlier_payout_with_points_needs_exactly_one_budget() {
    let earlier =
        [("january", 5), ("february", 0)].map(|(name, points)| PayoutView { name: name.into(), points, ..payout() });
    let budgets = |options: &str| export(&format!("--cumulative --decimals 1 {options}")).earlier_budgets(&earlier);
    assert_eq!(budgets(""), Ok(vec![None, None]));
    assert_eq!(budgets("--budget 9 --earlier-budget January=0.5"), Ok(vec![Some(5), None]));
    assert_eq!(budgets("--budget 9").unwrap_err().hint.unwrap(), "add --earlier-budget january=TOKENS");
    for wrong in ["march=1", "january=1,000", "january=1 --earlier-budget january=1"] {
        assert!(budgets(&format!("--budget 9 --earlier-budget {wrong}")).unwrap_err().is_usage_error, "{wrong}");
    }
}

#[test]
fn options_that_would_pay_wrongly_are_refused() {
    for options in ["--format safe --cumulative", &format!("--erc20 {FIRST}"), "--ethereum-only"] {
        assert!(export(options).check_options().unwrap_err().is_usage_error, "{options}");
    }
    for options in ["--erc20 USDC", &format!("--erc20 {}", SECOND.replace('A', "a")), "--earlier-budget a=1"] {
        assert!(try_export(options).is_err(), "{options}");
    }
}

#[test]
fn several_files_are_numbered_and_replace_none() {
    let folder = tempfile::tempdir().unwrap();
    let (path, files) = (|name: &str| folder.path().join(name), [b"a".to_vec(), b"b".to_vec()]);
    assert!(export("").write(&files).unwrap_err().hint.unwrap().contains("--out-file"));

    std::fs::write(path("2027.01-2.csv"), "old").unwrap();
    let command = Export { out_file: Some(path("2027.01.csv")), ..export("") };
    assert_eq!(command.write(&files).unwrap_err().message, "the file exists already");
    assert!(!path("2027.01-1.csv").exists());
    let written = Export { force: true, ..command }.write(&files).unwrap();
    assert_eq!(written.iter().map(|path| std::fs::read(path).unwrap()).collect::<Vec<_>>(), files);
    assert!(written[1].ends_with("/2027.01-2.csv"), "{written:?}");
}
