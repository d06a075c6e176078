//! What validators report about their stored records, their self-checks, and the sets that signed them before a restore.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use api::directory::{Directory, same_cluster_id};
use kernel::base::limits::ANCESTORS;
use kernel::model::records::{Certificate, RecordFacts};
use kernel::rules::records::copies::{Copies, StorageReport};
use kernel::rules::records::deletion_log::DeletionLog;
use kernel::rules::records::set_import::KeyConflict;
use kernel::rules::time::clock::OwnClock;
use kernel::{Command, NodeId, State};
use wire::records::ValidatorHello;

use super::{DiskReport, Hub};

/// Time between the leader's checks for facts that the log lacks.
const FACTS_INTERVAL: Duration = Duration::from_millis(500);

/// What a validator has reported about itself on its current stream. A result is `None` until it arrives.
#[derive(Clone, Debug, Default)]
pub struct SelfChecks {
    /// The age of the stream.
    pub connected_for: Duration,
    pub is_file_gone: Option<bool>,
    /// Whether it has reported that its store rejects writes. It stores each batch before it signs, so it signs none.
    pub cannot_write: bool,
    /// The other validators that it cannot reach.
    pub unreachable: Option<BTreeSet<NodeId>>,
    /// How its clock relates to the cluster's time.
    pub clock: OwnClock,
}

pub(super) struct ValidatorStorage {
    report: StorageReport,
    disk: DiskReport,
    self_checks: SelfChecks,
    /// The certificate in the hello.
    newest_seal: Option<Box<Certificate>>,
    /// The facts of each directory of an earlier incarnation, with its signer.
    directories: Vec<(NodeId, RecordFacts)>,
}

impl Hub {
    /// Forgets what the validator reported on an earlier stream, because it may have another disk.
    pub(super) fn begin_reports(&self, node: NodeId, hello: &ValidatorHello) {
        let (connected_at, set) =
            self.inner.group.read(|state| (state.records.counters.sealed_at, state.records.validators.keys()));
        let holdings = hello.holdings.clone();
        let report = StorageReport { holdings, connected_at, is_connected: true };

        let mut storage = self.inner.storage.lock();
        storage.retain(|known, _| set.contains(known));
        let newest_seal = hello.newest_seal.clone();
        storage.insert(
            node,
            ValidatorStorage {
                report,
                disk: DiskReport::of_new_stream(),
                self_checks: SelfChecks::default(),
                newest_seal,
                directories: Vec::new(),
            },
        );
    }

    pub(super) fn update_report(&self, node: NodeId, update: impl FnOnce(&mut StorageReport)) {
        if let Some(storage) = self.inner.storage.lock().get_mut(&node) {
            update(&mut storage.report);
        }
    }

    pub(super) fn set_disk_low(&self, node: NodeId, is_low: bool) {
        if let Some(storage) = self.inner.storage.lock().get_mut(&node) {
            storage.disk.note(is_low);
        }
    }

    pub(super) fn update_self_checks(&self, node: NodeId, update: impl FnOnce(&mut SelfChecks)) {
        if let Some(storage) = self.inner.storage.lock().get_mut(&node) {
            update(&mut storage.self_checks);
        }
    }

    /// Compares the time that a validator has just sent with the cluster's, if this super is sure of that.
    pub(super) fn compare_clock(&self, node: NodeId, clock_ms: u64) {
        let Some(now_ms) = self.inner.group.certain_now_ms() else { return };
        self.update_self_checks(node, |it| it.clock = OwnClock::compare(clock_ms, now_ms));
    }

    /// The self-checks of the validators that are connected.
    pub fn self_checks(&self) -> BTreeMap<NodeId, SelfChecks> {
        let streams = self.streams();
        let current = |(node, storage): (&NodeId, &ValidatorStorage)| {
            (*node, SelfChecks { connected_for: storage.disk.connected_for(), ..storage.self_checks.clone() })
        };
        self.inner.storage.lock().iter().filter(|(node, _)| streams.contains(*node)).map(current).collect()
    }

    /// Whether each validator needs more disk space, if this process knows that.
    pub fn is_disk_low_by_validator(&self) -> BTreeMap<NodeId, bool> {
        self.inner.storage.lock().iter().filter_map(|(node, storage)| Some((*node, storage.disk.is_low()?))).collect()
    }

    pub(super) fn receive_directory(&self, node: NodeId, envelope: &[u8]) {
        let (directory, signer) = match trust::open_directory(envelope) {
            Ok(opened) => opened,
            Err(error) => return tracing::warn!(validator = %node, %error, "ignoring an earlier directory"),
        };

        let saved = trust::record_facts(&directory).sets;
        let conflicts =
            self.inner.group.read(|state| KeyConflict::between(state.records.validators.earlier_sets(), &saved));
        if let Some(conflict) = conflicts.first() {
            tracing::warn!(
                validator = %node, set = %conflict.set, %signer,
                "a validator knows other keys for a set from before a restore; their proofs are invalid, unless an admin \
                 chooses them with `pingward record import --keys FILE` on a super"
            );
        }

        let (facts, is_trusted) =
            self.inner.group.read(|state| (earlier_facts(state, &directory), state.vouches_for_sets(signer)));
        let Some(facts) = facts else { return };
        if !is_trusted && !facts.sets.is_empty() {
            tracing::warn!(
                validator = %node, cluster = directory.cluster, %signer,
                "a validator knows sets from before a restore, but the super that signed them is unknown here; their \
                 records cannot be verified or copied until an admin runs `pingward record import --keys FILE` on a super"
            );
        }

        let mut storage = self.inner.storage.lock();
        if let Some(ValidatorStorage { directories, .. }) = storage.get_mut(&node) {
            // Imports send further directories on the same stream.
            if directories.len() >= ANCESTORS {
                directories.remove(0);
            }
            directories.push((signer, facts));
        }
    }

