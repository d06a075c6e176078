//! Short runs of a small cluster with enforced checks. Each has a fixed order of faults, so that every seed reaches the
//! case that it is about. The seed draws their times and the nodes that they hit.

use std::collections::BTreeSet;

use super::{Fault, FaultKind};
use crate::raft::Id;
use crate::random::Draw as _;
use crate::world::{Event, World};
use crate::{Micros, S};

pub(super) const SUPERS: u8 = 3;
pub(super) const FOLLOWERS: usize = 8;
/// The oracle expects nothing of a follower in its first rounds, so faults begin later.
const FIRST_FAULT_US: Micros = 12 * S;

/// The subject of a scripted run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Script {
    /// Services break while one super cannot check. Later no super can.
    BlindSupers,
    /// Followers reach one super by IPv6, and some of them serve only IPv4. Supers and followers restart.
    TwoFamilies,
    /// The origin stops, so its mirrors reach the age limit one by one. They also recover one by one.
    StoppingOrigin,
    /// Followers stop while all supers are down, while they are paused, and while they have no majority.
    Goodbyes,
    /// The supers have a place for every follower, but not two. Followers leave and return.
    FullSupers,
}

impl Script {
    /// Time when its last fault has ended.
    pub(super) const fn end_us(self) -> Micros {
        match self {
            Self::BlindSupers | Self::TwoFamilies | Self::StoppingOrigin | Self::FullSupers => 40 * S,
            Self::Goodbyes => 56 * S,
        }
    }
}

impl World {
    pub(super) fn schedule_script(&mut self, script: Script) {
        use FaultKind::{BrokenService, Kill, NoRoute, Pause, Restart, Stop, StoppedOrigin};
        let start_us = FIRST_FAULT_US + self.random.below(S);
        let (first_super, first_follower) = (self.random.below(SUPERS.into()) as Id, self.random.index(FOLLOWERS));
        let fault = |kind, nth: u8, length_us| Fault {
            kind,
            length_us,
            super_id: (first_super + nth) % SUPERS,
            follower: (first_follower + usize::from(nth)) % FOLLOWERS,
            flag: false,
            cuts: BTreeSet::new(),
        };
        let (random, mut faults) = (&mut self.random, Vec::new());
        match script {
            Script::BlindSupers => {
                faults.push((0, fault(NoRoute, 0, 26 * S)));
                for nth in 0..2 {
                    let broken = Fault { flag: random.coin(), ..fault(BrokenService, nth, 7 * S) };
                    faults.push((random.between(S, 3 * S), broken));
                    faults.push((random.between(12 * S, 15 * S), fault(NoRoute, nth + 1, 9 * S)));
                }
            }
            Script::TwoFamilies => {
                self.services.ipv6_super = Some(random.below(SUPERS.into()) as Id);
                self.services.ipv4_only = 2 + random.index(FOLLOWERS - 3);
                for nth in 0..SUPERS {
                    faults.push((Micros::from(nth) * 9 * S, fault(Kill, nth, random.between(S, 5 * S))));
                }
                faults.push((random.between(5 * S, 20 * S), Fault { flag: random.coin(), ..fault(Restart, 0, 0) }));
            }
            Script::StoppingOrigin => faults.push((0, fault(StoppedOrigin, 0, random.between(10 * S, 22 * S)))),
            Script::Goodbyes => {
                for (nth, (kind, supers)) in (0..).zip([(Kill, SUPERS), (Pause, SUPERS), (Kill, SUPERS - 1)]) {
                    let (at_us, length_us) = (Micros::from(nth) * 14 * S, random.between(2 * S, 6 * S));
                    faults.extend((0..supers).map(|id| (at_us, fault(kind, id, length_us))));
                    faults.push((at_us + random.below(length_us), fault(Stop, nth, script.end_us())));
                }
            }
            Script::FullSupers => {
                // The others have time to take the places of the first two.
                faults.extend((0..2).map(|nth| (random.below(2 * S), fault(Stop, nth, 12 * S))));
                faults.push((random.between(5 * S, 20 * S), fault(Restart, 2, 0)));
                faults.push((20 * S, fault(Kill, 0, random.between(S, 6 * S))));
            }
        }
        for (after_us, fault) in faults {
            self.schedule(start_us + after_us, Event::Begin(Box::new(fault)));
        }
    }
}
