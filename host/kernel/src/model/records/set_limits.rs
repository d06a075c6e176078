//! The stored limits of the trust in earlier sets of validators.

use core::fmt;
use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use super::tenure::{Span, Tenure};
use crate::Genesis;

/// One version of the set of validators, in any incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct SetId {
    #[n(0)]
    pub genesis: Genesis,
    #[n(1)]
    pub version: u64,
}

impl fmt::Display for SetId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.genesis, self.version)
    }
}

/// An admin's latest decision about a set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Withdrawal {
    /// `false` once the withdrawal is undone.
    #[n(0)]
    pub is_withdrawn: bool,
    /// Ms since 1970. After a restore, it shows whether a saved directory has a later decision.
    #[n(1)]
    pub decided_ms: u64,
}

/// The limits of the sets of one incarnation, by version. Stored from [`Feature::Tenures`](crate::Feature::Tenures) on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct SetLimits {
    /// Only ended sets have one. It is also missing if a set's incarnation ended before that feature.
    #[n(0)]
    pub tenures: BTreeMap<u64, Tenure>,
    #[n(1)]
    pub withdrawals: BTreeMap<u64, Withdrawal>,
}

impl SetLimits {
    /// When the set was withdrawn, ms since 1970; `None` if it is not.
    pub fn withdrawn_ms(&self, version: u64) -> Option<u64> {
        self.withdrawals.get(&version).filter(|it| it.is_withdrawn).map(|it| it.decided_ms)
    }

    /// Whether no proof of the set is valid. Without its keys, even verifiers that know no tenures refuse it.
    pub fn hides_keys(&self, version: u64) -> bool {
        self.withdrawn_ms(version).is_some() || self.tenures.get(&version).is_some_and(Tenure::is_empty)
    }

    /// The tenures that a directory lists, each with its versions. All sets from before an upgrade share one.
    ///
    /// An empty tenure needs no entry, unless its set is withdrawn: a restore could then not tell why it has no keys.
    pub fn published_tenures(&self) -> Vec<(Span, Tenure)> {
        let mut published: Vec<(Span, Tenure)> = Vec::new();
        for (&version, tenure) in &self.tenures {
            if tenure.is_empty() && self.withdrawn_ms(version).is_none() {
                continue;
            }
            match published.last_mut() {
                Some((versions, last)) if last == tenure && versions.last + 1 == version => versions.last = version,
                Some(_) | None => published.push((Span::of(version), *tenure)),
            }
        }
        published
    }

    /// Drops what `known` has already. A known tenure stays, and of two decisions the later one applies.
    pub(crate) fn retain_new(&mut self, known: &Self) {
        self.tenures.retain(|version, _| !known.tenures.contains_key(version));
        self.withdrawals
            .retain(|version, new| known.withdrawals.get(version).is_none_or(|old| old.decided_ms < new.decided_ms));
    }

    pub(super) fn extend(&mut self, new: Self) {
        self.tenures.extend(new.tenures);
        self.withdrawals.extend(new.withdrawals);
    }

    /// The records that the withdrawn sets can have sealed.
    pub(crate) fn withdrawn_spans(&self) -> impl Iterator<Item = Span> {
        let versions = self.withdrawals.iter().filter(|(_, it)| it.is_withdrawn).map(|(version, _)| version);
        versions.filter_map(|version| self.tenures.get(version).unwrap_or(&Tenure::UNLIMITED).records)
    }
}
