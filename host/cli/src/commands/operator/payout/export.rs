//! `payout export`: writes what each address gets, for the program that sends the money.

use std::path::{Path, PathBuf};

use api::view::{PayoutView, to_json};
use clap::{Args, ValueEnum};
use commands::failure::Failure;
use commands::options::source::ReadOptions;
use commands::text::{field, pairs, pluralize, print_bytes, write_note};
use kernel::points::address::PayoutAddress;
use serde::Serialize;

use super::merkle::MerkleFile;
use super::sheet::{SAFE_ROWS, Sheet};
use super::tokens::{AmountError, Decimals, MAX_DECIMALS};
use super::{payout_name, rows};

/// Maximum number of addresses that a message names.
const MAX_LISTED: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum FileFormat {
    /// For spreadsheet programs and scripts, with any kind of address
    Csv,
    /// For the app CSV Airdrop of a Safe wallet
    Safe,
    /// OpenZeppelin's StandardMerkleTree of addresses and amounts in units
    Merkle,
}

/// Write a payout with one line per address
///
/// The same options always give the same file. With --budget, each address gets its share of the points, rounded down to
/// the currency's smallest unit. Without it, a point is one token. pingward sends no money.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward payout export 2027-01 > 2027-01.csv
  pingward payout export 2027-01 --format safe --budget 5000 --decimals 6 --erc20 CONTRACT --out-file safe.csv
  pingward payout export 2027-02 --format merkle --decimals 18 --cumulative --budget 1200 --earlier-budget 2027-01=1000")]
pub struct Export {
    /// The payout's name
    #[arg(value_parser = payout_name)]
    name: String,
    /// The kind of file
    #[arg(long, value_enum, default_value_t = FileFormat::Csv)]
    format: FileFormat,
    /// Divide this amount of tokens, such as 5000 or 0.25, in proportion to the points
    #[arg(long, value_name = "TOKENS")]
    budget: Option<String>,
    /// The decimals of the currency: 2 for euros, 6 for USDC, 18 for ether
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=i64::from(MAX_DECIMALS)))]
    decimals: u8,
    /// For safe: the contract of the token to pay in; the default is the chain's own coin
    #[arg(long, value_name = "ADDRESS", value_parser = contract)]
    erc20: Option<PayoutAddress>,
    /// For safe and merkle: leave out other kinds of address, and list them; their shares are not given to others
    #[arg(long)]
    ethereum_only: bool,
    /// For csv and merkle: add all earlier payouts, for a contract that pays only what it has not paid yet
    #[arg(long)]
    cumulative: bool,
    /// With --cumulative and --budget: the budget that an earlier payout had; repeat it for each one
    #[arg(long, value_name = "NAME=TOKENS", value_parser = named_budget, requires_all = ["budget", "cumulative"])]
    earlier_budget: Vec<(String, String)>,
    /// Write this file instead of standard output; more than 500 transfers for Safe go to FILE-1, FILE-2 and so on
    #[arg(long, value_name = "FILE")]
    out_file: Option<PathBuf>,
    /// Replace existing files
    #[arg(long, requires = "out_file")]
    force: bool,
    #[command(flatten)]
    source: ReadOptions,
}

fn contract(text: &str) -> Result<PayoutAddress, String> {
    let address = PayoutAddress::parse(text).map_err(|error| error.to_string())?;
    address.ethereum().map(|_| address).ok_or_else(|| "write `0x` and the 40 hex digits of the token's contract".into())
}

fn named_budget(text: &str) -> Result<(String, String), String> {
    let (name, tokens) = text.split_once('=').ok_or("write NAME=TOKENS, such as 2027-01=1000")?;
    Ok((payout_name(name)?, tokens.into()))
}

/// The contents of an export.
#[derive(Debug)]
struct Contents {
    /// At least one file.
    files: Vec<Vec<u8>>,
    /// The root of a Merkle tree.
    root: Option<String>,
    /// The addresses that the files do not have.
    left_out: Vec<LeftOut>,
}

/// What an address gets from the exported payout. It is paid directly, so earlier payouts never count.
#[derive(Debug, Serialize)]
struct LeftOut {
    address: String,
    points: u64,
    /// Decimal tokens.
    amount: String,
}

/// What an export has written. Amounts are decimal tokens, and include the addresses that are left out.
#[derive(Debug, Serialize)]
struct Report {
    name: String,
    digest: String,
    addresses: usize,
    points: u64,
    amount: String,
    /// The part of the budget that rounding leaves.
    remainder: Option<String>,
    /// Number of addresses whose share is less than one unit. A file for Safe does not have them.
    rounded_to_zero: usize,
    cumulative_amount: Option<String>,
    root: Option<String>,
    left_out: Vec<LeftOut>,
    files: Vec<String>,
}

