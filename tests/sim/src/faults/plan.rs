//! Draws the plan of a run from its seed: the cluster's size and settings, and its kinds of faults.

use std::ops::Range;

use kernel::Settings;
use kernel::base::random::Random;
use kernel::model::checks::CheckMode;

use super::story::{self, Story};
use super::{FaultKind, Script, clocks, scripts};
use crate::random::Draw as _;
use crate::{MS, Micros, Options, S, Scenario};

/// The parameters of a run.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) supers: u8,
    pub(crate) followers: usize,
    /// Number of listed members.
    pub(crate) listed: usize,
    /// Most followers of one super.
    pub(crate) max_followers: usize,
    pub(crate) interval_us: Micros,
    pub(crate) settings: Settings,
    /// Time when faults stop.
    pub(crate) faults_end_us: Micros,
    /// Length of the last part of the run, without faults, in which the cluster must recover.
    pub(crate) recovery_us: Micros,
    /// Offset of all supers' clocks when the cluster is created, ms. They are set right later.
    pub(crate) first_offset_ms: i64,
    pub(super) kinds: Vec<FaultKind>,
    /// Mean time between two faults of a kind that affects followers. Faults of supers are less frequent.
    pub(super) gap_us: Micros,
    /// Mean duration of a fault.
    pub(super) length_us: Micros,
    /// Empty except in [`Scenario::Shipped`].
    pub(super) story: Story,
    /// The longest rounds with which the timers of the simulation keep their usual speed.
    usual_pace_us: Micros,
}

