//! The sums of periods equal those of a model, or have a caveat, whatever has happened to history.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use kernel::model::points::Account;
use kernel::model::time::{AdjustTime, ClockOffsets};
use kernel::{
    Amount, Command, Compensation, FeatureLevel, Genesis, LineKind, NodeId, Operation, Points, Restore, RoundId,
    RowWrite, Super, testing,
};
use test_support::seeds;

use super::draw::Draw;
use super::player::{Player, Step};
use super::reads::{BEFORE_ALL_LINES, read_all_pages};
use super::statements::{SMALL, stored};
use super::{PLENTY, commit};
use crate::disk::file_format::read_history_size;
use crate::disk::tables::{ROUNDS, SUBTOTALS};
use crate::state::rows::day::DAY_MS;
use crate::{Caveat, Disk, Earner, Earnings, Income, SpoolLocation, StatementLimits, Store, signed_points};

const MINUTE_MS: u64 = 60_000;
/// Midnight in UTC, in Berlin, in Kolkata, in Kathmandu and in St. John's, as minutes of a day in UTC.
const MIDNIGHTS: [u64; 5] = [0, 23 * 60, 18 * 60 + 30, 18 * 60 + 15, 3 * 60 + 30];

/// A cluster and the commands that led to it.
#[derive(Clone)]
struct Story {
    player: Player,
    steps: Vec<Step>,
    start_ms: u64,
}

impl Story {
    fn new((player, steps): (Player, Vec<Step>)) -> Self {
        Self { start_ms: player.now_ms, player, steps }
    }

    /// About six days.
    fn week() -> Self {
        static WEEK: LazyLock<Story> = LazyLock::new(Story::play_week);
        WEEK.clone()
    }

    fn play_week() -> Self {
        let mut story = Self::new(Player::with_members(11, 40));
        story.play(400);

        // Random commands rarely lead to compensations and penalties.
        for Earner { node, .. } in story.earners() {
            let payment = Compensation { node, points: Points(50), round: RoundId(1), reason: "outage".into() };
            let compensate = story.player.operation(Operation::Compensate(vec![payment]));
            let over_claim = story.player.claim_of(node, Amount::Exactly(10_000), node);
            story.steps.extend([compensate, over_claim].map(|command| story.player.apply(command)));
        }

        story.play(500);
        story
    }

    /// Some quarters of an hour have several rounds, and others none.
    fn play(&mut self, steps: usize) {
        let draw = &mut Draw::new(steps as u64);
        for _ in 0..steps {
            let longest_ms = if draw.below(20) == 0 { 6 * 60 * MINUTE_MS } else { 2 * MINUTE_MS };
            self.player.now_ms += draw.below(longest_ms);
            self.steps.push(self.player.step());
        }
    }

    fn accept(&mut self, command: Command) {
        let step = self.player.apply(command);
        assert!(step.accepted, "{:?}", step.entry);
        self.steps.push(step);
    }

    fn earners(&self) -> Vec<Earner> {
        let members = self.player.state.members.iter().step_by(3);
        members.map(|(node, member)| Earner { node: *node, member: Some(member.profile.number) }).collect()
    }

    /// The edges of days that begin at a minute of the day in UTC, around the whole story.
    fn days(&self, minute: u64) -> Vec<u64> {
        (self.start_ms / DAY_MS - 1..self.player.now_ms / DAY_MS + 2)
            .map(|day| day * DAY_MS + minute * MINUTE_MS)
            .collect()
    }

