//! Payouts that wait for a restore, or for its confirmation.

use api::restore::MissingRoundsView;
use kernel::{State, Super};

#[derive(Clone, Debug)]
pub enum PayoutHold {
    LostHistory {
        missing: MissingRoundsView,
        has_lost_records: bool,
    },
    /// `awaited` are the supers that have not rejoined.
    Restored {
        awaited: Vec<Super>,
    },
}

impl PayoutHold {
    pub(super) fn of(state: &State) -> Option<Self> {
        if let Some(missing) = views::all_missing_rounds(state).into_iter().next() {
            return Some(Self::LostHistory { missing, has_lost_records: state.has_lost_records() });
        }
        state.unconfirmed_restore().map(|_| Self::Restored { awaited: Vec::from(state.awaited_supers()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alerts::Wording as _;

    #[test]
    fn an_awaited_super_is_named_with_its_key() {
        let awaited = Super { node: kernel::NodeId([0xab; 32]), name: "super-3".into(), address: "a:1".into() };
        let summary = PayoutHold::Restored { awaited: vec![awaited] }.alert().summary;
        assert!(summary.ends_with("not rejoined: super-3 (key abababab)"), "{summary}");
    }
}
