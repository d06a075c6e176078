//! `payout`: closes, shows, exports and returns payouts.

pub(crate) mod close;
mod export;
mod merkle;
mod returns;
pub(crate) mod rows;
mod sheet;

use api::op;
use api::points::{PayoutRowView, PayoutRows, PayoutTerms, PayoutView, PayoutWarning, Payouts};
use api::problem::Problem;
use clap::{Args, Subcommand};
use commands::client::{is_outcome_unknown, pages, query_parameters};
use commands::failure::Failure;
use commands::options::pages::{Listing, PageOptions};
use commands::options::source::ReadOptions;
use commands::text::{Columns, field, name_or_key, pairs, pluralize, sentence, time};
use kernel::rules::points::payout::check_name;

/// The rows that a preview shows, so that it fits a terminal together with the question.
const PREVIEW_ROWS: usize = 10;

/// Turn earned points into a list of payments, exactly once
#[derive(Debug, Subcommand)]
pub enum Payout {
    Close(close::Close),
    Export(export::Export),
    List(List),
    Return(returns::Return),
    Show(Show),
}

impl Payout {
    pub async fn run(self) -> Result<(), Failure> {
        match self {
            Self::Close(command) => command.run().await,
            Self::Export(command) => command.run().await,
            Self::List(List { source, page }) => {
                let api = source.api()?;
                let list = pages::List::new(&api, op::Payouts, "payouts");
                page.show(Listing::new(list, source.output()), list_text).await.map(drop)
            }
            Self::Return(command) => command.run().await,
            Self::Show(Show { name, search, sort, source, page }) => {
                let api = source.api()?;
                let list = pages::List::new(&api, op::PayoutRows(name), "rows");
                let listing = Listing::new(list.with(&query_parameters(&[("search", &search)])), source.output());
                page.show(listing.sorted(sort.as_deref(), "name"), show_text).await.map(drop)
            }
        }
    }
}

/// List the closed payouts
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward payout list")]
#[command(args = ["owner", "node"].map(hint_for_owners))]
pub struct List {
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
}

/// Show a payout, with one row per node
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward payout show 2027-01
  pingward payout show 2027-01 --search home-")]
#[command(args = ["owner", "node"].map(hint_for_owners))]
pub struct Show {
    /// The payout's name
    #[arg(value_parser = payout_name)]
    name: String,
    /// Only rows with this text in the name or the address, or at the start of the key or the owner key
    #[arg(long, value_name = "TEXT")]
    search: Option<String>,
    /// Sort by this field; the default for tables is the name
    #[arg(long, value_name = "FIELD", value_parser = ["name"])]
    sort: Option<String>,
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
}

/// Answers `--owner` and `--node` with the command that has them.
fn hint_for_owners(name: &'static str) -> clap::Arg {
    const HINT: &str =
        "for the payouts of an owner or a node, run `pingward earnings --by month` with `--owner KEY` or NODE";
    clap::Arg::new(name).long(name).help(HINT).hide(true).value_parser(|_: &str| Err::<String, _>(HINT))
}

fn payout_name(text: &str) -> Result<String, String> {
    check_name(text).map(|()| text.into()).map_err(|rejection| Problem::from(rejection).detail)
}

/// Such as `30 points to 2 nodes`.
fn points_to_nodes(points: i64, nodes: u64) -> String {
    format!("{} to {}", pluralize(&points, "point", "points"), pluralize(&nodes, "node", "nodes"))
}

/// Gives a change whose answer was lost the hint to repeat it.
fn repeatable(failure: Failure) -> Failure {
    let hint = Some("repeat this command with the same name: no point is moved twice".into());
    if is_outcome_unknown(&failure) { Failure { hint, ..failure } } else { failure }
}

/// A table without the columns that have no value in any row.
fn table<const N: usize>(headings: [&str; N], rows: &[[Option<String>; N]]) -> Columns {
    let is_used = |at: &usize| rows.iter().any(|row| row.get(*at).is_some_and(Option::is_some));
    let used: Vec<usize> = (0..N).filter(is_used).collect();
    let mut columns = Columns::new(&used.iter().filter_map(|at| headings.get(*at).copied()).collect::<Vec<_>>());
    for row in rows {
        columns.row(used.iter().filter_map(|at| row.get(*at)).map(field));
    }
    columns
}

/// The pairs that have a value.
fn known_pairs<'a>(rows: impl IntoIterator<Item = (&'a str, Option<String>)>) -> String {
    pairs(&rows.into_iter().filter_map(|(name, value)| Some((name, value?))).collect::<Vec<_>>())
}

pub(crate) fn price_text(terms: &PayoutTerms) -> Option<String> {
    let rate = terms.rate.as_ref().map(|rate| format!("{rate} a point"));
    rate.or_else(|| terms.budget.as_ref().map(|budget| format!("{budget} in all")))
}

