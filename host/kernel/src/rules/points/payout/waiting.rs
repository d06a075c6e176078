//! Points that a payout leaves waiting do not keep its price. Previews warn of that, and a budget is refused for it.

use crate::model::points::{Basis, Payout, Price};
use crate::{Points, State};

impl Payout {
    /// The points of its period that it does not pay.
    pub fn waiting_points(&self) -> Points {
        self.points_without_row().plus(self.returned_share().points)
    }

    /// The points of its period that none of its rows has.
    pub fn points_without_row(&self) -> Points {
        self.without_address.points.plus(self.below_minimum.points).plus(self.expelled.points)
    }

    /// `Some` if its budget would go only to those who have an address already. The value is the rate at which the budget
    /// pays all points of the period.
    pub fn covering_rate(&self) -> Option<String> {
        let price = self.price.as_ref().filter(|_| self.without_address.points > Points::ZERO)?;
        price.covering_rate(self.paid.points.plus(self.points_without_row()).0.unsigned_abs())
    }
}

impl State {
    /// The earlier payouts with a price whose points wait for the next payout, each with those points. They are what the
    /// last payout has left, and what was returned since.
    pub fn waiting_since(&self) -> impl Iterator<Item = (&Payout, &Price, Points)> {
        let last = self.ledger.payouts.len() as u32;
        self.ledger.payouts.values().filter_map(move |payout| {
            let points = if payout.number == last {
                payout.waiting_points()
            } else if payout.returned_after() == Some(last) {
                payout.returned_share().points
            } else {
                Points::ZERO
            };
            let price = payout.price.as_ref()?;
            if points > Points::ZERO { Some((payout, price, points)) } else { None }
        })
    }

    /// Those of [`State::waiting_since`] whose points `next` would pay at another price.
    pub fn repriced_by(&self, next: &Payout) -> impl Iterator<Item = (&Payout, &Price, Points)> {
        let rate = |price: &Price| (price.basis == Basis::Rate).then(|| price.value.clone());
        let new_rate = next.price.as_ref().and_then(rate);
        self.waiting_since().filter(move |(_, old, _)| new_rate.is_none() || rate(old) != new_rate)
    }
}