impl Export {
    pub async fn run(self) -> Result<(), Failure> {
        self.check_options()?;
        let budget = self.budget.as_deref().map(|tokens| self.units("--budget", tokens)).transpose()?;
        let api = self.source.api()?;
        let (payout, last_rows) = rows::read(&api, &self.name).await?;
        let mut sheet = Sheet::new(Decimals::new(self.decimals));
        if self.cumulative {
            let earlier = rows::earlier(&api, &payout).await?;
            for (earlier, budget) in earlier.iter().zip(self.earlier_budgets(&earlier)?) {
                sheet.add(&rows::read(&api, &earlier.name).await?.1, budget).map_err(too_large)?;
            }
        }
        sheet.add(&last_rows, budget).map_err(too_large)?;

        let Contents { files, root, left_out } = self.contents(&sheet)?;
        let tokens = |units| sheet.decimals.format(units);
        let report = Report {
            name: payout.name,
            digest: payout.digest,
            addresses: sheet.lines.len(),
            points: sheet.last.points,
            amount: tokens(sheet.last.amount),
            remainder: budget.map(|budget| tokens(budget.saturating_sub(sheet.last.amount))),
            rounded_to_zero: sheet.lines.values().filter(|line| line.nodes > 0 && line.last.amount == 0).count(),
            cumulative_amount: self.cumulative.then(|| tokens(sheet.cumulative.amount)),
            root,
            left_out,
            files: self.write(&files)?,
        };
        if report.files.is_empty() {
            write_note(&self.report_text(&report));
            return Ok(());
        }
        self.source.output().print(&to_json(&report), |_| self.report_text(&report))
    }

    fn check_options(&self) -> Result<(), Failure> {
        if self.cumulative && self.format == FileFormat::Safe {
            let hint = "leave out --cumulative, or use --format merkle with a contract that pays only the difference";
            return Err(Failure::usage("cumulative transfers would pay the earlier payouts again", hint));
        }
        if self.erc20.is_some() && self.format != FileFormat::Safe {
            return Err(Failure::usage(
                "only a file for Safe names a token",
                "add --format safe, or leave out --erc20",
            ));
        }
        if self.ethereum_only && self.format == FileFormat::Csv {
            return Err(Failure::usage("a CSV file has all addresses", "leave out --ethereum-only"));
        }
        Ok(())
    }

    fn units(&self, option: &str, tokens: &str) -> Result<u128, Failure> {
        let failure =
            |error: AmountError| Failure::usage(format!("{option}: cannot use `{tokens}`"), error.to_string());
        Decimals::new(self.decimals).parse(tokens).map_err(failure)
    }

    /// The budget of each earlier payout. The cluster does not store budgets, and a guessed one would move money.
    fn earlier_budgets(&self, earlier: &[PayoutView]) -> Result<Vec<Option<u128>>, Failure> {
        let mut budgets = vec![None; earlier.len()];
        for (name, tokens) in &self.earlier_budget {
            let found = earlier.iter().zip(&mut budgets).find(|(payout, _)| payout.name.eq_ignore_ascii_case(name));
            let Some((_, budget)) = found else {
                let message = format!("--earlier-budget: no payout before {} has the name {name}", self.name);
                return Err(Failure::usage(message, "`pingward payout list` shows the names"));
            };
            if budget.replace(self.units("--earlier-budget", tokens)?).is_some() {
                return Err(Failure::usage(
                    format!("--earlier-budget names {name} twice"),
                    "give each payout one budget",
                ));
            }
        }
        let lacking = earlier.iter().zip(&budgets).filter(|(payout, budget)| payout.points > 0 && budget.is_none());
        let options: Vec<_> = lacking.map(|(payout, _)| format!("--earlier-budget {}=TOKENS", payout.name)).collect();
        if self.budget.is_none() || options.is_empty() {
            return Ok(budgets);
        }
        let message = "cumulative amounts need the budget that each earlier payout was exported with";
        Err(Failure::usage(message, format!("add {}", options.join(" "))))
    }

    fn contents(&self, sheet: &Sheet) -> Result<Contents, Failure> {
        let (files, root) = match self.format {
            FileFormat::Csv => {
                let file = sheet.csv(self.budget.is_some(), self.cumulative).map_err(anyhow::Error::new)?;
                return Ok(Contents { files: vec![file], root: None, left_out: Vec::new() });
            }
            FileFormat::Safe => (sheet.safe_files(self.erc20.as_ref()), None),
            FileFormat::Merkle => {
                let amounts = sheet.lines_of(true).map(|(address, line)| (address, line.cumulative.amount));
                let tree = MerkleFile::new(&amounts.collect::<Vec<_>>());
                let files = tree.iter().map(|tree| format!("{:#}\n", to_json(tree))).collect();
                (files, tree.map(|tree| tree.root().to_owned()))
            }
        };
        let others = sheet.lines_of(false).map(|(address, line)| LeftOut {
            address: address.to_string(),
            points: line.last.points,
            amount: sheet.decimals.format(line.last.amount),
        });
        let left_out: Vec<_> = others.collect();
        if !left_out.is_empty() && !self.ethereum_only {
            let count = pluralize(&left_out.len(), "address is", "addresses are");
            return Err(Failure::new(
                format!("{count} not Ethereum's, so nothing was exported:\n{}", left_out_text(&left_out).trim_end()),
                "add --ethereum-only, and pay these from --format csv with the same --budget and --decimals",
            ));
        }
        if files.is_empty() {
            let message = format!("the payout {} pays nothing to an address of Ethereum", self.name);
            return Err(Failure::new(message, "--format csv shows what each address gets"));
        }
        Ok(Contents { files: files.into_iter().map(String::into_bytes).collect(), root, left_out })
    }

