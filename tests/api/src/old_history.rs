//! The data of a cluster that ran at an old feature level. No group works at such a level, so the commands go straight
//! into the store.

use kernel::model::rounds::Report;
use kernel::{Command, Entry, FeatureLevel, LogIndex, Operation, Settings, State, testing};
use net::cluster_time::system_time_ms;
use store::Store;
use supernode::group::Disks;

use super::rig::{self, BAN_POLICY, Rig, RigOptions, key};

/// A cluster with the super and the policies of a [`Rig`].
pub struct OldHistory {
    state: Box<State>,
    store: Store,
    disks: Disks,
    options: RigOptions,
}

impl OldHistory {
    pub fn at_level(level: FeatureLevel) -> Self {
        Self::with_options(RigOptions { level, ..RigOptions::default() })
    }

    pub fn with_options(options: RigOptions) -> Self {
        let (node, now_ms) = (key(200).id(), system_time_ms());
        let creation = [
            testing::create(testing::creation(node, Settings::default(), now_ms)),
            testing::start_term(1, node, now_ms),
        ];
        let setup = rig::setup(options.level, now_ms);

        let disks = Disks::memory();
        let store = disks.open(options.history_bytes).unwrap();
        let mut history = Self { state: Box::default(), store, disks, options };
        creation.into_iter().chain(setup).for_each(|command| history.apply(command));
        history
    }

    /// Lets followers 1 to `count` join and enter the queue, in round 1.
    pub fn with_followers(mut self, count: u8) -> Self {
        (1..=count).for_each(|n| self.join(n));
        self.settle_with(&[], self.now_ms(), |_, _| {});
        self
    }

    pub fn now_ms(&self) -> u64 {
        self.state.clock.stamp_ms
    }

    pub fn join(&mut self, n: u8) {
        self.apply(Command::Join(rig::join_at(n, self.now_ms())));
    }

    pub fn decide(&mut self, operation: Operation) {
        self.apply(rig::decision(operation, self.now_ms()));
    }

    /// See [`Rig::settle_with`].
    pub fn settle_with(&mut self, down: &[u8], now_ms: u64, change: impl FnOnce(&mut Report, &State)) {
        self.apply(rig::settlement(&self.state, BAN_POLICY, down, now_ms, change));
    }

    fn apply(&mut self, command: Command) {
        let index = LogIndex(self.state.group.applied.0 + 1);
        let outcome = self.state.apply(index, &command);
        outcome.reply.unwrap();
        self.store.commit(&[Entry { index, command }], &outcome.writes).unwrap();
    }

    /// Starts a super on this data, at the newest level.
    pub async fn upgrade(self) -> Rig {
        let Self { store, disks, options, .. } = self;
        drop(store);

        let rig = Box::pin(Rig::with_options(&disks, options)).await;
        rig.raise_level(FeatureLevel::NEWEST).await;
        rig
    }
}
