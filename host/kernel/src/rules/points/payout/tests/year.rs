//! A seeded year of a network. The test keeps its own books, which know nothing about balances. It compares every payout and
//! every day with them, and also what people are [`told`]. `PINGWARD_SEED` chooses another year.

use std::collections::BTreeMap;

use super::*;
use crate::base::envelope::{CLAIM_TYPE, RETIREMENT_TYPE};
use crate::base::random::Random;
use crate::model::members::Terms;
use crate::model::points::{CutOff, Sheet};
use crate::{Compensation, Join, RoundId, RowWrite, testing};
use account::{Account, Lot, Payment};

mod account;
mod restores;
mod told;

const HOUR_MS: u64 = 3_600_000;
const MONTH_MS: u64 = 30 * 24 * HOUR_MS;
/// Fewer than the longest interval gives, to save time.
const ROUNDS_DAY: u64 = 6;
/// A rate, its decimals, and the same rate in millionths. The first two need rounding.
const PRICES: [(&str, u8, u128); 3] = [("0.0125", 2, 12_500), ("0.3", 0, 300_000), ("0.0125", 6, 12_500)];

struct Year {
    world: World,
    random: Random,
    accounts: Vec<Account>,
    /// The account of every key that a node has had.
    holders: BTreeMap<NodeId, usize>,
    last_key: u8,
    cases: BTreeSet<&'static str>,
    start_ms: u64,
    /// The end of the last payout's period.
    closed_ms: u64,
    /// The time of the last restore. The books do not know when older points were earned.
    restored_ms: u64,
    /// The price of each payout, by name.
    prices: BTreeMap<String, (&'static str, u8, u128)>,
}

impl Year {
    fn new(seed: u64) -> Self {
        let settings = Settings { interval_ms: HOUR_MS, forget_days: 1, ..Settings::default() };
        let mut world = World::create(settings, &["flat:13"]);
        world.checks_proofs = true;
        let (accounts, holders, cases, prices) = Default::default();
        let random = Random::new(seed);
        let start_ms = world.now_ms;
        let mut year = Self {
            world,
            random,
            accounts,
            holders,
            last_key: 0,
            cases,
            start_ms,
            closed_ms: 0,
            restored_ms: 0,
            prices,
        };
        year.close(0, start_ms);
        year
    }

    fn new_key(&mut self) -> u8 {
        self.last_key += 1;
        self.last_key
    }

    fn give_key(&mut self, at: usize, key: u8) {
        self.accounts[at].key = key;
        self.holders.insert(id(key), at);
    }

    fn settle(&mut self) {
        self.world.now_ms += 24 * HOUR_MS / ROUNDS_DAY;
        let settle = self.world.settlement(&SimulatedRound::default());
        for write in self.world.apply_quickly(Command::Settle(Box::new(settle))).writes {
            if let RowWrite::Round(record) = write {
                for (number, points) in record.members.iter().zip(&record.points) {
                    let at = self.holders[&self.world.state.members.numbers[number]];
                    self.accounts[at].earn(self.world.now_ms, *points);
                }
            }
        }
    }

    /// Whether the cluster accepts an operation.
    fn operate(&mut self, operation: Operation) -> bool {
        self.world.operate("", operation).reply.is_ok()
    }