    /// The income in each period, from the rows as the kernel wrote them.
    fn model(&self, earner: Earner, edges_ms: &[u64]) -> Vec<Income> {
        let mut income = vec![Income::default(); edges_ms.len() + 1];
        let state = &self.player.state;
        let place = |index, now_ms| {
            edges_ms.iter().filter(|edge_ms| **edge_ms <= state.clock.ordered_ms(index, now_ms)).count()
        };

        for write in self.steps.iter().flat_map(|step| &step.writes) {
            if let RowWrite::Round(record) = write
                && let Some(at) = record.members.iter().position(|member| Some(*member) == earner.member)
            {
                let income = &mut income[place(record.index, record.now_ms)];
                income.rewards += record.points[at].max(0);
                income.deductions += record.points[at].min(0);
            } else if let RowWrite::Line(line) = write {
                let income = &mut income[place(line.index, line.now_ms)];
                let own = [Account::Earned(earner.node), Account::Wallet(earner.node)];
                let points = signed_points(line, |account| own.contains(&account));
                let [penalty, compensation] =
                    [LineKind::Penalty, LineKind::Compensation].map(|kind| points * i64::from(line.kind == kind));
                income.penalties += penalty;
                income.compensations += compensation;
                income.moved += points - penalty - compensation;
            }
        }
        income[1..edges_ms.len()].to_vec()
    }

    /// Compares all periods that claim to be exact with the model. Returns the other caveats of each period.
    fn check(&self, store: &Store, edges_ms: &[u64]) -> Vec<BTreeSet<Caveat>> {
        let earners = self.earners();
        let Earnings { income, mut caveats } = store.earnings(&earners, edges_ms).unwrap().unwrap();
        for (caveats, end_ms) in caveats.iter_mut().zip(&edges_ms[1..]) {
            assert_eq!(caveats.remove(&Caveat::Open), *end_ms > self.player.state.clock.stamp_ms);
        }

        for (earner, income) in earners.into_iter().zip(income).step_by(seeds(5, 1, 1)) {
            for (at, expected) in self.model(earner, edges_ms).into_iter().enumerate() {
                assert!(income[at] == expected || !caveats[at].is_empty(), "{at}: {:?}, not {expected:?}", income[at]);
            }
        }
        caveats
    }

    fn assert_exact(&self, store: &Store, edges_ms: &[u64]) {
        let caveats = self.check(store, edges_ms);
        assert!(caveats.iter().all(BTreeSet::is_empty), "{caveats:?}");
    }

    /// A few ascending times within the story.
    fn any_edges(&self, draw: &mut Draw) -> Vec<u64> {
        let edges = (0..4).map(|_| self.start_ms + draw.below(self.player.now_ms - self.start_ms));
        edges.collect::<BTreeSet<_>>().into_iter().collect()
    }
}

pub(super) fn sum(income: &Income) -> i64 {
    income.rewards + income.deductions + income.penalties + income.compensations + income.moved
}

fn statement_bytes(store: &Store) -> u64 {
    read_history_size(&store.reader().unwrap()).unwrap().statements.unwrap()
}

#[test]
fn days_of_every_zone_stay_exact_after_rounds_are_deleted_and_in_a_snapshot() {
    let story = Story::week();
    let all: Vec<_> = story.earners().into_iter().flat_map(|earner| story.model(earner, &[0, u64::MAX])).collect();
    let kinds: [fn(&Income) -> i64; 5] =
        [|of| of.rewards, |of| of.deductions, |of| of.penalties, |of| of.compensations, |of| of.moved];
    assert_eq!(kinds.map(|kind| all.iter().any(|income| kind(income) != 0)), [true; 5], "the story has every kind");

    let [full, small, tiny] = [PLENTY, SMALL, 0].map(|bytes| stored(&story.steps, bytes, StatementLimits::default()));
    assert!(small.oldest_round().unwrap().unwrap().0 > 150);
    let [at_once, installed] = [SMALL, PLENTY].map(|bytes| Store::open(&Disk::memory(), bytes).unwrap());
    commit(&at_once, &story.steps).unwrap();
    let (last, snapshot) = small.snapshot(&SpoolLocation::memory()).unwrap();
    installed.install(&snapshot, &story.player.state.group.cluster, last.applied).unwrap();

    for store in [&full, &small, &tiny, &at_once, &installed] {
        for days in MIDNIGHTS.map(|minute| story.days(minute)) {
            story.assert_exact(store, &days);
            story.assert_exact(store, &days[2..4]);
            story.assert_exact(store, &days[days.len() - 4..days.len() - 2]);
        }

        // Every quarter of an hour of the last day, where deleted rounds meet stored ones.
        let last = story.player.now_ms / (15 * MINUTE_MS);
        for quarter in (last - 96..last).filter(|_| std::ptr::eq(store, &small)) {
            story.assert_exact(store, &[quarter, quarter + 1].map(|quarter| quarter * 15 * MINUTE_MS));
        }
    }
}

