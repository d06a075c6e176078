//! A batch on its way to the validators that evaluate it.

use std::sync::OnceLock;

use kernel::base::cbor::Codec as _;
use kernel::model::records::{Batch, BatchContents};

use super::{decode, encode};
use crate::message::Malformed;
use crate::pb;

/// An unsealed batch with its records. It is encoded once, however many validators receive it.
#[derive(Clone, Debug)]
pub struct OpenBatch {
    batch: Batch,
    contents: BatchContents,
    /// Set at the first use, because the leader creates the batch while it locks the state.
    message: OnceLock<pb::to_validator::Batch>,
}

impl OpenBatch {
    pub const fn new(batch: Batch, contents: BatchContents) -> Self {
        Self { batch, contents, message: OnceLock::new() }
    }

    pub fn into_parts(self) -> (Batch, BatchContents) {
        (self.batch, self.contents)
    }

    pub(super) fn write(&self) -> pb::to_validator::Batch {
        let write = || pb::to_validator::Batch { batch: encode(&self.batch), contents: self.contents.to_cbor().into() };
        self.message.get_or_init(write).clone()
    }

    pub(super) fn read(from: &pb::to_validator::Batch) -> Result<Self, Malformed> {
        let batch = decode(&from.batch, "a batch that cannot be read")?;
        let contents = decode(&from.contents, "records that cannot be read")?;
        Ok(Self::new(batch, contents))
    }
}

impl PartialEq for OpenBatch {
    fn eq(&self, other: &Self) -> bool {
        self.batch == other.batch && self.contents == other.contents
    }
}

impl Eq for OpenBatch {}