    /// Whether the cluster accepts a request of an account's owner.
    fn request(&mut self, at: usize, payload_type: &str, cosigner: Option<u8>, fields: &str) -> bool {
        let account = &self.accounts[at];
        let state = &self.world.state;
        let Some(member) = state.members.get(&account.node()) else { return false };
        let sequence = match payload_type {
            CLAIM_TYPE => member.profile.claim.as_ref().map_or(1, |last| last.sequence + 1),
            _ => member.sequence(account.owner.is_some()).next(),
        };

        let signers: Vec<u8> = [account.owner.unwrap_or(account.key)].into_iter().chain(cosigner).collect();
        let fields = format!(r#""node":"{}","sequence":{sequence}{fields}"#, account.node());
        self.world.submit(payload_type, &signers, &fields).is_ok()
    }

    fn set_address(&mut self, at: usize) -> bool {
        let address = format!("bank {}", self.random.index(6));
        let is_set = self.request(at, PAYOUT_ADDRESS_TYPE, None, &format!(r#","address":"{address}""#));
        if is_set {
            self.accounts[at].address = Some(address);
        }
        is_set
    }

    fn admit(&mut self, at: usize) -> bool {
        let node = self.accounts[at].node();
        let is_admitted =
            self.accounts[at].is_expelled && self.operate(Operation::Admit { node, terms: Terms::default() });
        self.accounts[at].is_expelled &= !is_admitted;
        is_admitted
    }

    fn join(&mut self, at: usize) -> bool {
        let join = Join { node: self.accounts[at].node(), ..self.world.join("n") };
        self.world.apply(Command::Join(join)).reply.is_ok()
    }

    fn add_account(&mut self) {
        let at = self.accounts.len();
        let key = self.new_key();
        self.accounts.push(Account::default());
        self.give_key(at, key);
        assert!(self.join(at));
    }

    fn compensate(&mut self, at: usize) -> bool {
        let node = self.accounts[at].node();
        let line = Compensation { node, points: Points(77), round: RoundId(0), reason: String::new() };
        let is_paid = self.operate(Operation::Compensate(vec![line]));
        if is_paid {
            self.accounts[at].earn(self.world.now_ms, 77);
        }
        is_paid
    }

    /// Something happens to a random node. The cluster may refuse it.
    fn act(&mut self) {
        let at = self.random.index(self.accounts.len());
        let node = self.accounts[at].node();
        let now_ms = self.world.now_ms;
        let (case, happened) = match self.random.index(40) {
            0..7 => ("join", self.join(at)),
            7..13 => ("leave", self.world.apply(Command::Leave(Leave { node, now_ms })).reply.is_ok()),
            13..21 => ("address", self.set_address(at)),
            21..23 => ("ban", self.operate(Operation::Ban { node, rounds: 50 })),
            23..25 => {
                let owner = self.new_key();
                let is_sale = self.accounts[at].owner.is_some();
                let is_set = self.request(at, OWNER_TYPE, Some(owner), &format!(r#","owner":"{}""#, id(owner)));
                if is_set {
                    (self.accounts[at].owner, self.accounts[at].address) = (Some(owner), None);
                }
                (if is_sale { "sale" } else { "first owner" }, is_set)
            }
            25..28 => {
                let key = self.new_key();
                let fields = format!(r#","new_key":"{}""#, id(key));
                let is_replaced = self.request(at, KEY_REPLACEMENT_TYPE, Some(key), &fields);
                if is_replaced {
                    self.give_key(at, key);
                    self.settle();
                }
                ("new key", is_replaced)
            }
            28..30 => {
                let is_claimed =
                    self.accounts[at].due(u64::MAX) >= 50 && self.request(at, CLAIM_TYPE, None, r#","amount":50"#);
                if is_claimed {
                    self.accounts[at].claim(50);
                }
                ("claim", is_claimed)
            }
            30 => ("compensation", self.compensate(at)),
            31 => {
                self.accounts[at].is_expelled = true;
                ("expulsion", self.operate(Operation::Expel(node)))
            }
            32..35 => ("admission", self.admit(at)),
            35 => ("retirement", at.is_multiple_of(3) && self.request(at, RETIREMENT_TYPE, None, "")),
            36 => ("removal", self.operate(Operation::RemoveAbsentMembers { days: 0 })),
            _ => ("return", self.return_transfer(at)),
        };

        if happened {
            self.cases.insert(case);
        }
    }

    /// One of the last two transfers for an account has failed. Sometimes the operator repays it at once.
    fn return_transfer(&mut self, at: usize) -> bool {
        let all = self.world.stored_rows.payout_rows.iter().rev();
        let mut own = all
            .filter_map(|(number, rows)| Some((number, rows, rows.iter().find(|row| self.holders[&row.node] == at)?)));
        let Some((number, rows, failed)) = own.nth(self.random.index(2)) else { return false };
        let payout = self.world.state.ledger.payouts[number].clone();
        let rows: Vec<_> =
            (0_u32..).zip(rows.iter().cloned()).filter(|(_, row)| row.address == failed.address).collect();

        for (_, row) in rows.iter().filter(|(position, _)| !payout.is_returned(*position as usize)) {
            let account = &mut self.accounts[self.holders[&row.node]];
            account.take_back(&payout.name, self.prices[&payout.name].0);
            if !self.world.state.members.contains_key(&account.node()) {
                self.cases.insert("return after a removal");
            }
        }

        let is_returned = return_rows(&mut self.world, &payout.name, rows).unwrap();
        if is_returned && self.world.state.unconfirmed_restore().is_none() && self.random.index(2) == 0 {
            self.close(0, self.closed_ms);
            self.cases.insert("repayment");
        }
        is_returned
    }

    /// Closes a period, and checks that the payout pays or shows every point from before its end.
    fn close(&mut self, minimum: i64, until_ms: u64) {
        let name = format!("payout-{:03}", self.prices.len());
        let price = PRICES[self.random.index(PRICES.len())];
        // Raising the level to 0 only advances the cluster's time, which the preview needs.
        self.world.apply(testing::raise_level(FeatureLevel(0), self.world.now_ms)).reply.unwrap();
        let state = &self.world.state;
        let limits = state.members.iter().map(|(node, member)| {
            let later = self.accounts[self.holders[node]].income_since(until_ms);
            (member.profile.number, member.hot.earned.minus(Points(later)))
        });
        let until = Some(CutOff::new(until_ms, state.ledger.payouts.len() as u32, limits));

        let mut by_address: BTreeMap<&str, Vec<(NodeId, i64)>> = BTreeMap::new();
        for account in self.accounts.iter().filter(|account| !account.is_expelled && account.due(until_ms) > 0) {
            if let Some(address) = &account.address {
                by_address.entry(address).or_default().push((account.node(), account.due(until_ms)));
            }
        }
        let rate = Price::new(Basis::Rate, price.0, Decimals::new(price.1)).unwrap();
        by_address.retain(|_, nodes| rate.amount(nodes.iter().map(|(_, due)| *due as u64).sum(), 0) != Ok(0));
        by_address.retain(|_, nodes| {
            nodes.iter().map(|(_, due)| due).sum::<i64>() >= minimum
                || nodes
                    .iter()
                    .map(|(node, _)| &state.members[node])
                    .any(|member| member.hot.queue_state.is_out() || member.retirement().is_some())
        });
        let due: i64 = self.accounts.iter().map(|account| account.due(until_ms)).sum();

        let terms = PayoutRequest { price: Some(rate), until, ..PayoutRequest::new(&name, minimum as u64) };
        let terms = state.assume_same_books(terms);
        let Ok(PayoutPlan::New(planned, planned_rows)) = state.plan_payout(&terms) else { panic!("no plan") };
        let has_warned = state.repriced_by(&planned).next().is_some();
        let request = previewed(state, terms);
        let by_address: BTreeMap<String, _> = by_address.into_iter().map(|(key, nodes)| (key.into(), nodes)).collect();

        self.check_marked_addresses(&planned_rows);
        let (payout, rows) = close_with(&mut self.world, request);
        let expected =
            by_address.iter().flat_map(|(address, nodes)| nodes.iter().map(move |row| (*row, address.as_str())));
        let found = rows.iter().map(|row| ((row.node, row.points.0), row.address.as_str()));
        assert_eq!(found.collect::<BTreeSet<_>>(), expected.collect::<BTreeSet<_>>(), "{name}");

        let shares = [payout.paid, payout.without_address, payout.below_minimum, payout.expelled];
        assert_eq!(shares.iter().map(|share| share.points.0).sum::<i64>(), due, "{name}");
        for (share, case) in shares.iter().zip(["paid", "without address", "below the minimum", "withheld"]) {
            if share.members > 0 {
                self.cases.insert(case);
            }
        }

        for row in rows {
            let at = self.holders[&row.node];
            let lots = self.accounts[at].take_oldest(row.points.0);
            self.check_rate_warning(&lots, price.0, has_warned);
            let payment = Payment { lots, address: row.address.as_str().into(), is_returned: false };
            self.accounts[at].payments.insert(name.clone(), payment);
        }

        let waiting = self.accounts.iter_mut().flat_map(|account| &mut account.unpaid);
        waiting.filter(|lot| lot.time_ms < until_ms).for_each(|lot| lot.rate = Some(price.0));
        self.prices.insert(name, price);
        self.closed_ms = until_ms;
        self.check_earnings();
    }

    /// Every point is with its member, paid, or in a wallet because its owner claimed it.
    fn check_balances(&self) {
        let state = &self.world.state;
        for account in &self.accounts {
            let earned = state.members.get(&account.node()).map_or(0, |member| member.hot.earned.0);
            assert_eq!(earned, account.due(u64::MAX), "key {} after round {}", account.key, state.rounds.settled);
        }
        let sum = |part: fn(&Account) -> i64| self.accounts.iter().map(part).sum::<i64>();
        assert_eq!(state.paid_points().0, sum(Account::paid));
        assert_eq!(
            state.ledger.wallets.values().map(|wallet| wallet.balance.0).sum::<i64>(),
            sum(|account| account.claimed)
        );
    }

    /// Every account has got the rate of each payout, to within one unit of its currency, and a cumulative export agrees.
    fn check_money(&self) {
        let mut sheet = Sheet::new(Decimals::new(6));
        let mut total = 0;
        for payout in self.world.state.ledger.payouts.values() {
            let rows = &self.world.stored_rows.payout_rows[&payout.number];
            let (_, decimals, rate) = self.prices[&payout.name];
            let unit = 10_u128.pow(6 - u32::from(decimals));
            sheet.add(rows, payout.price.as_ref(), |position| payout.is_returned(position)).unwrap();
            for (_, row) in rows.iter().enumerate().filter(|(position, _)| !payout.is_returned(*position)) {
                let points = account::sum(&self.accounts[self.holders[&row.node]].payments[&payout.name].lots);
                let millionths = payout.amount_of(row).unwrap() * unit;
                assert!(millionths.abs_diff(rate * points as u128) < unit, "{millionths} for {points} points");
                total += millionths;
            }
        }
        assert_eq!(sheet.cumulative.amount, total);
    }

    fn run(&mut self) {
        (0..5).for_each(|_| self.add_account());
        let mut months = 0;
        let mut backups = Vec::new();
        for day in 1..=365 {
            (0..ROUNDS_DAY).for_each(|_| self.settle());
            self.act();
            if day % 60 == 0 {
                self.add_account();
            }
            if day % 30 == 15 {
                backups.push(self.world.clone());
            }
            if day % 70 == 0 {
                self.restore_several(&mut backups);
            }

            // A month is closed about ten days late, and sometimes after the next one has ended.
            if day >= 30 * (months + 1) && self.random.index(10) == 0 {
                months += 1;
                let minimum = [0, 3_000][self.random.index(2)];
                self.close(minimum, self.start_ms + months * MONTH_MS);
            }
            self.check_balances();
        }

        for at in 0..self.accounts.len() {
            self.admit(at);
            self.set_address(at);
        }
        self.world.now_ms += 1;
        self.close(0, self.world.now_ms);

        assert!(self.world.state.members.values().all(|member| member.hot.earned == Points::ZERO));
        self.check_balances();
        self.check_money();
    }
}

#[test]
fn in_a_year_every_point_is_paid_once_or_claimed_and_people_are_told_the_truth() {
    let seed = std::env::var("PINGWARD_SEED").map_or(3, |seed| seed.parse().unwrap());
    let mut year = Year::new(seed);
    year.run();
    assert_eq!(year.cases.len(), 29, "some cases did not occur: {:?}", year.cases);
}