fn terms_pairs(terms: &PayoutTerms) -> [(&'static str, Option<String>); 3] {
    [
        ("earned before", terms.until_ms.map(time)),
        ("price", price_text(terms)),
        ("decimals", terms.decimals.as_ref().map(field)),
    ]
}

fn warnings_text(warnings: &[PayoutWarning]) -> String {
    warnings.iter().map(|warning| format!("\n{}", sentence(&format!("warning: {}", warning.text), 2))).collect()
}

fn list_text(answer: &Payouts) -> String {
    if answer.payouts.is_empty() {
        return "no payouts\n".into();
    }

    let row = |PayoutView { name, time_ms, round, rows, points, returned, terms, .. }: &PayoutView| {
        [
            Some(field(name)),
            Some(time(*time_ms)),
            Some(field(round)),
            Some(field(rows)),
            Some(field(points)),
            (returned.members > 0).then(|| field(&returned.points)),
            price_text(terms),
            terms.until_ms.map(time),
        ]
    };

    let headings = ["name", "closed", "last round", "nodes", "points", "returned", "price", "earned before"];
    let columns = table(headings, &answer.payouts.iter().map(row).collect::<Vec<_>>());
    format!(
        "{}\nall payouts together, without returned rows: {}\n",
        columns.text(""),
        pluralize(&answer.total_points, "point", "points")
    )
}

fn show_text(answer: &PayoutRows) -> String {
    let PayoutView { name, time_ms, round, minimum, rows, points, digest, returned, terms, .. } = &answer.payout;
    let first = [
        ("payout", Some(field(name))),
        ("closed", Some(format!("{}, after round {}", time(*time_ms), round.unwrap_or(0)))),
        ("paid", Some(points_to_nodes(*points, *rows))),
        ("returned", (returned.members > 0).then(|| points_to_nodes(returned.points, returned.members))),
    ];
    let last = [("minimum", Some(field(minimum))), ("digest", Some(field(digest)))];
    let facts = known_pairs(first.into_iter().chain(terms_pairs(terms)).chain(last));

    let total = answer.total.as_ref().filter(|total| total.members > 0).map(|total| {
        let amount = total.amount.as_ref().map(|amount| format!(", amount {amount}")).unwrap_or_default();
        let sums = points_to_nodes(total.points, total.members);
        format!("\n{}", sentence(&format!("on all pages, without returned rows: {sums}{amount}"), 0))
    });
    format!("{facts}\n{}{}", rows_text(&answer.rows), total.unwrap_or_default())
}

fn rows_text<'a>(rows: impl IntoIterator<Item = &'a PayoutRowView>) -> String {
    let cells = |row: &PayoutRowView| {
        let remark = match &row.address_change {
            _ if row.returned => Some("returned"),
            Some(change) if change.previous.is_some() => Some("changed"),
            Some(_) => Some("new"),
            None => None,
        };
        [
            Some(row_name(row)),
            Some(field(&row.points)),
            row.amount.clone(),
            Some(row.address.clone()),
            remark.map(String::from),
        ]
    };

    let rows: Vec<_> = rows.into_iter().map(cells).collect();
    table(["node", "points", "amount", "address", "note"], &rows).text("no rows")
}

fn row_name(row: &PayoutRowView) -> String {
    name_or_key(row.name.as_ref(), &row.node)
}

/// At most `limit` of the largest rows of `count`. `advice` ends the line about the others.
fn first_rows_text(rows: &[PayoutRowView], count: u64, limit: usize, advice: &str) -> String {
    let more = count.saturating_sub(limit.min(rows.len()) as u64);
    let more = if more > 0 { format!("and {more} more, with at most as many points{advice}\n") } else { String::new() };
    format!("{}{more}", rows_text(rows.iter().take(limit)))
}

#[cfg(test)]
mod tests {
    use api::points::MembersAndPoints;
    use commands::client::decode;
    use serde_json::json;

    use super::sheet::tests::FIRST;
    use super::*;
    use crate::testing::{KEY, check};

    pub fn payout() -> PayoutView {
        let payout = json!({ "name": "march", "number": 3, "time_ms": 0, "round": 812, "index": 900, "minimum": 1,
            "rows": 2, "points": 30, "digest": "sha256:00", "returned": { "members": 0, "points": 0 } });
        decode(&payout).unwrap()
    }

    /// A payout with a rate and a cut-off, of which one row is returned.
    pub fn priced_payout() -> PayoutView {
        let terms = PayoutTerms { until_ms: Some(0), rate: Some("0.25".into()), budget: None, decimals: Some(2) };
        PayoutView { terms, returned: MembersAndPoints { members: 1, points: 10 }, ..payout() }
    }

    #[test]
    fn a_payout_is_shown_with_its_amounts_and_returns() {
        let rows = json!([
            { "node": KEY, "name": "home-1", "address": FIRST, "points": 20, "amount": "5", "returned": false },
            { "node": KEY, "address": "account 7", "points": 10, "amount": "2.5", "returned": true },
        ]);
        let total = json!({ "members": 1, "points": 20, "amount": "5" });

        check(
            &show_text(&decode(&json!({ "payout": priced_payout(), "rows": rows, "total": total })).unwrap()),
            "
payout         march
closed         1970-01-01 00:00:00Z, after round 812
paid           30 points to 2 nodes
returned       10 points to 1 node
earned before  1970-01-01 00:00:00Z
price          0.25 a point
decimals       2
minimum        1
digest         sha256:00

node      points  amount  address                                     note
home-1    20      5       0x1111111111111111111111111111111111111111  -
8a88e3dd  10      2.5     account 7                                   returned

on all pages, without returned rows: 20 points to 1 node, amount 5
",
        );
    }

    #[test]
    fn the_list_ends_with_the_sum_of_all_pages() {
        let text = |payouts| {
            list_text(&decode(&json!({ "payouts": payouts, "total_points": 75, "makes_payouts": true })).unwrap())
        };
        check(
            &text(vec![payout()]),
            "
name   closed                last round  nodes  points
march  1970-01-01 00:00:00Z  812         2      30

all payouts together, without returned rows: 75 points
",
        );
        assert!(text(vec![priced_payout()]).contains("30      10        0.25 a point  1970"));
        assert_eq!(text(Vec::new()), "no payouts\n");
    }

    #[test]
    fn a_name_cannot_leave_its_route() {
        assert_eq!(payout_name("2027-01"), Ok("2027-01".into()));
        for name in ["", "..", "a/rows", "a?b", "März"] {
            assert!(payout_name(name).unwrap_err().contains("2027-01"), "{name}");
        }
    }
}
