//! Feature levels. A level is the version of the rules by which `apply` changes the state.
//!
//! All replicas must derive the same state from the same log. This includes supers of two releases that run together,
//! and old entries that are replayed from history. So a release that changes `apply` keeps the old behaviour for lower
//! levels. Every super reports the highest level that it supports; the leader raises the cluster's level with
//! [`Command::RaiseLevel`](crate::Command::RaiseLevel) once all supers support it. A level never
//! falls.
//!
//! A live cluster runs at [`FeatureLevel::OLDEST_LIVE`] or above. Lower levels only serve to apply stored entries again.
//!
//! The code never names a level. It asks [`State::has`](crate::State::has) or [`FeatureLevel::has`] for a [`Feature`], and the table in
//! `features/table.rs` gives each feature its level.

use core::fmt;

use minicbor::data::Type;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use super::policies::Slot;

mod table;

pub use table::Feature;

/// A feature level. Rows and commands from before feature levels existed have level 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    /// The highest level that this release supports.
    pub const NEWEST: Self = Feature::NEWEST.level();

    /// The level of the previous release. A leader raises a cluster from a lower level to this one before it does anything
    /// else, so code outside the kernel and the store can rely on its features.
    pub const OLDEST_LIVE: Self = Self(15);

    /// Whether a feature applies at this level.
    pub const fn has(self, feature: Feature) -> bool {
        self.0 >= feature.level().0
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

// Level 0 is encoded as an absent field, so rows and commands of level 0 keep the bytes from before levels existed.
impl<C> Encode<C> for FeatureLevel {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
        e.u32(self.0)?.ok()
    }

    fn is_nil(&self) -> bool {
        self.0 == 0
    }
}

impl<'b, C> Decode<'b, C> for FeatureLevel {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        if d.datatype()? == Type::Null {
            d.null()?;
            return Ok(Self(0));
        }
        d.u32().map(Self)
    }

    fn nil() -> Option<Self> {
        Some(Self(0))
    }
}

impl Slot {
    /// The feature that introduced the slot. Without it, no command may name the slot: a super of an earlier
    /// release could not decode that command.
    pub const fn feature(self) -> Feature {
        match self {
            Self::Reward | Self::Ban | Self::Signing => Feature::Original,
            Self::Check => Feature::Checks,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::settings::config_file::FileReading;
    use crate::transcripts::world::{SimulatedRound, World, node};
    use crate::{Command, Meta, Operation, RaiseLevel, SettingChange, Settings};

    #[test]
    fn level_0_has_the_bytes_of_rows_without_levels() {
        let meta = Meta::default();
        let zero = minicbor::to_vec(&meta).unwrap();
        let one = minicbor::to_vec(Meta { level: FeatureLevel::ONE, ..meta.clone() }).unwrap();
        assert_eq!((&zero[..2], &one[..2]), (&[0x98, 28][..], &[0x98, 29][..]), "lists of 28 and 29 fields");
        assert_eq!(decode::<Meta>(&zero).unwrap(), meta);
        assert_eq!(decode::<Meta>(&one).unwrap().level, FeatureLevel::ONE);
    }

    #[test]
    fn an_upgrade_hides_payout_addresses_once_unless_a_file_shows_them() {
        let key = "payouts.hide_addresses";
        for (in_file, is_hidden) in [(None, true), (Some("true"), true), (Some("false"), false)] {
            let mut world = World::at_level(FeatureLevel(15), Settings::default(), &[]);
            let configured = Vec::from_iter(in_file.map(|value| (key.into(), value.into())));
            world
                .operate("", Operation::ReadFile(Box::new(FileReading::new(node("super"), &configured))))
                .reply
                .unwrap();
            let show = Operation::ChangeSettings(vec![SettingChange { key: key.into(), value: "false".into() }]);
            world.operate("", show.clone()).reply.unwrap();
            world.settle(&SimulatedRound::default());

            world.raise_level(FeatureLevel::NEWEST);
            assert_eq!(world.state.hides_payout_addresses(), is_hidden, "{in_file:?}");

            world.operate("", show).reply.unwrap();
            world.raise_level(FeatureLevel::NEWEST);
            assert!(!world.state.hides_payout_addresses());
        }

        let new = World::create(Settings::default(), &[]);
        assert!(!new.state.hides_payout_addresses(), "a new cluster has the settings of its config");
    }

    #[test]
    fn a_level_never_falls() {
        let mut world = World::at_level(FeatureLevel(0), Settings::default(), &[]);
        let raise = |level| Command::RaiseLevel(RaiseLevel { level: FeatureLevel(level), now_ms: 0 });
        for (level, expected) in [(2, 2), (1, 2), (2, 2), (3, 3)] {
            world.apply(raise(level)).reply.unwrap();
            assert_eq!(world.state.settings.level, FeatureLevel(expected));
        }
        assert!(raise(1).is_leader_only(), "no other super may submit it");
    }
}
