//! The built-in ban and reward policies, compiled natively from the crates of their components.

use kernel::model::policies::{Call, Description, Evaluation, Judgement, Policy, Reward};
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
        Evaluation::native(Ok(native::judge::<ban_strikes::Strikes>(call).expect("it has no fault")))
    }

    fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
        Evaluation::native(Ok(native::reward::<reward_flat::Flat>(call).expect("it has no fault")))
    }
}
