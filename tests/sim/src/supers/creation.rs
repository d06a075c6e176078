//! Creates a simulated cluster. Each super starts with the state after the commands that create the cluster, add the
//! supers and activate the policies.

use std::sync::Arc;

use kernel::{ClusterId, CreateCluster, FeatureLevel, LogIndex, State, testing};
use net::keys::NodeKey;

use super::{CLUSTER, Disk, DiskContents, ProcessState, START_MS, Super};
use crate::mirrors::CHECK_HTTP;
use crate::policies::{BAN_STRIKES, REWARD_FLAT};
use crate::raft::{Config, Id, Log, Snapshot};
use crate::services::RIGHT_CHECK;
use crate::world::World;
use crate::{MS, PlantedBug, policies};

impl World {
    /// Creates the first supers, which all start with the same state.
    pub(crate) fn create_cluster(&mut self) {
        for _ in 0..self.plan.supers {
            self.new_machine();
        }
        let supers: Vec<_> = self.supers.iter().map(Super::holder).collect();
        self.set_all_clocks(self.plan.first_offset_ms);
        let now_ms = START_MS.saturating_add_signed(self.plan.first_offset_ms);
        let cluster = ClusterId { id: CLUSTER.into(), ..testing::cluster_id() };
        let creation = testing::creation(supers[0].node, self.plan.settings.clone(), now_ms);
        let level = match self.options.bug {
            PlantedBug::LevelFive => FeatureLevel::FIVE,
            PlantedBug::LevelSeven => FeatureLevel::SEVEN,
            PlantedBug::LevelTwelve => FeatureLevel(12),
            _ => FeatureLevel::NEWEST,
        };
        let mut commands = vec![
            testing::create(CreateCluster { cluster, founder: supers[0].clone(), ..creation }),
            testing::update_supers(0, supers, now_ms),
            testing::raise_level(level, now_ms),
        ];
        let seats: Vec<u8> = (0..self.plan.supers).collect();
        let [ban, reward, check]: [&[u8]; 3] = if self.is_shipped() {
            [BAN_STRIKES, REWARD_FLAT, CHECK_HTTP]
        } else {
            [b"strikes 1", b"flat 1", RIGHT_CHECK]
        };
        for component in [ban, reward].into_iter().chain(self.options.scenario.has_services().then_some(check)) {
            commands.extend(policies::upload(component).installation(&seats, now_ms));
        }
        if self.needs_invitations() {
            commands.push(self.invite(now_ms));
        }
        let mut state = State::default();
        let mut index = 0;
        for command in &commands {
            index += 1;
            let outcome = state.apply(LogIndex(index), command);
            assert!(outcome.reply.is_ok(), "{:?}", outcome.reply);
        }
        let config = Config { voters: (0..self.plan.supers).collect(), ..Config::default() };
        self.oracle.begin(index, &state);
        if let Some(real) = &self.real {
            real.write_initial_entries(&commands);
            return (0..self.plan.supers).for_each(|id| self.start(id, DiskContents::OnDisks, 0));
        }
        let snapshot = Arc::new(Snapshot { index, term: 1, config: (0, config), state });
        for id in 0..self.plan.supers {
            self.start(id, DiskContents::Model(Box::new((1, None, Log::after(snapshot.clone())))), 0);
        }
    }

    /// Adds a machine with an empty disk and returns its number.
    pub(crate) fn new_machine(&mut self) -> Id {
        let id = self.supers.len() as Id;
        let mut secret = [id + 1; 32];
        secret[..8].copy_from_slice(&self.seed.to_le_bytes());
        let key = NodeKey::from_seed(&secret);
        let node = key.id();
        self.by_key.insert(node, id);
        if let Some(real) = &mut self.real {
            real.new_machine(node);
        }
        let disk =
            if self.real.is_some() { DiskContents::OnDisks } else { DiskContents::Model(Box::new(empty_disk())) };
        self.supers.push(Super {
            id,
            node,
            key,
            process_state: ProcessState::Down { disk, is_machine_down: false },
            run_number: 0,
            due_us: 0,
            disk_us: 3 * MS,
            clock_offset_ms: 0,
        });
        id
    }
}

fn empty_disk() -> Disk {
    let config = (0, Config::default());
    let snapshot = Snapshot { index: 0, term: 0, config, state: State::default() };
    (0, None, Log::after(Arc::new(snapshot)))
}
