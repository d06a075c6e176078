//! Applies the test of the super's [link](crate::observe::rounds::link) to checks.
//!
//! Only services that were working take part. One that has failed alone for some rounds causes no controls, and no
//! doubt hides it.

use std::collections::BTreeMap;

use crate::model::checks::{CheckResult, Endpoint, Host, HostReason, Verdict};
use crate::model::members::Member;
use crate::observe::rounds::link::{AttemptId, Doubts, LinkTest, Path, PathState, Silence};
use crate::{Ip, NodeId, State};

/// A control to carry out now: a fresh lookup if the endpoint has a name, and otherwise the cheapest exchange that gets
/// an answer. A refusal is one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Control {
    pub id: AttemptId,
    /// The witness's position in the queue.
    pub position: u32,
    pub endpoint: Endpoint,
    /// A later answer is of no use, µs.
    pub deadline_us: u64,
}

#[derive(Clone, Debug)]
struct Witness {
    endpoint: Endpoint,
    /// Where it passed last.
    address: Ip,
    /// Where its name passed last over IPv6.
    ipv6: Option<Ip>,
    /// The family over which this super checks it. A follower may connect to each super from another address.
    family: Path,
}

impl Witness {
    fn of(state: &State, member: &Member) -> Option<Self> {
        let data = member.profile.service.as_deref()?;
        let was_working = data.last_place().is_some() && data.failure.is_none_or(|failure| !failure.is_own);
        if !was_working || state.expects_maintenance(member, 2) {
            return None;
        }

        let endpoint = member.profile.endpoint()?;
        let address = match endpoint.host {
            Host::Ip(ip) => ip,
            Host::Name(_) => data.resolved?,
        };
        Some(Self { endpoint, address, ipv6: data.resolved_ipv6, family: Path::of(address) })
    }

    /// The path whose loss would explain a verdict.
    fn suspected_path(&self, verdict: Verdict, is_ipv6_silent: bool) -> Option<Path> {
        if verdict.is_failed_lookup() {
            return Some(Path::Names);
        }
        // A name that serves only over IPv6 can have an address of IPv4 that always refuses.
        let hides_silence = self.family == Path::Ipv6 && is_ipv6_silent && verdict.reason == HostReason::Refused.code();
        if verdict.is_silence() || hides_silence { Some(self.family) } else { None }
    }
}

/// The controls of one super's checks in one round. Members are positions in the queue.
#[derive(Clone, Debug, Default)]
pub(crate) struct Controls {
    witnesses: BTreeMap<u32, Witness>,
    link: LinkTest,
    /// The member and its path, for the tests that the next tick begins.
    wanted: Vec<(u32, Path)>,
    /// The tests that have begun, by the same.
    silences: BTreeMap<(u32, Path), Silence>,
    /// The checks that ended without an answer.
    unanswered: BTreeMap<u32, (Path, Verdict)>,
    /// Number of witnesses whose check got an answer.
    answered: usize,
    /// Number of controls that have not ended.
    open: usize,
    /// Number of checks whose lookup found addresses, and of those that took too long for a control.
    lookups: usize,
    slow_lookups: usize,
}

impl Controls {
    pub(crate) fn of(state: &State, queue: &[NodeId]) -> Self {
        let mut controls = Self::default();
        for (position, node) in (0..).zip(queue) {
            let Some(member) = state.members.get(node) else { continue };
            let Some(witness) = Witness::of(state, member) else { continue };
            if member.is_listed() || member.hot.trusted_up || member.has_answered() {
                controls.add(position, witness);
            } else {
                // A follower that was silent speaks for nobody, but its own check can fall into a cut.
                controls.witnesses.insert(position, witness);
            }
        }
        controls
    }

    fn add(&mut self, position: u32, witness: Witness) {
        self.link.add_witness(witness.family, position);
        if witness.ipv6.is_some() {
            self.link.add_witness(Path::Ipv6, position);
        }
        if matches!(witness.endpoint.host, Host::Name(_)) {
            self.link.add_witness(Path::Names, position);
        }
        self.witnesses.insert(position, witness);
    }

    pub(super) fn note_target(&mut self, position: u32, ip: Ip) {
        if let Some(witness) = self.witnesses.get_mut(&position) {
            witness.family = Path::of(ip);
        }
    }

