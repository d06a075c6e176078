//! `accounts`: shows a key's points and its ledger entries.

use std::path::PathBuf;

use api::op;
use api::operation::Call;
use api::points::{AccountView, Entries, EntriesTotal};
use api::problem::Code;
use clap::Args;
use serde_json::Value;

use super::export;
use crate::block_on;
use crate::client::pages::List;
use crate::client::{decode, query_parameters};
use crate::failure::Failure;
use crate::options::pages::{Listing, PageOptions};
use crate::options::source::ReadOptions;
use crate::options::values::time_text;
use crate::text::{Columns, field, pairs, sentence, time};

/// Show a key's points and its ledger entries
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward accounts --config node.toml
  pingward accounts treasury --output json
  pingward accounts follower-1 --csv 2026.csv --from 2026-01-01 --to 2026-12-31")]
pub struct Accounts {
    /// A key of 64 hex digits, at least 8 digits of a node's key, a node's name, or `treasury`; the default is the
    /// follower of --config
    key: Option<String>,
    /// Write all entries to this file, for a spreadsheet program; `-` = standard output
    #[arg(long, value_name = "FILE|-", conflicts_with_all = ["after", "before", "limit"])]
    csv: Option<PathBuf>,
    /// Replace an existing file
    #[arg(long, requires = "csv")]
    force: bool,
    /// Show only entries since this time: a date in UTC, or a time such as 2026-01-31T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = time_text)]
    from: Option<String>,
    /// Show only entries before this time; a date includes the whole day
    #[arg(long, value_name = "TIME", value_parser = time_text)]
    to: Option<String>,
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
}

impl Accounts {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        let period = query_parameters(&[("from", &self.from), ("to", &self.to)]);
        let (api, key) = match self.key.as_deref() {
            Some("treasury") => (self.source.api()?, "treasury".to_owned()),
            node => self.source.locate(node).await.map(|(api, node)| (api, node.to_string()))?,
        };

        let entries = Call::by_text::<op::Entries>(&key);
        if let Some(file) = &self.csv {
            let call = entries.with(&format!("format=csv{period}{}", self.source.parameter()));
            return export::download(&api, call, file, self.force, self.source.output()).await;
        }

        let account = match api.get(Call::by_text::<op::Account>(&key)).await {
            // A removed member has no balances, but it may still have entries.
            Err(failure) if failure.has_code(Code::UnknownAccount) => serde_json::json!({ "key": key }),
            account => account?,
        };
        let balances: AccountView = decode(&account)?;

        let list = List::new(&api, entries, "entries").with(&period);
        let mut listing = Listing::new(list, self.source.output()).with_field("account", account);
        for name in ["total", "next", "previous", "ends_at", "since"] {
            listing = listing.with_field(name, Value::Null);
        }
        self.page.show(listing, |entries| account_text(&balances, entries)).await.map(drop)
    }
}

fn account_text(account: &AccountView, entries: &Entries) -> String {
    let mut rows = vec![("key", field(&account.key)), ("name", field(&account.name))];
    if account.balance.is_none() {
        rows.extend([
            ("balance", field(&account.earned)),
            ("wallet", field(&account.wallet)),
            ("claimed", field(&account.claimed.map(|all| all.saturating_sub(account.paid_out.unwrap_or(0))))),
            ("paid out", field(&account.paid_out)),
            ("penalties", field(&account.penalties)),
            ("next sequence", field(&account.next_sequence)),
        ]);
    } else {
        rows.push(("balance", field(&account.balance)));
    }

    let mut columns = Columns::new(&["round", "time", "kind", "points", "from", "to", "reason"]);
    for entry in &entries.entries {
        columns.row([
            field(&entry.round),
            time(entry.time_ms),
            field(&entry.kind),
            field(&entry.points),
            short_account(&entry.from),
            short_account(&entry.to),
            field(&entry.reason),
        ]);
    }

    let total = entries.total.as_ref().map(total_text).unwrap_or_default();
    format!("{}\n{}{total}", pairs(&rows), columns.text("no ledger entries"))
}

/// The sums of a period, over all pages.
fn total_text(total: &EntriesTotal) -> String {
    let sums = pairs(&[
        ("earned in this period", format!("{} ({})", total.earnings.points, total.status.name())),
        ("change of balance and wallet", field(&total.amount)),
    ]);
    format!("\n{sums}{}", total.notes.iter().map(|note| sentence(note, 2)).collect::<String>())
}

/// Shortens the key in `earned:<64 hex>` to 8 digits.
fn short_account(account: &str) -> String {
    account
        .split_once(':')
        .map_or_else(|| account.into(), |(kind, key)| format!("{kind}:{}", key.chars().take(8).collect::<String>()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::text::testing::{KEY, check};

    #[test]
    fn an_account_shows_its_ledger_entries() {
        let account = json!({ "key": KEY, "name": "f", "earned": 9, "wallet": 1, "balance": null, "claimed": 5, "paid_out": 4, "penalties": 0, "next_sequence": 5 });
        let entries = json!({ "entries": [{ "index": 1, "part": 0, "round": 2, "time_ms": 1_764_064_502_123_u64, "kind": "reward",
        "from": "treasury", "to": format!("earned:{KEY}"), "points": 10, "policy": null, "reason": null }] });
        check(
            &account_text(&decode(&account).unwrap(), &decode(&entries).unwrap()),
            "
key            8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c
name           f
balance        9
wallet         1
claimed        1
paid out       4
penalties      0
next sequence  5

round  time                  kind    points  from      to               reason
2      2025-11-25 09:55:02Z  reward  10      treasury  earned:8a88e3dd  -
",
        );
    }

    #[test]
    fn a_period_has_a_total_that_does_not_count_a_payout_as_income() {
        let earnings = json!({ "rewards": 70, "deductions": 0, "penalties": -5, "compensations": 0, "points": 65 });
        let total = json!({ "amount": -35, "earnings": earnings, "status": "open", "notes": [] });
        let text = account_text(&AccountView::default(), &decode(&json!({ "entries": [], "total": total })).unwrap());
        assert!(
            text.ends_with("\nearned in this period         65 (open)\nchange of balance and wallet  -35\n"),
            "{text}"
        );
    }

    #[test]
    fn only_a_time_is_accepted() {
        assert_eq!(time_text("2026-01-31").unwrap(), "2026-01-31");
        assert_eq!(time_text("2026-01-31 12:00:00+01:00").unwrap(), "2026-01-31 12:00:00+01:00");
        for text in ["", "2026&read=local", "a/b", "ü"] {
            assert!(time_text(text).is_err(), "{text}");
        }
    }
}
