//! Creates a simulated cluster. Each super starts with the state after the commands that create the cluster, add the
//! supers and activate the policies.

use std::sync::Arc;

use kernel::base::id::{ClusterId, Digest, Genesis, LogIndex, Seat};
use kernel::machine::command::{
    AuthMethod, Chunk, Command, CreateCluster, Operate, Operation, RaiseLevel, Ready, Stage, UpdateSupers,
};
use kernel::machine::features::FeatureLevel;
use kernel::machine::state::State;
use kernel::policies::decide::{Policy as _, Slot};
use net::keys::NodeKey;

use super::{CLUSTER, Disk, DiskContents, ProcessState, START_MS, Super};
use crate::MS;
use crate::policies::NativePolicy;
use crate::raft::{Config, Id, Log, Snapshot};
use crate::services::RIGHT_CHECK;
use crate::world::World;

impl World {
    /// Creates the first supers, which all start with the same state.
    pub(crate) fn create_cluster(&mut self) {
        for _ in 0..self.plan.supers {
            self.new_machine();
        }
        let supers: Vec<_> = self.supers.iter().map(Super::holder).collect();
        self.set_all_clocks(self.plan.first_offset_ms);
        let now_ms = START_MS.saturating_add_signed(self.plan.first_offset_ms);
        let mut commands = vec![
            Command::CreateCluster(Box::new(CreateCluster {
                cluster: ClusterId { id: CLUSTER.into(), genesis: Genesis([7; 16]) },
                founder: supers[0].clone(),
                settings: self.plan.settings.clone(),
                now_ms,
            })),
            Command::UpdateSupers(UpdateSupers {
                author: None,
                membership_index: LogIndex(0),
                supers: supers.clone(),
                now_ms,
                reason: None,
            }),
            Command::RaiseLevel(RaiseLevel { level: FeatureLevel::NEWEST, now_ms }),
        ];
        let check = self.has_services().then_some((Slot::Check, RIGHT_CHECK));
        for (slot, bytes) in [(Slot::Ban, &b"strikes 1"[..]), (Slot::Reward, b"flat 1")].into_iter().chain(check) {
            let seats = 0..supers.len() as u8;
            let (policy, staging) = stage(slot, bytes, seats, now_ms);
            commands.extend(staging);
            commands.push(activate(slot, policy, now_ms));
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

/// The commands that stage a component and mark it as ready on the given seats.
pub(crate) fn stage(
    slot: Slot,
    bytes: &[u8],
    seats: impl IntoIterator<Item = u8>,
    now_ms: u64,
) -> (Digest, Vec<Command>) {
    let component = Digest::of(bytes);
    let policy = Digest::of_policy(component, Digest::of(b"{}"));
    let description = NativePolicy::of(bytes).expect("a known policy").description().clone();
    let by = AuthMethod::Socket;
    let mut commands = vec![
        Command::Chunk(Chunk { component, size: bytes.len() as u32, offset: 0, bytes: bytes.to_vec() }),
        Command::Stage(Stage { slot, component, config: "{}".into(), description, by, now_ms, author: None }),
    ];
    commands.extend(seats.into_iter().map(|seat| Command::Ready(Ready { seat: Seat(seat), policy })));
    (policy, commands)
}

/// The command that activates a staged policy.
pub(crate) fn activate(slot: Slot, policy: Digest, now_ms: u64) -> Command {
    let operation = Operation::Activate { slot, policy, round: None };
    Command::Operate(Operate { by: AuthMethod::Socket, reason: String::new(), now_ms, operation, author: None })
}
