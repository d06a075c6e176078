//! The rows that a store would have: the latest one of each key. Also checks that rows survive encoding and decoding.

use std::collections::BTreeMap;
use std::fmt::Debug;

use minicbor::{Decode, Encode};

use crate::base::cbor::to_bytes;
use crate::model::access::{AnsweredRequest, Attachment};
use crate::model::members::{Hot, PastBlock, Profile};
use crate::model::points::{Payout, PayoutRow, Wallet};
use crate::model::policies::{MemoryPlace, PolicyRow, Slot, SlotRow};
use crate::model::records::{Batch, BatchContents, Usage, UsageKey, Validators};
use crate::{ChangeLogEntry, Digest, LogIndex, MemberNumber, Meta, NodeId, RowWrite, State};

/// The latest row of each key. Of history, only a digest is kept.
#[derive(Clone, Default)]
pub(crate) struct StoredRows {
    meta: Option<Box<Meta>>,
    profiles: BTreeMap<NodeId, Box<Profile>>,
    hot: BTreeMap<u32, Vec<(MemberNumber, Hot)>>,
    pasts: BTreeMap<u32, std::sync::Arc<PastBlock>>,
    wallets: BTreeMap<NodeId, Wallet>,
    slots: BTreeMap<Slot, Box<SlotRow>>,
    policies: BTreeMap<Digest, Box<PolicyRow>>,
    components: BTreeMap<Digest, std::sync::Arc<[u8]>>,
    uploads: BTreeMap<(Digest, u32), (u32, Vec<u8>)>,
    memory: BTreeMap<(Slot, MemoryPlace, u32), Vec<u8>>,
    validators: Option<Box<Validators>>,
    batches: BTreeMap<u64, std::sync::Arc<Batch>>,
    contents: BTreeMap<u64, std::sync::Arc<BatchContents>>,
    usage: BTreeMap<UsageKey, Usage>,
    answered: BTreeMap<LogIndex, AnsweredRequest>,
    attachments: BTreeMap<LogIndex, std::sync::Arc<Attachment>>,
    payouts: BTreeMap<u32, Box<Payout>>,
    pub payout_rows: BTreeMap<u32, std::sync::Arc<[PayoutRow]>>,
    history: Digest,
}

impl StoredRows {
    /// Stores the rows of one outcome.
    pub(crate) fn store(&mut self, writes: &[RowWrite]) {
        for write in writes {
            match write.clone() {
                RowWrite::Meta(meta) => self.meta = Some(meta),
                RowWrite::Profile(node, row) => put(&mut self.profiles, node, row),
                RowWrite::Hot(block, rows) => put(&mut self.hot, block, Some(rows).filter(|rows| !rows.is_empty())),
                RowWrite::Pasts(block, rows) => put(&mut self.pasts, block, rows),
                RowWrite::Wallet(key, row) => put(&mut self.wallets, key, row),
                RowWrite::Slot(slot, row) => put(&mut self.slots, slot, Some(row)),
                RowWrite::Policy(digest, row) => put(&mut self.policies, digest, row),
                RowWrite::Component(digest, bytes) => put(&mut self.components, digest, bytes),
                RowWrite::Upload(digest, offset, upload) => put(&mut self.uploads, (digest, offset), upload),
                RowWrite::Memory { slot, place, block, bytes } => put(&mut self.memory, (slot, place, block), bytes),
                RowWrite::Validators(row) => self.validators = Some(row),
                RowWrite::Batch(number, row) => put(&mut self.batches, number, row),
                RowWrite::Contents(number, row) => put(&mut self.contents, number, row),
                RowWrite::Usage(key, row) => put(&mut self.usage, key, row),
                RowWrite::Answered(index, row) => put(&mut self.answered, index, row),
                RowWrite::Attachment(index, row) => put(&mut self.attachments, index, row),
                RowWrite::Payout(row) => {
                    let before = self.payouts.insert(row.number, row.clone());
                    assert!(
                        before.is_none_or(|before| Payout { returned: row.returned.clone(), ..*before } == *row),
                        "a payout changed"
                    );
                }
                RowWrite::PayoutRows(number, rows) => put(&mut self.payout_rows, number, Some(rows)),
                RowWrite::Round(row) => self.add_history(&row),
                RowWrite::Move(row) => self.add_history(&row),
                RowWrite::Line(row) => self.add_history(&row),
                RowWrite::Change(row) => self.add_history(&row),
                RowWrite::Outage(row) => self.add_history(&row),
                RowWrite::PastOwner(row) => self.add_history(&row),
                RowWrite::Ban(row) => self.add_history(&row),
            }
        }
    }

