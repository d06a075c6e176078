//! Short runs of a small cluster with enforced checks. Each has a fixed order of faults, so that every seed reaches the
//! case that it is about. The seed draws their times and the nodes that they hit.
//!
//! Times are written for rounds of one second, and stretched for longer ones.

use std::collections::BTreeSet;

use super::{Fault, FaultKind};
use crate::link::LinkFault;
use crate::raft::Id;
use crate::random::Draw as _;
use crate::services::{CYCLE_ROUNDS, ServiceFault};
use crate::world::{Event, World};
use crate::{MS, Micros, Options, S};

pub(super) const SUPERS: u8 = 3;
pub(super) const FOLLOWERS: usize = 8;
/// The length of a new list. Its dead rows are as many as the guardrail lets a policy suspend.
pub(super) const ROWS: usize = 24;
/// The oracle expects nothing of a follower in its first rounds, so faults begin later.
const FIRST_FAULT_US: Micros = 12 * S;

/// The subject of a scripted run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Script {
    /// Services break while one super cannot check. Later no super can.
    BlindSupers,
    /// Followers reach one super by IPv6, and some of them serve only IPv4. Supers and followers restart. Later only
    /// that super can check.
    TwoFamilies,
    /// The origin stops, so its mirrors reach the age limit one by one. They also recover one by one. In half
    /// of the runs, one of them refuses connections meanwhile.
    StoppingOrigin,
    /// Followers stop while all supers are down, while they are paused, and while they have no majority.
    Goodbyes,
    /// The supers have a place for every follower, but not two. Followers leave and return.
    FullSupers,
    /// One service breaks among healthy ones. Five seeds in a row give each [`ServiceFault`].
    LoneFault,
    /// All services fail three times, in outages that begin and end within rounds.
    ShortOutages,
    /// A super's uplink is slow, so that its checks of far services time out.
    SlowUplink,
    /// A super's clock is slightly wrong, which pushes some services over the limit of a check of their time.
    SkewedClock,
    /// A follower misses a ping and recovers. In the next round, the supers lose their network.
    CutSuper,
    /// A quarter of a new list is dead. Another listed service breaks, and a third row is dropped and returns.
    NewList,
    /// The origin publishes in cycles. One mirror misses its updates, and later the origin skips two.
    CyclicOrigin,
    /// A super's link loses 30 % of its packets.
    LossyLink,
    /// A super loses IPv6, which is the only address family of two in five members.
    LostFamily,
    /// A super loses its route to a quarter of the members. With a single super this run fails, because they look dead.
    LostRoute,
    /// The supers' interface to the members is down. Only their lost route excuses a single follower.
    LostNetwork,
    /// Several times, a super is too busy to serve the streams of a quarter of the followers, while its loop is on time.
    StalledStreams,
}

impl Script {
    pub(super) fn interval_us(self, options: Options) -> Micros {
        if options.has_long_rounds {
            900 * S
        } else if self == Self::LossyLink {
            // Shorter rounds leave no time for retransmissions.
            10 * S
        } else {
            S
        }
    }

    /// Time when its last fault has ended.
    pub(super) const fn end_us(self) -> Micros {
        match self {
            Self::BlindSupers | Self::StoppingOrigin | Self::FullSupers | Self::NewList => 40 * S,
            Self::TwoFamilies => 45 * S,
            Self::LoneFault | Self::ShortOutages | Self::SlowUplink | Self::SkewedClock => 40 * S,
            Self::Goodbyes | Self::CutSuper => 56 * S,
            Self::LossyLink | Self::LostFamily | Self::LostRoute => 40 * S,
            Self::LostNetwork | Self::StalledStreams => 40 * S,
            Self::CyclicOrigin => 5 * CYCLE_ROUNDS * S,
        }
    }
}

