//! What some nodes earned in consecutive periods. The points of rounds come from [`rewards`]; penalties and
//! compensations are ledger lines.
//!
//! Invariant: a sum is that of all points whose time lies in the period, or the period has a [`Caveat`].

mod owners;
mod rewards;

use std::collections::BTreeSet;

use kernel::model::points::Account;
use kernel::model::time::ClusterTime;
use kernel::{LineKind, MemberNumber, NodeId, RoundId};
use redb::{ReadTransaction, ReadableTable as _};

use crate::disk::tables::{LINES, LINES_BY_KEY};
use crate::error::StoreError;
use crate::state::account::{line_keys_between, signed_points};
use crate::state::rows::day::Settled;
use crate::state::rows::{line, meta, past_member, replaced_key, restore};
use crate::state::since;
use crate::{LineKey, Store};

/// The most work for one answer, in the unit of [`reading_cost`](crate::state::rows::subtotal::reading_cost): a few seconds.
const MAX_COST: usize = 100_000_000;
/// The work to read a ledger line.
const LINE_COST: usize = 50;

/// A node whose earnings are read, with those under the keys that it has replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Earner {
    pub node: NodeId,
    /// Its member number; `None` if it is not a member.
    pub member: Option<MemberNumber>,
}

/// The signed points of one node in one period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Income {
    /// Points that the reward policy gave.
    pub rewards: i64,
    /// Points that the reward policy took.
    pub deductions: i64,
    /// Penalties for over-claims.
    pub penalties: i64,
    /// Points that operators gave.
    pub compensations: i64,
    /// The part of the compensations that a restore has issued again. Those points are older than their date.
    pub reissued: i64,
    /// All other changes of the key's earned points and wallet together: claims, payouts, transfers and fees.
    pub moved: i64,
}

/// Why the sums of a period may differ from those of another day.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Caveat {
    /// The cluster's time has not reached the end of the period.
    Open,
    /// An edge of the period lies within rounds of which only the sum is stored. That sum counts for the period that
    /// has its middle.
    DividedSum,
    /// Likewise, but a node got another owner within such rounds.
    DividedByOwner,
    /// The cluster's time was set back into this period, which gets the points that had later dates.
    Rewound,
    /// History is deleted up to this time, ms since 1970.
    Deleted {
        /// The time from which history is complete.
        until_ms: u64,
    },
    /// A backup was restored, and the points after it are lost.
    Restored {
        /// The time of the backup, ms since 1970.
        from_ms: u64,
        /// The time of the restore.
        to_ms: u64,
    },
}

/// The result of [`Store::earnings`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Earnings {
    /// For each node, its income in each period.
    pub income: Vec<Vec<Income>>,
    /// The caveats of each period.
    pub caveats: Vec<BTreeSet<Caveat>>,
}

/// History as it was at one moment.
pub struct EarningsReader(ReadTransaction);

impl Store {
    /// Fixes the history that [`EarningsReader::earnings`] reads. Later commands do not change it.
    pub fn earnings_reader(&self) -> Result<EarningsReader, StoreError> {
        self.reader().map(EarningsReader)
    }

    /// [`EarningsReader::earnings`] for the present history.
    pub fn earnings(&self, earners: &[Earner], edges_ms: &[u64]) -> Result<Option<Earnings>, StoreError> {
        self.earnings_reader()?.earnings(earners, edges_ms)
    }
}

impl EarningsReader {
    /// The income of some nodes in the periods between ascending `edges_ms`. A period includes its first edge. `None` if
    /// that would take too long, because there are too many ledger lines, or rounds without subtotals.
    pub fn earnings(self, earners: &[Earner], edges_ms: &[u64]) -> Result<Option<Earnings>, StoreError> {
        let mut cost = 0;
        let earnings = tally(&self.0, earners, edges_ms, &mut cost)?;
        Ok((cost <= MAX_COST).then_some(earnings))
    }
}

/// Reads the sums, and adds the work to `cost`. Above [`MAX_COST`], the sums are not complete.
fn tally(
    reader: &ReadTransaction,
    earners: &[Earner],
    edges_ms: &[u64],
    cost: &mut usize,
) -> Result<Earnings, StoreError> {
    let periods = edges_ms.len().saturating_sub(1);
    let from_ms = edges_ms.first().copied().unwrap_or(0);
    let to_ms = edges_ms.last().copied().unwrap_or(0);
    let meta = meta::read(reader)?.unwrap_or_default();
    let mut tally = Tally {
        reader,
        clock: meta.clock(),
        settled: meta.settled,
        edges_ms,
        restores: restore::read_all(reader)?,
        keys: line_keys_between(reader, from_ms, to_ms)?,
        cost: *cost,
        earnings: Earnings {
            income: vec![vec![Income::default(); periods]; earners.len()],
            caveats: vec![BTreeSet::new(); periods],
        },
    };

    let mut members = BTreeSet::new();
    for (at, earner) in earners.iter().enumerate() {
        let numbers = past_member::numbers(reader, &earner.node)?;
        members.extend(numbers.into_iter().chain(earner.member).map(|number| (number, at)));
        tally.add_lines(at, earner.node)?;
    }

    let oldest = since::oldest_summed(reader)?;
    if let Some(oldest) = oldest {
        rewards::add(&mut tally, &members, oldest.round)?;
    }
    tally.add_caveats(oldest)?;

    *cost = tally.cost;
    Ok(tally.earnings)
}