    /// Notes that a check may time out. By then, a short cut would be over.
    pub(super) fn note_slow(&mut self, position: u32) {
        if let Some(witness) = self.witnesses.get(&position) {
            self.wanted.push((position, witness.family));
        }
    }

    pub(super) fn note_result(&mut self, position: u32, result: CheckResult, is_ipv6_silent: bool) {
        let Some(witness) = self.witnesses.get(&position) else { return };
        if let Some(path) = witness.suspected_path(result.verdict, is_ipv6_silent) {
            self.unanswered.insert(position, (path, result.verdict));
            if !self.silences.contains_key(&(position, path)) {
                self.wanted.push((position, path));
            }
        } else if result.verdict.is_by_component() && witness.family == Path::of(witness.address) {
            self.answered += 1;
            self.link.note_alive(witness.family, position, result.duration_us.into());
        }
    }

    pub(super) fn note_resolved(&mut self, lookup_us: u64, timeout_us: u64) {
        self.lookups += 1;
        self.slow_lookups += usize::from(lookup_us > timeout_us / 4);
    }

    pub(super) fn note_delay(&mut self, since_us: u64) {
        self.link.note_delay(since_us);
    }

    /// Begins the wanted tests. `random` gives a secret number for a position. A service that `is_spared` is dialled only
    /// if no other can be.
    pub(super) fn begin(
        &mut self,
        now_us: u64,
        timeout_us: u64,
        random: impl Fn(u32) -> u64,
        is_spared: impl Fn(u32) -> bool,
    ) -> Vec<Control> {
        let mut controls = Vec::new();
        for (silent, own_path) in core::mem::take(&mut self.wanted) {
            let path = self.link.tested_path(own_path, silent);
            // Recent controls count too, which limits their rate however many checks fail.
            let since_us = now_us.saturating_sub(timeout_us / 8);
            let silence = Silence { position: silent, path, since_us, timeout_us };
            self.silences.insert((silent, own_path), silence);

            for position in
                self.link.choose_controls(silence, random(silent), |at| path != Path::Names && is_spared(at))
            {
                let Some(witness) = self.witnesses.get(&position) else { continue };
                let mut endpoint = witness.endpoint.clone();
                match path {
                    Path::Ipv4 => endpoint.host = Host::Ip(witness.address),
                    Path::Ipv6 => endpoint.host = Host::Ip(witness.ipv6.unwrap_or(witness.address)),
                    Path::Names => {}
                }

                let id = self.link.note_attempt(path, position, now_us, true);
                controls.push(Control { id, position, endpoint, deadline_us: silence.deadline_us() });
            }
        }

        self.open += controls.len();
        controls
    }

    pub(super) fn end(&mut self, id: AttemptId, answered_us: Option<u64>) {
        self.open = self.open.saturating_sub(1);
        if let Some(at_us) = answered_us {
            self.link.note_answer(id, at_us);
        }
    }

    /// Whether a failed check still waits for controls.
    pub(super) fn is_waiting(&self) -> bool {
        !self.unanswered.is_empty() && (self.open > 0 || !self.wanted.is_empty())
    }

    /// The positions of the failures that this super's link may have caused, ascending. `counts` says whether the
    /// failure at a position is reported at all.
    pub(super) fn doubted(&self, counts: impl Fn(u32) -> bool) -> (Vec<u32>, Doubts) {
        let link = self.link.results();
        let mut positions = Vec::new();
        let mut doubts = Doubts::default();
        for (position, (own_path, verdict)) in self.unanswered.iter().filter(|(position, _)| counts(**position)) {
            let Some(silence) = self.silences.get(&(*position, *own_path)) else { continue };
            // A resolver whose first server is silent answers no control in time, but it works.
            if silence.path == Path::Names && 2 * self.slow_lookups > self.lookups {
                continue;
            }

            let state = link.state_at(*silence);
            let is_doubted = match state {
                PathState::Working => false,
                // Without another name, only the answer "no such name" shows that the resolver works.
                PathState::Untested => verdict.reason == HostReason::NoAddress.code(),
                // If most services are gone and the rest answers steadily, the rest must get the traffic. The others
                // have a common cause.
                PathState::MostlySilent => self.unanswered.len() <= self.answered || link.is_lossy(silence.path),
                PathState::Lossy | PathState::Silent => true,
            };
            if is_doubted {
                positions.push(*position);
                doubts.add(silence.path, state);
            }
        }
        (positions, doubts)
    }
}

#[cfg(test)]
mod tests;
