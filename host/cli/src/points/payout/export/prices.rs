//! The price of each payout in an export: the one that it was closed with, or else one from the command line.

use api::points::{PayoutTerms, PayoutView};
use api::sentences::Sentence as _;
use commands::failure::Failure;
use commands::text::pluralize;
use kernel::model::points::{Basis, Decimals, Price};

use super::Export;

/// The prices of an export. In a cumulative one, a stored price may have other decimals than the export.
#[derive(Debug)]
pub struct Prices {
    pub decimals: Decimals,
    /// One for each payout. Without any price, the export has only points.
    pub each: Vec<Option<Price>>,
}

/// Whether a payout has rows that are not returned. The price of any other one does not matter.
pub fn has_points(payout: &PayoutView) -> bool {
    payout.points > payout.returned.points
}

/// Warns of a budget that is given only at the export, if the payout has left points waiting for an address. It is no
/// refusal, because the payout is closed, and its budget may be paid already.
pub fn unequal_budget(payout: &PayoutView, price: &Price) -> Option<String> {
    if payout.points_without_address == 0 || payout.terms.budget.is_some() {
        return None;
    }

    let rate = price.covering_rate(payout.points.saturating_add(payout.points_without_row).unsigned_abs())?;
    let waiting = pluralize(&payout.points_without_address, "point", "points");
    Some(format!(
        "warning: {waiting} had no address, and got nothing of this budget; `--rate {rate}` covers all points"
    ))
}

impl Export {
    /// The last of `payouts` is the exported one, and the others are those that a cumulative export adds.
    pub(super) fn prices(&self, payouts: &[PayoutView]) -> Result<Prices, Failure> {
        let paying = payouts.iter().rev().filter(|payout| has_points(payout));
        let named = self.decimals.or_else(|| paying.chain(payouts.last()).find_map(|payout| payout.terms.decimals));
        let has_given_price = self.rate.is_some() || self.budget.is_some() || !self.earlier_budget.is_empty();
        if has_given_price && named.is_none() {
            let hint = "add --decimals, such as 2 for euros, 6 for USDC or 18 for ether";
            return Err(Failure::usage("a price needs the decimals of its currency", hint));
        }

        // Without a price, no amount has these decimals.
        let decimals = Decimals::new(named.unwrap_or(0));
        let stored: Vec<u8> = payouts.iter().filter(|it| has_points(it)).filter_map(|it| it.terms.decimals).collect();

        // Only the operator knows whether the token has the larger number of decimals, and a guess would move money.
        if let Some(most) = stored.iter().max().filter(|most| self.decimals.is_none() && **most > decimals.get()) {
            return Err(Failure::usage(
                format!("an earlier payout has {most} decimals, and a later one has {}", decimals.get()),
                format!("name those of the token: add --decimals {most} or --decimals {}", decimals.get()),
            ));
        }

        let is_stored = stored.contains(&decimals.get());
        let mut each = Vec::new();
        let mut lacking = Vec::new();
        for (payout, budget) in payouts.iter().zip(self.budgets(payouts)?) {
            let is_last = each.len() + 1 == payouts.len();
            let option = if is_last { "--budget ".into() } else { format!("--earlier-budget {}=", payout.name) };
            let given = match self.rate.as_deref().filter(|_| is_last) {
                Some(rate) => Some(parse_rate(rate, decimals)?),
                None => budget.map(|tokens| parse_budget(&option, tokens, decimals)).transpose()?,
            };

            // The exported payout must not lose digits.
            let is_convertible =
                |own: Decimals| is_stored && has_points(payout) && (!is_last || own.get() < decimals.get());
            let is_usable = |stored: &Price| {
                (stored.decimals == decimals || is_convertible(stored.decimals))
                    && given.as_ref().is_none_or(|it| (it.basis, &it.value) == (stored.basis, &stored.value))
            };
            let price = match stored_price(&payout.terms) {
                Some(stored) if is_usable(&stored) => Some(stored),
                Some(stored) if has_points(payout) => return Err(conflict(payout, &stored, decimals)),
                Some(_) | None => given,
            };

            if price.is_none() && has_points(payout) {
                lacking.push(format!("{option}TOKENS"));
            }
            each.push(price);
        }

        // A guessed price would move money.
        if !lacking.is_empty() && (self.format.is_for_ethereum() || each.iter().any(Option::is_some)) {
            let message = "this export has amounts, so it needs the price of each payout that was closed without one";
            let decimals = if named.is_none() { " --decimals N" } else { "" };
            let is_last_lacking = payouts.last().is_some_and(has_points) && each.last() == Some(&None);
            let rate = if is_last_lacking { "; --rate can take the place of --budget" } else { "" };
            return Err(Failure::usage(message, format!("add {}{decimals}{rate}", lacking.join(" "))));
        }
        Ok(Prices { decimals, each })
    }

    /// The budget that the options give to each payout.
    fn budgets(&self, payouts: &[PayoutView]) -> Result<Vec<Option<&str>>, Failure> {
        let mut budgets = vec![None; payouts.len().saturating_sub(1)];
        for (name, tokens) in &self.earlier_budget {
            let found = payouts.iter().zip(&mut budgets).find(|(payout, _)| payout.name.eq_ignore_ascii_case(name));
            let Some((_, budget)) = found else {
                let message = format!("--earlier-budget: no payout before {} has the name {name}", self.name);
                return Err(Failure::usage(message, "`pingward payout list` shows the names"));
            };
            if budget.replace(tokens.as_str()).is_some() {
                let message = format!("--earlier-budget names {name} twice");
                return Err(Failure::usage(message, "give each payout one budget"));
            }
        }

        budgets.push(self.budget.as_deref());
        Ok(budgets)
    }
}

fn stored_price(terms: &PayoutTerms) -> Option<Price> {
    let rate = terms.rate.clone().map(|rate| (Basis::Rate, rate));
    let (basis, value) = rate.or_else(|| Some((Basis::Budget, terms.budget.clone()?)))?;
    Some(Price { basis, value, decimals: Decimals::new(terms.decimals.unwrap_or(0)) })
}

fn parse_rate(tokens: &str, decimals: Decimals) -> Result<Price, Failure> {
    Price::new(Basis::Rate, tokens, decimals)
        .map_err(|error| Failure::usage(format!("cannot use `--rate {tokens}`"), error.sentence()))
}

/// Unlike [`Price::new`], this accepts zero, which stands for an earlier payout that was never paid.
fn parse_budget(option: &str, tokens: &str, decimals: Decimals) -> Result<Price, Failure> {
    let units = decimals.parse(tokens);
    let units = units.map_err(|error| Failure::usage(format!("cannot use `{option}{tokens}`"), error.sentence()))?;
    Ok(Price { basis: Basis::Budget, value: decimals.format(units), decimals })
}

/// Owners see the amounts of the stored price, so a file must not have other ones.
fn conflict(payout: &PayoutView, stored: &Price, decimals: Decimals) -> Failure {
    let option = if stored.basis == Basis::Rate { "--rate" } else { "--budget" };
    let name = &payout.name;
    let value = &stored.value;
    let own = stored.decimals.get();
    let other =
        if stored.decimals == decimals { "another price".into() } else { format!("{} decimals", decimals.get()) };

    Failure::usage(
        format!("the payout {name} was closed with {option} {value} --decimals {own}, and this export has {other}"),
        format!(
            "leave out the option, because the price is stored; if that price is wrong and unpaid, run \
             `pingward payout return {name} --all` and close another payout"
        ),
    )
}