    /// Returns the paths; none for standard output.
    fn write(&self, files: &[Vec<u8>]) -> Result<Vec<String>, Failure> {
        let paths = match (self.out_file.as_deref().filter(|path| *path != Path::new("-")), files) {
            (None, [file]) => return print_bytes(file).map(|()| Vec::new()),
            (None, _) => {
                let message =
                    format!("Safe reads {SAFE_ROWS} transfers from a file, so this needs {} files", files.len());
                return Err(Failure::usage(message, "add --out-file safe.csv, which writes safe-1.csv and so on"));
            }
            (Some(path), [_]) => vec![path.to_owned()],
            (Some(path), _) => (1..=files.len()).map(|number| numbered(path, number)).collect(),
        };
        if let Some(path) = paths.iter().find(|path| !self.force && path.exists()) {
            let failure = Failure::new("the file exists already", "name another file, or replace it with --force");
            return Err(failure.at(path.display().to_string()));
        }
        for (path, file) in paths.iter().zip(files) {
            let written =
                if self.force { net::files::replace_file(path, file) } else { net::files::write_new(path, file) };
            written.map_err(|error| {
                Failure::new(format!("the file cannot be written: {error}"), "check the folder and the free disk space")
                    .at(path.display().to_string())
            })?;
        }
        Ok(paths.iter().map(|path| path.display().to_string()).collect())
    }

    fn report_text(&self, report: &Report) -> String {
        let unit = match (self.format, &self.erc20) {
            (FileFormat::Safe, Some(contract)) => format!(" of the token {contract}"),
            (FileFormat::Safe, None) => " of the chain's own coin; --erc20 names a token".into(),
            (FileFormat::Merkle, _) => format!(" with {}", pluralize(&self.decimals, "decimal", "decimals")),
            (FileFormat::Csv, _) => String::new(),
        };
        let unpaid = pluralize(&report.rounded_to_zero, "address", "addresses");
        let has_amounts = self.budget.is_some() || self.format != FileFormat::Csv;
        let rows = [
            ("payout", Some(field(&report.name))),
            ("addresses", Some(field(&report.addresses))),
            ("points", Some(field(&report.points))),
            ("amount", has_amounts.then(|| format!("{}{unit}", report.amount))),
            ("left over", report.remainder.clone()),
            ("get nothing", (report.rounded_to_zero > 0).then(|| format!("{unpaid}, because of rounding"))),
            ("cumulative", report.cumulative_amount.clone()),
            ("root", report.root.clone()),
        ];
        let files = report.files.iter().map(|file| ("wrote", file.clone()));
        let rows: Vec<_> = rows.into_iter().filter_map(|(name, value)| Some((name, value?))).chain(files).collect();
        if report.left_out.is_empty() {
            return pairs(&rows);
        }
        let count = pluralize(&report.left_out.len(), "address is", "addresses are");
        format!(
            "{}\n{count} in these figures, but not in the file; see --format csv:\n{}",
            pairs(&rows),
            left_out_text(&report.left_out)
        )
    }
}

fn too_large(_: AmountError) -> Failure {
    Failure::usage("the amounts are too large", "use fewer --decimals, or a smaller --budget")
}

/// `safe.csv` becomes `safe-2.csv`.
fn numbered(path: &Path, number: usize) -> PathBuf {
    let mut name = path.file_stem().unwrap_or_default().to_owned();
    name.push(format!("-{number}"));
    if let Some(extension) = path.extension() {
        name.push(".");
        name.push(extension);
    }
    path.with_file_name(name)
}

fn left_out_text(left_out: &[LeftOut]) -> String {
    let line = |it: &LeftOut| {
        format!("  {}: {}, amount {}\n", field(&it.address), pluralize(&it.points, "point", "points"), it.amount)
    };
    let more =
        left_out.len().checked_sub(MAX_LISTED).filter(|more| *more > 0).map(|more| format!("  and {more} more\n"));
    left_out.iter().take(MAX_LISTED).map(line).chain(more).collect()
}

#[cfg(test)]
mod tests;
