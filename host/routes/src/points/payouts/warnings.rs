//! What an operator should know before closing or returning a payout. All clients show these texts as they are.

use api::action::ActionKind;
use api::kinds::PayoutWarningCode as Code;
use api::period::Period;
use api::points::PayoutWarning;
use kernel::State as Cluster;
use kernel::base::format::pluralize;
use kernel::model::points::{Basis, Payout, PayoutRow, Price, Sheet};

/// Warnings about a planned payout that need no rows.
pub fn about_terms(state: &Cluster, payout: &Payout, now_ms: u64) -> Vec<PayoutWarning> {
    let mut warnings = Vec::new();
    if !payout.has_paid() {
        let cause = if payout.below_minimum.members > 0 {
            " No address has enough points for the minimum and the price.".into()
        } else if payout.without_address.members > 0 {
            format!(" Owners set their addresses with {}.", ActionKind::SetPayoutAddress)
        } else {
            String::new()
        };
        let text = format!("Nobody would be paid, and the name would still be used up.{cause}");
        warnings.push(PayoutWarning::new(Code::Empty, text));
    }

    let own_words = words(&payout.name);
    if let Some(other) = state.ledger.payouts.values().rev().find(|other| words(&other.name) == own_words) {
        let text = format!("The name looks like that of the payout {}, but this closes another one.", other.name);
        warnings.push(PayoutWarning::new(Code::SimilarName, text));
    }

    if payout.until_ms.is_none()
        && let Some(month) = past_month(&payout.name, now_ms)
    {
        let text = format!(
            "The month {month} is over, and this payout also takes the points that were earned since. To leave them for \
             the next one, pay until {month}."
        );
        warnings.push(PayoutWarning::new(Code::NoCutOff, text));
    }

    let has_budget = payout.price.as_ref().is_some_and(|price| price.basis == Basis::Budget);
    if has_budget && payout.waiting_points().0 > 0 {
        let rate =
            payout.covering_rate().map(|rate| format!(" At the rate {rate}, this budget covers all points so far."));
        let text = format!(
            "This payout leaves {} waiting. Under a budget, points that wait do not keep the price of their period: they \
             share a later budget. A rate pays equal points equally.{}",
            pluralize(&payout.waiting_points(), "point", "points"),
            rate.unwrap_or_default(),
        );
        warnings.push(PayoutWarning::new(Code::PriceNotKept, text));
    }

    for (earlier, price, points) in state.repriced_by(payout) {
        let text = format!(
            "The payout {} had {}, and left {} waiting. Points that wait do not keep the price of their period, and this \
             payout has {}.",
            earlier.name,
            describe_price(Some(price)),
            pluralize(&points, "point", "points"),
            describe_price(payout.price.as_ref()),
        );
        warnings.push(PayoutWarning::new(Code::PriceNotKept, text));
    }

    // A payout that is not closed yet has returned rows only if they changed while it waited for approvers.
    let changed = payout.returned_share();
    if changed.members > 0 {
        let text = format!(
            "Since the request, an address, a claim or an expulsion has changed {} with {}. Such a row is stored as \
             returned, and its points wait for the next payout.",
            pluralize(&changed.members, "row", "rows"),
            pluralize(&changed.points, "point", "points"),
        );
        warnings.push(PayoutWarning::new(Code::ChangedRows, text));
    }

    warnings
}

fn describe_price(price: Option<&Price>) -> String {
    match price {
        Some(Price { basis: Basis::Rate, value, .. }) => format!("the rate {value}"),
        Some(Price { basis: Basis::Budget, value, .. }) => format!("the budget {value}"),
        None => "no price".into(),
    }
}

/// For a payout that waits for approvers in the change request with this number.
pub fn about_request(number: u64) -> PayoutWarning {
    let text = format!(
        "These are the rows of request {number}, which the approvers sign. Points and addresses that came later wait for \
         the next payout."
    );
    PayoutWarning::new(Code::Requested, text)
}

pub fn about_missing_after() -> PayoutWarning {
    let text = "This preview was not compared with your books. The close must name your last payout.";
    PayoutWarning::new(Code::NoAfter, text)
}