/// The sums while they are read.
struct Tally<'a> {
    reader: &'a ReadTransaction,
    clock: ClusterTime,
    /// The last settled round.
    settled: RoundId,
    edges_ms: &'a [u64],
    restores: Vec<restore::LostTime>,
    /// All lines and rounds of the periods lie between these keys.
    keys: (LineKey, LineKey),
    cost: usize,
    earnings: Earnings,
}

impl Tally<'_> {
    const fn is_exhausted(&self) -> bool {
        self.cost > MAX_COST
    }

    fn time_ms(&self, settled: &Settled) -> u64 {
        self.clock.ordered_ms(settled.index, settled.now_ms)
    }

    /// The number of edges up to a time: 0 before all periods, 1 in the first one, and so on.
    fn place(&self, time_ms: u64) -> usize {
        self.edges_ms.partition_point(|edge_ms| *edge_ms <= time_ms)
    }

    /// The income of an earner at a [place](Self::place); `None` outside of the periods.
    fn income(&mut self, earner: usize, place: usize) -> Option<&mut Income> {
        self.earnings.income.get_mut(earner)?.get_mut(place.checked_sub(1)?)
    }

    /// Gives a caveat to the periods that have a time from `first_ms` to `last_ms`.
    fn warn(&mut self, first_ms: u64, last_ms: u64, caveat: Caveat) {
        let first = self.place(first_ms);
        let last = self.place(last_ms);
        for caveats in self.earnings.caveats.iter_mut().take(last).skip(first.saturating_sub(1)) {
            caveats.insert(caveat);
        }
    }

    fn add_lines(&mut self, earner: usize, node: NodeId) -> Result<(), StoreError> {
        let by_key = self.reader.open_table(LINES_BY_KEY)?;
        let lines = self.reader.open_table(LINES)?;
        let former = replaced_key::leading_to(self.reader, &node)?;
        let holders: Vec<NodeId> = former.iter().map(|row| row.old).chain([node]).collect();

        // A line between two of the keys is in the index twice.
        let mut keys = BTreeSet::new();
        for holder in &holders {
            let [first, last] =
                [self.keys.0, self.keys.1.max(self.keys.0)].map(|key| line::holder_key(holder, &key.to_bytes()));
            for row in by_key.range(first.as_slice()..=last.as_slice())? {
                self.cost += LINE_COST;
                if self.is_exhausted() {
                    return Ok(());
                }
                keys.extend(row?.0.value().last_chunk::<{ line::KEY_BYTES }>().copied());
            }
        }

        let is_own = |account| {
            account == Account::Wallet(node) || matches!(account, Account::Earned(key) if holders.contains(&key))
        };
        for key in keys {
            let Some(row) = lines.get(key.as_slice())? else { continue };
            let line = line::decode_row(&key, row.value())?;
            let place = self.place(self.clock.ordered_ms(line.index, line.now_ms));
            // All steps of a restore have its time, and no operator can act before the restored super starts.
            let is_of_restore = self.restores.iter().any(|restore| restore.to_ms == line.now_ms);
            let Some(income) = self.income(earner, place) else { continue };

            let points = signed_points(&line, is_own);
            let sum = if line.kind == LineKind::Penalty {
                &mut income.penalties
            } else if line.kind == LineKind::Compensation {
                income.reissued = income.reissued.saturating_add(if is_of_restore { points } else { 0 });
                &mut income.compensations
            } else {
                &mut income.moved
            };
            *sum = sum.saturating_add(points);
        }
        Ok(())
    }

    /// Adds the caveats that do not depend on the nodes. `oldest` is the first round whose points are stored.
    fn add_caveats(&mut self, oldest: Option<Settled>) -> Result<(), StoreError> {
        self.warn(self.clock.stamp_ms, u64::MAX, Caveat::Open);

        let deleted_until_ms = match oldest {
            Some(oldest) if oldest.round > RoundId(1) => Some(self.time_ms(&oldest)),
            None if self.settled > RoundId(0) => Some(self.clock.stamp_ms),
            Some(_) | None => None,
        };
        if let Some(until_ms) = deleted_until_ms {
            self.warn(0, until_ms, Caveat::Deleted { until_ms });
        }

        for restore::LostTime { from_ms, to_ms } in self.restores.clone() {
            self.warn(from_ms, to_ms, Caveat::Restored { from_ms, to_ms });
        }
        for rewind in self.clock.corrections.as_ref().map(|time| time.rewinds.clone()).unwrap_or_default() {
            if self.place(rewind.to_ms) != self.place(rewind.from_ms) {
                self.warn(rewind.to_ms, rewind.to_ms, Caveat::Rewound);
            }
        }
        Ok(())
    }
}