    fn add_history(&mut self, row: &impl Encode<()>) {
        self.history = Digest::of(&to_bytes((self.history, row)));
    }

    /// The digest of all stored bytes.
    pub(crate) fn digest(&self) -> Digest {
        fn shared<K: Encode<()>, V: ?Sized + Encode<()>>(rows: &BTreeMap<K, std::sync::Arc<V>>) -> Vec<u8> {
            rows.iter().flat_map(|(key, row)| to_bytes((key, &**row))).collect()
        }

        let tables = [
            to_bytes((&self.meta, &self.profiles, &self.hot, &self.wallets, &self.slots, &self.policies)),
            to_bytes((&self.uploads, &self.memory, &self.validators, &self.answered, &self.payouts, self.history)),
            self.usage.iter().flat_map(|(key, usage)| to_bytes((key.day, key.author, usage))).collect(),
            shared(&self.pasts),
            shared(&self.components),
            shared(&self.batches),
            shared(&self.contents),
            shared(&self.attachments),
            shared(&self.payout_rows),
        ];
        Digest::of(&tables.concat())
    }

    /// The state that a node would load at its start.
    pub(crate) fn load(&self) -> State {
        let mut state = State::default();
        for (node, row) in &self.profiles {
            state.load(RowWrite::Profile(*node, Some(row.clone())));
        }
        for (block, rows) in &self.hot {
            state.load(RowWrite::Hot(*block, rows.clone()));
        }
        for (block, rows) in &self.pasts {
            state.load(RowWrite::Pasts(*block, Some(rows.clone())));
        }
        for (key, row) in &self.wallets {
            state.load(RowWrite::Wallet(*key, Some(row.clone())));
        }

        for (slot, row) in &self.slots {
            state.load(RowWrite::Slot(*slot, row.clone()));
        }
        for (digest, row) in &self.policies {
            state.load(RowWrite::Policy(*digest, Some(row.clone())));
        }
        for (digest, bytes) in &self.components {
            state.load(RowWrite::Component(*digest, Some(bytes.clone())));
        }
        for ((digest, offset), upload) in &self.uploads {
            state.load(RowWrite::Upload(*digest, *offset, Some(upload.clone())));
        }
        for ((slot, place, block), bytes) in &self.memory {
            state.load(RowWrite::Memory { slot: *slot, place: *place, block: *block, bytes: Some(bytes.clone()) });
        }

        if let Some(row) = &self.validators {
            state.load(RowWrite::Validators(row.clone()));
        }
        for (number, row) in &self.batches {
            state.load(RowWrite::Batch(*number, Some(row.clone())));
        }
        for (number, row) in &self.contents {
            state.load(RowWrite::Contents(*number, Some(row.clone())));
        }
        for (key, row) in &self.usage {
            state.load(RowWrite::Usage(*key, Some(*row)));
        }

        for (index, row) in &self.answered {
            state.load(RowWrite::Answered(*index, Some(row.clone())));
        }
        for (index, row) in &self.attachments {
            state.load(RowWrite::Attachment(*index, Some(row.clone())));
        }
        for row in self.payouts.values() {
            state.load(RowWrite::Payout(row.clone()));
        }

        if let Some(meta) = &self.meta {
            state.load(RowWrite::Meta(meta.clone()));
        }
        state.finish_loading();
        state
    }
}

