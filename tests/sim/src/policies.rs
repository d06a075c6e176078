//! Native policies of the simulated cluster: strikes for misses, and ten points per round for members that are up.

use kernel::checks::exchange::Transport;
use kernel::policies::decide::{Call, Description, Evaluation, Judgement, Policy, Reward, Tariff, flag, presence};

/// Points for a round.
pub const POINTS: i64 = 10;
/// Number of strikes at which a member is warned, suspended and banned.
pub const STRIKES: [u16; 3] = [2, 3, 5];
/// Length of a ban in rounds.
const BAN_ROUNDS: u32 = 8;

/// A native policy.
#[derive(Clone, Debug)]
pub enum NativePolicy {
    /// For the ban slot. A member that is down gets a strike, and a member that is up loses all strikes. If it is
    /// unknown whether a member is up, or it is down during maintenance, its strikes stay the same. The memory counts how often each member was down.
    Strikes(Description),
    /// For the reward slot. Each member that is up gets [`POINTS`].
    Flat(Description),
    /// For the slot `check`. The module `services` gives its verdicts.
    Check(Description),
}

impl NativePolicy {
    /// The policy for a component's bytes, which contain a name and a version number.
    #[must_use]
    pub fn of(component: &[u8]) -> Option<Self> {
        let name = core::str::from_utf8(component).ok()?;
        let description = |memory_bytes| Description {
            name: name.into(),
            memory_bytes,
            memory_schema: "downs".into(),
            reasons: vec!["missed".into()],
            ..Description::default()
        };
        match name.split(' ').next() {
            Some("strikes") => Some(Self::Strikes(description(4))),
            Some("flat") => Some(Self::Flat(description(0))),
            Some("check") => Some(Self::Check(Description { transport: Some(Transport::Udp), ..description(0) })),
            _ => None,
        }
    }
}

impl Policy for NativePolicy {
    fn description(&self) -> &Description {
        match self {
            Self::Strikes(description) | Self::Flat(description) | Self::Check(description) => description,
        }
    }

    fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
        let points = call.members.presence.iter().map(|p| if *p == presence::UP { POINTS } else { 0 }).collect();
        let (reasons, memory) = (vec![0; call.members.len()], call.memory.to_vec());
        Evaluation::native(Ok(Reward { points, reasons, memory, tariff: Tariff::default() }))
    }

    fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
        let [warn, suspend, ban] = STRIKES;
        let mut judged = Judgement { memory: call.memory.to_vec(), ..Judgement::default() };
        let (rows, _) = judged.memory.as_chunks_mut::<4>();
        let members = call.members;
        let seen = members.presence.iter().zip(&members.strikes).zip(&members.standing).zip(&members.flags);
        for ((((presence, strikes), before), flags), row) in seen.zip(rows) {
            let is_excused = *presence == presence::DOWN && flags & flag::MAINTENANCE != 0;
            let presence = if is_excused { presence::UNKNOWN } else { *presence };
            let strikes = match presence {
                presence::DOWN => {
                    *row = (u32::from_le_bytes(*row) + 1).to_le_bytes();
                    strikes.saturating_add(1)
                }
                presence::UP => 0,
                _ => *strikes,
            };
            let standing = match strikes {
                // An unknown presence must not change the standing. If a guardrail has deferred a ban, the member has
                // enough strikes for it, but is banned only in a round in which its presence is known.
                _ if presence == presence::UNKNOWN && *before <= 3 => *before,
                // A policy must not return probation (4). If the policy returns good (0), the kernel decides when
                // probation ends.
                _ if presence == presence::UNKNOWN => 0,
                strikes if strikes >= ban => 3,
                strikes if strikes >= suspend => 2,
                strikes if strikes >= warn => 1,
                _ => 0,
            };
            judged.strikes.push(strikes);
            judged.standing.push(standing);
            judged.until.push(if standing == 3 { BAN_ROUNDS } else { 0 });
            judged.reasons.push(u16::from(strikes > 0));
        }
        Evaluation::native(Ok(judged))
    }
}
