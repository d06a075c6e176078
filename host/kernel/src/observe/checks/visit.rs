//! One check of a service at all its addresses, and the result that follows.
//!
//! A client takes any address that accepts its connection. So one that then fails is the service's failure, and one that
//! accepts none matters only if no other does. Every check asks all addresses: if they took turns over the rounds, each
//! pass at a good one would end the strikes for a broken one.

use core::net::{IpAddr, SocketAddr};

use super::filter::Filter;
use crate::model::checks::exchange::{BATCH_BYTES, BATCH_CHECKS};
use crate::model::checks::{CheckOutcome, CheckResult, Conclusion, Expiry, HostReason, Reply, Seed, Verdict};

/// Most addresses of each family that one check dials.
pub const ADDRESSES_PER_FAMILY: usize = 4;

/// The addresses to dial, ascending with IPv4 first: at least one. Of too many, the lowest is always among them, so that
/// the published one stays, and the seed chooses the others.
pub fn select_addresses(
    ips: &[IpAddr],
    port: u16,
    filter: Option<&Filter>,
    seed: &Seed,
) -> Result<Vec<SocketAddr>, Verdict> {
    let mut permitted = Vec::new();
    let mut refusals = Vec::new();
    for address in ips.iter().map(|ip| SocketAddr::new(ip.to_canonical(), port)) {
        match filter.map_or(Ok(address), |filter| filter.permit(address)) {
            Ok(address) => permitted.push(address),
            Err(verdict) => refusals.push(verdict),
        }
    }
    if permitted.is_empty() {
        return Err(deciding_error(refusals));
    }

    permitted.sort_unstable();
    permitted.dedup();
    let mut selected = Vec::new();
    for family in permitted.chunk_by_mut(|one, other| one.is_ipv4() == other.is_ipv4()) {
        if let [_, others @ ..] = family
            && others.len() >= ADDRESSES_PER_FAMILY
        {
            // The SDK takes its nonce and its choice from the ends of the seed.
            others.rotate_left(usize::from(seed[16]) % others.len());
        }
        selected.extend(family.iter().take(ADDRESSES_PER_FAMILY).copied());
    }

    selected.sort_unstable();
    Ok(selected)
}

/// Whether a server can have this address. Parked and blocked names often lead to `0.0.0.0`.
pub fn is_usable(ip: &IpAddr) -> bool {
    let ip = ip.to_canonical();
    !ip.is_unspecified() && !ip.is_multicast() && ip != IpAddr::from([255; 4])
}

/// The verdict if no address was reached.
pub fn deciding_error(errors: Vec<Verdict>) -> Verdict {
    errors.into_iter().min_by_key(|verdict| Rank::of(*verdict, false)).unwrap_or(HostReason::NoAddress.into())
}

/// Of the verdicts at several addresses, the first in this order applies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Failed,
    Passed,
    Unknown,
    /// This machine lacked the resources, and the address might have worked.
    Untried,
    Unreached,
    /// This machine cannot or may not dial the address. That does not excuse the failure at another one.
    Undialled,
}

impl Rank {
    const fn of(verdict: Verdict, is_reached: bool) -> Self {
        match (verdict.outcome, is_reached) {
            (CheckOutcome::Passed, _) => Self::Passed,
            (CheckOutcome::Failed, true) => Self::Failed,
            (CheckOutcome::Unknown, true) => Self::Unknown,
            (CheckOutcome::Failed, false) => Self::Unreached,
            (CheckOutcome::Unknown, false) if verdict.reason == HostReason::Busy.code() => Self::Untried,
            (CheckOutcome::Unknown, false) => Self::Undialled,
        }
    }
}

/// What a check got at one address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// `None` if nothing was dialled.
    pub address: Option<SocketAddr>,
    /// Whether the address accepted every connection, or answered the datagram. Otherwise clients skip it.
    pub is_reached: bool,
    /// For each request, the last reply or the host's own verdict.
    pub replies: Vec<Result<Reply, Verdict>>,
    /// The redirects that were followed, in their order.
    pub redirects: Vec<Redirect>,
    /// Time from connecting to the end of the last reply, without lookups, µs; 0 if nothing was dialled.
    pub duration_us: u32,
    /// Of the verified certificates that need renewal, the one that ends first.
    pub expiry: Option<Expiry>,
    /// Whether its last connection completed a TLS handshake.
    pub has_handshake: bool,
}

/// A redirect that was followed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redirect {
    /// The position of its request among those of the check.
    pub request: usize,
    pub status: u16,
    /// Its target, with the placeholder instead of the secret.
    pub url: String,
}

/// What a check got at all addresses, before the component has graded it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Visit {
    /// Ascending by address.
    pub attempts: Vec<Attempt>,
    /// Time before the first address was dialled, µs.
    pub lookup_us: u32,
    /// Whether a lookup gave addresses during this check. Earlier ones do not show that the resolver works.
    pub was_resolved: bool,
}