impl Plan {
    pub(crate) fn draw(seed: u64, random: &mut Random, options: Options) -> Self {
        if options.scenario == Scenario::Shipped {
            return Self::shipped(Story::draw(seed, random));
        }
        let mut supers = random.one_of(&[3, 3, 5]);
        let mut interval_us = random.one_of(&[S, S, S, 2 * S]);
        let mut followers = random.between(10, 41) as usize;
        let (mut default_length_us, mut recovery_rounds) = (550 * S, 60);
        let mut gap_us = random.one_of(&[2, 5, 10, 30]) * interval_us;
        let mut kinds: Vec<FaultKind> = Vec::new();
        for kind in FaultKind::ALL {
            if random.chance_bp(4_500) {
                kinds.push(kind);
            }
        }
        match options.scenario {
            Scenario::Randomized => kinds.retain(|kind| *kind != FaultKind::DamagedStore),
            Scenario::Paths | Scenario::ShortRounds => {
                kinds.clear();
                followers = 100;
                interval_us = if options.scenario == Scenario::Paths { 10 * S } else { S };
                default_length_us = 3_600 * S;
            }
            Scenario::Real => {
                // Disks of the real Raft are simulated without delay.
                kinds.retain(|kind| *kind != FaultKind::SlowDisk);
                interval_us = 4 * S;
                followers = random.between(6, 16) as usize;
                default_length_us = 380 * S;
                gap_us = random.one_of(&[1, 2, 4]) * interval_us;
            }
            Scenario::Failovers => {
                kinds = vec![FaultKind::Power, FaultKind::Pause];
                (supers, followers, interval_us, gap_us) = (5, 20, S, S);
                default_length_us = 200 * S;
            }
            Scenario::ChangedRounds => {
                kinds = vec![FaultKind::LongRounds];
                (supers, followers, interval_us, gap_us) = (3, 10, S, 4 * S);
                default_length_us = 120 * S;
            }
            Scenario::Services => {
                use FaultKind::{BrokenOrigin, Clock, Kill, Maintenance, NoRoute, Pause, Restart, Swap, WrongCheck};
                kinds.retain(|kind| matches!(kind, Kill | Pause | Restart | Maintenance | Swap));
                kinds.extend([FaultKind::BrokenService, random.one_of(&[BrokenOrigin, WrongCheck, NoRoute, Clock])]);
                kinds.extend((options.listed > 0).then_some(FaultKind::DroppedRow));
                (supers, gap_us, default_length_us) = (3, 5 * interval_us, 300 * S);
            }
            Scenario::Keys => {
                kinds.retain(|kind| *kind != FaultKind::DamagedStore);
                kinds.extend([FaultKind::NewKey, FaultKind::Theft]);
                (gap_us, default_length_us) = (gap_us.min(5 * interval_us), 300 * S);
            }
            Scenario::Invitations => {
                kinds.retain(|kind| matches!(kind, FaultKind::Death | FaultKind::Path | FaultKind::Restart));
                default_length_us = 200 * S;
            }
            Scenario::Validators | Scenario::Continents | Scenario::Shipped => {
                unreachable!("these scenarios have modules of their own")
            }
            Scenario::Long => {
                kinds = vec![FaultKind::Kill, FaultKind::Power, FaultKind::Group, FaultKind::Swap, FaultKind::Death];
                (supers, followers, interval_us, gap_us) = (3, 5, S, 100 * S);
                default_length_us = 100_000 * S;
            }
            Scenario::Scripted(script) => {
                kinds.clear();
                supers = if options.supers > 0 { options.supers } else { scripts::SUPERS };
                followers = if options.members > 0 { options.members } else { scripts::FOLLOWERS };
                interval_us = script.interval_us(options);
                (default_length_us, recovery_rounds) = (script.end_us() * (interval_us / S), 25);
            }
        }
        let mut settings = Settings {
            require_declared_port: 0,
            // Many followers die, and the oracle expects that each of them is suspended. So the guardrail must not
            // limit the number of suspensions.
            moves_bp: 10_000,
            moves_rounds: 1,
            joins_group_round: 100,
            admission: u64::from(options.scenario == Scenario::Invitations),
            checks_mode: if options.scenario.has_services() { CheckMode::Enforce as u64 } else { 0 },
            observers: match options.scenario {
                Scenario::Paths | Scenario::ShortRounds | Scenario::Scripted(_) => 2,
                Scenario::Failovers => 1,
                Scenario::Randomized
                | Scenario::Real
                | Scenario::Long
                | Scenario::ChangedRounds
                | Scenario::Services
                | Scenario::Keys
                | Scenario::Validators
                | Scenario::Continents
                | Scenario::Shipped
                | Scenario::Invitations => random.one_of(&[1, 2, 2]),
            },
            ..Settings::for_interval(interval_us / MS)
        };
        let is_new_list = options.scenario == Scenario::Scripted(Script::NewList);
        if is_new_list {
            // This script shows that dead rows leave the usual guardrail to the others.
            let usual = Settings::for_interval(settings.interval_ms);
            (settings.moves_bp, settings.moves_rounds) = (usual.moves_bp, usual.moves_rounds);
        }
        if options.recovery_rounds > 0 {
            recovery_rounds = options.recovery_rounds;
        }
        let length_us = if options.length_us > 0 { options.length_us } else { default_length_us };
        Self {
            supers,
            followers,
            listed: if is_new_list && options.listed == 0 { scripts::ROWS } else { options.listed },
            max_followers: if options.scenario == Scenario::Scripted(Script::FullSupers) {
                followers.div_ceil(usize::from(supers).min(2))
            } else {
                usize::MAX
            },
            interval_us,
            settings,
            faults_end_us: length_us.max(40 * interval_us),
            recovery_us: recovery_rounds * interval_us,
            first_offset_ms: if kinds.contains(&FaultKind::Clock) && random.below(3) == 0 {
                -clocks::wrong_ms(random)
            } else {
                0
            },
            kinds,
            gap_us,
            length_us: random.one_of(&[1, 3, 6, 15]) * interval_us,
            story: Story::default(),
            usual_pace_us: 10 * S,
        }
    }

    fn shipped(story: Story) -> Self {
        Self {
            supers: story::SUPERS,
            followers: story::FOLLOWERS,
            listed: story::MIRRORS,
            max_followers: usize::MAX,
            interval_us: story::ROUND_US,
            settings: Settings { checks_mode: CheckMode::Enforce as u64, ..Settings::default() },
            faults_end_us: story.end_us,
            recovery_us: 25 * story::ROUND_US,
            first_offset_ms: 0,
            kinds: Vec::new(),
            gap_us: story::ROUND_US,
            length_us: story::ROUND_US,
            story,
            usual_pace_us: 2 * S,
        }
    }

    /// The factor by which heartbeats, the operator and owners are slower with long rounds. Their timers would otherwise be
    /// nearly all events of a run.
    pub(crate) fn slowdown(&self) -> u64 {
        (self.interval_us / self.usual_pace_us).max(1)
    }

    /// The members that a kind of fault can hit.
    pub(super) fn victims(&self, kind: FaultKind) -> Range<usize> {
        let members = self.followers + self.listed;
        match kind {
            FaultKind::BrokenService => 0..members,
            FaultKind::DroppedRow => self.followers..members,
            _ => 0..self.followers,
        }
    }
}