/// The runs of letters and of digits in a name, without capitals and leading zeros: `Week05` gives `week` and `5`.
fn words(name: &str) -> Vec<String> {
    let runs = name.as_bytes().chunk_by(|a, b| {
        let are_digits = a.is_ascii_digit() && b.is_ascii_digit();
        let are_letters = a.is_ascii_alphabetic() && b.is_ascii_alphabetic();
        are_digits || are_letters
    });
    let runs = runs.filter(|run| run.iter().all(u8::is_ascii_alphanumeric));
    runs.map(|run| String::from_utf8_lossy(run).trim_start_matches('0').to_ascii_lowercase()).collect()
}

/// The month that a name such as `2027-1` or `pay-2027.01` stands for, if that month is over.
fn past_month(name: &str, now_ms: u64) -> Option<String> {
    // The month must follow the year directly, because `2027-q1` and `2027-w01` name other periods.
    let numbers: Vec<Option<u32>> = words(name).iter().map(|word| word.parse().ok()).collect();
    let start = numbers.iter().position(Option::is_some)?;
    let [Some(year @ 2000..=9999), Some(month), rest @ ..] = numbers.get(start..)? else { return None };
    if rest.iter().any(Option::is_some) {
        return None;
    }

    let month = format!("{year}-{month:02}");
    let is_over = Period::parse(None, Some(&month)).ok()?.to_ms <= now_ms;
    is_over.then_some(month)
}

/// Warnings about the rounding of a planned payout. Only rows that were planned before
/// [`SafeDefaults`](kernel::Feature::SafeDefaults) can be worth 0.
pub fn about_amounts(payout: &Payout, rows: &[PayoutRow]) -> Vec<PayoutWarning> {
    let mut warnings = Vec::new();
    let Some(price) = &payout.price else { return warnings };

    let mut sheet = Sheet::new(price.decimals);
    // The plan has checked that the amounts fit.
    if sheet.add(rows, Some(price), |position| payout.is_returned(position)).is_ok() {
        let count = sheet.lines.values().filter(|line| line.last.amount == 0).count();
        if count > 0 {
            let addresses = pluralize(&count, "address", "addresses");
            let text = format!(
                "The amount for {addresses} is rounded down to 0, and the points are still taken. With a higher \
                 minimum, they wait."
            );
            warnings.push(PayoutWarning::new(Code::RoundedToZero, text));
        }
    }

    warnings
}

/// Warnings about how returned rows would be paid next.
pub fn about_return(state: &Cluster, payout: &Payout, rows: &[(u32, PayoutRow)]) -> Vec<PayoutWarning> {
    let mut same_address: usize = 0;
    let mut other_owner: usize = 0;
    for (_, row) in rows {
        // A member that was removed comes back with the owner and the address of its row.
        let member = state.members.get(&state.latest_key(&row.node));
        if member.is_none_or(|member| member.payout_address() == Some(&row.address)) {
            same_address += 1;
        }
        if row.owner.is_some() && member.is_some_and(|member| member.owner_key() != row.owner) {
            other_owner += 1;
        }
    }

    let mut warnings = Vec::new();
    if same_address > 0 {
        let members = pluralize(&same_address, "node", "nodes");
        let text = format!("The next payout pays {members} at the same address again, unless an owner changes it.");
        warnings.push(PayoutWarning::new(Code::SameAddress, text));
    }
    if other_owner > 0 {
        let members = pluralize(&other_owner, "node", "nodes");
        let text = format!("The owner of {members} has changed since the payout. The present owner gets the points.");
        warnings.push(PayoutWarning::new(Code::OtherOwner, text));
    }
    if payout.price.is_some() && !rows.is_empty() {
        let text = "The points do not keep the price of this payout: a later payout pays them at its own price.";
        warnings.push(PayoutWarning::new(Code::PriceNotKept, text));
    }

    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_people_read_them() {
        for name in ["2027-1", "2027.01", "2027_001-"] {
            assert_eq!(words(name), words("2027-01"), "{name}");
        }
        assert_eq!(words("Week05"), words("week-5"));
        for name in ["2027-10", "2027-01b", "2027-01-2"] {
            assert_ne!(words(name), words("2027-01"), "{name}");
        }

        let february_ms = Period::parse(Some("2027-02"), None).unwrap().from_ms;
        for name in ["2027-01", "2027-1", "pay-2027.01b"] {
            assert_eq!(past_month(name, february_ms).as_deref(), Some("2027-01"), "{name}");
        }
        for name in ["2027-02", "2026-13", "2027-01-15", "2026", "1-2", "2026-q1"] {
            assert_eq!(past_month(name, february_ms), None, "{name}");
        }
    }
}
