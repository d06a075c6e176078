//! A seeded year of a network. The test keeps its own books, which know nothing about balances, and compares every payout and
//! every day with them. `PINGWARD_SEED` chooses another year.

use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::base::envelope::{CLAIM_TYPE, RETIREMENT_TYPE};
use crate::base::random::Random;
use crate::members::admission::Terms;
use crate::points::amounts::Sheet;
use crate::{Compensation, Join, RowWrite, testing};

const HOUR_MS: u64 = 3_600_000;
/// Fewer than the longest interval gives, to save time.
const ROUNDS_DAY: u64 = 6;
/// 1.25 cents a point, so that amounts must be rounded.
const RATE: &str = "0.0125";

/// A node, through all its keys, owners and removals. Keys are numbers for [`id`].
#[derive(Clone, Default)]
struct Account {
    key: u8,
    owner: Option<u8>,
    address: Option<String>,
    is_expelled: bool,
    /// The time and the points of each reward and compensation.
    income: Vec<(u64, i64)>,
    claimed: i64,
    paid: i64,
}

impl Account {
    fn node(&self) -> NodeId {
        id(self.key)
    }

    fn income_before(&self, until_ms: u64) -> i64 {
        self.income.iter().filter(|(ms, _)| *ms < until_ms).map(|(_, points)| points).sum()
    }

    /// The points from before a time that are neither claimed nor paid.
    fn due(&self, until_ms: u64) -> i64 {
        (self.income_before(until_ms) - self.claimed - self.paid).max(0)
    }
}

struct Year {
    world: World,
    random: Random,
    accounts: Vec<Account>,
    /// The account of every key that a node has had.
    holders: BTreeMap<NodeId, usize>,
    last_key: u8,
    cases: BTreeSet<&'static str>,
}

impl Year {
    fn new(seed: u64) -> Self {
        let settings = Settings { interval_ms: HOUR_MS, forget_days: 1, ..Settings::default() };
        let mut world = World::create(settings, &["flat:13"]);
        world.checks_proofs = true;
        world.raise_level(FeatureLevel::NEWEST);
        let (accounts, holders, cases) = Default::default();
        let mut year = Self { world, random: Random::new(seed), accounts, holders, last_key: 0, cases };
        year.close("start", 0, year.world.now_ms);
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
                    let at = self.holders[&self.world.state.numbers[number]];
                    self.accounts[at].income.push((self.world.now_ms, *points));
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
        let (account, state) = (&self.accounts[at], &self.world.state);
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
        let (at, key) = (self.accounts.len(), self.new_key());
        self.accounts.push(Account::default());
        self.give_key(at, key);
        assert!(self.join(at));
    }

