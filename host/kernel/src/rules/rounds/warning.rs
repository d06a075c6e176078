//! Warnings that a member receives with its standing.

use crate::model::members::{Warning, WarningCause};
use crate::model::policies::Slot;
use crate::{NodeId, State};

impl State {
    /// Warns a member that its version will be rejected, that the cluster pays nobody, or that its certificate expires.
    /// The text does not change from round to round.
    pub fn cluster_warning(&self, node: &NodeId) -> Option<Warning> {
        Warning::join(self.cluster_warnings(node).into_iter().map(Some))
    }

    /// The parts of [`Self::cluster_warning`].
    pub fn cluster_warnings(&self, node: &NodeId) -> Vec<Warning> {
        let Some(member) = self.members.get(node) else { return Vec::new() };
        let version = member.profile.version;
        let outdated = self
            .settings
            .versions_next
            .as_ref()
            .filter(|(_, versions)| member.has_said_hello() && !versions.accepts(version));
        let outdated = outdated.map(|(round, versions)| {
            let text = format!("from round {round} on, the cluster accepts only protocol versions {versions}, but this node speaks {version}; update the node");
Warning::new(WarningCause::Outdated, text)
        });

        let unpaid =
            self.slot(Slot::Reward).row.limiting_setting.as_ref().filter(|_| member.hot.queue_state.is_queued());
        let unpaid = unpaid.map(|setting| {
            let text = format!(
                "nodes are not paid at present, because the reward policy exceeds the cluster setting {setting}"
            );
            Warning::new(WarningCause::Unpaid, text)
        });

        [outdated, unpaid, self.certificate_warning(node, member)].into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use crate::transcripts::world::{SimulatedRound, World, node};
    use crate::{Command, Operation, SettingChange, Settings};

    #[test]
    fn a_member_is_warned_about_missing_pay_and_about_a_version_that_will_be_rejected() {
        let mut world = World::create(Settings::default(), &["flat", "strikes"]);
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
        assert!(while_it_applies.unwrap().text.contains("exceeds the cluster setting guardrails.points_member"));
        assert_eq!(set(&mut world, "guardrails.points_member", "1000").1, None);

        let (before, _) = set(&mut world, "accept_versions", ">=0.2, <0.3");
        assert_eq!(
            before.unwrap().text,
            "from round 9 on, the cluster accepts only protocol versions >=0.2, <0.3, but this node speaks 0.1; update the node"
        );
    }
}
