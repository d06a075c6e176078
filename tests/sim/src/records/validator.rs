//! A validator with the program's store on a simulated disk.

use std::collections::BTreeMap;

use kernel::base::envelope::ATTESTATION_TYPE;
use kernel::model::records::{Attestation, Batch, BatchContents, Seal};
use kernel::rules::records::attempts::LostAttempts;
use kernel::testing;
use net::keys::NodeKey;
use store::{Disk, Records, SignPermission};

use super::Cluster;
use crate::PlantedBug;

/// Two codes of the signing policy for the only record of a batch.
const SIGNED: u16 = 0;
pub(super) const REFUSED: u16 = 1;

pub(super) struct ValidatorNode {
    pub(super) key: NodeKey,
    disk: Disk,
    pub(super) process: Option<Process>,
    /// It connects to the supers, but reaches no other validator.
    pub(super) is_mute: bool,
}

pub(super) struct Process {
    pub(super) store: Records,
    lost: LostAttempts,
    /// Each received batch with the attestation to sign; `None` if the validator abstains.
    evaluations: BTreeMap<u64, (Batch, Option<Attestation>)>,
}

impl ValidatorNode {
    pub(super) fn new(number: u8) -> Self {
        Self { key: NodeKey::from_seed(&[number; 32]), disk: Disk::memory(), process: None, is_mute: false }
    }

    pub(super) fn start(&mut self) {
        self.process.get_or_insert_with(|| Process {
            store: Records::open(&self.disk, testing::cluster_id().genesis).unwrap(),
            lost: LostAttempts::default(),
            evaluations: BTreeMap::new(),
        });
    }

    fn running(&mut self) -> &mut Process {
        self.process.as_mut().expect("only a running validator has streams")
    }

    fn attestation(&self, batch: u64) -> Option<&Attestation> {
        self.process.as_ref().filter(|_| !self.is_mute)?.evaluations.get(&batch)?.1.as_ref()
    }
}

impl Cluster {
    pub(super) fn kill(&mut self, validator: usize) {
        let Some(process) = self.validators[validator].process.take() else { return };
        for node in &mut self.supers {
            node.streams.remove(&validator);
        }
        let abstains = self.state.open_batches().any(|batch| process.lost.contains(batch));
        self.note(
            if abstains { "validators killed while they abstain" } else { "validators killed" },
            validator as u64,
        );
    }

    pub(super) fn lose_disk(&mut self, validator: usize) {
        self.kill(validator);
        self.validators[validator].disk = Disk::memory();
        let is_idle = self.state.records.index.pending.is_empty();
        self.note(if is_idle { "disks lost" } else { "disks lost while records wait" }, validator as u64);
    }

    pub(super) fn handle_welcome(&mut self, validator: usize, reported: Option<&LostAttempts>, welcome: LostAttempts) {
        let process = self.validators[validator].running();
        process.lost = LostAttempts::after_welcome(reported, welcome);
        if reported != Some(&process.lost) {
            process.store.set_lost_attempts(&process.lost).unwrap();
        }
        self.offer_other_roots(validator);
    }

    pub(super) fn judge(&mut self, validator: usize, batch: Batch) {
        let known = self.validators[validator].running().evaluations.get(&batch.number);
        if known.is_none_or(|(known, _)| batch.replaces(known)) {
            let attestation = self.evaluate(validator, &batch, SIGNED);
            self.validators[validator].running().evaluations.insert(batch.number, (batch, attestation));
        }
    }

    /// The attestation that the validator signs if its policy returns this code.
    pub(super) fn evaluate(&mut self, validator: usize, batch: &Batch, code: u16) -> Option<Attestation> {
        let process = self.validators[validator].running();
        if process.lost.contains(batch) && self.options.bug != PlantedBug::NoAbstention {
            return None;
        }
        let attestation = self.state.attestation(batch, &[code]).unwrap();
        let permission =
            process.store.persist_pending(batch.number, batch.attempt, attestation.root, &BatchContents::default());
        if permission.unwrap() != SignPermission::Sign {
            return None;
        }
        self.check_root(validator, batch, attestation.root);
        Some(attestation)
    }

    pub(super) fn gather(&self, collector: usize, batch: u64, attempt: u32) -> Option<Seal> {
        let own = self.validators[collector].attestation(batch).filter(|own| own.attempt == attempt)?;
        let signers = self.validators.iter().filter(|other| other.attestation(batch) == Some(own));
        if signers.clone().count() < self.state.quorum() {
            return None;
        }
        let signatures = signers.map(|signer| (signer.key.id(), signer.key.sign(ATTESTATION_TYPE, &own.payload())));
        Some(Seal {
            batch,
            attempt,
            set_version: own.set_version,
            codes: vec![SIGNED],
            signatures: signatures.collect(),
            times: None,
        })
    }
}