/// A check that ended before anything was dialled.
impl From<Verdict> for Visit {
    fn from(verdict: Verdict) -> Self {
        let attempt = Attempt {
            address: None,
            is_reached: false,
            replies: [Err(verdict)].into(),
            redirects: Vec::new(),
            duration_us: 0,
            expiry: None,
            has_handshake: false,
        };
        Self { attempts: [attempt].into(), lookup_us: 0, was_resolved: false }
    }
}

impl Visit {
    fn replies(&self) -> impl Iterator<Item = &Reply> {
        self.attempts.iter().flat_map(|attempt| &attempt.replies).flatten()
    }

    /// Size of all replies, bytes.
    pub fn bytes(&self) -> usize {
        self.replies().map(Reply::bytes).sum()
    }

    /// Whether the component has anything to grade.
    pub fn has_reply(&self) -> bool {
        self.replies().next().is_some()
    }

    /// The addresses that accepted a connection, or answered.
    pub fn reached(&self) -> impl Iterator<Item = SocketAddr> {
        self.attempts.iter().filter(|attempt| attempt.is_reached).filter_map(|attempt| attempt.address)
    }

    /// Like [`conclude`], for one visit.
    pub fn conclude(self, grade: impl FnMut(&[Reply]) -> Vec<Verdict>) -> Conclusion {
        conclude([self].into(), grade).pop().unwrap_or_default()
    }

    /// `verdicts` has the component's verdict for each reply.
    fn conclude_from(&self, verdicts: &mut impl Iterator<Item = Verdict>) -> Conclusion {
        let expiry = self.attempts.iter().filter_map(|attempt| attempt.expiry).min();
        let mut conclusion = Conclusion { expiry, ..Conclusion::default() };
        let mut deciding = None;
        for attempt in &self.attempts {
            let (request, verdict) = attempt.worst_verdict(verdicts);
            // A wrong first reply counts even if the address refuses the second request.
            let rank = Rank::of(verdict, attempt.is_reached || verdict.is_by_component());
            if deciding.is_none_or(|deciding| rank < deciding) {
                deciding = Some(rank);
                conclusion.result = CheckResult { verdict, duration_us: attempt.duration_us };
                conclusion.address = attempt.address;
                conclusion.request = request;
                conclusion.is_reached = attempt.is_reached;
                conclusion.has_handshake = attempt.has_handshake;
            }

            let Some(address) = attempt.address else { continue };
            if rank == Rank::Passed {
                conclusion.passed.push(address.ip().into());
            }
            if address.is_ipv6() && !attempt.is_reached && verdict.reason != HostReason::Refused.code() {
                conclusion.is_ipv6_silent = true;
            }
        }

        if deciding != Some(Rank::Passed) {
            conclusion.passed.clear();
        }
        conclusion
    }
}

impl Attempt {
    /// An address passes only if all its replies do. Of equal outcomes, that of the first request applies.
    fn worst_verdict(&self, verdicts: &mut impl Iterator<Item = Verdict>) -> (usize, Verdict) {
        let own = self.replies.iter().map(|reply| match reply {
            Ok(_) => verdicts.next().unwrap_or_default(),
            Err(verdict) => *verdict,
        });
        let worst = own.enumerate().min_by_key(|(_, verdict)| match verdict.outcome {
            CheckOutcome::Failed => 0,
            CheckOutcome::Unknown => 1,
            CheckOutcome::Passed => 2,
        });
        worst.unwrap_or_default()
    }
}

/// The conclusion of each visit. `grade` gets their replies in batches that a component accepts.
pub fn conclude(mut visits: Vec<Visit>, mut grade: impl FnMut(&[Reply]) -> Vec<Verdict>) -> Vec<Conclusion> {
    let attempts = visits.iter_mut().flat_map(|visit| &mut visit.attempts);
    let mut replies = attempts.flat_map(|attempt| &mut attempt.replies).flatten().map(core::mem::take).peekable();

    let mut verdicts = Vec::new();
    while let Some(first) = replies.next() {
        let mut bytes = first.bytes();
        let mut batch = Vec::from([first]);
        while batch.len() < BATCH_CHECKS
            && let Some(reply) = replies.next_if(|reply| bytes + reply.bytes() <= BATCH_BYTES)
        {
            bytes += reply.bytes();
            batch.push(reply);
        }

        let mut graded = grade(&batch);
        graded.resize(batch.len(), HostReason::Fault.into());
        verdicts.append(&mut graded);
    }

    let mut verdicts = verdicts.into_iter();
    visits.iter().map(|visit| visit.conclude_from(&mut verdicts)).collect()
}

#[cfg(test)]
mod tests;
