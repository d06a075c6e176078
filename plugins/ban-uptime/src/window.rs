//! A member's downtime in a sliding window, as it is stored in the policy's memory.
//!
//! The window moves by the length of each counted round, and never reads the clock. So a jump of the clock changes
//! nothing, and a round changes only a few bytes.

/// A member is judged from this counted round on, however long rounds are.
pub(crate) const MIN_ROUNDS: u32 = 10;
/// The window has this many parts. The oldest part leaves it at once, so up to one part of downtime is forgiven early.
const PARTS: usize = 48;
/// The size of the memory: the counted rounds, the current part, the ms used of it, and the ms of downtime in each part.
pub(crate) const BYTES: u32 = 4 * (3 + PARTS as u32);

/// The state of a window after a round.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Totals {
    /// The rounds that were counted since the member joined or returned, up to a limit.
    pub rounds: u32,
    pub down_ms: u64,
}

/// Rounds in which a member was always up, or always down.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Period {
    pub ms: u64,
    pub rounds: u64,
    pub is_down: bool,
}

/// Adds a period to the window in `block`. Counting of rounds stops at [`MIN_ROUNDS`], to keep the change small.
pub(crate) fn record(block: &mut [u8], window_ms: u64, period: Period) -> Totals {
    let ([rounds, current, used, parts @ ..], _) = block.as_chunks_mut::<4>() else { return Totals::default() };
    let part_ms = (window_ms / PARTS as u64).max(1) as u32;
    let mut index = u32::from_le_bytes(*current) as usize % PARTS;
    let mut used_ms = u32::from_le_bytes(*used);

    let mut left_ms = period.ms.min(window_ms);
    while left_ms > 0 {
        if used_ms >= part_ms {
            index = (index + 1) % PARTS;
            used_ms = 0;
        }
        let step_ms = left_ms.min((part_ms - used_ms).into()) as u32;
        if let Some(part) = parts.get_mut(index) {
            let before_ms = if used_ms == 0 { 0 } else { u32::from_le_bytes(*part) };
            *part = before_ms.saturating_add(if period.is_down { step_ms } else { 0 }).to_le_bytes();
        }
        used_ms += step_ms;
        left_ms -= u64::from(step_ms);
    }

    let counted = period.rounds.saturating_add(u32::from_le_bytes(*rounds).into()).min(MIN_ROUNDS.into()) as u32;
    *rounds = counted.to_le_bytes();
    *current = (index as u32).to_le_bytes();
    *used = used_ms.to_le_bytes();

    Totals { rounds: counted, down_ms: parts.iter().map(|part| u64::from(u32::from_le_bytes(*part))).sum() }
}
