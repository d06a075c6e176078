//! The words that approvers sign.
//!
//! Invariant: the words are all that binds an approval, so operations that an operator can give different effects have
//! different words. They are stored, and changing them needs a new feature level.

use core::fmt::Display;
use std::collections::BTreeMap;

use crate::base::format::{format_utc, pluralize};
use crate::base::limits::APPROVAL_RECEIVERS;
use crate::model::members::Terms;
use crate::model::points::receipts::content_digest;
use crate::model::points::{Basis, Payout, PayoutRequest, PayoutRow, Price};
use crate::rules::points::compensate::content_key;
use crate::rules::points::payout::PayoutPlan;
use crate::{Compensation, Digest, Feature, NodeId, Operation, Points, Rejection, SettingChange, State};

/// The start of the words that close a payout.
pub(super) const CLOSE_SUMMARY: &str = "Close the payout ";

/// A change in plain words.
pub(super) struct Words {
    /// A summary, then the details. A repetition must have the same ones.
    pub(super) binding: Vec<String>,
    /// Further lines that help the approvers, and that a repetition need not have.
    pub(super) estimate: Vec<String>,
    /// The payout that the change closes.
    pub(super) payout: Option<(Payout, Vec<PayoutRow>)>,
}

impl Words {
    fn new(summary: String, details: impl IntoIterator<Item = String>) -> Self {
        Self { binding: [summary].into_iter().chain(details).collect(), estimate: Vec::new(), payout: None }
    }
}

impl State {
    /// `None` if the operation would change nothing. An invalid operation is refused here, before anybody is asked to sign it.
    pub(super) fn describe_change(&self, operation: &Operation) -> Result<Option<Words>, Rejection> {
        if let Operation::Compensate(lines) = operation {
            self.describe_compensation(lines, None).map(Some)
        } else if let Operation::CompensateOnce { key, lines } = operation {
            self.describe_compensation(lines, Some(*key)).map(Some)
        } else if let Operation::ClosePayout { name, minimum } = operation {
            self.describe_close(&PayoutRequest::new(name, *minimum))
        } else if let Operation::ClosePayoutWith(request) = operation {
            self.describe_close(request)
        } else if let Operation::ReturnPayout { name, rows } = operation {
            self.describe_return(name, rows)
        } else if let Operation::ChangeSettings(changes) = operation {
            self.describe_settings(changes)
        } else if let Operation::ApplyFileSettings(file) = operation {
            let changes = self.changed_file_settings(file);
            if changes.is_empty() || !self.follows_file() { Ok(None) } else { self.describe_settings(&changes) }
        } else if let Operation::Invite { uses, terms, .. } = operation {
            // Each attempt has a new secret, so the words cannot name it.
            self.describe_terms(None, terms, &format!("Invite {}", pluralize(uses, "follower", "followers"))).map(Some)
        } else if let Operation::Admit { node, terms } = operation {
            self.describe_terms(Some(node), terms, &format!("Admit the key {node}")).map(Some)
        } else if let Operation::VerifyOwner { node, owner } = operation {
            self.describe_first_owner(node, owner)
        } else {
            Ok(Some(Words::new(format!("Apply the operation with the digest {}", content_digest(operation)), [])))
        }
    }

    fn describe_compensation(&self, lines: &[Compensation], key: Option<Digest>) -> Result<Words, Rejection> {
        let total = self.check_compensation(lines, key)?;
        let again = if key.is_some() { "" } else { ", even if the same lines were paid before" };
        let points = pluralize(&total, "point", "points");
        let count = pluralize(&lines.len(), "line", "lines");
        let nodes = receivers(lines.iter().map(|line| (line.node, line.points)));
        let digest = format!("digest of the lines: {}", content_key(lines));
        Ok(Words::new(format!("Compensate with {points} in {count}{again}"), nodes.chain([digest])))
    }

