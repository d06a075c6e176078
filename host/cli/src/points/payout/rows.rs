//! Reads whole payouts from a super, and checks their rows.

use std::collections::BTreeSet;

use api::op;
use api::points::{PayoutPreview, PayoutRowView, PayoutView};
use commands::client::pages::List;
use commands::client::{ApiClient, decode};
use commands::failure::Failure;
use kernel::model::points::{PayoutAddress, PayoutRow};
use kernel::rules::points::payout::rows_digest;
use kernel::{Digest, Points};
use serde_json::Value;

/// All rows of a payout, which match its digest.
#[derive(Debug, PartialEq, Eq)]
pub struct Rows {
    pub all: Vec<PayoutRow>,
    /// The positions of the returned ones.
    pub returned: BTreeSet<usize>,
}

/// A payout with its rows.
pub async fn read(api: &ApiClient, name: &str) -> Result<(PayoutView, Rows), Failure> {
    let (rows, mut fields) = List::new(api, op::PayoutRows(name.into()), "rows").read_all::<PayoutRowView>().await?;
    let payout: PayoutView = decode(&fields.get_mut("payout").map(Value::take).unwrap_or_default())?;

    let is_partial = (rows.len() as u64) < payout.rows || rows.iter().any(|row| row.address == PayoutAddress::HIDDEN);
    let rows = checked(&payout, rows).ok_or_else(|| {
        if is_partial {
            return Failure::new(
                format!(
                    "this super does not show all rows and addresses of the payout {name}, so nothing was exported"
                ),
                "add an operator's token with --token-file FILE, or a super's config with --config FILE",
            );
        }
        Failure::new(
            format!("the rows of the payout {name} do not match its digest, so nothing was exported"),
            "if no rows were returned meanwhile, export it from another super, and run `pingward audit` on this one",
        )
        .at(api.address())
    })?;
    Ok((payout, rows))
}

/// The payouts before this one, oldest first.
pub async fn earlier(api: &ApiClient, last: &PayoutView) -> Result<Vec<PayoutView>, Failure> {
    let (mut payouts, _) = List::new(api, op::Payouts, "payouts").read_all::<PayoutView>().await?;
    payouts.retain(|payout| payout.number < last.number);

    if payouts.iter().map(|payout| payout.number).eq(1..last.number) {
        return Ok(payouts);
    }
    Err(Failure::new("the list of earlier payouts has a gap", "export from another super").at(api.address()))
}

fn checked(payout: &PayoutView, rows: Vec<PayoutRowView>) -> Option<Rows> {
    let returned: BTreeSet<usize> = rows.iter().enumerate().filter(|(_, row)| row.returned).map(|(at, _)| at).collect();
    let rows = rows.into_iter().map(stored_row).collect::<Option<Vec<_>>>()?;

    let points: i128 = rows.iter().map(|row| i128::from(row.points.0)).sum();
    let is_whole = payout.digest == rows_digest(&rows) && points == i128::from(payout.points);
    if !is_whole || returned.len() as u64 != payout.returned.members {
        return None;
    }
    Some(Rows { all: rows, returned })
}

/// The digest of all rows in a preview; `None` if one is invalid.
pub fn preview_digest(preview: &PayoutPreview) -> Option<Digest> {
    let rows = preview.largest_rows.iter().chain(&preview.waiting_rows).cloned();
    let mut rows = rows.map(stored_row).collect::<Option<Vec<_>>>()?;
    rows.sort_by_key(|row| row.node);
    Some(rows_digest(&rows))
}

fn stored_row(row: PayoutRowView) -> Option<PayoutRow> {
    if row.points <= 0 {
        return None;
    }

    Some(PayoutRow {
        points_before: None,
        node: row.node.known()?,
        name: row.name.unwrap_or_default(),
        owner: match row.owner {
            Some(owner) => Some(owner.known()?),
            None => None,
        },
        address: PayoutAddress::parse(&row.address).ok()?,
        points: Points(row.points),
    })
}

#[cfg(test)]
mod tests {
    use commands::client::decode;
    use serde_json::{Value, json};

    use super::super::sheet::tests::{FIRST, SECOND, rows};
    use super::super::tests::payout;
    use super::*;
    use crate::testing::KEY;

    #[test]
    fn a_changed_or_missing_row_is_noticed() {
        let stored = rows(&[(FIRST, 7), (SECOND, 5)]);
        let payout = PayoutView { points: 12, digest: rows_digest(&stored).into(), ..payout() };
        let row = |address, points| json!({ "node": KEY, "address": address, "points": points, "returned": false });
        let read = |rows: Value| checked(&payout, decode(&rows).unwrap());

        assert_eq!(read(json!([row(FIRST, 7), row(SECOND, 5)])), Some(Rows { all: stored, returned: BTreeSet::new() }));
        let returned = json!({ "node": KEY, "address": SECOND, "points": 5, "returned": true });
        assert_eq!(read(json!([row(FIRST, 7), returned])), None, "it was returned while the pages were read");

        for rows in
            [json!([row(FIRST, 7)]), json!([row(FIRST, 7), row(FIRST, 5)]), json!([row(FIRST, 6), row(SECOND, 6)])]
        {
            assert_eq!(read(rows), None);
        }
    }
}
