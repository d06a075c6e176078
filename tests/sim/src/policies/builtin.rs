//! The built-in ban and reward policies, compiled natively from the crates of their components.

use kernel::policies::interface::{Call, Description, Evaluation, Judgement, Policy, Reward, Tariff};
use pingward_sdk::{export, types};

pub(crate) const BAN_STRIKES: &[u8] = b"ban-strikes";
pub(crate) const REWARD_FLAT: &[u8] = b"reward-flat";

/// `ban-strikes` in the ban slot, and `reward-flat` in the reward slot.
pub(super) struct BuiltinPolicy(Description);

impl BuiltinPolicy {
    /// The policy with its default config; `None` if the component is not a built-in one.
    pub(super) fn load(component: &[u8]) -> Option<Self> {
        let described = match component {
            BAN_STRIKES => export::describe::<ban_strikes::Strikes>("{}"),
            REWARD_FLAT => export::describe::<reward_flat::Flat>("{}"),
            _ => return None,
        };

        let types::Description { name, version, memory_bytes, memory_schema, reasons, extra } =
            described.expect("the default config is valid");
        Some(Self(Description { name, version, memory_bytes, memory_schema, reasons, extra, ..Description::default() }))
    }
}

impl Policy for BuiltinPolicy {
    fn description(&self) -> &Description {
        &self.0
    }

    fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
        let answer =
            export::judge::<ban_strikes::Strikes>(call.config, &round(call), &members(call), call.memory.into());
        let types::Judgement { strikes, standing, until, reasons, memory } = answer.expect("it has no fault");
        Evaluation::native(Ok(Judgement { strikes, standing, until, reasons, memory }))
    }

    fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
        let answer = export::settle::<reward_flat::Flat>(call.config, &round(call), &members(call), call.memory.into());
        let types::Settlement { points, reasons, memory, tariff } = answer.expect("it has no fault");

        let types::Tariff { overclaim_bp, overclaim_min, record_fee, record_fee_kib } = tariff;
        let tariff = Tariff { overclaim_bp, overclaim_min, record_fee, record_fee_kib };
        Evaluation::native(Ok(Reward { points, reasons, memory, tariff }))
    }
}

fn round(Call { round, .. }: &Call<'_>) -> types::Round {
    types::Round {
        number: round.number,
        now_ms: round.now_ms,
        elapsed_ms: round.elapsed_ms,
        interval_ms: round.interval_ms,
        population: round.population,
        suspect: round.suspect,
        seed: round.seed.0.into(),
    }
}

fn members(call: &Call<'_>) -> types::Members {
    let members = call.members.clone();
    let extra = members.extra.into_iter().map(|column| types::Column { name: column.name, values: column.values });
    types::Members {
        presence: members.presence,
        facts: members.facts,
        rtt_us: members.rtt_us,
        observers: members.observers,
        age: members.age,
        standing: members.standing,
        strikes: members.strikes,
        earned: members.earned,
        data: members.data,
        class: members.class,
        group: members.group,
        flags: members.flags,
        extra: extra.collect(),
    }
}