/// Checks that every row of an outcome survives encoding and decoding, and that the texts of a change agree with its type.
pub(crate) fn check_encoding(writes: &[RowWrite]) {
    for write in writes {
        match write {
            RowWrite::Meta(row) => check_roundtrip(&**row),
            RowWrite::Profile(_, row) => check_roundtrip(row),
            RowWrite::Hot(_, rows) => check_roundtrip(rows),
            RowWrite::Pasts(_, rows) => check_roundtrip(&rows.as_deref().cloned()),
            RowWrite::Wallet(_, row) => check_roundtrip(row),
            RowWrite::Slot(_, row) => check_roundtrip(&**row),
            RowWrite::Policy(_, row) => check_roundtrip(row),
            RowWrite::Round(row) => check_roundtrip(&**row),
            RowWrite::Move(row) => check_roundtrip(&**row),
            RowWrite::Line(row) => check_roundtrip(row),
            RowWrite::Change(row) => {
                check_roundtrip(row);
                let untyped = ChangeLogEntry { typed_subject: None, ..row.clone() };
                // A release that stored only texts never wrote these subjects.
                let is_new = |subject: &crate::ChangeSubject| {
                    use crate::ChangeSubject::{
                        BanSeveral, BatchesRetried, Deductions, FirstOwner, ImportedSets, IncarnationEnd, LabelTable,
                        Labels, List, Maintenance, MaintenanceOfSeveral, MissingRounds, Page, PayPause, PayoutReturn,
                        RecordLoss, RequestApproved, RequestOpened, RestoreConfirmed, SetKeys, SetReopened,
                        SetWithdrawal, SuperGivenUp,
                    };
                    matches!(subject, List(_) | FirstOwner(_) | Labels(_) | Page(_) | BatchesRetried(_) | RecordLoss)
                        || matches!(subject, PayoutReturn(_) | RequestApproved(_) | RequestOpened(_) | RestoreConfirmed)
                        || matches!(
                            subject,
                            LabelTable { .. } | PayPause | Deductions | ImportedSets | BanSeveral { .. }
                        )
                        || matches!(subject, MissingRounds(_) | SuperGivenUp(_) | SetWithdrawal { .. })
                        || matches!(subject, SetReopened(_) | IncarnationEnd(_) | SetKeys(_))
                        || matches!(subject, Maintenance(..) | MaintenanceOfSeveral(..))
                };
                let subject = row.typed_subject.as_ref().unwrap();
                assert!(is_new(subject) || untyped.about() == row.typed_subject, "{row:?}");
            }
            RowWrite::Outage(row) => check_roundtrip(&**row),
            RowWrite::PastOwner(row) => check_roundtrip(&**row),
            RowWrite::Ban(row) => check_roundtrip(&**row),
            RowWrite::Validators(row) => check_roundtrip(&**row),
            RowWrite::Batch(_, row) => check_roundtrip(&row.as_deref().cloned()),
            RowWrite::Contents(_, row) => check_roundtrip(&row.as_deref().cloned()),
            RowWrite::Usage(_, row) => check_roundtrip(row),
            RowWrite::Answered(_, row) => check_roundtrip(row),
            RowWrite::Attachment(_, row) => check_roundtrip(&row.as_deref().cloned()),
            RowWrite::Payout(row) => check_roundtrip(&**row),
            RowWrite::PayoutRows(_, rows) => check_roundtrip(&rows.to_vec()),
            RowWrite::Component(..) | RowWrite::Upload(..) | RowWrite::Memory { .. } => {}
        }
    }
}

/// Checks that a value survives encoding and decoding.
pub(crate) fn check_roundtrip<T: Encode<()> + for<'b> Decode<'b, ()> + PartialEq + Debug>(value: &T) {
    let bytes = minicbor::to_vec(value).unwrap();
    let back: T = minicbor::decode(&bytes).unwrap();
    assert_eq!(&back, value);
}

fn put<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, row: Option<V>) {
    match row {
        Some(row) => map.insert(key, row),
        None => map.remove(&key),
    };
}
