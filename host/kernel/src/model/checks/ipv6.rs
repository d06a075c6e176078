//! What one super reports about the IPv6 addresses of the names that passed.

use minicbor::{Decode, Encode};

use super::result::Conclusion;
use crate::Ip;
use crate::base::limits::REPORT_ADDRESSES;
use crate::model::rounds::{Bits, Indexed};

/// Has a bit for each member, and an address only if the cluster lacks it, so that the history stays small.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Ipv6Results {
    #[n(0)]
    pub(crate) passed: Bits,
    /// See [`Conclusion::is_ipv6_silent`].
    #[n(1)]
    pub(crate) silent: Bits,
    /// Where a name passed, unless it passed at its published address. Ascending by position, and at most
    /// [`REPORT_ADDRESSES`].
    #[n(2)]
    addresses: Vec<Indexed<Ip>>,
}

impl Ipv6Results {
    pub(crate) fn new(len: usize) -> Self {
        Self { passed: Bits::zeros(len), silent: Bits::zeros(len), addresses: Vec::new() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.passed.count() == 0 && self.silent.count() == 0
    }

    /// Adds the check of the name at a position, whose published address is `known`.
    pub(crate) fn add(&mut self, at: usize, conclusion: &Conclusion, known: Option<Ip>) {
        if conclusion.is_ipv6_silent {
            self.silent.set(at);
        }

        let Some(ip) = super::finding::preferred_ipv6(conclusion.passed.iter().copied(), known) else { return };
        self.passed.set(at);
        if Some(ip) != known
            && self.addresses.len() < REPORT_ADDRESSES
            && let Err(place) = self.find(at)
        {
            self.addresses.insert(place, Indexed { index: at as u32, value: ip });
        }
    }

    fn find(&self, at: usize) -> Result<usize, usize> {
        self.addresses.binary_search_by_key(&at, |address| address.index as usize)
    }

    pub(crate) fn address(&self, at: usize) -> Option<Ip> {
        Some(self.addresses.get(self.find(at).ok()?)?.value)
    }

    pub(super) fn is_well_formed(&self, len: usize) -> bool {
        self.passed.is_well_formed(len)
            && self.silent.is_well_formed(len)
            && self.addresses.len() <= REPORT_ADDRESSES
            && self.addresses.is_sorted_by(|a, b| a.index < b.index)
    }

    /// The same results for another queue of `len` members. `source` maps a position in that queue to one in these.
    pub(super) fn select(&self, len: usize, source: impl Fn(usize) -> Option<usize>) -> Self {
        let mut selected = Self::new(len);
        for at in 0..len {
            let Some(from) = source(at) else { continue };
            if self.passed.get(from) {
                selected.passed.set(at);
            }
            if self.silent.get(from) {
                selected.silent.set(at);
            }
            selected.addresses.extend(self.address(from).map(|value| Indexed { index: at as u32, value }));
        }
        selected
    }
}
