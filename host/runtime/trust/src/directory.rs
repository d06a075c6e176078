//! Checks the signature, the signer and the age of a directory.

use std::collections::BTreeSet;

use api::directory::{BYTES, Directory, VALID_MS};
use api::envelope::{Envelope, from_base64};
use kernel::base::envelope::{DIRECTORY_TYPE, verify};
use kernel::{NodeId, Signature};

/// Why a directory is rejected.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// It cannot be decoded.
    #[error("this is not a valid directory: {0}")]
    Malformed(String),
    /// The signature is invalid.
    #[error("the directory's signature does not verify")]
    Forged,
    /// An unknown node signed it.
    #[error(
        "the directory is signed by {0}, a super that this node does not know; pin its key in the config to trust it"
    )]
    UnknownSigner(NodeId),
    /// A super that the cluster has removed signed it.
    #[error("the directory is signed by {0}, a super that the cluster has removed")]
    RemovedSigner(NodeId),
    /// It is for another cluster.
    #[error("the directory is for cluster {found}, but this node belongs to {expected}")]
    OtherCluster {
        /// The cluster of the directory.
        found: String,
        /// This node's cluster.
        expected: String,
    },
    /// It has expired, or this node's clock is wrong. The difference is in hours.
    #[error(
        "this node's clock or the directory is off by {0} hours: set the clock, or ask another node for a newer \
         directory"
    )]
    Stale(u64),
}

/// Decodes an envelope, checks its signature, and returns the directory with its signer. It does not check whether
/// the signer is trusted; use [`check_directory`] for that.
pub fn open_directory(bytes: &[u8]) -> Result<(Directory, NodeId), DirectoryError> {
    let malformed = |reason: &str| DirectoryError::Malformed(reason.to_owned());
    if bytes.len() > BYTES {
        return Err(malformed("it is too long"));
    }

    let envelope: Envelope = serde_json::from_slice(bytes).map_err(|error| malformed(&error.to_string()))?;
    let [signature] = envelope.signatures.as_slice() else {
        return Err(malformed("it must have exactly one signature"));
    };

    let payload = from_base64(&envelope.payload).ok_or_else(|| malformed("its payload is not base64"))?;
    let sig = from_base64(&signature.sig).and_then(|sig| sig.try_into().ok());
    let sig: [u8; 64] = sig.ok_or_else(|| malformed("its signature is not 64 bytes in base64"))?;
    let signer = NodeId::parse(&signature.keyid).map_err(|error| malformed(&error.to_string()))?;
    if envelope.payload_type != DIRECTORY_TYPE || !verify(&signer, DIRECTORY_TYPE, &payload, &Signature(sig)) {
        return Err(DirectoryError::Forged);
    }

    let directory: Directory = serde_json::from_slice(&payload).map_err(|error| malformed(&error.to_string()))?;
    Ok((directory, signer))
}

/// Checks that a trusted super signed the directory, that it is for this cluster, and that it has not expired.
pub fn check_directory(
    directory: &Directory,
    signer: NodeId,
    trusted_keys: &BTreeSet<NodeId>,
    cluster: &str,
    now_ms: u64,
) -> Result<(), DirectoryError> {
    // `cluster` may be only the id, without the genesis.
    let named = if cluster.contains('#') {
        directory.cluster.as_str()
    } else {
        directory.cluster.split('#').next().unwrap_or("")
    };
    if named != cluster {
        return Err(DirectoryError::OtherCluster { found: directory.cluster.clone(), expected: cluster.to_owned() });
    }

    if !trusted_keys.contains(&signer) {
        return Err(DirectoryError::UnknownSigner(signer));
    }

    let off_ms = now_ms.abs_diff(directory.time_ms);
    if off_ms > VALID_MS {
        return Err(DirectoryError::Stale(off_ms / 3_600_000));
    }

    Ok(())
}
