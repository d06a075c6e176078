//! `payout export`: writes what each address gets, for the program that sends the money.

mod files;
mod prices;

use std::path::PathBuf;

use api::json::to_json;
use clap::{Args, ValueEnum};
use commands::failure::Failure;
use commands::options::source::ReadOptions;
use commands::text::{field, note, pluralize, write_note};
use kernel::model::points::amounts::MAX_DECIMALS;
use kernel::model::points::{AmountError, PayoutAddress, Price, Sheet};
use serde::Serialize;

use self::files::Written;
use self::prices::{has_points, unequal_budget};
use super::merkle::MerkleFile;
use super::sheet::{Table, lines_of, safe_files};
use super::{known_pairs, payout_name, rows};

/// Maximum number of addresses that a message names.
const MAX_LISTED: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum FileFormat {
    /// For spreadsheet programs, with any kind of address
    Csv,
    /// For scripts, with any kind of address
    Json,
    /// For the app CSV Airdrop of a Safe wallet
    Safe,
    /// OpenZeppelin's StandardMerkleTree of addresses and amounts in units
    Merkle,
}

impl FileFormat {
    const fn is_for_ethereum(self) -> bool {
        matches!(self, Self::Safe | Self::Merkle)
    }
}

/// Write a payout with one line per address
///
/// Amounts follow the price that the payout was closed with, rounded down to the currency's smallest unit. The formats
/// safe and merkle need a price. Returned rows are left out. pingward sends no money.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward payout export 2027-01 --out-file 2027-01.csv
  pingward payout export 2027-01 --format safe --erc20 CONTRACT --out-file safe.csv
  pingward payout export 2027-02 --format merkle --cumulative")]
pub struct Export {
    /// The payout's name
    #[arg(value_parser = payout_name)]
    name: String,
    /// The kind of file
    #[arg(long, value_enum, default_value_t = FileFormat::Csv)]
    format: FileFormat,
    /// For a payout without a price: the price of one point, such as 0.002
    #[arg(long, value_name = "TOKENS", conflicts_with = "budget")]
    rate: Option<String>,
    /// For a payout without a price: divide this amount, such as 5000 or 0.25, in proportion to the points
    #[arg(long, value_name = "TOKENS")]
    budget: Option<String>,
    /// The decimals of the currency, which --rate and --budget need: 2 for euros, 6 for USDC, 18 for ether
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(..=i64::from(MAX_DECIMALS)))]
    decimals: Option<u8>,
    /// For safe: the contract of the token to pay in
    #[arg(long, value_name = "ADDRESS", value_parser = contract)]
    erc20: Option<PayoutAddress>,
    /// For safe: pay in the chain's own coin, such as ether, instead of a token
    #[arg(long, conflicts_with = "erc20")]
    native: bool,
    /// For safe and merkle: leave out other kinds of address, and list them; their shares are not given to others
    #[arg(long)]
    ethereum_only: bool,
    /// Add all earlier payouts, for a contract that pays only what it has not paid yet
    #[arg(long)]
    cumulative: bool,
    /// With --cumulative: the budget of an earlier payout without a price; repeat it for each one
    #[arg(long, value_name = "NAME=TOKENS", value_parser = named_budget, requires = "cumulative")]
    earlier_budget: Vec<(String, String)>,
    /// Write this file instead of standard output; more than 499 transfers for Safe go to FILE-1, FILE-2 and so on
    #[arg(long, value_name = "FILE|-")]
    out_file: Option<PathBuf>,
    /// Replace existing files, and remove the other numbered files of an earlier export for Safe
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
    /// The points of the returned rows, which no other figure includes.
    returned_points: i64,
    /// `None` without a price.
    amount: Option<String>,
    decimals: u8,
    /// The part of the budget that rounding and returned rows leave.
    remainder: Option<String>,
    /// Number of addresses whose share is less than one unit. A file for Safe does not have them.
    rounded_to_zero: usize,
    cumulative_amount: Option<String>,
    root: Option<String>,
    left_out: Vec<LeftOut>,
    files: Vec<String>,
    removed_files: Vec<String>,
}

impl Export {
    pub async fn run(self) -> Result<(), Failure> {
        self.check_options()?;

        let api = self.source.api()?;
        let (payout, last_rows) = rows::read(&api, &self.name).await?;
        let mut payouts = if self.cumulative { rows::earlier(&api, &payout).await? } else { Vec::new() };
        payouts.push(payout.clone());
        let prices = self.prices(&payouts)?;

        let mut sheet = Sheet::new(prices.decimals);
        let mut add = |rows: &rows::Rows, price: Option<&Price>| {
            sheet.add(&rows.all, price, |position| rows.returned.contains(&position)).map_err(too_large)
        };
        for (earlier, price) in payouts.iter().zip(&prices.each) {
            if earlier.number < payout.number && has_points(earlier) {
                add(&rows::read(&api, &earlier.name).await?.1, price.as_ref())?;
            }
        }
        let price = prices.each.last().and_then(Option::as_ref);
        add(&last_rows, price)?;

        let has_price = prices.each.iter().any(Option::is_some);
        let Contents { files, root, left_out } = self.contents(&sheet, has_price)?;
        let Written { files, removed } = self.write(&files)?;

        if let Some(warning) = price.and_then(|price| unequal_budget(&payout, price)) {
            note(&warning);
        }

        let tokens = |units| sheet.decimals.format(units);
        let budget = price.filter(|price| price.budget().is_some());
        let budget = budget.map(|price| sheet.decimals.parse(&price.value)).transpose().map_err(too_large)?;
        let report = Report {
            name: payout.name,
            digest: payout.digest.into(),
            addresses: sheet.lines.len(),
            points: sheet.last.points,
            returned_points: payout.returned.points,
            amount: has_price.then(|| tokens(sheet.last.amount)),
            decimals: sheet.decimals.get(),
            remainder: budget.map(|budget| tokens(budget.saturating_sub(sheet.last.amount))),
            rounded_to_zero: sheet
                .lines
                .values()
                .filter(|line| has_price && line.nodes > 0 && line.last.amount == 0)
                .count(),
            cumulative_amount: (self.cumulative && has_price).then(|| tokens(sheet.cumulative.amount)),
            root,
            left_out,
            files,
            removed_files: removed,
        };

        if report.files.is_empty() {
            write_note(&self.report_text(&report));
        } else {
            self.source.output().print(&to_json(&report), |_| self.report_text(&report))?;
        }
        if prices.each.iter().flatten().any(|price| price.decimals != prices.decimals) {
            note(
                "warning: the payouts have different decimals, so amounts were converted; check that all paid in the same token",
            );
        }
        Ok(())
    }

