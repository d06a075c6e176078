//! `payout`: closes a payout, shows payouts, and exports them.

mod close;
mod export;
mod merkle;
mod rows;
mod sheet;
mod tokens;

use api::problem::Problem;
use api::view::{PayoutRowView, PayoutRows, PayoutView, Payouts};
use clap::{Args, Subcommand};
use commands::failure::Failure;
use commands::options::source::{PageOptions, ReadOptions};
use commands::text::{Columns, field, pairs, pluralize, short, time};
use kernel::points::payout::check_name;

const ROUTE: &str = "/v1/payouts";

/// Turn earned points into a list of payments, exactly once
#[derive(Debug, Subcommand)]
pub enum Payout {
    Close(close::Close),
    Export(export::Export),
    List(List),
    Show(Show),
}

impl Payout {
    pub async fn run(self) -> Result<(), Failure> {
        match self {
            Self::Close(command) => command.run().await,
            Self::Export(command) => command.run().await,
            Self::List(List { source, page }) => source.show(&page.route(ROUTE)?, list_text).await,
            Self::Show(Show { name, source, page }) => {
                source.show(&page.route(&format!("{ROUTE}/{name}/rows"))?, show_text).await
            }
        }
    }
}

/// List the closed payouts
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward payout list")]
#[command(arg = hint_for_owners())]
pub struct List {
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
}

/// Show a payout, with one row per node
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward payout show 2027-01")]
#[command(arg = hint_for_owners())]
pub struct Show {
    /// The payout's name
    #[arg(value_parser = payout_name)]
    name: String,
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
}

/// Answers `--owner` and `--node` with the command that has them.
fn hint_for_owners() -> clap::Arg {
    const HINT: &str =
        "for the payouts of an owner or a node, run `pingward earnings --by month` with `--owner KEY` or NODE";
    clap::Arg::new("owner").long("owner").alias("node").hide(true).value_parser(|_: &str| Err::<String, _>(HINT))
}

fn payout_name(text: &str) -> Result<String, String> {
    check_name(text).map(|()| text.into()).map_err(|rejection| Problem::from(rejection).detail)
}

/// Such as `30 points to 2 nodes`.
fn points_to_nodes(points: i64, nodes: u64) -> String {
    format!("{} to {}", pluralize(&points, "point", "points"), pluralize(&nodes, "node", "nodes"))
}

fn list_text(answer: &Payouts) -> String {
    let mut columns = Columns::new(&["name", "closed", "last round", "nodes", "points"]);
    for PayoutView { name, time_ms, round, rows, points, .. } in &answer.payouts {
        columns.row([field(name), time(*time_ms), field(round), field(rows), field(points)]);
    }
    if answer.payouts.is_empty() {
        return columns.text("no payouts");
    }
    format!("{}\nall payouts together: {}\n", columns.text(""), pluralize(&answer.total_points, "point", "points"))
}

fn show_text(answer: &PayoutRows) -> String {
    let PayoutView { name, time_ms, round, minimum, rows, points, digest, .. } = &answer.payout;
    let facts = pairs(&[
        ("payout", field(name)),
        ("closed", format!("{}, after round {}", time(*time_ms), round.unwrap_or(0))),
        ("paid", points_to_nodes(*points, *rows)),
        ("minimum", field(minimum)),
        ("digest", field(digest)),
    ]);
    let mut rows: Vec<_> = answer.rows.iter().collect();
    rows.sort_by_key(|row| (row.name.is_none(), row.name.clone()));
    format!("{facts}\n{}", rows_text(rows))
}

fn rows_text<'a>(rows: impl IntoIterator<Item = &'a PayoutRowView>) -> String {
    let mut columns = Columns::new(&["node", "points", "address"]);
    for PayoutRowView { node, name, address, points, .. } in rows {
        columns.row([name.clone().unwrap_or_else(|| short(node)), field(points), field(address)]);
    }
    columns.text("no rows")
}

#[cfg(test)]
mod tests {
    use commands::client::decode;
    use serde_json::json;

    use super::sheet::tests::FIRST;
    use super::*;
    use crate::testing::{KEY, check};

    pub fn payout() -> PayoutView {
        let payout = json!({ "name": "march", "number": 3, "time_ms": 0, "round": 812, "index": 900, "minimum": 1,
            "rows": 2, "points": 30, "digest": "sha256:00" });
        decode(&payout).unwrap()
    }

    #[test]
    fn a_payout_is_shown_with_its_rows_by_name() {
        let rows = json!([
            { "node": KEY, "address": "account 7", "points": 10 },
            { "node": KEY, "name": "home-1", "address": FIRST, "points": 20 },
        ]);
        check(
            &show_text(&decode(&json!({ "payout": payout(), "rows": rows })).unwrap()),
            "
payout   march
closed   1970-01-01 00:00:00Z, after round 812
paid     30 points to 2 nodes
minimum  1
digest   sha256:00

node      points  address
home-1    20      0x1111111111111111111111111111111111111111
8a88e3dd  10      account 7
",
        );
    }

    #[test]
    fn the_list_ends_with_the_sum_of_all_pages() {
        let text = |payouts| list_text(&decode(&json!({ "payouts": payouts, "total_points": 75 })).unwrap());
        check(
            &text(vec![payout()]),
            "
name   closed                last round  nodes  points
march  1970-01-01 00:00:00Z  812         2      30

all payouts together: 75 points
",
        );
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
