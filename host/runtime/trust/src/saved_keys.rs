//! The keys that were saved with an export of records: a signed directory, usually from before a restore.

use api::action::{ActionKind, Hint};
use api::directory::Directory;
use api::envelope::Envelope;
use api::hint;
use api::json::to_json;
use api::problem::{Code, Problem};
use kernel::NodeId;

use crate::open_directory;

fn usual_hint() -> Hint {
    hint!["use the unchanged output of ", ActionKind::ListValidatorKeys, " from this cluster"]
}

/// A directory of this cluster with a valid signature. The supers decide whether they trust its signer.
#[derive(Clone, Debug)]
pub struct SavedKeys {
    /// The signed content.
    pub directory: Directory,
    /// The key that has signed it.
    pub signer: NodeId,
    /// The envelope in JSON.
    pub envelope: Vec<u8>,
}

impl SavedKeys {
    /// Opens an envelope for the cluster whose directory is `current`. Sets cannot be removed again, so this refuses the
    /// keys of another cluster with the same id, and those of a rehearsed restore of the current incarnation.
    pub fn open(envelope: &Envelope, current: &Directory) -> Result<Self, Problem> {
        let envelope = to_json(envelope).to_string().into_bytes();
        let (directory, signer) = open_directory(&envelope)
            .map_err(|error| Problem::new(Code::BadPayload, error.to_string()).hint(usual_hint()))?;

        let is_related = directory.ancestors.iter().chain([&directory.cluster]).any(|it| current.has_incarnation(it));
        if !is_related || directory.is_restored_from(&current.cluster) {
            let detail =
                format!("the keys belong to {}, which is no earlier incarnation of this cluster", directory.cluster);
            return Err(Problem::new(Code::NotImported, detail).hint(usual_hint()));
        }
        Ok(Self { directory, signer, envelope })
    }
}
