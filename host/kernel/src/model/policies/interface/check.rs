//! Checks that a policy's answer has the shape that its slot requires.

use super::fault::{Fault, FaultKind};
use super::{Description, Judgement, Reward};

/// Checks the shape of a reward decision: lengths, reason codes.
pub fn check_reward(reward: &Reward, population: usize, description: &Description) -> Result<(), Fault> {
    check_lengths(&[("points", reward.points.len()), ("reasons", reward.reasons.len())], population)?;
    check_memory_length(reward.memory.len(), population, description)?;
    check_reason_codes(&reward.reasons, description)
}

/// Checks the shape of a ban decision: lengths, standing codes (a policy may not set probation), reason codes.
pub fn check_judgement(judgement: &Judgement, population: usize, description: &Description) -> Result<(), Fault> {
    check_lengths(
        &[
            ("strikes", judgement.strikes.len()),
            ("standing", judgement.standing.len()),
            ("until", judgement.until.len()),
            ("reasons", judgement.reasons.len()),
        ],
        population,
    )?;
    check_memory_length(judgement.memory.len(), population, description)?;
    check_standing_codes(&judgement.standing)?;
    check_reason_codes(&judgement.reasons, description)
}

pub(crate) fn check_standing_codes(codes: &[u8]) -> Result<(), Fault> {
    let Some((at, code)) = codes.iter().enumerate().find(|(_, code)| **code > 3) else { return Ok(()) };
    let text = match code {
        4 => format!("standing[{at}] is 4 (probation), which only the host gives"),
        code => format!("standing[{at}] is {code}; the codes are 0 good, 1 warned, 2 suspended, 3 banned"),
    };
    Err(Fault::new(FaultKind::Code, &text))
}

pub(crate) fn check_lengths(columns: &[(&str, usize)], population: usize) -> Result<(), Fault> {
    match columns.iter().find(|(_, len)| *len != population) {
        None => Ok(()),
        Some((name, len)) => {
            Err(Fault::new(FaultKind::Length, &format!("`{name}` has {len} entries for a population of {population}")))
        }
    }
}

fn check_memory_length(len: usize, population: usize, description: &Description) -> Result<(), Fault> {
    let expected = population.saturating_mul(description.memory_bytes as usize);
    if len == expected {
        return Ok(());
    }

    let bytes = description.memory_bytes;
    Err(Fault::new(
        FaultKind::Length,
        &format!("`memory` has {len} bytes; {population} members of {bytes} bytes are {expected}"),
    ))
}

pub(crate) fn check_reason_codes(codes: &[u16], description: &Description) -> Result<(), Fault> {
    let known = description.reasons.len();
    match codes.iter().enumerate().find(|(_, code)| usize::from(**code) > known) {
        None => Ok(()),
        Some((at, code)) => {
            Err(Fault::new(FaultKind::Code, &format!("reasons[{at}] is {code}, but `describe` lists {known} reasons")))
        }
    }
}
