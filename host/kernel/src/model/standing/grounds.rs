//! The stored grounds of a ban: one member's part of a settlement.

use minicbor::{Decode, Encode};

use crate::model::checks::{CheckMode, CheckResult};
use crate::model::rounds::partial::rtt_us;
use crate::model::rounds::{Presence, Report, SeatReport};
use crate::{Answer, Digest, Ip, Move, MoveCause, NodeId, RoundId, Seat, Settle, Standing};

/// What one super reported about a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum PingResult {
    /// The member answered in time.
    #[n(0)]
    Answered,
    /// The member did not answer in time.
    #[n(1)]
    Missed,
    /// The member had no connection to this super, or the ping did not count.
    #[n(2)]
    NotPinged,
    /// The super's report did not reach the leader in time.
    #[n(3)]
    NoReport,
}

/// The observation of one super.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Sighting {
    /// The super's seat.
    #[n(0)]
    pub seat: Seat,
    /// The super's key; `None` if it is not known.
    #[n(1)]
    pub observer: Option<NodeId>,
    #[n(2)]
    pub result: PingResult,
    /// The lowest round trip, µs; 0 = none.
    #[n(3)]
    pub rtt_us: u32,
}

/// What the ban policy asked for, before the guardrails applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Verdict {
    #[n(0)]
    pub standing: Standing,
    /// The strikes after the round.
    #[n(1)]
    pub strikes: u16,
    /// The length of a ban or suspension; 0 = none.
    #[n(2)]
    pub rounds: u32,
    /// The reason code.
    #[n(3)]
    pub reason: u16,
}

/// One member's part of a settlement.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Grounds {
    /// The merged observation.
    #[n(0)]
    pub presence: Presence,
    /// Bits of [`fact`](crate::model::rounds::fact).
    #[n(1)]
    pub facts: u16,
    /// The observation of each super.
    #[n(2)]
    pub sightings: Vec<Sighting>,
    /// `None` if the ban policy did not decide.
    #[n(3)]
    pub verdict: Option<Verdict>,
    /// `None` if checks were off.
    #[n(4)]
    pub checks: Option<CheckGrounds>,
    /// `None` if the report has no columns of readings.
    #[n(5)]
    pub readings: Option<ReadingGrounds>,
}

impl Grounds {
    /// Reads the part of the member at a position of the round's queue. `observers` has the keys of the supers.
    pub fn of(settle: &Settle, at: usize, observers: &[(Seat, NodeId)]) -> Self {
        let report = &settle.report;
        let sighting = |seat: &SeatReport| {
            let has = |column: &[u8]| column.get(at).is_some_and(|seats| seat.seat.is_in(*seats));
            let result = if !seat.reported {
                PingResult::NoReport
            } else if !has(&report.pinged) {
                PingResult::NotPinged
            } else if has(&report.answered) {
                PingResult::Answered
            } else {
                PingResult::Missed
            };
            let observer = observers.iter().find(|(other, _)| *other == seat.seat).map(|(_, node)| *node);
            Sighting {
                seat: seat.seat,
                observer,
                result,
                rtt_us: seat.rtt.get(at).copied().map(rtt_us).unwrap_or_default(),
            }
        };

        let verdict = || {
            let Answer::Columns(columns) = &settle.ban.answer else { return None };
            Some(Verdict {
                standing: Standing::from_policy(*columns.standing.get(at)?)?,
                strikes: *columns.strikes.get(at)?,
                rounds: *columns.until.get(at)?,
                reason: *columns.reasons.get(at)?,
            })
        };

        Self {
            presence: report.presence(at),
            facts: report.facts.get(at).copied().unwrap_or_default(),
            sightings: report.seats.iter().map(sighting).collect(),
            verdict: verdict(),
            readings: ReadingGrounds::of(report, at),
            checks: report.checks.as_ref().map(|checks| CheckGrounds {
                mode: checks.mode,
                policy: checks.policy,
                results: checks.by_seat(at).collect(),
                texts: Vec::new(),
                is_excused: checks.excused.get(at),
                addresses: Some(checks.addresses(at).collect::<Vec<_>>()).filter(|tried| !tried.is_empty()),
            }),
        }
    }
}

/// What policies got from one member's pong.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReadingGrounds {
    #[n(0)]
    pub data: u64,
    /// Each name with its millionths, or with [`MISSING`](crate::model::members::readings::MISSING).
    #[n(1)]
    pub values: Vec<(String, i64)>,
}

impl ReadingGrounds {
    fn of(report: &Report, at: usize) -> Option<Self> {
        if report.readings.is_empty() {
            return None;
        }

        let data = report.data.get(at).copied().filter(|_| report.is_visible(at)).unwrap_or_default();
        let columns = report.readings.0.iter();
        let values = columns.map(|column| (column.name.clone(), report.visible_reading(&column.values, at)));
        Some(Self { data, values: values.collect() })
    }
}

/// The checks of one member in one round.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CheckGrounds {
    #[n(0)]
    pub mode: CheckMode,
    /// The component and config that checked; `None` if the slot was empty.
    #[n(1)]
    pub policy: Option<Digest>,
    /// The result of each super that checked the member.
    #[n(2)]
    pub results: Vec<(Seat, CheckResult)>,
    /// The text of each result. Only the record of a ban has them, because it outlives the component's description.
    #[n(3)]
    pub texts: Vec<String>,
    /// Whether it failed, and the failure was [excused](crate::observe::checks::report).
    #[n(4)]
    pub is_excused: bool,
    /// The addresses that the supers tried; `None` if they reported none.
    #[n(5)]
    pub addresses: Option<Vec<(Seat, Ip)>>,
}

/// The number of members to which the ban policy gave a worse standing in one round.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Hits {
    /// Members that were warned.
    #[n(0)]
    pub warned: u32,
    /// Members that were suspended.
    #[n(1)]
    pub suspended: u32,
    /// Members that were banned.
    #[n(2)]
    pub banned: u32,
}

impl Hits {
    /// Counts a move if it is such a decision. Returns whether it is.
    pub fn count(&mut self, moved: &Move) -> bool {
        if !matches!(moved.by, MoveCause::Policy(_)) || !moved.to.is_worse_than(moved.from) {
            return false;
        }
        match moved.to {
            Standing::Warned => self.warned += 1,
            Standing::Suspended => self.suspended += 1,
            Standing::Banned => self.banned += 1,
            Standing::Good | Standing::Probation => {}
        }
        true
    }
}

/// A ban as it is stored while its member is known.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct BanRecord {
    /// The change of standing.
    #[n(0)]
    pub moved: Move,
    /// The last round before the ban in which the member was up; 0 = none.
    #[n(1)]
    pub last_up: RoundId,
    /// The other members that the same settlement hit.
    #[n(2)]
    pub others: Hits,
    /// `None` if an operator banned the member.
    #[n(3)]
    pub grounds: Option<Grounds>,
}