    /// Binds the terms and the rows. At feature level 6, it binds the addresses and compensations instead of the rows.
    fn describe_close(&self, request: &PayoutRequest) -> Result<Option<Words>, Rejection> {
        let PayoutPlan::New(payout, rows) = self.plan_payout(request)? else { return Ok(None) };
        let until_ms = request.until.as_ref().map(|until| until.time_ms);
        let until = until_ms.map(|ms| format!(" before {}", format_utc(ms))).unwrap_or_default();
        let price = match &payout.price {
            Some(Price { basis, value, decimals }) => {
                let what = if *basis == Basis::Rate { "for each point" } else { "for all points" };
                format!("price: {value} {what}, with {} decimals", decimals.get())
            }
            None => "no price".into(),
        };

        let minimum = format!("minimum: {}", pluralize(&payout.minimum, "point", "points"));
        let points = payout.paid.points.0.unsigned_abs();
        let cost =
            |price: &Price| Some(format!(", worth {}", price.decimals.format(price.amount(points, points).ok()?)));
        let cost = payout.price.as_ref().and_then(cost).unwrap_or_default();

        // Everybody can read a request.
        let addresses = if self.hides_payout_addresses() {
            receivers(rows.iter().map(|row| (row.node, row.points)))
        } else {
            receivers(rows.iter().map(|row| (row.address.as_str(), row.points)))
        };

        let name = &payout.name;
        let paid = payout.paid.describe();
        if !self.has(Feature::RequestAttachments) {
            let digest = content_digest(&(until_ms, self.payout_digest(request.until.as_ref(), &rows)));
            let details = [price, minimum, format!("digest of the addresses and compensations: {digest}")];
            let words = Words::new(format!("{CLOSE_SUMMARY}{name} with all points earned{until}"), details);
            let total = format!("when requested, it would have paid {paid}{cost}:");
            return Ok(Some(Words { estimate: [total].into_iter().chain(addresses).collect(), ..words }));
        }

        let period = if until.is_empty() { "period: until this request".into() } else { format!("period:{until}") };
        let details = [period, price, minimum, rows_line(payout.digest)];
        let words = Words::new(format!("{CLOSE_SUMMARY}{name} with {paid}{cost}"), details);
        Ok(Some(Words { estimate: addresses.collect(), payout: Some((payout, rows)), ..words }))
    }

    fn describe_return(&self, name: &str, rows: &[(u32, PayoutRow)]) -> Result<Option<Words>, Rejection> {
        let share = self.plan_return(name, rows)?;
        let Some(payout) = self.payout(name).filter(|_| share.members > 0) else { return Ok(None) };
        let rows: Vec<_> = rows.iter().filter(|(position, _)| !payout.is_returned(*position as usize)).collect();
        let summary = format!("Return {} from the payout {}, to be paid again", share.describe(), payout.name);
        let nodes = receivers(rows.iter().map(|(_, row)| (row.node, row.points)));
        Ok(Some(Words::new(summary, nodes.chain([format!("digest of the rows: {}", content_digest(&rows))]))))
    }

    fn describe_settings(&self, changes: &[SettingChange]) -> Result<Option<Words>, Rejection> {
        let pairs = self.latest_settings().entries().into_iter().zip(self.settings_with(changes)?.entries());
        let changed: Vec<_> = pairs.filter(|((_, from), (_, to))| from != to).collect();
        let keys: Vec<&str> = changed.iter().map(|((key, _), _)| *key).collect();
        let values = changed.iter().map(|((key, from), (_, to))| format!("{key} from {from} to {to}"));
        Ok((!keys.is_empty()).then(|| Words::new(format!("Set {}", keys.join(", ")), values)))
    }

    fn describe_first_owner(&self, node: &NodeId, owner: &NodeId) -> Result<Option<Words>, Rejection> {
        let endpoint = self.members.get(node).and_then(|member| member.profile.approved_endpoint());
        let Some(endpoint) = endpoint.filter(|_| self.check_first_owner(node, owner) == Ok(true)) else {
            return self.check_first_owner(node, owner).map(|_| None);
        };
        let details = [format!("it serves {endpoint}"), "the owner chooses where the pay goes".to_string()];
        Ok(Some(Words::new(format!("Give the listed node {node} the owner {owner}"), details)))
    }

    fn describe_terms(&self, node: Option<&NodeId>, terms: &Terms, what: &str) -> Result<Words, Rejection> {
        self.check_terms(node, terms)?;
        Ok(Words::new(format!("{what}{}", terms.describe()), ["the owner chooses where the pay goes".to_string()]))
    }
}

/// The line that binds the rows of a payout with this digest. A client checks the rows that it shows against it.
pub fn rows_line(digest: Digest) -> String {
    format!("digest of the rows: {digest}")
}

/// The keys or addresses that get the most points, and the sum of the others. Names are left out, because nodes choose them.
fn receivers<R: Ord + Display>(payments: impl Iterator<Item = (R, Points)>) -> std::vec::IntoIter<String> {
    let mut sums = BTreeMap::new();
    for (receiver, points) in payments {
        let sum = sums.entry(receiver).or_insert(Points::ZERO);
        *sum = sum.plus(points);
    }

    let mut sums: Vec<(R, Points)> = sums.into_iter().collect();
    sums.sort_by_key(|(_, points)| core::cmp::Reverse(*points));
    let others = sums.split_off(sums.len().min(APPROVAL_RECEIVERS));

    let mut lines: Vec<String> = sums
        .iter()
        .map(|(receiver, points)| format!("{} to {receiver}", pluralize(points, "point", "points")))
        .collect();
    if !others.is_empty() {
        let rest = others.iter().fold(Points::ZERO, |sum, (_, points)| sum.plus(*points));
        lines.push(format!(
            "{} to {}",
            pluralize(&rest, "point", "points"),
            pluralize(&others.len(), "other", "others")
        ));
    }
    lines.into_iter()
}
