//! Derives when each member is pinged, and with which nonces, from a super's secret for the round.
//!
//! The super publishes the secret in its partial report. So anyone can verify the schedule afterwards, but no member
//! can know it in advance. Otherwise, a member could be online only at its turn, and an attacker could disturb another
//! member just at that member's turn.
//!
//! Invariant: the same arguments give the same schedule in every release, so that audits can verify old rounds.

use crate::base::hasher::Hasher;
use crate::model::rounds::OpenRound;

/// Random values that determine when one member is pinged in a round, and with which nonces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Draw {
    /// Members are pinged in ascending order of this number, then of position. Its lower 32 bits also select the time
    /// within the member's slot of the [`schedule`]. In a small queue, the start of a slot would be easy to guess.
    pub order: u64,
    /// Nonces of the first and second ping.
    pub nonces: [u64; 2],
    /// The time of the second ping, as a fraction of the span in units of 2^-32; `None` = no second ping.
    pub second: Option<u32>,
}

impl Draw {
    /// Derives the values from the SHA-256 of the word `pingward`, the secret, the round, its term and the member's
    /// position in the queue. All numbers are little endian.
    pub fn of(secret: &[u8; 16], open: &OpenRound, position: u32, second_ping_bp: u64) -> Self {
        let mut hasher = Hasher::default();
        hasher.update(b"pingward");
        hasher.update(secret);
        hasher.update(open.round.0.to_le_bytes());
        hasher.update(open.term.0.to_le_bytes());
        hasher.update(position.to_le_bytes());
        let bytes = hasher.finish().0;

        let (words, _) = bytes.as_chunks::<8>();
        let mut words = words.iter().map(|word| u64::from_le_bytes(*word));
        let mut word = || words.next().unwrap_or_default();
        let order = word();
        let nonces = [word(), word()];

        let last = word();
        let chance = ((last & 0xffff_ffff) * 10_000) >> 32;
        let second = if chance < second_ping_bp { Some((last >> 32) as u32) } else { None };
        Self { order, nonces, second }
    }
}

/// One ping of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlannedPing {
    /// When it is sent, µs after the start.
    pub at_us: u64,
    /// The member's position in the queue.
    pub position: u32,
    pub nonce: u64,
}

/// All pings of a round over `len` members, in the order in which they are sent. The time `span_us` has `len` equal
/// slots. Each slot contains the first ping of one member, in a shuffled order. Second pings can fall anywhere.
pub fn schedule(
    secret: &[u8; 16],
    open: &OpenRound,
    len: usize,
    span_us: u64,
    second_ping_bp: u64,
) -> Vec<PlannedPing> {
    let draws = (0..len as u32).map(|position| (position, Draw::of(secret, open, position, second_ping_bp)));
    let mut draws: Vec<(u32, Draw)> = draws.collect();
    draws.sort_unstable_by_key(|(position, draw)| (draw.order, *position));

    let mut schedule = Vec::with_capacity(len + len / 8);
    for (rank, (position, draw)) in draws.into_iter().enumerate() {
        let [first, second] = draw.nonces;
        let slots = ((rank as u128) << 32) | u128::from(draw.order & 0xffff_ffff);
        let at_us = ((u128::from(span_us) * slots / len.max(1) as u128) >> 32) as u64;
        schedule.push(PlannedPing { at_us, position, nonce: first });
        if let Some(fraction) = draw.second {
            let at_us = ((u128::from(span_us) * u128::from(fraction)) >> 32) as u64;
            schedule.push(PlannedPing { at_us, position, nonce: second });
        }
    }

    schedule.sort_unstable_by_key(|ping| (ping.at_us, ping.position));
    schedule
}
