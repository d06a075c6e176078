//! Decides what a node or a verifier may believe about the supers and the validators.
//!
//! A [`Directory`](api::directory::Directory) lists them. [`open_directory`] checks its signature, and [`check_directory`]
//! its signer and its age. [`signers_of`] then says which validators must have signed a proof. [`SavedKeys`] is a directory
//! that was saved with an export of records.
//!
//! Invariant: nothing here does I/O.
#![forbid(unsafe_code)]

mod directory;
mod saved_keys;
mod sets;

pub use directory::{DirectoryError, check_directory, open_directory};
pub use saved_keys::SavedKeys;
pub use sets::{
    KnownSet, SetError, Signers, earlier_sets, known_sets, record_facts, set_of, sets_missing_in, signers_of,
};