    fn check_options(&self) -> Result<(), Failure> {
        if self.cumulative && self.format == FileFormat::Safe {
            let hint = "leave out --cumulative, or use --format merkle with a contract that pays only the difference";
            return Err(Failure::usage("cumulative transfers would pay the earlier payouts again", hint));
        }

        let names_currency = self.erc20.is_some() || self.native;
        if names_currency && self.format != FileFormat::Safe {
            let hint = "add --format safe, or leave out --erc20 and --native";
            return Err(Failure::usage("only a file for Safe names a currency", hint));
        }
        if !names_currency && self.format == FileFormat::Safe {
            let hint = "add --erc20 CONTRACT for a token, or --native for the chain's own coin, such as ether";
            return Err(Failure::usage("a file for Safe must name its currency", hint));
        }

        if self.ethereum_only && !self.format.is_for_ethereum() {
            return Err(Failure::usage("this format has all addresses", "leave out --ethereum-only"));
        }
        Ok(())
    }

    fn contents(&self, sheet: &Sheet, with_amounts: bool) -> Result<Contents, Failure> {
        let table = Table { sheet, with_amounts, with_cumulative: self.cumulative };
        let whole = |file| Contents { files: vec![file], root: None, left_out: Vec::new() };
        let (files, root) = match self.format {
            FileFormat::Csv => return Ok(whole(table.csv().map_err(anyhow::Error::new)?)),
            FileFormat::Json => return Ok(whole(table.json())),
            FileFormat::Safe => (safe_files(sheet, self.erc20.as_ref()), None),
            FileFormat::Merkle => {
                let amounts = lines_of(sheet, true).map(|(address, line)| (address, line.cumulative.amount));
                let tree = MerkleFile::new(&amounts.collect::<Vec<_>>());
                let files = tree.iter().map(|tree| format!("{:#}\n", to_json(tree))).collect();
                (files, tree.map(|tree| tree.root().to_owned()))
            }
        };

        let others = lines_of(sheet, false).map(|(address, line)| LeftOut {
            address: address.to_string(),
            points: line.last.points,
            amount: sheet.decimals.format(line.last.amount),
        });
        let left_out: Vec<_> = others.collect();

        if !left_out.is_empty() && !self.ethereum_only {
            let count = pluralize(&left_out.len(), "address is", "addresses are");
            return Err(Failure::new(
                format!("{count} not Ethereum's, so nothing was exported:\n{}", left_out_text(&left_out).trim_end()),
                "add --ethereum-only, and pay these from an export with --format csv",
            ));
        }
        if files.is_empty() {
            let message = format!("the payout {} pays nothing to an address of Ethereum", self.name);
            return Err(Failure::new(message, "--format csv shows what each address gets"));
        }

        Ok(Contents { files: files.into_iter().map(String::into_bytes).collect(), root, left_out })
    }

    fn report_text(&self, report: &Report) -> String {
        let unit = match (self.format, &self.erc20) {
            (FileFormat::Safe, Some(contract)) => format!(" of the token {contract}"),
            (FileFormat::Safe, None) => " of the chain's own coin".into(),
            (FileFormat::Merkle, _) => format!(" with {}", pluralize(&report.decimals, "decimal", "decimals")),
            (FileFormat::Csv | FileFormat::Json, _) => String::new(),
        };
        let unpaid = pluralize(&report.rounded_to_zero, "address", "addresses");

        let rows = [
            ("payout", Some(field(&report.name))),
            ("addresses", Some(field(&report.addresses))),
            ("points", Some(field(&report.points))),
            (
                "returned",
                (report.returned_points > 0)
                    .then(|| format!("{}, not exported", pluralize(&report.returned_points, "point", "points"))),
            ),
            ("amount", report.amount.as_ref().map(|amount| format!("{amount}{unit}"))),
            ("left over", report.remainder.clone()),
            ("get nothing", (report.rounded_to_zero > 0).then(|| format!("{unpaid}, because of rounding"))),
            ("cumulative", report.cumulative_amount.clone()),
            ("root", report.root.clone()),
        ];

        let files = report.files.iter().map(|file| ("wrote", Some(file.clone())));
        let removed = report.removed_files.iter().map(|file| ("removed", Some(file.clone())));
        let facts = known_pairs(rows.into_iter().chain(files).chain(removed));

        if report.left_out.is_empty() {
            return facts;
        }
        let count = pluralize(&report.left_out.len(), "address is", "addresses are");
        format!(
            "{facts}\n{count} in these figures, but not in the file; see --format csv:\n{}",
            left_out_text(&report.left_out)
        )
    }
}

fn too_large(_: AmountError) -> Failure {
    Failure::usage("the amounts are too large", "use fewer --decimals, or a smaller price")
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
