//! Reduces a failed policy call to the members that cause the failure.
//!
//! Policies are deterministic, so a failed call can be repeated with fewer members. The search tries halves, then
//! quarters and so on (delta debugging). It finds a single member that causes the failure in about 2 · log2(n) calls.
//! This is a tool for policy authors, and never runs during a round.

use std::time::{Duration, Instant};

use kernel::Settings;
use kernel::base::plain;
use kernel::model::policies::{Fault, Policy, Slot};
use kernel::rules::rounds::calls::Inputs;
use policy::round_calls;

use crate::cases::{CaseWriter, Expected, fields};

/// Maximum number of policy calls of one search.
const MAX_CALLS: usize = 200;
const MAX_TIME: Duration = Duration::from_secs(10);
/// Longest fault text in the name of a case, bytes.
const NAME_BYTES: usize = 80;

/// A failed policy call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedCall {
    pub inputs: Inputs,
    /// Names of the members, in the order of `inputs.members`. Empty for members without a name.
    pub names: Vec<String>,
    pub fault: Fault,
}

/// The smallest set of members found that still causes the same failure.
#[derive(Clone, Debug)]
pub struct MinimalFailure {
    /// The call with only these members.
    pub call: FailedCall,
    /// Their indexes in the whole population.
    pub positions: Vec<usize>,
    /// Size of the whole population.
    pub population: usize,
    /// Number of calls that the search made.
    pub calls: usize,
    /// Whether the search reached its limit of calls or time. A smaller set may then exist.
    pub ended_early: bool,
}

impl FailedCall {
    /// The first failed call of admission's self-test. `None` if no call fails, and for slots without rounds.
    pub fn from_self_test(policy: &dyn Policy, slot: Slot, config: &str, settings: &Settings) -> Option<Self> {
        if !Slot::OF_ROUNDS.contains(&slot) {
            return None;
        }

        round_calls(policy.description()).into_iter().find_map(|(_, round, members, memory)| {
            let config = config.to_string();
            let settings = settings.clone();
            let inputs = Inputs { slot, config, round, members, memory, settings };
            let fault = inputs.check(policy).err()?;
            Some(Self { inputs, names: Vec::new(), fault })
        })
    }

    /// Searches for the smallest set of members that causes the same failure: the same kind, and the same message
    /// except for numbers. `None` if the failure cannot be reproduced, for example after a timeout.
    pub fn minimize(&self, policy: &dyn Policy) -> Option<MinimalFailure> {
        let mut search = Search { call: self, policy, calls: 0, began: Instant::now() };
        let all_members: Vec<usize> = (0..self.inputs.members.len()).collect();
        if !self.fault.kind.is_deterministic() || !search.fails(&all_members) {
            return None;
        }

        let (positions, ended_early) = search.minimize(all_members);
        let inputs = self.inputs.select_rows(&positions);
        // Use the fault of the smaller call: its message contains other numbers, such as indexes.
        let fault = inputs.check(policy).err().unwrap_or_else(|| self.fault.clone());
        let names = positions.iter().map(|at| self.names.get(*at).cloned().unwrap_or_default()).collect();
        let population = self.inputs.members.len();
        let calls = search.calls;
        Some(MinimalFailure { call: Self { inputs, names, fault }, positions, population, calls, ended_early })
    }

    /// The policy's inputs for a member: keys and values as in a file of cases, without default values.
    pub fn member_inputs(&self, at: usize) -> Vec<(String, String)> {
        let name = self.names.get(at).filter(|name| !name.is_empty()).cloned();
        let name = name.map(|name| ("name".to_string(), name));
        let plain = |value: String| value.trim_matches('"').to_string();
        let fields = fields(&self.inputs, at).into_iter().map(|field| (field.key, plain(field.value)));
        name.into_iter().chain(fields).collect()
    }

    /// The call as a case that reproduces the failure.
    pub fn to_case(&self) -> String {
        let fault = plain::shortened(&self.fault.to_string(), NAME_BYTES);
        let remarks = [
            format!("The policy failed in this call: {}", self.fault),
            "After fixing the policy, write its results into `expect`, or: expect.fault = \"none\"".to_string(),
            String::new(),
        ];
        let inputs = &self.inputs;
        let names = self.names.as_slice();
        let expected = Expected::Fault(self.fault.kind);
        CaseWriter { remarks: &remarks, name: &fault, inputs, has_fixed_random: false, names, expected }.text()
    }
}

struct Search<'a> {
    call: &'a FailedCall,
    policy: &'a dyn Policy,
    calls: usize,
    began: Instant,
}

impl Search<'_> {
    fn is_over(&self) -> bool {
        self.calls >= MAX_CALLS || self.began.elapsed() >= MAX_TIME
    }

    fn fails(&mut self, positions: &[usize]) -> bool {
        self.calls += 1;
        let fault = self.call.inputs.select_rows(positions).check(self.policy).err();
        fault.is_some_and(|fault| is_same(&fault, &self.call.fault))
    }

    /// The smallest set found, and whether the search ended early.
    fn minimize(&mut self, mut positions: Vec<usize>) -> (Vec<usize>, bool) {
        let mut parts = 2;
        while positions.len() > 1 {
            let size = positions.len().div_ceil(parts);
            let fewer = self.find_failing_part(&positions, size).map(|part| (part, 2));
            let fewer = fewer.or_else(|| self.find_failing_rest(&positions, size, parts));
            match fewer {
                Some((fewer, next)) => (positions, parts) = (fewer, next),
                None if self.is_over() => return (positions, true),
                None if parts < positions.len() => parts = (2 * parts).min(positions.len()),
                None => return (positions, false),
            }
        }
        (positions, false)
    }

    /// The first part of `size` members that fails without the others.
    fn find_failing_part(&mut self, positions: &[usize], size: usize) -> Option<Vec<usize>> {
        positions.chunks(size).find(|part| !self.is_over() && self.fails(part)).map(<[usize]>::to_vec)
    }

    /// The members that still fail after one part of `size` members is removed, and the number of parts to try next.
    fn find_failing_rest(&mut self, positions: &[usize], size: usize, parts: usize) -> Option<(Vec<usize>, usize)> {
        // With two parts, the rest is the other part, which `find_failing_part` has tried.
        if parts == 2 {
            return None;
        }

        for from in (0..positions.len()).step_by(size) {
            if self.is_over() {
                return None;
            }
            let before = positions.iter().take(from);
            let after = positions.iter().skip(from + size);
            let rest: Vec<usize> = before.chain(after).copied().collect();
            if self.fails(&rest) {
                return Some((rest, parts - 1));
            }
        }
        None
    }
}

/// Whether two faults have the same kind and the same message, ignoring numbers.
fn is_same(a: &Fault, b: &Fault) -> bool {
    let without_digits = |text: &str| text.chars().filter(|c| !c.is_ascii_digit()).collect::<String>();
    a.kind == b.kind && without_digits(&a.message) == without_digits(&b.message)
}

#[cfg(test)]
mod tests;
