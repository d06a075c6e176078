//! The inputs of a policy: one round's columns, and their digest.

use super::columns::{Column, Members, hash_bytes};
use super::{Description, Slot};
use crate::base::hasher::Hasher;
use crate::model::members::readings::{MISSING, ONE};
use crate::model::policies::columns::extra::Extra;
use crate::model::policies::columns::labels::NO_NUMBER;
use crate::{Digest, RoundId};

/// The round to decide, as policies see it.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct RoundInput {
    pub number: u64,
    /// The time stamp of its settlement, ms since 1970.
    pub now_ms: u64,
    /// Time since the previous settlement, ms.
    pub elapsed_ms: u64,
    /// Configured length of a round, ms.
    pub interval_ms: u64,
    /// Members in the queue; the length of every column.
    pub population: u32,
    /// Whether the observations of the round may be wrong. See `protocol.md#guard`.
    pub suspect: bool,
    /// Digest of the previous settlement, for random selection: it is the same on every super, and nobody could predict
    /// it before that settlement.
    pub seed: Digest,
}

/// The inputs of one call.
#[derive(Clone, Copy, Debug)]
pub struct Call<'a> {
    /// Config in the form that was hashed: JSON, keys sorted, no spaces.
    pub config: &'a str,
    pub round: &'a RoundInput,
    /// The columns.
    pub members: &'a Members,
    /// The policy's memory: `memory-bytes` for each member, in the order of the columns.
    pub memory: &'a [u8],
}

impl Call<'_> {
    /// SHA-256 of all inputs: slot, config, round record, columns and memory, in the order of the WIT. Integers are
    /// little endian, and each list follows its length (u64).
    pub fn digest(&self, slot: Slot) -> Digest {
        let mut h = Hasher::default();
        h.update([slot as u8]);
        hash_bytes(&mut h, self.config.as_bytes());

        let r = self.round;
        h.update(r.number.to_le_bytes());
        h.update(r.now_ms.to_le_bytes());
        h.update(r.elapsed_ms.to_le_bytes());
        h.update(r.interval_ms.to_le_bytes());
        h.update(r.population.to_le_bytes());
        h.update([u8::from(r.suspect)]);
        h.update(r.seed.0);

        let m = self.members;
        m.hash(&mut h);
        hash_bytes(&mut h, self.memory);
        h.finish()
    }
}

/// A small population on which every ban and reward policy runs before it may be staged. It contains all presence
/// values, and all standings that members of the queue can have. A policy that cannot handle one of them therefore
/// fails at admission, and not in a live round.
pub fn sample(description: &Description) -> (RoundInput, Members, Vec<u8>) {
    let population = 15;
    let column = |f: &dyn Fn(u64) -> u64| (0..population).map(f).collect::<Vec<u64>>();
    let round = RoundInput {
        number: RoundId(100).0,
        now_ms: 1_767_225_600_000,
        elapsed_ms: 10_000,
        interval_ms: 10_000,
        population: population as u32,
        suspect: false,
        seed: Digest::of(b"sample"),
    };

    let members = Members {
        presence: column(&|i| i % 3).into_iter().map(|v| v as u8).collect(),
        facts: column(&|i| if i % 3 == 0 { 2 } else { 0 }).into_iter().map(|v| v as u16).collect(),
        rtt_us: column(&|i| if i % 3 == 1 { 800 * (i + 1) } else { 0 }).into_iter().map(|v| v as u32).collect(),
        observers: column(&|i| 0x0100 | u64::from(i % 3 == 1)).into_iter().map(|v| v as u16).collect(),
        age: column(&|i| i * i).into_iter().map(|v| v as u32).collect(),
        standing: column(&|i| match i / 3 % 4 {
            3 => 4,
            code => code,
        })
        .into_iter()
        .map(|v| v as u8)
        .collect(),
        strikes: column(&|i| i % 5).into_iter().map(|v| v as u16).collect(),
        earned: column(&|i| 10 * i),
        data: column(&|i| i),
        class: column(&|i| i % 2).into_iter().map(|v| v as u32).collect(),
        group: column(&|i| i / 4).into_iter().map(|v| v as u32).collect(),
        flags: column(&|i| i % 8).into_iter().map(|v| v as u32).collect(),
        extra: description.extra.iter().map(|name| sample_column(name, population as usize)).collect(),
    };

    let memory = vec![0; population as usize * description.memory_bytes as usize];
    (round, members, memory)
}

