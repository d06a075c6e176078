//! Reads the earnings of more nodes than one URL can name, and adds up the answers.

use std::collections::{BTreeMap, BTreeSet};

use api::op;
use api::points::{Earnings, EarningsPeriod, Payment};
use api::text::by_name;
use kernel::base::text::trim_copied;
use kernel::model::points::Decimals;

use crate::client::{ApiClient, key_batches};
use crate::failure::Failure;

/// The parameter `keys` of each request that these names need.
pub fn selections(names: &[String]) -> Vec<String> {
    key_batches(names, |name| trim_copied(name).into()).into_iter().map(|(_, keys)| keys).collect()
}

/// The answer that one request for all [`selections`] would get. `query` has the other parameters, each as `&name=value`.
pub async fn read(api: &ApiClient, selections: &[String], query: &str) -> Result<Earnings, Failure> {
    let first = read_once(api, selections, query).await?;
    if first.payouts.is_empty() {
        return Ok(first);
    }

    // A payout that was closed or returned between two requests would have the rows of only some nodes.
    let second = read_once(api, selections, query).await?;
    if first.payouts == second.payouts { Ok(second) } else { Err(changed("a payout changed")) }
}

async fn read_once(api: &ApiClient, selections: &[String], query: &str) -> Result<Earnings, Failure> {
    let mut answers = Vec::new();
    let mut seen = BTreeSet::new();
    for selection in selections {
        let answer: Earnings = api.read(op::Earnings.with(&format!("{selection}{query}"))).await?;
        let unseen: Vec<String> =
            answer.nodes.iter().map(|node| node.node.to_string()).filter(|key| seen.insert(key.clone())).collect();

        // A node can be named twice, such as by its name and by its key. Its share cannot be taken out of a payment, so
        // the other nodes are read again.
        if unseen.len() == answer.nodes.len() {
            answers.push(answer);
        } else if !unseen.is_empty() {
            answers.push(api.read(op::Earnings.with(&format!("keys={}{query}", unseen.join(",")))).await?);
        }
    }

    let mut answers = answers.into_iter();
    let first = answers.next().ok_or_else(|| Failure::usage("no node is named", "name at least one node"))?;
    answers.try_fold(first, add)
}

/// The sum of two answers that have no node in common.
fn add(mut sum: Earnings, other: Earnings) -> Result<Earnings, Failure> {
    let times = |period: &EarningsPeriod| (period.from_ms, period.to_ms);
    if !sum.periods.iter().map(times).eq(other.periods.iter().map(times)) {
        return Err(changed("a new period began"));
    }

    for (period, other) in sum.periods.iter_mut().zip(&other.periods) {
        period.total = period.total.plus(other.total);
        period.status = period.status.max(other.status);
    }
    sum.total = sum.total.plus(other.total);
    sum.status = sum.status.max(other.status);

    sum.nodes.extend(other.nodes);
    sum.nodes.sort_by(|a, b| a.node.cmp(&b.node));
    sum.nodes = by_name(sum.nodes, |node| node.name.as_deref());

    sum.payouts = add_payments(sum.payouts.into_iter().chain(other.payouts))?;
    for note in other.notes {
        if !sum.notes.contains(&note) {
            sum.notes.push(note);
        }
    }
    Ok(sum)
}

/// Joins the payments that a payout made to the same address, and orders them as a super does.
fn add_payments(payments: impl Iterator<Item = Payment>) -> Result<Vec<Payment>, Failure> {
    // Payouts that were closed in the same ms stay in the order of their first appearance.
    let mut ranks = BTreeMap::new();
    let mut sums = BTreeMap::new();
    for mut payment in payments {
        let next_rank = ranks.len();
        let rank = *ranks.entry(payment.payout.clone()).or_insert(next_rank);
        let key = (payment.time_ms, rank, payment.address.clone(), payment.returned);

        if let Some(Payment { nodes, points, amount, .. }) = sums.remove(&key) {
            payment.nodes += nodes;
            payment.points = payment.points.saturating_add(points);
            payment.amount = payment.amount.zip(amount).map(|(a, b)| add_amounts(&a, &b)).transpose()?;
        }
        sums.insert(key, payment);
    }
    Ok(sums.into_values().collect())
}

/// Adds two decimal amounts of money without rounding.
fn add_amounts(a: &str, b: &str) -> Result<String, Failure> {
    let digits = |amount: &str| amount.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    let decimals = Decimals::new(digits(a).max(digits(b)).try_into().unwrap_or(u8::MAX));

    let units = decimals.parse(a).ok().zip(decimals.parse(b).ok()).and_then(|(a, b)| a.checked_add(b));
    units.map(|units| decimals.format(units)).ok_or_else(|| {
        Failure::new("the amounts of a payout cannot be added up", "use the same release as the node that you ask")
    })
}

fn changed(event: &str) -> Failure {
    Failure::new(format!("{event} while the earnings were read"), "run the command again")
}

/// The file that a super would write for these earnings.
pub fn csv_file(earnings: &Earnings) -> Result<Vec<u8>, Failure> {
    let write = || -> Result<Vec<u8>, csv::Error> {
        let mut writer = csv::Writer::from_writer(Vec::new());
        writer.write_record(Earnings::CSV_COLUMNS)?;
        earnings.csv_rows().try_for_each(|row| writer.write_record(row))?;
        writer.into_inner().map_err(|error| error.into_error().into())
    };
    write().map_err(|error| Failure::plain(format!("cannot write CSV: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_limited_in_nodes_and_in_bytes() {
        let sizes = |count: usize, bytes: usize| -> Vec<usize> {
            selections(&vec!["a".repeat(bytes); count]).iter().map(|keys| keys.split(',').count()).collect()
        };
        assert_eq!(sizes(1_000, 64), [100; 10]);
        assert_eq!(sizes(101, 3), [100, 1]);
        assert_eq!(sizes(30, 253), [25, 5]);
    }

    #[test]
    fn amounts_are_added_without_rounding() {
        for (a, b, sum) in [("0.1", "0.2", "0.3"), ("12.5", "7.5", "20"), ("3", "0.000001", "3.000001")] {
            assert_eq!(add_amounts(a, b).unwrap(), sum);
        }
        assert!(add_amounts("1", "1e3").is_err());
    }
}