#[test]
fn any_period_is_exact_while_its_rounds_are_stored_and_says_so_if_it_is_not() {
    let story = Story::week();
    let draw = &mut Draw::new(1);
    let [full, small] = [PLENTY, SMALL].map(|bytes| stored(&story.steps, bytes, StatementLimits::default()));

    let mut divided = 0;
    for _ in 0..60 {
        let edges_ms = story.any_edges(draw);
        story.assert_exact(&full, &edges_ms);
        divided += story.check(&small, &edges_ms).iter().filter(|found| found.contains(&Caveat::DividedSum)).count();
    }
    assert!(divided > 0);
}

#[test]
fn an_account_that_passes_rounds_by_their_subtotals_has_all_points() {
    let story = Story::week();
    for store in [PLENTY, SMALL].map(|bytes| stored(&story.steps, bytes, StatementLimits::default())) {
        for earner in story.earners().into_iter().step_by(seeds(5, 1, 1)) {
            let Earner { node, member } = earner;
            let lines = read_all_pages(BEFORE_ALL_LINES, |seek| store.lines(node, member, seek, 7).unwrap());
            let points = [LineKind::Reward, LineKind::Deduction].map(|kind| {
                lines.iter().filter(|item| item.line.kind == kind).map(|item| item.line.points.0).sum::<i64>()
            });

            let income = story.model(earner, &[0, u64::MAX])[0];
            assert_eq!(points, [income.rewards, -income.deductions], "{node}");
        }
    }
}

#[test]
fn subtotals_are_deleted_before_days_and_no_point_is_lost() {
    let story = Story::week();
    let max_bytes = statement_bytes(&stored(&story.steps, SMALL, StatementLimits::default())) * 3 / 4;
    let store = stored(&story.steps, SMALL, StatementLimits { max_bytes, ..StatementLimits::default() });
    assert!(statement_bytes(&store) <= max_bytes);
    story.assert_exact(&store, &story.days(0));

    let days = story.days(MIDNIGHTS[3]);
    let caveats: BTreeSet<_> = story.check(&store, &days).into_iter().flatten().collect();
    assert_eq!(caveats, [Caveat::DividedSum].into());

    let earners = story.earners();
    for (earner, income) in earners.iter().zip(store.earnings(&earners, &days).unwrap().unwrap().income) {
        let state = &story.player.state;
        let wallet = state.ledger.wallets.get(&earner.node).map_or(0, |wallet| wallet.balance.0);
        assert_eq!(income.iter().map(sum).sum::<i64>(), state.members[&earner.node].hot.earned.0 + wallet);
    }
}

#[test]
fn periods_of_deleted_days_are_incomplete() {
    let story = Story::week();
    for days in [0, 3] {
        let store = stored(&story.steps, SMALL, StatementLimits { days, ..StatementLimits::default() });
        let until_ms = store.lines_since().unwrap().unwrap().now_ms;
        for edges_ms in MIDNIGHTS.map(|minute| story.days(minute)) {
            for (caveats, from_ms) in story.check(&store, &edges_ms).iter().zip(&edges_ms) {
                assert_eq!(caveats.contains(&Caveat::Deleted { until_ms }), *from_ms <= until_ms);
            }
        }
    }
}