/// Numbers and readings are missing, 1, 0 and 1,000 in turn. All other columns are 0.
fn sample_column(name: &str, population: usize) -> Column {
    let values = match Extra::parse(name) {
        Some(Extra::Label(column)) if column.is_number() => [NO_NUMBER, 1, 0, 1_000],
        Some(Extra::Reading(_)) => [MISSING, ONE, 0, 1_000 * ONE],
        Some(_) | None => [0; 4],
    };
    Column { name: name.to_string(), values: values.into_iter().cycle().take(population).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The log stores digests of this encoding: if this hash changes, so does the storage format.
    #[test]
    fn the_digest_of_the_sample_is_fixed() {
        let extra = ["observer.0.presence".to_string(), "observer.3.rtt-us".to_string()].to_vec();
        let description = Description { memory_bytes: 3, extra, ..Description::default() };
        let (round, members, memory) = sample(&description);
        let call = Call { config: r#"{"suspend":3}"#, round: &round, members: &members, memory: &memory };
        assert_eq!(
            call.digest(Slot::Ban).to_string(),
            "sha256:04329b873af7e203cb953651d50b974e93917c6538030381bf1bed9b24b7b05d"
        );
        assert_ne!(call.digest(Slot::Reward), call.digest(Slot::Ban));
    }

    #[test]
    fn the_digest_covers_all_values_in_order() {
        let members = Members {
            presence: (0..1_300).map(|i| (i % 3) as u8).collect(),
            rtt_us: (0..1_300).collect(),
            extra: [Column { name: "x".into(), values: (0..1_300).map(|i| -i).collect() }].to_vec(),
            ..Members::default()
        };
        let round = RoundInput { number: 7, suspect: true, ..RoundInput::default() };
        let call = Call { config: "{}", round: &round, members: &members, memory: &[1, 2] };

        let mut plain: Vec<u8> = [1, 2, 0, 0, 0, 0, 0, 0, 0].to_vec();
        plain.extend(b"{}");
        for number in [7, 0, 0, 0_u64] {
            plain.extend(number.to_le_bytes());
        }
        plain.extend([0, 0, 0, 0, 1]);
        plain.extend([0; 32]);

        plain.extend(1_300_u64.to_le_bytes());
        plain.extend(&members.presence);
        plain.extend(0_u64.to_le_bytes());
        plain.extend(1_300_u64.to_le_bytes());
        plain.extend(members.rtt_us.iter().flat_map(|v| v.to_le_bytes()));
        (0..9).for_each(|_| plain.extend(0_u64.to_le_bytes()));

        plain.extend(1_u64.to_le_bytes());
        plain.extend(1_u64.to_le_bytes());
        plain.extend(b"x");
        plain.extend(1_300_u64.to_le_bytes());
        plain.extend((0..1_300_i64).flat_map(|v| (-v).to_le_bytes()));
        plain.extend(2_u64.to_le_bytes());
        plain.extend([1, 2]);

        assert_eq!(call.digest(Slot::Ban), Digest::of(&plain));
    }
}

/// Codes of the column `presence`.
pub mod presence {
    /// No valid answer, although a super had a fair chance to observe the member.
    pub const DOWN: u8 = 0;
    /// The member answered a ping.
    pub const UP: u8 = 1;
    /// The member did not serve, and has an excuse.
    pub const UNKNOWN: u8 = 2;
}

/// Bits of the column `flags`.
pub mod flag {
    /// The owner or an operator declared maintenance that covers this round.
    pub const MAINTENANCE: u32 = 1;
    /// The member has a newer protocol version than the leader.
    pub const NEWER_VERSION: u32 = 2;
    /// Since the previous settlement, the member asked to return, for example from a suspension.
    pub const ASKED_TO_RETURN: u32 = 4;

    /// Names of the bits, in order.
    pub const NAMES: [&str; 3] = ["maintenance", "newer_version", "asked_to_return"];
}