impl World {
    pub(super) fn schedule_script(&mut self, script: Script) {
        use FaultKind::{BrokenOrigin, BrokenService, Kill, Link, NoRoute, Pause, Restart, Stop, StoppedOrigin};
        let (supers, followers) = (self.plan.supers, self.plan.followers);
        let start_us = FIRST_FAULT_US + self.random.below(S);
        let (plan, members) = (&self.plan, self.member_count());
        let (first_super, first_member) = (self.random.below(supers.into()) as Id, self.random.index(members));
        let fault = |kind, nth: u8, length_us| Fault {
            kind,
            length_us,
            super_id: (first_super + nth) % supers,
            member: plan.victims(kind).cycle().nth(first_member + usize::from(nth)).expect("it has a victim"),
            flag: false,
            service_fault: None,
            cuts: BTreeSet::new(),
        };
        let (random, mut faults) = (&mut self.random, Vec::new());
        match script {
            Script::BlindSupers => {
                faults.push((0, Fault { flag: random.coin(), ..fault(NoRoute, 0, 26 * S) }));
                for nth in 0..2 {
                    // The broken services are a minority.
                    if nth == 0 || followers >= 6 {
                        faults.push((random.between(S, 3 * S), fault(BrokenService, nth, 7 * S)));
                    }
                    faults.push((random.between(12 * S, 15 * S), fault(NoRoute, nth + 1, 9 * S)));
                }
            }
            Script::TwoFamilies => {
                // With a single super, a service that lacks its address family would simply be broken.
                self.services.ipv6_super = (supers > 1).then_some(random.below(supers.into()) as Id);
                self.services.ipv4_only = 1 + random.index(followers - 1);
                for nth in 0..3 {
                    faults.push((Micros::from(nth) * 9 * S, fault(Kill, nth, random.between(S, 5 * S))));
                }
                faults.push((random.between(5 * S, 20 * S), Fault { flag: random.coin(), ..fault(Restart, 0, 0) }));
                let others = (0..supers).filter(|id| Some(*id) != self.services.ipv6_super);
                faults.extend(others.map(|super_id| (26 * S, Fault { super_id, ..fault(NoRoute, 0, 6 * S) })));
            }
            Script::StoppingOrigin => {
                faults.push((0, fault(StoppedOrigin, 0, random.between(10 * S, 22 * S))));
                if random.coin() {
                    let refuses =
                        Fault { service_fault: Some(ServiceFault::Refuses), ..fault(BrokenService, 0, 4 * S) };
                    faults.push((random.between(8 * S, 16 * S), refuses));
                }
            }
            Script::Goodbyes => {
                for (nth, (kind, count)) in (0..).zip([(Kill, supers), (Pause, supers), (Kill, supers / 2 + 1)]) {
                    let (at_us, length_us) = (Micros::from(nth) * 14 * S, random.between(2 * S, 6 * S));
                    faults.extend((0..count).map(|id| (at_us, fault(kind, id, length_us))));
                    faults.push((at_us + random.below(length_us), fault(Stop, nth, script.end_us())));
                }
            }
            Script::FullSupers => {
                // The others have time to take the places of the first two.
                faults.extend((0..2).map(|nth| (random.below(2 * S), fault(Stop, nth, 12 * S))));
                faults.push((random.between(5 * S, 20 * S), fault(Restart, 2, 0)));
                faults.push((20 * S, fault(Kill, 0, random.between(S, 6 * S))));
            }
            Script::LoneFault => {
                let service_fault = Some(ServiceFault::ALL[self.seed as usize % ServiceFault::ALL.len()]);
                faults.push((random.between(2 * S, 8 * S), Fault { service_fault, ..fault(BrokenService, 0, 14 * S) }));
            }
            Script::ShortOutages => {
                for nth in 0..3 {
                    let length_us = random.between(100 * MS, 2 * S);
                    faults.push((nth * 8 * S + random.below(S), fault(BrokenOrigin, 0, length_us)));
                }
            }
            Script::SlowUplink => faults.push((0, fault(FaultKind::SlowUplink, 0, 15 * S))),
            Script::SkewedClock => {
                self.services.reports_offsets = true;
                faults.push((0, Fault { flag: random.coin(), ..fault(FaultKind::SkewedClock, 0, 15 * S) }));
            }
            Script::NewList => {
                let service_fault = Some(ServiceFault::ALL[self.seed as usize % ServiceFault::ALL.len()]);
                let broken = Fault { member: followers, service_fault, ..fault(BrokenService, 0, 14 * S) };
                faults.push((random.between(2 * S, 8 * S), broken));
                let dropped = fault(FaultKind::DroppedRow, 0, random.between(S, 8 * S));
                faults.push((
                    random.between(2 * S, 16 * S),
                    Fault { member: (followers + 1).min(members - 1), ..dropped },
                ));
            }
            Script::CyclicOrigin => {
                self.services.is_origin_cyclic = true;
                // A mirror that has stopped reaches the limit when the origin publishes, and the others are oldest.
                let (cycle_us, service_fault) = (CYCLE_ROUNDS * S, Some(ServiceFault::IsStale));
                faults.push((cycle_us - start_us, Fault { service_fault, ..fault(BrokenService, 0, cycle_us) }));
                faults.push((3 * cycle_us - S - start_us, fault(StoppedOrigin, 0, 2 * cycle_us)));
            }
            Script::LossyLink => faults.push((0, fault(Link(LinkFault::Lossy), 0, 25 * S))),
            Script::LostFamily => faults.push((0, fault(Link(LinkFault::LostFamily), 0, 20 * S))),
            Script::LostRoute => faults.push((0, fault(Link(LinkFault::LostRoute), 0, 20 * S))),
            Script::LostNetwork => {
                faults.extend((0..supers).map(|id| (0, fault(Link(LinkFault::NoNetwork), id, 12 * S))))
            }
            Script::StalledStreams => {
                for nth in 0..6 {
                    let length_us = random.between(500 * MS, S);
                    faults.push((nth * 4 * S + random.below(S), fault(Link(LinkFault::StalledStreams), 0, length_us)));
                }
            }
            Script::CutSuper => {
                for nth in 0..4 {
                    let at_us = Micros::from(nth) * 10 * S + random.below(S);
                    faults.push((at_us, Fault { flag: true, ..fault(FaultKind::Unresponsive, nth, 1_200 * MS) }));
                    let cut_us = at_us + random.between(1_500 * MS, 2_500 * MS);
                    faults.extend((0..supers).map(|id| (cut_us, fault(Link(LinkFault::Cut), id, 1_500 * MS))));
                }
            }
        }
        let stretch = self.interval_us / S;
        for (after_us, mut fault) in faults {
            fault.length_us *= stretch;
            self.schedule((start_us + after_us) * stretch, Event::Begin(Box::new(fault)));
        }
    }
}
