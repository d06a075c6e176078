//! Finds the incarnation of a client's position. In doubt, a stream repeats records rather than skip any.

use kernel::Genesis;
use kernel::records::record_set::RecordSet;
use rest::watch::{RecordPosition, Start};
use store::StoreError;

use crate::sync::RecordSync;

pub(super) fn locate(sync: &RecordSync, after: RecordPosition) -> Result<Start, StoreError> {
    let incarnations = sync.incarnations();
    match (after.genesis, incarnations.as_slice()) {
        (Some(genesis), known) if known.contains(&genesis) => return Ok(Start::certain(after)),
        (Some(_), _) => return Ok(Start::UNKNOWN),
        (None, [only]) => return Ok(Start::certain(after.within(*only))),
        (None, _) if after == RecordPosition::OLDEST => return Ok(Start::certain(after)),
        (None, _) => {}
    }

    let inventory = sync.inventory(&RecordSet::default())?;
    let absent = inventory.all().without(&inventory.own.stored);
    let mut candidates = Vec::new();
    for genesis in incarnations {
        if may_have(sync, genesis, after, &absent)? {
            candidates.push(genesis);
        }
    }

    Ok(match candidates.first() {
        Some(oldest) => Start { after: after.within(*oldest), is_certain: candidates.len() == 1 },
        None => Start::UNKNOWN,
    })
}

/// Whether a stream of this incarnation may have sent the position. The node does not store the `absent` records.
fn may_have(
    sync: &RecordSync,
    genesis: Genesis,
    position: RecordPosition,
    absent: &RecordSet,
) -> Result<bool, StoreError> {
    // A position between records can have any log index.
    if position.index == u32::MAX {
        return Ok(true);
    }

    if let Some(store) = sync.stores().get(genesis)
        && let Some(batch) = store.sealed_at(position.sealed_at)?
    {
        return Ok(position.index < batch.certificate.attestation.count);
    }
    Ok(!absent.within(genesis).is_empty())
}