#[test]
fn data_of_earlier_levels_has_exact_days_in_utc_and_gets_subtotals_for_its_rounds() {
    let mut story = Story::new(Player::with_members_at(FeatureLevel::FOUR, 11, 40));
    story.play(900);
    let [full, small] = [PLENTY, SMALL].map(|bytes| stored(&story.steps, bytes, StatementLimits::default()));

    let first_keys = |store: &Store| {
        [SUBTOTALS, ROUNDS].map(|table| {
            let table = store.reader().unwrap().open_table(table).unwrap();
            redb::ReadableTable::first(&table).unwrap().map(|(key, _)| key.value())
        })
    };
    assert_eq!(first_keys(&full), [None, Some(1)], "supers of earlier releases could not install subtotals");

    for is_upgraded in [false, true] {
        if is_upgraded {
            let stored = story.steps.len();
            story.accept(testing::raise_level(FeatureLevel::NEWEST, 0));
            story.play(60);
            for store in [&full, &small] {
                story.steps[stored..].chunks(3).for_each(|steps| commit(store, steps).unwrap());
            }
            assert!(first_keys(&full)[0].is_some_and(|index| index < 100));
        }

        let days = story.days(MIDNIGHTS[2]);
        story.assert_exact(&full, &days);
        story.assert_exact(&small, &story.days(0));
        assert!(story.check(&small, &days).contains(&[Caveat::DividedSum].into()));
    }
}

#[test]
fn periods_between_a_backup_and_its_restore_are_incomplete() {
    let mut story = Story::week();
    let store = stored(&story.steps, SMALL, StatementLimits::default());
    let from_ms = story.player.state.clock.stamp_ms;
    let to_ms = from_ms + 2 * DAY_MS;
    let founder = Super { node: NodeId([9; 32]), name: "new".into(), address: "b:1".into() };

    story.player.now_ms = to_ms + 2 * DAY_MS;
    let restore = Restore { genesis: Genesis([99; 16]), founder, now_ms: to_ms, level: FeatureLevel::NEWEST };
    story.accept(Command::Restore(Box::new(restore)));
    commit(&store, &story.steps[story.steps.len() - 1..]).unwrap();

    let installed = Store::open(&Disk::memory(), PLENTY).unwrap();
    let (last, snapshot) = store.snapshot(&SpoolLocation::memory()).unwrap();
    installed.install(&snapshot, &story.player.state.group.cluster, last.applied).unwrap();

    let days = story.days(0);
    for store in [store, installed] {
        for (caveats, day_ms) in story.check(&store, &days).iter().zip(&days) {
            let is_lost = (from_ms / DAY_MS..=to_ms / DAY_MS).contains(&(day_ms / DAY_MS));
            assert_eq!(*caveats, is_lost.then_some(Caveat::Restored { from_ms, to_ms }).into_iter().collect());
        }
    }
}

#[test]
fn points_with_dates_of_a_wrong_clock_count_for_the_day_to_which_the_time_returns() {
    let mut story = Story::week();
    let right_ms = story.player.state.clock.stamp_ms;
    for jump_ms in [5 * DAY_MS as i64, -5 * DAY_MS as i64] {
        let state = &story.player.state;
        let now_ms = state.clock.stamp_ms;
        let after = state.clock.time_changed_at();
        story.accept(Command::AdjustTime(AdjustTime { now_ms, after, jump_ms, clocks: ClockOffsets::default() }));
        story.player.now_ms = story.player.state.clock.stamp_ms;
        story.play(30);
    }
    assert!(story.player.now_ms < right_ms + 2 * DAY_MS);

    let days = story.days(MIDNIGHTS[1]);
    let earners = story.earners();
    for bytes in [PLENTY, 0] {
        let store = stored(&story.steps, bytes, StatementLimits::default());
        let caveats: Vec<_> = story.check(&store, &days).into_iter().flatten().collect();
        assert_eq!(caveats, [Caveat::Rewound]);
        let income = store.earnings(&earners, &days).unwrap().unwrap().income;
        assert_eq!(income, earners.iter().map(|earner| story.model(*earner, &days)).collect::<Vec<_>>());
    }
}
