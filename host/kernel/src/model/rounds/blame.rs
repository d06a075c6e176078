//! The excuses of members that did not serve.

use minicbor::{Decode, Encode};

use super::{Presence, Report};
use crate::RoundId;

crate::named_enum! {
    /// A reason why a member that did not serve gets no strike.
    #[derive(Encode, Decode)]
    #[cbor(index_only)]
    pub enum ExcuseKind {
        #[n(1)]
        NoResult = "no_result",
        #[n(2)]
        Leaving = "leaving",
        #[n(3)]
        Reconnecting = "reconnecting",
        #[n(4)]
        CutOff = "cut_off",
        #[n(5)]
        Outage = "outage",
        #[n(6)]
        OtherSuper = "other_super",
        #[n(7)]
        CommonCause = "common_cause",
        #[n(8)]
        Patience = "patience",
        #[n(9)]
        SuspectRound = "suspect_round",
        #[n(10)]
        Maintenance = "maintenance",
        #[n(11)]
        NeverPassed = "never_passed",
    }
}

impl ExcuseKind {
    /// When it applies, as a clause that follows "because".
    pub const fn reason(self) -> &'static str {
        match self {
            Self::NoResult => {
                "a super was delayed, did not report, had refused the node for load or for a limit, or could not judge the service"
            }
            Self::Leaving => {
                "the node had said goodbye, its version was no longer accepted, or an operator had banned it or taken it off its list"
            }
            Self::Reconnecting => "the node was new in the queue or had lost its super, and needs time to connect",
            Self::CutOff => {
                "the super had no route, or had trouble reaching other nodes too, so its own link may be the cause"
            }
            Self::Outage => "the node was not seen since an outage of the supers, which may have lost its goodbye",
            Self::OtherSuper => "the service failed only at other supers than those at which it passed last",
            Self::CommonCause => {
                "most other services changed in the same way, as they do when their origin stops or a super has a fault"
            }
            Self::Patience => "a service's first two failed checks can be the start or the end of an outage",
            Self::SuspectRound => "the round was suspect, so the supers may be the cause",
            Self::Maintenance => {
                "its owner or an operator had declared maintenance, which the default ban policy excuses"
            }
            Self::NeverPassed => {
                "the node comes from a list and has never passed a check, so it has neither traffic nor pay"
            }
        }
    }

    /// Whether it says that the supers may have caused a member's silence.
    pub const fn doubts_silence(self) -> bool {
        matches!(self, Self::NoResult | Self::Reconnecting | Self::CutOff | Self::Outage)
    }

    /// Whether it excuses only failed checks.
    pub const fn is_for_checks(self) -> bool {
        matches!(self, Self::OtherSuper | Self::CommonCause | Self::Patience)
    }

    pub(crate) const fn code(self) -> u8 {
        self as u8 + 1
    }

    pub(crate) fn from_code(code: u8) -> Option<Self> {
        Self::ALL.get(usize::from(code).checked_sub(1)?).copied()
    }
}

/// An excuse for one member and round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Excuse {
    #[n(0)]
    pub kind: ExcuseKind,
    /// The last round that it covers unless its cause returns; `None` if it ends with its cause.
    #[n(1)]
    pub until: Option<RoundId>,
}

/// The excuses of a report, with one entry per member.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Excuses {
    /// The stored number of the [`ExcuseKind`]; 0 = none.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub(crate) kinds: Vec<u8>,
    /// The rounds until [`Excuse::until`], including the report's; 0 = none.
    #[n(1)]
    pub(crate) rounds: Vec<u32>,
}

impl Excuses {
    pub(super) fn is_well_formed(&self, len: usize) -> bool {
        self.kinds.len() == len && self.rounds.len() == len
    }
}

impl Report {
    /// Why the member at a position gets no strike; `None` if it served, or is to blame. Below feature level 7, reports
    /// have only the excuses `SuspectRound` and `Maintenance`.
    pub fn excuse(&self, at: usize, has_maintenance: bool) -> Option<Excuse> {
        if self.presence(at) == Presence::Up {
            return None;
        }

        // The guard runs after `blame`, so its excuse is not stored. It replaces patience, because a suspect round uses
        // up none.
        let stored = self.stored_excuse(at);
        let has_own_excuse = stored.is_some_and(|excuse| excuse.kind != ExcuseKind::Patience);
        if self.guard_result.is_suspect() && !has_own_excuse {
            return Some(Excuse { kind: ExcuseKind::SuspectRound, until: None });
        }

        // The ban policy decides what maintenance is worth, so the member is still down in the report.
        if stored.is_none() && has_maintenance {
            return Some(Excuse { kind: ExcuseKind::Maintenance, until: None });
        }
        stored
    }

    pub(crate) fn stored_excuse(&self, at: usize) -> Option<Excuse> {
        let excuses = self.excuses.as_ref()?;
        let kind = ExcuseKind::from_code(*excuses.kinds.get(at)?)?;
        let further_rounds = excuses.rounds.get(at)?.checked_sub(1);
        Some(Excuse { kind, until: further_rounds.map(|rounds| self.round.plus(rounds.into())) })
    }
}