    /// Something happens to a random node. The cluster may refuse it.
    fn act(&mut self) {
        let at = self.random.index(self.accounts.len());
        let (node, now_ms) = (self.accounts[at].node(), self.world.now_ms);
        let (case, happened) = match self.random.index(40) {
            0..7 => ("join", self.join(at)),
            7..13 => ("leave", self.world.apply(Command::Leave(Leave { node, now_ms })).reply.is_ok()),
            13..21 => ("address", self.set_address(at)),
            21..23 => ("ban", self.operate(Operation::Ban { node, rounds: 50 })),
            23..25 => {
                let owner = self.new_key();
                let is_set = self.request(at, OWNER_TYPE, Some(owner), &format!(r#","owner":"{}""#, id(owner)));
                if is_set {
                    (self.accounts[at].owner, self.accounts[at].address) = (Some(owner), None);
                }
                ("new owner", is_set)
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
                self.accounts[at].claimed += if is_claimed { 50 } else { 0 };
                ("claim", is_claimed)
            }
            30 => {
                let line = Compensation { node, points: Points(77), round: RoundId(0), reason: String::new() };
                let is_paid = self.operate(Operation::Compensate(vec![line]));
                self.accounts[at].income.extend(is_paid.then_some((now_ms, 77)));
                ("compensation", is_paid)
            }
            31 => {
                self.accounts[at].is_expelled = true;
                ("expulsion", self.operate(Operation::Expel(node)))
            }
            32..35 => ("admission", self.admit(at)),
            35 => ("retirement", at.is_multiple_of(3) && self.request(at, RETIREMENT_TYPE, None, "")),
            36 => ("removal", self.operate(Operation::RemoveAbsentMembers { days: 0 })),
            _ => ("return", self.return_transfer(at)),
        };
        self.cases.extend(happened.then_some(case));
    }

    /// The last transfer for an account has failed.
    fn return_transfer(&mut self, at: usize) -> bool {
        let mut all = self.world.stored_rows.payout_rows.iter().rev();
        let last =
            all.find_map(|(number, rows)| Some((number, rows, rows.iter().find(|row| self.holders[&row.node] == at)?)));
        let Some((number, rows, failed)) = last else { return false };
        let payout = self.world.state.payouts[number].clone();
        let rows: Vec<_> =
            (0_u32..).zip(rows.iter().cloned()).filter(|(_, row)| row.address == failed.address).collect();
        for (_, row) in rows.iter().filter(|(position, _)| !payout.is_returned(*position as usize)) {
            let account = &mut self.accounts[self.holders[&row.node]];
            account.paid -= row.points.0;
            self.cases
                .extend((!self.world.state.members.contains_key(&account.node())).then_some("return after a removal"));
        }
        return_rows(&mut self.world, &payout.name, rows).unwrap()
    }

    /// Closes a period, and checks that the payout pays or shows every point from before its end.
    fn close(&mut self, name: &str, minimum: i64, until_ms: u64) {
        let state = &self.world.state;
        let limits = state.members.iter().map(|(node, member)| {
            let later = self.accounts[self.holders[node]].income.iter().filter(|(ms, _)| *ms >= until_ms);
            (member.profile.number, member.hot.earned.minus(Points(later.map(|(_, points)| points).sum())))
        });
        let until = Some(CutOff::new(until_ms, state.payouts.len() as u32, limits));
        let digest = state.payout_digest(until.as_ref());

        let mut by_address: BTreeMap<&str, Vec<(NodeId, i64)>> = BTreeMap::new();
        for account in self.accounts.iter().filter(|account| !account.is_expelled && account.due(until_ms) > 0) {
            if let Some(address) = &account.address {
                by_address.entry(address).or_default().push((account.node(), account.due(until_ms)));
            }
        }
        by_address.retain(|_, nodes| {
            nodes.iter().map(|(_, due)| due).sum::<i64>() >= minimum
                || nodes
                    .iter()
                    .map(|(node, _)| &state.members[node])
                    .any(|member| member.hot.queue_state.is_out() || member.retirement().is_some())
        });
        let due: i64 = self.accounts.iter().map(|account| account.due(until_ms)).sum();

        let request = PayoutRequest { name: name.into(), minimum: minimum as u64, price: rate(RATE), until, digest };
        let (payout, rows) = close_with(&mut self.world, request);
        let expected = by_address.iter().flat_map(|(address, nodes)| nodes.iter().map(move |row| (*row, *address)));
        let found = rows.iter().map(|row| ((row.node, row.points.0), row.address.as_str()));
        assert_eq!(found.collect::<BTreeSet<_>>(), expected.collect::<BTreeSet<_>>(), "{name}");
        let shares = [payout.paid, payout.without_address, payout.below_minimum, payout.expelled];
        assert_eq!(shares.iter().map(|share| share.points.0).sum::<i64>(), due, "{name}");
        for (share, case) in shares.iter().zip(["paid", "without address", "below the minimum", "withheld"]) {
            self.cases.extend((share.members > 0).then_some(case));
        }
        for row in rows {
            self.accounts[self.holders[&row.node]].paid += row.points.0;
        }
    }

    /// Restores a backup, with the files of the supers. Claims and admissions since then are lost, and so is income, except
    /// the part that payouts have paid.
    fn restore(&mut self, (backup, before): (World, Vec<Account>)) {
        let (later, genesis) = (core::mem::replace(&mut self.world, backup), self.new_key());
        self.cases
            .extend((later.state.payouts.len() > self.world.state.payouts.len()).then_some("paid after a backup"));
        self.world.restore_backup(genesis, Some(&later));
        self.world.term.0 += 1;
        self.world.apply(testing::start_term(self.world.term.0, node("new"), later.now_ms)).reply.unwrap();
        assert!(self.operate(Operation::ConfirmRestore));
        for at in 0..self.accounts.len() {
            let (account, before) = (&mut self.accounts[at], before.get(at).cloned().unwrap_or_default());
            let earned = self.world.state.members.get(&account.node()).map_or(0, |member| member.hot.earned.0);
            let issued_again = earned + account.paid + before.claimed - before.income_before(u64::MAX);
            let lost = account.income_before(u64::MAX) - before.income_before(u64::MAX);
            assert!((0..=lost).contains(&issued_again), "{issued_again} of {lost} points were issued again");
            account.is_expelled |= before.is_expelled && before.key == account.key;
            (account.income, account.claimed) = (before.income, before.claimed);
            account.income.push((later.now_ms, issued_again));
            self.join(at);
        }
    }

    /// Every point is with its member, paid, or in a wallet because its owner claimed it.
    fn check_balances(&self) {
        let state = &self.world.state;
        for account in &self.accounts {
            let earned = state.members.get(&account.node()).map_or(0, |member| member.hot.earned.0);
            assert_eq!(earned, account.due(u64::MAX), "key {} after round {}", account.key, state.meta.settled);
        }
        let sum = |part: fn(&Account) -> i64| self.accounts.iter().map(part).sum::<i64>();
        assert_eq!(state.paid_points().0, sum(|account| account.paid));
        assert_eq!(state.wallets.values().map(|wallet| wallet.balance.0).sum::<i64>(), sum(|account| account.claimed));
    }

    /// Every account has got the rate for all its unclaimed income, to within a cent a row, and the transfers agree.
    fn check_money(&self) {
        let (mut sheet, mut money) = (Sheet::new(Decimals::new(2)), vec![(0_u128, 0_u128); self.accounts.len()]);
        for payout in self.world.state.payouts.values() {
            let rows = &self.world.stored_rows.payout_rows[&payout.number];
            sheet.add(rows, payout.price.as_ref(), |position| payout.is_returned(position)).unwrap();
            for (_, row) in rows.iter().enumerate().filter(|(position, _)| !payout.is_returned(*position)) {
                let (cents, rows) = &mut money[self.holders[&row.node]];
                (*cents, *rows) = (*cents + payout.amount_of(row).unwrap(), *rows + 1);
            }
        }
        assert_eq!(sheet.cumulative.amount, money.iter().map(|(cents, _)| cents).sum::<u128>());
        for (account, (cents, rows)) in self.accounts.iter().zip(money) {
            let points = account.income_before(u64::MAX) - account.claimed;
            assert!((4 * cents).abs_diff(5 * points as u128) <= 3 * rows, "{cents} cents for {points} points");
        }
    }

    fn run(&mut self) {
        let start_ms = self.world.now_ms;
        (0..5).for_each(|_| self.add_account());
        let (mut months, mut backup) = (0, None);
        for day in 1..=365 {
            (0..ROUNDS_DAY).for_each(|_| self.settle());
            self.act();
            if day % 60 == 0 {
                self.add_account();
            }
            if day % 90 == 55 {
                backup = Some((self.world.clone(), self.accounts.clone()));
            }
            if let Some(backup) = backup.take_if(|_| day % 90 == 0) {
                self.restore(backup);
            }
            // A month is closed about ten days late, and sometimes after the next one has ended.
            if day >= 30 * (months + 1) && self.random.index(10) == 0 {
                months += 1;
                let minimum = [0, 3_000][self.random.index(2)];
                self.close(&format!("month-{months}"), minimum, start_ms + months * 30 * 24 * HOUR_MS);
            }
            self.check_balances();
        }
        for at in 0..self.accounts.len() {
            self.admit(at);
            self.set_address(at);
        }
        self.world.now_ms += 1;
        self.close("rest", 0, self.world.now_ms);
        assert!(self.world.state.members.values().all(|member| member.hot.earned == Points::ZERO));
        self.check_balances();
        self.check_money();
    }
}

#[test]
fn in_a_year_every_point_is_paid_once_at_one_rate_or_claimed() {
    let seed = std::env::var("PINGWARD_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut year = Year::new(seed);
    year.run();
    assert_eq!(year.cases.len(), 19, "some cases did not occur: {:?}", year.cases);
}