    /// A function that counts the copies of a state's sealed records, by the reports of this moment. The reports are
    /// copied, because the hub's locks must not be taken while the state is read.
    pub fn copy_counter(&self) -> impl Fn(&State) -> Copies + Send + use<> {
        let streams = self.streams();
        let now_ms = self.inner.group.now_ms();
        let current = |(node, storage): (&NodeId, &ValidatorStorage)| {
            (*node, StorageReport { is_connected: streams.contains(node), ..storage.report.clone() })
        };
        let reports: BTreeMap<_, _> = self.inner.storage.lock().iter().map(current).collect();
        move |state| Copies::count(state, &reports, now_ms)
    }

    /// Sends the seals that a restore has kept, and that have reached no validator.
    pub(super) fn deliver_earlier_seals(&self) {
        if !self.attached().values().any(|stream| stream.awaits_earlier_seals()) {
            return;
        }

        let stored: Vec<_> =
            self.inner.storage.lock().values().map(|storage| storage.report.holdings.stored.clone()).collect();

        let mut attached = self.attached();
        self.inner.group.read(|state| {
            let Some(seals) = state.undelivered_seals(&stored) else { return };
            for stream in attached.values_mut().filter(|stream| stream.awaits_earlier_seals()) {
                stream.send_earlier_seals(&seals);
            }
        });
    }

    /// While this super leads, proposes the facts about past records that only the validators know.
    pub(super) async fn log_record_facts(&self) -> Infallible {
        let group = &self.inner.group;
        let start = tokio::time::Instant::now();
        let mut deletions = DeletionLog::default();
        let mut last_rejection = None;

        loop {
            tokio::time::sleep(FACTS_INTERVAL).await;
            if group.leadership().borrow().leader != Some(self.inner.node) {
                deletions = DeletionLog::default();
                continue;
            }

            let facts = self.new_record_facts(&mut deletions, start.elapsed().as_millis() as u64);
            for command in self.late_proof().into_iter().chain(facts) {
                // After any other failure, the next check proposes the facts again.
                if let Ok(Err(rejection)) = group.propose(command).await
                    && last_rejection.replace(rejection.clone()).as_ref() != Some(&rejection)
                {
                    tracing::warn!(?rejection, "cannot store the validators' facts about past records");
                }
                // The validators need a new directory, and given-up records cause no event.
                self.inner.changed.notify_one();
            }
        }
    }

    /// A proof of lost history that did not count at its hello, because the set was another one.
    fn late_proof(&self) -> Option<Command> {
        let seal_of = |(node, storage): (&NodeId, &ValidatorStorage)| Some((*node, storage.newest_seal.clone()?));
        let seals: Vec<_> = self.inner.storage.lock().iter().filter_map(seal_of).collect();

        let group = &self.inner.group;
        let now_ms = group.now_ms();
        let evidence = group
            .read(|state| seals.iter().find_map(|(node, seal)| state.evidence_in_certificate(*node, seal, now_ms)));
        evidence.map(Command::ValidatorAhead)
    }

    fn new_record_facts(&self, deletions: &mut DeletionLog, now_ms: u64) -> Vec<Command> {
        let count_copies = self.copy_counter();
        let directories: Vec<_> =
            self.inner.storage.lock().values().flat_map(|storage| storage.directories.clone()).collect();

        self.inner.group.read(|state| {
            let trusted = directories.into_iter().filter(|(signer, _)| state.vouches_for_sets(*signer));
            let copies = count_copies(state);
            let mut counted = copies.facts();
            counted.past.given_up = deletions.due(&counted.past.given_up, &state.given_up_records(), now_ms);

            let sealed = state.sealed_records();
            // An old directory must not give up a record again that has returned since.
            let without_known = |mut facts: RecordFacts| {
                facts.past.given_up = facts.past.given_up.without(&sealed);
                facts
            };
            let all = trusted.map(|(_, facts)| without_known(facts)).chain([counted]);
            let new = all.filter_map(|facts| state.new_record_facts(facts));
            let mut commands: Vec<_> = new.map(|facts| Command::AddRecordFacts(Box::new(facts))).collect();

            let returned = copies.returned();
            if !returned.is_empty() {
                commands.push(Command::RecordsReturned(returned));
            }
            commands
        })
    }
}

/// The new facts in a directory of an earlier incarnation. An import can also bring a directory of the current one,
/// whose supers must not remain trusted after their removal.
fn earlier_facts(state: &State, directory: &Directory) -> Option<RecordFacts> {
    let cluster = &state.group.cluster;
    if !same_cluster_id(&directory.cluster, &cluster.id) || directory.cluster == cluster.to_string() {
        return None;
    }
    state.new_record_facts(trust::record_facts(directory))
}

#[cfg(test)]
mod tests {
    use api::directory::SuperEntry;
    use kernel::{Genesis, testing};
    use net::keys::NodeKey;

    use super::*;

    #[test]
    fn keys_of_the_current_incarnation_make_no_super_trusted() {
        let mut state = State::default();
        state.group.for_test().cluster = testing::cluster_id();

        let removed = NodeKey::from_seed(&[1; 32]).id();
        let mut directory = views::directory(&state, 0);
        directory.supers.push(SuperEntry {
            node: removed.to_string(),
            name: "a".into(),
            address: "a:1".into(),
            seat: 0,
        });
        assert_eq!(earlier_facts(&state, &directory), None);

        state.group.for_test().cluster.genesis = Genesis([8; 16]);
        assert!(earlier_facts(&state, &directory).unwrap().past.supers.contains(&removed));
    }
}
