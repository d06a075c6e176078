//! Simulated members on the internet, of which each is attached to two of three supers.

use std::sync::Arc;

use anyhow::Result;
use kernel::base::random::Random;
use kernel::model::members::ReadingColumns;
use kernel::model::rounds::partial::rtt_code;
use kernel::model::rounds::{Indexed, OpenRound, PartialReport};
use kernel::observe::rounds::merge;
use kernel::rules::rounds::calls::DecisionInputs;
use kernel::{Command, FeatureLevel, NodeId, RoundId, Seat, Settings, Super, testing};
use net::keys::NodeKey;
use store::Store;

use crate::cluster::{BenchCluster, DefaultPolicies, founder, join, measure_readings, reading_names};

/// In each round, one in this many members is absent.
const ABSENCE_RARITY: u64 = 50;
/// In each round, a longer outage begins for one in this many members.
const OUTAGE_RARITY: u64 = 5_000;
/// Longest outage, in rounds. The default policy bans after five.
const OUTAGE_ROUNDS: u64 = 8;
/// At the start, members have been running for up to this time, s.
const UPTIME_SECONDS: u64 = 30 * 86_400;

/// The `data` that members send with their pongs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PongData {
    Uptime,
    Zero,
    /// 0, and this number of readings.
    Readings(u8),
}

struct Member {
    /// The round trip to each super without jitter, µs; 0 for the super to which it is not attached.
    round_trips_us: [u64; 3],
    started_ms: u64,
    /// The last round of its outage.
    down_until: RoundId,
}

pub(crate) struct Network {
    pub(crate) cluster: BenchCluster,
    supers: [NodeKey; 3],
    /// By member number.
    members: Vec<Member>,
    data: PongData,
    random: Random,
    /// The last settled round and its queue when the next round opened, which is before the current one is settled.
    base: (RoundId, Arc<[NodeId]>),
}

impl Network {
    pub(crate) fn new(
        store: Store,
        members: u32,
        policies: &DefaultPolicies,
        level: FeatureLevel,
        data: PongData,
        interval_ms: u64,
    ) -> Result<Self> {
        let reading_names = reading_names(if let PongData::Readings(count) = data { count } else { 0 })?;
        let settings = Settings { interval_ms, reading_names, ..Settings::default() };
        let mut cluster = BenchCluster::at_level(store, members, &policies.initial_policies(), settings, level)?;
        let (supers, now_ms) =
            ([founder(), NodeKey::from_seed(&[8; 32]), NodeKey::from_seed(&[9; 32])], cluster.now_ms);
        let describe = |key: &NodeKey| Super { node: key.id(), name: String::new(), address: "127.0.0.1:7001".into() };
        cluster.apply(testing::update_supers(1, supers.iter().map(describe).collect(), now_ms))?;
        let mut random = Random::new(1);
        let member = |_| {
            // The routes to the supers differ by up to 20 ms.
            let (base_us, unused_seat) = (5_000 + random.below(295_000), random.below(3));
            let round_trips_us =
                [0, 1, 2].map(|seat| u64::from(seat != unused_seat) * (base_us + random.below(20_000)));
            Member { round_trips_us, started_ms: now_ms - random.below(UPTIME_SECONDS * 1_000), down_until: RoundId(0) }
        };
        let (members, base) =
            ((0..members).map(member).collect(), (RoundId(0), Arc::clone(&cluster.state.members.queue)));
        Ok(Self { cluster, supers, members, data, random, base })
    }

    /// Observes, merges, decides and applies the next round. Members return when their bans are over.
    pub(crate) fn settle(&mut self, policies: &DefaultPolicies) -> Result<()> {
        let state = &self.cluster.state;
        let open = OpenRound { round: state.rounds.settled.next(), term: state.group.term, base: self.base.0 };
        let partials = self.observe(open);
        self.cluster.now_ms += self.cluster.state.settings.active.interval_ms;
        let (state, now_ms) = (&self.cluster.state, self.cluster.now_ms);
        let sign = |partial: &PartialReport| {
            let row = state.group.seats.iter().find(|row| row.seat == partial.seat)?;
            Some(self.supers.iter().find(|key| key.id() == row.holder.node)?.sign_partial(partial.payload()))
        };
        let signed = partials.iter().filter_map(sign).collect();
        let inputs = DecisionInputs::gather(state, merge::merge(state, &open, &self.base.1, &partials), signed, now_ms);
        let (settle, _) = inputs.run(Some(&policies.ban.policy), Some(&policies.reward.policy), policy::engine_name());
        self.base = (state.rounds.settled, Arc::clone(&state.members.queue));
        let out = state.members.values().filter(|member| member.hot.queue_state.is_out());
        let returning = out.filter(|member| member.hot.until < state.rounds.settled);
        let joins: Vec<_> = returning.map(|member| Command::Join(join(member.profile.number.0, now_ms))).collect();
        joins.into_iter().chain([Command::Settle(Box::new(settle))]).try_for_each(|command| self.cluster.apply(command))
    }

    fn observe(&mut self, open: OpenRound) -> Vec<PartialReport> {
        let (state, queue, random) = (&self.cluster.state, &self.base.1, &mut self.random);
        let empty = |seat: Seat| PartialReport {
            rtt: Vec::with_capacity(queue.len()),
            secret: [(); 16].map(|()| random.next_u64() as u8),
            spread_ms: 4_000,
            readings: ReadingColumns::missing(state.reading_names(), queue.len()),
            holdings_digest: state.ledger.holdings_digest,
            ..testing::partial_report(&state.group.cluster, open, seat, queue.len())
        };
        let seats = state.group.seats.iter().filter(|row| row.takes_part(&open));
        let mut partials: Vec<_> = seats.map(|row| row.seat).map(empty).collect();
        for (at, node) in queue.iter().enumerate() {
            let number = state.members.get(node).map(|member| member.profile.number.0 as usize);
            let mut present = number.and_then(|number| self.members.get_mut(number));
            if let Some(member) = present.as_mut().filter(|_| random.below(OUTAGE_RARITY) == 0) {
                member.down_until = open.round.plus(random.below(OUTAGE_ROUNDS));
            }
            let present = present.filter(|member| member.down_until < open.round && random.below(ABSENCE_RARITY) != 0);
            for partial in &mut partials {
                let route = present.as_ref().and_then(|member| member.round_trips_us.get(usize::from(partial.seat.0)));
                let (Some(member), Some(&us @ 1..)) = (&present, route) else {
                    partial.rtt.push(0);
                    continue;
                };
                partial.pinged.set(at);
                partial.answered.set(at);
                measure_readings(&mut partial.readings, at, random);
                partial.rtt.push(rtt_code((us + jitter_us(random, us)) as u32));
                let uptime =
                    (self.cluster.now_ms + random.below(state.settings.active.interval_ms) - member.started_ms) / 1_000;
                if self.data == PongData::Uptime && uptime > 0 {
                    partial.data.push(Indexed { index: at as u32, value: uptime });
                }
            }
        }
        for partial in &mut partials {
            partial.coarsen_times();
        }
        partials
    }
}

/// Up to 2 ms and 5 %. One answer in twenty also waits in a buffer for up to 100 ms.
fn jitter_us(random: &mut Random, round_trip_us: u64) -> u64 {
    random.below(2_000 + round_trip_us / 20) + if random.below(20) == 0 { random.below(100_000) } else { 0 }
}
