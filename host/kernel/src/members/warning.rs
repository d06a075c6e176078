//! Warnings that a member receives with its standing: its version will be rejected, or the cluster pays nobody.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::id::NodeId;
use crate::machine::state::State;
use crate::policies::decide::Slot;

impl State {
    /// The warnings for a member; `None` if there are none. The text does not change from round to round.
    #[must_use]
    pub fn cluster_warning(&self, node: &NodeId) -> Option<String> {
        let member = self.members.get(node)?;
        let version = member.profile.version;
        let outdated = self.meta.versions_next.as_ref().filter(|(_, versions)| !versions.accepts(version));
        let outdated = outdated.map(|(round, versions)| {
            format!("from round {round} on, the cluster accepts only protocol versions {versions}, but this node speaks {version}; update the node")
        });
        let unpaid =
            self.slot(Slot::Reward).row.limiting_setting.as_ref().filter(|_| member.hot.queue_state.is_queued());
        let unpaid = unpaid.map(|setting| {
            format!("members are not paid at present, because the reward policy exceeds the cluster setting {setting}")
        });
        let warnings: Vec<String> = outdated.into_iter().chain(unpaid).collect();
        Some(warnings.join("; ")).filter(|text| !text.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use crate::machine::command::{Command, Operation, RaiseLevel, SettingChange};
    use crate::machine::features::FeatureLevel;
    use crate::machine::settings::Settings;
    use crate::scripts::world::{SimulatedRound, World, node};

    #[test]
    fn a_member_is_warned_about_missing_pay_and_about_a_version_that_will_be_rejected() {
        let mut world = World::create(Settings::default(), &["flat", "strikes"]);
        world.apply(Command::RaiseLevel(RaiseLevel { level: FeatureLevel::ONE, now_ms: 0 }));
        let join = world.join("A");
        world.apply(Command::Join(join));
        world.settle(&SimulatedRound::default());
        let set = |world: &mut World, key: &str, value: &str| {
            let change = SettingChange { key: key.into(), value: value.into() };
            world.operate("", Operation::ChangeSettings(Vec::from([change])));
            let before = world.state.cluster_warning(&node("A"));
            (0..3).for_each(|_| drop(world.settle(&SimulatedRound::default())));
            (before, world.state.cluster_warning(&node("A")))
        };
        let (before, while_it_applies) = set(&mut world, "guardrails.points_member", "0");
        assert_eq!(before, None);
        assert!(while_it_applies.unwrap().contains("exceeds the cluster setting guardrails.points_member"));
        assert_eq!(set(&mut world, "guardrails.points_member", "1000").1, None);
        let (before, _) = set(&mut world, "accept_versions", ">=0.2, <0.3");
        assert_eq!(
            before.unwrap(),
            "from round 9 on, the cluster accepts only protocol versions >=0.2, <0.3, but this node speaks 0.1; update the node"
        );
    }
}
