//! Functions for the export macros. They convert between the WIT types and those of policies.

use crate::bindings::types;
use crate::{BanPolicy, Config, Members, Memory, Policy, Records, RewardPolicy, SigningPolicy};

/// Creates a policy from its config. Keys that the policy did not read are rejected.
pub(crate) fn configured<P: Policy>(config: &str) -> Result<P, String> {
    let mut config = Config::parse(config)?;
    let rule = P::configure(&mut config)?;
    config.finish()?;
    Ok(rule)
}

/// Implements `describe` of the contract.
///
/// # Errors
/// The policy rejects the config.
pub fn describe<P: Policy>(config: &str) -> Result<types::Description, String> {
    catch_panics();
    Ok(configured::<P>(config)?.about().into_description())
}

/// Implements `judge` of the contract.
///
/// # Errors
/// The policy's error, or columns with different lengths.
pub fn judge<P: BanPolicy>(
    config: &str,
    round: &types::Round,
    members: &types::Members,
    memory: Vec<u8>,
) -> Result<types::Judgement, String> {
    catch_panics();
    let (rule, members, mut memory) = prepare::<P>(config, round, members, memory)?;
    let judgement = rule.judge(round, &members, &mut memory)?;
    Ok(judgement.into_wit(memory.into_bytes()))
}

/// Implements `settle` of the contract.
///
/// # Errors
/// The policy's error, or columns with different lengths.
pub fn settle<P: RewardPolicy>(
    config: &str,
    round: &types::Round,
    members: &types::Members,
    memory: Vec<u8>,
) -> Result<types::Settlement, String> {
    catch_panics();
    let (rule, members, mut memory) = prepare::<P>(config, round, members, memory)?;
    let settlement = rule.settle(round, &members, &mut memory)?;
    Ok(settlement.into_wit(memory.into_bytes()))
}

fn prepare<'a, P: Policy>(
    config: &str,
    round: &types::Round,
    members: &'a types::Members,
    memory: Vec<u8>,
) -> Result<(P, Members<'a>, Memory), String> {
    let rule: P = configured(config)?;
    let members = Members::new(members, round.population)?;
    let memory = Memory::new(memory, members.len(), rule.about().memory_bytes())?;
    Ok((rule, members, memory))
}

/// Sends the message of a panic to the host. Otherwise it would be lost when the panic ends the instance.
pub(crate) fn catch_panics() {
    #[cfg(target_arch = "wasm32")]
    std::panic::set_hook(Box::new(|info| crate::bindings::log::write(4, &info.to_string())));
}

/// Implements `review` of the contract.
///
/// # Errors
/// The policy's error, or keys with a wrong length.
pub fn review<P: SigningPolicy>(
    config: &str,
    records: &[types::Record],
    context: &types::Context,
) -> Result<Vec<u16>, String> {
    catch_panics();
    let rule: P = configured(config)?;
    Ok(rule.review(context, &Records::new(records)?)?.into_wit())
}
