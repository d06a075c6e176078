//! What an operator should know before closing or returning a payout. All clients show these texts as they are.

use api::kinds::PayoutWarningCode as Code;
use api::period::Period;
use api::view::PayoutWarning;
use kernel::base::format::pluralize;
use kernel::members::Member;
use kernel::points::amounts::{Basis, Sheet};
use kernel::points::payout::{Payout, PayoutRow};
use kernel::{FeatureLevel, State as Cluster};

/// Warnings about a planned payout that need no rows.
pub fn about_terms(state: &Cluster, payout: &Payout, now_ms: u64) -> Vec<PayoutWarning> {
    let mut warnings = Vec::new();
    if payout.paid.members == 0 {
        let text = "Nobody would be paid, and the name would still be used up. Owners set their addresses with \
                    `pingward owner payout-address`.";
        warnings.push(PayoutWarning::new(Code::Empty, text));
    }
    let own_words = words(&payout.name);
    if let Some(other) = state.payouts.values().rev().find(|other| words(&other.name) == own_words) {
        let text = format!("The name looks like that of the payout {}, but this closes another one.", other.name);
        warnings.push(PayoutWarning::new(Code::SimilarName, text));
    }
    if let Some(month) = past_month(&payout.name, now_ms).filter(|_| payout.until_ms.is_none()) {
        let text = format!(
            "The month {month} is over, and this payout also takes the points that were earned since. To leave them for \
             the next one, pay until {month}."
        );
        warnings.push(PayoutWarning::new(Code::NoCutOff, text));
    }
    if !state.has_level(FeatureLevel::SIX) {
        let text = "Until all supers are upgraded, a close also pays addresses and compensations that change after this \
                    preview, and the minimum applies per node. Check the rows before you send money.";
        warnings.push(PayoutWarning::new(Code::NoDigest, text));
    }
    let waited = state.payouts.values().next_back().map_or(0, waiting_points);
    let fate = match (waiting_points(payout), waited) {
        _ if payout.price.as_ref().is_none_or(|price| price.basis != Basis::Budget) => None,
        (0, 0) => None,
        (0, points) => Some(format!("The last payout left {} waiting", pluralize(&points, "point", "points"))),
        (points, _) => Some(format!("This payout leaves {} waiting", pluralize(&points, "point", "points"))),
    };
    if let Some(fate) = fate {
        let text = format!(
            "{fate}. Under a budget, points that wait do not keep the price of their period: they share a later \
             budget. A rate pays equal points equally."
        );
        warnings.push(PayoutWarning::new(Code::PriceNotKept, text));
    }
    warnings.extend(state.payouts.values().next_back().and_then(|last| about_new_rate(last, payout)));
    warnings
}

/// Warns if the points that `last` left waiting get another price. A budget has its own warning.
fn about_new_rate(last: &Payout, payout: &Payout) -> Option<PayoutWarning> {
    let (old, waited) = (last.price.as_ref()?, waiting_points(last));
    let new = match &payout.price {
        Some(new) if new.basis == Basis::Budget || (new.basis, &new.value) == (old.basis, &old.value) => return None,
        Some(new) => format!("the rate {}", new.value),
        None => "no price".into(),
    };
    let text = format!(
        "The payout {} had the {} {}, and left {} waiting. Points that wait do not keep the price of their period, and \
         this payout has {new}.",
        last.name,
        if old.basis == Basis::Rate { "rate" } else { "budget" },
        old.value,
        pluralize(&waited, "point", "points"),
    );
    (waited > 0).then(|| PayoutWarning::new(Code::PriceNotKept, text))
}

/// The points of a payout's period that it does not pay.
fn waiting_points(payout: &Payout) -> i64 {
    let shares = [payout.without_address, payout.below_minimum, payout.expelled, payout.returned_share()];
    shares.iter().map(|share| share.points.0).fold(0, i64::saturating_add)
}

/// The runs of letters and of digits in a name, without capitals and leading zeros.
fn words(name: &str) -> Vec<String> {
    let runs = name.as_bytes().chunk_by(|a, b| {
        a.is_ascii_digit() && b.is_ascii_digit() || a.is_ascii_alphabetic() && b.is_ascii_alphabetic()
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
    let month = rest.iter().all(Option::is_none).then(|| format!("{year}-{month:02}"))?;
    (Period::parse(None, Some(&month)).ok()?.to_ms <= now_ms).then_some(month)
}

/// Warnings about the rounding of a planned payout.
pub fn about_amounts(payout: &Payout, rows: &[PayoutRow], has_decimals: bool) -> Vec<PayoutWarning> {
    let mut warnings = Vec::new();
    let Some(price) = &payout.price else { return warnings };
    if !has_decimals {
        let text = "No decimals are given, so each amount is rounded down to a whole token. Give the decimals of the \
                    currency, such as 2 for euros or 18 for ether.";
        warnings.push(PayoutWarning::new(Code::NoDecimals, text));
    }
    let mut sheet = Sheet::new(price.decimals);
    // The plan has checked that the amounts fit.
    if sheet.add(rows, Some(price), |_| false).is_ok() {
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
    // A member that was removed comes back with the owner and the address of its row.
    let members = |is_affected: fn(Option<&Member>, &PayoutRow) -> bool| {
        let member = |row: &PayoutRow| state.members.get(&state.latest_key(&row.node));
        let count = rows.iter().filter(|(_, row)| is_affected(member(row), row)).count();
        (count > 0).then(|| pluralize(&count, "member", "members"))
    };
    let same_address = members(|member, row| member.is_none_or(|member| member.payout_address() == Some(&row.address)));
    let other_owner =
        members(|member, row| row.owner.is_some() && member.is_some_and(|member| member.owner_key() != row.owner));
    let same_address = same_address.map(|members| {
        let text = format!("The next payout pays {members} at the same address again, unless an owner changes it.");
        PayoutWarning::new(Code::SameAddress, text)
    });
    let other_owner = other_owner.map(|members| {
        let text = format!("The owner of {members} has changed since the payout. The present owner gets the points.");
        PayoutWarning::new(Code::OtherOwner, text)
    });
    let other_price = (payout.price.is_some() && !rows.is_empty()).then(|| {
        let text = "The points do not keep the price of this payout: a later payout pays them at its own price.";
        PayoutWarning::new(Code::PriceNotKept, text)
    });
    same_address.into_iter().chain(other_owner).chain(other_price).collect()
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
