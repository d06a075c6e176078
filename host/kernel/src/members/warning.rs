//! Warnings that a member receives with its standing.

use crate::policies::interface::Slot;
use crate::{NodeId, State};

crate::named_enum! {
    /// The subject of a warning. Its text changes with each round of a countdown, and its causes do not.
    pub enum WarningCause {
        /// The member will be suspended if it stays down.
        Suspension = "suspension",
        /// The member will be banned if it stays down.
        Ban = "ban",
        /// A guardrail holds a move that the ban policy wants.
        Hold = "hold",
        FailedCheck = "failed_check",
        /// The member's protocol version will be rejected.
        Outdated = "outdated",
        /// The cluster pays nobody.
        Unpaid = "unpaid",
        /// The member is up, and the reward policy gives it nothing.
        NoPoints = "no_points",
        /// Another machine connects with the member's key.
        DuplicateKey = "duplicate_key",
        /// A certificate that the checks of its service need will soon expire.
        Certificate = "certificate",
    }
}

/// One or more problems that the owner of a member should act on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    pub text: String,
    /// A follower leaves out the causes that its release does not know.
    pub causes: Vec<WarningCause>,
    /// The part about a certificate. Its text is the end of `text`.
    pub certificate: Option<Box<CertificateWarning>>,
    /// The `ip:port` of a second machine with the member's key. It is no part of `text`, which anybody may read.
    pub other_machine: Option<Box<str>>,
}

/// A warning about a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateWarning {
    /// The certificate's end, ms since 1970. It tells one certificate from the next.
    pub until_ms: u64,
    pub text: String,
}

impl Warning {
    pub fn new(cause: WarningCause, text: String) -> Self {
        Self { text, causes: Vec::from([cause]), certificate: None, other_machine: None }
    }

    pub fn about_certificate(until_ms: u64, text: String) -> Self {
        let certificate = Some(Box::new(CertificateWarning { until_ms, text: text.clone() }));
        Self { certificate, ..Self::new(WarningCause::Certificate, text) }
    }

    /// `from` is the address of the second machine; `None` if the reader may not see it.
    pub fn about_same_key(from: Option<&str>) -> Self {
        let from = from.map(|from| format!(" from {from}")).unwrap_or_default();
        let text = format!("a second machine connects{from} with the same key: give it a key of its own");
        Self::new(WarningCause::DuplicateKey, text)
    }

    /// Adds the address of the second machine to the text, for a reader who may see it.
    pub fn reveal_address(&mut self) {
        if let Some(from) = self.other_machine.take() {
            // The text about a certificate must stay at the end.
            self.text = format!("another machine connects from {from}; {}", self.text);
        }
    }

    /// All these warnings in one; `None` if there are none.
    pub fn join(warnings: impl IntoIterator<Item = Option<Self>>) -> Option<Self> {
        let mut warnings: Vec<_> = warnings.into_iter().flatten().collect();
        warnings.sort_by_key(|warning| warning.certificate.is_some());
        warnings.into_iter().reduce(|first, second| Self {
            text: format!("{}; {}", first.text, second.text),
            causes: [first.causes, second.causes].concat(),
            certificate: second.certificate,
            other_machine: first.other_machine.or(second.other_machine),
        })
    }

    /// The other problems; `None` if there are none.
    pub fn without_certificate(mut self) -> Option<Self> {
        if let Some(certificate) = self.certificate.take() {
            self.text = self.text.strip_suffix(certificate.text.as_str())?.strip_suffix("; ")?.into();
            self.causes.retain(|cause| *cause != WarningCause::Certificate);
        }
        Some(self)
    }

    pub fn certificate_until_ms(&self) -> Option<u64> {
        Some(self.certificate.as_ref()?.until_ms)
    }
}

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
            .meta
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
